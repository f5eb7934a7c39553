/* Decides after a commit whether the copies (adopted paths and `on-change` commands) have handled a
 * change. If the publish changed nothing, they must have handled the last change of its path, so
 * that publishing a broken file a second time fails too. */
#include "ext/adopt/wait/copy_wait.h"

#include "ext/mirror/inventory/copy_walk.h"
#include "ext/mirror/inventory/fresh_reports.h"

#include <stdio.h>
#include <string.h>

#define NOT_CONCERNED (-1)

enum verdict { IGNORED, HANDLED, LATE, LOST, REFUSED };

/* Returns false only if the history shows that the published revision did not touch `path`. An
 * error counts as a change, and so does a response that makes no progress. */
static bool may_have_changed(const struct copy_wait *w, struct span path)
{
	const uint64_t revision = w->published->revision;
	struct rpc_request r = {.type = REQUEST_WATCH,
				.flags = REQUEST_PREFIX,
				.key = path,
				.rev = revision,
				.wait_ms = 1};
	struct client_call call = {.endpoint = w->published->endpoint};
	const struct response *page = &call.response;
	bool found = false;

	for (bool more = true; more && !found; client_call_done(&call)) {
		found = client_call(w->ctl->client, &call, &r) != 0 || page->error;
		for (uint32_t i = 0; !found && i < page->kvs_count; i++)
			found = page->kvs[i].mod_revision == revision &&
				(copy_path_covers(path, page->kvs[i].key) ||
				 copy_path_covers(path, page->kvs[i].renamed_to));
		more = page->revision <= revision;
		found |= more && page->next_sub == 0;
		r.sub = (uint32_t)page->next_sub;
	}
	return found;
}

/* Returns the revision of the last change of `path`, or 0 if the history has none. */
static uint64_t last_change(const struct copy_wait *w, struct span path)
{
	struct rpc_request r = {
		.type = REQUEST_LOG, .key = path, .rev = w->published->revision, .limit = 1};
	struct client_call call = {.endpoint = w->published->endpoint};
	uint64_t revision = r.rev;

	/* One page is enough, because a change that it does not reach was reported long ago. */
	if (client_call(w->ctl->client, &call, &r) == 0 && !call.response.error)
		revision = call.response.kvs_count > 0 ? call.response.kvs[0].mod_revision : 0;
	client_call_done(&call);
	return revision;
}

/* Returns the revision that a copy of `watched` must report, or NOT_CONCERNED if the publish
 * does not affect it. The result is cached, because it can take requests to the node. */
static json_int_t needed_revision(struct copy_wait *w, const char *watched)
{
	const struct awaited_change *p = w->published;
	const struct span path = span_of_string(watched);
	const json_t *known = json_object_get(w->needed, watched);
	const bool whole = copy_path_covers(path, p->path);
	json_int_t needed = NOT_CONCERNED;

	if (known)
		return json_integer_value(known);
	if (!whole && !copy_path_covers(p->path, path))
		return NOT_CONCERNED;
	if (!p->changed)
		needed = (json_int_t)last_change(w, whole ? p->path : path);
	else if (whole || may_have_changed(w, path))
		needed = (json_int_t)p->revision;
	json_object_set_new_nocheck(w->needed, watched, json_integer(needed));
	return needed;
}

/* A copy is LATE if it may still report, LOST if it is not running or its machine is silent, and
 * REFUSED if it has reported a conflict or a failure. */
static enum verdict classify_copy(struct copy_wait *w, const struct copy_walk *at)
{
	const struct copy_report *x = &at->copy;
	const json_int_t needed = needed_revision(w, x->path);

	if (needed == NOT_CONCERNED)
		return IGNORED;
	if (copy_report_is_overflow(x) && !at->silent) /* An omitted copy may reject the change. */
		return REFUSED;
	if (!copy_report_is_running(x->outcome))
		return LOST;
	if (x->outcome == COPY_REPORT_WAITING || x->revision < (uint64_t)needed)
		return at->silent ? LOST : LATE;
	return x->outcome >= COPY_REPORT_CONFLICT ? REFUSED : HANDLED;
}

void copy_wait_ask(struct copy_wait *w, const struct inventory *c, int endpoint)
{
	const struct overview *v = &c->overview;
	bool has_late_copy[STORE_MEMBERS_MAX + 1] = {0};
	int64_t answers[STORE_MEMBERS_MAX + 1];

	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at) && !at.is_mirror;)
		has_late_copy[at.next_machine - 1] |= classify_copy(w, &at) == LATE;
	fresh_reports_ask(w->ctl, endpoint, v, has_late_copy, answers);
	json_object_clear(w->answers);
	for (unsigned i = 0; i < v->count; i++)
		if (answers[i] != FRESH_UNANSWERED)
			json_object_set_new_nocheck(w->answers, v->members[i].who.name,
						    json_integer(answers[i]));
}

/* Returns true if a member that is up has not answered, or if its fresh report was lost. */
static bool owes_report(const struct copy_wait *w, const struct overview *v,
			const struct overview_member *m)
{
	const json_t *answer = json_object_get(w->answers, m->who.name);
	const json_int_t cursor = json_integer_value(answer);

	if (!answer)
		return overview_is_up(m);
	return m != overview_self(v) && cursor != fleet_cursor_of(&m->report.copies);
}

/* Returns true if a mirror's report names the new revision, and so was made after the publish. */
static bool mirror_is_fresh(const struct awaited_change *p, struct span copies)
{
	struct copy_report x;

	for (struct reader r = reader_over(copies.data, copies.size); copy_report_next(&r, &x);)
		if (x.revision == p->revision && copy_report_is_running(x.outcome))
			return p->changed && x.kind != COPY_KIND_UNKNOWN;
	return false;
}

bool copy_wait_knows_all(struct copy_wait *w, const struct inventory *c)
{
	for (unsigned i = 0; i < c->overview.count; i++)
		if (!json_object_get(w->answers, c->overview.members[i].who.name))
			return false;
	for (size_t i = 0; i < c->count; i++)
		if (!mirror_is_fresh(w->published, c->rows[i].copies))
			return false;
	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);)
		if (classify_copy(w, &at) == LOST)
			return false;
	return true;
}

void copy_wait_list(struct copy_wait *w, const struct inventory *c, json_t *awaited)
{
	w->is_at_work = false;
	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);) {
		if (classify_copy(w, &at) != LATE)
			continue;
		json_object_set_new_nocheck(awaited, at.machine, json_null());
		w->is_at_work |= at.copy.outcome == COPY_REPORT_WAITING;
	}
	for (unsigned i = 0; i < c->overview.count; i++) {
		const struct overview_member *m = &c->overview.members[i];
		/* Without a version, the member has not reported yet, and may have copies. */
		if (owes_report(w, &c->overview, m) ||
		    (!m->report.version[0] && (overview_is_up(m) || w->awaits_absent)))
			json_object_set_new_nocheck(awaited, m->who.name, json_null());
	}
}

/* Names the members whose first or fresh report has not arrived, and returns true if there are any.
 * They may have copies. */
static bool name_unknown_members(const struct copy_wait *w, const struct overview *v)
{
	bool found = false;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (m->report.version[0] && !owes_report(w, v, m))
			continue;
		ctl_message("silent: %s: it is unknown whether it follows this path", m->who.name);
		found = true;
	}
	return found;
}

/* Prints a line about a copy that lacks the change, or has a remark. */
static void name_copy(const struct copy_wait *w, struct copy_walk *at, enum verdict verdict)
{
	const struct copy_report *x = &at->copy;
	const char *prefix = at->silent ? "silent: " : verdict == LATE ? "late: " : "";

	if (verdict == HANDLED && x->outcome == COPY_REPORT_DRIFT && !x->only_installed &&
	    w->published->changed)
		prefix = "local edits were loaded too: ";
	if (at->silent && verdict == LOST && x->kind == COPY_KIND_ADOPTED &&
	    x->outcome <= COPY_REPORT_STOPPED)
		ctl_message("silent: %s: %s: the machine does not answer, and will catch up when "
			    "it is back",
			    at->machine, x->path);
	else
		ctl_message("%s%s", prefix, copy_walk_describe(at));
}

/* Names the copies that lack the change, and returns false if that fails the command. */
bool copy_wait_print(struct copy_wait *w, const struct inventory *c, struct reached *reached,
		     json_t *result)
{
	json_t *others = json_array();
	const bool strict = w->ctl->options->commit.wait;
	size_t handled = 0;
	bool fails = name_unknown_members(w, &c->overview) && strict;

	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);) {
		const enum verdict verdict = classify_copy(w, &at);
		const bool differs = at.copy.outcome == COPY_REPORT_DIFFERS;
		if (verdict == IGNORED)
			continue;
		if (verdict != HANDLED || copy_walk_is_notable(&at))
			name_copy(w, &at, verdict);
		handled += verdict == HANDLED;
		if (verdict == HANDLED)
			json_object_set_new_nocheck(at.copy.only_installed ? reached->installed
									   : reached->loaded,
						    at.machine, json_null());
		if (verdict != HANDLED || differs)
			json_array_append_new(others, copy_walk_json(&at));
		fails |= verdict == LATE || verdict == REFUSED ||
			 (strict && (verdict == LOST || differs));
	}
	size_t count = handled;
	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);) {
		const bool lacks = classify_copy(w, &at) > HANDLED;
		if (lacks || json_object_get(reached->loaded, at.machine))
			json_object_del(reached->installed, at.machine);
		if (lacks)
			json_object_del(reached->loaded, at.machine);
		count += lacks;
	}
	if (result)
		json_object_update_new(result, json_pack("{s:o, s:O}", "handled",
							 ctl_json_u64(handled), "copies", others));
	else if (w->ctl->options->verbose)
		printf("%zu of %zu on-change commands and copies have handled it\n", handled,
		       count);
	json_decref(others);
	return !fails;
}
