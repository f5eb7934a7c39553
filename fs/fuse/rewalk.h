/* rewalk.h: remembers which threads were answered with ESTALE, so that the kernel walks their paths
 * again.
 *
 * The kernel repeats a call by path once after ESTALE, with a LOOKUP for each name. A second ESTALE
 * reaches the program. FUSE does not tell which request belongs to the repetition, so the daemon
 * goes by the calling thread. The table has a fixed size: a thread can lose its slot to another
 * one, and its repetition then counts as a new call. Any thread may call these functions. */
#ifndef TALLY_FS_FUSE_REWALK_H
#define TALLY_FS_FUSE_REWALK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define REWALK_SLOTS 1024u
#define REWALK_DIRS 8u

/* A directory that a repeated walk has found. */
struct rewalk_dir {
	_Atomic uint64_t number;
	/* The caller's user. All callers outside the daemon's PID namespace count as thread 0. */
	_Atomic uid_t uid;
};

struct rewalk {
	_Atomic pid_t thread;
	/* The monotonic time when the thread got ESTALE, or 0 if the slot is free. */
	_Atomic int64_t sent_ns;
	/* The serial number (`number` in struct inode) of the inode for which the thread got
	 * ESTALE. */
	_Atomic uint64_t number;
	/* The serial number of the directory in which the repeated walk has found its last name,
	 * plus 1. It is 0 until then. */
	_Atomic uint64_t last_dir;
	/* The number of directories that the thread has looked up since its ESTALE. The ring
	 * `dirs` has the last of them. */
	atomic_uint dirs_count;
	struct rewalk_dir dirs[REWALK_DIRS];
};

/* The table of threads that recently got ESTALE. A zeroed table is empty. */
struct rewalks {
	struct rewalk slots[REWALK_SLOTS];
};

/* Records that the thread is about to get ESTALE for the inode with this `number`. */
void rewalk_begin(struct rewalks *t, pid_t thread, uint64_t number);
/* Returns when the thread got ESTALE, or 0 if that was not within the last `limit_ns`. Unless
 * `number` is NULL, it gets the number of the stale inode. */
int64_t rewalk_since(struct rewalks *t, pid_t thread, int64_t limit_ns, uint64_t *number);
/* Records that the thread has looked up the directory with this `number`, as user `uid`. Call it
 * only if rewalk_since knows the thread. */
void rewalk_note_dir(struct rewalks *t, pid_t thread, uid_t uid, uint64_t number);
/* Returns whether the directory is among the last REWALK_DIRS that the thread has looked up since
 * its ESTALE, as user `uid`. Call it only if rewalk_since knows the thread. */
bool rewalk_has_dir(struct rewalks *t, pid_t thread, uid_t uid, uint64_t number);
/* Records that the repeated walk has found its last name, in the directory with this `number`. The
 * kernel looks that name up again if it had cached another inode for it. So the ESTALE is not
 * forgotten yet. */
void rewalk_arrive(struct rewalks *t, pid_t thread, uint64_t number);
/* Forgets the ESTALE if the repeated walk has found its last name in another directory than
 * `number`. A request for this directory then belongs to the thread's next system call. */
void rewalk_visit(struct rewalks *t, pid_t thread, uint64_t number);
/* Forgets that the thread got ESTALE. Call it when the thread's system call is complete. */
void rewalk_end(struct rewalks *t, pid_t thread);

#endif
