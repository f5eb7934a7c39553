/*
 * client.h: sends requests to a cluster, with load balancing, failover and retries.
 *
 * A read that gets no reply is retried on another endpoint until its timeout. A write is resent
 * only if it was certainly not applied: it was never sent, or the reply was -EBUSY. A write that
 * was sent and got no reply fails with -ETIMEDOUT and `may_have_applied`.
 *
 * The interface is asynchronous, with up to CLIENT_CALLS_MAX calls in flight. One thread owns a
 * client, and drives it with client_run.
 */
#ifndef TALLY_STORE_CLIENT_CLIENT_H
#define TALLY_STORE_CLIENT_CLIENT_H

#include <signal.h>
#include <sys/queue.h>

#include "base/error.h"
#include "base/secret.h"
#include "store/client/balance.h"
#include "store/protocol/protocol.h"

#define CLIENT_CALLS_MAX 128u
#define CLIENT_ANY (-1)
#define CLIENT_WHY_MAX 512

struct client_config {
	/* Endpoint addresses (store/protocol/address.h), separated by commas. They are copied by
	 * client_open. */
	const char *endpoints;
	enum balance_policy policy;
	int64_t timeout_ns; /* The timeout of one call, including all its retries. */
	/* The secret that encrypts traffic to TCP endpoints, or NULL for no encryption. It is
	 * borrowed until client_close. */
	const struct secret *secret;
	/*
	 * The seed of the load balancer. Short-lived clients need different seeds to spread their
	 * load.
	 */
	uint64_t seed;
	bool signs; /* If true, each write records the user of this process as its author. */
	/*
	 * An optional callback that lets a program show that it is waiting. client_run calls it
	 * about once a second while no call finishes, with the monotonic time at which the wait
	 * began, and then with 0 before it returns.
	 */
	void (*waiting)(int64_t since_ns);
};

struct client;
struct channel;

/* Creates a client from a comma-separated list of endpoints, but does not connect yet. If the list
 * is malformed, empty or too long, returns -EINVAL and writes one line into `why`. */
int client_open(const struct client_config *config, struct client **out, struct error *why);
/* Frees the client, which may be NULL. No call may be in flight. */
void client_close(struct client *c);

/*
 * One request and its result. The caller zeroes the struct, may set `done`, `endpoint` and `only`,
 * and keeps the memory until the call has finished.
 */
struct client_call {
	/*
	 * An optional callback that client_run invokes when the call has finished. The callback may
	 * submit calls, including this call.
	 */
	void (*done)(struct client_call *call);
	/*
	 * The index of the endpoint to try first, or CLIENT_ANY. Afterwards it names the endpoint
	 * that replied.
	 */
	int endpoint;
	bool no_failover; /* Only `endpoint` is tried. */
	/* The following fields hold the result of the call. */
	bool finished;
	/*
	 * The transport error of the call. It is 0 if any response has arrived, and -ETIMEDOUT if
	 * none arrived in time. It is -EACCES if all endpoints reject the client's secret, or deny
	 * its user access.
	 */
	int error;
	/* True if a write timed out after it was sent, so its outcome is unknown. */
	bool may_have_applied;
	struct response response;
	/* If the call has failed, this text names the last error and its endpoint. */
	char why[CLIENT_WHY_MAX];
	/* The remaining fields are private to client.c. */
	LIST_ENTRY(client_call) link;
	struct writer bytes;
	struct channel *channel;
	void *message;
	unsigned on;
	uint64_t avoid;
	/*
	 * A bit for each endpoint that has rejected the client's secret, or denied its user access.
	 */
	uint64_t denied;
	int64_t deadline_ns;
	int64_t try_deadline_ns;
	int64_t check_ns;
	uint8_t type;
	uint8_t state;
	bool ready;
};

/* Starts a call with a copy of the request. Returns -EBUSY if too many calls are in flight. */
int client_submit(struct client *c, struct client_call *call, const struct rpc_request *r);
/* Runs the client until a call finishes, `timeout_ns` passes, or no call is in flight. Returns the
 * number of calls that have finished. */
unsigned client_run(struct client *c, int64_t timeout_ns);
/* Advances all calls until one finishes, `timeout_ns` passes, or none is in flight, and returns the
 * number that finished. A `mask` is passed to ppoll(2), and makes a signal end the wait too. */
unsigned client_run_unblocking(struct client *c, int64_t timeout_ns, const sigset_t *mask);
/* Submits one call, and runs the client until this call has finished. Returns call->error. */
int client_call(struct client *c, struct client_call *call, const struct rpc_request *r);
/* Abandons a call in flight, without invoking `done`. A cancelled write may still be applied. */
void client_cancel(struct client *c, struct client_call *call);
/* Frees the result of a finished call. The call may then be submitted again. */
void client_call_done(struct client_call *call);

unsigned client_endpoints(const struct client *c);
struct client_stats {
	const char *name;  /* The address of the endpoint. The client owns this string. */
	uint64_t answered; /* The number of requests that the endpoint has answered. */
	/* The number of attempts on this endpoint that got no answer, or could not be sent. */
	uint64_t failed;
	uint32_t outstanding;
};
void client_stats(const struct client *c, unsigned endpoint, struct client_stats *out);

#endif
