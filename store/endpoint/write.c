/* Handles the write requests PUT, DELETE and COMPACT. A *_command function turns a request into a
 * command, and a *_done function answers once that has been applied. */
#include "store/endpoint/handler.h"

#include <errno.h>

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

static void set_condition(const struct rpc_request *r, struct command *c)
{
	c->checks.conditional = r->flags & REQUEST_IF_UNCHANGED;
	c->checks.since = r->limit;
}

int handler_put_command(struct store *s, const struct rpc_request *r, struct command *c,
			struct answer *out)
{
	/* Ignoring a lease would keep the key forever. */
	if (r->lease_id != 0) {
		answer_refuse(out, -EOPNOTSUPP, "put does not support leases; omit the lease");
		return -EOPNOTSUPP;
	}
	if (!command_key_valid(r->key))
		return refuse_key(out, -EINVAL, r->key, "not a valid key");
	if (r->value.size > store_settings(s)->max_file)
		return refuse_key(out, -EFBIG, r->key, "larger than max_file=");
	int rc = store_admit_value(s, r->key, r->value.size, 0); /* As root (uid 0). */
	if (rc)
		return refuse_key(out, rc, r->key,
				  "no space: the store is at its quota= (deleting still works)");
	c->type = COMMAND_PUT;
	c->key = r->key;
	c->value = r->value;
	set_condition(r, c);
	return 0;
}

int handler_delete_command(struct store *s, const struct rpc_request *r, struct command *c,
			   struct answer *out)
{
	(void)s;
	/* Ignoring this flag would delete a file that the client did not mean. */
	if (r->flags & REQUEST_PREFIX)
		return refuse_key(out, -EINVAL, r->key,
				  "a prefix can't be deleted: use --recursive");
	if (!command_key_valid(r->key))
		return refuse_key(out, -EINVAL, r->key, "not a valid key");
	c->type = COMMAND_DELETE;
	c->key = r->key;
	c->delete.recursive = r->flags & REQUEST_RECURSIVE;
	set_condition(r, c);
	return 0;
}

void handler_key_done(struct store *s, const struct rpc_request *r,
		      const struct command_result *result, struct answer *out)
{
	(void)s;
	if (result->error) {
		refuse_key(out, result->error, r->key, handler_error_text(result->error));
		return;
	}
	out->head.revision = result->revision;
	out->head.count = r->type == REQUEST_PUT ? 1 : result->count;
}

int handler_compact_command(struct store *s, const struct rpc_request *r, struct command *c,
			    struct answer *out)
{
	if (handler_refuses_lost(s, r->rev, out))
		return -ENODATA;
	if (r->rev == 0) {
		answer_refuse(out, -EINVAL, "compact: there is no revision 0");
		return -EINVAL;
	}
	c->type = COMMAND_COMPACT;
	c->compact.revision = r->rev;
	return 0;
}

static void refuse_compact(const struct rpc_request *r, const struct command_result *result,
			   int error, struct answer *out)
{
	unsigned long long rev = (unsigned long long)r->rev;

	if (error == -ENOENT)
		answer_refuse(out, error,
			      "compact: revision %llu does not exist yet: the store is at %llu",
			      rev, (unsigned long long)result->revision);
	else if (error == -EALREADY)
		answer_refuse(out, error,
			      "compact: a rollback or an unconfirmed publish needs history before "
			      "revision %llu: try again later",
			      rev);
	else if (error == -ENODATA)
		answer_refuse(out, error, "compact: revision %llu has already been compacted", rev);
	else
		answer_refuse(out, error, "compact: %s", handler_error_text(error));
}

void handler_compact_done(struct store *s, const struct rpc_request *r,
			  const struct command_result *result, struct answer *out)
{
	if (!result->error)
		out->head.revision = result->revision;
	else if (result->error != -EALREADY || !handler_refuses_draft(s, r->rev, out))
		refuse_compact(r, result, result->error, out);
}
