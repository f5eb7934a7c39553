/* job.c: follows a caller's parents in /proc, and compares them with the holder of a lock. */
#include "fs/fuse/job.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/fuse/caller.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#define CACHE_SLOTS 64u
/* A thread id would have to be used twice within this time to get another thread's ancestors. */
#define CACHE_NS (100 * NS_PER_MS)
/* A caller with this many ancestors belongs to every job, because that loses no update. */
#define ANCESTORS_MAX 128u

struct ancestry {
	pid_t thread;
	int64_t read_ns;
	unsigned count;
	/* The thread's process, its parent, and so on. */
	struct ancestor {
		pid_t process, group, session;
	} line[ANCESTORS_MAX];
};

struct job_cache {
	pthread_mutex_t lock; /* A leaf, which guards the slots. */
	struct ancestry slots[CACHE_SLOTS];
};

struct job job_of(pid_t holder)
{
	const pid_t group = holder > 0 ? getpgid(holder) : 0;

	return (struct job){.holder = holder, .group = group > 0 ? group : 0};
}

struct job_cache *job_cache_new(void)
{
	struct job_cache *cache = xcalloc(1, sizeof(*cache));

	pthread_mutex_init(&cache->lock, NULL);
	return cache;
}

void job_cache_free(struct job_cache *cache)
{
	pthread_mutex_destroy(&cache->lock);
	free(cache);
}

static void ancestry_get(struct job_cache *cache, pid_t thread, struct ancestry *out)
{
	struct ancestry *slot = &cache->slots[(unsigned)thread % CACHE_SLOTS];
	const int64_t now_ns = clock_mono_ns();

	pthread_mutex_lock(&cache->lock);
	*out = *slot;
	pthread_mutex_unlock(&cache->lock);
	if (out->thread == thread && now_ns - out->read_ns < CACHE_NS)
		return;
	*out = (struct ancestry){.thread = thread, .read_ns = now_ns};
	for (pid_t at = thread; at > 0 && out->count < ANCESTORS_MAX; out->count++) {
		const struct caller_family family = caller_family(at);
		out->line[out->count] =
			(struct ancestor){family.process, family.group, family.session};
		at = family.parent;
	}
	pthread_mutex_lock(&cache->lock);
	*slot = *out;
	pthread_mutex_unlock(&cache->lock);
}

static bool ancestry_has(const struct ancestry *a, pid_t process)
{
	for (unsigned i = 0; i < a->count; i++)
		if (a->line[i].process == process)
			return true;
	return false;
}

/* A process stays in the session in which it was forked, unless it starts its own. So a parent in
 * another session has adopted it. */
static bool is_adopted(const struct ancestry *a, unsigned i)
{
	const struct ancestor *p = &a->line[i];

	return p->session != p->process && i + 1 < a->count && p[1].session != p->session;
}

bool job_includes(struct job_cache *cache, struct job job, pid_t thread)
{
	struct ancestry caller, holder;
	bool in_group = false;

	if (job.holder <= 0 || thread <= 0)
		return false;
	if (thread == job.holder)
		return true;
	ancestry_get(cache, thread, &caller);
	if (caller.count == ANCESTORS_MAX || ancestry_has(&caller, job.holder))
		return true;
	for (unsigned i = 0; i < caller.count; i++) {
		if (!job.group || caller.line[i].group != job.group)
			continue;
		in_group = true;
		if (!is_adopted(&caller, i))
			continue;
		/* An orphan that has started the holder is not its descendant. */
		ancestry_get(cache, job.holder, &holder);
		if (!ancestry_has(&holder, caller.line[i].process))
			return true;
	}
	return in_group && !caller_family(job.holder).runs;
}
