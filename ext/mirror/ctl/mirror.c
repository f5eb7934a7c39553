/* tallyctl mirror: runs a subcommand. `forget --missing` is special, because it takes no name. */
#include "ext/mirror/ctl/mirror.h"

#include "ext/mirror/ctl/list.h"

#include <string.h>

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

int ctl_mirror(struct ctl *ctl)
{
	const struct ctl_mirror_options *o = &ctl->options->mirror;

	if (strcmp(ctl->args[0], "forget") == 0 && ctl->args_count == 1 && o->missing &&
	    !o->only[0])
		return ctl_mirror_forget(ctl);
	for (size_t i = 0; i < sizeof(subcommands) / sizeof(*subcommands); i++) {
		const struct subcommand *s = &subcommands[i];
		if (strcmp(ctl->args[0], s->name) == 0 && ctl->args_count == 1 + s->arguments &&
		    !o->missing && (s->takes_only || !o->only[0]))
			return s->run(ctl);
	}
	return ctl_usage(ctl->options);
}
