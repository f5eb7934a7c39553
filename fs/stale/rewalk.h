/* rewalk.h: remembers which threads were answered with ESTALE, so that the kernel walks their paths
 * again.
 *
 * The kernel repeats a call by path once after ESTALE, with a LOOKUP for each name. A second ESTALE
 * reaches the program. FUSE does not tell which request belongs to the repetition, so the daemon
 * goes by the calling thread. The table has a fixed size: a thread can lose its slot to another
 * one, and its repetition then counts as a new call. Any thread may call these functions. */
#ifndef TALLY_FS_STALE_REWALK_H
#define TALLY_FS_STALE_REWALK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define REWALK_SLOTS 1024u
#define REWALK_DIRS 8u

/* A directory that a thread has looked up, and whose name the kernel was told not to cache. */
struct rewalk_dir {
	_Atomic uint64_t number;
	_Atomic int64_t found_ns;
};

struct rewalk {
	_Atomic pid_t thread;
	/* The monotonic time when something was last recorded for the thread. */
	_Atomic int64_t used_ns;
	/* The monotonic time when the thread got ESTALE, or 0. */
	_Atomic int64_t sent_ns;
	/* True once the system call that got ESTALE is complete. */
	atomic_bool ended;
	/* A number by which the user of the table recognizes the thread's next request. */
	_Atomic uint64_t number;
	/* The node id of a file for which the thread is yet to get ESTALE, or 0, and the
	 * monotonic time since when. */
	_Atomic uint64_t owed;
	_Atomic int64_t owed_ns;
	/* The ring `dirs` has the last of the `dirs_count` directories that were noted. */
	atomic_uint dirs_count;
	struct rewalk_dir dirs[REWALK_DIRS];
};

/* The table of threads that recently got ESTALE. A zeroed table is empty. */
struct rewalks {
	struct rewalk slots[REWALK_SLOTS];
};

/* Records that the thread is about to get ESTALE. */
void rewalk_begin(struct rewalks *t, pid_t thread, uint64_t number);
/* Makes the thread's last ESTALE count as sent now. */
void rewalk_renew(struct rewalks *t, pid_t thread);
/* Returns when the thread got ESTALE, or 0 if that was not within the last `limit_ns` or the call
 * has ended. Unless `number` is NULL, it gets the number that rewalk_begin was given. */
int64_t rewalk_since(struct rewalks *t, pid_t thread, int64_t limit_ns, uint64_t *number);
/* Like rewalk_since, but returns the number or 0, and resets it to 0. */
uint64_t rewalk_take(struct rewalks *t, pid_t thread, int64_t limit_ns);
/* Returns the thread's slot, or NULL. */
struct rewalk *rewalk_find(struct rewalks *t, pid_t thread);
/* Returns when the thread last got ESTALE, even if that call has ended, or 0. */
int64_t rewalk_last(struct rewalks *t, pid_t thread);
/* Records that the thread is yet to get ESTALE for the file with the node id `number`. Any other
 * ESTALE settles that too. */
void rewalk_owe(struct rewalks *t, pid_t thread, uint64_t number);
/* Returns whether rewalk_owe has recorded this within the last `limit_ns`. */
bool rewalk_is_owed(struct rewalks *t, pid_t thread, uint64_t number, int64_t limit_ns);
/* Records that the thread has looked up the directory with this serial `number`. */
void rewalk_note_dir(struct rewalks *t, pid_t thread, uint64_t number);
/* Returns whether the directory is among the last `count` that were noted for the thread, at a time
 * after `since_ns`. `count` is at most REWALK_DIRS. */
bool rewalk_has_dir(struct rewalks *t, pid_t thread, uint64_t number, unsigned count,
		    int64_t since_ns);
/* Records that the thread's system call is complete. */
void rewalk_end(struct rewalks *t, pid_t thread);

#endif
