/* server.h: serves one TCP port. The etcd= port serves etcd's v3 API, as gRPC and as JSON, with or
 * without TLS. The metrics= port serves only /metrics, /livez and /readyz, in HTTP/1.
 *
 * One thread does all the work of a port. The store never waits for that thread, so no client can
 * delay the mount. ../README.md describes the thread, and how the limits below are enforced. */
#ifndef TALLY_EXT_ETCD_HTTP_SERVER_H
#define TALLY_EXT_ETCD_HTTP_SERVER_H

#include "base/error.h"
#include "store/endpoint/hooks.h"
#include "store/store.h"

/* The limit on connections, unless a quarter of the limit on file descriptors is lower. */
#define ETCD_CONNECTIONS_MAX 4096u
#define ETCD_STREAMS_MAX 1024u       /* The limit on concurrent calls of one connection. */
#define ETCD_IN_FLIGHT_MAX 16384u    /* The limit on unary calls that are being answered. */
#define ETCD_MEMORY_MAX (256u << 20) /* The limit on the memory of all calls, in bytes. */
#define ETCD_HANDSHAKE_S 10          /* A new connection must finish its handshake in this time. */
#define ETCD_DRAIN_S 5               /* A stop waits this long for the calls in flight. */
#define PAGES_CONNECTIONS_MAX 256u   /* The limit on connections to the port of metrics=. */
#define PAGES_IDLE_S 5 /* Such a connection is closed after this time without traffic. */

struct http_config {
	const char *address; /* HOST:PORT */
	/* The pages, such as /metrics. A row without a name ends the table. */
	const struct etcd_method *pages;
	bool pages_only; /* True for the port of metrics=, which ignores the fields below. */
	/* The path of the directory that holds the keys (etcd_root=), without a slash at either
	 * end. */
	const char *root;
	/* The directory with ca.crt, server.crt and server.key, or NULL for no TLS. */
	const char *tls_dir;
	bool client_certs_optional; /* True if TLS admits clients without a certificate. */
	/* The counters for the metrics. They must outlive the server. */
	struct hook_counters *counters;
};

struct http_server;

/* Reads the certificates, binds the port, and starts the thread. The strings are borrowed for the
 * call. On failure, returns a negative errno and writes one line into `why`. A late address is no
 * failure, and the port never listens on another one instead. */
int http_server_start(struct store *store, const struct http_config *config,
		      struct http_server **out, struct error *why);
/* Refuses new connections, answers the calls in flight for up to ETCD_DRAIN_S, cancels the rest,
 * and frees the server, which may be NULL. The store must still be running. Cancelling takes at
 * most the timeout of the store. */
void http_server_stop(struct http_server *server);

#endif
