/* retries.c: records which threads have got ESTALE, which makes the kernel retry their system call,
 * or are yet to get it. A call can span a restart of the daemon, and must get ESTALE exactly once.
 *
 * A thread has a KEPT_RETRY, and a KEPT_RETRY_FILE if a file was refused. Both have this format:
 *
 *     field      KEPT_RETRY                                        KEPT_RETRY_FILE
 *     thread     the thread's id                                   the same
 *     used_ns    protected_ns                                      the same
 *     sent_ns    refused_ns                                        file.at_ns
 *     ended      true in RETRY_IDLE                                true without file.inode
 *     subject    SUBJECT_NONE, SUBJECT_FILE, name_hash or node_id  file.inode
 *     the rest   deferred, dirs_count, dirs                        zeros
 */
#include "ext/keep_mount/internal.h"

#define WAYS 4u

enum { SUBJECT_NONE, SUBJECT_FILE };

struct head {
	pid_t thread;
	int64_t used_ns, sent_ns;
	bool ended;
	uint64_t subject;
};

static void head_fields(struct fields *c, struct head *h)
{
	FIELD(c, h->thread);
	FIELD_TIME(c, h->used_ns);
	FIELD_TIME(c, h->sent_ns);
	FIELD(c, h->ended);
	FIELD(c, h->subject);
}

static void rest_fields(struct fields *c, struct retry *r)
{
	FIELD(c, r->deferred.inode);
	FIELD_TIME(c, r->deferred.at_ns);
	FIELD(c, r->dirs_count);
	for (uint32_t i = 0; i < RETRY_DIRS; i++) {
		FIELD(c, r->dirs[i].inode);
		FIELD_TIME(c, r->dirs[i].at_ns);
	}
}

static void put_retry(struct fs *fs, enum kept_kind kind, uint32_t index, struct head h,
		      struct retry *rest)
{
	struct fields c;

	fields_encode(&c);
	head_fields(&c, &h);
	rest_fields(&c, rest);
	kept_put(fs, kind, index, &c);
}

/* Returns the thread's index in a set-associative table, or else the oldest index of its set. */
static uint32_t index_for(const struct keep *k, pid_t thread)
{
	uint32_t first = (uint32_t)thread * WAYS % KEPT_RETRIES, oldest = first;

	for (uint32_t i = first; i < first + WAYS; i++) {
		if (k->retries[i].thread == thread)
			return i;
		if (k->retries[i].used_ns < k->retries[oldest].used_ns)
			oldest = i;
	}
	return oldest;
}

static uint64_t subject_of(const struct retry *r)
{
	if (r->state == RETRY_REFUSED_DIR)
		return r->name_hash ? r->name_hash : r->node_id;
	return r->state == RETRY_REFUSED_FILE ? SUBJECT_FILE : SUBJECT_NONE;
}

/* Records a thread's retry state, unless its index belongs to a more recently active thread. */
static void thread_record(struct fs *fs, pid_t thread, struct calling_thread *caller)
{
	struct retry *r = &caller->retry;
	int64_t used_ns = caller->protected_ns;
	uint32_t i = index_for(fs->keep, thread);
	struct head walk = {thread, used_ns, r->refused_ns, r->state == RETRY_IDLE, subject_of(r)};
	struct head file = {thread, used_ns, r->file.at_ns, !r->file.inode, r->file.inode};

	if (!used_ns || used_ns < fs->keep->retries[i].used_ns)
		return;
	fs->keep->retries[i].used_ns = used_ns;
	fs->keep->retries[i].thread = thread;
	put_retry(fs, KEPT_RETRY, i, walk, r);
	if (file.sent_ns)
		put_retry(fs, KEPT_RETRY_FILE, i, file, &(struct retry){0});
	else
		kept_delete(fs, KEPT_RETRY_FILE, i);
}

void kept_retries_follow(const struct request *rq)
{
	struct calling_thread *caller = calling_thread_find(&rq->fs->callers, rq->pid);
	int64_t refused_ns = caller ? caller->retry.refused_ns : 0;
	bool recent = refused_ns && rq->arrived_ns - refused_ns < rq->fs->settings->timeout_ns;

	if (caller && (recent || rq->stale_dir.defers_refusal))
		thread_record(rq->fs, rq->pid, caller);
}

void kept_retries_record(struct fs *fs)
{
	for (uint32_t i = 0; i < CALLING_THREADS; i++)
		thread_record(fs, fs->callers.ids[i], &fs->callers.records[i]);
}

/* Restores a thread's retry state from one record, in the format above. */
static void thread_restore(struct fs *fs, enum kept_kind kind, struct fields *c)
{
	struct head h = {0};

	head_fields(c, &h);
	struct calling_thread *caller = calling_thread_protect(&fs->callers, h.thread);
	struct retry *r = &caller->retry;
	caller->protected_ns = h.used_ns;
	if (kind == KEPT_RETRY_FILE) {
		r->file.at_ns = h.sent_ns;
		r->file.inode = h.ended ? 0 : h.subject;
		return;
	}
	r->refused_ns = h.sent_ns;
	r->state = h.ended || !h.sent_ns       ? RETRY_IDLE
		   : h.subject == SUBJECT_NONE ? RETRY_WALKING
		   : h.subject == SUBJECT_FILE ? RETRY_REFUSED_FILE
					       : RETRY_REFUSED_DIR;
	/* The record does not tell a hash from a node id. The wrong one matches no request. */
	r->name_hash = h.subject;
	r->node_id = h.subject;
	rest_fields(c, r);
}

static void kind_restore(struct fs *fs, enum kept_kind kind)
{
	struct fields c;

	for (uint32_t i = 0; i < KEPT_RETRIES; i++) {
		if (kept_get(fs, kind, i, &c))
			thread_restore(fs, kind, &c);
		kept_delete(fs, kind, i);
	}
}

void kept_retries_restore(struct fs *fs)
{
	kind_restore(fs, KEPT_RETRY_FILE);
	kind_restore(fs, KEPT_RETRY);
}
