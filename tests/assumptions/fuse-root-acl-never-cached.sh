#!/bin/sh
# Linux never caches the ACL of a FUSE file system's root directory.
#
# Expected: with FUSE_CAP_POSIX_ACL, the kernel asks once for the ACL of each directory on a path
# and caches the answer. Directories below the root behave like this.
#
# Seen: the kernel asks for the root's ACL again in every path walk by a user who does not own the
# root. The kernel creates the root's inode before the file system answers INIT. At that time the
# kernel does not know that the file system has ACLs, so it marks the inode's ACL as uncacheable.
# The mark stays.
#
# Why it matters: every stat(2) and open(2) by an ordinary user costs one more request, even if all
# names and attributes are cached. A network file system should answer this request from memory.
#
# Versions: Linux 6.18.44, libfuse 3.14.0 (Debian 12). Output, for five calls of stat(2) on
# /dir/file:
#
#   5 GETXATTR system.posix_acl_access /
#   1 GETXATTR system.posix_acl_access /dir
#
# Needs root, a C compiler and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'umount -l "$tmp/mnt" 2>/dev/null || :; rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
chmod 755 "$tmp"
cd "$tmp"
mkdir mnt
apt-get -qq -o APT::Sandbox::User=root download libfuse3-dev=3.14.0-4 libfuse3-3=3.14.0-4
for package in *.deb; do dpkg -x "$package" fuse; done

cat >fs.c <<'END'
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <fuse_lowlevel.h>
#include <stdio.h>

/* Inode 1 is the root, 2 is /dir and 3 is /dir/file. Everything belongs to root. */
static const char *const paths[] = {"", "/", "/dir", "/dir/file"};

static struct stat attributes(fuse_ino_t ino)
{
	mode_t mode = ino == 3 ? S_IFREG | 0644 : S_IFDIR | 0755;
	return (struct stat){.st_ino = ino, .st_mode = mode, .st_nlink = 1};
}

static void on_init(void *data, struct fuse_conn_info *conn)
{
	(void)data;
	conn->want |= FUSE_CAP_POSIX_ACL;
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)name;
	struct fuse_entry_param entry = {
		.ino = parent + 1, .attr_timeout = 3600, .entry_timeout = 3600};
	entry.attr = attributes(entry.ino);
	fuse_reply_entry(req, &entry);
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	(void)file;
	struct stat st = attributes(ino);
	fuse_reply_attr(req, &st, 3600);
}

static void on_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size)
{
	(void)size;
	dprintf(3, "GETXATTR %s %s\n", name, paths[ino]);
	fuse_reply_err(req, ENODATA);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {
		.init = on_init, .lookup = on_lookup, .getattr = on_getattr,
		.getxattr = on_getxattr};
	struct fuse_args args = FUSE_ARGS_INIT(3, ((char *[]){argv[0], "-o", "allow_other", NULL}));
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
./fs "$tmp/mnt" 3>requests

for _ in 1 2 3 4 5; do
	timeout 10 setpriv --reuid=65534 --regid=65534 --clear-groups stat mnt/dir/file >/dev/null
done
sort requests | uniq -c | sed 's/^ *//' | tee seen
cat >expected <<'END'
5 GETXATTR system.posix_acl_access /
1 GETXATTR system.posix_acl_access /dir
END
diff expected seen
