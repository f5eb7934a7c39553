/* Finds the handler of a client's request, and applies the rules that request_info gives for its
 * type: whether a mirror (a read-only replica outside Raft) refuses it, and whether it needs a read
 * barrier. A "serial" read skips the barrier, and accepts possibly stale local state. */
#include "store/endpoint/handler.h"

#include "base/assertion.h"
#include "store/ext.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <string.h>

static const struct handler handlers[REQUEST_TYPES] = {
	[REQUEST_GET] = {.read = handler_get},
	[REQUEST_LOG] = {.read = handler_history},
	[REQUEST_SAVES] = {.read = handler_history},
	[REQUEST_VERSIONS] = {.read = handler_versions},
	[REQUEST_TREE] = {.read = handler_history},
	[REQUEST_REVISION] = {.read = handler_history},
	[REQUEST_SNAPSHOT] = {.read = handler_snapshot},
	[REQUEST_LEASE_LIST] = {.read = handler_lease_list},
	[REQUEST_LOCKS] = {.read = handler_locks},
	[REQUEST_STATUS] = {.read = handler_status},
	[REQUEST_HEALTH] = {.read = handler_health},
	[REQUEST_HASH] = {.read = handler_hash},
	[REQUEST_MEMBER_LIST] = {.read = handler_member_list},
	[REQUEST_CUT_PLAN] = {.read = handler_cut_plan},
	[REQUEST_ACCOUNTS] = {.read = handler_accounts},
	[REQUEST_OWNER_SURVEY] = {.read = handler_owner_survey},

	[REQUEST_PUT] = {NULL, handler_put_command, handler_key_done},
	[REQUEST_DELETE] = {NULL, handler_delete_command, handler_key_done},
	[REQUEST_DRAFT] = {NULL, handler_draft_command, handler_draft_done},
	[REQUEST_LEASE_REVOKE] = {NULL, handler_lease_command, handler_lease_done},
	[REQUEST_LEASE_GRANT] = {NULL, handler_grant_command, handler_lease_done},
	[REQUEST_LEASE_KEEPALIVE] = {NULL, handler_lease_command, handler_lease_done},
	[REQUEST_COMPACT] = {NULL, handler_compact_command, handler_compact_done},
	[REQUEST_CUT] = {NULL, handler_cut_command, handler_cut_done},
	[REQUEST_BIND] = {NULL, handler_bind_command, handler_bind_done},

	[REQUEST_MEMBER_ADD] = {.done = handler_member_done},
	[REQUEST_MEMBER_PROMOTE] = {.done = handler_member_done},
	[REQUEST_MEMBER_REMOVE] = {.done = handler_member_done},
	[REQUEST_MEMBER_DOWN] = {.done = handler_member_done},
	[REQUEST_MEMBER_UPDATE] = {.done = handler_member_done},
	[REQUEST_MOVE_LEADER] = {.done = handler_member_done},
};

static const struct handler *handler_of(const struct rpc_request *r)
{
	const struct handler *own = &handlers[r->type];
	return own->read || own->done ? own : ext_handler(r);
}

/* Returns true for the two variants that a mirror serves although it refuses their request type:
 * making a secret key (with a TTL, it would be a token), and the report on the members. */
static bool mirror_serves_variant(const struct rpc_request *r)
{
	return (r->type == REQUEST_MIRROR_KEY && r->ttl_s == 0) ||
	       (r->type == REQUEST_MEMBER_LIST && r->wants_report);
}

bool handler_refuses(struct store *s, const struct rpc_request *r, struct answer *out)
{
	const struct request_info *info = request_info(r->type);

	if (r->is_from_old_client) {
		answer_refuse(out, -EPROTONOSUPPORT,
			      "this program is older than 0.9.0, and cannot work with the node: "
			      "upgrade it to " TALLYFS_VERSION ", and restart its services");
		return true;
	}
	if (!store_mirror(s) || !info->refusal || mirror_serves_variant(r))
		return false;
	answer_refuse(out, -EROFS, "this machine is a mirror, so %s", info->refusal);
	return true;
}

/* Makes a read of files serial on a mirror with consistency=serial, unless it asks for a quorum. */
void handler_mirror_consistency(struct store *s, struct rpc_request *r)
{
	if (store_mirror(s) && store_settings(s)->serial &&
	    request_info(r->type)->access == READS_FILES && !r->needs_quorum)
		r->flags |= REQUEST_SERIAL;
}

/* Returns true if the request reads only revisions that this member has applied. They never change,
 * so a barrier would add nothing. A mirror still needs one, because only its upstream can tell that
 * its key is revoked or its history replaced. A TREE without other_rev needs one too: an adopted
 * directory begins each install with that request, and takes the answer as proof of a quorum. */
static bool reads_stored_revisions(struct store *s, const struct rpc_request *r)
{
	if (r->rev == 0 || r->needs_quorum || r->entries.size > 0 || store_mirror(s) ||
	    !store_complete(s))
		return false;
	const uint64_t newest = mvcc_revision(store_mvcc(s));
	if (r->type == REQUEST_TREE)
		return r->other_rev != 0 && r->other_rev <= newest && r->rev <= newest;
	return (r->type == REQUEST_GET || r->type == REQUEST_VERSIONS) && r->rev <= newest;
}

bool handler_needs_barrier(struct store *s, const struct rpc_request *r)
{
	const enum request_barrier barrier = request_info(r->type)->barrier;

	/* Only the request that takes a snapshot needs a barrier, and those for its pages don't. */
	if (r->type == REQUEST_SNAPSHOT && r->snapshot_id != 0)
		return false;
	if (reads_stored_revisions(s, r))
		return false;
	return barrier == BARRIER_ALWAYS ||
	       (barrier == BARRIER_UNLESS_SERIAL && !(r->flags & REQUEST_SERIAL));
}

/* Returns true, with a refusal in `out`, if this node has diverged or still lacks the data. */
bool handler_read_blocked(struct store *s, const struct rpc_request *r, struct answer *out)
{
	const enum request_access access = request_info(r->type)->access;
	struct store_status status;

	/* A serial read skips the barrier, so it would see partial state before catch-up. */
	bool incomplete = (r->flags & REQUEST_SERIAL) && !store_complete(s);
	if ((access != READS_STORE && access != READS_FILES) || (!incomplete && !store_readable(s)))
		return false;
	store_status(s, &status);
	answer_refuse(out, incomplete ? -ETIMEDOUT : -EIO, "%s: %s", request_type_name(r->type),
		      status.health);
	return true;
}

void handler_read(struct store *s, const struct rpc_request *r, struct answer *out)
{
	ASSERT(r->type < REQUEST_TYPES && handler_of(r)->read);
	answer_clear(out);
	const bool has_revision = request_info(r->type)->access == READS_FILES && r->rev != 0;
	if (!handler_read_blocked(s, r, out) &&
	    !(has_revision && handler_refuses_lost(s, r->rev, out)))
		handler_of(r)->read(s, r, out);
	out->head.text = span_of_writer(&out->text);
}

int handler_command(struct store *s, const struct rpc_request *r, struct command *c,
		    struct answer *out)
{
	ASSERT(r->type < REQUEST_TYPES && handler_of(r)->command);
	*c = (struct command){
		.write.truncate_to = COMMAND_NO_TRUNCATE, .mode = 0644, .author = r->author};
	if (!c->author.known) /* Otherwise the store would name root. */
		c->author = (struct author){.known = true, .uid = AUTHOR_NOBODY};
	c->author.uid = uid_to_cluster(c->author.uid);
	c->author.login_uid = uid_to_cluster(c->author.login_uid);
	return handler_of(r)->command(s, r, c, out);
}

/* Builds the error response for a read whose barrier failed, with the node's health if relevant. */
static void refuse_failed_barrier(struct store *s, const struct rpc_request *r, int error,
				  struct answer *out)
{
	struct store_status status = {0};

	store_status(s, &status);
	if (r->type == REQUEST_HEALTH && !health_is_ok(status.health_code))
		answer_refuse(out, error, "%s", status.health);
	else if (error == -ETIMEDOUT)
		answer_refuse(out, error, "%s: the cluster did not answer in time (leader: %s)",
			      request_type_name(r->type), status.leader);
	else if (error == -EIO)
		answer_refuse(out, error, "%s: %s", request_type_name(r->type), status.health);
	else
		answer_refuse(out, error, "%s: %s", request_type_name(r->type), strerror(-error));
}

/* Answers a request after its wait: a write with its result, a read by performing it. */
void handler_done(struct store *s, const struct rpc_request *r, const struct command_result *result,
		  struct answer *out)
{
	ASSERT(r->type < REQUEST_TYPES);
	answer_clear(out);
	if (handler_of(r)->done)
		handler_of(r)->done(s, r, result, out);
	else if (result->error)
		refuse_failed_barrier(s, r, result->error, out);
	else
		handler_read(s, r, out);
	out->head.text = span_of_writer(&out->text);
}
