/* Checks that a file for secrets is outside all tallyfs mounts, which would replicate it. The
 * parameter `secret` only describes the content for messages, as in "the key". */
#include "cmd/tallyctl/locate/outside.h"

#include "cmd/tallyctl/locate/path_walk.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int outside_require(const struct ctl_options *o, const char *path, const char *secret)
{
	struct mount_table mounts;
	char real[PATH_MAX];

	mount_table_read(&mounts);
	const int error = path_walk(&mounts, path, o->timeout_ns, LINKS_LIKE_KERNEL, real);
	const struct mount_entry *m = error ? NULL : mount_table_find(&mounts, real);
	const bool inside = m && m->tallyfs;
	mount_table_free(&mounts);
	if (error)
		ctl_message("%.300s: can't check that it is outside the mounts of tallyfs: %s",
			    path, strerror(-error));
	if (inside)
		ctl_message("%.300s is inside a mount of tallyfs, which would expose %s to other "
			    "machines: give a path on a local disk",
			    path, secret);
	return error || inside ? CTL_REFUSED : CTL_DONE;
}

static bool output_is_in_mount(void)
{
	struct mount_table mounts;
	struct stat st;
	bool inside = false;

	if (fstat(STDOUT_FILENO, &st) < 0 || !S_ISREG(st.st_mode))
		return false;
	mount_table_read(&mounts);
	for (size_t i = 0; i < mounts.count; i++)
		inside |= mounts.entries[i].tallyfs && mounts.entries[i].device == st.st_dev;
	mount_table_free(&mounts);
	return inside;
}

int outside_require_output(const char *secret)
{
	if (!output_is_in_mount())
		return CTL_DONE;
	return ctl_refuse("standard output is a file in a mount of tallyfs, which would give %s to "
			  "other machines: redirect it to a local disk",
			  secret);
}

bool outside_refuse_dash(const char *path)
{
	if (strcmp(path, "-") != 0)
		return false;
	ctl_message("-: standard input or output can't be used here: give a path, or ./- for that "
		    "name");
	return true;
}

void outside_warn_of_output(const char *secret)
{
	if (output_is_in_mount())
		ctl_message("warning: the output goes into a mount of tallyfs, so other machines "
			    "and the history get %s",
			    secret);
}
