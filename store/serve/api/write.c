/* Handles the write requests PUT, DELETE, TXN and COMPACT. */
#include "base/assertion.h"
#include "store/serve/api/handler.h"

#include "store/machine/command/txn.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static int key_print_size(struct span key)
{
	return (int)(key.size < 200 ? key.size : 200);
}

static int refuse_key(struct answer *out, int error, struct span key, const char *why)
{
	answer_refuse(out, error, "%.*s: %s", key_print_size(key),
		      key.data ? (const char *)key.data : "", why);
	return error;
}

static int put_command(struct store *s, const struct rpc_request *r, struct command *c,
		       struct answer *out)
{
	if (!command_key_valid(r->key))
		return refuse_key(out, -EINVAL, r->key, "not a valid key");
	if (r->value.size > store_settings(s)->max_file)
		return refuse_key(out, -EFBIG, r->key, "larger than max_file=");
	int rc = store_admit_value(s, r->key, r->value.size, 0);
	if (rc)
		return refuse_key(out, rc, r->key,
				  "no room: the store is at its quota= (deleting still works)");
	c->type = COMMAND_PUT;
	c->lease.id = r->rev;
	c->write.flags = r->rev ? WRITE_LEASED : 0;
	c->key = r->key;
	c->value = r->value;
	return 0;
}

static int delete_command(const struct rpc_request *r, struct command *c, struct answer *out)
{
	/* Reject a delete by key prefix, which older versions of tallyctl still send. */
	if (r->flags & REQUEST_PREFIX)
		return refuse_key(out, -EINVAL, r->key,
				  "a prefix can't be deleted: use --recursive");
	if (!command_key_valid(r->key))
		return refuse_key(out, -EINVAL, r->key, "not a valid key");
	c->type = COMMAND_DELETE;
	c->key = r->key;
	c->delete.recursive = r->flags & REQUEST_RECURSIVE;
	return 0;
}

static const char *txn_error_text(int error)
{
	switch (error) {
	case -EBADMSG:
		return "malformed";
	case -E2BIG:
		return "more than 4096 comparisons or operations";
	case -EINVAL:
		return "a key is not valid, or written twice, or made below one that is deleted";
	case -EMSGSIZE:
		return "what it gets is more than 8 MiB";
	case -ENOENT:
		return "a lease that it names is not there (it may have expired, or been revoked)";
	default:
		return NULL;
	}
}

static int check_puts(struct store *s, const struct txn *t, struct answer *out)
{
	uint64_t bytes = 0;

	for (int branch = TXN_ELSE; branch <= TXN_THEN; branch++) {
		for (uint32_t i = 0; i < t->ops_count[branch]; i++) {
			const struct txn_op *op = &t->ops[branch][i];
			if (op->type == TXN_PUT && op->value.size > store_settings(s)->max_file)
				return refuse_key(out, -EFBIG, op->key, "larger than max_file=");
			bytes += op->type == TXN_PUT ? op->value.size + op->key.size : 0;
		}
	}
	int rc = bytes > 0 ? store_admit(s, bytes, 0) : 0;
	if (rc)
		answer_refuse(out, rc,
			      "txn: no room: the store is at its quota= (deleting still works)");
	return rc;
}

static int txn_command(struct store *s, const struct rpc_request *r, struct command *c,
		       struct answer *out)
{
	struct txn t = {0};

	if (r->value.size > TXN_BYTES_MAX) {
		answer_refuse(out, -EMSGSIZE, "txn: %zu bytes: more than the %u that one may have",
			      r->value.size, TXN_BYTES_MAX);
		return -EMSGSIZE;
	}
	int rc = txn_decode(r->value, &t);
	if (rc)
		answer_refuse(out, rc, "txn: %s", txn_error_text(rc));
	else
		rc = check_puts(s, &t, out);
	txn_done(&t);
	c->type = COMMAND_TXN;
	c->value = r->value;
	return rc;
}

static int compact_command(const struct rpc_request *r, struct command *c, struct answer *out)
{
	if (r->rev == 0) {
		answer_refuse(out, -EINVAL, "compact: there is no revision 0");
		return -EINVAL;
	}
	c->type = COMMAND_COMPACT;
	c->compact.revision = r->rev;
	return 0;
}

int handler_command(struct store *s, const struct rpc_request *r, struct command *c,
		    struct answer *out)
{
	struct reader user = reader_over(r->from.data, r->from.size);

	*c = (struct command){.write.truncate_to = COMMAND_NO_TRUNCATE, .mode = 0644};
	author_decode_all(&user, &c->author);
	if (r->type == REQUEST_DRAFT)
		return handler_draft_command(s, r, c, out);
	if (r->type == REQUEST_PUT)
		return put_command(s, r, c, out);
	if (r->type == REQUEST_DELETE)
		return delete_command(r, c, out);
	if (r->type == REQUEST_TXN)
		return txn_command(s, r, c, out);
	if (r->type == REQUEST_COMPACT)
		return compact_command(r, c, out);
	if (r->type == REQUEST_REGISTER)
		return handler_register_command(s, r, c, out);
	if (handler_changes_labels(r->type))
		return handler_label_command(r, c, out);
	return handler_lease_command(r, c, out);
}

static void txn_answer(const struct command_result *result, struct answer *out)
{
	struct reader in = reader_over(result->reply.data, result->reply.size);
	struct txn_result one;

	while (reader_left(&in) > 0) {
		txn_result_decode(&in, &one);
		const struct kv kv = {.create_revision = one.create_revision,
				      .mod_revision = one.mod_revision,
				      .version = one.version,
				      .mode = one.mode,
				      .flags = one.type == TXN_GET && !one.found ? KV_DELETED : 0,
				      .size = one.type == TXN_DELETE ? one.deleted : one.value.size,
				      .mtime_ns = one.mtime_ns};
		void *room = kv_encode(&out->kvs, &kv, (uint32_t)one.value.size);
		if (one.value.size > 0)
			memcpy(room, one.value.data, one.value.size);
		out->head.kvs_count++;
	}
	/*
	 * This node has encoded the results of the transaction itself, so they cannot be malformed.
	 */
	ASSERT(reader_done(&in));
}

static void refuse_compact(const struct rpc_request *r, const struct command_result *result,
			   int error, struct answer *out)
{
	unsigned long long rev = (unsigned long long)r->rev;

	if (error == -ENOENT)
		answer_refuse(out, error,
			      "compact: revision %llu is still to come: the store is at %llu", rev,
			      (unsigned long long)result->revision);
	else if (error == -EALREADY)
		answer_refuse(out, error,
			      "compact: a rollback or an unconfirmed publish needs history before "
			      "revision %llu: try again later",
			      rev);
	else if (error == -ENODATA)
		answer_refuse(out, error, "compact: revision %llu has been compacted already", rev);
	else
		answer_refuse(out, error, "compact: %s", handler_error_text(error));
}

static void refuse_write(const struct rpc_request *r, const struct command_result *result,
			 int error, struct answer *out)
{
	const char *txn = r->type == REQUEST_TXN ? txn_error_text(error) : NULL;

	if (r->type == REQUEST_TXN)
		answer_refuse(out, error, "txn: %s", txn ? txn : handler_error_text(error));
	else if (r->type == REQUEST_COMPACT)
		refuse_compact(r, result, error, out);
	else if (r->type == REQUEST_PUT && error == -ENOENT)
		answer_refuse(out, error,
			      "there is no lease %016llx (it may have expired, or been revoked)",
			      (unsigned long long)r->rev);
	else
		refuse_key(out, error, r->key, handler_error_text(error));
}

void handler_written(const struct rpc_request *r, const struct command_result *result,
		     struct answer *out)
{
	/* -EINTR means shutdown here: the endpoint cancels a write only when it stops. */
	int error = result->error == -EINTR ? -ESHUTDOWN : result->error;

	answer_clear(out);
	if (handler_is_lease(r->type)) {
		handler_lease_written(r, error, result, out);
		return;
	}
	if (error) {
		refuse_write(r, result, error, out);
		return;
	}
	if (r->type == REQUEST_TXN)
		txn_answer(result, out);
	out->head.revision = result->revision;
	out->head.count = r->type == REQUEST_PUT ? 1 : result->count;
}
