/* Builds the response of etcd's KV service from the results of a transaction's operations (steps).
 * Each step gets a struct answer, with its response alone and wrapped for a Txn (`op`). */
#include "base/alloc.h"
#include "ext/etcd/api/methods.h"

#include <stdlib.h>

/* The messages of one step. */
struct answer {
	Etcd__ResponseOp op;
	Etcd__ResponseHeader header;
	union {
		ProtobufCMessage message;
		Etcd__RangeResponse range;
		Etcd__PutResponse put;
		Etcd__DeleteRangeResponse deletion;
		Etcd__TxnResponse txn;
	};
	void *memory;
};

struct response {
	const struct etcd_kv *kv;
	/* The response to each operation of the transaction, including nested ones. The array has
	 * the same indexes as the transaction's list of operations (its steps). */
	struct answer *answers;
	/* The revision for the response header of the transaction's next operation. Operations
	 * before the first write report the revision from before the transaction. */
	uint64_t revision;
};

Etcd__KeyValue etcd_key_value(const struct kv_pair *pair)
{
	Etcd__KeyValue kv = ETCD__KEY_VALUE__INIT;
	kv.key = etcd_bytes(pair->key);
	kv.value = etcd_bytes(pair->value);
	kv.create_revision = (int64_t)pair->create_revision;
	kv.mod_revision = (int64_t)pair->mod_revision;
	kv.version = (int64_t)pair->version;
	kv.lease = (int64_t)pair->lease;
	return kv;
}

/* Converts a result into protobuf's array of pointers, in one allocation that a->memory owns. */
static Etcd__KeyValue **answer_pairs(struct answer *a, const struct kv_result *result)
{
	size_t count = result->items_count;
	if (count == 0)
		return NULL;
	Etcd__KeyValue **list = a->memory =
		xmalloc(count * (sizeof(Etcd__KeyValue *) + sizeof(Etcd__KeyValue)));
	for (size_t i = 0; i < count; i++) {
		list[i] = (Etcd__KeyValue *)(list + count) + i;
		*list[i] = etcd_key_value(&result->items[i].pair);
	}
	return list;
}

static void answer_range(struct answer *a, const struct etcd_kv_step *step)
{
	a->range = (Etcd__RangeResponse)ETCD__RANGE_RESPONSE__INIT;
	a->range.header = &a->header;
	a->range.kvs = answer_pairs(a, &step->result);
	a->range.n_kvs = step->result.items_count;
	if (((const Etcd__RangeRequest *)step->request)->keys_only)
		for (size_t i = 0; i < a->range.n_kvs; i++)
			a->range.kvs[i]->value.len = 0;
	a->range.more = step->result.more;
	a->range.count = (int64_t)step->result.count;
	a->op.response_case = ETCD__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
	a->op.response_range = &a->range;
}

static void answer_put(struct answer *a, const struct etcd_kv_step *step)
{
	Etcd__KeyValue **previous = answer_pairs(a, &step->result);
	a->put = (Etcd__PutResponse)ETCD__PUT_RESPONSE__INIT;
	a->put.header = &a->header;
	a->put.prev_kv = previous ? previous[0] : NULL;
	a->op.response_case = ETCD__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
	a->op.response_put = &a->put;
}

static void answer_deletion(struct answer *a, const struct etcd_kv_step *step, uint64_t deleted)
{
	a->deletion = (Etcd__DeleteRangeResponse)ETCD__DELETE_RANGE_RESPONSE__INIT;
	a->deletion.header = &a->header;
	a->deletion.deleted = (int64_t)deleted;
	a->deletion.prev_kvs = answer_pairs(a, &step->result);
	a->deletion.n_prev_kvs = step->result.items_count;
	a->op.response_case = ETCD__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
	a->op.response_delete_range = &a->deletion;
}

static uint32_t answer_step(struct response *r, uint32_t index);

/* Builds a Txn's response from the steps of the branch that ran. */
static void answer_txn(struct response *r, struct answer *a, const struct kv_step *s)
{
	uint32_t index = s->succeeded ? s->success : s->failure,
		 end = s->succeeded ? s->failure : s->end;
	a->txn = (Etcd__TxnResponse)ETCD__TXN_RESPONSE__INIT;
	a->txn.header = &a->header;
	a->txn.succeeded = s->succeeded;
	a->txn.responses = a->memory = xcalloc(end - index + 1, sizeof(Etcd__ResponseOp *));
	for (; index < end; index = answer_step(r, index))
		a->txn.responses[a->txn.n_responses++] = &r->answers[index].op;
	a->op.response_case = ETCD__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
	a->op.response_txn = &a->txn;
}

/* Builds the messages of a step, and returns the index of the next step in the same branch. */
static uint32_t answer_step(struct response *r, uint32_t index)
{
	const struct kv_step *s = &r->kv->txn.steps[index];
	struct answer *a = &r->answers[index];
	a->op = (Etcd__ResponseOp)ETCD__RESPONSE_OP__INIT;
	a->header = (Etcd__ResponseHeader)ETCD__RESPONSE_HEADER__INIT;
	/* As in etcd, the header of a nested Txn is empty. */
	if (s->type == KV_IF) {
		answer_txn(r, a, s);
		return s->end;
	}
	if (s->type == KV_PUT || s->deleted > 0)
		r->revision = r->kv->after; /* From the first write on. */
	a->header.revision = (int64_t)r->revision;
	if (s->type == KV_RANGE)
		answer_range(a, &r->kv->steps[index]);
	else if (s->type == KV_PUT)
		answer_put(a, &r->kv->steps[index]);
	else
		answer_deletion(a, &r->kv->steps[index], s->deleted);
	return index + 1;
}

/* Sends the response of step 0, which is the whole request, and alone gets a complete header. */
void etcd_kv_respond(struct etcd_call *call, const struct etcd_kv *kv)
{
	struct response r = {kv, xcalloc(kv->txn.count, sizeof(struct answer)), kv->before};
	answer_step(&r, 0);
	r.answers[0].header = etcd_header(call->service, kv->after);
	etcd_call_send(call, &r.answers[0].message);
	for (uint32_t i = 0; i < kv->txn.count; i++)
		free(r.answers[i].memory);
	free(r.answers);
}
