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
		bool is_init;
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
		out->line[out->count] = (struct ancestor){family.process, family.group,
							  family.session, family.is_init};
		at = family.parent;
	}
	pthread_mutex_lock(&cache->lock);
	*slot = *out;
	pthread_mutex_unlock(&cache->lock);
}

/* Returns whether `process` is `ancestor`, or is known to descend from it. */
static bool descends(struct job_cache *cache, pid_t process, pid_t ancestor)
{
	struct ancestry a;

	ancestry_get(cache, process, &a);
	for (unsigned i = 0; i < a.count; i++)
		if (a.line[i].process == ancestor)
			return true;
	return a.count == ANCESTORS_MAX;
}

/* A process stays in the session in which it was forked, unless it starts its own. So a parent in
 * another session has adopted it. The first process of a container may have done so too. But in its
 * own group, its children can't be told from orphans, and are more common. */
static bool may_be_orphan(const struct ancestor *p, const struct ancestor *parent)
{
	return p->session != p->process &&
	       (parent->session != p->session || (parent->is_init && parent->group != p->group));
}

/* An orphan counts with its process group, unless it has itself started the holder. */
static bool includes_orphan(struct job_cache *cache, struct job job, const struct ancestor *p)
{
	return p->group && p->group == job.group ? !descends(cache, job.holder, p->process)
						 : descends(cache, p->group, job.holder);
}

bool job_includes(struct job_cache *cache, struct job job, pid_t thread)
{
	struct ancestry caller;
	bool in_group = false;

	if (job.holder <= 0 || thread <= 0)
		return false;
	if (thread == job.holder || descends(cache, thread, job.holder))
		return true;
	ancestry_get(cache, thread, &caller);
	for (const struct ancestor *p = caller.line; p + 1 < caller.line + caller.count; p++)
		if (may_be_orphan(p, p + 1) && includes_orphan(cache, job, p))
			return true;
	for (unsigned i = 0; i < caller.count; i++)
		in_group |= job.group && caller.line[i].group == job.group;
	return in_group && !caller_family(job.holder).runs;
}
