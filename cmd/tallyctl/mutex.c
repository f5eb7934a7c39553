/* The distributed mutex behind `tallyctl lock` and `tallyctl elect`. */
#include "cmd/tallyctl/mutex.h"

#include "store/command/command.h"
#include "store/command/txn.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_MS 100
#define WAIT_MS 1000

/*
 * Repeats a request until it gets a final response, which may be an error. Returns -ECANCELED if
 * the lease is lost, and -EINTR after a signal.
 */
static int call_with_retries(struct ctl *ctl, struct ctl_mutex *c, struct client_call *call,
			     const struct rpc_request *r)
{
	for (;;) {
		call->endpoint = CLIENT_ANY;
		int rc = ctl_call_interruptible(ctl, call, r);
		int error = rc ? rc : call->response.error;
		if (rc == -EINTR || ctl_interrupted())
			return -EINTR;
		if (error != -ETIMEDOUT && error != -ESHUTDOWN && error != -EIO && error != -EBUSY)
			return 0;
		client_call_done(call);
		if (keepalive_lost(c->keepalive))
			return -ECANCELED;
		ctl_pause(RETRY_MS);
	}
}

static struct span string_span(const char *s)
{
	return (struct span){s, strlen(s)};
}

/*
 * Creates the key that represents this process in the mutex's queue, and stores the key's create
 * revision. The transaction is idempotent, so retries are safe.
 */
static int create_waiter_key(struct ctl *ctl, struct ctl_mutex *c, const char *value)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct writer bytes = {0};
	struct txn_compare absent = {.target = TXN_CREATE,
				     .relation = TXN_EQUAL,
				     .key = string_span(c->key),
				     .number = 0};
	struct txn_op make[] = {{.type = TXN_PUT,
				 .key = string_span(c->key),
				 .value = string_span(value),
				 .lease = keepalive_lease(c->keepalive)},
				{.type = TXN_GET, .key = string_span(c->key)}};
	struct txn t = {.compares = &absent,
			.compares_count = 1,
			.ops = {&make[1], make},
			.ops_count = {1, 2}};
	txn_encode(&bytes, &t);
	int rc = call_with_retries(
		ctl, c, &call,
		&(struct rpc_request){.type = REQUEST_TXN, .value = {bytes.data, bytes.size}});
	if (rc == 0 && (call.error || call.response.error || call.response.kvs_count == 0))
		rc = ctl_report_failure(ctl, &call);
	else if (rc == 0)
		c->revision = call.response.kvs[call.response.kvs_count - 1].create_revision;
	client_call_done(&call);
	writer_free(&bytes);
	return rc;
}

/*
 * Returns true if the key belongs to a waiter for this mutex: NAME/ followed by the 16 characters
 * of a lease ID. Keys with a further slash belong to other mutexes.
 */
static bool is_waiter_key(const struct kv *kv, size_t prefix_size)
{
	return kv->key.size == prefix_size + 16 &&
	       !memchr((const char *)kv->key.data + prefix_size, '/', 16);
}

/*
 * Finds the newest waiter key that was created before revision *made. Writes this key into
 * `before`, and its create revision into *made. `before` is empty if there is no such key. *at
 * receives the revision of the listing.
 */
static int find_predecessor(struct ctl *ctl, struct ctl_mutex *c, struct span prefix, char *before,
			    size_t before_size, uint64_t *made, uint64_t *at)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	char from[PROTOCOL_KEY_MAX];
	struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY, .key = prefix};
	uint64_t latest = 0;
	bool more = true;
	int rc = 0;
	before[0] = '\0';
	while (more && rc == 0) {
		rc = call_with_retries(ctl, c, &call, &r);
		if (rc == 0 && (call.error || call.response.error))
			rc = ctl_report_failure(ctl, &call);
		for (uint32_t i = 0; rc == 0 && i < call.response.kvs_count; i++) {
			const struct kv *kv = &call.response.kvs[i];
			if (!is_waiter_key(kv, prefix.size) || kv->create_revision >= *made ||
			    kv->create_revision < latest)
				continue;
			latest = kv->create_revision;
			snprintf(before, before_size, "%.*s", (int)kv->key.size,
				 (const char *)kv->key.data);
		}
		more = rc == 0 && (call.response.flags & PROTOCOL_MORE);
		if (rc == 0)
			r.rev = *at = call.response.revision;
		r.from = (struct span){from, rc == 0 ? call.response.next.size : 0};
		if (r.from.size > 0)
			memcpy(from, call.response.next.data, r.from.size);
		client_call_done(&call);
	}
	*made = latest;
	return rc;
}

/*
 * Checks whether the lease of a waiter still exists. A rollback can restore the key of an expired
 * lease, and nothing would ever delete this key.
 */
static int check_lease_alive(struct ctl *ctl, struct ctl_mutex *c, const char *id, bool *alive)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int rc = call_with_retries(
		ctl, c, &call,
		&(struct rpc_request){.type = REQUEST_LEASE_TTL, .rev = strtoull(id, NULL, 16)});
	*alive = call.response.error != -ENOENT;
	if (rc == 0 && *alive && (call.error || call.response.error))
		rc = ctl_report_failure(ctl, &call);
	client_call_done(&call);
	return rc;
}

/* Waits until `key` is changed or deleted after revision `at`. */
static int wait_for_key_change(struct ctl *ctl, struct ctl_mutex *c, const char *key, uint64_t at)
{
	struct rpc_request r = {
		.type = REQUEST_WATCH, .rev = at + 1, .limit = WAIT_MS, .key = string_span(key)};
	struct client_call call = {.endpoint = CLIENT_ANY};
	bool changed = false;
	int rc = 0;
	while (rc == 0 && !changed) {
		rc = call_with_retries(ctl, c, &call, &r);
		if (rc == 0 && keepalive_lost(c->keepalive))
			rc = -ECANCELED;
		/*
		 * A watch error, such as a compaction, may hide a change of the watched key. So an
		 * error counts as a change, and the caller lists the waiters again.
		 */
		changed = rc == 0 && (call.response.error || call.response.kvs_count > 0);
		r.rev = rc == 0 && call.response.error == 0 ? call.response.revision : r.rev;
		client_call_done(&call);
	}
	return rc;
}

static int wait_for_ownership(struct ctl *ctl, struct ctl_mutex *c, struct span prefix)
{
	char before[PROTOCOL_KEY_MAX + 32];
	uint64_t at = 0, made = c->revision;
	for (;;) {
		bool alive;
		int rc = find_predecessor(ctl, c, prefix, before, sizeof(before), &made, &at);
		if (rc == 0 && keepalive_lost(c->keepalive))
			rc = -ECANCELED;
		if (rc != 0 || !before[0])
			return rc;
		if ((rc = check_lease_alive(ctl, c, before + prefix.size, &alive)) != 0)
			return rc;
		if (!alive)
			continue;
		if ((rc = wait_for_key_change(ctl, c, before, at)) != 0)
			return rc;
		made = c->revision;
	}
}

int ctl_mutex_lock(struct ctl *ctl, const char *name, const char *value, uint64_t ttl_s,
		   struct ctl_mutex *out)
{
	struct ctl_mutex c = {.revision = 0};
	if (!command_key_valid(string_span(name)) || ctl_key_reserved(string_span(name)) ||
	    strlen(name) + 18 > PROTOCOL_KEY_MAX) {
		ctl_message("%s: not a valid name: its keys are to be NAME/ID", name);
		return CTL_REFUSED;
	}
	int rc = keepalive_start(ctl, 0, ttl_s, &c.keepalive);
	if (rc != CTL_DONE)
		return rc;
	size_t prefix_size = strlen(name) + 1;
	snprintf(c.key, sizeof(c.key), "%s/%016" PRIx64, name, keepalive_lease(c.keepalive));
	rc = create_waiter_key(ctl, &c, value);
	if (rc == 0)
		rc = wait_for_ownership(ctl, &c, (struct span){c.key, prefix_size});
	if (rc != 0) {
		keepalive_stop(c.keepalive);
		if (rc < 0)
			ctl_message(rc == -EINTR
					    ? "%s: interrupted before it was obtained"
					    : "%s: the lease was lost: no answer within its time",
				    name);
		return rc < 0 ? CTL_REFUSED : rc;
	}
	*out = c;
	return CTL_DONE;
}

void ctl_mutex_unlock(struct ctl_mutex *c)
{
	keepalive_stop(c->keepalive);
}
