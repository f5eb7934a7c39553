#!/bin/sh
# can-mount.sh: succeeds in silence if the demo and the tests can mount here. Otherwise it prints
# one line with the reason and the remedy, and fails.
#
# The script tries a mount, because a container can forbid one in many ways. It does not use
# tallyfs, so a bug in tallyfs can't turn a failed test into a skipped one.
set -u
refuse() { echo "$*"; exit 1; }
container="start the container with --privileged"

[ "$(id -u)" = 0 ] || refuse "you are not root; run the same command as root, with /dev/fuse"
[ -c /dev/fuse ] || refuse "there is no /dev/fuse; run modprobe fuse, or $container"
(: <>/dev/fuse) 2>/dev/null || refuse "root can't open /dev/fuse; run modprobe fuse, or $container"
dir=$(mktemp -d) || refuse "there is no temporary directory; set TMPDIR"
trap 'rmdir "$dir"' EXIT
chown 65534 "$dir" 2>/dev/null || refuse "root can't act for other users; $container"
# The device is closed when mount(8) ends, so no call can wait for this file system.
mount --internal-only --no-canonicalize -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 \
	probe "$dir" 3<>/dev/fuse 2>/dev/null || refuse "root can't mount FUSE; $container"
umount --lazy --no-canonicalize "$dir"
