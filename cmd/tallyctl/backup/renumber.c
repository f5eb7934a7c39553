/* tallyctl renumber: tells a stopped node the new addresses of the members. */
#include "base/error.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/lib/pidfile.h"
#include "cmd/tallyctl/backup/backup.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "store/recovery/renumber.h"

#include <errno.h>
#include <stdio.h>

static void print_new_addresses(const struct ctl *ctl, const struct store_config *list)
{
	json_t *members = ctl->options->json ? json_array() : NULL;

	for (uint32_t i = 0; i < list->members_count; i++) {
		const struct store_member *m = &list->members[i];
		if (members)
			json_array_append_new(members, json_pack("{s:s, s:s}", "name", m->name,
								 "address", m->address));
		else
			printf("%s %s\n", m->name, m->address);
	}
	if (members)
		ctl_json_changed("{s:o}", "members", members);
}

static int ctl_renumber(struct ctl *ctl)
{
	const char *data = ctl->args[0];
	struct store_config list = {0};
	struct error why;
	int rc, tries = 0;

	if (mirror_owns_data(data))
		return ctl_refuse("%s belongs to a mirror, which knows the members only from its "
				  "mirror= option: change that option, and restart it",
				  data);
	if (cluster_option_parse(ctl->args[1], &list, &why))
		return ctl_misuse("renumber: the member list is not a valid value for %s",
				  why.text);
	do
		rc = store_renumber(data, list.members, list.members_count, &why);
	while (rc == -EBUSY && pidfile_wait_for_exit(&tries));
	if (rc == -EBUSY)
		pidfile_describe_owner(data, &why);
	if (rc < 0)
		return ctl_refuse("%s", why.text);
	print_new_addresses(ctl, &list);
	return CTL_DONE;
}

const struct ctl_command renumber_command = {
	.name = "renumber",
	.arguments = "DATA NAME=HOST[:PORT]/...",
	.arguments_min = 2,
	.arguments_max = 2,
	.begin = backup_begin_on_data,
	.run = ctl_renumber,
	.offline = true,
	.summary = "give a stopped node the new addresses of all members",
	.help = "Use this when a majority of the machines change their addresses at the same\n"
		"time. Stop the nodes, run renumber with the same list on every machine, and\n"
		"start them again. No data is lost.\n",
	.example = "  tallyctl renumber /var/lib/tallyfs n1=10.1.0.1/n2=10.1.0.2/n3=10.1.0.3\n",
};
