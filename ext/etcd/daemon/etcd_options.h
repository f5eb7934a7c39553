/* etcd_options.h: the options whose names begin with etcd, and the server that they start. */
#ifndef TALLY_EXT_ETCD_DAEMON_ETCD_OPTIONS_H
#define TALLY_EXT_ETCD_DAEMON_ETCD_OPTIONS_H

#include "cmd/tallyfs/options.h"
#include "store/endpoint/endpoint.h"
#include "ext/etcd/http/server.h"

#include <limits.h>

/* The paths that the options name, resolved before the daemon changes its directory. */
struct etcd_paths {
	/* The directory that holds the keys of etcd's API (etcd_root=), relative to the root of the
	 * mount. */
	char root[PATH_MAX];
	/* The absolute path of the directory with the TLS certificates, or empty without TLS. */
	char tls_dir[PATH_MAX];
};

/* On failure, the functions return a negative errno and write one line into `why`. */

/* Checks that the options fit together, and writes the URL for clients if etcd= was given. */
int etcd_options_check(const struct etcd_options *o, char url[STORE_URL_MAX], struct error *why);
/* Completes etcd=:PORT with the host of the node's address `own`, and updates the URL. */
int etcd_options_complete(struct etcd_options *o, const char *own, char url[STORE_URL_MAX],
			  struct error *why);
/* Resolves the paths in etcd_root= and etcd_tls= into *out. `mountpoint` is absolute, or empty if
 * the node mounts nothing. */
int etcd_options_resolve(const struct etcd_options *o, const char *mountpoint,
			 struct etcd_paths *out, struct error *why);
/* Starts the server if etcd= was given. Its calls count in the metrics of `endpoint`. */
int etcd_options_start(const struct etcd_options *o, const struct etcd_paths *paths,
		       struct store *store, struct endpoint *endpoint,
		       const struct etcd_method *pages, struct http_server **out,
		       struct error *why);

#endif
