/* Checks the owners and modes along a path, as StrictModes of sshd(8) does, so that root does not
 * use a path that another user could redirect. */
#include "base/path_trust.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINKS_MAX 40

struct check {
	struct error *why;
	unsigned links;
};

static int check_failed(const struct check *c, const char *path, int error)
{
	return error_fail(c->why, error, "%s: %s", path, strerror(-error));
}

/* Root trusts itself, the user behind sudo, and the owner of /. Other users check nothing. */
bool path_trust_user(uid_t user)
{
	const char *sudo = getenv("SUDO_UID");
	struct stat top;

	return geteuid() != 0 || user == 0 || (sudo && user == strtoul(sudo, NULL, 10)) ||
	       (stat("/", &top) == 0 && user == top.st_uid);
}

static int check_owner(const struct check *c, const char *path, uid_t owner)
{
	if (path_trust_user(owner))
		return 0;
	return error_fail(
		c->why, -EPERM,
		"%s belongs to user %u, who could mislead root: use another path, run this "
		"command as that user, or chown it to root if you trust its content",
		path, (unsigned)owner);
}

/* On a file with an ACL, the group bits are the ACL's mask. So this test covers ACLs too. */
static bool is_writable_by_others(const struct stat *st)
{
	return st->st_mode & (S_IWGRP | S_IWOTH);
}

static int refuse_writable(const struct check *c, const char *path)
{
	return error_fail(
		c->why, -EPERM,
		"other users can write %s, and could mislead root: run chmod go-w on it, or use "
		"another path",
		path);
}

/* Checks the owner of `path`. It uses cached attributes, as `path` may be a dead FUSE mount. */
static int check_name_owner(const struct check *c, const char *path)
{
	struct statx st;

	if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_UID, &st) != 0)
		return check_failed(c, path, -errno);
	return check_owner(c, path, st.stx_uid);
}

/* Checks that no other user can replace the name `path` in its directory `parent`. */
static int check_name(const struct check *c, const char *parent, const char *path)
{
	struct stat st;

	if (stat(parent, &st) != 0)
		return check_failed(c, parent, -errno);
	int error = check_owner(c, parent, st.st_uid);
	if (error || !is_writable_by_others(&st))
		return error;
	if (!(st.st_mode & S_ISVTX))
		return refuse_writable(c, parent);
	return check_name_owner(c, path); /* In a sticky directory, the name's owner matters too. */
}

/* Checks each component of `path`, recursing into symlinks. A relative path starts at `from`. */
static int check_path(struct check *c, const char *from, const char *path)
{
	char all[PATH_MAX], parent[PATH_MAX], name[PATH_MAX], target[PATH_MAX];
	int error = 0;

	if (snprintf(all, sizeof(all), "%s%s%s", path[0] == '/' ? "" : from,
		     path[0] == '/' ? "" : "/", path) >= (int)sizeof(all))
		return check_failed(c, path, -ENAMETOOLONG);
	for (size_t end = 0, at; !error && all[at = end + strspn(all + end, "/")];) {
		snprintf(parent, sizeof(parent), "%.*s", end ? (int)end : 1, all);
		end = at + strcspn(all + at, "/");
		snprintf(name, sizeof(name), "%.*s", (int)end, all);
		error = check_name(c, parent, name);
		ssize_t size = error ? -1 : readlink(name, target, sizeof(target) - 1);
		if (size < 0)
			continue;
		target[size] = '\0';
		error = ++c->links > LINKS_MAX ? check_failed(c, name, -ELOOP)
					       : check_path(c, parent, target);
	}
	return error;
}

static int check_parents(struct check *c, const char *path)
{
	char here[PATH_MAX] = "";

	if (path[0] != '/' && !getcwd(here, sizeof(here)))
		return check_failed(c, path, -errno);
	return check_path(c, here, path);
}

int path_trust_parents(const char *path, struct error *why)
{
	int error = geteuid() == 0 ? check_parents(&(struct check){why, 0}, path) : 0;

	return error == -ENOENT ? 0 : error;
}

int path_trust_name(const char *path, struct error *why)
{
	int error = geteuid() == 0 ? check_name_owner(&(struct check){why, 0}, path) : 0;

	return error == -ENOENT ? 0 : error;
}

int path_trust_content(const char *path, struct error *why)
{
	struct check c = {why, 0};
	struct stat st;

	if (geteuid() != 0)
		return 0;
	int error = check_parents(&c, path);
	if (error)
		return error;
	if (stat(path, &st) != 0)
		return check_failed(&c, path, -errno);
	error = check_owner(&c, path, st.st_uid);
	return !error && is_writable_by_others(&st) ? refuse_writable(&c, path) : error;
}
