/* etcd's Election and Lock services; a lock is an election without a value. Candidates queue up by
 * creating keys under a common prefix (queue.c). The oldest key, the head, is the leader. Each
 * queue_* call takes the function that runs next, so a method reads from the bottom up: check the
 * rights, get a lease (a new one for the id 0), join the queue, and answer once at its head. In a
 * queue_write, the third argument is the create revision that the key must have, or NULL. */
#include "ext/etcd/api/queue.h"

#include <sys/param.h>

/* Answers a write with its error, or with a response that has only a header. */
static void send_header(struct etcd_call *call, const struct command_result *result)
{
	Etcd__ResponseHeader header = etcd_header(call->service, result->revision);
	Etcd__HeaderResponse response = ETCD__HEADER_RESPONSE__INIT;

	response.header = &header;
	if (result->error)
		etcd_call_finish(call, kv_error(result->error));
	else
		etcd_call_send(call, &response.base);
}

static void lock_answer(struct etcd_call *call)
{
	const struct etcd_queue *q = call->state;
	Etcd__ResponseHeader header = etcd_header(call->service, q->revision);
	Etcd__LockResponse response = ETCD__LOCK_RESPONSE__INIT;

	response.header = &header;
	response.key = etcd_bytes(span_of_writer(&q->key));
	etcd_call_send(call, &response.base);
}

static void lock_join(struct etcd_call *call)
{
	queue_join(call, NULL, lock_answer); /* NULL: the key gets no value. */
}

static void lock_lease(struct etcd_call *call)
{
	queue_lease(call, ((const Etcd__LockRequest *)call->request)->lease, lock_join);
}

void etcd_lock(struct etcd_call *call)
{
	const Etcd__LockRequest *r = (const void *)call->request;

	if (queue_name(call, r->name))
		queue_require(call, AUTH_READ_WRITE, lock_lease);
}

void etcd_unlock(struct etcd_call *call)
{
	const Etcd__UnlockRequest *r = (const void *)call->request;

	queue_write(call, &(struct kv_step){.type = KV_DELETE, .range.key = etcd_span(r->key)},
		    NULL, send_header);
}

/* Tells a candidate that it has become the leader, and which key proves that. */
static void campaign_answer(struct etcd_call *call)
{
	const struct etcd_queue *q = call->state;
	/* As in etcd, the revision ignores a put that only changed an existing key's value. */
	Etcd__ResponseHeader header = etcd_header(call->service, MAX(q->before_join, q->created));
	Etcd__CampaignResponse response = ETCD__CAMPAIGN_RESPONSE__INIT;
	Etcd__LeaderKey leader = ETCD__LEADER_KEY__INIT;

	leader.name = ((const Etcd__CampaignRequest *)call->request)->name;
	leader.key = etcd_bytes(span_of_writer(&q->key));
	leader.rev = (int64_t)q->created;
	leader.lease = q->lease;
	response.header = &header;
	response.leader = &leader;
	etcd_call_send(call, &response.base);
}

static void campaign_join(struct etcd_call *call)
{
	queue_join(call, &((const Etcd__CampaignRequest *)call->request)->value, campaign_answer);
}

static void campaign_lease(struct etcd_call *call)
{
	queue_lease(call, ((const Etcd__CampaignRequest *)call->request)->lease, campaign_join);
}

void etcd_campaign(struct etcd_call *call)
{
	const Etcd__CampaignRequest *r = (const void *)call->request;

	if (queue_name(call, r->name)) /* Sets the prefix, or answers the call with an error. */
		queue_require(call, AUTH_READ_WRITE, campaign_lease);
}

static void proclaim_answer(struct etcd_call *call, const struct command_result *result)
{
	if (!result->error && !result->changed) /* The comparison of the revision failed. */
		etcd_call_finish(call, ETCD_ELECTION_NOT_LEADER);
	else
		send_header(call, result);
}

/* Changes the leader's value, provided that its key still has the create revision it was given. */
static void proclaim_put(struct etcd_call *call)
{
	const Etcd__ProclaimRequest *r = (const void *)call->request;
	const struct kv_step put = {.type = KV_PUT,
				    .range.key = etcd_span(r->leader->key),
				    .value = etcd_span(r->value),
				    .number = ((const struct etcd_queue *)call->state)->lease};

	queue_write(call, &put, &r->leader->rev, proclaim_answer);
}

void etcd_proclaim(struct etcd_call *call)
{
	const Etcd__LeaderKey *leader = ((const Etcd__ProclaimRequest *)call->request)->leader;

	if (leader)
		queue_lease(call, leader->lease, proclaim_put);
	else
		etcd_call_finish(call, ETCD_ELECTION_KEY_MISSING);
}

void etcd_resign(struct etcd_call *call)
{
	const Etcd__LeaderKey *leader = ((const Etcd__ResignRequest *)call->request)->leader;

	if (leader)
		queue_write(
			call,
			&(struct kv_step){.type = KV_DELETE, .range.key = etcd_span(leader->key)},
			&leader->rev, send_header);
	else
		etcd_call_finish(call, ETCD_ELECTION_KEY_MISSING);
}

static void leader_answer(struct etcd_call *call, const struct kv_pair *head)
{
	const struct etcd_queue *q = call->state;
	Etcd__ResponseHeader header = etcd_header(call->service, q->revision);
	Etcd__LeaderResponse response = ETCD__LEADER_RESPONSE__INIT;

	if (!head) {
		etcd_call_finish(call, ETCD_ELECTION_NO_LEADER);
		return;
	}
	Etcd__KeyValue kv = etcd_key_value(head);
	response.header = &header;
	response.kv = &kv;
	etcd_call_send(call, &response.base);
}

static void leader_read(struct etcd_call *call)
{
	queue_head(call, 0, leader_answer); /* 0: at the newest revision. */
}

void etcd_leader(struct etcd_call *call)
{
	if (queue_name(call, ((const Etcd__LeaderRequest *)call->request)->name))
		queue_require(call, AUTH_READ, leader_read);
}

static void observe_read(struct etcd_call *call);

/* Sends the leader, if any, and waits for a change: of its key, or of any key in an empty queue. */
static void observe_answer(struct etcd_call *call, const struct kv_pair *head)
{
	const struct etcd_queue *q = call->state;
	const struct kv_range range = head ? (struct kv_range){.key = head->key} : queue_range(q);

	if (head)
		leader_answer(call, head);
	etcd_watch_once(call, &range, q->revision + 1, observe_read);
}

/* Reads the head at the revision of the change, so that the client misses no value. */
static void observe_read(struct etcd_call *call)
{
	queue_head(call, ((const struct etcd_queue *)call->state)->watch.woken_at, observe_answer);
}

void etcd_observe(struct etcd_call *call)
{
	/* Only the responses are a stream, so a second request is an error. */
	if (((const struct etcd_queue *)call->state)->prefix.size > 0)
		etcd_call_finish(call, ETCD_MALFORMED);
	else if (queue_name(call, ((const Etcd__LeaderRequest *)call->request)->name))
		queue_require(call, AUTH_READ, observe_read);
}

/* Runs when the client closes its side. That is an error only if it has sent no request. */
void etcd_observe_end(struct etcd_call *call)
{
	if (!call->request)
		etcd_call_finish(call, ETCD_MALFORMED);
}
