#!/bin/sh
# On Linux 5.10, a FUSE file that a rename replaces gets no IN_DELETE_SELF.
#
# Expected: as on ext4, the inotify watch of a file ends with IN_DELETE_SELF once the file has lost
# its last name, whether to unlink(2) or to rename(2).
#
# Seen: after the rename, the watch gets only IN_ATTRIB. The kernel of Debian 12 raises both events.
#
# Why it matters: editors and `sed -i` save by rename. A program that watches one configuration
# file, and adds its watch again after IN_DELETE_SELF, misses every later save.
#
# Versions: Debian 11's Linux 5.10, Debian 12's Linux 6.1, libfuse 3.14.0 (Debian 12). Output:
#
#   5.10 unlink: IN_ATTRIB IN_DELETE_SELF
#   5.10 rename: IN_ATTRIB
#   6.1 unlink: IN_ATTRIB IN_DELETE_SELF
#   6.1 rename: IN_ATTRIB IN_DELETE_SELF
#
# Needs root on amd64, a C compiler, Debian 12's package source, and the packages of
# `cmd/packaging/deps.sh kernels`. It boots both kernels in qemu. Fails if the output differs.
set -eu
vm=$(realpath "$(dirname "$0")/../tests/vm")
tmp=$(mktemp -d)
trap 'cd /; rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
mkdir mnt logs
apt-get -qq -o APT::Sandbox::User=root download libfuse3-dev=3.14.0-4 libfuse3-3=3.14.0-4
for package in *.deb; do dpkg -x "$package" fuse; done

cat >fs.c <<'END'
#define FUSE_USE_VERSION 35
#include <fuse_lowlevel.h>
#include <stddef.h>

/* Each name is an empty file. Its first letter is its inode number. */
static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	const fuse_ino_t ino = (fuse_ino_t)name[0];
	fuse_reply_entry(req, &(struct fuse_entry_param){
		.ino = ino, .attr = {.st_ino = ino, .st_mode = S_IFREG | 0644, .st_nlink = 1},
		.attr_timeout = 3600, .entry_timeout = 3600});
}

static void on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	fuse_reply_err(req, 0);
}

static void on_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t parent2,
		      const char *name2, unsigned flags)
{
	fuse_reply_err(req, 0);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {
		.lookup = on_lookup, .unlink = on_unlink, .rename = on_rename};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
cat >watch.c <<'END'
#include <stdio.h>
#include <sys/inotify.h>
#include <unistd.h>

static void print_events(const char *call, int fd)
{
	struct inotify_event e;
	printf("%s:", call);
	while (read(fd, &e, sizeof e) == sizeof e)
		printf("%s%s", e.mask & IN_ATTRIB ? " IN_ATTRIB" : "",
		       e.mask & IN_DELETE_SELF ? " IN_DELETE_SELF" : "");
	printf("\n");
}

int main(void)
{
	const int fd = inotify_init1(IN_NONBLOCK), mask = IN_ATTRIB | IN_DELETE_SELF;
	if (inotify_add_watch(fd, "mnt/a", mask) < 0 || unlink("mnt/a"))
		return 1;
	print_events("unlink", fd);
	if (inotify_add_watch(fd, "mnt/b", mask) < 0 || rename("mnt/c", "mnt/b"))
		return 1;
	print_events("rename", fd);
	return 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
cc -Wall watch.c -o watch

for suite in bullseye bookworm; do
	"$vm/fetch-kernel.sh" $suite $suite >&2
	"$vm/qemu.sh" $suite logs --run sh -c './fs mnt && ./watch' |
		sed "s/^/$(cut -d. -f1,2 $suite/version) /"
done | tee seen
diff - seen <<'END'
5.10 unlink: IN_ATTRIB IN_DELETE_SELF
5.10 rename: IN_ATTRIB
6.1 unlink: IN_ATTRIB IN_DELETE_SELF
6.1 rename: IN_ATTRIB IN_DELETE_SELF
END
