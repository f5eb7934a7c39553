/* notify.h: tells systemd when the node can be read, and until then why not. The protocol is that of sd_notify(3). */
#ifndef TALLY_CMD_NOTIFY_H
#define TALLY_CMD_NOTIFY_H

#include "cmd/readiness.h"

#include <pthread.h>

/* A zeroed one does not run. */
struct notify {
	struct readiness *readiness;
	const char *socket_name;
	pthread_t thread;
	bool runs;
	atomic_bool over;
};

/* Does nothing unless NOTIFY_SOCKET is set. `readiness` is borrowed until notify_stop. 0 or a negative errno. */
int notify_start(struct notify *n, struct readiness *readiness);
/* Before store_stop. */
void notify_stop(struct notify *n);

#endif
