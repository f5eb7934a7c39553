/*
 * http.h: the HTTP server of the option metrics=, with /metrics, /livez and /readyz. It exposes no
 * files and changes nothing, so it needs no authentication.
 */
#ifndef TALLY_CMD_TALLYFS_HTTP_H
#define TALLY_CMD_TALLYFS_HTTP_H

#include "base/error.h"
#include "cmd/tallyfs/readiness.h"
#include "fs/fs.h"

#define HTTP_CONNECTIONS_MAX 256u
#define HTTP_HOST_CONNECTIONS_MAX 128u /* The limit on HTTP connections from one IP address. */
#define HTTP_IDLE_S 5u /* An HTTP connection is closed after this many idle seconds. */

/*
 * The HTTP server. A zeroed struct is a stopped server. The pointers are borrowed until http_stop.
 */
struct http {
	struct readiness *readiness;
	const struct endpoint *clients;
	struct fs *_Atomic fs; /* The mounted file system, or NULL while there is no mount. */
	struct MHD_Daemon *server;
};

/*
 * Listens on HOST:PORT, which must have passed host_port_parse. The server threads inherit the
 * caller's signal mask. On failure, returns a negative errno and writes one line into `why`.
 */
int http_start(struct http *h, const char *address, struct error *why);
/* Stops the server, and closes all connections. Call this before store_stop. */
void http_stop(struct http *h);

#endif
