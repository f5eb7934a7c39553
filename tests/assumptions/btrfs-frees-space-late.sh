#!/bin/sh
# btrfs reports the space of a deleted file as used, even after the deletion is durable.
#
# Expected: after unlink(2) and an fsync(2) of the directory, statvfs(2) shows the space as free.
#
# Seen: it does so only after the next transaction commit, which by default comes every 30 seconds.
# The fsync writes only the log tree. Allocations, in contrast, show immediately.
#
# Why it matters: a program that deletes old data until statvfs shows enough space deletes all of
# it. A write-ahead log that creates and removes segments seems to fill the disk.
#
# Version: Linux 7.3, with a file system made by btrfs-progs 6.2 (Debian 12). Output:
#
#   after unlink and fsync of the directory: 0 MiB freed
#   after syncfs: 32 MiB freed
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
truncate -s 512M image
LD_LIBRARY_PATH=$(dirname "$(find progs -name liblzo2.so.2)") progs/sbin/mkfs.btrfs -q image \
	>/dev/null
mount -o loop,commit=300 image mnt

free_mib() { df -m --output=avail mnt | tail -n 1; }
head -c 32M /dev/zero >mnt/file
sync -f mnt
before=$(free_mib)
rm mnt/file
sync mnt
echo "after unlink and fsync of the directory: $(($(free_mib) - before)) MiB freed" >seen
sync -f mnt
echo "after syncfs: $(($(free_mib) - before)) MiB freed" >>seen
cat seen
diff - seen <<'END'
after unlink and fsync of the directory: 0 MiB freed
after syncfs: 32 MiB freed
END
