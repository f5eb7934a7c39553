/* mapping_claim.h: confines a file that programs use as shared memory to one machine.
 *
 * LMDB and SQLite's WAL mode keep mutexes and counters in a mapped file. They hold a read lock on
 * it for as long as they run, and change it without a write lock. No lock marks a moment at which
 * pages could be exchanged, so a second machine must not map such a file.
 *
 * A mount recognises this use when a handle is left with only read locks after mapped pages were
 * changed. It may have released several write locks in between. The handle then claims the file. A
 * claim is an ordinary read lock in the cluster, on an inode number that no file has. It counts
 * while its handle also holds a lock on the file. */
#ifndef TALLY_FS_LOCKS_MAPPING_CLAIM_H
#define TALLY_FS_LOCKS_MAPPING_CLAIM_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Reserves the file for this machine if programs use it as shared memory. Call it after the
 * request's handle has taken or released a file lock. A failure is logged, and `next` always gets
 * 0. */
void mapping_claim(struct request *rq, request_step *next);
/* Returns the lease of another mount that uses the file as shared memory, or 0. */
uint64_t mapping_claimant(struct fs *fs, uint64_t ino);
/* Call this for a newly opened handle. If another machine uses the file as shared memory, this
 * handle must not map it. The same holds if this machine may have it mapped through an inode with
 * earlier permissions. The function then clears h->mappable, sets h->uncached and logs the reason.
 * Takes file.lock. */
void mapping_claim_check(struct fs *fs, struct handle *h);

#endif
