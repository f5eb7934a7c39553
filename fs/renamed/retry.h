/* retry.h: fails ("refuses") a call that used an outdated name, and tracks the kernel's retry.
 *
 * After ESTALE, the kernel repeats a call by path once, with a LOOKUP for each name. A second
 * ESTALE reaches the program. FUSE does not mark retries, so the daemon tracks them per calling
 * thread (fs/fuse/calling_thread.h has the states). Events older than a function's `limit_ns` are
 * taken to belong to an earlier call, and ignored. Any thread may call these functions. */
#ifndef TALLY_FS_RENAMED_RETRY_H
#define TALLY_FS_RENAMED_RETRY_H

#include "fs/fuse/mount.h"

/* A request that arrives within this time after its thread got ESTALE may be the kernel's retry of
 * the same system call. */
#define REPEAT_NS INT64_C(5000000000)

/* This stands for a file that the kernel has not looked up. No inode has this serial number. */
#define REFUSAL_UNSEEN_FILE UINT64_MAX

/* The cause of an ESTALE. At most one field is set. If `file` is 0, the cause is a directory. */
struct refusal {
	uint64_t file;      /* The serial number of a file whose own name or version is outdated. */
	uint64_t name_hash; /* The name in a LOOKUP that the kernel repeats before it retries. */
	uint64_t node_id;   /* The file whose LOOKUP has deferred this refusal. */
};

/* --- Changes of state --- */

/* Records the refusal, and returns -ESTALE for the reply. The kernel retries only once, so a
 * refusal of a file counts for its directories too. It also cancels any deferred refusal
 * (retry_defer). */
int retry_refuse(struct fs *fs, pid_t thread, struct refusal what);
/* Call this for each request on a directory. Returns the thread's refusal if this is the first such
 * request after it, and otherwise zeros. */
struct refusal retry_advance(struct fs *fs, pid_t thread);
/* Resets the time of the thread's last ESTALE to now. */
void retry_renew(struct fs *fs, pid_t thread);
/* If the thread got ESTALE, records which file its retry has found, for retry_may_have_found and
 * retry_may_repeat_lookup. Call it before retry_end_walk. */
void retry_note_file(struct fs *fs, pid_t thread, const struct inode *dir, const char *name,
		     uint64_t node_id);
/* Records that the thread's path walk is over. */
void retry_end_walk(struct fs *fs, pid_t thread);
/* Records that the thread's retried system call is over, and forgets the file that got ESTALE. */
void retry_end_call(struct fs *fs, pid_t thread);
/* Records an OPEN. It is the last request of its system call, so the next one is no retry. */
void retry_note_open(struct fs *fs, pid_t thread);
/* Records that a request may begin a new system call, unless a retry is still walking. */
void retry_note_call(struct fs *fs, pid_t thread);

/* --- Queries --- */

/* Returns when the thread last got ESTALE, even if that call has ended, or 0. */
int64_t retry_refused_ns(struct fs *fs, pid_t thread);
/* Returns the time of the last retry_note_call that has followed a retry_note_dir, or 0. */
int64_t retry_call_began_ns(struct fs *fs, pid_t thread);
/* Returns whether the last ESTALE was for a directory. */
bool retry_was_for_dir(struct fs *fs, pid_t thread);
/* Returns whether the thread's next OPEN may be the retry after an ESTALE for a directory. */
bool retry_may_open(struct fs *fs, pid_t thread, int64_t limit_ns);
/* Returns whether the thread has got ESTALE, and its second walk is not over. */
bool retry_is_walking(struct fs *fs, pid_t thread, int64_t limit_ns);
/* Returns whether a LOOKUP of this name may still belong to that walk. The kernel repeats the last
 * LOOKUP of a walk if the name has got another inode. */
bool retry_may_repeat_lookup(struct fs *fs, pid_t thread, uint64_t name_hash, int64_t limit_ns);
/* Returns the cause of the thread's ESTALE if no directory request has followed it, or zeros. */
struct refusal retry_peek(struct fs *fs, pid_t thread);
/* Returns the serial number of the file for which the current call has got ESTALE, or 0. If there
 * is one, *at_ns gets the time, unless `at_ns` is NULL. */
uint64_t retry_refused_file(struct fs *fs, pid_t thread, int64_t limit_ns, int64_t *at_ns);
/* Returns whether the walk after the refusal of a file may have led to this inode. The kernel can
 * fail a retry without a request, so a request for another inode belongs to a later call. */
bool retry_may_have_found(struct fs *fs, pid_t thread, uint64_t node_id);

/* --- Facts that affect the next refusal --- */

/* Records that the thread's next request for the file with this node id must get ESTALE. */
void retry_defer(struct fs *fs, pid_t thread, uint64_t node_id);
bool retry_is_deferred(struct fs *fs, pid_t thread, uint64_t node_id);
/* Returns whether a refusal is deferred, for whichever file. */
bool retry_has_deferred(struct fs *fs, pid_t thread, int64_t limit_ns);
/* Records that the thread has timed out waiting for a stale name to expire. */
void retry_note_gave_up(struct fs *fs, pid_t thread);
/* Returns whether it has done so after `since_ns`, and has got no ESTALE after `since_ns`. */
bool retry_gave_up(struct fs *fs, pid_t thread, int64_t since_ns);
/* Records that the thread has looked up the directory with this serial `number`. */
void retry_note_dir(struct fs *fs, pid_t thread, uint64_t number);
/* Returns whether the directory with serial `number` is among the last `count` (at most RETRY_DIRS)
 * that the thread has looked up, at a time after `since_ns`. */
bool retry_has_dir(struct fs *fs, pid_t thread, uint64_t number, unsigned count, int64_t since_ns);

#endif
