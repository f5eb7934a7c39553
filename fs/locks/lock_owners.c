/* lock_owners.c: releases the fcntl(2) read locks of processes that have exited. A read-only
 * descriptor sends no FLUSH when it is closed, so a thread polls the owning processes instead. */
#include "fs/locks/lock_owners.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/thread.h"
#include "fs/locks/fence.h"
#include "fs/locks/internal.h"
#include "fs/locks/lock_lease.h"
#include "fs/locks/lock_request.h"
#include "store/tables/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CHECK_NS INT64_C(50000000)
/* The longest wait for a calling thread to block after it has sent its FUSE request. */
#define BLOCK_WAIT_MS_MAX 100

struct lock_owner {
	LIST_ENTRY(lock_owner) link;
	/* The watched read lock, which names the lease, file, lock owner and process. */
	struct lock lock;
	/* The request that releases the locks after the process has exited, or NULL. */
	struct request *release;
};

struct lock_owners {
	struct fs *fs;
	pthread_mutex_t lock; /* Guards all fields below. */
	pthread_cond_t changed;
	/* The polling thread. It starts with the first read lock that must be watched. */
	pthread_t thread;
	bool runs;
	bool ending;
	LIST_HEAD(, lock_owner) owners;
	/* Granted lock requests that the polling thread has yet to inspect. The caller's system
	 * call shows whether the lock belongs to a process or to an open file description. */
	struct request *granted;
	/* Lock requests that wait until the locks of an exited process are released. */
	struct request *settling;
};

struct lock_owners *lock_owners_new(struct fs *fs)
{
	struct lock_owners *t = xcalloc(1, sizeof(*t));

	t->fs = fs;
	pthread_mutex_init(&t->lock, NULL);
	cond_init_monotonic(&t->changed);
	return t;
}

void lock_owners_end(struct lock_owners *t)
{
	pthread_mutex_lock(&t->lock);
	bool runs = t->runs;
	t->runs = false;
	t->ending = true;
	pthread_cond_signal(&t->changed);
	pthread_mutex_unlock(&t->lock);
	if (runs)
		pthread_join(t->thread, NULL);
}

void lock_owners_free(struct lock_owners *t)
{
	if (!t)
		return;
	lock_owners_end(t);
	ASSERT(!t->granted);
	ASSERT(!t->settling);
	for (struct lock_owner *o = LIST_FIRST(&t->owners), *next; o; o = next) {
		next = LIST_NEXT(o, link);
		free(o);
	}
	pthread_cond_destroy(&t->changed);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

/* --- processes --- */

/* Returns whether the process has exited or is a zombie. If in doubt, it returns false. */
static bool process_has_ended(uint32_t pid)
{
	struct pollfd p = {.fd = (int)syscall(SYS_pidfd_open, (pid_t)pid, 0), .events = POLLIN};

	if (p.fd < 0)
		return errno == ESRCH;
	bool ended = poll(&p, 1, 0) == 1;
	close(p.fd);
	return ended;
}

/* Returns whether the thread is taking a lock that belongs to its process. FUSE sends the same
 * request for an open file description lock, which must outlive the process. Only the thread's
 * system call tells them apart.
 *
 * Reading /proc/TID/syscall blocks while the process is past the point of no return in execve(2).
 * No execve(2) gets that far while the thread waits for this daemon. */
static bool thread_locks_for_process(pid_t thread)
{
	char name[64], text[256];
	long call;
	unsigned long command;

	snprintf(name, sizeof(name), "/proc/%d/syscall", (int)thread);
	for (int ms = 0; ms < BLOCK_WAIT_MS_MAX; ms++) {
		int fd = open(name, O_RDONLY | O_CLOEXEC);
		if (fd < 0)
			return false;
		ssize_t got = read(fd, text, sizeof(text) - 1);
		close(fd);
		text[got > 0 ? got : 0] = '\0';
		if (strncmp(text, "running", strlen("running")) != 0)
			return sscanf(text, "%ld %*x %lx", &call, &command) == 2 &&
			       call == SYS_fcntl && (command == F_SETLK || command == F_SETLKW);
		poll(NULL, 0, 1);
	}
	return false;
}

/* --- releasing --- */

static void owner_release(struct request *rq, int error);

/* Completes the unlock for an exited owner, or retries it, and rechecks the waiting requests. */
static void owner_released(struct request *rq, int error)
{
	struct lock_owners *t = rq->fs->locks->owners;
	const struct lock *lock = &rq->ask->lock;

	if (error == -ETIMEDOUT && !rq->fs->ending &&
	    lock_lease_valid(lock_lease_of(rq->fs), lock->lease)) {
		lock_lease_await_cluster(rq, owner_release);
		return;
	}
	if (!error)
		fence_unlocked(rq->fs, lock->ino);
	pthread_mutex_lock(&t->lock);
	struct lock_owner *o = LIST_FIRST(&t->owners);
	while (o->release != rq)
		o = LIST_NEXT(o, link);
	LIST_REMOVE(o, link);
	free(o);
	struct request *settling = t->settling;
	t->settling = NULL;
	pthread_mutex_unlock(&t->lock);
	for (struct request *next; settling; settling = next) {
		next = settling->queue.next;
		settling->queue.next = NULL;
		lock_owners_settle(settling, request_pop(settling));
	}
	request_end(rq);
}

static void owner_release(struct request *rq, int error)
{
	struct command c = request_command(rq, COMMAND_UNLOCK);

	ASSERT(rq->ask->lock.lease != 0);
	c.locking.lock = rq->ask->lock;
	if (error)
		owner_released(rq, error);
	else
		request_submit(rq, &c, owner_released);
}

/* Creates a background request that releases the locks of the exited owner `o`, and adds it to the
 * list *releases. The caller holds t->lock. */
static void owner_queue_release(struct lock_owners *t, struct lock_owner *o,
				struct request **releases)
{
	struct request *rq = request_new(t->fs, NULL);

	rq->ask = xcalloc(1, sizeof(*rq->ask));
	rq->ask->lock = o->lock;
	rq->queue.next = *releases;
	o->release = *releases = rq;
}

static void owners_release(struct request *releases)
{
	for (struct request *next; releases; releases = next) {
		next = releases->queue.next;
		releases->queue.next = NULL;
		owner_release(releases, 0);
	}
}

/* Calls `next` once the read locks that exited processes had on rq->inode are released. */
void lock_owners_settle(struct request *rq, request_step *next)
{
	struct lock_owners *t = rq->fs->locks->owners;
	const struct lock *want = &rq->ask->lock;
	struct request *releases = NULL;
	bool waits = false;

	ASSERT(!rq->queue.next);
	pthread_mutex_lock(&t->lock);
	for (struct lock_owner *o = LIST_FIRST(&t->owners); o; o = LIST_NEXT(o, link)) {
		if (o->lock.ino != rq->inode->ino)
			continue;
		/* If a different process uses the same lock owner id, the old process is exiting.
		 * The kernel reuses the id even before the old process is a zombie. */
		bool reused = o->lock.owner == want->owner && want->pid && o->lock.pid != want->pid;
		if (!o->release && (reused || process_has_ended(o->lock.pid)))
			owner_queue_release(t, o, &releases);
		waits = waits || o->release;
	}
	if (waits) {
		request_push(rq, next);
		rq->queue.next = t->settling;
		t->settling = rq;
	}
	pthread_mutex_unlock(&t->lock);
	owners_release(releases);
	if (!waits)
		next(rq, 0);
}

/* --- watching the processes that own read locks --- */

/* Forgets the owners that hold no lock, and releases the locks of those that have exited. The
 * caller holds t->lock, which is dropped temporarily. */
static void owners_check(struct lock_owners *t)
{
	struct request *releases = NULL;

	for (struct lock_owner *o = LIST_FIRST(&t->owners), *next; o; o = next) {
		next = LIST_NEXT(o, link);
		if (o->release)
			continue;
		if (!locks_owner_has(store_locks(t->fs->store), &o->lock)) {
			LIST_REMOVE(o, link);
			free(o);
		} else if (process_has_ended(o->lock.pid)) {
			owner_queue_release(t, o, &releases);
		}
	}
	pthread_mutex_unlock(&t->lock);
	owners_release(releases);
	pthread_mutex_lock(&t->lock);
}

/* Returns whether the owner of this lock is already watched. The caller holds t->lock. */
static bool owners_have(const struct lock_owners *t, const struct lock *lock)
{
	for (const struct lock_owner *o = LIST_FIRST(&t->owners); o; o = LIST_NEXT(o, link))
		if (o->lock.ino == lock->ino && o->lock.owner == lock->owner &&
		    o->lock.lease == lock->lease)
			return true;
	return false;
}

/* Takes one granted lock request from t->granted. If the lock belongs to a process, not to an open
 * file description, the thread starts polling for that process's exit. The caller holds t->lock,
 * which is dropped temporarily. */
static void owners_add(struct lock_owners *t)
{
	struct request *rq = t->granted;

	t->granted = rq->queue.next;
	rq->queue.next = NULL;
	pthread_mutex_unlock(&t->lock);
	bool of_process = thread_locks_for_process(rq->pid);
	pthread_mutex_lock(&t->lock);
	if (of_process && !owners_have(t, &rq->ask->lock)) {
		struct lock_owner *o = xcalloc(1, sizeof(*o));
		o->lock = rq->ask->lock;
		o->lock.start = 0;
		o->lock.end = UINT64_MAX;
		LIST_INSERT_HEAD(&t->owners, o, link);
	}
	pthread_mutex_unlock(&t->lock);
	request_resume(rq, 0);
	pthread_mutex_lock(&t->lock);
}

/* The polling thread: checks the owners every CHECK_NS, and inspects new grants in between. */
static void *owners_run(void *ctx)
{
	struct lock_owners *t = ctx;
	int64_t check_ns = 0;

	pthread_mutex_lock(&t->lock);
	while (!t->ending || t->granted) {
		if (clock_mono_ns() >= check_ns) {
			owners_check(t);
			check_ns = clock_mono_ns() + CHECK_NS;
		} else if (t->granted) {
			owners_add(t);
		} else if (LIST_EMPTY(&t->owners)) {
			pthread_cond_wait(&t->changed, &t->lock);
		} else {
			cond_wait_until(&t->changed, &t->lock, check_ns);
		}
	}
	pthread_mutex_unlock(&t->lock);
	return NULL;
}

/* Has the process of a granted lock polled, if its close will send no FLUSH, and calls `next`. */
void lock_owners_watch(struct request *rq, request_step *next)
{
	struct lock_owners *t = rq->fs->locks->owners;
	const struct lock *lock = &rq->ask->lock;

	/* A process in another PID namespace may have PID 0 here, and cannot be watched. */
	if (lock->kind != LOCK_KIND_POSIX || rq->handle->in_writing ||
	    !rq->fs->kernel.skips_flush || !lock->pid || rq->pid <= 0) {
		next(rq, 0);
		return;
	}
	pthread_mutex_lock(&t->lock);
	if (!t->runs && !t->ending)
		t->runs = thread_start(&t->thread, "lock_owners", owners_run, t) == 0;
	bool queues = t->runs && !owners_have(t, lock);
	if (queues) {
		struct request **last = &t->granted;
		while (*last)
			last = &(*last)->queue.next;
		request_push(rq, next);
		rq->queue.next = NULL;
		*last = rq;
		pthread_cond_signal(&t->changed);
	}
	pthread_mutex_unlock(&t->lock);
	if (!queues)
		next(rq, 0);
}
