#!/bin/sh
# btrfs refuses to disable copy-on-write in the same call that clears a flag for compression.
#
# Expected: FS_IOC_SETFLAGS replaces all flags, so only the new set must be valid. No copy-on-write
# (C) excludes compression (c), so `chattr -c +C` works, and C agrees with "don't compress" (m).
#
# Seen: `chattr -c +C` fails with EINVAL, although the same change succeeds in two calls. The flag m
# excludes C in the same way, although both flags turn compression off.
#
# Why it matters: a program that sets C on its data directory needs two calls, because the directory
# may have inherited c or m from its parent.
#
# Version: Linux 7.3, with btrfs-progs 6.2 and chattr of e2fsprogs 1.47.0 (Debian 12). The output is
# at the end of this file.
#
# Needs root, a loop device and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'cd /; umount -q "$tmp/mnt" || :; rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download 'btrfs-progs=6.2-*' liblzo2-2 \
	e2fsprogs=1.47.0-2+b2 libext2fs2=1.47.0-2+b2
for package in *.deb; do dpkg -x "$package" progs; done
LD_LIBRARY_PATH=$(echo "$tmp"/progs/lib/*-linux-*):$(echo "$tmp"/progs/usr/lib/*-linux-*)
export LD_LIBRARY_PATH LC_ALL=C PATH="$tmp/progs/sbin:$tmp/progs/usr/bin:$PATH"
mkdir mnt
truncate -s 512M image
mkfs.btrfs -q image >/dev/null
mount -o loop image mnt

change() {
	said=$(chattr "$@" "$dir" 2>&1) || :
	echo "chattr $*: ${said:-ok}, flags [$(lsattr -d "$dir" | cut -d' ' -f1 | tr -d -)]"
}
for flag in c m; do
	mkdir mnt/$flag
	chattr +$flag mnt/$flag
	dir=mnt/$flag/data
	mkdir $dir
	change +C
	change -$flag +C
	change -$flag
	change +C
done >seen
cat seen
diff - seen <<'END'
chattr +C: chattr: Invalid argument while setting flags on mnt/c/data, flags [c]
chattr -c +C: chattr: Invalid argument while setting flags on mnt/c/data, flags [c]
chattr -c: ok, flags []
chattr +C: ok, flags [C]
chattr +C: chattr: Invalid argument while setting flags on mnt/m/data, flags [m]
chattr -m +C: chattr: Invalid argument while setting flags on mnt/m/data, flags [m]
chattr -m: ok, flags []
chattr +C: ok, flags [C]
END
