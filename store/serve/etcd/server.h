/* server.h: serves etcd's v3 API on one TCP port, as gRPC and as JSON, with or without TLS.
 *
 * One thread does all the work. The store never waits for that thread, so no client can delay the
 * mount. net/README.md describes the thread, and how the limits below are enforced. */
#ifndef TALLY_STORE_SERVE_ETCD_SERVER_H
#define TALLY_STORE_SERVE_ETCD_SERVER_H

#include "base/error.h"
#include "store/serve/api/hooks.h"
#include "store/store.h"

#define ETCD_PORT 2379 /* The default port of etcd=. */
/* The limit on connections, unless a quarter of the limit on file descriptors is lower. */
#define ETCD_CONNECTIONS_MAX 4096u
#define ETCD_STREAMS_MAX 1024u       /* The limit on concurrent calls of one connection. */
#define ETCD_IN_FLIGHT_MAX 16384u    /* The limit on unary calls that are being answered. */
#define ETCD_MEMORY_MAX (256u << 20) /* The limit on the memory of all calls, in bytes. */
#define ETCD_HANDSHAKE_S 10          /* A new connection must finish its handshake in this time. */

struct etcd_config {
	const char *address; /* HOST:PORT */
	/* The path of the directory that holds the keys (etcd_root=), without a slash at either
	 * end. */
	const char *root;
	/* The directory with ca.crt, server.crt and server.key, or NULL for no TLS. */
	const char *tls_dir;
	/* The counters for the metrics. They must outlive the server. */
	struct hook_counters *counters;
};

struct etcd_server;

/* Reads the certificates, binds the port, and starts the thread. The strings are borrowed for the
 * call. On failure, returns a negative errno and writes one line into `why`. */
int etcd_server_start(struct store *store, const struct etcd_config *config,
		      struct etcd_server **out, struct error *why);
/* Closes all connections, cancels the operations in flight, and frees the server, which may be
 * NULL. The store must still be running. The call waits at most for the timeout of the store. */
void etcd_server_stop(struct etcd_server *server);

#endif
