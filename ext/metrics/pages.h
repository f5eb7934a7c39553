/* pages.h: the pages /metrics, /livez and /readyz, and the port of metrics=. */
#ifndef TALLY_EXT_METRICS_PAGES_H
#define TALLY_EXT_METRICS_PAGES_H

#include "ext/etcd/http/server.h"
#include "store/endpoint/readiness.h"

/* The sources of /readyz and /metrics, which the daemon provides. */
struct pages {
	struct readiness *readiness;
	/* This function writes the text of /metrics, and must not block. */
	void (*write_metrics)(void *ctx, struct writer *out);
	void *ctx;
	int64_t started_ns; /* The wall-clock time at which the daemon started. */
};

/* Returns the pages for an http_config. A process has one `from`, which must outlive its servers.
 * No server may be running. */
const struct etcd_method *pages_open(const struct pages *from);
/* Starts the server for these pages, with the errors of http_server_start. `address` is the value
 * of metrics=. If that is :PORT, it takes the host of the node's address `own`, and never a
 * wildcard. */
int pages_serve(const char *address, const char *own, struct http_server **out, struct error *why);

#endif
