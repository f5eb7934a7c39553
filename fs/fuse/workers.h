/* workers.h: the threads that read requests from the kernel and run the operations.
 *
 * Waking a thread costs more than most requests. In libfuse's loop all idle threads wait for the
 * kernel, so most requests wake one. Here only one idle worker, the listener, polls /dev/fuse. The
 * others sleep ("Leader/Followers", Schmidt and others, PLoP 2000).
 *
 * A sleeping worker is woken when requests queue up and another CPU is available. It is also woken
 * when all active workers stay busy for 5 to 10 ms. */
#ifndef TALLY_FS_FUSE_WORKERS_H
#define TALLY_FS_FUSE_WORKERS_H

#include <fuse_lowlevel.h>
#include <stdatomic.h>
#include <stdint.h>

/* Serves `session` with `count` threads, until its connection ends or `end_fd` is readable. The
 * calling thread supervises them. The session's descriptor must be non-blocking. `end_fd` is not
 * read. On return, no worker is left in an operation. While *ordered is not 0, no operation but
 * RELEASE begins before all earlier RELEASEs are done. Returns 0, or a negative errno if no worker
 * can start or the connection fails. */
int workers_serve(struct fuse_session *session, uint32_t count, int end_fd,
		  const atomic_uint *ordered);
/* Hints that this thread has sent a reply, so the caller's next request may follow at once. Any
 * thread may call it, but it affects only workers. */
void workers_expect(void);

#endif
