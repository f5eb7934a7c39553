#!/bin/sh
# Linux counts the time for which it keeps a FUSE name from the answer, however late that is.
#
# Expected: entry_timeout and attr_timeout count from the request.
# A daemon could then lend the rest of a lease to the kernel.
#
# Seen: a daemon decides on a timeout of 1 s, and then pauses for 2 s before it answers. The kernel
# keeps the name and attributes for a further second. The next stat(2) sends no request, although it
# begins a second after the deadline that the daemon intended.
#
# Why it matters: FUSE has no absolute deadline. A daemon that can be paused can't bound how old the
# kernel's cache gets. Only a timeout of 0 is safe under a lease.
#
# Versions: Linux 7.3, libfuse 3.14.0 (Debian 12). Output:
#
#   LOOKUP, valid for 1 s, answered after 2 s
#   stat 1 done
#   stat 2 done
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
#include <stdio.h>
#include <unistd.h>

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)parent, (void)name;
	struct fuse_entry_param entry = {.ino = 2, .attr_timeout = 1, .entry_timeout = 1};
	entry.attr = (struct stat){.st_ino = 2, .st_mode = S_IFREG | 0644, .st_nlink = 1};
	sleep(2);
	dprintf(3, "LOOKUP, valid for 1 s, answered after 2 s\n");
	fuse_reply_entry(req, &entry);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {.lookup = on_lookup};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
./fs "$tmp/mnt" 3>>seen

for call in 1 2; do
	[ -f mnt/file ]
	echo "stat $call done" >>seen
done
cat seen
diff - seen <<'END'
LOOKUP, valid for 1 s, answered after 2 s
stat 1 done
stat 2 done
END
