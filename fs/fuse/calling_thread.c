/* calling_thread.c: a set-associative table of records, by thread id. */
#include "fs/fuse/calling_thread.h"

#include "base/clock.h"

#include <pthread.h>
#include <sys/param.h>

/* A thread can have any record in a set of this size. */
#define WAYS 8u
#define PROTECTION_NS INT64_C(60000000000)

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

/* Resets the fields that make the others count. A memset would race with readers. */
static void clear(struct calling_thread *c)
{
	c->protected_ns = 0;
	c->last_lookup.at_ns = 0;
	c->timed_out.at_ns = 0;
	c->retry.state = RETRY_IDLE;
	c->retry.refused_ns = 0;
	c->retry.file.inode = 0;
	c->retry.file.at_ns = 0;
	c->retry.deferred.inode = 0;
	c->retry.dirs_count = 0;
}

/* The caller holds claim_lock. */
static struct calling_thread *find_or_replace(struct calling_threads *t, pid_t thread)
{
	struct calling_thread *own = calling_thread_find(t, thread);
	uint32_t first = first_of_set(thread), oldest = first;

	if (own)
		return own;
	for (uint32_t i = first + 1; i < first + WAYS; i++)
		if (needed_until_ns(&t->records[i]) < needed_until_ns(&t->records[oldest]))
			oldest = i;
	clear(&t->records[oldest]);
	t->ids[oldest] = thread;
	return &t->records[oldest];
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
