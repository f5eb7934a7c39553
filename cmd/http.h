/* http.h: the port of metrics=: /metrics, /livez and /readyz. It shows no file and changes nothing, so it asks for no key. */
#ifndef TALLY_CMD_HTTP_H
#define TALLY_CMD_HTTP_H

#include "cmd/readiness.h"
#include "fs/fs.h"

#define HTTP_CONNECTIONS_MAX 256u
#define HTTP_HOST_CONNECTIONS_MAX 128u /* from one address */
#define HTTP_IDLE_S 5u                 /* a connection that is silent for so long is closed */

/* A zeroed one does not run. What it points to is borrowed until http_stop. */
struct http {
	struct readiness *readiness;
	const struct endpoint *clients;
	struct fs *_Atomic fs; /* NULL until there is a mount */
	struct MHD_Daemon *server;
};

/* Listens on HOST:PORT, which quantity_address has accepted. The threads inherit the caller's blocked signals. On failure a negative errno, and one
 * line in `why`. */
int http_start(struct http *h, const char *address, char *why, size_t why_size);
/* Closes all connections. Before store_stop. */
void http_stop(struct http *h);

#endif
