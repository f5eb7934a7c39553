/* tallyctl status on a mirror: shows the mirror itself, since it does not know the members. */
#include "ext/mirror/inventory/copy_walk.h"
#include "ext/mirror/ctl/list.h"
#include "cmd/tallyctl/table.h"

#include <stdio.h>
#include <stdlib.h>

static const char *field_text(const json_t *status, const char *name)
{
	const char *text = json_string_value(json_object_get(status, name));

	return text ? text : "-";
}

/* Prints this mirror's row and any health problem, then the copies and the mirrors it feeds. */
static void mirror_status_table(const json_t *status, const struct inventory *below,
				const struct ctl_options *o)
{
	struct table t = table_begin("NAME ROLE LABEL UPSTREAM >REVISION >CURRENT VERSION");
	struct table notes = table_begin(NULL);
	const bool has_copy = strtoull(field_text(status, "cluster_id"), NULL, 16) != 0;

	t.aligned = true;
	table_cell(&t, COLOUR_NONE, "%s", field_text(status, "name"));
	table_cell(&t, COLOUR_NONE, "mirror");
	table_cell(&t, COLOUR_NONE, "%s", field_text(status, "label"));
	table_cell(&t, COLOUR_NONE, "%s", field_text(status, "upstream"));
	table_cell(&t, COLOUR_NONE, "%" JSON_INTEGER_FORMAT,
		   json_integer_value(json_object_get(status, "revision")));
	if (has_copy)
		table_cell(&t, COLOUR_NONE, "%.1fs",
			   json_number_value(json_object_get(status, "seconds_since_current")));
	else
		table_cell(&t, COLOUR_NONE, "never");
	table_cell(&t, COLOUR_NONE, "%s", field_text(status, "version"));
	table_row(&t);
	table_end(&t);
	if (health_from_name(field_text(status, "health_code")) != HEALTH_OK) {
		putchar('\n');
		table_cell(&notes, COLOUR_YELLOW, "%s: %s", field_text(status, "name"),
			   field_text(status, "health"));
		table_row(&notes);
	}
	table_end(&notes);
	copies_print(below, o);
	mirror_summary_print(below);
}

/* Returns the status as JSON. It has a member's fields too, so one program can read both. */
static json_t *mirror_status_json(const json_t *status, const struct inventory *below)
{
	static const char *const names[] = {"id",          "name",     "label",
					    "paths",       "upstream", "health",
					    "health_code", "revision", "version"};
	const double seconds = json_number_value(json_object_get(status, "seconds_since_current"));
	json_t *mirror = json_object();

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		json_object_set(mirror, names[i], json_object_get(status, names[i]));
	json_object_set_new(mirror, "since_current_ms", json_integer((json_int_t)(seconds * 1000)));
	copies_add_json(mirror, below,
			copy_reports_span(&below->overview.members[0].report.copies));
	json_t *object = json_pack(
		"{s:s, s:s, s:n, s:[], s:o}", "cluster_id", field_text(status, "cluster_id"),
		"node", field_text(status, "name"), "leader", "members", "mirror", mirror);
	mirror_summary_set(object, below);
	return object;
}

int mirror_status_print(struct ctl *ctl, struct client_call *call, const struct inventory *below,
			json_t *object)
{
	const int result = ctl_call(ctl, call, &(struct rpc_request){.type = REQUEST_STATUS});

	if (result != CTL_DONE)
		return result;
	json_t *status = ctl_status_json(call->response.text);
	const enum health_code code = ctl_status_health(call->response.text, "health");
	json_object_set_new(status, "health_code", json_string(health_name(code)));
	if (ctl->options->json)
		json_object_update_new(object, mirror_status_json(status, below));
	else
		mirror_status_table(status, below, ctl->options);
	json_decref(status);
	return CTL_DONE;
}
