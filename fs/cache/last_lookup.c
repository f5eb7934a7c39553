/* last_lookup.c: remembers each thread's last LOOKUP of a file. That LOOKUP has already waited for
 * the cluster (a read barrier), so an open that follows it closely need not wait again. */
#include "fs/cache/last_lookup.h"

/* A LOOKUP always counts for this long, which is too short for a save on another machine. */
#define ALWAYS_FRESH_NS INT64_C(150000)
/* A LOOKUP counts for this long while no log entry arrives. The caller may wait for a processor. */
#define FRESH_IF_QUIET_NS INT64_C(100000000)

/* Returns the id of the record for a LOOKUP of `n`. FUSE reports thread 0 for all callers outside
 * the daemon's PID namespace. Their LOOKUPs are told apart by file, under negative ids. */
static pid_t record_id(const struct request *rq, const struct inode *n)
{
	return rq->pid ? rq->pid : -1 - (pid_t)(n->number % CALLING_THREADS);
}

/* Returns the caller's last LOOKUP if that has found `n`, and otherwise NULL. */
static struct last_lookup *find_last_lookup(const struct request *rq, const struct inode *n)
{
	struct calling_thread *c = calling_thread_find(&rq->fs->callers, record_id(rq, n));
	struct last_lookup *last = c ? &c->last_lookup : NULL;

	return last && last->at_ns != 0 && last->number == n->number ? last : NULL;
}

void last_lookup_note(const struct request *rq, const struct inode *n)
{
	struct calling_thread *c = calling_thread_claim(&rq->fs->callers, record_id(rq, n));
	struct last_lookup *last = &c->last_lookup;
	const uint64_t name_hash = n->dentry.name_hash;

	if (last->at_ns == 0 || last->name_hash != name_hash)
		last->previous = last->at_ns ? last->number : 0;
	last->name_hash = name_hash;
	last->number = n->number;
	last->log_last = store_log_last(rq->fs->store);
	last->at_ns = c->claimed_ns;
}

bool last_lookup_matches(const struct request *rq, const struct inode *n)
{
	return find_last_lookup(rq, n) != NULL;
}

bool last_lookup_precedes(const struct request *rq, const struct inode *n, uint64_t name_hash)
{
	const struct calling_thread *c = calling_thread_find(&rq->fs->callers, record_id(rq, n));
	const struct last_lookup *last = c ? &c->last_lookup : NULL;

	return last && last->at_ns != 0 &&
	       (last->number == n->number ||
		(last->name_hash == name_hash && last->previous == n->number));
}

/* Returns whether the caller's LOOKUP of this file is so recent that its barrier covers `rq`. */
bool last_lookup_counts(const struct request *rq)
{
	const struct last_lookup *last = find_last_lookup(rq, rq->inode);

	if (!last)
		return false;
	bool quiet = last->log_last == store_log_last(rq->fs->store);
	return rq->arrived_ns - last->at_ns < (quiet ? FRESH_IF_QUIET_NS : ALWAYS_FRESH_NS);
}

bool last_lookup_take(const struct request *rq)
{
	bool counts = last_lookup_counts(rq);
	struct last_lookup *last = find_last_lookup(rq, rq->inode);

	if (last)
		last->at_ns = 0;
	return counts;
}
