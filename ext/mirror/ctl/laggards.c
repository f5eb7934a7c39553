/* laggards.c: finds the mirrors and copies that an erasure does not reach at once. */
#include "base/escape.h"
#include "cmd/tallyctl/ext.h"
#include "ext/mirror/inventory/copy_walk.h"
#include "store/command/tree.h"

#include <stdio.h>

/* Returns true if an adopted copy that overlaps `path` may not have installed its newest files. */
static bool copy_is_behind(const struct copy_report *r, struct span path)
{
	const struct span name = span_of_string(r->path);

	return r->kind != COPY_KIND_ON_CHANGE && (tree_has(name, path) || tree_has(path, name)) &&
	       (r->outcome == COPY_REPORT_WAITING || r->outcome == COPY_REPORT_STOPPED ||
		r->outcome >= COPY_REPORT_CONFLICT);
}

/* Adds each running machine that has such a copy, once. */
static void find_copies(const struct inventory *c, struct span path, const struct laggards *out)
{
	const char *named = NULL;
	char why[400];

	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);) {
		if (at.silent || at.machine == named || !copy_is_behind(&at.copy, path))
			continue;
		snprintf(why, sizeof(why),
			 "may keep an old version until its copy %.200s (%s) is in sync: see "
			 "tallyctl status",
			 at.copy.path, copy_report_outcome_name(at.copy.outcome));
		escape_message(why);
		out->add(out->names, at.is_mirror ? "mirror" : "member", named = at.machine, why);
	}
}

void followers_find_laggards(struct ctl *ctl, struct span path, const struct laggards *out)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct inventory c;

	if (!inventory_fetch(ctl, &call, &c) || !out->has_members)
		ctl_message("warning: some machines may be off: see tallyctl status");
	for (const struct fleet_row *row = c.rows; row < c.rows + c.count; row++) {
		const char *name = row->sender.name[0] ? row->sender.name : row->label.name;
		if (row->refused)
			out->add(out->names, "mirror", name,
				 "does not follow, so it keeps its data");
		else if (fleet_row_is_silent(row))
			out->add(out->names, "mirror", name, LAGGARD_IS_OFF);
	}
	find_copies(&c, path, out);
	inventory_done(&c);
	client_call_done(&call);
}
