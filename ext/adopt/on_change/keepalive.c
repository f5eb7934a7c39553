/* A thread that renews a lease while the main thread waits for the user's command. */
#include "ext/adopt/on_change/keepalive.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

/* The lease is renewed RENEWALS times per TTL. A failed renewal is retried after RETRY_NS. */
#define RENEWALS 3
#define RETRY_NS (200 * NS_PER_MS)

struct keepalive {
	struct ctl *ctl;
	/* A separate client for the renewal thread, because a client is not thread-safe. */
	struct client *client;
	uint64_t lease;
	int64_t ttl_ns;
	/* The lease lives at least until this monotonic time. Only the thread updates it. */
	int64_t until_ns;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	bool stop;
	atomic_bool lost;
};

/* Sleeps until the given monotonic time. Returns false if the thread must stop. */
static bool keepalive_sleep_until(struct keepalive *k, int64_t until_ns)
{
	pthread_mutex_lock(&k->lock);
	while (!k->stop && cond_wait_until(&k->wake, &k->lock, until_ns) != ETIMEDOUT)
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
		k->until_ns = asked_ns + k->ttl_ns;
	if (gone || clock_mono_ns() >= k->until_ns)
		atomic_store(&k->lost, true);
	return renewed ? asked_ns + k->ttl_ns / RENEWALS : clock_mono_ns() + RETRY_NS;
}

/* The renewal thread. The first renewal is due 1/RENEWALS of the TTL after the grant. */
static void *keepalive_run(void *arg)
{
	struct keepalive *k = arg;
	int64_t next_ns = k->until_ns - k->ttl_ns + k->ttl_ns / RENEWALS;
	while (keepalive_sleep_until(k, next_ns) && !atomic_load(&k->lost))
		next_ns = keepalive_renew(k);
	return NULL;
}

static void keepalive_free(struct keepalive *k)
{
	client_close(k->client);
	pthread_mutex_destroy(&k->lock);
	pthread_cond_destroy(&k->wake);
	free(k);
}

int keepalive_start(struct ctl *ctl, uint64_t id, uint64_t ttl_s, struct keepalive **out)
{
	const struct rpc_request grant = {
		.type = REQUEST_LEASE_GRANT, .lease_id = id, .ttl_s = ttl_s};
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct keepalive *k = xmalloc(sizeof(*k));

	*k = (struct keepalive){.ctl = ctl, .lease = id, .ttl_ns = (int64_t)ttl_s * NS_PER_S};
	k->until_ns = clock_mono_ns() + k->ttl_ns;
	pthread_mutex_init(&k->lock, NULL);
	cond_init_monotonic(&k->wake);
	int status = ctl_call(ctl, &call, &grant);
	client_call_done(&call);
	if (status == CTL_DONE && (ctl_connect(ctl, &k->client, NULL) ||
				   thread_start(&k->thread, "keepalive", keepalive_run, k)))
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
