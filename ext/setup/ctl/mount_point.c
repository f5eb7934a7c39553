/* Makes the empty directory below the mount immutable. A file that a program saved there while
 * nothing is mounted, as during a boot, would reach no other machine, and the mount would hide it.
 * The service script does the same at each start. */
#include "cmd/lib/immutable.h"
#include "ext/setup/ctl/setup.h"

#include <fcntl.h>
#include <unistd.h>

/* Calls `change` for the directory, unless tallyfs is mounted there. Returns its result. */
static bool change_bare_directory(const char *mountpoint, bool (*change)(int fd))
{
	if (!mountpoint[0] || setup_is_in_tallyfs(mountpoint))
		return false;
	const int fd = open(mountpoint, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return false;
	const bool changed = change(fd);
	close(fd);
	return changed;
}

void setup_guard_mountpoint(struct setup *s)
{
	const char *at = s->config.mountpoint;

	/* The operator must remain able to move hidden files away. */
	if (!setup_is_in_tallyfs(at) && setup_dir_has_files(at) == 0)
		s->guarded |= change_bare_directory(at, immutable_set);
}

void setup_release_mountpoint(const char *mountpoint)
{
	change_bare_directory(mountpoint, immutable_clear);
}
