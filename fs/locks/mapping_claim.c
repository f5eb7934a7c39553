/* mapping_claim.c: keeps a file that is used as shared memory mapped on only one machine, because
 * mapped pages are not coherent between machines. Pages that change under mere read locks reveal
 * such a file. The mount then takes a claim, a special lock that makes others refuse mmap(2). */
#include "fs/locks/mapping_claim.h"

#include "base/assertion.h"
#include "base/log.h"
#include "fs/cache/mapping.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/lock_request.h"

#include <stdlib.h>

/* An open checks at most this many claims. One is not enough: a claim whose handle has unlocked the
 * file no longer counts, but may not be released yet. */
#define CLAIMS_CHECKED_MAX 16

static bool has_only_read_locks(struct fs *fs, const struct lock *lock)
{
	const struct lock reader = {.ino = lock->ino, .end = UINT64_MAX, .kind = LOCK_KIND_POSIX};
	struct locks *table = store_locks(fs->store);
	struct lock writer;

	return locks_owner_has(table, lock) && !locks_conflict(table, &reader, &writer);
}

static void mapping_claimed(struct request *rq, int error)
{
	if (error)
		log_warn("inode %llu is used as shared memory, but could not be claimed for this "
			 "machine: error %d; "
			 "do not use it on another machine",
			 (unsigned long long)rq->inode->ino, -error);
	request_resume(rq, 0); /* The program's own lock call has succeeded regardless. */
}

/* Runs after a lock or unlock. Takes a claim if the file is shared memory, and calls `next`. */
void mapping_claim(struct request *rq, request_step *next)
{
	const struct lock *lock = &rq->ask->lock;
	struct handle *h = rq->handle;
	struct mapping *m = &rq->inode->mapping;

	pthread_mutex_lock(&rq->inode->file.lock);
	bool eligible =
		h->mappable && lock->kind == LOCK_KIND_POSIX && h->claim_lease != lock->lease;
	bool holds = eligible && locks_owner_has(store_locks(rq->fs->store), lock);
	h->changed_pages = holds && (h->changed_pages || rq->ask->found_dirty);
	if (h->changed_pages && has_only_read_locks(rq->fs, lock))
		m->shared_memory = true;
	bool claims = holds && m->shared_memory;
	if (claims)
		h->claim_lease = lock->lease;
	pthread_mutex_unlock(&rq->inode->file.lock);
	if (!claims) {
		next(rq, 0);
		return;
	}
	/* A claim is a read lock on one byte, whose offset is the handle's id. So each handle has
	 * its own, although all claims of a mount have the same lock owner. */
	struct command c = request_command(rq, COMMAND_LOCK);
	c.locking.lock = (struct lock){.lease = lock->lease,
				       .ino = lock->ino | MAPPING_CLAIM_BIT,
				       .handle = lock->handle,
				       .start = lock->handle,
				       .end = lock->handle,
				       .kind = LOCK_KIND_POSIX};
	ASSERT(c.locking.lock.lease != 0);
	request_push(rq, next);
	request_submit(rq, &c, mapping_claimed);
}

/* Returns the lease of another mount that has claimed the file, or 0. */
uint64_t mapping_claimant(struct fs *fs, uint64_t ino)
{
	struct locks *table = store_locks(fs->store);
	struct lock claim, all = {.lease = lock_lease_current(lock_lease_of(fs)),
				  .ino = ino | MAPPING_CLAIM_BIT,
				  .end = UINT64_MAX,
				  .kind = LOCK_KIND_POSIX,
				  .exclusive = true};

	for (int i = 0; i < CLAIMS_CHECKED_MAX && locks_conflict(table, &all, &claim); i++) {
		claim.ino = ino; /* A claim counts only while its handle locks the file itself. */
		if (locks_of_handle(table, &claim) > 0)
			return claim.lease;
		all.start = claim.end + 1;
	}
	return 0;
}

/* Returns whether the file may be mapped through an "unhashed" inode, one that lookups no longer
 * return. An inode that has lost data does not count, because its reads fail. */
static bool is_mapped_unhashed(struct fs *fs, const struct inode *n)
{
	struct inode **found;
	size_t count = inodes_unhashed_of(&fs->inodes, n, &found);
	bool mapped = false;

	for (size_t i = 0; i < count; i++) {
		struct inode *other = found[i];
		pthread_mutex_lock(&other->file.lock);
		mapped = mapped || (mapping_possible(other) && !other->file.lost_size);
		pthread_mutex_unlock(&other->file.lock);
		inode_put(&fs->inodes, other);
	}
	free(found);
	return mapped;
}

/* Bars a new handle from mmap(2) if another machine or inode may have the file mapped. */
void mapping_claim_check(struct fs *fs, struct handle *h)
{
	struct inode *n = h->inode;
	bool claimed = h->mappable && mapping_claimant(fs, n->ino);
	bool reads = h->mappable || !(h->writable || h->executes);

	if (!claimed && !(reads && is_mapped_unhashed(fs, n)))
		return;
	pthread_mutex_lock(&n->file.lock);
	bool logged = n->mapping.refusal_logged;
	n->mapping.refusal_logged = true;
	h->mappable = false;
	h->uncached = true;
	pthread_mutex_unlock(&n->file.lock);
	if (!logged)
		log_warn("process %d cannot map inode %llu (ENODEV): %s", (int)h->opener,
			 (unsigned long long)n->ino,
			 claimed ? "another machine uses the file as shared memory; "
				   "use such a database on one machine at a time"
				 : "its owner or mode has changed while a program here had it "
				   "open for writing; restart that program");
}
