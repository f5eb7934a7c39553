/* Handles the requests by which tallyctl gets the table of accounts, binds its machine's names, and
 * lets doctor list files whose owners need attention. */
#include "store/command/tree.h"
#include "store/endpoint/handler.h"
#include "store/owners/legacy.h"
#include "store/owners/node.h"

#include <errno.h>
#include <string.h>

#define SURVEY_PAGE_RECORDS 1024u

static void refuse_until_start(struct answer *out)
{
	answer_refuse(out, -EBUSY, "the cluster is recording the accounts of its members");
}

bool handler_refuses_numbers(struct store *s, struct answer *out)
{
	struct accounts *table = NULL;
	const bool refuses =
		accounts_load(store_mvcc(s), &table) == 0 && store_owners_start_soon(s, table);

	if (refuses)
		refuse_until_start(out);
	accounts_free(table);
	return refuses;
}

void handler_accounts(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct accounts *table = NULL;
	const int error = accounts_load(store_mvcc(s), &table);

	(void)r;
	out->head.count = store_owners_mode(s);
	if (error)
		answer_refuse(out, -EIO, "cannot read the table of accounts: %s", strerror(-error));
	else if (store_owners_are_mixed(s, table)) /* The client retries after this error. */
		answer_refuse(out, -EBUSY, "the owners of files are being converted");
	else if (table->start)
		writer_raw(&out->text, table->bytes.data, table->bytes.size);
	else if (store_owners_start_soon(s, table))
		refuse_until_start(out);
	accounts_free(table);
}

int handler_bind_command(struct store *s, const struct rpc_request *r, struct command *c,
			 struct answer *out)
{
	struct accounts *list = accounts_decode(r->value);
	const bool valid =
		list && list->count > 0 && list->all[list->count - 1].kind <= ACCOUNT_GROUP;

	accounts_free(list);
	if (!valid || store_format(s) < FORMAT_OWNER_NAMES) {
		answer_refuse(out, -EINVAL, "cannot bind this list of accounts");
		return -EINVAL;
	}
	c->type = COMMAND_ACCOUNTS;
	c->mode = 0;
	c->value = r->value;
	return 0;
}

void handler_bind_done(struct store *s, const struct rpc_request *r,
		       const struct command_result *result, struct answer *out)
{
	/* With a full table, the remaining names work as on a mirror. */
	if (result->error && result->error != -ENOSPC)
		answer_refuse(out, result->error, "%s", handler_error_text(result->error));
	else
		handler_accounts(s, r, out);
}

struct survey {
	struct mvcc *m;
	struct accounts *members; /* NULL unless a conversion is still to come. */
	uint32_t records;
	struct answer *out;
};

static enum owner_finding survey_id(struct survey *v, const struct record *r,
				    const struct id_place *at)
{
	const uint32_t local =
		at->kind == ACCOUNT_USER ? uid_to_local(at->id) : gid_to_local(at->id);
	struct id_origin origin;

	if (id_is_translated(local - ID_UNDECIDED))
		return OWNER_UNDECIDED;
	if (id_is_translated(local - ID_STAND_IN))
		return OWNER_STAND_IN;
	if (v->members && id_is_translated(at->id) && legacy_trace(v->m, r, at, &origin) == 0 &&
	    !accounts_find(v->members, ACCOUNT_MEMBER, span_of_string(origin.node)))
		return OWNER_UNTRACED;
	return OWNER_FINE;
}

static int survey_record(void *ctx, const struct record *r)
{
	struct survey *v = ctx;

	if (v->records++ == SURVEY_PAGE_RECORDS) {
		span_copy(v->out->extra, r->key);
		v->out->head.next = (struct span){v->out->extra, r->key.size};
		return 1;
	}
	for (struct id_place at = {0}; id_place_next(r, &at);) {
		const enum owner_finding finding = survey_id(v, r, &at);
		if (finding == OWNER_FINE)
			continue;
		writer_u8(&v->out->text, (uint8_t)finding);
		writer_bytes(&v->out->text, r->key.data, r->key.size);
		break;
	}
	return 0;
}

void handler_owner_survey(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct survey v = {.m = store_mvcc(s), .out = out};
	struct writer members = {0};
	struct accounts *table = NULL;
	int error = accounts_load(v.m, &table);

	if (!error && !table->start && !store_mirror(s) && store_owners_mode(s) == OWNERS_BY_NAME) {
		store_list_members(s, &members);
		v.members = accounts_decode(span_of_writer(&members));
	}
	if (!error)
		error = tree_each(v.m, span_of_string(""), r->key, MVCC_NEWEST, survey_record, &v);
	if (error < 0)
		answer_refuse(out, -EIO, "cannot read the owners of files: %s", strerror(-error));
	accounts_free(table);
	accounts_free(v.members);
	writer_free(&members);
}
