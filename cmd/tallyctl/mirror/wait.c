/* tallyctl publish --wait: polls the members until each mirror has the revision or has gone silent,
 * and the watchers (`on-change` commands and copies) have handled it. */
#include "cmd/tallyctl/mirror/wait.h"

#include "base/clock.h"
#include "base/escape.h"
#include "cmd/tallyctl/mirror/wait_watchers.h"
#include "cmd/tallyctl/progress.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* The default limit of `publish --wait`. Within this time, a mirror that has just died counts as
 * silent, and is no longer waited for. */
#define WAIT_DEFAULT_NS INT64_C(30000000000)
/* Unless its node was asked, the first report of a new watcher takes up to this long to arrive. */
#define WAIT_MIN_NS NS_PER_S
/* The pause between two rounds of questions grows with the wait, which limits their rate. */
#define PAUSE_SHARE 8
#define PAUSE_MAX_NS INT64_C(50000000)

/* Adds the mirrors that lack the revision and are not silent to `awaited`, as keys. Each member
 * that is up must have answered, since its mirrors may lack the revision. A mirror that no member
 * lists is awaited for FLEET_SILENT_NS, because its upstream may have just restarted. */
static void wait_list(const struct inventory *c, uint64_t revision, int64_t waited_ns,
		      json_t *awaited)
{
	for (unsigned i = 0; i < c->members_count; i++)
		if (c->members[i].up && !c->members[i].answered)
			json_object_set_new_nocheck(awaited, c->members[i].name, json_null());
	for (size_t i = 0; i < c->count; i++) {
		const struct fleet_row *row = &c->rows[i];
		if (fleet_row_lag(row, revision) > 0 &&
		    (roster_is_missing(row) ? waited_ns < FLEET_SILENT_NS
					    : !fleet_row_is_silent(row)))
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

static bool wait_reached_all(const struct inventory *c, uint64_t revision)
{
	for (size_t i = 0; i < c->count; i++)
		if (fleet_row_lag(&c->rows[i], revision) > 0)
			return false;
	return true;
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

/* Reports the mirrors that lack `revision`. The totals go into `result`, or to stdout if NULL. */
static void wait_print(const struct inventory *c, uint64_t revision, json_t *result)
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
	json_t *outcome = json_pack("{s:o, s:o, s:o, s:o, s:o}", "count", ctl_json_u64(c->count),
				    "current_count", ctl_json_u64(reached), "behind", behind,
				    "silent", silent, "unanswered", unanswered);
	if (result)
		json_object_set(result, "mirrors", outcome);
	else
		printf("%zu of %zu mirrors have it\n", reached, c->count);
	json_decref(outcome);
}

int mirror_wait(struct ctl *ctl, const struct awaited_change *p, json_t *result)
{
	const uint64_t revision = p->revision;
	struct watcher_wait watchers = {ctl, p, json_object(), json_object()};
	const int64_t start_ns = clock_mono_ns();
	const int64_t deadline_ns =
		start_ns +
		(ctl->options->timeout_given ? ctl->options->timeout_ns : WAIT_DEFAULT_NS);
	struct client_call call = {.endpoint = p->endpoint};
	struct inventory c = {0};
	bool taken, over;

	fflush(stdout);
	inventory_fetch(ctl, &call, &c);
	for (;;) {
		watcher_wait_ask(&watchers, &c, call.endpoint);
		const int64_t began_ns = clock_mono_ns();
		inventory_done(&c);
		taken = inventory_fetch(ctl, &call, &c);
		json_t *awaited = json_object();
		if (taken)
			wait_list(&c, revision, began_ns - start_ns, awaited);
		over = taken && json_object_size(awaited) == 0;
		if (taken)
			watcher_wait_list(&watchers, &c, began_ns - start_ns, awaited);
		const bool handled = over && json_object_size(awaited) == 0 &&
				     (began_ns - start_ns >= WAIT_MIN_NS ||
				      watcher_wait_knows_all(&watchers, &c));
		wait_show(awaited);
		json_decref(awaited);
		const int64_t now_ns = clock_mono_ns();
		if (handled || now_ns >= deadline_ns || ctl_interrupted() ||
		    (!taken && call.response.error == -EBADMSG))
			break;
		const int64_t pause_ns = MIN((now_ns - start_ns) / PAUSE_SHARE, PAUSE_MAX_NS);
		/* The pause is at least as long as fetching the tables took, so polling a large
		 * fleet does not keep the members busy. */
		ctl_pause(MIN(MAX(pause_ns, now_ns - began_ns), deadline_ns - now_ns) / 1000000);
	}
	progress_line("");
	int status = over && wait_reached_all(&c, revision) ? CTL_DONE : CTL_NO_ANSWER;
	if (taken) {
		const int of_watchers = watcher_wait_print(&watchers, &c, result);
		wait_print(&c, revision, result);
		if (of_watchers != CTL_DONE)
			status = of_watchers;
	} else {
		status = inventory_report_failure(ctl, &call);
	}
	json_decref(watchers.needed);
	json_decref(watchers.answers);
	inventory_done(&c);
	client_call_done(&call);
	return status;
}
