/* The list of the mount options that a new machine takes from the cluster. */
#include "cmd/tallyfs/inherited.h"

#include <stdio.h>
#include <string.h>

/* A joining machine does not inherit options with names, addresses or paths, which are specific to
 * one machine. Nor does it inherit suid and dev, which mount(8) adds. */
static const char *const names[] = {
	"consistency",  "degraded",    "timeout",     "heartbeat",     "election",   "lock_ttl",
	"publish_idle", "max_file",    "quota",       "retain",        "rev_mark",   "inotify",
	"acl",          "noacl",       "allow_other", "noallow_other", "allow_suid", "allow_dev",
	"noexec",       "max_threads", "max_read",    "snapshot_rate"};

void inherited_add(struct inherited *in, const char *name, const char *value)
{
	size_t used = strlen(in->list), left = sizeof(in->list) - used;

	if ((size_t)snprintf(in->list + used, left, "%s%s%s%s", used ? "," : "", name,
			     value ? "=" : "", value ? value : "") >= left)
		in->list[used] = '\0';
}

void inherited_note(struct inherited *in, const char *name, const char *value)
{
	if (value && strcmp(name, "x-mountpoint") == 0)
		snprintf(in->mountpoint, sizeof(in->mountpoint), "%s", value);
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		if (strcmp(name, names[i]) == 0)
			inherited_add(in, name, value);
}
