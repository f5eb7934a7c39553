#!/bin/sh
# An invalidation of a FUSE root directory can make its first access fail with EACCES.
#
# Expected: FUSE_NOTIFY_INVAL_INODE only makes the kernel ask again. With default_permissions, the
# kernel judges a call by the attributes that the daemon has just answered.
#
# Seen: if the notification arrives while a GETATTR is in flight, the kernel drops the answer as
# outdated. It does not ask again, and judges by the attributes that it had before. Every other
# inode got some from its LOOKUP. The root has none yet: it belongs to root, and has mode 0. So the
# first call of an ordinary user is refused, although each answer said mode 755.
#
# Why it matters: a network file system invalidates a directory whenever another machine changes
# it. It must not do so for the root until one answer to GETATTR has been taken.
#
# Versions: Linux 7.3.0, libfuse 3.14.0 (Debian 12). Output, for two calls of chdir(2):
#
#   first: refused
#   second: allowed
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
#include <fuse_lowlevel.h>
#include <stddef.h>

static struct fuse_session *session;

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	static int calls;
	(void)file;
	if (calls++ == 0)
		fuse_lowlevel_notify_inval_inode(session, ino, -1, 0);
	fuse_reply_attr(req, &(struct stat){.st_ino = ino, .st_mode = S_IFDIR | 0755}, 3600);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {.getattr = on_getattr};
	char *words[] = {argv[0], "-o", "allow_other,default_permissions", NULL};
	struct fuse_args args = FUSE_ARGS_INIT(3, words);
	session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
./fs "$tmp/mnt"

for call in first second; do
	if timeout 10 setpriv --reuid=65534 --regid=65534 --clear-groups env -C mnt true 2>/dev/null
	then echo "$call: allowed"; else echo "$call: refused"; fi
done | tee seen
printf 'first: refused\nsecond: allowed\n' | diff - seen
