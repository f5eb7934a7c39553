/* calling_thread.c: a set-associative cache with one record per calling thread, in which a request
 * leaves notes for later requests of the same system call. */
#include "fs/fuse/calling_thread.h"

#include "base/clock.h"

#include <pthread.h>
#include <stdbool.h>
#include <sys/param.h>

/* A thread can have any record in a set of this size. */
#define WAYS 8u
#define PROTECTION_NS INT64_C(60000000000) /* A protected record is needed this long. */
/* A record counts as free once it has not been needed for this long. */
#define IDLE_NS NS_PER_S

/* This lock keeps two threads from taking the same record. Its holder takes no other lock. */
static pthread_mutex_t claim_lock = PTHREAD_MUTEX_INITIALIZER;

static uint32_t first_of_set(pid_t thread)
{
	return (uint32_t)thread * WAYS % CALLING_THREADS;
}

struct calling_thread *calling_thread_find(struct calling_threads *t, pid_t thread)
{
	for (uint32_t first = first_of_set(thread), i = first; i < first + WAYS; i++)
		if (t->ids[i] == thread)
			return &t->records[i];
	return NULL;
}

static int64_t needed_until_ns(const struct calling_thread *c)
{
	return MAX(c->claimed_ns, c->protected_ns ? c->protected_ns + PROTECTION_NS : 0);
}

/* Empties a record by resetting only the fields that make the others valid, because a memset would
 * race with readers. */
static void clear_record(struct calling_thread *c)
{
	c->protected_ns = 0;
	c->uid = UINT32_MAX;
	c->last_lookup.at_ns = 0;
	c->timed_out.at_ns = 0;
	c->retry.state = RETRY_IDLE;
	c->retry.refused_ns = 0;
	c->retry.gave_up_ns = 0;
	c->retry.file.inode = 0;
	c->retry.file.at_ns = 0;
	c->retry.deferred.inode = 0;
	c->retry.dirs_count = 0;
	c->retry.call_began_ns = 0;
}

/* Ranks a record for eviction, highest first. An idle record ranks highest. Any other ranks by how
 * many records its user has in the set, so that one user can't push out all others. */
static uint32_t rank_of(const struct calling_thread *set, uint32_t way, int64_t now_ns)
{
	uint32_t count = 0;

	if (now_ns - needed_until_ns(&set[way]) > IDLE_NS)
		return WAYS + 1;
	for (uint32_t i = 0; i < WAYS; i++)
		count += set[i].uid == set[way].uid;
	return count;
}

/* Returns the oldest of the records that have the highest rank. */
static uint32_t way_to_replace(const struct calling_thread *set)
{
	int64_t now_ns = clock_mono_ns();
	uint32_t best = 0, best_rank = 0;

	for (uint32_t i = 0; i < WAYS; i++) {
		uint32_t rank = rank_of(set, i, now_ns);
		bool older = needed_until_ns(&set[i]) < needed_until_ns(&set[best]);
		if (rank > best_rank || (rank == best_rank && older)) {
			best = i;
			best_rank = rank;
		}
	}
	return best;
}

/* Returns the thread's record, evicting another if it has none. The caller holds claim_lock. */
static struct calling_thread *find_or_replace(struct calling_threads *t, pid_t thread)
{
	struct calling_thread *own = calling_thread_find(t, thread);
	uint32_t first = first_of_set(thread);

	if (own)
		return own;
	uint32_t i = first + way_to_replace(&t->records[first]);
	clear_record(&t->records[i]);
	t->ids[i] = thread;
	return &t->records[i];
}

struct calling_thread *calling_thread_claim(struct calling_threads *t, pid_t thread)
{
	struct calling_thread *c = calling_thread_find(t, thread);

	/* Each LOOKUP of a file comes here, so a known thread takes no lock. */
	if (c) {
		c->claimed_ns = clock_mono_ns();
		return c;
	}
	pthread_mutex_lock(&claim_lock);
	c = find_or_replace(t, thread);
	c->claimed_ns = clock_mono_ns();
	pthread_mutex_unlock(&claim_lock);
	return c;
}

struct calling_thread *calling_thread_protect(struct calling_threads *t, pid_t thread)
{
	pthread_mutex_lock(&claim_lock);
	struct calling_thread *c = find_or_replace(t, thread);
	c->protected_ns = clock_mono_ns();
	pthread_mutex_unlock(&claim_lock);
	return c;
}

void calling_thread_charge(struct calling_threads *t, pid_t thread, uint32_t uid)
{
	struct calling_thread *c = calling_thread_find(t, thread);

	if (c && c->uid != uid)
		c->uid = uid;
}
