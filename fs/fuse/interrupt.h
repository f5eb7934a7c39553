/* interrupt.h: decides whether a signal ends a waiting request with EINTR, and when.
 *
 * The kernel sends FUSE_INTERRUPT for any pending signal, even an ignored one. For example, SIGCHLD
 * can be queued while another thread blocks it. An EINTR for such a signal would break correct
 * programs.
 *
 * So would an immediate EINTR for a caught signal. On a local disk, mkdir(2) and close(2) are never
 * interrupted. SA_RESTART does not help, because the kernel restarts no call that a file system has
 * answered. So a caught signal interrupts only a request that takes unusually long.
 *
 * The kernel sends FUSE_INTERRUPT only once for a request, and also for ptrace(2), the freezer and
 * io_uring. If a request without a time limit keeps waiting afterwards, the daemon must poll for
 * later signals. Otherwise not even SIGKILL would end the caller. */
#ifndef TALLY_FS_FUSE_INTERRUPT_H
#define TALLY_FS_FUSE_INTERRUPT_H

#include <sys/types.h>

#define INTERRUPT_GRACE_NS INT64_C(1000000000)

enum interrupt {
	INTERRUPT_IGNORED, /* The thread blocks or ignores all its pending signals. */
	/* The signal stops the process, as Ctrl-Z does. A wait for the cluster goes on, because the
	 * program expects its call to succeed once it is continued. */
	INTERRUPT_STOP,
	/* The thread has a handler for a pending signal. The request ends within
	 * INTERRUPT_GRACE_NS. */
	INTERRUPT_CAUGHT,
	INTERRUPT_FATAL /* The signal kills the process. The request ends at once. */
};

/* Classifies the pending signals of thread `tid`. Returns INTERRUPT_FATAL if /proc can't be read.
 * Any thread may call it. */
enum interrupt interrupt_of(pid_t tid);

#endif
