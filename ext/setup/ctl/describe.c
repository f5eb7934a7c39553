/* The lines with which `init`, `join` and `leave` tell the user what they have done. */
#include "base/escape.h"
#include "cmd/tallyctl/tree/import.h"
#include "ext/setup/ctl/setup.h"
#include "cmd/tallyctl/backup/backup.h"

#include <stdarg.h>
#include <stdio.h>

void setup_advise(const struct ctl *ctl, unsigned voters, const char *options)
{
	if (voters != 2)
		return;
	if (option_list_has(options, "handover")) {
		ctl_print_step(ctl, "With handover on both machines, either may reboot.");
	} else {
		ctl_print_step(ctl, "Two machines stop working while either one is down.");
		ctl_print_step(ctl,
			       "To work on one disk during a reboot, repeat init and join with "
			       "-o handover.");
	}
	ctl_print_step(ctl, "A crash needs one command: see tallyctl help two-machines.");
	ctl_print_step(ctl, "With a third machine, any one may fail. A small one can join with "
			    "--witness.");
}

void setup_report_kept_files(struct setup *s)
{
	struct import files;

	ctl_print_step(&s->ctl, "The local files that were there are now in %s.", s->kept);
	/* A comparison with a snapshot of etcd would only list all of its keys. */
	if (s->options.json || setup_in_foreground(s) ||
	    (s->given->from && backup_is_of_etcd(s->given->from)))
		return;
	if (import_open(&s->ctl, s->kept, (struct span){"", 0}, &files) == CTL_DONE) {
		bool differ = import_count_differences(&files) > 0;
		ctl_print_step(&s->ctl, differ ? "The cluster's files differ from them:"
					       : "The cluster's files are the same.");
		if (differ)
			import_print_differences(&s->ctl, &files, s->config.mountpoint);
	}
	import_close(&files);
}

void setup_describe(const struct setup *s, const char *what)
{
	const struct service_conf *c = &s->config;

	ctl_print_step(&s->ctl, "%s %s, at %s. %s%s.", s->who.name, what, s->who.address,
		       c->mountpoint[0] ? "The files are in " : "It is a witness", c->mountpoint);
	setup_describe_service(s);
}

const char *setup_node_state(const struct setup *s)
{
	return s->restarted || s->is_child ? "its node has been restarted" : "its node is running";
}

void setup_describe_service(const struct setup *s)
{
	const struct service_conf *c = &s->config;
	char file[NODE_FILE_BYTES];

	if (s->enabled)
		ctl_print_step(&s->ctl,
			       "The service tallyfs@%s runs the node, as configured in %s.",
			       c->instance, service_conf_path(c, "conf", file));
	else if (!setup_in_foreground(s))
		ctl_print_step(&s->ctl,
			       "No service runs the node: repeat this command after a reboot.");
}
