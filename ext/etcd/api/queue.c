/* The queue behind an etcd lock or election. Each candidate creates a key under a common prefix,
 * and watches the key created just before its own. The oldest key, the head, holds the lock.
 *
 * A candidate needs no read barrier: this node has applied its put, and no older key can appear
 * later. Writes are transactions, which are flat lists of steps. In a KV_IF step, `success` and
 * `failure` are the indexes at which its branches begin, and `end` is the index after them.
 * q->waits is true while the candidate has a key but is not the head. */
#include "ext/etcd/api/queue.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define DEFAULT_TTL_S 60

bool queue_name(struct etcd_call *call, ProtobufCBinaryData name)
{
	struct etcd_queue *q = call->state;

	if (name.len >= MVCC_KEY_MAX) {
		etcd_call_finish(call, ETCD_KEY_TOO_LONG);
		return false;
	}
	writer_raw(&q->prefix, name.data, name.len);
	writer_u8(&q->prefix, '/');
	writer_raw(&q->prefix_end, name.data, name.len);
	writer_u8(&q->prefix_end, '/' + 1); /* The first key after all that begin with NAME/. */
	return true;
}

static void queue_check_rights(struct etcd_call *call)
{
	const struct etcd_queue *q = call->state;
	const struct kv_range range = queue_range(q);
	struct auth_rights rights;

	if (guard_require_user(call, &rights) &&
	    guard_require(call, auth_allows(&rights, q->access, &range)))
		q->then(call);
}

/* Calls `then` if the client has `access` to the queue. A reader needs a barrier for fresh keys. */
void queue_require(struct etcd_call *call, enum auth_access access,
		   void (*then)(struct etcd_call *call))
{
	struct etcd_queue *q = call->state;

	q->access = access;
	q->then = then;
	if (access == AUTH_READ || guard_wants_barrier(call))
		etcd_call_barrier(call, queue_check_rights);
	else
		queue_check_rights(call);
}

static void queue_lease_granted(struct etcd_call *call, const struct command_result *result)
{
	struct etcd_queue *q = call->state;

	q->lease = (int64_t)result->lease;
	if (result->error)
		etcd_call_finish(call, etcd_error_from_errno(result->error));
	else if (!etcd_call_closed(call))
		q->then(call);
}

void queue_lease(struct etcd_call *call, int64_t id, void (*then)(struct etcd_call *call))
{
	struct etcd_queue *q = call->state;

	q->lease = id;
	q->then = then;
	if (id != 0)
		then(call);
	else
		etcd_lease_submit_grant(call, 0, DEFAULT_TTL_S, queue_lease_granted);
}

/* --- Searches --- */

static void queue_end_search(struct etcd_queue *q)
{
	if (q->query)
		kv_query_done(q->query);
	free(q->query);
	q->query = NULL;
	kv_result_done(&q->result);
	mvcc_view_close(&q->space.view);
	q->result = (struct kv_result){0};
	q->space = (struct kv_space){0};
}

/* Runs a search for one time slice, then yields or passes the key (or NULL) to q->found. */
static void queue_continue_search(struct etcd_call *call)
{
	struct etcd_queue *q = call->state;
	size_t work_left = KV_QUERY_STEPS;
	int more = kv_query_run(q->query, &work_left);

	if (more > 0) {
		etcd_call_yield(call, queue_continue_search);
		return;
	}
	if (more < 0)
		etcd_call_finish(call, kv_error(more));
	else
		q->found(call, q->result.items_count > 0 ? &q->result.items[0].pair : NULL);
	queue_end_search(q);
}

/* Opens a view for a search at `revision`. If that is 0 or compacted, the newest is taken. */
static void queue_open_view(struct etcd_call *call, uint64_t revision)
{
	struct etcd_queue *q = call->state;

	ASSERT(!q->query);
	q->space.root = call->service->root;
	mvcc_view_open(store_mvcc(call->service->store), &q->space.view);
	bool readable = revision > 0 && revision >= q->space.view.floor;
	q->revision = readable ? revision : mvcc_revision(q->space.view.m);
}

/* Passes the queue's oldest key (the newest if request.descending) in the open view to `found`. */
static void queue_search(struct etcd_call *call, struct kv_request request,
			 void (*found)(struct etcd_call *call, const struct kv_pair *pair))
{
	struct etcd_queue *q = call->state;

	request.range = queue_range(q);
	enum etcd_error error = guard_recheck(call, q->access, &request.range);
	if (error) {
		etcd_call_finish(call, error);
		queue_end_search(q);
		return;
	}
	request.revision = q->revision;
	request.sort = KV_BY_CREATE;
	request.limit = 1;
	q->found = found;
	q->query = xmalloc(sizeof(*q->query));
	q->result.budget = &((struct etcd_shared *)call->service->methods)->result_bytes_left;
	kv_query_begin(q->query, &q->space, &request, &q->result);
	queue_continue_search(call);
}

void queue_head(struct etcd_call *call, uint64_t revision,
		void (*then)(struct etcd_call *call, const struct kv_pair *head))
{
	queue_open_view(call, revision);
	queue_search(call, (struct kv_request){0}, then);
}

/* --- Writes --- */

/* Submits a transaction as a Raft command, on behalf of the call's client. */
static void queue_submit(struct etcd_call *call, struct kv_step *steps, uint32_t count,
			 struct store_op *op)
{
	struct command c = etcd_command(call, COMMAND_KV);
	struct writer bytes = {0};

	/* Skip the token check for a waiting candidate that leaves: it may have expired. */
	if (((const struct etcd_queue *)call->state)->waits)
		c.client.token_revision = 0;
	kv_txn_encode(&bytes, &(struct kv_txn){.steps = steps, .count = count});
	c.uid = kv_payer(call);
	c.key = call->service->root;
	c.value = span_of_writer(&bytes);
	store_submit(call->service->store, &c, op);
	writer_free(&bytes);
}

/* Returns true if a step may be submitted. Otherwise finishes the call with the error. */
static bool queue_admit(struct etcd_call *call, const struct kv_step *step)
{
	struct store *store = call->service->store;

	if (step->range.key.size == 0)
		etcd_call_finish(call, ETCD_EMPTY_KEY);
	else if (step->range.key.size > MVCC_KEY_MAX)
		etcd_call_finish(call, ETCD_KEY_TOO_LONG);
	else if (step->value.size > store_settings(store)->max_file)
		etcd_call_finish(call, ETCD_REQUEST_TOO_LARGE);
	else if (store_readable(store) != 0)
		etcd_call_finish(call, ETCD_CORRUPT);
	return !etcd_call_closed(call);
}

static struct kv_step compare_created(struct kv_range range, enum kv_relation relation,
				      int64_t revision)
{
	return (struct kv_step){.type = KV_COMPARE,
				.target = KV_CREATE,
				.relation = (uint8_t)relation,
				.range = range,
				.number = revision};
}

/* Runs one put or deletion, but if `created` is given, only if the key has that create revision. */
void queue_write(struct etcd_call *call, const struct kv_step *step, const int64_t *created,
		 void (*then)(struct etcd_call *call, const struct command_result *result))
{
	struct kv_step steps[] = {
		{.type = KV_IF, .success = 2, .failure = 3, .end = 3},
		compare_created(step->range, KV_EQUAL, created ? *created : 0),
		*step,
	};

	if (!queue_admit(call, step))
		return;
	if (created)
		queue_submit(call, steps, 3, etcd_call_await(call, then));
	else
		queue_submit(call, steps + 2, 1, etcd_call_await(call, then));
}

/* --- A candidate's way to the head --- */

static void queue_look_ahead(struct etcd_call *call);

/* Waits for the preceding candidate's key to change. If there is none, this candidate has won. */
static void queue_wait_behind(struct etcd_call *call, const struct kv_pair *predecessor)
{
	struct etcd_queue *q = call->state;

	q->waits = predecessor != NULL;
	if (predecessor)
		etcd_watch_once(call, &(struct kv_range){.key = predecessor->key}, q->revision + 1,
				queue_look_ahead);
	else
		q->then(call);
}

/* Reads the create revision of the candidate's key in the open view, or 0 if the key is gone. */
static int queue_read_created(struct etcd_queue *q, uint64_t *out)
{
	struct writer path = {0};
	struct mvcc_entry entry;
	struct kv_pair pair = {0};
	int error = kv_find(&q->space, span_of_writer(&q->key), q->revision, &path, &entry);

	if (!error && entry.type != 0) /* Type 0: there is no such key. */
		error = kv_pair_load(&q->space, span_of_writer(&q->key), entry.stored,
				     KV_WITHOUT_VALUE, &pair);
	*out = pair.create_revision;
	kv_pair_done(&pair);
	writer_free(&path);
	return error;
}

/* Checks that the candidate still has its original key, which expires with its lease, and searches
 * for the key just before it. Runs after joining, and whenever that predecessor changes. */
static void queue_look_ahead(struct etcd_call *call)
{
	struct etcd_queue *q = call->state;
	uint64_t created;

	queue_open_view(call, 0); /* 0: at the newest revision. */
	int error = queue_read_created(q, &created);
	if (q->created == 0)
		q->created = created;
	q->waits = q->created != 0;
	if (error || created == 0 || created != q->created) {
		etcd_call_finish(call, error ? kv_error(error) : ETCD_SESSION_EXPIRED);
		queue_end_search(q);
		return;
	}
	/* Only older keys count. Use -1 instead of 0, which would mean no bound. */
	int64_t before = created > 1 ? (int64_t)created - 1 : -1;
	queue_search(
		call,
		(struct kv_request){.descending = true, .keys_only = true, .max_create = before},
		queue_wait_behind);
}

static void queue_joined(struct etcd_call *call, const struct command_result *result)
{
	struct etcd_queue *q = call->state;

	/* The put created a new revision, unless the key already existed. */
	q->before_join = result->revision - result->changed;
	if (result->error)
		etcd_call_finish(call, kv_error(result->error));
	else
		queue_look_ahead(call);
}

/* Creates the candidate's key, NAME/LEASE_IN_HEX, and calls `then` once that is the head. */
void queue_join(struct etcd_call *call, const ProtobufCBinaryData *value,
		void (*then)(struct etcd_call *call))
{
	struct etcd_queue *q = call->state;
	uint64_t magnitude = q->lease < 0 ? -(uint64_t)q->lease : (uint64_t)q->lease;
	char id[24];
	int size = snprintf(id, sizeof(id), "%s%" PRIx64, q->lease < 0 ? "-" : "", magnitude);

	writer_raw(&q->key, q->prefix.data, q->prefix.size);
	writer_raw(&q->key, id, (size_t)size);
	q->then = then;
	const struct kv_step put = {.type = KV_PUT,
				    .range.key = span_of_writer(&q->key),
				    .value = value ? etcd_span(*value) : (struct span){0},
				    .number = q->lease};
	/* The put is the failure branch: it is skipped if the key exists and, if `value` is given,
	 * already has that value. A value comparison fails for a missing key. */
	struct kv_step steps[] = {
		{.type = KV_IF, .success = 2, .failure = 2, .end = 3},
		compare_created(put.range, KV_GREATER, 0),
		put,
	};
	if (value)
		steps[1] = (struct kv_step){.type = KV_COMPARE,
					    .target = KV_VALUE,
					    .relation = KV_EQUAL,
					    .range = put.range,
					    .value = put.value};
	if (queue_admit(call, &put))
		queue_submit(call, steps, 3, etcd_call_await(call, queue_joined));
}

static void queue_left(struct store_op *op)
{
	writer_free(&op->result.reply);
	free(op);
}

/* Deletes the key of a candidate whose call ended while it was waiting. If that fails, the key
 * expires with its lease. The two conditions are that it is still the same key, and that an older
 * key exists. A key that has become the head must stay: the client may have retried through another
 * node and now hold the lock, so a deletion would give the lock a second holder. */
static void queue_leave(struct etcd_call *call)
{
	const struct etcd_queue *q = call->state;
	const struct kv_range own = {.key = span_of_writer(&q->key)};
	struct kv_step steps[] = {
		{.type = KV_IF, .success = 2, .failure = 5, .end = 5},
		compare_created(own, KV_EQUAL, (int64_t)q->created),
		{.type = KV_IF, .success = 4, .failure = 4, .end = 5},
		compare_created(queue_range(q), KV_GREATER, (int64_t)q->created - 1),
		{.type = KV_DELETE, .range = own},
	};
	struct store_op *op = xcalloc(1, sizeof(*op));

	op->done = queue_left;
	queue_submit(call, steps, 5, op);
}

void etcd_queue_release(struct etcd_call *call)
{
	struct etcd_queue *q = call->state;

	if (q->waits)
		queue_leave(call);
	queue_end_search(q);
	etcd_watch_release(call);
	writer_free(&q->prefix);
	writer_free(&q->prefix_end);
	writer_free(&q->key);
}
