/* notify.h: tells systemd when the node is ready for reads, and until then why it is not. The
 * protocol is that of sd_notify(3). */
#ifndef TALLY_CMD_TALLYFS_NOTIFY_H
#define TALLY_CMD_TALLYFS_NOTIFY_H

#include "store/endpoint/readiness.h"

#include <pthread.h>

/* The state of the notifying thread. A zeroed struct means that no thread runs. */
struct notify {
	struct readiness *readiness;
	const char *socket_name;
	pthread_t thread;
	bool runs;
	atomic_bool over;
};

/* Starts the thread if NOTIFY_SOCKET is set. `readiness` is borrowed until notify_stop. Returns 0
 * or a negative errno. */
int notify_start(struct notify *n, struct readiness *readiness);
/* Stops the notifying thread. Call this before store_stop. */
void notify_stop(struct notify *n);

#endif
