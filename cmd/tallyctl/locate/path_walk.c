/* Resolves a path one component at a time, as path_resolution(7) describes. */
#include "cmd/tallyctl/locate/path_walk.h"

#include "base/clock.h"
#include "base/path_trust.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define LINKS_MAX 40
#define DELETED " (deleted)"

struct walk {
	const struct mount_table *mounts;
	int64_t deadline_ns;
	char done[PATH_MAX]; /* The resolved part. It is empty for the root directory. */
	char rest[PATH_MAX];
	const char *next; /* The first unresolved byte in `rest`. */
	unsigned links;
	enum path_links follow;
};

/* The result of readlink(2) or getxattr(2). It fits into one atomic write to a pipe. */
struct link {
	int error;
	uid_t owner;
	char target[PIPE_BUF - sizeof(int) - sizeof(uid_t)];
};

/* Writes the last path that the kernel knew for a working directory that has lost its name. Returns
 * false unless that path is in a tallyfs mount. */
static bool former_directory(const struct mount_table *mounts, char out[PATH_MAX])
{
	ssize_t size = readlink("/proc/self/cwd", out, PATH_MAX) - (ssize_t)strlen(DELETED);

	if (size <= 0 || memcmp(out + size, DELETED, strlen(DELETED)) != 0)
		return false;
	out[size] = '\0';
	const struct mount_entry *m = mount_table_find(mounts, out);
	return m && m->tallyfs;
}

bool path_working_directory(const struct mount_table *mounts, char out[PATH_MAX])
{
	const char *shell = getenv("PWD");

	if (getcwd(out, PATH_MAX) || former_directory(mounts, out))
		return true;
	return shell && shell[0] == '/' && snprintf(out, PATH_MAX, "%s", shell) < PATH_MAX;
}

/* Reads a symlink's target and owner through one descriptor, because a user may replace the link.
 * The first readlink avoids opening other files, which would ask a mount for their attributes. */
static void link_read(const char *path, struct link *out)
{
	struct stat st = {0};
	char first;
	int fd = readlink(path, &first, 1) < 0 ? -1 : open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);

	*out = (struct link){0};
	ssize_t size = fd < 0 || fstat(fd, &st) != 0
			       ? -1
			       : readlinkat(fd, "", out->target, sizeof(out->target));
	if (size < 0 || size == sizeof(out->target))
		out->error = size < 0 ? -errno : -ENAMETOOLONG;
	out->owner = st.st_uid;
	if (fd >= 0)
		close(fd);
}

/* Reads the key that a directory in a tallyfs mount has now. */
static void key_read(const char *path, struct link *out)
{
	*out = (struct link){0};
	if (getxattr(path, "user.tallyfs.path", out->target, sizeof(out->target) - 1) < 0)
		out->error = -errno;
}

/* Calls `reader` in a child process, because a hung FUSE mount can block its caller even after
 * SIGKILL. The child closes the other descriptors, so that it can't keep a shell's pipe open. */
static void read_until(void (*reader)(const char *, struct link *), const char *path,
		       int64_t deadline_ns, struct link *out)
{
	int ends[2];
	pid_t child;

	if (pipe2(ends, O_CLOEXEC) != 0 || (child = fork()) < 0) {
		reader(path, out);
		return;
	}
	if (child == 0) {
		dup2(ends[1], 0); /* Keep only the pipe, as descriptor 0. */
		closefrom(1);
		reader(path, out);
		_exit(write(0, out, sizeof(*out)) < 0);
	}
	close(ends[1]);
	int64_t left_ms = (deadline_ns - clock_mono_ns()) / NS_PER_MS;
	struct pollfd answer = {.fd = ends[0], .events = POLLIN};
	if (poll(&answer, 1, left_ms > 0 ? (int)left_ms : 0) == 1 &&
	    read(ends[0], out, sizeof(*out)) == sizeof(*out)) {
		waitpid(child, NULL, 0);
	} else {
		kill(child, SIGKILL);
		out->error = -ETIMEDOUT;
	}
	close(ends[0]);
}

/* Replaces the last resolved component, a symlink, with its target. */
static int walk_follow(struct walk *w, const char *target)
{
	char rest[PATH_MAX];

	if (++w->links > LINKS_MAX)
		return -ELOOP;
	if (snprintf(rest, sizeof(rest), "%s%s", target, w->next) >= (int)sizeof(rest))
		return -ENAMETOOLONG;
	w->next = memcpy(w->rest, rest, sizeof(rest));
	/* An absolute target restarts at the root, and a relative one at the link's directory. */
	*(target[0] == '/' ? w->done : strrchr(w->done, '/')) = '\0';
	return 0;
}

/* Returns true if fs.protected_symlinks forbids following the link at w->done. Such a link belongs
 * to another user, and is in a sticky directory that all can write, such as /tmp. */
static bool walk_link_protected(const struct walk *w, uid_t owner)
{
	char parent[PATH_MAX];
	struct stat directory;

	snprintf(parent, sizeof(parent), "%.*s/", (int)(strrchr(w->done, '/') - w->done), w->done);
	return stat(parent, &directory) == 0 &&
	       (directory.st_mode & (S_ISVTX | S_IWOTH)) == (S_ISVTX | S_IWOTH) &&
	       owner != directory.st_uid && !owner_trusted(owner);
}

/* Follows the last resolved component if it is a symlink. It skips mount points and other users'
 * FUSE mounts, and a final link inside tallyfs, because that link has its own history. */
static int walk_examine(struct walk *w)
{
	const struct mount_entry *m = mount_table_find(w->mounts, w->done);
	bool shared = m && m->tallyfs;
	struct link link;

	if (m && (!owner_trusted(m->owner) || strcmp(m->target, w->done) == 0))
		return 0;
	if (shared && (*w->next == '\0' || w->follow == LINKS_LOCAL))
		return 0;
	if (shared)
		read_until(link_read, w->done, w->deadline_ns, &link);
	else
		link_read(w->done, &link);
	if (link.error)
		return link.error == -ETIMEDOUT ? link.error : 0;
	if (w->follow == LINKS_TRUSTED && !path_trust_user(link.owner))
		return -EPERM;
	return walk_link_protected(w, link.owner) ? -EACCES : walk_follow(w, link.target);
}

/* Consumes the next component of the path, and handles ".", ".." and symlinks. */
static int walk_step(struct walk *w)
{
	const char *name = w->next + strspn(w->next, "/");
	size_t size = strcspn(name, "/"), used = strlen(w->done);

	w->next = name + size;
	if (size == 0 || (size == 1 && name[0] == '.'))
		return 0;
	if (size == 2 && strncmp(name, "..", 2) == 0) {
		if (used > 0)
			*strrchr(w->done, '/') = '\0';
		return 0;
	}
	if (used + 1 + size >= sizeof(w->done))
		return -ENAMETOOLONG;
	snprintf(w->done + used, sizeof(w->done) - used, "/%.*s", (int)size, name);
	return walk_examine(w);
}

/* Writes the path that the working directory has now. If another machine has moved it, the kernel
 * still reports the old path, which may belong to another directory. So the mount is asked. */
static int walk_start(const struct walk *w, char out[PATH_MAX])
{
	struct link key;

	if (!path_working_directory(w->mounts, out))
		return -ENOENT;
	const struct mount_entry *m = mount_table_find(w->mounts, out);
	if (!m || !m->tallyfs || !owner_trusted(m->owner) || strcmp(m->target, out) == 0 ||
	    w->follow == LINKS_LOCAL)
		return 0;
	read_until(key_read, ".", w->deadline_ns, &key);
	if (key.error)
		return key.error == -ETIMEDOUT ? key.error : 0;
	char from_top[PATH_MAX];
	snprintf(from_top, sizeof(from_top), "/%s", key.target);
	const char *below = path_below(m->root, from_top);
	if (!below)
		return -ENOENT;
	return snprintf(out, PATH_MAX, "%s/%s", m->target, below) < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* Like realpath(3), but allows missing files, and gives -ETIMEDOUT if a tallyfs mount hangs. */
int path_walk(const struct mount_table *mounts, const char *path, int64_t timeout_ns,
	      enum path_links follow, char out[PATH_MAX])
{
	struct walk w = {
		.mounts = mounts, .deadline_ns = clock_mono_ns() + timeout_ns, .follow = follow};
	char start[PATH_MAX] = "";
	int error = path[0] == '/' ? 0 : walk_start(&w, start);

	if (error)
		return error;
	if (snprintf(w.rest, sizeof(w.rest), "%s/%s", start, path) >= (int)sizeof(w.rest))
		return -ENAMETOOLONG;
	for (w.next = w.rest; *w.next && !error;)
		error = walk_step(&w);
	if (!error)
		snprintf(out, PATH_MAX, "%s", w.done[0] ? w.done : "/");
	return error;
}
