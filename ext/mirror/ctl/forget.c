/* tallyctl mirror forget: tells the members that a mirror is gone permanently. With --missing, it
 * forgets all silent mirrors, which are those that have not been heard from recently. */
#include "base/clock.h"
#include "ext/mirror/inventory/inventory.h"
#include "ext/mirror/ctl/mirror.h"
#include "ext/mirror/ctl/registry.h"

#include <stdio.h>
#include <string.h>

/* Marks a mirror as forgotten by giving its record in the registry an expiry time. Until then, the
 * record hides the mirror's old rows in the members' tables. */
static int forget_row(struct ctl *ctl, const struct fleet_row *row, json_t *names)
{
	struct writer bytes = {0};
	struct registry_record record = roster_record(row, &bytes);

	record.expires_ns = (uint64_t)(clock_wall_ns() + FLEET_FORGET_NS + FLEET_SILENT_NS);
	const int status = ctl_register(ctl, &record, "no such mirror");
	writer_free(&bytes);
	if (status == CTL_DONE)
		json_array_append_new(names, json_string(row->sender.name));
	if (status == CTL_DONE && !ctl->options->json)
		printf("forgot %s (%s)\n", row->sender.name, row->label.name);
	return status;
}

int ctl_mirror_forget(struct ctl *ctl)
{
	const char *name = ctl->args[1]; /* With --missing, `name` is NULL. */
	struct client_call call = {.endpoint = CLIENT_ANY};
	json_t *names = json_array();
	struct inventory c;
	int status =
		inventory_fetch(ctl, &call, &c) ? CTL_DONE : inventory_report_failure(ctl, &call);

	if (c.of_mirror)
		status = ctl_refuse("this machine is a mirror, so it can't forget mirrors: run "
				    "this on a member, or name one with --endpoints");
	for (size_t i = 0; i < c.count && status == CTL_DONE; i++)
		if (name ? strcmp(c.rows[i].sender.name, name) == 0
			 : fleet_row_is_silent(&c.rows[i]))
			status = forget_row(ctl, &c.rows[i], names);
	if (status == CTL_DONE && name && json_array_size(names) == 0)
		status = ctl_refuse("%s: no such mirror: see tallyctl mirror list", name);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_result(json_array_size(names) > 0, "{s:O}", "forgotten", names);
	json_decref(names);
	inventory_done(&c);
	client_call_done(&call);
	return status;
}
