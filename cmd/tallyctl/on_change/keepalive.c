/* A thread that renews a lease while the main thread waits for the user's command. */
#include "cmd/tallyctl/on_change/keepalive.h"

#include "base/alloc.h"
#include "base/clock.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>

/* The lease is renewed RENEWALS times per TTL. A failed renewal is retried after RETRY_NS. */
#define RENEWALS 3
#define RETRY_NS INT64_C(200000000)

struct keepalive {
	struct ctl *ctl;
	/* A separate client for the renewal thread, because a client is not thread-safe. */
	struct client *client;
	uint64_t lease;
	uint64_t ttl_s;
	/* The lease lives at least until this monotonic time. Only the thread updates it. */
	int64_t until_ns;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	bool stop;
	atomic_bool lost;
};

static int64_t keepalive_ttl_ns(const struct keepalive *k)
{
	return (int64_t)k->ttl_s * 1000000000;
}

/* Sleeps until the given monotonic time. Returns false if the thread must stop. */
static bool keepalive_sleep_until(struct keepalive *k, int64_t until_ns)
{
	struct timespec until = {.tv_sec = until_ns / NS_PER_S, .tv_nsec = until_ns % NS_PER_S};
	pthread_mutex_lock(&k->lock);
	while (!k->stop && pthread_cond_timedwait(&k->wake, &k->lock, &until) != ETIMEDOUT)
		;
	bool stop = k->stop;
	pthread_mutex_unlock(&k->lock);
	return !stop;
}

/* Renews the lease, or sets k->lost if it may have expired. Returns when to try again. */
static int64_t keepalive_renew(struct keepalive *k)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	/* Count the lease's TTL from before the renewal is sent. The leader starts counting later,
	 * so the lease lives at least as long as this process assumes. */
	int64_t asked_ns = clock_mono_ns();
	int rc = client_call(
		k->client, &call,
		&(struct rpc_request){.type = REQUEST_LEASE_KEEPALIVE, .lease_id = k->lease});
	bool renewed = rc == 0 && call.response.error == 0;
	bool gone = rc == 0 && call.response.error == -ENOENT;
	client_call_done(&call);
	if (renewed)
		k->until_ns = asked_ns + keepalive_ttl_ns(k);
	if (gone || clock_mono_ns() >= k->until_ns)
		atomic_store(&k->lost, true);
	return renewed ? asked_ns + keepalive_ttl_ns(k) / RENEWALS : clock_mono_ns() + RETRY_NS;
}

/* The renewal thread. The first renewal is due 1/RENEWALS of the TTL after the grant. */
static void *keepalive_run(void *arg)
{
	struct keepalive *k = arg;
	int64_t next_ns = k->until_ns - keepalive_ttl_ns(k) + keepalive_ttl_ns(k) / RENEWALS;
	while (keepalive_sleep_until(k, next_ns) && !atomic_load(&k->lost))
		next_ns = keepalive_renew(k);
	return NULL;
}

/* Starts the renewal thread with all signals blocked, so that the main thread receives them. */
static int keepalive_start_thread(struct keepalive *k)
{
	sigset_t all;
	sigset_t before;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	int rc = pthread_create(&k->thread, NULL, keepalive_run, k);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return rc;
}

static struct keepalive *keepalive_new(struct ctl *ctl, uint64_t ttl_s)
{
	pthread_condattr_t monotonic;
	struct keepalive *k = xcalloc(1, sizeof(*k));
	k->ctl = ctl;
	k->ttl_s = ttl_s;
	pthread_mutex_init(&k->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&k->wake, &monotonic);
	pthread_condattr_destroy(&monotonic);
	return k;
}

static void keepalive_free(struct keepalive *k)
{
	client_close(k->client);
	pthread_mutex_destroy(&k->lock);
	pthread_cond_destroy(&k->wake);
	free(k);
}

/* Grants the lease *id. If *id is 0, it receives an ID that the node has picked. */
static int keepalive_grant(struct ctl *ctl, uint64_t ttl_s, uint64_t *id)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status =
		ctl_call(ctl, &call,
			 &(struct rpc_request){
				 .type = REQUEST_LEASE_GRANT, .lease_id = *id, .ttl_s = ttl_s});

	if (status == CTL_DONE) {
		struct reader in = reader_over(call.response.text.data, call.response.text.size);
		*id = reader_u64(&in);
	}
	client_call_done(&call);
	return status;
}

int keepalive_start(struct ctl *ctl, uint64_t id, uint64_t ttl_s, struct keepalive **out)
{
	struct keepalive *k = keepalive_new(ctl, ttl_s);
	k->until_ns = clock_mono_ns() + keepalive_ttl_ns(k);
	k->lease = id;
	int status = keepalive_grant(ctl, ttl_s, &k->lease);
	if (status == CTL_DONE && (ctl_connect(ctl, &k->client, NULL) || keepalive_start_thread(k)))
		status = ctl_refuse("the lease cannot be kept alive");
	if (status == CTL_DONE)
		*out = k;
	else
		keepalive_free(k);
	return status;
}

uint64_t keepalive_lease(const struct keepalive *k)
{
	return k->lease;
}

bool keepalive_lost(struct keepalive *k)
{
	return atomic_load(&k->lost);
}

void keepalive_stop(struct keepalive *k)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	pthread_mutex_lock(&k->lock);
	k->stop = true;
	pthread_cond_signal(&k->wake);
	pthread_mutex_unlock(&k->lock);
	pthread_join(k->thread, NULL);
	/* If the request to revoke the lease fails, the lease expires by itself. */
	client_call(k->ctl->client, &call,
		    &(struct rpc_request){.type = REQUEST_LEASE_REVOKE, .lease_id = k->lease});
	client_call_done(&call);
	keepalive_free(k);
}
