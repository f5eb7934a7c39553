/* Coordinates `on-change --rolling` through leases. A turn is the right to run the command, and a
 * stop records a failure that holds back the other machines. The upper half of a lease ID is a hash
 * of the cluster, the watched path and the kind. The lower half holds a value:
 *
 *	kind     value                  lives
 *	turn     a random number        while its process renews it
 *	stop     the revision           until a machine succeeds
 *	suspect  a hash of a node name  as long as the stop; it tells which machine failed
 *
 * A process grants its own turn lease, and then lists all leases. It has the turn if the list shows
 * no other turn lease. The list is linearizable, so two processes can't both miss each other. */
#include "ext/adopt/on_change/rolling.h"

#include "base/clock.h"
#include "base/crc32c.h"
#include "store/health/report.h"
#include "store/tables/lease.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define TURN_TTL_S 15
#define RETRY_MS 100

uint64_t rolling_given_ttl_s;

enum lease_kind { KIND_TURN = 1, KIND_STOP, KIND_SUSPECT };

/* The state of a rolling run, as read from the cluster's leases. It covers all `on-change
 * --rolling` processes that watch the same path. */
struct rolling_state {
	/* True if another process is running the command, or is trying to get its turn to do so. */
	bool taken;
	/* The ID of a lease which records that the command failed for this revision or a later one,
	 * or 0. Such a lease stops all machines. */
	uint64_t stop;
	/* The lease that identifies the machine on which the command last failed, or 0. */
	uint64_t suspect;
};

/* Builds a lease ID, as the top of this file describes. */
static uint64_t rolling_id(const struct rolling *r, uint8_t kind, uint32_t value)
{
	return (uint64_t)crc32c(r->group, &kind, 1) << 32 | value;
}

static bool rolling_id_has_kind(const struct rolling *r, uint8_t kind, uint64_t id)
{
	return id == rolling_id(r, kind, (uint32_t)id);
}

static uint64_t rolling_suspect_id(const struct rolling *r, const char *name)
{
	return rolling_id(r, KIND_SUSPECT, crc32c(0, name, strlen(name)));
}

static uint64_t rolling_ttl_s(void)
{
	return rolling_given_ttl_s ? rolling_given_ttl_s : TURN_TTL_S;
}

/* Sends a request, and returns the error of the call or of its response. */
static int rolling_call(struct rolling *r, struct client_call *call, struct rpc_request request)
{
	*call = (struct client_call){.endpoint = CLIENT_ANY};
	int error = client_call(r->ctl->client, call, &request);

	return error ? error : call->response.error;
}

/* Grants or revokes a lease. The answer `already_done` counts as a success too. */
static bool rolling_change(struct rolling *r, struct rpc_request request, int already_done)
{
	struct client_call call;
	int error = rolling_call(r, &call, request);
	bool done = error == 0 || (!call.error && error == already_done);

	if (!done)
		ctl_report_failure(r->ctl, &call);
	client_call_done(&call);
	return done;
}

static bool rolling_grant(struct rolling *r, uint64_t id)
{
	const struct rpc_request grant = {
		.type = REQUEST_LEASE_GRANT, .lease_id = id, .ttl_s = LEASE_TTL_S_MAX};

	return rolling_change(r, grant, -EEXIST);
}

static bool rolling_revoke(struct rolling *r, uint64_t id)
{
	const struct rpc_request revoke = {.type = REQUEST_LEASE_REVOKE, .lease_id = id};

	return rolling_change(r, revoke, -ENOENT);
}

/* Reads the turn, stop and suspect leases of this path. Returns false if the request fails. */
static bool rolling_read(struct rolling *r, struct rolling_state *out)
{
	struct client_call call;
	int error = rolling_call(r, &call, (struct rpc_request){.type = REQUEST_LEASE_LIST});
	struct reader ids = reader_over(call.response.text.data, call.response.text.size);

	*out = (struct rolling_state){0};
	while (!error && reader_left(&ids) >= sizeof(uint64_t)) {
		uint64_t id = reader_u64(&ids);
		if (rolling_id_has_kind(r, KIND_TURN, id))
			out->taken |= !r->turn || id != keepalive_lease(r->turn);
		else if (rolling_id_has_kind(r, KIND_STOP, id) &&
			 rolling_stop_revision(id, call.response.revision) >= r->revision)
			out->stop = id;
		else if (rolling_id_has_kind(r, KIND_SUSPECT, id))
			out->suspect = id;
	}
	client_call_done(&call);
	return !error;
}

/* Finds this node's name, and the name of the node on which the command last failed, whose hash is
 * in the lease ID `suspect`. *up tells whether that node is running. */
static bool rolling_find_names(struct rolling *r, uint64_t suspect, bool *up)
{
	struct client_call call;
	struct overview v;
	bool found = rolling_call(r, &call,
				  (struct rpc_request){.type = REQUEST_MEMBER_LIST,
						       .wants_report = true}) == 0 &&
		     overview_decode(call.response.text, &v) == 0;

	client_call_done(&call);
	if (!found)
		return false;
	r->suspect = rolling_suspect_id(r, v.node);
	r->failed[0] = '\0';
	*up = false;
	for (const struct overview_member *m = v.members; m < v.members + v.count; m++) {
		if (rolling_suspect_id(r, m->who.name) != suspect)
			continue;
		snprintf(r->failed, sizeof(r->failed), "%s", m->who.name);
		*up = overview_is_up(m);
	}
	return true;
}

/* Decides from the cluster's leases whether this machine may run the command now. A machine on
 * which it failed may try the next change first, for one TTL. Otherwise each unsuccessful repair
 * would break one more machine. */
static enum rolling_verdict rolling_decide(struct rolling *r)
{
	struct rolling_state state;
	bool suspect_is_up;

	if (!rolling_read(r, &state) || state.taken ||
	    !rolling_find_names(r, state.suspect, &suspect_is_up))
		return ROLLING_WAIT;
	r->stop = state.stop;
	if (state.stop && r->revision != r->urgent && !(r->retries && state.suspect == r->suspect))
		return ROLLING_STOPPED;
	if (!suspect_is_up || state.suspect == r->suspect)
		return ROLLING_GO;
	if (r->yield_ns == 0)
		r->yield_ns = clock_mono_ns() + (int64_t)rolling_ttl_s() * NS_PER_S;
	return clock_mono_ns() < r->yield_ns ? ROLLING_WAIT : ROLLING_GO;
}

enum rolling_verdict rolling_try_turn(struct rolling *r, uint64_t cluster_id, uint64_t revision)
{
	uint32_t random;

	if (revision != r->revision)
		r->yield_ns = 0;
	r->revision = revision;
	r->group = crc32c((uint32_t)cluster_id, r->path.data, r->path.size);
	enum rolling_verdict verdict = rolling_decide(r);
	if (verdict != ROLLING_GO)
		return verdict;
	secret_random(&random, sizeof(random));
	if (keepalive_start(r->ctl, rolling_id(r, KIND_TURN, random), rolling_ttl_s(), &r->turn))
		return ROLLING_WAIT;
	verdict = rolling_decide(r);
	if (verdict != ROLLING_GO) {
		rolling_end_turn(r);
		/* Two processes that ask for their turn at the same moment both back off. A random
		 * pause keeps them from colliding again. */
		ctl_pause(random % RETRY_MS);
	}
	return verdict;
}

/* Revokes the leases of one kind for the watched path. Leases that record a failure at a newer
 * revision stay, because another machine may have run since this process lost its turn. Returns
 * false if the cluster has not answered. */
static bool rolling_revoke_all(struct rolling *r, uint8_t kind)
{
	struct client_call call;
	bool done = rolling_call(r, &call, (struct rpc_request){.type = REQUEST_LEASE_LIST}) == 0;
	struct reader ids = reader_over(call.response.text.data, call.response.text.size);

	while (done && reader_left(&ids) >= sizeof(uint64_t)) {
		uint64_t id = reader_u64(&ids);
		if (rolling_id_has_kind(r, kind, id) &&
		    (kind != KIND_STOP ||
		     rolling_stop_revision(id, call.response.revision) <= r->seen))
			done = rolling_revoke(r, id);
	}
	client_call_done(&call);
	return done;
}

/* Records a failure at revision `seen` in advance. Returns false if the command must not run. */
bool rolling_record_stop(struct rolling *r, uint64_t seen)
{
	r->seen = seen;
	while (!ctl_interrupted() && !keepalive_lost(r->turn)) {
		if (rolling_revoke_all(r, KIND_SUSPECT) && rolling_grant(r, r->suspect) &&
		    rolling_grant(r, rolling_id(r, KIND_STOP, (uint32_t)seen)))
			return true;
		ctl_pause(RETRY_MS);
	}
	return false;
}

void rolling_lift_stop(struct rolling *r)
{
	while (!(rolling_revoke_all(r, KIND_STOP) && rolling_revoke(r, r->suspect)) &&
	       !ctl_interrupted())
		ctl_pause(RETRY_MS);
}

void rolling_end_turn(struct rolling *r)
{
	keepalive_stop(r->turn);
	r->turn = NULL;
}
