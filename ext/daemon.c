/* daemon.c: starts and stops the features' servers, for cmd/tallyfs/ext.h. */
#include "base/clock.h"
#include "cmd/tallyfs/ext.h"
#include "ext/etcd/daemon/etcd_options.h"
#include "ext/keep_mount/keeper.h"
#include "ext/metrics/pages.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/setup/join/server.h"

static struct {
	struct keyring *keyring;
	struct etcd_paths etcd_paths;
	/* The server for etcd's API, or NULL without the option etcd=. */
	struct http_server *etcd;
	/* The server that admits machines for `tallyctl join`, or NULL without a key. */
	struct join_server *join;
	struct pages pages;
	struct http_server *metrics; /* The server of the option metrics=, or NULL. */
} ext;

static void write_metrics(void *ctx, struct writer *out)
{
	struct daemon *d = ctx;

	fs_metrics(d->store, d->measured_fs, d->endpoint, out);
}

/* Creates the server that answers `tallyctl join`, with the key and options that it hands out. */
static void prepare_joins(struct daemon *d, struct store_config *config)
{
	struct options *o = &d->options;

	/* Pass on etcd_root= relative to the mount, as other machines may mount elsewhere. */
	if (ext.etcd_paths.root[0])
		inherited_add(&o->inherited, "etcd_root", ext.etcd_paths.root);
	ext.join = join_server_new(&(struct join_offer){
		.secret = d->secret,
		.secret_file = d->secret_file,
		.mountpoint = o->nomount ? o->inherited.mountpoint : d->mountpoint,
		.options = o->inherited.list});
	config->other_message = join_server_knock;        /* New members ask on the Raft port. */
	config->other_request = join_server_knock_mirror; /* New mirrors ask on client=. */
	config->other_ctx = ext.join;
}

int ext_check_options(struct options *o, struct error *why)
{
	return etcd_options_check(&o->etcd, o->store.etcd_url, why);
}

int ext_resolve_paths(struct daemon *d)
{
	int error = etcd_options_resolve(&d->options.etcd, d->mountpoint, &ext.etcd_paths, &d->why);

	d->ignores_hangup = ext.etcd_paths.tls_dir[0];
	return error;
}

/* A mirror's secret= is a keyring. A member derives its keyring from the cluster's key. */
int ext_configure(struct daemon *d, struct store_config *config)
{
	int error =
		etcd_options_complete(&d->options.etcd, d->own_address, config->etcd_url, &d->why);

	ext.pages = (struct pages){&d->readiness, write_metrics, d, clock_wall_ns()};
	if (!error && d->secret) {
		ext.keyring = keyring_of_member(d->secret);
		prepare_joins(d, config);
	} else if (!error && d->secret_file[0]) {
		error = keyring_load(d->secret_file, &ext.keyring, &d->why);
	}
	config->keyring = ext.keyring;
	return error;
}

int ext_reload_keys(const char *file, struct error *why)
{
	return keyring_reload(ext.keyring, file, why);
}

void ext_store_opened(struct daemon *d)
{
	fs_check_kept_mount(d->store); /* Refuse a kept mount that is ahead of DATA. */
	if (ext.join)
		join_server_start(ext.join, d->store);
}

int ext_serve(struct daemon *d)
{
	const struct options *o = &d->options;
	int error = etcd_options_start(&o->etcd, &ext.etcd_paths, d->store, d->endpoint,
				       pages_open(&ext.pages), &ext.etcd, &d->why);

	if (!error && o->metrics[0])
		error = pages_serve(o->metrics, d->own_address, &ext.metrics, &d->why);
	return error;
}

void ext_stop_reporting(void)
{
	http_server_stop(ext.metrics);
	ext.metrics = NULL;
}

void ext_stop(void)
{
	http_server_stop(ext.etcd);
	join_server_stop(ext.join);
	ext.etcd = NULL;
}

void ext_free(void)
{
	join_server_free(ext.join);
	keyring_free(ext.keyring);
	ext.join = NULL;
	ext.keyring = NULL;
}
