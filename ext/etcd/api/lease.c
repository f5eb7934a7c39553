/* etcd's Lease service. Each lease has a scope, derived from etcd_root=, and a client sees only the
 * leases of its own scope. In the result of a grant or renewal, `count` is the TTL in seconds. */
#include "base/alloc.h"
#include "ext/etcd/api/methods.h"

#include "base/clock.h"
#include "base/random.h"
#include "store/tables/lease.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define TTL_MIN_S 2

static bool lease_is_visible(const struct etcd_service *service, int64_t id)
{
	return leases_scope(store_leases(service->store), (uint64_t)id) ==
	       kv_lease_scope(service->root);
}

/* Checks that the client may write a lease's keys. Returns false if it has finished the call. */
static bool require_write_access_to_lease(struct etcd_call *call, int64_t id)
{
	struct leases *leases = store_leases(call->service->store);
	struct auth_rights rights;
	return guard_require_user(call, &rights) &&
	       guard_require(call, auth_allows_lease(&rights, AUTH_WRITE, leases, (uint64_t)id));
}

static struct command lease_command(const struct etcd_call *call, enum command_type type,
				    int64_t id)
{
	struct command c = etcd_command(call, type);
	c.lease.id = (uint64_t)id;
	c.lease.scope = kv_lease_scope(call->service->root);
	return c;
}

static void lease_fail(struct etcd_call *call, int error)
{
	etcd_call_finish(call, error == -ENOENT   ? ETCD_LEASE_NOT_FOUND
			       : error == -EEXIST ? ETCD_LEASE_EXISTS
						  : etcd_error_from_errno(error));
}

static void lease_granted(struct etcd_call *call, const struct command_result *result)
{
	Etcd__ResponseHeader header = etcd_header(call->service, result->revision);
	Etcd__LeaseGrantResponse response = ETCD__LEASE_GRANT_RESPONSE__INIT;
	response.header = &header;
	response.id = (int64_t)result->lease;
	response.ttl = (int64_t)result->count;
	if (result->error)
		lease_fail(call, result->error);
	else
		etcd_call_send(call, &response.base);
}

void etcd_lease_submit_grant(struct etcd_call *call, int64_t id, uint32_t ttl_s,
			     void (*then)(struct etcd_call *call,
					  const struct command_result *result))
{
	struct command c = lease_command(call, COMMAND_LEASE_GRANT, id);
	/* Pick a random id if none was given. Clients expect it to be positive, hence the shift. */
	while (c.lease.id == 0)
		c.lease.id = random_nonzero() >> 1;
	c.lease.ttl_s = ttl_s;
	etcd_call_submit(call, &c, then);
}

void etcd_lease_grant(struct etcd_call *call)
{
	const Etcd__LeaseGrantRequest *r = (const void *)call->request;
	if (r->ttl > LEASE_TTL_S_MAX)
		etcd_call_finish(call, ETCD_LEASE_TTL_TOO_LARGE);
	else
		etcd_lease_submit_grant(call, r->id, (uint32_t)MAX(r->ttl, TTL_MIN_S),
					lease_granted);
}

static void lease_revoked(struct etcd_call *call, const struct command_result *result)
{
	Etcd__ResponseHeader header = etcd_header(call->service, result->revision);
	Etcd__LeaseRevokeResponse response = ETCD__LEASE_REVOKE_RESPONSE__INIT;
	response.header = &header;
	if (result->error)
		lease_fail(call, result->error);
	else
		etcd_call_send(call, &response.base);
}

void etcd_lease_revoke(struct etcd_call *call)
{
	const Etcd__LeaseRevokeRequest *r = (const void *)call->request;
	const struct command c = lease_command(call, COMMAND_LEASE_REVOKE, r->id);
	if (r->id == 0)
		lease_fail(call, -ENOENT);
	else
		etcd_call_submit(call, &c, lease_revoked);
}

static int64_t keep_alive_id(const struct etcd_call *call)
{
	return ((const Etcd__LeaseKeepAliveRequest *)call->request)->id;
}

/* Answers the next renewal. An unknown lease gets the TTL 0, and no error. */
static void keep_alive_answer(struct etcd_call *call, const struct command_result *result)
{
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	Etcd__LeaseKeepAliveResponse response = ETCD__LEASE_KEEP_ALIVE_RESPONSE__INIT;
	response.header = &header;
	struct etcd_renewals *renewals = call->state;
	response.id = renewals->ids[renewals->answered++];
	response.ttl = result->error ? 0 : (int64_t)result->count;
	if (result->error && result->error != -ENOENT)
		lease_fail(call, result->error);
	else
		etcd_call_send(call, &response.base);
}

/* Adds a further request of the stream to the renewals, unless it would be refused. */
static bool keep_alive_add(struct etcd_call *call, const ProtobufCMessage *request)
{
	const int64_t id = ((const Etcd__LeaseKeepAliveRequest *)request)->id;
	struct etcd_renewals *renewals = call->state;
	struct auth_rights rights;
	if (!lease_is_visible(call->service, id) || guard_identify(call, &rights) ||
	    !auth_allows_lease(&rights, AUTH_WRITE, store_leases(call->service->store),
			       (uint64_t)id))
		return false;
	renewals->ids[renewals->count++] = id;
	return true;
}

/* A client sends the renewals of all its leases on one stream. Those that have arrived share their
 * round trips to the leader, which would otherwise limit how many leases it can keep alive. */
static void keep_alive_submit(struct etcd_call *call)
{
	const struct etcd_renewals *renewals = call->state;
	while (renewals->count < ETCD_RENEWALS_MAX && etcd_call_take_request(call, keep_alive_add))
		continue;
	struct command *commands = xmalloc(renewals->count * sizeof(*commands));
	for (uint32_t i = 0; i < renewals->count; i++)
		commands[i] = lease_command(call, COMMAND_LEASE_KEEPALIVE, renewals->ids[i]);
	etcd_call_submit_all(call, commands, renewals->count, keep_alive_answer);
	free(commands);
}

static void keep_alive_renew(struct etcd_call *call)
{
	*(struct etcd_renewals *)call->state =
		(struct etcd_renewals){.ids = {keep_alive_id(call)}, .count = 1};
	/* A renewal is never applied as a log entry, so permissions must be checked here. */
	if (!require_write_access_to_lease(call, keep_alive_id(call)))
		return;
	if (lease_is_visible(call->service, keep_alive_id(call)))
		keep_alive_submit(call);
	else
		keep_alive_answer(call, &(struct command_result){.error = -ENOENT});
}

void etcd_lease_keep_alive(struct etcd_call *call)
{
	/* Another node may have granted the lease, and this node may not have applied that yet. */
	if (lease_is_visible(call->service, keep_alive_id(call)) && !guard_wants_barrier(call))
		keep_alive_renew(call);
	else
		etcd_call_barrier(call, keep_alive_renew);
}

void etcd_lease_keep_alive_end(struct etcd_call *call)
{
	etcd_call_finish(call, ETCD_OK);
}

/* Turns the length-prefixed paths of a lease into keys, in place. A key is never longer than its
 * path. `list` receives an array of ProtobufCBinaryData. */
static void lease_keys(struct span root, struct writer *paths, struct writer *list)
{
	char key[MVCC_KEY_MAX];
	for (struct reader r = reader_over(paths->data, paths->size); reader_left(&r) > 0;) {
		ProtobufCBinaryData bytes = etcd_bytes(reader_bytes(&r, MVCC_KEY_MAX));
		bytes.len = kv_key_below(root, etcd_span(bytes), key);
		memcpy(bytes.data, key, bytes.len);
		if (bytes.len > 0)
			writer_raw(list, &bytes, sizeof(bytes));
	}
}

/* Checks read access to the keys in the response itself, since the lease's keys can change. */
static bool time_to_live_allowed(struct etcd_call *call, const Etcd__LeaseTimeToLiveResponse *r)
{
	struct auth_rights rights;
	bool allowed = guard_require_user(call, &rights);
	for (size_t i = 0; allowed && i < r->n_keys; i++)
		allowed = guard_require(
			call, auth_allows(&rights, AUTH_READ,
					  &(struct kv_range){.key = etcd_span(r->keys[i])}));
	return allowed;
}

/* Sends a lease's remaining time, and its keys if asked. An unknown lease gets the TTL -1. */
static void time_to_live_answer(struct etcd_call *call)
{
	const Etcd__LeaseTimeToLiveRequest *r = (const void *)call->request;
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	Etcd__LeaseTimeToLiveResponse response = ETCD__LEASE_TIME_TO_LIVE_RESPONSE__INIT;
	struct writer paths = {0}, keys = {0};
	uint32_t ttl_s = 0;
	int64_t remaining_ns = 0;
	bool exists =
		lease_is_visible(call->service, r->id) &&
		leases_get(store_leases(call->service->store), (uint64_t)r->id, clock_mono_ns(),
			   &ttl_s, &remaining_ns, r->keys ? &paths : NULL) == 0;
	lease_keys(call->service->root, &paths, &keys);
	response.header = &header;
	response.id = r->id;
	response.ttl = exists ? remaining_ns / NS_PER_S : -1;
	response.grantedttl = ttl_s;
	response.keys = (ProtobufCBinaryData *)keys.data;
	response.n_keys = keys.size / sizeof(*response.keys);
	if (time_to_live_allowed(call, &response))
		etcd_call_send(call, &response.base);
	writer_free(&paths);
	writer_free(&keys);
}

static void time_to_live_after_barrier(struct etcd_call *call, const struct command_result *result)
{
	if (result->error && result->error != -ENOENT)
		lease_fail(call, result->error);
	else
		time_to_live_answer(call);
}

/* Only the leader sees all renewals, so this barrier also fetches the lease's timer from it. */
void etcd_lease_time_to_live(struct etcd_call *call)
{
	const Etcd__LeaseTimeToLiveRequest *r = (const void *)call->request;
	store_lease_barrier(call->service->store, (uint64_t)r->id,
			    etcd_call_await(call, time_to_live_after_barrier));
}

/* Lists the leases of the client's scope, but only if it may read the keys of all of them. */
static void leases_answer(struct etcd_call *call)
{
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	Etcd__LeaseLeasesResponse response = ETCD__LEASE_LEASES_RESPONSE__INIT;
	struct writer ids = {0};
	leases_list_by_expiry(store_leases(call->service->store), clock_mono_ns(), &ids);
	size_t count = ids.size / sizeof(uint64_t);
	Etcd__LeaseStatus *all = xcalloc(count + 1, sizeof(*all));
	response.header = &header;
	response.leases = xcalloc(count + 1, sizeof(Etcd__LeaseStatus *));
	struct reader r = reader_over(ids.data, ids.size);
	for (size_t i = 0; i < count; i++) {
		all[i] = (Etcd__LeaseStatus)ETCD__LEASE_STATUS__INIT;
		all[i].id = (int64_t)reader_u64(&r);
		if (lease_is_visible(call->service, all[i].id))
			response.leases[response.n_leases++] = &all[i];
	}
	struct auth_rights rights;
	bool allowed = guard_require_user(call, &rights);
	for (size_t i = 0; allowed && i < response.n_leases; i++)
		allowed = guard_require(call, auth_allows_lease(&rights, AUTH_READ,
								store_leases(call->service->store),
								(uint64_t)response.leases[i]->id));
	if (allowed)
		etcd_call_send(call, &response.base);
	free(response.leases);
	free(all);
	writer_free(&ids);
}

void etcd_lease_leases(struct etcd_call *call)
{
	etcd_call_barrier(call, leases_answer);
}
