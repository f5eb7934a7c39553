/* Shows what the copies (adopted paths and `on-change` commands) on all machines report. Mirrors
 * are not trusted, so each text is escaped. */
#include "ext/mirror/inventory/copy_walk.h"

#include "base/escape.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define MACHINES_COLUMNS 60

bool copy_path_covers(struct span path, struct span key)
{
	if (path.size == 0)
		return true;
	if (key.size < path.size || memcmp(key.data, path.data, path.size) != 0)
		return false;
	const char *rest = (const char *)key.data + path.size;
	return key.size == path.size || rest[0] == '/' ||
	       (key.size > path.size + 2 && memcmp(rest, "##", 2) == 0);
}

/* Returns the last change of `path` in the page of the log that ends at `revision`, or 0. */
static uint64_t newest_in_log(struct ctl *ctl, struct span path, uint64_t revision)
{
	const struct rpc_request r = {
		.type = REQUEST_LOG, .key = path, .rev = revision, .limit = 1, .omits_query = true};
	struct client_call call = {0};
	const bool found = !ctl_call_quietly(ctl, &call, &r) && call.response.kvs_count > 0;
	const uint64_t newest = found ? call.response.kvs[0].mod_revision : 0;

	client_call_done(&call);
	return newest;
}

/* Returns the last revision up to `revision` of the files that `path` covers now, or 0. It reads
 * one page of keys, so that a huge directory does not slow `status` down. */
static uint64_t newest_file(struct ctl *ctl, struct span path, uint64_t revision)
{
	const struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY, .key = path};
	struct client_call call = {0};
	const struct response *page = &call.response;
	uint64_t newest = 0;

	if (!ctl_call_quietly(ctl, &call, &r))
		for (uint32_t i = 0; i < page->kvs_count; i++)
			if (copy_path_covers(path, page->kvs[i].key) &&
			    page->kvs[i].mod_revision <= revision)
				newest = MAX(newest, page->kvs[i].mod_revision);
	client_call_done(&call);
	return newest;
}

/* Asks the node for last_change, and returns 0 if it finds none. The files show changes that the
 * log has lost, and the log shows deletions. The variant of a single file is not below its path, so
 * it needs a request of its own. That is made only for members, as there may be many mirrors. */
static uint64_t fetch_last_change(const struct inventory *c, const struct copy_report *w,
				  uint64_t revision)
{
	const struct span path = span_of_string(w->path);
	const uint64_t logged = newest_in_log(c->ctl, path, revision);
	uint64_t last = newest_file(c->ctl, path, revision);
	char variant[sizeof(w->path) + 2 + STORE_NAME_MAX];

	for (size_t i = 0; i < c->overview.count; i++) {
		snprintf(variant, sizeof(variant), "%s##%s", w->path,
			 c->overview.members[i].who.name);
		const uint64_t found = newest_in_log(c->ctl, span_of_string(variant), revision);
		last = MAX(last, found);
	}
	return MAX(last, logged);
}

/* Returns the last revision up to `revision` that changed the copy's path, or else `fallback`. */
static uint64_t last_change(const struct inventory *c, const struct copy_report *w,
			    uint64_t revision, uint64_t fallback)
{
	char key[sizeof(w->path) + 24];

	snprintf(key, sizeof(key), "%" PRIu64 " %s", revision, w->path);
	if (c->ctl && revision > 0 && !json_object_get(c->changes, key))
		json_object_set_new_nocheck(c->changes, key,
					    ctl_json_u64(fetch_last_change(c, w, revision)));
	const uint64_t last = (uint64_t)json_integer_value(json_object_get(c->changes, key));
	return last ? last : fallback;
}

/* Replaces the reported revision by the last one that has changed the copy's own path. A copy that
 * hangs still says "ok", so it becomes "waiting" if its path has changed since. */
static void find_last_change(const struct inventory *c, struct copy_report *report)
{
	if (report->outcome == COPY_REPORT_OK &&
	    last_change(c, report, c->revision, 0) > report->revision)
		report->outcome = COPY_REPORT_WAITING;
	report->revision =
		last_change(c, report, MIN(report->revision, c->revision), report->revision);
}

/* Advances at->copy to the next report, first of the members and then of the mirrors. */
bool copy_walk_next(struct copy_walk *at)
{
	const struct inventory *c = at->inventory;

	while (!copy_report_next(&at->rest, &at->copy)) {
		const size_t i = at->next_machine++;
		if (i >= c->overview.count + c->count)
			return false;
		at->is_mirror = i >= c->overview.count;
		if (at->is_mirror) {
			const struct fleet_row *row = &c->rows[i - c->overview.count];
			at->machine = row->sender.name;
			at->silent = fleet_row_is_silent(row);
			at->rest = reader_over(row->copies.data, row->copies.size);
		} else {
			const struct overview_member *m = &c->overview.members[i];
			at->machine = m->who.name;
			at->silent = !overview_is_up(m);
			at->rest = reader_over(m->report.copies.bytes, m->report.copies.size);
		}
	}
	find_last_change(c, &at->copy);
	return true;
}

bool copy_walk_next_problem(struct copy_walk *at)
{
	while (copy_walk_next(at))
		if (!at->silent && at->copy.outcome >= COPY_REPORT_DRIFT)
			return true;
	return false;
}

bool copy_walk_is_notable(const struct copy_walk *at)
{
	return at->copy.outcome >= COPY_REPORT_DRIFT || at->copy.message[0];
}

const char *copy_walk_describe(struct copy_walk *at)
{
	const struct copy_report *w = &at->copy;
	/* A shutdown stops the copies before the node, so their last advice would mislead. */
	const bool is_obsolete =
		!copy_report_is_running(w->outcome) || w->outcome < COPY_REPORT_DRIFT;
	const char *message =
		at->silent && is_obsolete ? "the machine does not answer" : w->message;

	/* With this precision, a revision of 0 has no digits. */
	snprintf(at->text, sizeof(at->text), "%.100s: %s: %s%s%.0" PRIu64 "%s%s", at->machine,
		 w->path[0] ? w->path : "everything", copy_report_outcome_name(w->outcome),
		 w->revision ? " at revision " : "", w->revision, message[0] ? ": " : "", message);
	escape_message(at->text);
	return at->text;
}

static json_t *copy_report_json(struct copy_report w)
{
	escape_message(w.path);
	escape_message(w.message);
	return json_pack("{s:s, s:o, s:s, s:o}", "path", w.path, "revision",
			 ctl_json_u64(w.revision), "state", copy_report_outcome_name(w.outcome),
			 "message", ctl_json_string_or_null(w.message));
}

json_t *copy_walk_json(const struct copy_walk *at)
{
	json_t *object = copy_report_json(at->copy);

	json_object_set_new(object, "node", ctl_json_string_or_null(at->machine));
	return object;
}

/* Compares the messages of two reports. Numbers don't count after a failure, because many programs
 * print the time and their process ID. */
static bool same_message(const struct copy_report *a, const struct copy_report *b)
{
	const char *skipped = a->outcome == COPY_REPORT_FAILED ? "0123456789" : "";

	for (const char *x = a->message, *y = b->message;; x++, y++) {
		x += strspn(x, skipped);
		y += strspn(y, skipped);
		if (*x != *y || *x == '\0')
			return *x == *y;
	}
}

/* Writes the names of all machines that have the same report as `at`. Returns false instead if `at`
 * is not the first of them. */
static bool merge_alike(const struct copy_walk *at, char names[2 * MACHINES_COLUMNS])
{
	const struct copy_report *a = &at->copy;
	int size = 0, unnamed = 0;

	for (struct copy_walk other = {.inventory = at->inventory}; copy_walk_next(&other);) {
		const struct copy_report *b = &other.copy;
		const bool same = a->outcome == b->outcome && a->revision == b->revision &&
				  same_message(a, b);
		if (strcmp(a->path, b->path) != 0 || at->silent != other.silent ||
		    !(same || at->silent))
			continue;
		if (size == 0 && (other.machine != at->machine ||
				  reader_left(&other.rest) != reader_left(&at->rest)))
			return false;
		if (size > 0 && size + (int)strlen(other.machine) > MACHINES_COLUMNS)
			unnamed++;
		else
			size += snprintf(names + size, MACHINES_COLUMNS, "%s%.50s", size ? " " : "",
					 other.machine);
	}
	if (unnamed > 0)
		snprintf(names + size, 24, " and %d more", unnamed);
	return true;
}

/* Like copy_walk_next, but visits the paths in alphabetical order, each with all its copies. */
static bool next_by_path(struct copy_walk *at)
{
	const struct copy_walk last = *at;
	bool found = false;

	while (last.machine && copy_walk_next(at))
		if (strcmp(at->copy.path, last.copy.path) == 0)
			return true;
	for (struct copy_walk next = {.inventory = at->inventory}; copy_walk_next(&next);)
		if ((!last.machine || strcmp(next.copy.path, last.copy.path) > 0) &&
		    (!found || strcmp(next.copy.path, at->copy.path) < 0)) {
			*at = next;
			found = true;
		}
	return found;
}

/* Prints one row per copy, and another for each problem. There can be a thousand mirrors, so only
 * COPIES_NAMED_MAX rows are theirs. Problems on the others are still listed below the table. */
static void copies_print_table(const struct inventory *c, bool verbose)
{
	struct table t = table_begin(verbose ? "COPY MACHINE STATE >REVISION"
					     : "COPY STATE >REVISION MACHINES");
	char names[2 * MACHINES_COLUMNS];
	unsigned on_mirrors = 0;

	t.aligned = true;
	if (verbose && copy_walk_next(&(struct copy_walk){.inventory = c}))
		putchar('\n');
	for (struct copy_walk at = {.inventory = c};
	     verbose ? copy_walk_next(&at) : next_by_path(&at);) {
		const struct copy_report *w = &at.copy;
		const char *name = w->path[0] ? w->path : "/";
		const bool merges = !verbose && (at.silent || w->outcome < COPY_REPORT_DRIFT);
		if ((merges && !merge_alike(&at, names)) ||
		    (at.is_mirror && ++on_mirrors > COPIES_NAMED_MAX))
			continue;
		table_name(&t, COLOUR_NONE, span_of_string(name));
		if (verbose)
			table_cell(&t, COLOUR_NONE, "%s", at.machine);
		if (at.silent)
			table_cell(&t, COLOUR_DIM, "unknown");
		else
			table_cell(&t,
				   w->outcome >= COPY_REPORT_DRIFT ? COLOUR_YELLOW : COLOUR_GREEN,
				   "%s", copy_report_outcome_name(w->outcome));
		table_cell(&t, COLOUR_NONE, verbose || w->revision ? "%" PRIu64 : "-", w->revision);
		if (!verbose)
			table_cell(&t, COLOUR_NONE, "%s", merges ? names : at.machine);
		table_row(&t);
	}
	table_end(&t);
	if (on_mirrors > COPIES_NAMED_MAX)
		printf("and %u more on mirrors\n", on_mirrors - COPIES_NAMED_MAX);
}

void copies_print(const struct inventory *c, const struct ctl_options *o)
{
	char names[2 * MACHINES_COLUMNS];
	unsigned count = 0;

	copies_print_table(c, o->verbose);
	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);) {
		struct copy_walk all = at;
		if (at.silent || !copy_walk_is_notable(&at) ||
		    (!o->verbose && !merge_alike(&at, names)) || ++count > COPIES_NAMED_MAX)
			continue;
		all.machine = o->verbose ? at.machine : names;
		printf("%s%s%s%s\n", count > 1 || !o->verbose ? "" : "\n",
		       colour_code(COLOUR_YELLOW), copy_walk_describe(&all),
		       colour_code(COLOUR_NONE));
	}
	if (count > COPIES_NAMED_MAX)
		printf("and %u more: see `tallyctl %s%s`\n", count - COPIES_NAMED_MAX,
		       c->count > 0 ? "mirror list" : "status --json", paste_node());
}

void copies_add_json(json_t *object, const struct inventory *c, struct span copies)
{
	struct copy_report w;
	json_t *list = json_array();

	for (struct reader r = reader_over(copies.data, copies.size); copy_report_next(&r, &w);) {
		find_last_change(c, &w);
		json_array_append_new(list, copy_report_json(w));
	}
	json_object_set_new(object, "copies", list);
}

bool overview_lacks_report(const struct overview *v)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (overview_is_up(m) && !m->report.version[0])
			return true;
	return false;
}
