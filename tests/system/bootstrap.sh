#!/bin/sh
# bootstrap.sh SUITE DIRECTORY PACKAGE...: makes a minimal Debian system with these packages.
# The script needs root, and prints nothing unless it fails.
# MIRROR  where Debian comes from; by default, where apt on this machine has it from
set -eu
suite=$1 tree=$2
shift 2
mirror=$("$(dirname "$0")/debian-mirror.sh")

# The lists of sid are valid for a week, and a mirror can lag by more. Signatures are still checked.
said=$(unshare --mount mmdebstrap --mode=root --variant=apt --include="$*" \
	--keyring=/usr/share/keyrings/debian-archive-keyring.gpg --skip=cleanup/apt/lists \
	--aptopt='Acquire::Check-Valid-Until "false"' --dpkgopt=force-unsafe-io \
	"$suite" "$tree" "$mirror" 2>&1) ||
	{ printf '%s\ncannot make a fresh %s\n' "$said" "$suite"; exit 1; }
cp /etc/hosts /etc/resolv.conf "$tree/etc/"
# systemd makes this link at boot, and fusermount3 of Debian 12 can't unmount without it.
ln -sf ../proc/self/mounts "$tree/etc/mtab"
