/* scan.h: recognizes threads that call stat(2) for one file after another, as git status does.
 *
 * With stat=cached, the LOOKUPs of such a scan share a read barrier. Other LOOKUPs must pass their
 * own, because the kernel refuses O_EXCL and mkdir(2) on the strength of a LOOKUP alone. The table
 * has a fixed size: a thread can lose its slot to another thread, and its scan then begins again.
 * Any thread may call these functions. */
#ifndef TALLY_FS_FUSE_SCAN_H
#define TALLY_FS_FUSE_SCAN_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define SCAN_SLOTS 256u
/* A thread counts as scanning files, as git status does, once it has looked up this many in a row
 * without opening any. */
#define SCAN_FILES_MIN 8u
/* A thread that calls stat(2) on file after file needs a new read barrier only after this time. */
#define SCAN_BARRIER_NS INT64_C(200000000)

struct scan {
	_Atomic pid_t thread;
	atomic_uint files;
	/* The monotonic time at which the thread's last read barrier began. */
	_Atomic int64_t barrier_ns;
};

/* The threads that are calling stat(2) on file after file. A zeroed table is empty. */
struct scans {
	struct scan slots[SCAN_SLOTS];
};

/* Records that the thread has looked up another file, after a barrier that began at `began_ns`. */
void scan_note_file(struct scans *t, pid_t thread, int64_t began_ns);
/* Records that the thread has done something other than stat(2) of an existing file. Its next
 * LOOKUPs each need their own read barrier again. */
void scan_end(struct scans *t, pid_t thread);
/* Returns whether the thread's LOOKUP may skip its read barrier. It may if the thread is calling
 * stat(2) on file after file, and its last barrier is recent at `now_ns`. */
bool scan_shares_barrier(struct scans *t, pid_t thread, int64_t now_ns);

#endif
