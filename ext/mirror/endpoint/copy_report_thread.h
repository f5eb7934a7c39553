/* copy_report_thread.h: reads the reports that each copy keeps in DATA/watchers.
 *
 * It has a thread of its own, so a disk that hangs delays only these reports. On a mirror, it also
 * starts the reports to the upstream, once there are copies or mirrors to report. */
#ifndef TALLY_EXT_MIRROR_ENDPOINT_COPY_REPORT_THREAD_H
#define TALLY_EXT_MIRROR_ENDPOINT_COPY_REPORT_THREAD_H

#include "store/store.h"

struct copy_report_thread;

/* Starts the thread, which borrows the store. Returns 0 or a negative errno. */
int copy_report_thread_start(struct store *s, const char *data, struct copy_report_thread **out);
/* Stops and frees the thread, which may be NULL. */
void copy_report_thread_stop(struct copy_report_thread *t);

#endif
