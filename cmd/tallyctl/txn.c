/* tallyctl txn: reads a transaction from stdin, runs it, and prints the results. */
#include "base/error.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/table.h"
#include "cmd/tallyctl/txn_parse.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/*
 * The size limit for the text on stdin. It exceeds the size limit of an encoded transaction,
 * because quotes and escapes take space.
 */
#define TEXT_BYTES_MAX (8u << 20)

static void result_text(const struct txn_op *op, const struct kv *kv)
{
	putchar('\n');
	if (op->type == TXN_PUT) {
		printf("OK\n");
	} else if (op->type == TXN_DELETE) {
		printf("%" PRIu64 "\n", kv->size);
	} else if (!(kv->flags & KV_DELETED)) {
		terminal_print_name(op->key);
		putchar('\n');
		terminal_print_content(kv->value);
		putchar('\n');
	}
}

static json_t *result_json(const struct txn_op *op, const struct kv *kv)
{
	struct kv named = *kv;

	if (op->type == TXN_PUT)
		return json_pack("{s:{}}", "put");
	if (op->type == TXN_DELETE)
		return json_pack("{s:{s:o}}", "delete", "deleted", ctl_json_u64(kv->size));
	if (kv->flags & KV_DELETED)
		return json_pack("{s:{s:[], s:i}}", "get", "kvs", "count", 0);
	named.key = op->key;
	return json_pack("{s:{s:[o], s:i}}", "get", "kvs", ctl_kv_json(&named, true), "count", 1);
}

static int results_print(const struct ctl *ctl, const struct txn *t, const struct response *r)
{
	int branch = r->count ? TXN_THEN : TXN_ELSE;

	if (r->kvs_count != t->ops_count[branch]) {
		ctl_message("malformed answer: %" PRIu32 " results of %" PRIu32 " operations",
			    r->kvs_count, t->ops_count[branch]);
		return CTL_REFUSED;
	}
	if (ctl->options->json) {
		json_t *head = json_pack("{s:o, s:b}", "revision", ctl_json_u64(r->revision),
					 "succeeded", r->count != 0);
		ctl_json_list_begin(head, "responses");
		for (uint32_t i = 0; i < r->kvs_count; i++)
			ctl_json_list_item(result_json(&t->ops[branch][i], &r->kvs[i]), i == 0);
		ctl_json_list_end(json_object());
	} else {
		printf("%s\n", r->count ? "SUCCESS" : "FAILURE");
		for (uint32_t i = 0; i < r->kvs_count; i++)
			result_text(&t->ops[branch][i], &r->kvs[i]);
	}
	return CTL_DONE;
}

static bool puts_reserved(const struct txn *t)
{
	for (int branch = TXN_ELSE; branch <= TXN_THEN; branch++) {
		for (uint32_t i = 0; i < t->ops_count[branch]; i++) {
			const struct txn_op *op = &t->ops[branch][i];
			if (op->type != TXN_PUT || !ctl_key_reserved(op->key))
				continue;
			ctl_message("%.*s: a name reserved for revision and control paths",
				    (int)op->key.size, (const char *)op->key.data);
			return true;
		}
	}
	return false;
}

static int txn_send(struct ctl *ctl, const struct txn *t)
{
	struct writer bytes = {0};
	struct client_call call = {.endpoint = CLIENT_ANY};

	if (puts_reserved(t))
		return CTL_REFUSED;
	txn_encode(&bytes, t);
	struct rpc_request r = {.type = REQUEST_TXN, .value = {bytes.data, bytes.size}};
	int status = ctl_call(ctl, &call, &r);
	if (status == CTL_DONE)
		status = results_print(ctl, t, &call.response);
	client_call_done(&call);
	writer_free(&bytes);
	return status;
}

int ctl_txn(struct ctl *ctl)
{
	struct writer text = {0};
	struct txn_parsed parsed;
	struct error why;

	int rc = ctl_read_stdin(&text, TEXT_BYTES_MAX);
	if (rc) {
		ctl_message("standard input: %s", strerror(-rc));
		writer_free(&text);
		return CTL_REFUSED;
	}
	uint32_t line = txn_parse((struct span){text.data, text.size}, &parsed, &why);
	int status = CTL_USAGE;
	if (line)
		ctl_message("line %" PRIu32 ": %s", line, why.text);
	else
		status = txn_send(ctl, &parsed.txn);
	txn_parse_done(&parsed);
	writer_free(&text);
	return status;
}
