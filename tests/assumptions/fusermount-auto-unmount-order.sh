#!/bin/sh
# auto_unmount leaves a dead mount if fusermount3 looks at it before the connection has ended.
#
# Expected: fuse(8) says that auto_unmount releases the mount point if the daemon ends for any
# reason.
#
# Seen: fusermount3 waits for the end of a socket to the daemon, and then opens the mount point. It
# unmounts if the connection has ended by then. If the connection ends during that open(2), the
# mount stays. The daemon below closes its two descriptors in each order, and so needs no luck.
#
# Why it matters: the kernel closes both descriptors of a killed daemon, one after the other.
# Whether the mount is removed then depends on their order, and on how soon fusermount3 gets a
# processor.
#
# Versions: Linux 7.3, libfuse and fusermount3 3.14.0 (Debian 12). Output:
#
#   connection first: unmounted
#   socket first: still mounted
#
# Needs root, a C compiler and Debian 12's package source. Fails if the output differs.
set -eu
[ "${1:-}" = inside ] || exec unshare --mount --propagation private sh "$0" inside
tmp=$(mktemp -d)
trap 'umount -l "$tmp/mnt" 2>/dev/null || :; rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
chmod 755 "$tmp"
cd "$tmp"
mkdir mnt
apt-get -qq -o APT::Sandbox::User=root download \
	libfuse3-dev=3.14.0-4 libfuse3-3=3.14.0-4 fuse3=3.14.0-4
for package in *.deb; do dpkg -x "$package" fuse; done
# libfuse starts the installed fusermount3 before it looks at PATH.
if installed=$(command -v fusermount3); then mount --bind fuse/bin/fusermount3 "$installed"; fi
PATH=$tmp/fuse/bin:$PATH

cat >fs.c <<'END'
#define FUSE_USE_VERSION 35
#include <fuse_lowlevel.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {0};
	struct fuse_args args = FUSE_ARGS_INIT(2, ((char *[]){argv[0], "-oauto_unmount", NULL}));
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	struct fuse_buf init = {0};
	struct stat st;
	if (argc != 3 || !session || fuse_session_mount(session, argv[1]) ||
	    fuse_session_receive_buf(session, &init) <= 0)
		return 1;
	fuse_session_process_buf(session, &init);

	int connection = fuse_session_fd(session), socket = connection + 1;
	if (fstat(socket, &st) != 0 || !S_ISSOCK(st.st_mode))
		return 1;
	if (strcmp(argv[2], "socket") == 0) {
		close(socket);
		if (poll(&(struct pollfd){.fd = connection, .events = POLLIN}, 1, 10000) != 1)
			return 1;
		close(connection);
	} else {
		close(connection);
		close(socket);
	}
	return wait(NULL) < 0; /* for fusermount3 */
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs

for first in connection socket; do
	timeout 20 ./fs "$tmp/mnt" $first
	if grep -qF " $tmp/mnt " /proc/self/mounts; then
		echo "$first first: still mounted"
	else
		echo "$first first: unmounted"
	fi
done >seen
cat seen
diff - seen <<'END'
connection first: unmounted
socket first: still mounted
END
