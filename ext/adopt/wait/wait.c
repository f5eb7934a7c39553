/* Polls the members after a commit, until each mirror has the revision or has gone silent, and the
 * copies (adopted paths and `on-change` commands) have handled it. With --wait, the wait is
 * "strict": it gives absent machines a moment to appear, and fails if they don't. */
#include "cmd/tallyctl/ext.h"

#include "base/clock.h"
#include "base/escape.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/table.h"
#include "ext/adopt/wait/copy_wait.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* Without --timeout, the wait ends after this long without progress. Within this time, a mirror
 * that has just died counts as silent, and is no longer waited for. */
#define STALL_NS (30 * NS_PER_S)
/* The same while a copy is at work. Its command may take this long by default (--max-time). */
#define STALL_AT_WORK_NS (300 * NS_PER_S + STALL_NS)
/* Unless its node was asked, the first report of a new copy takes up to this long to arrive. */
#define WAIT_MIN_NS NS_PER_S
/* The pause between two rounds of questions grows with the wait, which limits their rate. */
#define PAUSE_SHARE 8
#define PAUSE_MAX_NS (50 * NS_PER_MS)
/* More machines than this are counted instead of named. */
#define NAMED_MAX 6u

/* Adds the mirrors that lack the revision and can still get it to `awaited`, as keys. Each member
 * that is up must have answered, since its mirrors may lack the revision. */
static void wait_list(const struct copy_wait *w, const struct inventory *c, json_t *awaited)
{
	for (unsigned i = 0; i < c->members_count; i++)
		if (c->members[i].up && !c->members[i].answered)
			json_object_set_new_nocheck(awaited, c->members[i].name, json_null());
	for (size_t i = 0; i < c->count; i++) {
		const struct fleet_row *row = &c->rows[i];
		if (fleet_row_lag(row, w->published->revision) > 0 && !row->refused &&
		    (roster_is_missing(row) ? w->awaits_absent : !fleet_row_is_silent(row)))
			json_object_set_new_nocheck(awaited, row->sender.name, json_null());
	}
}

/* Names the awaited machines on a terminal, as many as fit into one line. */
static void wait_show(json_t *awaited)
{
	char line[256] = "";
	size_t size = 0;

	for (void *at = json_object_iter(awaited); at && size < sizeof(line);
	     at = json_object_iter_next(awaited, at))
		size += (size_t)snprintf(line + size, sizeof(line) - size, "%s %s",
					 size > 0 ? "," : "waiting for", json_object_iter_key(at));
	escape_message(line);
	progress_line(line);
}

static void wait_report_lagging(const struct fleet_row *row, uint64_t revision)
{
	char reason[64];

	if (roster_is_missing(row))
		snprintf(reason, sizeof(reason), "it is missing");
	else if (fleet_row_is_silent(row))
		snprintf(reason, sizeof(reason), "it has been silent for %" PRId64 " s",
			 row->age_ns / NS_PER_S);
	else if (row->refused)
		snprintf(reason, sizeof(reason), "it has another history");
	else
		snprintf(reason, sizeof(reason), "it is at revision %" PRIu64, row->reached);
	ctl_message("the mirror %s (%s) lacks revision %" PRIu64 ": %s", row->sender.name,
		    row->label.name, revision, reason);
}

/* Reports the mirrors that lack `revision`, and returns the totals as a JSON object. */
static json_t *wait_name_mirrors(const struct inventory *c, uint64_t revision)
{
	json_t *behind = json_array(), *silent = json_array(), *unanswered = json_array();
	size_t reached = 0;

	for (size_t i = 0; i < c->count; i++) {
		const struct fleet_row *row = &c->rows[i];
		if (fleet_row_lag(row, revision) == 0) {
			reached++;
			continue;
		}
		wait_report_lagging(row, revision);
		json_array_append_new(fleet_row_is_silent(row) ? silent : behind,
				      json_string(row->sender.name));
	}
	for (const struct inventory_member *m = c->members; m < c->members + c->members_count;
	     m++) {
		if (m->answered)
			continue;
		ctl_message("the member %s does not answer, so the state of its mirrors is unknown",
			    m->name);
		json_array_append_new(unanswered, ctl_json_string_or_null(m->name));
	}
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "count", ctl_json_u64(c->count),
			 "current_count", ctl_json_u64(reached), "behind", behind, "silent", silent,
			 "unanswered", unanswered);
}

/* Prints, for example, "n1, n2 and n3". */
static void print_machines(json_t *machines)
{
	const size_t count = json_object_size(machines);
	size_t done = 0;

	if (count > NAMED_MAX)
		printf("%zu machines", count);
	for (void *at = json_object_iter(machines); at && count <= NAMED_MAX;
	     at = json_object_iter_next(machines, at)) {
		fputs(done == 0 ? "" : done + 1 < count ? ", " : " and ", stdout);
		terminal_print_name(span_of_string(json_object_iter_key(at)));
		done++;
	}
}

/* Prints the one line that says where the revision is in effect. */
static void print_summary(const struct awaited_change *p, struct reached machines, size_t mirrors,
			  int status)
{
	const bool is_loaded = json_object_size(machines.loaded) > 0;
	const bool is_installed = json_object_size(machines.installed) > 0;

	if (!p->changed) {
		puts(status == CTL_DONE
			     ? "Nothing to change."
			     : "Nothing to change, but the files are not in effect everywhere.");
		return;
	}
	printf("Revision %" PRIu64 " is %s", p->revision,
	       is_loaded      ? "loaded on "
	       : is_installed ? ""
			      : "saved");
	print_machines(machines.loaded);
	if (is_installed) {
		fputs(is_loaded ? ", and installed on " : "installed on ", stdout);
		print_machines(machines.installed);
		fputs(" (no service was reloaded)", stdout);
	}
	if (mirrors > 0)
		printf(", and %zu %s up to date", mirrors,
		       mirrors == 1 ? "mirror is" : "mirrors are");
	puts(status == CTL_DONE ? "." : ", but it is not in effect everywhere.");
}

/* Prints the outcome, and returns the exit status. */
static int wait_print(struct copy_wait *w, const struct inventory *c, bool is_over, json_t *result)
{
	const struct ctl_options *o = w->ctl->options;
	const uint64_t revision = w->published->revision;
	struct reached machines = {json_object(), json_object()};
	const bool handled = copy_wait_print(w, c, &machines, result);
	json_t *mirrors = wait_name_mirrors(c, revision);
	const size_t reached =
		(size_t)json_integer_value(json_object_get(mirrors, "current_count"));
	const int status = is_over && handled && (reached == c->count || !o->commit.wait)
				   ? CTL_DONE
				   : CTL_INCOMPLETE;

	if (result)
		json_object_set(result, "mirrors", mirrors);
	else if (o->verbose)
		printf("%zu of %zu mirrors have it\n", reached, c->count);
	else
		print_summary(w->published, machines, reached, status);
	json_decref(mirrors);
	json_decref(machines.loaded);
	json_decref(machines.installed);
	return status;
}

/* Returns when the wait gives up. With --confirm, half of the time is left for the user. */
static int64_t wait_deadline_ns(const struct copy_wait *w, int64_t start_ns,
				int64_t last_progress_ns)
{
	const struct ctl_options *o = w->ctl->options;
	const int64_t limit_ns =
		o->timeout_given ? start_ns + o->timeout_ns
				 : last_progress_ns + (w->is_at_work ? STALL_AT_WORK_NS : STALL_NS);

	if (o->publish.confirm_s == 0 || !w->published->changed)
		return limit_ns;
	return MIN(limit_ns, w->published->committed_ns + o->publish.confirm_s * NS_PER_S / 2);
}

/* Fetches all machines' reports until nobody is awaited, and then sets *is_over. Returns false if
 * the last one has failed. Progress means that fewer machines are awaited than ever before. */
static bool wait_poll(struct copy_wait *w, struct client_call *call, struct inventory *c,
		      bool *is_over)
{
	const bool strict = w->ctl->options->commit.wait;
	const int64_t start_ns = clock_mono_ns();
	int64_t progress_ns = start_ns;
	size_t fewest = SIZE_MAX;

	inventory_fetch(w->ctl, call, c);
	for (;;) {
		copy_wait_ask(w, c, call->endpoint);
		const int64_t began_ns = clock_mono_ns();
		w->awaits_absent = strict && began_ns - start_ns < FLEET_SILENT_NS;
		inventory_done(c);
		const bool fetched = inventory_fetch(w->ctl, call, c);
		json_t *awaited = json_object();
		if (fetched) {
			wait_list(w, c, awaited);
			copy_wait_list(w, c, awaited);
		}
		const size_t count = fetched ? json_object_size(awaited) : SIZE_MAX;
		wait_show(awaited);
		json_decref(awaited);
		const int64_t now_ns = clock_mono_ns();
		progress_ns = count < fewest ? now_ns : progress_ns;
		fewest = MIN(fewest, count);
		const int64_t left_ns = wait_deadline_ns(w, start_ns, progress_ns) - now_ns;
		*is_over = count == 0;
		if ((*is_over && (!strict || began_ns - start_ns >= WAIT_MIN_NS ||
				  copy_wait_knows_all(w, c))) ||
		    left_ns <= 0 || ctl_interrupted() ||
		    (!fetched && call->response.error == -EBADMSG))
			return fetched;
		const int64_t pause_ns = MIN((now_ns - start_ns) / PAUSE_SHARE, PAUSE_MAX_NS);
		/* The pause is at least as long as fetching the tables took, so polling a large
		 * fleet does not keep the members busy. */
		ctl_pause(MIN(MAX(pause_ns, now_ns - began_ns), left_ns) / NS_PER_MS);
	}
}

int wait_for_change(struct ctl *ctl, const struct awaited_change *p, json_t *result)
{
	struct copy_wait w = {ctl, p, .needed = json_object(), .answers = json_object()};
	struct client_call call = {.endpoint = p->endpoint};
	struct inventory c = {0};
	bool is_over = false;

	fflush(stdout);
	ctl_catch_interrupts();
	const bool fetched = !ctl->options->commit.no_wait && wait_poll(&w, &call, &c, &is_over);
	int status = ctl->options->commit.no_wait ? CTL_DONE : CTL_INCOMPLETE;
	progress_line("");
	if (fetched)
		status = wait_print(&w, &c, is_over, result);
	else if (status != CTL_DONE)
		inventory_report_failure(ctl, &call);
	if (!fetched && !result && !ctl->options->verbose)
		print_summary(p, (struct reached){0}, 0, status);
	json_decref(w.needed);
	json_decref(w.answers);
	inventory_done(&c);
	client_call_done(&call);
	return status;
}
