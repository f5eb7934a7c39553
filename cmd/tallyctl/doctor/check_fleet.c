/* Checks the mirrors that the members know. */
#include "cmd/tallyctl/doctor/checks.h"
#include "cmd/tallyctl/mirror/census.h"

#define MIRRORS_NAMED_MAX 10u
/* Mirrors ask again within this time after their upstream has restarted. */
#define RECONNECT_MS 3500

static bool has_missing(const struct census *c)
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
		     silent ? "is missing" : "has another history");
	if (silent)
		findings_remedy(f,
				"run `tallyctl doctor` on %s; if it is gone for good, run "
				"`tallyctl mirror forget %s`",
				name, label_valid(name) ? name : "NAME");
	else
		findings_remedy(f, "run `tallyctl mirror reset` on %s", name);
}

void check_fleet(struct findings *f, struct ctl *ctl)
{
	struct client_call call = {.endpoint = 0};
	unsigned faults = 0;
	struct census c;
	bool taken = census_take(ctl, &call, &c);

	if (taken && has_missing(&c)) {
		ctl_pause(RECONNECT_MS);
		census_done(&c);
		taken = census_take(ctl, &call, &c);
	}
	for (size_t i = 0; taken && i < c.count; i++)
		if ((fleet_row_is_silent(&c.rows[i]) || c.rows[i].refused) &&
		    faults++ < MIRRORS_NAMED_MAX)
			report_mirror(f, &c.rows[i]);
	if (faults > MIRRORS_NAMED_MAX) {
		findings_add(f, FINDING_FAULT, "mirrors", "%u more mirrors do not follow",
			     faults - MIRRORS_NAMED_MAX);
		findings_remedy(f, "`tallyctl mirror list` names them");
	}
	if (!taken)
		findings_skip(f, "mirrors", "the node gives no list of mirrors");
	findings_pass(f, "mirrors", "no mirror is missing");
	census_done(&c);
	client_call_done(&call);
}
