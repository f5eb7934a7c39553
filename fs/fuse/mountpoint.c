/* mountpoint.c: checks a mount point before mounting, detaches dead mounts, and remounts. A mount
 * is "dead" if its daemon is gone. A "pin" is an O_PATH descriptor that stays with one mount. */
#include "fs/fuse/mountpoint.h"

#include "base/alloc.h"
#include "base/error.h"

#include <errno.h>
#include <fcntl.h>
#include <libmount.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define PROBE_TIMEOUT_MS 5000

extern char **environ;

/* Works like realpath(3), but also for a dead FUSE mount. In that case it resolves the parent
 * directory and appends the last name. */
static int resolve_mountpoint(const char *path, char *real)
{
	char copy[PATH_MAX], parent[PATH_MAX];

	if (realpath(path, real))
		return 0;
	if (errno != ENOTCONN || strlen(path) >= sizeof(copy))
		return -errno;
	snprintf(copy, sizeof(copy), "%s", path);
	for (size_t size = strlen(copy); size > 1 && copy[size - 1] == '/'; size--)
		copy[size - 1] = '\0';
	char *slash = strrchr(copy, '/');
	const char *name = slash ? slash + 1 : copy;
	const char *folder = !slash ? "." : slash == copy ? "/" : copy;
	if (slash && slash != copy)
		*slash = '\0';
	if (!realpath(folder, parent))
		return -errno;
	int size = snprintf(real, PATH_MAX, "%s/%s", strcmp(parent, "/") == 0 ? "" : parent, name);
	return size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* Unmounts through fusermount3, which lets unprivileged users remove their own mounts. */
static void unmount_by_helper(const char *real)
{
	char program[] = "fusermount3", unmount[] = "-u", lazy[] = "-z", quiet[] = "-q",
	     end[] = "--", target[PATH_MAX];
	char *arguments[] = {program, unmount, lazy, quiet, end, target, NULL};
	pid_t child;
	int status;

	snprintf(target, sizeof(target), "%s", real);
	if (posix_spawnp(&child, program, NULL, NULL, arguments, environ) == 0)
		waitpid(child, &status, 0);
}

/* A reference to the topmost mount on a path. A check and the unmount after it both go through it.
 * So no symlink, and no new mount at that path, can come between the two. */
struct pin {
	int fd;
	/* A path that leads to the mount for as long as `fd` is open. Without /proc, this is the
	 * path of the mount point. */
	char path[PATH_MAX];
};

/* Pins the mount at the canonical path `real`. Fails if that is missing, or now has a symlink. */
static bool pin_take(struct pin *p, const char *real)
{
	char reached[PATH_MAX] = "";

	p->fd = open(real, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	if (p->fd < 0)
		return false;
	snprintf(p->path, sizeof(p->path), "/proc/self/fd/%d", p->fd);
	if (readlink(p->path, reached, sizeof(reached) - 1) < 0) /* No /proc: use the plain path. */
		snprintf(p->path, sizeof(p->path), "%s", real);
	else if (strcmp(reached, real) != 0)
		return false;
	return true;
}

static void pin_release(struct pin *p)
{
	if (p->fd >= 0)
		close(p->fd);
}

/* Detaches the mount lazily, even if it is in use. */
static void pin_unmount(const struct pin *p, const char *real)
{
	if (umount2(p->path, MNT_DETACH) != 0 && errno == EPERM)
		unmount_by_helper(real);
}

/* The properties of a mount, from the kernel's mount table. */
struct mounted {
	dev_t device;
	bool fuse;
	bool tallyfs;
	char source[PATH_MAX];
};

/* Finds the newest mount on the path `real`, or of `device` if `real` is NULL. Paths are compared
 * as strings. The mnt_table_find functions may canonicalize them, which hangs on a stuck mount. */
static bool find_mounted(const char *real, dev_t device, struct mounted *out)
{
	struct libmnt_table *table = mnt_new_table_from_file("/proc/self/mountinfo");
	struct libmnt_iter *iter = mnt_new_iter(MNT_ITER_BACKWARD);
	struct libmnt_fs *entry = NULL;
	bool found = false;

	alloc_check(iter);
	while (table && !found && mnt_table_next_fs(table, iter, &entry) == 0) {
		const char *target = mnt_fs_get_target(entry);

		found = real ? target && strcmp(target, real) == 0
			     : mnt_fs_get_devno(entry) == device;
	}
	if (found) {
		const char *type = mnt_fs_get_fstype(entry), *source = mnt_fs_get_source(entry);

		out->device = mnt_fs_get_devno(entry);
		out->fuse = type && strncmp(type, "fuse", 4) == 0 &&
			    (type[4] == '\0' || type[4] == '.');
		out->tallyfs = type && strcmp(type, "fuse.tallyfs") == 0;
		snprintf(out->source, sizeof(out->source), "%s", source ? source : "");
	}
	mnt_free_iter(iter);
	mnt_unref_table(table);
	return found;
}

bool mountpoint_device(const char *real, dev_t *device)
{
	struct mounted m;

	if (!find_mounted(real, 0, &m))
		return false;
	*device = m.device;
	return true;
}

static bool mountpoint_is(const char *real, dev_t device, const char *source)
{
	struct mounted m;

	return find_mounted(real, device, &m) && m.tallyfs && m.device == device &&
	       strcmp(m.source, source) == 0;
}

bool mountpoint_shows(dev_t device, const char *source)
{
	return mountpoint_is(NULL, device, source);
}

/* Detaches from `real` the tallyfs with this `device` and `source` (any mount if `device` is 0). */
void mountpoint_detach(const char *real, dev_t device, const char *source)
{
	struct pin pin;

	if (pin_take(&pin, real) && (!device || mountpoint_is(real, device, source)))
		pin_unmount(&pin, real);
	pin_release(&pin);
}

/* Refuses to mount if a FUSE request timeout is set by sysctl. Linux would abort the mount when one
 * request exceeds it. Waits for locks and for @watch events have no time limit. */
static int refuse_request_timeout(struct error *why)
{
	static const char *const names[] = {"default_request_timeout", "max_request_timeout"};
	char path[64];
	unsigned seconds = 0;

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
		snprintf(path, sizeof(path), "/proc/sys/fs/fuse/%s", names[i]);
		FILE *f = fopen(path, "re");
		bool set = f && fscanf(f, "%u", &seconds) == 1 && seconds > 0;
		if (f)
			fclose(f);
		if (set)
			return error_fail(
				why, -EINVAL,
				"fs.fuse.%s is %u: Linux would abort this mount once a program "
				"waits %u s for a lock; run sysctl fs.fuse.%s=0 first",
				names[i], seconds, seconds, names[i]);
	}
	return 0;
}

enum state { ALIVE, DEAD, SILENT };

/* Probes whether a daemon answers for the mount at `path`. Being connected is not enough, because a
 * killed daemon stays connected until its memory is freed. The probe is statfs(2), which uses
 * neither a cache nor the cluster. It runs in a child process, because it may block for ever. */
static enum state probe_mount(const char *path)
{
	struct statfs st;
	int status = 0;
	pid_t child = fork();

	if (child == 0)
		_exit(statfs(path, &st) != 0 && (errno == ENOTCONN || errno == ECONNABORTED)
			      ? DEAD
			      : ALIVE);
	struct pollfd ended = {.fd = child > 0 ? pidfd_open(child, 0) : -1, .events = POLLIN};
	bool silent = ended.fd >= 0 && poll(&ended, 1, PROBE_TIMEOUT_MS) == 0;
	if (ended.fd >= 0)
		close(ended.fd);
	/* Kill a hung child, but don't wait for it: once a daemon has read its STATFS request, it
	 * can't exit until that daemon replies. */
	if (silent)
		kill(child, SIGKILL);
	else if (child > 0)
		waitpid(child, &status, 0);
	return silent ? SILENT : WIFEXITED(status) && WEXITSTATUS(status) == DEAD ? DEAD : ALIVE;
}

void mountpoint_detach_dead(const char *real)
{
	struct pin pin;

	if (pin_take(&pin, real) && probe_mount(pin.path) == DEAD)
		pin_unmount(&pin, real);
	pin_release(&pin);
}

int mountpoint_check(const char *path, char *real, struct error *why)
{
	struct mounted below;
	struct stat st;

	/* Dead mounts can be stacked, so several may have to be detached. */
	enum state state = probe_mount(path);
	for (int round = 0; round < 8 && state == DEAD && resolve_mountpoint(path, real) == 0;
	     round++) {
		mountpoint_detach_dead(real);
		state = probe_mount(path);
	}
	if (state == SILENT)
		return error_fail(why, -ETIMEDOUT,
				  "the mount on %s does not respond: resume or kill the process "
				  "that serves it, or run umount -f on it",
				  path);
	if (stat(path, &st) != 0) {
		int error = errno;
		error_set(why, "mount point %s: %s", path, strerror(error));
		return -error;
	}
	if (!S_ISDIR(st.st_mode))
		return error_fail(why, -ENOTDIR, "mount point %s is not a directory", path);
	int error = resolve_mountpoint(path, real);
	if (error)
		return error_fail(why, error, "mount point %s: %s", path, strerror(-error));
	/* A container's volume is a mount point too, so other file systems may be underneath. */
	if (strcmp(real, "/") == 0 || (find_mounted(real, 0, &below) && below.fuse))
		return error_fail(why, -EBUSY, "%s is already a mount point", path);
	return refuse_request_timeout(why);
}

/* Returns the mount(2) flags that a list of options sets. Later options override earlier ones. */
static unsigned long flags_of(const char *words)
{
	unsigned long flags = 0;

	mnt_optstr_get_flags(words ? words : "", &flags, mnt_get_builtin_optmap(MNT_LINUX_MAP));
	return flags;
}

int mountpoint_restrict_symlinks(const struct fs_config *c, struct error *why)
{
	unsigned long flags = flags_of(c->mount_options) | (c->read_only ? MS_RDONLY : 0);

	if (!(flags & MS_NOSYMFOLLOW) ||
	    mount(NULL, c->mountpoint, NULL, MS_REMOUNT | MS_BIND | flags, NULL) == 0)
		return 0;
	return error_fail(why, -errno, "cannot mount %s with nosymfollow, which needs root: %s",
			  c->mountpoint, strerror(errno));
}

int mountpoint_remount(const char *path, bool read_only, const char *words, struct error *why)
{
	char real[PATH_MAX];
	struct mounted m;
	int error = resolve_mountpoint(path, real);

	if (!error && (!find_mounted(real, 0, &m) || !m.tallyfs))
		error = -EINVAL;
	if (!error && mount(NULL, real, NULL,
			    MS_REMOUNT | (read_only ? MS_RDONLY : 0) | flags_of(words), NULL) != 0)
		error = -errno;
	if (error)
		error_set(why, "cannot remount %s: %s", path,
			  error == -EINVAL ? "no tallyfs is mounted there" : strerror(-error));
	return error;
}
