#!/bin/sh
# FUSE looks the target of a rename up afresh, but not the target of an exchange.
#
# Expected: both forms of renameat2(2) find their names in the same way. A plain rename sends a
# LOOKUP for its target even if that name is cached, and so lets a network file system catch up.
#
# Seen: with RENAME_EXCHANGE, the kernel takes both names from its cache. RENAME2 is the first
# request of the call.
#
# Why it matters: a file system that synchronizes with its server in LOOKUP can rely on that for
# each rename, except for an exchange. The exchange then goes by old state.
#
# Versions: Linux 7.3.0, libfuse 3.14.0 (Debian 12). Output, with both names cached:
#
#   rename: LOOKUP b, RENAME
#   exchange: RENAME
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
#include <fuse_lowlevel.h>
#include <stdio.h>

/* Each name is a directory. Its first letter is its inode number. */
static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	const fuse_ino_t ino = (fuse_ino_t)name[0];
	(void)parent;
	dprintf(3, "LOOKUP %s, ", name);
	fuse_reply_entry(req, &(struct fuse_entry_param){
		.ino = ino, .attr = {.st_ino = ino, .st_mode = S_IFDIR | 0755, .st_nlink = 2},
		.attr_timeout = 3600, .entry_timeout = 3600});
}

static void on_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t parent2,
		      const char *name2, unsigned flags)
{
	(void)parent, (void)name, (void)parent2, (void)name2, (void)flags;
	dprintf(3, "RENAME");
	fuse_reply_err(req, 0);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {.lookup = on_lookup, .rename = on_rename};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
cat >move.c <<'END'
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>

int main(int argc, char **argv)
{
	const unsigned flags = argc == 2 && argv[1][0] == 'e' ? RENAME_EXCHANGE : 0;
	return renameat2(AT_FDCWD, "mnt/a", AT_FDCWD, "mnt/b", flags) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
cc -Wall -Wextra move.c -o move

for call in rename exchange; do
	./fs "$tmp/mnt" 3>>requests
	stat mnt/a mnt/b >/dev/null
	: >requests
	timeout 10 ./move "$call"
	echo "$call: $(cat requests)"
	umount -l mnt
done | tee seen
cat >expected <<'END'
rename: LOOKUP b, RENAME
exchange: RENAME
END
diff expected seen
