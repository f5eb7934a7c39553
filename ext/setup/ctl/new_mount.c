/* new_mount.c: predicts from the options what ext/keep_mount/keep.c will decide. */
#include "ext/setup/ctl/new_mount.h"

#include "cmd/lib/option_list.h"
#include "cmd/tallyctl/question.h"

#include <libmount.h>
#include <string.h>

/* The kernel has got these at the mount, or its caches depend on them. `acl`, `allow_other` and
 * `rw` are the defaults, so only their opposites count. */
static const char *const fixed_options[] = {
	"inotify",  "rev_mark", "noacl",     "noallow_other", "allow_suid",  "allow_dev", "fsname",
	"max_read", "context",  "fscontext", "defcontext",    "rootcontext", NULL};

static bool differs(const char *before, const char *after, const char *name)
{
	char old[PATH_MAX] = "", new[PATH_MAX] = "";

	return option_list_get(before, name, old) != option_list_get(after, name, new) ||
	       strcmp(old, new) != 0;
}

/* Returns the flags of mount(2) that options such as `ro` and `noexec` set. */
static unsigned long mount_flags(const char *options)
{
	unsigned long flags = 0;

	mnt_optstr_get_flags(options, &flags, mnt_get_builtin_optmap(MNT_LINUX_MAP));
	return flags;
}

static bool keeps_mount(const char *options)
{
	char value[PATH_MAX];

	return option_list_get(options, "keep_mount", value) && strpbrk(value, "123456789");
}

int new_mount_confirm(const struct ctl *ctl, const char *mountpoint, const char *before,
		      const char *after)
{
	const char *const *name = fixed_options;

	while (*name && !differs(before, after, *name))
		name++;
	const char *cause = *name                                       ? *name
			    : mount_flags(before) != mount_flags(after) ? "a mount flag"
			    : !keeps_mount(before) || !keeps_mount(after)
				    ? "a node without keep_mount="
				    : NULL;
	if (!cause)
		return CTL_DONE;
	ctl_message("changing %s needs a new mount on %s: programs that use it lose their open "
		    "files and locks, so restart them afterwards",
		    cause, mountpoint);
	return question_ask(ctl, "Replace the mount?");
}
