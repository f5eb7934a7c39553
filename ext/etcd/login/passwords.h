/* passwords.h: hashes and checks passwords with bcrypt, on a thread of their own.
 *
 * A check takes about 85 ms, and any unauthenticated client can request one. The queue is therefore
 * bounded, and after a burst the thread uses at most half a CPU. Jobs are grouped by `party` (a
 * hash of the host and user) and served round robin, so a flood from one party barely delays the
 * others.
 *
 * One thread, the owner, calls all functions. */
#ifndef TALLY_EXT_ETCD_LOGIN_PASSWORDS_H
#define TALLY_EXT_ETCD_LOGIN_PASSWORDS_H

#include "ext/etcd/users/state.h"

#define PASSWORD_BYTES_MAX 72u /* bcrypt ignores the rest of a longer password. */
#define PASSWORD_JOBS_MAX 256u

struct passwords;
struct password_job;

/* The thread calls `wake` when a job has finished. It is started with the first job. */
struct passwords *passwords_new(void (*wake)(void *ctx), void *ctx);
/* Drops all jobs, and waits for the thread. */
void passwords_free(struct passwords *p);
/* Queues a job that checks the C string `password` against `hash`, or hashes it if hash.data is
 * NULL. `owner` is returned in the result, and must not be NULL. If the queue overflows, the job
 * that would run last fails with -EBUSY. */
struct password_job *passwords_submit(struct passwords *p, uint32_t party, const char *password,
				      struct span hash, void *owner);
/* Drops a job whose result has not been taken. A running job is freed later, by the thread. */
void passwords_cancel(struct passwords *p, struct password_job *job);

struct password_result {
	void *owner;
	/* The error is -EACCES for a wrong password or an unusable hash, -EBUSY if the job was
	 * pushed out of a full queue, and -EIO if the system can't run bcrypt. */
	int error;
	char hash[AUTH_HASH_MAX + 1]; /* The new hash. */
};
/* Takes the result of a finished job, and frees the job. Returns false if there is none. */
bool passwords_take(struct passwords *p, struct password_result *out);

#endif
