#!/bin/sh
# One error in a FUSE LOOKUP, which no program sees, unmounts what is mounted below that directory.
#
# Expected: when a cached name expires, the kernel sends LOOKUP again. If the file system answers
# with an error such as ETIMEDOUT, stat(2) returns this error. Nothing else changes.
#
# Seen: the kernel takes any error but EINTR and ENOMEM to mean that the name is gone. It drops the
# name with all mounts below it, and sends a second LOOKUP. If that one succeeds, so does stat(2),
# and nothing tells the user why the mounts are gone. If it fails too, stat(2) returns the second
# error.
#
# Why it matters: one short network failure is enough to lose a mount, and programs then write to
# the directory underneath. A file system that gives up after N seconds makes its callers wait 2N
# seconds. With EINTR as the answer, the mount stays and there is no second LOOKUP.
#
# Versions: Linux 6.18.44, libfuse 3.14.0 (Debian 12). Output, for stat(2) of a directory above a
# tmpfs, with the answers to LOOKUP first:
#
#   Success: stat succeeds, mounts below: 1
#   Interrupted system call: stat fails, mounts below: 1
#   Connection timed out, Success: stat succeeds, mounts below: 0
#   Connection timed out, Connection timed out: stat fails, mounts below: 0
#
# Linux 7.3.0 does what was expected, so a file system must handle both behaviours. There, the last
# two lines of the output are both:
#
#   Connection timed out: stat fails, mounts below: 1
#
# Kernels in between were not tried.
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
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Directories only: inode 1 is the root, 2 is /dir and 3 is /dir/below. */
static struct stat attributes(fuse_ino_t ino)
{
	return (struct stat){.st_ino = ino, .st_mode = S_IFDIR | 0755, .st_nlink = 2};
}

/* Each letter in the file `errors`, open as descriptor 4, makes one LOOKUP fail. */
static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	char letter = 0;
	int error = read(4, &letter, 1) != 1 ? 0 : letter == 'T' ? ETIMEDOUT : EINTR;
	(void)name;
	dprintf(3, "%s\n", strerror(error));
	struct fuse_entry_param entry = {
		.ino = parent + 1, .attr = attributes(parent + 1), .attr_timeout = 3600};
	if (error)
		fuse_reply_err(req, error);
	else
		fuse_reply_entry(req, &entry);
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	(void)file;
	struct stat st = attributes(ino);
	fuse_reply_attr(req, &st, 3600);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {.lookup = on_lookup, .getattr = on_getattr};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
touch errors
exec 4<errors
./fs "$tmp/mnt" 3>>answers

for letters in '' I T TT; do
	timeout 10 mount -t tmpfs none mnt/dir/below
	: >answers
	printf %s "$letters" >>errors
	result=succeeds
	timeout 10 stat mnt/dir >/dev/null 2>&1 || result=fails
	mounts=$(grep -c " $tmp/mnt/dir/below " /proc/self/mountinfo) || :
	echo "$(paste -sd, answers | sed 's/,/, /g'): stat $result, mounts below: $mounts"
	cat <&4 >/dev/null
	[ "$mounts" = 0 ] || umount -l mnt/dir/below
done | tee seen
cat >expected <<'END'
Success: stat succeeds, mounts below: 1
Interrupted system call: stat fails, mounts below: 1
Connection timed out, Success: stat succeeds, mounts below: 0
Connection timed out, Connection timed out: stat fails, mounts below: 0
END
if dpkg --compare-versions "$(uname -r | cut -d- -f1)" ge 7.3; then
	sed -i '3,4s/.*/Connection timed out: stat fails, mounts below: 1/' expected
fi
diff expected seen
