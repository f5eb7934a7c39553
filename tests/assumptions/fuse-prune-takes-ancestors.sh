#!/bin/sh
# FUSE_NOTIFY_PRUNE for a file also drops the directories above it.
#
# Expected: the kernel forgets the inodes that the notification names, if they are unused.
#
# Seen: it also forgets each directory above that has no other cached child, although its entry
# timeout has not ended. One cached sibling keeps them all.
#
# Why it matters: a network file system that prunes an outdated file pays a LOOKUP for each part of
# its path at the next access.
#
# Versions: Linux 7.3.0, libfuse 3.14.0 (Debian 12). Output, for stat(2) on a/b/x after pruning x:
#
#   x alone: LOOKUP a b x
#   x beside y: LOOKUP x
#
# Needs root, a C compiler and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'umount -l "$tmp/mnt" 2>/dev/null || :; rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
mkdir mnt
apt-get -qq -o APT::Sandbox::User=root download libfuse3-dev=3.14.0-4 libfuse3-3=3.14.0-4
for package in *.deb; do dpkg -x "$package" fuse; done

cat >fs.c <<'END'
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <unistd.h>

static struct fuse_session *session;

/* A name's letter is its node id. x and y are files. */
static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)parent;
	struct fuse_entry_param entry = {
		.ino = name[0], .attr_timeout = 3600, .entry_timeout = 3600};
	mode_t type = name[0] < 'x' ? S_IFDIR : S_IFREG;
	entry.attr = (struct stat){.st_ino = entry.ino, .st_mode = type | 0755, .st_nlink = 1};
	dprintf(3, " %s", name);
	fuse_reply_entry(req, &entry);
}

/* statfs(2) returns when x is pruned. */
static void on_statfs(fuse_req_t req, fuse_ino_t ino)
{
	(void)ino;
	struct {
		struct fuse_out_header head;
		uint32_t count, unused[3];
		uint64_t node;
	} prune = {.head = {.len = sizeof prune, .error = 9}, .count = 1, .node = 'x'};
	if (write(fuse_session_fd(session), &prune, sizeof prune) < 0)
		fuse_reply_err(req, errno);
	else
		fuse_reply_statfs(req, &(struct statvfs){0});
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {.lookup = on_lookup, .statfs = on_statfs};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
./fs "$tmp/mnt" 3>>requests

trial() {
	test -f "mnt/a/b/$2"
	stat -f mnt >/dev/null
	: >requests
	test -f mnt/a/b/x
	echo "$1: LOOKUP$(cat requests)" | tee -a seen
}
trial "x alone" x
trial "x beside y" y
printf '%s\n' "x alone: LOOKUP a b x" "x beside y: LOOKUP x" | diff - seen
