/* The lines with which `init`, `join` and `leave` tell the user what they have done. */
#include "base/escape.h"
#include "cmd/tallyctl/tree/import.h"
#include "ext/setup/ctl/setup.h"
#include "cmd/tallyctl/backup/backup.h"

#include <stdarg.h>
#include <stdio.h>

void setup_print(const struct ctl *ctl, const char *format, ...)
{
	char text[3 * PATH_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	escape_message(text);
	const bool logs = ctl->options->json || ctl->options->setup.foreground;
	fprintf(logs ? stderr : stdout, "%s\n", text);
	/* A later step may fork, and its child must inherit no buffered line. */
	fflush(stdout);
}

void setup_advise(const struct ctl *ctl, unsigned voters, const char *options)
{
	if (voters != 2)
		return;
	if (option_list_has(options, "handover")) {
		setup_print(ctl, "With handover on both machines, either may reboot.");
	} else {
		setup_print(ctl, "Two machines stop working while either one is down.");
		setup_print(ctl, "To work on one disk during a reboot, repeat init and join with "
				 "-o handover.");
	}
	setup_print(ctl, "A crash needs one command: see tallyctl help two-machines.");
	setup_print(ctl, "With a third machine, any one may fail. A small one can join with "
			 "--witness.");
}

void setup_report_kept_files(struct setup *s)
{
	struct import files;

	setup_print(&s->ctl, "The local files that were there are now in %s.", s->kept);
	/* A comparison with a snapshot of etcd would only list all of its keys. */
	if (s->options.json || setup_in_foreground(s) ||
	    (s->given->from && backup_is_of_etcd(s->given->from)))
		return;
	if (import_open(&s->ctl, s->kept, (struct span){"", 0}, &files) == CTL_DONE) {
		bool differ = import_count_differences(&files) > 0;
		setup_print(&s->ctl, differ ? "The cluster's files differ from them:"
					    : "The cluster's files are the same.");
		if (differ)
			import_print_differences(&s->ctl, &files, s->config.mountpoint);
	}
	import_close(&files);
}

void setup_describe(const struct setup *s, const char *what)
{
	const struct service_conf *c = &s->config;

	setup_print(&s->ctl, "%s %s, at %s. %s%s.", s->who.name, what, s->who.address,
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
		setup_print(&s->ctl, "The service tallyfs@%s runs the node, as configured in %s.",
			    c->instance, service_conf_path(c, "conf", file));
	else if (!setup_in_foreground(s))
		setup_print(&s->ctl,
			    "No service runs the node: repeat this command after a reboot.");
}
