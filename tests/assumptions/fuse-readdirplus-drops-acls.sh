#!/bin/sh
# READDIRPLUS makes `ls -l` on a FUSE file system with ACLs slower once the names are cached.
#
# Expected: READDIRPLUS brings the attributes along with the names, so that `ls -l` needs fewer
# requests. libfuse turns READDIRPLUS on by itself if the file system implements it.
#
# Seen: for each entry of a READDIRPLUS answer, the kernel drops the ACL that it had cached for this
# file, even if nothing has changed. `ls -l` then asks for the ACL of every file again. With
# READDIR, the kernel keeps names, attributes and ACLs, and only the first `ls -l` asks for them.
#
# Why it matters: each `ls -l` of a directory with 1,000 files costs 1,000 requests, however long
# the timeouts are. A file system with ACLs and long timeouts does better without READDIRPLUS.
#
# Versions: Linux 6.18.44, libfuse 3.14.0, coreutils 9.1 (Debian 12). Output, for three files,
# counting only the GETXATTR requests for system.posix_acl_access:
#
#   READDIR, ls -l number 1: 3 LOOKUP, 3 GETXATTR
#   READDIR, ls -l number 2: 0 LOOKUP, 0 GETXATTR
#   READDIR, ls -l number 3: 0 LOOKUP, 0 GETXATTR
#   READDIRPLUS, ls -l number 1: 0 LOOKUP, 3 GETXATTR
#   READDIRPLUS, ls -l number 2: 0 LOOKUP, 3 GETXATTR
#   READDIRPLUS, ls -l number 3: 0 LOOKUP, 3 GETXATTR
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

/* The root, inode 1, holds the files "2", "3" and "4", named by their inode numbers. */
static struct fuse_entry_param entry_of(fuse_ino_t ino)
{
	mode_t mode = ino == 1 ? S_IFDIR | 0755 : S_IFREG | 0644;
	return (struct fuse_entry_param){
		.ino = ino, .attr = {.st_ino = ino, .st_mode = mode, .st_nlink = 1},
		.attr_timeout = 3600, .entry_timeout = 3600};
}

static void on_init(void *data, struct fuse_conn_info *conn)
{
	(void)data;
	conn->want |= FUSE_CAP_POSIX_ACL;
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)parent;
	dprintf(3, "LOOKUP\n");
	struct fuse_entry_param entry = entry_of((fuse_ino_t)(name[0] - '0'));
	fuse_reply_entry(req, &entry);
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	(void)file;
	struct fuse_entry_param entry = entry_of(ino);
	fuse_reply_attr(req, &entry.attr, 3600);
}

static void on_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size)
{
	(void)size;
	if (ino != 1 && strcmp(name, "system.posix_acl_access") == 0)
		dprintf(3, "GETXATTR\n");
	fuse_reply_err(req, ENODATA);
}

static void list(fuse_req_t req, off_t offset, int plus)
{
	char buffer[1024];
	size_t used = 0;
	for (fuse_ino_t ino = 2; offset == 0 && ino <= 4; ino++) {
		struct fuse_entry_param entry = entry_of(ino);
		char name[] = {(char)('0' + ino), 0}, *end = buffer + used;
		size_t left = sizeof buffer - used;
		used += plus ? fuse_add_direntry_plus(req, end, left, name, &entry, (off_t)ino)
			     : fuse_add_direntry(req, end, left, name, &entry.attr, (off_t)ino);
	}
	fuse_reply_buf(req, buffer, used);
}

static void on_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		       struct fuse_file_info *file)
{
	(void)ino, (void)size, (void)file;
	list(req, offset, 0);
}

static void on_readdirplus(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
			   struct fuse_file_info *file)
{
	(void)ino, (void)size, (void)file;
	list(req, offset, 1);
}

int main(int argc, char **argv)
{
	struct fuse_lowlevel_ops ops = {
		.init = on_init, .lookup = on_lookup, .getattr = on_getattr,
		.getxattr = on_getxattr, .readdir = on_readdir};
	if (argc == 3 && strcmp(argv[2], "READDIRPLUS") == 0)
		ops.readdirplus = on_readdirplus;
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 3 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs

for kind in READDIR READDIRPLUS; do
	./fs "$tmp/mnt" "$kind" 3>>requests
	for run in 1 2 3; do
		: >requests
		timeout 10 ls -l mnt >/dev/null
		echo "$kind, ls -l number $run: $(grep -c LOOKUP requests) LOOKUP," \
			"$(grep -c GETXATTR requests) GETXATTR"
	done
	umount -l mnt
done | tee seen
cat >expected <<'END'
READDIR, ls -l number 1: 3 LOOKUP, 3 GETXATTR
READDIR, ls -l number 2: 0 LOOKUP, 0 GETXATTR
READDIR, ls -l number 3: 0 LOOKUP, 0 GETXATTR
READDIRPLUS, ls -l number 1: 0 LOOKUP, 3 GETXATTR
READDIRPLUS, ls -l number 2: 0 LOOKUP, 3 GETXATTR
READDIRPLUS, ls -l number 3: 0 LOOKUP, 3 GETXATTR
END
diff expected seen
