#!/bin/sh
# On a full btrfs, overwriting a file in place commits one transaction per page.
#
# Expected: a file without copy-on-write (chattr +C) needs no new blocks for an overwrite, so the
# overwrite costs about the same whether or not the disk is full.
#
# Seen: on a full disk it succeeds, but overwriting 1 MiB commits about 256 transactions of the
# whole file system. That took 0.8 s instead of 5 ms.
#
# Why it matters: a write-ahead log that has allocated its space in advance slows down to about
# 1 MB/s just when the disk fills. Writes queue up, so a limit on the log's growth must count the
# queued bytes too.
#
# Version: Linux 6.18, with a file system made by btrfs-progs 6.2 (Debian 12). Output:
#
#   with free space: fewer than 10 commits
#   on a full disk: over 200 commits
#
# Needs root, a loop device and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'cd /; umount -q "$tmp/mnt" || :; rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download 'btrfs-progs=6.2-*' liblzo2-2
for package in *.deb; do dpkg -x "$package" progs; done
mkdir mnt
truncate -s 128M image
uuid=$(cat /proc/sys/kernel/random/uuid)
LD_LIBRARY_PATH=$(dirname "$(find progs -name liblzo2.so.2)") progs/sbin/mkfs.btrfs -q -m single \
	-U "$uuid" image >/dev/null
mount -o loop,commit=300 image mnt

commits() { sed -n 's/^commits //p' "/sys/fs/btrfs/$uuid/commit_stats"; }
overwrite() {
	before=$(commits)
	dd if=/dev/zero of=mnt/file bs=1M count=1 conv=notrunc,fdatasync status=none
	count=$(($(commits) - before))
	if [ $count -lt 10 ]; then
		count="fewer than 10"
	elif [ $count -gt 200 ]; then
		count="over 200"
	fi
	echo "$1: $count commits"
}
touch mnt/file
chattr +C mnt/file
head -c 1M /dev/zero >>mnt/file
sync -f mnt
overwrite "with free space" >seen
# A sync frees what the file system had set aside for the writes.
for _ in 1 2 3; do
	cat /dev/zero >>mnt/ballast 2>/dev/null || :
	sync -f mnt
done
overwrite "on a full disk" >>seen
cat seen
diff - seen <<'END'
with free space: fewer than 10 commits
on a full disk: over 200 commits
END
