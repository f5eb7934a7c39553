/* last_lookup.h: saves a second read barrier for a system call that began with a LOOKUP.
 *
 * On a linearizable mount, LOOKUP passes the read barrier for the whole call. The kernel sends no
 * LOOKUP for a bind mount of a file, or for a link such as /proc/self/fd/3. FUSE does not tell
 * which requests belong to one call, so the daemon remembers each thread's last LOOKUP of a file.
 *
 * That LOOKUP may belong to an earlier call, such as stat(2). So it counts only for a short time. A
 * thread can also lose its record to another one, which costs a second barrier. Any thread may call
 * these functions. */
#ifndef TALLY_FS_CACHE_LAST_LOOKUP_H
#define TALLY_FS_CACHE_LAST_LOOKUP_H

#include "fs/fuse/request.h"

/* Records that the reply to `rq` gives the file `n` to the calling thread. */
void last_lookup_note(const struct request *rq, const struct inode *n);
/* Returns whether the calling thread has looked up rq->inode so recently that no second read
 * barrier is needed. The time limit is longer if no Raft log entry has arrived since. */
bool last_lookup_counts(const struct request *rq);
/* Returns whether `n` is the last file that the calling thread has looked up, at any time. */
bool last_lookup_matches(const struct request *rq, const struct inode *n);
/* Like last_lookup_matches, for a LOOKUP of the name with this hash. It ignores the LOOKUPs of that
 * name just before, because the kernel repeats one that has found another inode than it had. */
bool last_lookup_precedes(const struct request *rq, const struct inode *n, uint64_t name_hash);
/* Works like last_lookup_counts, and forgets the LOOKUP, because each counts for one open only. */
bool last_lookup_take(const struct request *rq);

#endif
