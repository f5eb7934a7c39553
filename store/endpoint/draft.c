/* Handles DRAFT requests. With these, `tallyctl publish` and `tallyctl rollback` build a hidden
 * tree (a draft) step by step, and commit it as one revision. Its lease identifies a draft. */
#include "store/endpoint/handler.h"

#include "store/tables/draft.h"

#include <errno.h>
#include <inttypes.h>

/* Refuses malformed entries, and files above max_file= unless they come from history. */
static int draft_check_sizes(struct store *s, struct span entries, struct answer *out)
{
	struct tree_entry e;
	for (struct reader r = reader_over(entries.data, entries.size); reader_left(&r) > 0;) {
		tree_entry_decode(&r, &e);
		if (r.failed)
			answer_refuse(out, -EBADMSG, "publish: malformed entry");
		else if (e.source != TREE_PAST && e.size > store_settings(s)->max_file)
			answer_refuse(out, -EFBIG, "%.*s: larger than max_file=",
				      (int)(e.key.size < 200 ? e.key.size : 200),
				      (const char *)e.key.data);
		if (out->head.error)
			break;
	}
	return out->head.error;
}

int handler_draft_command(struct store *s, const struct rpc_request *r, struct command *c,
			  struct answer *out)
{
	struct draft_step step;
	c->type = COMMAND_DRAFT;
	c->lease.id = r->lease_id;
	c->value = r->step;
	if (r->lease_id == 0 || draft_step_decode(r->step, &step) < 0) {
		answer_refuse(out, -EBADMSG, "malformed step of a publish or rollback");
		return -EBADMSG;
	}
	/* A draft would hold the start back, and users would go by numbers meanwhile. */
	if (step.verb == DRAFT_PUBLISH && handler_refuses_numbers(s, out))
		return -EBUSY;
	/* tallyctl has checked the revision, but a restore may have lost it since. */
	if ((step.verb == DRAFT_ROLLBACK || step.verb == DRAFT_REVERT) &&
	    handler_refuses_lost(s, step.revision, out))
		return -ENODATA;
	return step.verb == DRAFT_ENTRIES ? draft_check_sizes(s, step.data, out) : 0;
}

static const char *draft_error_text(int error)
{
	switch (error) {
	case -ENOSPC:
		return "no space: the tree does not fit quota=, or the disk of a member; nothing "
		       "has changed";
	case -EDQUOT:
		return "the undo would not fit the disk of a member, or one revision: free space, "
		       "or publish without --confirm";
	case -E2BIG:
		return "too many small files change for one revision: handle the subdirectories "
		       "one by one";
	case -EMFILE:
		return "too many publishes are in progress or unconfirmed: confirm some, or try "
		       "again later";
	case DRAFT_NOT_FOUND:
		return "the cluster has dropped the prepared tree, because its lease expired: try "
		       "again";
	case -ESTALE:
		return "one of the names has just been changed again; nothing was undone";
	case -ENOTEMPTY:
		return "a directory that would be removed has files that were added later; nothing "
		       "was undone";
	case -EEXIST:
		return "a key of etcd's API would get two paths, such as NAME and %NAME=; nothing "
		       "has changed: handle the other files one by one";
	case DRAFT_HAS_OLD_NUMBERS:
		return "that state is from before owners went by name, and its numbers could give "
		       "files to other accounts; nothing has changed: publish again, or copy an "
		       "old version from PATH@REV";
	case -EMLINK:
		return "a file has more than 1000 hard links";
	case -ENOENT:
		return "the path did not exist at that revision, and does not exist now";
	case -ENOTDIR:
		return "a parent of the path is a file, not a directory";
	default:
		return handler_error_text(error);
	}
}

/* Explains that an earlier `publish --confirm` blocks the path, and how to keep or undo it. */
static void draft_refuse_unconfirmed(struct store *s, struct span path, struct answer *out)
{
	struct drafts drafts;
	drafts_load(store_mvcc(s), &drafts);
	const struct draft *d = drafts_unconfirmed(&drafts, path);
	if (d)
		answer_refuse(out, -EALREADY,
			      "revision %" PRIu64
			      " is unconfirmed: keep it with `tallyctl confirm %" PRIu64
			      "`, or undo it with `tallyctl lease revoke %016" PRIx64 "`",
			      d->revision + 1, d->revision + 1, d->lease);
	else
		answer_refuse(out, -EALREADY,
			      "an earlier publish was still unconfirmed: try again");
	drafts_done(&drafts);
}

/* Returns the result of one step to the client, or turns its error into advice for the user. */
void handler_draft_done(struct store *s, const struct rpc_request *r,
			const struct command_result *result, struct answer *out)
{
	struct draft_step step = {0};
	int error = result->error;
	draft_step_decode(r->step, &step); /* handler_draft_command has validated it. */
	if (error == -ENODATA || error == -ERANGE)
		handler_refuse_read(s, step.path, step.revision, error == -ERANGE ? -ENOENT : error,
				    out);
	else if (error == -EALREADY)
		draft_refuse_unconfirmed(s, step.path, out);
	else if (error == DRAFT_NOT_FOUND && step.verb == DRAFT_CONFIRM)
		answer_refuse(out, error,
			      "revision %" PRIu64
			      " awaits no confirmation: if it was undone, `tallyctl log` shows a "
			      "later change (with '-' as the user, if it timed out)",
			      step.revision);
	else if (error == -EEXIST && step.verb == DRAFT_COMMIT_NEW)
		answer_refuse(
			out, error,
			"the path was just created by another writer, so it was not replaced");
	else if (error == -ESTALE && step.verb == DRAFT_PUBLISH)
		answer_refuse(out, error,
			      "the cluster was restored or recovered, so nothing was published");
	else if (error == -ESTALE && step.verb == DRAFT_COMMIT_IF_UNCHANGED)
		answer_refuse(out, error, "the path has just been changed, so it was not replaced");
	else if (error)
		answer_refuse(out, error, "%s", draft_error_text(error));
	if (error)
		return;
	writer_raw(&out->text, result->reply.data, result->reply.size);
	out->head.revision = result->revision;
}
