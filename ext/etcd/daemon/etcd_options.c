/* Checks the options of etcd's API, and starts its server. An option that was not given is an empty
 * string, and `url` receives the URL that this node advertises to etcd's clients. */
#include "ext/etcd/daemon/etcd_options.h"

#include "base/host_port.h"
#include "base/log.h"
#include "base/path_trust.h"
#include "cmd/lib/etcd_root.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool has_tls(const struct etcd_options *o)
{
	return strcmp(o->tls, "off") != 0;
}

static bool certs_optional(const struct etcd_options *o)
{
	return strcmp(o->client_certs, "optional") == 0;
}

int etcd_options_check(const struct etcd_options *o, char url[STORE_URL_MAX], struct error *why)
{
	if (!o->address[0] && (o->root[0] || o->tls[0]))
		return error_fail(why, -EINVAL, "%s needs etcd=HOST:PORT",
				  o->root[0] ? "etcd_root=" : "etcd_tls=");
	if (o->address[0] && !o->tls[0])
		return error_fail(
			why, -EINVAL,
			"etcd=%s needs etcd_tls=DIR, with ca.crt, server.crt and server.key; or "
			"etcd_tls=off, which admits anybody who can reach the port",
			o->address);
	if (o->client_certs[0] && (!o->address[0] || !has_tls(o)))
		return error_fail(why, -EINVAL,
				  "etcd_client_certs= needs etcd=HOST:PORT and etcd_tls=DIR");
	if (o->address[0])
		snprintf(url, STORE_URL_MAX, "%s://%s", has_tls(o) ? "https" : "http", o->address);
	return 0;
}

/* Gives etcd=:PORT the host of `own`, this node's HOST:PORT. */
int etcd_options_complete(struct etcd_options *o, const char *own, char url[STORE_URL_MAX],
			  struct error *why)
{
	char whole[STORE_ADDRESS_MAX];

	if (o->address[0] != ':')
		return 0;
	const int error = host_port_join(own, o->address, whole, sizeof(whole));
	if (error)
		return error_fail(why, error, "etcd=%s: cannot listen: %s", o->address,
				  strerror(-error));
	memcpy(o->address, whole, sizeof(whole));
	return etcd_options_check(o, url, why);
}

int etcd_options_resolve(const struct etcd_options *o, const char *mountpoint,
			 struct etcd_paths *out, struct error *why)
{
	if (!etcd_root_resolve(o->root, mountpoint, out->root))
		return error_fail(why, -EINVAL, "etcd_root=%s: " ETCD_ROOT_ADVICE, o->root);
	if (!o->address[0] || !has_tls(o))
		return 0;
	if (!realpath(o->tls, out->tls_dir)) {
		int error = errno;
		return error_fail(why, -error, "etcd_tls=%s: %s; give a directory, or off", o->tls,
				  strerror(error));
	}
	if (path_after(out->tls_dir, mountpoint))
		return error_fail(why, -EINVAL, "etcd_tls=%s: give a directory outside the mount",
				  o->tls);
	return path_trust_content(o->tls, why);
}

int etcd_options_start(const struct etcd_options *o, const struct etcd_paths *paths,
		       struct store *store, struct endpoint *endpoint,
		       const struct etcd_method *pages, struct http_server **out, struct error *why)
{
	const struct http_config config = {.address = o->address,
					   .pages = pages,
					   .root = paths->root,
					   .tls_dir = has_tls(o) ? paths->tls_dir : NULL,
					   .client_certs_optional = certs_optional(o),
					   .counters = endpoint_counters(endpoint)};

	if (!o->address[0])
		return 0;
	int error = http_server_start(store, &config, out, why);
	if (!error && !has_tls(o))
		log_warn("etcd_tls=off: anybody who reaches %s can read and write every file %s%s, "
			 "whatever its permissions",
			 o->address, paths->root[0] ? "below " : "of the mount", paths->root);
	if (!error && certs_optional(o))
		log_info("etcd_client_certs=optional: unless etcd's authentication is on, anybody "
			 "who reaches %s can read and write all keys",
			 o->address);
	return error;
}
