#!/bin/sh
# libfuse 3.18 refuses the mount option atime, although its manual lists it as supported.
#
# Expected: atime is accepted, as mount.fuse3(8) of the same version says, and as libfuse 3.14 does.
#
# Seen: mount(8) passes the option on to the file system, and libfuse calls it unknown, so nothing
# is mounted. noatime still works.
#
# Why it matters: a line in fstab that only spells out a default stops working after an upgrade.
# tallyfs therefore removes the option before libfuse sees it.
#
# Version: libfuse 3.14.0-4 (Debian 12) and 3.18.3-1 (Debian sid), each with sshfs 3.7.3.
#
# Needs root, FUSE and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM

cat >"$tmp/try" <<'END'
mount -t proc proc /proc
[ -e /dev/fuse ] || mknod /dev/fuse c 10 229
# This takes the place of ssh.
printf '%s\n' '#!/bin/sh' 'exec /usr/lib/openssh/sftp-server' >/server
chmod +x /server
sshfs --version 2>&1 | grep 'FUSE library'
zgrep -qw 'fBatime' /usr/share/man/man8/mount.fuse3.8.gz && echo "the manual lists atime"
for option in noatime atime; do
	mount -t fuse.sshfs -o ssh_command=/server,$option server:/srv /mnt 2>&1 || continue
	echo "mounted with $option"
	umount /mnt
done
END
try() {
	"$(dirname "$0")/../tests/system/bootstrap.sh" "$1" "$tmp/$1" "fuse3=$2" \
		sshfs openssh-sftp-server mount
	cp "$tmp/try" "$tmp/$1"
	timeout 60 unshare --net --pid --kill-child --mount \
		chroot "$tmp/$1" sh -e /try >>"$tmp/seen"
}
try bookworm 3.14.0-4
try sid 3.18.3-1
cat "$tmp/seen"
diff - "$tmp/seen" <<'END'
FUSE library version 3.14.0
the manual lists atime
mounted with noatime
mounted with atime
FUSE library version 3.18.3
the manual lists atime
mounted with noatime
fuse: unknown option(s): `-o atime'
END
