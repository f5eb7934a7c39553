/* tallyctl renumber: tells a stopped node the new addresses of the members. */
#include "base/error.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/lib/pidfile.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "store/node/recovery/renumber.h"

#include <errno.h>
#include <stdio.h>

static void print_new_addresses(const struct ctl *ctl, const struct store_config *list)
{
	json_t *object = ctl->options->json ? json_object() : NULL;

	for (uint32_t i = 0; i < list->members_count; i++) {
		const struct store_member *m = &list->members[i];
		if (object)
			json_object_set_new(object, m->name, json_string(m->address));
		else
			printf("%s %s\n", m->name, m->address);
	}
	if (object)
		ctl_json_print_line(object);
}

int ctl_renumber(struct ctl *ctl)
{
	const char *data = ctl->args[0];
	struct store_config list = {0};
	struct error why;
	int rc, tries = 0;

	if (mirror_owns_data(data)) {
		ctl_message("%s belongs to a mirror, which knows the members only from its mirror= "
			    "option: change that option, and restart it",
			    data);
		return CTL_REFUSED;
	}
	if (cluster_option_parse(ctl->args[1], &list, &why)) {
		ctl_message("renumber: the member list is not a valid value for %s", why.text);
		return CTL_USAGE;
	}
	do
		rc = store_renumber(data, list.members, list.members_count, &why);
	while (rc == -EBUSY && pidfile_wait_for_exit(&tries));
	if (rc == -EBUSY)
		pidfile_describe_owner(data, &why);
	if (rc < 0) {
		ctl_message("%s", why.text);
		return CTL_REFUSED;
	}
	print_new_addresses(ctl, &list);
	return CTL_DONE;
}
