/* watcher_thread.h: reads the reports that each `tallyctl on-change` keeps in DATA/watchers.
 *
 * It has a thread of its own, so a disk that hangs delays only these reports. On a mirror, it also
 * starts the reports to the upstream, once there are watchers or mirrors to report. */
#ifndef TALLY_STORE_SERVE_API_WATCHER_THREAD_H
#define TALLY_STORE_SERVE_API_WATCHER_THREAD_H

#include "store/store.h"

/* The file name prefix for the report of a copy (an adopted path). */
#define WATCHER_COPY_PREFIX "copy-"

struct watcher_thread;

/* Starts the thread, which borrows the store. Returns 0 or a negative errno. */
int watcher_thread_start(struct store *s, const char *data, struct watcher_thread **out);
/* Stops and frees the thread, which may be NULL. */
void watcher_thread_stop(struct watcher_thread *t);

#endif
