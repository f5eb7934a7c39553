/* Hashes and checks the passwords of etcd's clients on a separate thread, because bcrypt is slow.
 * The thread uses at most half of a CPU, after an initial burst. For fairness, jobs run in rounds,
 * with at most one job per party (a client host and user name) in each. */
#include "ext/etcd/login/passwords.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/secret.h"
#include "base/thread.h"

#include <crypt.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#define BCRYPT_COST 10 /* This is etcd's default. Each step up doubles the time. */
/* A hash from etcd's snapshot can have any cost. A check with this cost takes about 5 s. */
#define BCRYPT_COST_MAX 16
/* The thread may work for this long without a pause, if it was idle for twice as long. */
#define BURST_NS INT64_C(10000000000)

struct password_job {
	TAILQ_ENTRY(password_job) link;
	enum { JOB_QUEUED, JOB_RUNNING, JOB_ENDED } state;
	uint32_t party;
	uint64_t round; /* A party has at most one job in each round. */
	bool checks;
	char password[PASSWORD_BYTES_MAX + 1];
	struct password_result result; /* A check has its hash here. */
};
TAILQ_HEAD(job_list, password_job);

struct passwords {
	void (*wake)(void *ctx);
	void *ctx;
	pthread_t thread;
	bool started;
	pthread_mutex_t mutex; /* Guards the fields below, and the state and owner of each job. */
	pthread_cond_t changed;
	struct job_list queued; /* The jobs are sorted by their round. */
	unsigned queued_count;
	struct job_list ended;
	uint64_t round; /* The round of the job that has started last. */
	bool stopping;
};

static void job_free(struct password_job *job)
{
	explicit_bzero(job, sizeof(*job));
	free(job);
}

/* Accepts only bcrypt ("$2a$COST$...", 60 bytes), because crypt(3) also takes weaker methods. */
static bool hash_is_usable(const char *hash)
{
	return strlen(hash) == 60 && strncmp(hash, "$2", 2) == 0 && strchr("aby", hash[2]) &&
	       strtoul(hash + 4, NULL, 10) <= BCRYPT_COST_MAX;
}

/* Returns 0 if the job's password matches its hash, compared in constant time, or else -EACCES. */
static int job_check(struct password_job *job, struct crypt_data *scratch)
{
	const char *hash = job->result.hash;
	const char *found = hash_is_usable(hash)
				    ? crypt_rn(job->password, hash, scratch, sizeof(*scratch))
				    : NULL;
	return found && strlen(found) == strlen(hash) && secret_equal(found, hash, strlen(hash))
		       ? 0
		       : -EACCES;
}

static int job_hash(struct password_job *job, struct crypt_data *scratch)
{
	char salt[16], setting[CRYPT_GENSALT_OUTPUT_SIZE];
	secret_random(salt, sizeof(salt));
	if (!crypt_gensalt_rn("$2a$", BCRYPT_COST, salt, sizeof(salt), setting, sizeof(setting)))
		return -EIO;
	const char *hash = crypt_rn(job->password, setting, scratch, sizeof(*scratch));
	if (hash)
		snprintf(job->result.hash, sizeof(job->result.hash), "%.*s", AUTH_HASH_MAX, hash);
	return hash ? 0 : -EIO;
}

static int job_run(struct password_job *job)
{
	struct crypt_data *scratch = xcalloc(1, sizeof(*scratch));
	int error = job->checks ? job_check(job, scratch) : job_hash(job, scratch);
	explicit_bzero(scratch, sizeof(*scratch));
	free(scratch);
	return error;
}

static void job_dequeue(struct passwords *p, struct password_job *job)
{
	TAILQ_REMOVE(&p->queued, job, link);
	p->queued_count--;
}

/* Queues a job's result for its owner, or frees the job if it was cancelled while it ran. */
static void job_end(struct passwords *p, struct password_job *job, int error)
{
	if (!job->result.owner) {
		job_free(job);
		return;
	}
	job->state = JOB_ENDED;
	job->result.error = error;
	TAILQ_INSERT_TAIL(&p->ended, job, link);
	p->wake(p->ctx);
}

/* Runs the queued jobs. Each advances due_ns by twice its duration, which halves the CPU use; idle
 * time earns a credit of up to BURST_NS. */
static void *passwords_run(void *ctx)
{
	struct passwords *p = ctx;
	int64_t due_ns = INT64_MIN; /* The thread rests until this monotonic time. */
	pthread_mutex_lock(&p->mutex);
	while (!p->stopping) {
		struct password_job *job = TAILQ_FIRST(&p->queued);
		const int64_t now_ns = clock_mono_ns();
		if (!job) {
			pthread_cond_wait(&p->changed, &p->mutex);
		} else if (now_ns < due_ns) {
			const struct timespec due = {due_ns / NS_PER_S, due_ns % NS_PER_S};
			pthread_cond_clockwait(&p->changed, &p->mutex, CLOCK_MONOTONIC, &due);
		} else {
			job_dequeue(p, job);
			job->state = JOB_RUNNING;
			p->round = job->round;
			pthread_mutex_unlock(&p->mutex);
			int error = job_run(job);
			due_ns = MAX(due_ns, now_ns - BURST_NS) + 2 * (clock_mono_ns() - now_ns);
			pthread_mutex_lock(&p->mutex);
			job_end(p, job, error);
		}
	}
	pthread_mutex_unlock(&p->mutex);
	return NULL;
}

struct passwords *passwords_new(void (*wake)(void *ctx), void *ctx)
{
	struct passwords *p = xcalloc(1, sizeof(*p));
	p->wake = wake;
	p->ctx = ctx;
	pthread_mutex_init(&p->mutex, NULL);
	pthread_cond_init(&p->changed, NULL);
	TAILQ_INIT(&p->queued);
	TAILQ_INIT(&p->ended);
	return p;
}

void passwords_free(struct passwords *p)
{
	pthread_mutex_lock(&p->mutex);
	p->stopping = true;
	pthread_cond_signal(&p->changed);
	pthread_mutex_unlock(&p->mutex);
	if (p->started)
		pthread_join(p->thread, NULL);
	TAILQ_CONCAT(&p->ended, &p->queued, link);
	for (struct password_job *job = TAILQ_FIRST(&p->ended), *next; job; job = next) {
		next = TAILQ_NEXT(job, link);
		job_free(job);
	}
	pthread_cond_destroy(&p->changed);
	pthread_mutex_destroy(&p->mutex);
	free(p);
}

/* Puts a job at the end of the first coming round in which its party has no job yet. */
static void job_enqueue(struct passwords *p, struct password_job *job)
{
	struct password_job *other;
	job->round = p->round + 1;
	for (other = TAILQ_FIRST(&p->queued); other; other = TAILQ_NEXT(other, link))
		if (other->party == job->party)
			job->round = other->round + 1;
	for (other = TAILQ_FIRST(&p->queued); other && other->round <= job->round;)
		other = TAILQ_NEXT(other, link);
	if (other)
		TAILQ_INSERT_BEFORE(other, job, link);
	else
		TAILQ_INSERT_TAIL(&p->queued, job, link);
	p->queued_count++;
}

/* Queues a check against `hash`, or hashing if that is NULL. A full queue fails its last job. */
struct password_job *passwords_submit(struct passwords *p, uint32_t party, const char *password,
				      struct span hash, void *owner)
{
	struct password_job *job = xcalloc(1, sizeof(*job));
	job->party = party;
	job->checks = hash.data != NULL;
	job->result.owner = owner;
	memcpy(job->password, password, strnlen(password, PASSWORD_BYTES_MAX));
	if (job->checks)
		memcpy(job->result.hash, hash.data, MIN(hash.size, AUTH_HASH_MAX));
	if (!p->started)
		p->started = thread_start(&p->thread, "passwords", passwords_run, p) == 0;
	pthread_mutex_lock(&p->mutex);
	job_enqueue(p, job);
	if (p->queued_count > PASSWORD_JOBS_MAX || !p->started) {
		struct password_job *last = TAILQ_LAST(&p->queued, job_list);
		job_dequeue(p, last);
		job_end(p, last, -EBUSY);
	}
	pthread_cond_signal(&p->changed);
	pthread_mutex_unlock(&p->mutex);
	return job;
}

void passwords_cancel(struct passwords *p, struct password_job *job)
{
	pthread_mutex_lock(&p->mutex);
	if (job->state == JOB_QUEUED)
		job_dequeue(p, job);
	if (job->state == JOB_ENDED)
		TAILQ_REMOVE(&p->ended, job, link);
	if (job->state == JOB_RUNNING)
		job->result.owner = NULL; /* job_end frees it. */
	else
		job_free(job);
	pthread_mutex_unlock(&p->mutex);
}

bool passwords_take(struct passwords *p, struct password_result *out)
{
	pthread_mutex_lock(&p->mutex);
	struct password_job *job = TAILQ_FIRST(&p->ended);
	if (job)
		TAILQ_REMOVE(&p->ended, job, link);
	pthread_mutex_unlock(&p->mutex);
	if (!job)
		return false;
	*out = job->result;
	job_free(job);
	return true;
}
