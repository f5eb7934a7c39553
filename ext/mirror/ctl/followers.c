/* followers.c: the part of `tallyctl status` that is about copies and mirrors. */
#include "base/alloc.h"
#include "cmd/tallyctl/ext.h"
#include "ext/mirror/ctl/list.h"
#include "ext/mirror/inventory/copy_walk.h"
#include "ext/mirror/inventory/fresh_reports.h"

#include <stdio.h>
#include <stdlib.h>

void followers_refresh(struct ctl *ctl, int endpoint, struct overview *v)
{
	fresh_reports_await(ctl, endpoint, v);
}

bool followers_have_problem(const struct overview_member *m)
{
	return copy_reports_count_problems(copy_reports_span(&m->report.copies)) > 0;
}

/* Writes one sentence if a copy or a mirror serves wrong files. */
static void find_problem(const struct inventory *c, char *text, size_t size)
{
	for (size_t i = 0; i < c->count; i++) {
		const struct fleet_row *row = &c->rows[i];
		if (!row->refused || fleet_row_is_silent(row))
			continue;
		snprintf(text, size,
			 "Degraded: the mirror %s has another history; save any newer files from "
			 "it, "
			 "and run `tallyctl mirror reset` there.",
			 row->sender.name);
		return;
	}
	if (copy_walk_next_problem(&(struct copy_walk){.inventory = c}))
		snprintf(text, size, "Degraded: a copy has a problem.");
}

/* A copy that is still updating is not in sync. */
static size_t count_in_sync(const struct inventory *c)
{
	json_t *synced = json_object();

	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);)
		if (at.copy.kind != COPY_KIND_ON_CHANGE)
			json_object_set_new_nocheck(synced, at.copy.path, json_true());
	for (struct copy_walk at = {.inventory = c}; copy_walk_next(&at);)
		if (!at.silent && at.copy.outcome != COPY_REPORT_OK)
			json_object_del(synced, at.copy.path);
	const size_t count = json_object_size(synced);
	json_decref(synced);
	return count;
}

void followers_fetch(struct ctl *ctl, struct client_call *call, const struct overview *v,
		     struct followers *out)
{
	struct inventory *c = xcalloc(1, sizeof(*c));

	if (!inventory_fetch(ctl, call, c))
		inventory_done(c); /* Empties the list: the status is printed without it. */
	client_call_done(call);
	*out = (struct followers){.of_mirror = c->of_mirror, .serial = *ctl, .inventory = c};
	/* The history is read without a quorum, but only from a node that has caught up. */
	out->serial.serial = true;
	out->serial.serial_endpoint = call->endpoint;
	if (c->revision && overview_self(v)->report.complete)
		c->ctl = out->history = &out->serial;
	c->changes = json_object();
	find_problem(c, out->problem, sizeof(out->problem));
	out->copies_in_sync = count_in_sync(c);
}

void followers_print(const struct followers *f, enum followers_part part)
{
	if (part == FOLLOWERS_COPIES)
		copies_print(f->inventory, f->serial.options);
	else
		mirror_summary_print(f->inventory);
}

void followers_add_json(const struct followers *f, const struct overview *v, json_t *object)
{
	for (unsigned i = 0; i < v->count; i++)
		copies_add_json(json_array_get(json_object_get(object, "members"), i), f->inventory,
				copy_reports_span(&v->members[i].report.copies));
	mirror_summary_set(object, f->inventory);
}

int followers_print_mirror(struct ctl *ctl, struct client_call *call, const struct followers *f,
			   json_t *object)
{
	return mirror_status_print(ctl, call, f->inventory, object);
}

void followers_done(struct followers *f)
{
	inventory_done(f->inventory);
	free(f->inventory);
}
