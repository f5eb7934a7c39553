/* Validates a request of etcd's KV service, and flattens it into one array of operations (steps).
 * The checks run in etcd's order, so a request with two mistakes gets the same error as there. A
 * step's `number` is a range's revision, a put's lease, or a comparison's operand. */
#include "base/alloc.h"
#include "ext/etcd/api/methods.h"

#include <stdlib.h>
#include <sys/param.h>

/* etcd's limit for each list of a Txn. A nested Txn gets what its parent's longest list leaves. */
#define LIST_MAX 128u

/* Appends a step, and remembers the request message that it came from. */
static enum etcd_error translate_add(struct etcd_kv *kv, const void *request,
				     const struct kv_step *step)
{
	uint32_t capacity = kv->txn.capacity;
	if (kv->txn.count == KV_STEPS_MAX)
		return ETCD_TOO_MANY_OPS;
	uint32_t index = kv_txn_add(&kv->txn, step);
	if (capacity != kv->txn.capacity)
		kv->steps = xrealloc(kv->steps, kv->txn.capacity * sizeof(*kv->steps));
	kv->steps[index] = (struct etcd_kv_step){.request = request};
	kv->writes |= step->type == KV_PUT || step->type == KV_DELETE;
	return step->type != KV_IF && step->range.key.size == 0 ? ETCD_EMPTY_KEY : ETCD_OK;
}

static enum etcd_error translate_range(struct etcd_kv *kv, const Etcd__RangeRequest *r)
{
	const struct kv_step step = {.type = KV_RANGE,
				     .range = {etcd_span(r->key), etcd_span(r->range_end)},
				     .number = r->revision};
	enum etcd_error error = translate_add(kv, r, &step);
	kv->linearizable |= !r->serializable;
	if (!error && ((unsigned)r->sort_target > KV_BY_VALUE ||
		       (unsigned)r->sort_order > ETCD__RANGE_REQUEST__SORT_ORDER__DESCEND))
		return ETCD_INVALID_SORT;
	return error;
}

static enum etcd_error translate_put(struct etcd_kv *kv, const Etcd__PutRequest *r)
{
	const struct kv_step step = {.type = KV_PUT,
				     .flags = (r->ignore_value ? KV_KEEP_VALUE : 0) |
					      (r->ignore_lease ? KV_KEEP_LEASE : 0),
				     .range.key = etcd_span(r->key),
				     .value = etcd_span(r->value),
				     .number = r->lease};
	enum etcd_error error = translate_add(kv, r, &step);
	if (!error && r->ignore_value && r->value.len > 0)
		return ETCD_VALUE_PROVIDED;
	return !error && r->ignore_lease && r->lease != 0 ? ETCD_LEASE_PROVIDED : error;
}

static enum etcd_error translate_delete(struct etcd_kv *kv, const Etcd__DeleteRangeRequest *r)
{
	return translate_add(
		kv, r,
		&(struct kv_step){.type = KV_DELETE,
				  .range = {etcd_span(r->key), etcd_span(r->range_end)}});
}

/* Adds a comparison. An operand that does not match the compared field counts as 0, or as empty. */
static enum etcd_error translate_compare(struct etcd_kv *kv, const Etcd__Compare *c)
{
	struct kv_step step = {.type = KV_COMPARE,
			       .target = (uint8_t)c->target,
			       .relation = (uint8_t)c->result,
			       .range = {etcd_span(c->key), etcd_span(c->range_end)}};
	if ((unsigned)c->target > KV_LEASE || (unsigned)c->result > KV_NOT_EQUAL)
		return ETCD_MALFORMED;
	/* A comparison's operand is a protobuf oneof, whose cases have the same order as the
	 * comparison targets. All its numeric cases share one int64_t. */
	bool operand_matches =
		(int)c->target_union_case == ETCD__COMPARE__TARGET_UNION_VERSION + (int)c->target;
	if (operand_matches && step.target == KV_VALUE)
		step.value = etcd_span(c->value);
	else if (operand_matches)
		step.number = c->version;
	return translate_add(kv, c, &step);
}

static enum etcd_error translate_txn(struct etcd_kv *kv, const Etcd__TxnRequest *r,
				     size_t list_max);

/* Adds the operations of one branch of a Txn. A nested Txn makes the request linearizable. */
static enum etcd_error translate_branch(struct etcd_kv *kv, Etcd__RequestOp *const *ops,
					size_t count, size_t list_max)
{
	enum etcd_error error = ETCD_OK;
	for (size_t i = 0; i < count && !error; i++) {
		switch (ops[i]->request_case) {
		case ETCD__REQUEST_OP__REQUEST_REQUEST_RANGE:
			error = translate_range(kv, ops[i]->request_range);
			break;
		case ETCD__REQUEST_OP__REQUEST_REQUEST_PUT:
			error = translate_put(kv, ops[i]->request_put);
			break;
		case ETCD__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
			error = translate_delete(kv, ops[i]->request_delete_range);
			break;
		case ETCD__REQUEST_OP__REQUEST_REQUEST_TXN:
			kv->linearizable = true;
			error = translate_txn(kv, ops[i]->request_txn, list_max);
			break;
		default:
			/* etcd gives this error for an empty operation. */
			error = ETCD_KEY_NOT_FOUND;
		}
	}
	return error;
}

/* Adds a KV_IF step followed by the comparisons and both branches, and stores in it where each
 * branch begins. A Txn without operations has no serializable range, so it is linearizable.
 * ETCD_REQUEST_DEPTH_MAX bounds the recursion. */
static enum etcd_error translate_txn(struct etcd_kv *kv, const Etcd__TxnRequest *r, size_t list_max)
{
	size_t longest = MAX(r->n_compare, MAX(r->n_success, r->n_failure));
	uint32_t index = kv->txn.count;
	enum etcd_error error = longest > list_max
					? ETCD_TOO_MANY_OPS
					: translate_add(kv, r, &(struct kv_step){.type = KV_IF});
	for (size_t i = 0; i < r->n_compare && !error; i++)
		error = translate_compare(kv, r->compare[i]);
	uint16_t success = (uint16_t)kv->txn.count;
	if (!error)
		error = translate_branch(kv, r->success, r->n_success, list_max - longest);
	uint16_t failure = (uint16_t)kv->txn.count;
	if (!error)
		error = translate_branch(kv, r->failure, r->n_failure, list_max - longest);
	if (!error)
		kv->txn.steps[index] = (struct kv_step){.type = KV_IF,
							.success = success,
							.failure = failure,
							.end = (uint16_t)kv->txn.count};
	kv->linearizable |= r->n_success + r->n_failure == 0;
	return error;
}

enum etcd_error etcd_kv_translate(const ProtobufCMessage *request, struct etcd_kv *kv)
{
	if (request->descriptor == &etcd__range_request__descriptor)
		return translate_range(kv, (const Etcd__RangeRequest *)request);
	if (request->descriptor == &etcd__put_request__descriptor)
		return translate_put(kv, (const Etcd__PutRequest *)request);
	if (request->descriptor == &etcd__delete_range_request__descriptor)
		return translate_delete(kv, (const Etcd__DeleteRangeRequest *)request);
	enum etcd_error error = translate_txn(kv, (const Etcd__TxnRequest *)request, LIST_MAX);
	return !error && kv_txn_has_duplicate(&kv->txn) ? ETCD_DUPLICATE_KEY : error;
}
