/* Searches the history for rollbacks of --confirm, by which the cluster reverts a `publish
 * --confirm` that nobody confirmed. So it also finds those that the copy's service has missed. A
 * first walk, which is cheap, selects the files that any rollback has touched. A second follows
 * these candidates back to a rollback, or to the version that this machine has (`base`). It
 * compares listings, so it stops at the end of the last cut. A third walk continues from there with
 * the log alone, and finds the files whose last change before that point was a rollback. */
#include "ext/adopt/copy/unconfirmed.h"

#include "base/alloc.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "store/history/change.h"

#include <stdlib.h>
#include <string.h>

/* A page of the log covers up to 8,192 revisions. */
#define PAGES_MAX 64

enum walk { WALK_SELECT, WALK_DECIDE, WALK_BEFORE_CUT };

struct search {
	struct ctl *ctl;
	const struct copy *copy;
	const struct copy_source *source;
	const struct copy_files *changes;
	bool *candidate;     /* For each of `changes`, true while it is undecided. */
	bool has_candidates; /* True if the first walk has selected any. */
	uint64_t decided;    /* The revision that search_decide has last read. */
	uint64_t cut_end; /* The shared files can't be listed before this revision. It may be 0. */
	bool cut_covers_rollback;      /* True if a selecting rollback is not after cut_end. */
	struct copy_source at_cut_end; /* The shared files at cut_end, for the third walk. */
	int status;
	struct copy_files *undone;
};

/* Returns true if a change of `key` can affect a candidate. With `selects`, each file that it can
 * affect becomes one. If `key` is the list of owners, it affects each file with a new owner. */
static bool search_matches(struct search *s, struct span key, bool selects)
{
	const struct copy *c = s->copy;
	const struct copy_file *all = s->changes->items, *f;
	char path[COPY_KEY_BYTES];
	bool found = false;

	if (!tree_is_owners_record(key))
		return copy_path_of_key(&c->options, key, path, NULL) &&
		       (f = copy_files_find(s->changes, path)) &&
		       (s->candidate[f - all] |= selects);
	for (f = all; f < all + s->changes->count; f++)
		if (copy_file_aspects(copy_files_find(&c->base, f->path), f) & ASPECT_OWNER)
			found |= s->candidate[f - all] |= selects;
	return found;
}

/* Decides each candidate that has this machine's version at `revision`, or that a rollback changes
 * there. It compares all shared files, because owners and per-node versions have keys of their
 * own. */
static void search_decide(struct search *s, uint64_t revision, bool is_rollback)
{
	struct copy_source after, before = {0};

	s->decided = revision;
	s->status = copy_source_fetch(s->ctl, &s->copy->options, revision, &after);
	if (s->status == CTL_DONE && is_rollback)
		s->status = copy_source_fetch(s->ctl, &s->copy->options, revision - 1, &before);
	for (size_t i = 0; i < s->changes->count && s->status == CTL_DONE; i++) {
		const char *path = s->changes->items[i].path;
		const struct copy_file *f = copy_files_find(&after.files, path);
		if (copy_file_same(f, copy_files_find(&s->copy->base, path)))
			s->candidate[i] = false;
		if (s->candidate[i] && is_rollback &&
		    !copy_file_same(f, copy_files_find(&before.files, path)))
			copy_files_add(s->undone, path, f);
	}
	copy_source_free(&after);
	copy_source_free(&before);
}

/* Decides the candidate that `key` holds by its last change up to s->cut_end. */
static void search_decide_before_cut(struct search *s, struct span key, bool is_rollback)
{
	const struct copy_file *change;
	char path[COPY_KEY_BYTES];
	const char *node;

	if (!copy_path_of_key(&s->copy->options, key, path, &node) ||
	    !(change = copy_files_find(s->changes, path)))
		return;
	const struct copy_file *f = copy_files_find(&s->at_cut_end.files, path);
	bool *candidate = &s->candidate[change - s->changes->items];
	/* Another node's variant has no effect here, nor has a file that a variant replaces. */
	if (node ? strcmp(node, s->source->node) != 0 : f && f->variant)
		return;
	if (*candidate && is_rollback && !copy_file_same(f, copy_files_find(&s->copy->base, path)))
		copy_files_add(s->undone, path, f);
	*candidate = false;
}

/* Handles one change of the log. The first walk selects candidates, and the others decide them. */
static void search_visit(struct search *s, const struct kv *kv, enum walk walk)
{
	const struct log_event e = log_event_decode(kv);
	const bool selects = walk == WALK_SELECT && e.author.undoes_unconfirmed;
	const bool from = search_matches(s, e.key, selects);
	const bool to = search_matches(s, e.to, selects);
	if (walk == WALK_SELECT) {
		s->has_candidates |= from || to;
		s->cut_covers_rollback |= selects && (from || to) && e.revision <= s->cut_end;
	} else if (walk == WALK_BEFORE_CUT) {
		search_decide_before_cut(s, e.key, e.author.undoes_unconfirmed);
		search_decide_before_cut(s, e.to, e.author.undoes_unconfirmed);
	} else if ((from || to) && s->undone->count == 0 && e.revision != s->decided) {
		search_decide(s, e.revision, e.author.undoes_unconfirmed);
	}
}

/* Visits the changes at and below `key`, newest first. */
static void search_walk(struct search *s, struct span key, enum walk walk)
{
	struct rpc_request r = {.type = REQUEST_LOG,
				.key = key,
				.rev = walk == WALK_BEFORE_CUT ? s->cut_end : s->source->revision,
				.query.since = walk == WALK_DECIDE ? s->cut_end + 1 : 1};
	bool more = true;

	for (int page = 0; page < PAGES_MAX && more && s->status == CTL_DONE; page++) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		s->status = ctl_call(s->ctl, &call, &r);
		for (uint32_t i = 0; i < call.response.kvs_count && s->status == CTL_DONE; i++)
			search_visit(s, &call.response.kvs[i], walk);
		more = log_request_advance(&r, &call.response);
		client_call_done(&call);
	}
}

/* Makes the third walk. A cut keeps the versions that are current at its end, and their authors. */
static void search_before_cut(struct search *s, struct span key)
{
	s->decided = s->cut_end;
	s->status = copy_source_fetch(s->ctl, &s->copy->options, s->cut_end, &s->at_cut_end);
	search_walk(s, key, WALK_BEFORE_CUT);
	copy_files_sort(s->undone);
	copy_source_free(&s->at_cut_end);
}

/* Returns the newest rollback's revision, or 0. `out` gets the `changes` as that has left them. */
uint64_t copy_find_undone(struct ctl *ctl, const struct copy *c, const struct copy_source *source,
			  const struct copy_files *changes, struct copy_files *out)
{
	struct search s = {
		.ctl = ctl, .copy = c, .source = source, .changes = changes, .undone = out};
	const struct copy_options *o = &c->options;
	const struct copy_file *top = copy_files_find(&c->base, o->paths[0]);
	char text[COPY_KEY_BYTES];
	/* The variant of a single file is next to NAME, and not below it. */
	const struct span key = top && !o->paths[1] ? copy_source_key(o, source, top, text)
						    : span_of_string(o->name);

	s.candidate = xcalloc(changes->count, sizeof(*s.candidate));
	s.cut_end = cuts_end_below(ctl, key);
	search_walk(&s, key, WALK_SELECT);
	if (s.has_candidates)
		search_walk(&s, key, WALK_DECIDE);
	if (s.cut_covers_rollback && out->count == 0 && s.status == CTL_DONE)
		search_before_cut(&s, key);
	free(s.candidate);
	return out->count > 0 ? s.decided : 0;
}
