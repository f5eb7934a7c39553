/* tallyctl mirror list, and the counts of mirrors in `tallyctl status`. A mirror is "silent" if it
 * has not been heard from recently, "missing" if it is registered but no member lists it, and
 * "refused" if its history differs from the cluster's. */
#include "ext/mirror/ctl/list.h"

#include "base/clock.h"
#include "ext/mirror/inventory/copy_walk.h"
#include "cmd/tallyctl/table.h"

#include <inttypes.h>
#include <stdio.h>

struct mirror_state {
	const char *name;
	enum colour colour;
};

static struct mirror_state list_state(const struct inventory *c, const struct fleet_row *row)
{
	if (roster_is_missing(row))
		return (struct mirror_state){"missing", COLOUR_RED};
	if (fleet_row_is_silent(row))
		return (struct mirror_state){"silent", COLOUR_RED};
	if (row->refused)
		return (struct mirror_state){"refused", COLOUR_RED};
	if (fleet_row_lag(row, c->revision) > 0)
		return (struct mirror_state){"behind", COLOUR_YELLOW};
	/* A mirror lists the worst outcome of its `on-change` commands and copies first. */
	struct reader copies = reader_over(row->copies.data, row->copies.size);
	struct copy_report worst;
	if (copy_report_next(&copies, &worst) && worst.outcome >= COPY_REPORT_DRIFT)
		return (struct mirror_state){copy_report_outcome_name(worst.outcome),
					     COLOUR_YELLOW};
	return (struct mirror_state){"current", COLOUR_GREEN};
}

static void list_print_table(const struct inventory *c)
{
	struct table t = table_begin("NAME LABEL >LAG VERSION >HEARD STATE KEY");

	for (size_t i = 0; i < c->count; i++) {
		const struct fleet_row *row = &c->rows[i];
		const struct mirror_state state = list_state(c, row);
		table_cell(&t, COLOUR_NONE, "%s", row->sender.name[0] ? row->sender.name : "-");
		table_cell(&t, COLOUR_NONE, "%s", row->label.name);
		if (row->refused || roster_is_missing(row))
			table_cell(&t, COLOUR_DIM, "-");
		else
			table_cell(&t, COLOUR_NONE, "%" PRIu64, fleet_row_lag(row, c->revision));
		table_cell(&t, COLOUR_NONE, "%s",
			   row->sender.version[0] ? row->sender.version : "-");
		if (roster_is_missing(row))
			table_cell(&t, COLOUR_DIM, "-");
		else
			table_cell(&t, COLOUR_NONE, "%" PRId64 "s", row->age_ns / NS_PER_S);
		table_cell(&t, state.colour, "%s", state.name);
		table_cell(&t, row->old_key ? COLOUR_YELLOW : COLOUR_NONE,
			   row->old_key ? "old" : "ok");
		table_row(&t);
	}
	table_end(&t);
	fflush(stdout);
	for (struct copy_walk at = {.inventory = c}; copy_walk_next_problem(&at);)
		if (at.is_mirror)
			ctl_message("%s", copy_walk_describe(&at));
}

static json_t *list_row_json(const struct inventory *c, const struct fleet_row *row)
{
	json_t *lag = row->refused || roster_is_missing(row)
			      ? json_null()
			      : ctl_json_u64(fleet_row_lag(row, c->revision));

	json_t *object =
		json_pack("{s:o, s:s, s:s, s:s, s:o, s:o, s:s, s:I, s:i, s:b}", "id",
			  ctl_json_hex(row->sender.id), "name", row->sender.name, "label",
			  row->label.name, "state", list_state(c, row).name, "revision",
			  ctl_json_u64(row->sender.revision), "lag", lag, "version",
			  row->sender.version, "heard_ms", (json_int_t)(row->age_ns / NS_PER_MS),
			  "level", row->level, "old_key", row->old_key);
	copies_add_json(object, c, row->copies);
	return object;
}

static void list_print_json(const struct inventory *c)
{
	ctl_json_list_begin(NULL, NULL);
	for (size_t i = 0; i < c->count; i++)
		ctl_json_list_item(list_row_json(c, &c->rows[i]), i == 0);
	ctl_json_list_end(NULL);
}

int ctl_mirror_list(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct inventory c;
	const int status =
		inventory_fetch(ctl, &call, &c) ? CTL_DONE : inventory_report_failure(ctl, &call);

	if (status == CTL_DONE)
		(ctl->options->json ? list_print_json : list_print_table)(&c);
	fflush(stdout);
	for (unsigned i = 0; i < c.members_count; i++)
		if (!c.members[i].answered)
			ctl_message("the member %s does not answer, so its mirrors may be missing "
				    "from this list",
				    c.members[i].name);
	inventory_done(&c);
	client_call_done(&call);
	return status;
}

/* --- the summary --- */

/* Counts the mirrors by state. *old_keys gets the number that still use an old key. */
static struct fleet_counts summary_count(const struct inventory *c, uint64_t *old_keys)
{
	struct fleet_counts counts = {0};

	*old_keys = 0;
	for (size_t i = 0; i < c->count; i++) {
		const struct fleet_row *row = &c->rows[i];
		fleet_counts_add(&counts, row, c->revision);
		*old_keys += row->old_key;
	}
	return counts;
}

void mirror_summary_print(const struct inventory *c)
{
	uint64_t old_keys;
	const struct fleet_counts n = summary_count(c, &old_keys);
	const char *separator = "; excluding the mirrors of members that did not answer: ";

	if (n.mirrors == 0)
		return;
	printf("\n%s%" PRIu64 " mirror%s: %" PRIu64 " current, %" PRIu64 " behind, %" PRIu64
	       " silent",
	       colour_code(n.behind + n.silent > 0 ? COLOUR_YELLOW : COLOUR_NONE), n.mirrors,
	       n.mirrors == 1 ? "" : "s", n.mirrors - n.behind - n.silent, n.behind, n.silent);
	if (old_keys > 0)
		printf("; %" PRIu64 " with the old key", old_keys);
	for (unsigned i = 0; i < c->members_count; i++) {
		if (c->members[i].answered)
			continue;
		printf("%s%s", separator, c->members[i].name);
		separator = ", ";
	}
	printf("%s\n", colour_code(COLOUR_NONE));
}

void mirror_summary_set(json_t *object, const struct inventory *c)
{
	uint64_t old_keys;
	const struct fleet_counts n = summary_count(c, &old_keys);

	if (n.mirrors == 0)
		return;
	json_t *unanswered = json_array();
	for (unsigned i = 0; i < c->members_count; i++)
		if (!c->members[i].answered)
			json_array_append_new(unanswered,
					      ctl_json_string_or_null(c->members[i].name));
	json_object_set_new(object, "mirrors",
			    json_pack("{s:o, s:o, s:o, s:o, s:o, s:o}", "count",
				      ctl_json_u64(n.mirrors), "current_count",
				      ctl_json_u64(n.mirrors - n.behind - n.silent), "behind_count",
				      ctl_json_u64(n.behind), "silent_count",
				      ctl_json_u64(n.silent), "old_key_count",
				      ctl_json_u64(old_keys), "unanswered", unanswered));
}
