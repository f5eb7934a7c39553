/* pages.h: the plain HTTP pages /metrics, /livez and /readyz. They show no file and change nothing,
 * so the port of metrics= needs no authentication. */
#ifndef TALLY_STORE_SERVE_ETCD_PAGES_H
#define TALLY_STORE_SERVE_ETCD_PAGES_H

#include "store/serve/api/readiness.h"

/* The sources of the pages, which the daemon provides. */
struct pages {
	struct readiness *readiness;
	void (*write_metrics)(void *ctx, struct writer *out); /* It must not block. */
	void *ctx;
};

#endif
