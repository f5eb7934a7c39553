/* Checks the mirrors (read-only nodes) and the copies (adopted paths and `on-change` commands).
 * Both come from an inventory, the list of their latest reports that a node returns. */
#include "ext/doctor/checks.h"
#include "ext/mirror/inventory/copy_walk.h"
#include "cmd/tallyctl/tree/changes.h"
#include "store/command/tree.h"

#include <inttypes.h>
#include <string.h>

#define MIRRORS_NAMED_MAX 10u
/* Mirrors ask again within this time after their upstream has restarted. */
#define RECONNECT_MS 3500
#define CHANGES_MAX 256

static bool has_missing(const struct inventory *c)
{
	for (size_t i = 0; i < c->count; i++)
		if (roster_is_missing(&c->rows[i]))
			return true;
	return false;
}

static void report_mirror(struct findings *f, const struct fleet_row *row)
{
	const char *name = row->sender.name;
	const bool silent = fleet_row_is_silent(row);

	findings_add(f, FINDING_FAULT, "mirrors", "the mirror %s (%s) %s", name, row->label.name,
		     silent ? "is missing" : "has a history that differs from the cluster's");
	if (silent)
		findings_remedy(f,
				"run `tallyctl doctor` on %s; if it is gone for good, run "
				"`tallyctl mirror forget %s`",
				name, label_valid(name) ? name : "NAME");
	else
		findings_remedy(f, "save any newer files, and run `tallyctl mirror reset` on %s",
				name);
}

/* Returns the only revision that has changed a failed copy's files since they last worked, if
 * its undo reverts nothing else. Otherwise returns 0. */
static uint64_t find_breaking_change(struct ctl *ctl, const struct copy_report *w)
{
	struct changes log = {.path = span_of_string(w->path),
			      .query.since = w->good_revision + 1,
			      .limit = CHANGES_MAX};
	bool is_sole_cause = w->good_revision && changes_fetch(ctl, &log) == CTL_DONE &&
			     log.count > 0 && !log.more;
	const uint64_t revision = is_sole_cause ? log.all[0].revision[NEW] : 0;
	struct changes undo = {.query.question = ASK_UNDO_REVISION, .revision = revision};

	for (uint32_t i = 0; is_sole_cause && i < log.count; i++)
		is_sole_cause = log.all[i].revision[NEW] == revision;
	is_sole_cause =
		is_sole_cause && revision <= w->revision && changes_fetch(ctl, &undo) == CTL_DONE;
	for (uint32_t i = 0; is_sole_cause && i < undo.count; i++)
		is_sole_cause =
			!undo.all[i].aspects || (undo.all[i].revision[OLD] >= w->good_revision &&
						 tree_has(log.path, undo.all[i].key));
	changes_done(&log);
	changes_done(&undo);
	return is_sole_cause ? revision : 0;
}

/* Returns a machine on which the same copy is in sync, or NULL. */
static const char *find_working_machine(const struct copy_walk *failed)
{
	for (struct copy_walk at = {.inventory = failed->inventory}; copy_walk_next(&at);)
		if (!at.silent && at.copy.outcome == COPY_REPORT_OK &&
		    at.copy.kind == failed->copy.kind &&
		    strcmp(at.copy.path, failed->copy.path) == 0)
			return at.machine;
	return NULL;
}

/* Reports a copy's problem. Local edits and differing options are only warnings. */
static void report_copy_problem(struct findings *f, struct ctl *ctl, struct copy_walk *at)
{
	const enum copy_report_outcome outcome = at->copy.outcome;
	const bool can_undo =
		!at->is_mirror && !at->inventory->of_mirror && at->inventory->overview.leader;
	const uint64_t breaking = can_undo ? find_breaking_change(ctl, &at->copy) : 0;
	const char *working = find_working_machine(at);

	findings_add(f, outcome <= COPY_REPORT_DIFFERS ? FINDING_WARNING : FINDING_FAULT, "copies",
		     "%s", copy_walk_describe(at));
	if (breaking)
		findings_remedy(f,
				"correct the files in the mount, or revert the only change since "
				"they last worked, on all machines: `tallyctl undo %" PRIu64 "`",
				breaking);
	else if (at->copy.good_revision && at->copy.good_revision == at->copy.revision)
		findings_remedy(f,
				"no change is known to have caused this, so run `tallyctl doctor` "
				"on that machine");
	else if (outcome == COPY_REPORT_FAILED && working && at->copy.kind == COPY_KIND_ADOPTED)
		findings_remedy(
			f,
			"the same files work on %s, so add what the failing machine lacks, such "
			"as an account, and pull there; or undo the change, which `tallyctl "
			"log` shows",
			working);
	else if (outcome == COPY_REPORT_FAILED)
		findings_remedy(f, "correct the files in the mount, or undo the bad change, which "
				   "may be an earlier one; see `tallyctl log`");
	else if (outcome == COPY_REPORT_MISSING)
		findings_remedy(f, "on that machine, repeat `tallyctl join`, or unadopt the path");
	else if (outcome == COPY_REPORT_DIFFERS)
		findings_remedy(f, "on that machine, adopt the copy again to take the cluster's "
				   "options; --local keeps its own, and --all shares them");
	else if (outcome == COPY_REPORT_STOPPED)
		findings_remedy(f, "on that machine, start %s",
				at->copy.kind == COPY_KIND_ON_CHANGE ? "the on-change command"
								     : "the service of the copy");
	else
		findings_remedy(
			f,
			"on that machine, `tallyctl diff` shows the edits; given their path, pull "
			"--force discards them, and on a member, publish%s sends them",
			outcome == COPY_REPORT_CONFLICT ? " --force" : "");
}

void check_copy_reports(struct findings *f, struct ctl *ctl)
{
	struct client_call call = {.endpoint = 0};
	unsigned reported[COPY_REPORT_FAILED + 1] = {0};
	struct inventory c;

	if (!inventory_fetch(ctl, &call, &c))
		findings_skip(f, "copies", "the node did not return the machines' reports");
	for (struct copy_walk at = {.inventory = &c}; copy_walk_next_problem(&at);)
		if (reported[at.copy.outcome]++ < COPIES_NAMED_MAX)
			report_copy_problem(f, ctl, &at);
		else if (reported[at.copy.outcome] == COPIES_NAMED_MAX + 1)
			findings_add(f, FINDING_SKIPPED, "copies",
				     "more are in the state '%s': see `tallyctl mirror list`",
				     copy_report_outcome_name(at.copy.outcome));
	if (copy_walk_next(&(struct copy_walk){.inventory = &c}))
		findings_pass(f, "copies", "no machine reports a problem");
	inventory_done(&c);
	client_call_done(&call);
}

void check_fleet(struct findings *f, struct ctl *ctl)
{
	struct client_call call = {.endpoint = 0};
	unsigned faults = 0;
	struct inventory c;
	bool fetched = inventory_fetch(ctl, &call, &c);

	/* After a node restart, mirrors look missing until they reconnect, so ask again. */
	if (fetched && has_missing(&c)) {
		ctl_pause(RECONNECT_MS);
		inventory_done(&c);
		fetched = inventory_fetch(ctl, &call, &c);
	}
	for (size_t i = 0; fetched && i < c.count; i++)
		if ((fleet_row_is_silent(&c.rows[i]) || c.rows[i].refused) &&
		    faults++ < MIRRORS_NAMED_MAX)
			report_mirror(f, &c.rows[i]);
	if (faults > MIRRORS_NAMED_MAX) {
		findings_add(f, FINDING_FAULT, "mirrors",
			     "%u more mirrors are not following the cluster",
			     faults - MIRRORS_NAMED_MAX);
		findings_remedy(f, "`tallyctl mirror list` names them");
	}
	if (!fetched)
		findings_skip(f, "mirrors", "the node did not return a list of mirrors");
	findings_pass(f, "mirrors", "no mirror is missing");
	inventory_done(&c);
	client_call_done(&call);
}
