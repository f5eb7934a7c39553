/* tallyctl mirror: runs a subcommand. `forget --missing` is special, because it takes no name. */
#include "ext/mirror/ctl/mirror.h"

#include "cmd/tallyctl/command.h"
#include "ext/mirror/ctl/list.h"

#include <string.h>

static bool forgets_missing; /* True after `mirror forget --missing`. */

static const struct subcommand {
	const char *name;
	int arguments;   /* The number of arguments after the name. */
	bool takes_only; /* True if it takes --only. */
	int (*run)(struct ctl *ctl);
} subcommands[] = {
	{.name = "key", .arguments = 1, .takes_only = true, .run = ctl_mirror_key},
	{.name = "list", .run = ctl_mirror_list},
	{.name = "revoke", .arguments = 1, .run = ctl_mirror_revoke},
	{.name = "forget", .arguments = 1, .run = ctl_mirror_forget},
	{.name = "reset", .run = ctl_mirror_reset},
};

static int ctl_mirror(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;

	if (strcmp(ctl->args[0], "forget") == 0 && ctl->args_count == 1 && forgets_missing &&
	    !o->only[0])
		return ctl_mirror_forget(ctl);
	for (size_t i = 0; i < sizeof(subcommands) / sizeof(*subcommands); i++) {
		const struct subcommand *s = &subcommands[i];
		if (strcmp(ctl->args[0], s->name) == 0 && ctl->args_count == 1 + s->arguments &&
		    !forgets_missing && (s->takes_only || !o->only[0]))
			return s->run(ctl);
	}
	return ctl_usage(ctl->options);
}

static const struct ctl_option mirror_options[] = {
	{"only", "PATH", "limit the key to this file or directory; may be repeated",
	 FIELD_AS(only, only), .action = "key"},
	{"missing", NULL, "forget all mirrors that are silent or missing", OWN(forgets_missing),
	 .action = "forget"},
	{0},
};
const struct ctl_command mirror_command = {
	.name = "mirror",
	.arguments = "key LABEL | list | revoke LABEL | forget [NAME] | reset",
	.arguments_min = 1,
	.arguments_max = 2,
	.options = mirror_options,
	.run = ctl_mirror,
	.summary = "manage mirrors, which are read-only machines",
	.help = "key     prints the key for mirrors with this label, to use as their secret=.\n"
		"list    shows each mirror's label, lag in revisions, version and last contact.\n"
		"revoke  invalidates the keys and tokens of a label and of the labels below it.\n"
		"forget  removes a mirror that is permanently gone from the list.\n"
		"reset   makes this mirror accept a restored, recovered or wiped cluster.\n",
	.example = "  tallyctl mirror key web --only nginx --only tls/web\n",
};
