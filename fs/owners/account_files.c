/* account_files.c: notices changes of /etc/passwd and /etc/group. */
#include "base/crc32c.h"
#include "fs/owners/internal.h"
#include "store/owners/passwd.h"

#include <linux/magic.h>
#include <poll.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/vfs.h>
#include <unistd.h>

static uint64_t files_stamp(void)
{
	uint64_t stamp = 0;

	for (int i = ACCOUNT_USER; i <= ACCOUNT_GROUP; i++) {
		struct stat st = {0};
		stat(passwd_paths[i], &st);
		const uint64_t parts[] = {st.st_ino, (uint64_t)st.st_size,
					  (uint64_t)st.st_ctim.tv_sec,
					  (uint64_t)st.st_ctim.tv_nsec};
		stamp = stamp << 32 | crc32c(0, parts, sizeof(parts));
	}
	return stamp;
}

bool account_files_changed(struct owners *o)
{
	if (o->watch == WATCH_INOTIFY)
		return poll(&(struct pollfd){.fd = o->inotify_fd, .events = POLLIN}, 1, 0) > 0;
	return o->watch == WATCH_STAT && files_stamp() != o->files_stamp;
}

static bool is_symlink(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0 && S_ISLNK(st.st_mode);
}

bool account_files_may_block(const struct fs *fs)
{
	return strcmp(fs->config.mountpoint, "/etc") == 0 || is_symlink("/etc") ||
	       is_symlink(passwd_paths[ACCOUNT_USER]) || is_symlink(passwd_paths[ACCOUNT_GROUP]);
}

static bool is_remote(const char *path)
{
	struct statfs st;

	return statfs(path, &st) == 0 &&
	       (st.f_type == FUSE_SUPER_MAGIC || st.f_type == NFS_SUPER_MAGIC);
}

/* This watches the files themselves. A rename over one of them changes its link count, but a new
 * target of a symlink goes unnoticed. */
void account_files_watch(struct owners *o)
{
	const uint32_t events = IN_CLOSE_WRITE | IN_ATTRIB | IN_DELETE_SELF | IN_MOVE_SELF;
	enum account_watch watch = WATCH_INOTIFY;
	char buffer[4096];

	while (read(o->inotify_fd, buffer, sizeof(buffer)) > 0)
		;
	for (int i = ACCOUNT_USER; i <= ACCOUNT_GROUP && watch != WATCH_TIMER; i++) {
		if (is_remote(passwd_paths[i]))
			watch = WATCH_TIMER;
		else if (is_symlink(passwd_paths[i]) ||
			 inotify_add_watch(o->inotify_fd, passwd_paths[i], events) < 0)
			watch = WATCH_STAT;
	}
	if (watch == WATCH_STAT)
		o->files_stamp = files_stamp();
	o->watch = watch;
}
