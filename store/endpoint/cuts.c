/* Tells clients about cuts (store/mvcc/cut.h), and handles `tallyctl compact REV PATH`.
 *
 * That takes two requests. CUT_PLAN chooses the cuts, and CUT commits them. So exactly what the
 * user has confirmed is deleted. A plan concerns only past revisions, so it stays valid. */
#include "store/endpoint/handler.h"

#include "base/escape.h"
#include "base/log.h"
#include "store/mvcc/cut.h"
#include "store/tables/draft.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define NAME_BYTES_MAX 200u /* A message shortens longer paths. */

/* Adds the encoded cuts at or below `path` (empty for all) to `out`, as the value of one kv. */
void handler_add_cuts(struct store *s, struct span path, struct answer *out)
{
	struct writer cuts = {0};

	if (path.size == 0 || command_key_valid(path))
		mvcc_cuts_below(store_mvcc(s), path, &cuts);
	if (cuts.size > 0) {
		memcpy(kv_encode(&out->kvs, &(struct kv){0}, (uint32_t)cuts.size), cuts.data,
		       cuts.size);
		out->head.kvs_count = 1;
	}
	writer_free(&cuts);
}

/* Finds the cut that ends last among those that touch `rev`, or among all if `rev` is 0. Returns
 * their number. A change is compared with the revision before it, so a cut touches its end too. */
static unsigned find_last_cut(struct span cuts, uint64_t rev, struct cut *out)
{
	struct reader r = reader_over(cuts.data, cuts.size);
	unsigned count = 0;

	for (struct cut c; cut_next(&r, &c);)
		if (c.from < c.until && (rev == 0 || (c.from <= rev && rev <= c.until)) &&
		    (count++ == 0 || c.until > out->until))
			*out = c;
	return count;
}

/* Returns true, with a refusal in `out`, if a cut can explain why `path` can't be read at `rev`. */
bool handler_refuses_cut(struct mvcc *m, struct span path, uint64_t rev, struct answer *out)
{
	char names[CUT_TEXT_BYTES], others[48] = "";
	struct writer cuts = {0};
	struct cut last = {0};

	if (rev == 0 || rev >= mvcc_compact_revision(m))
		mvcc_cuts_below(m, path, &cuts);
	unsigned count = find_last_cut(span_of_writer(&cuts), rev, &last);
	if (count == 0) /* An undo reads further back than the revision of its request. */
		count = find_last_cut(span_of_writer(&cuts), 0, &last);
	if (count > 1)
		snprintf(others, sizeof(others), ", and that of %u more path%s,", count - 1,
			 count > 2 ? "s" : "");
	if (count > 0) {
		cut_describe(&last, names);
		answer_refuse(
			out, -ENODATA,
			"the history of %s before revision %" PRIu64 "%s has been compacted: "
			"choose a later revision, or name its neighbours one by one, which can "
			"still be read and rolled back",
			names, last.until, others);
	}
	writer_free(&cuts);
	return count > 0;
}

/* Returns true, with a refusal in `out`, if a draft needs history before `revision`. A draft with
 * undo_ns is the pending rollback of an unconfirmed publish, which made d->revision + 1. */
bool handler_refuses_draft(struct store *s, uint64_t revision, struct answer *out)
{
	struct drafts drafts;

	drafts_load(store_mvcc(s), &drafts); /* After an error, there are none. */
	for (const struct draft *d = drafts.all; d < drafts.all + drafts.count; d++) {
		const struct span path = d->path.size > 0 ? d->path : span_of_string("/");
		const int size = (int)MIN(path.size, NAME_BYTES_MAX);
		if (d->revision >= revision)
			continue;
		if (d->undo_ns != 0)
			answer_refuse(out, -EALREADY,
				      "compact: the unconfirmed publish of %.*s needs revision "
				      "%" PRIu64 ": keep it with `tallyctl confirm %" PRIu64
				      "`, or wait for its rollback, and try again",
				      size, (const char *)path.data, d->revision, d->revision + 1);
		else
			answer_refuse(out, -EALREADY,
				      "compact: a running publish, rollback or undo of %.*s needs "
				      "revision %" PRIu64 ": try again when it has finished",
				      size, (const char *)path.data, d->revision);
	}
	drafts_done(&drafts);
	return out->head.error != 0;
}

static void refuse_cut(struct store *s, const struct rpc_request *r, int error, struct answer *out)
{
	if (error == -E2BIG)
		answer_refuse(out, error,
			      "compact: too many separate paths would lack history: give a parent "
			      "directory, or delete all old history with `tallyctl compact REV`");
	else if (error == -ENOENT && r->rev <= mvcc_revision(store_mvcc(s)))
		answer_refuse(out, error,
			      "%.*s: no such path is in the history: tallyctl log lists all paths",
			      (int)MIN(r->key.size, NAME_BYTES_MAX), (const char *)r->key.data);
	else if (error == -ENOENT)
		handler_refuse_read(s, r->key, r->rev, error, out);
	else if (error == -EALREADY)
		answer_refuse(out, error, "compact: a publish or rollback was running: try again");
	else
		answer_refuse(out, error, "compact: %s", handler_error_text(error));
}

/* Counts a name that loses versions, and lists it if it fits. A name outside the path that keeps a
 * copy of the data (`remains`) may use a second page, because the user must act on it. */
static void plan_add_name(void *ctx, const struct cut_name *n)
{
	struct answer *out = ctx;
	struct writer value = {0};

	out->head.count += n->versions > 0;
	if (out->kvs.size >= (n->remains ? 2 : 1) * PROTOCOL_PAGE_BYTES)
		return;
	writer_u64(&value, n->versions);
	writer_u8(&value, n->remains);
	memcpy(kv_encode(&out->kvs, &(struct kv){.key = n->key}, (uint32_t)value.size), value.data,
	       value.size);
	out->head.kvs_count++;
	writer_free(&value);
}

void handler_cut_plan(struct store *s, const struct rpc_request *r, struct answer *out)
{
	_Static_assert(CUTS_BYTES_MAX <= PROTOCOL_PAGE_BYTES, "a plan fits into a response");
	struct mvcc *m = store_mvcc(s);
	int error;

	if (handler_refuses_lost(s, r->rev, out))
		return;
	if (r->rev == 0 || !command_key_valid(r->key))
		error = -EINVAL;
	else if (r->rev > mvcc_revision(m))
		error = -ENOENT;
	else
		error = cuts_for_path(m, &(struct cut_target){r->key, r->rev, r->renamed},
				      &out->text, plan_add_name, out);
	const size_t cuts_size = cuts_without_messages(span_of_writer(&out->text)).size;
	if (cuts_size < out->text.size && store_format(s) < FORMAT_ERASES_MESSAGES) {
		out->text.size = cuts_size;
		out->head.flags |= PROTOCOL_KEEPS_MESSAGES;
	}
	if (error || out->text.size > CUTS_BYTES_MAX)
		refuse_cut(s, r, error ? error : -E2BIG, out);
	else
		handler_refuses_draft(s, cuts_until(span_of_writer(&out->text)), out);
}

int handler_cut_command(struct store *s, const struct rpc_request *r, struct command *c,
			struct answer *out)
{
	if (r->cuts.size == 0 || r->cuts.size > CUTS_BYTES_MAX)
		refuse_cut(s, r, -EINVAL, out);
	else
		handler_refuses_lost(s, r->rev, out);
	c->type = COMMAND_CUT;
	c->value = r->cuts;
	return out->head.error;
}

void handler_cut_done(struct store *s, const struct rpc_request *r,
		      const struct command_result *result, struct answer *out)
{
	const struct author *a = &r->author;
	char path[NAME_BYTES_MAX], user[USERS_NAME_BYTES];

	if (result->error) {
		if (result->error != -EALREADY ||
		    !handler_refuses_draft(s, cuts_until(r->cuts), out))
			refuse_cut(s, r, result->error, out);
		return;
	}
	out->head.revision = result->revision;
	snprintf(path, sizeof(path), "%.*s", (int)r->key.size,
		 r->key.size ? (const char *)r->key.data : "");
	escape_message(path);
	snprintf(user, sizeof(user), "%s", a->login[0] ? a->login : a->user);
	escape_message(user);
	log_info("erased the history of %s before revision %" PRIu64 " on request%s%s", path,
		 r->rev, user[0] ? " of " : "", user);
}
