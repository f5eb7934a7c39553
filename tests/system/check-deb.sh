#!/bin/sh
# check-deb.sh PACKAGE: makes a fresh Debian 12, and lets first_use.py and operations.py boot it and
# try the package. The script needs root.
# MIRROR  where Debian comes from; by default, where apt on this machine has it from
# DEBIAN_CACHE  a directory that keeps the bootstrapped system for later runs; by default, none
set -eu
package=$1 here=$(dirname "$0")
mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' \
	'Codename: bookworm' 'Origin: Debian' | head -n 1)}
[ -n "$mirror" ] ||
	{ echo "apt knows no source of Debian 12: run apt-get update, or set MIRROR=URL"; exit 1; }
hierarchy=$(findmnt -fn -t cgroup2 -o TARGET) ||
	{ echo "systemd needs a mounted cgroup2 file system"; exit 1; }
cgroup=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/tallyfs-check-$$
mkdir "$cgroup"
work=$(mktemp -d)
tree=$work/tree
trap 'rm -rf --one-file-system "$work"; find "$cgroup" -depth -type d -exec rmdir {} +' EXIT
trap 'exit 130' INT TERM
quietly() { "$@" >"$work/log" 2>&1 || { tail -n 30 "$work/log"; exit 1; }; }

fresh=${DEBIAN_CACHE:-$tree}
# debootstrap removes its own directory from the system when it has finished.
if [ ! -e "$fresh/etc/debian_version" ] || [ -e "$fresh/debootstrap" ]; then
	echo "debootstrap: this takes some minutes"
	quietly unshare --mount debootstrap --variant=minbase --include=systemd,dbus,curl,man-db \
		bookworm "$fresh" "$mirror"
fi
[ "$fresh" = "$tree" ] || cp -a "$fresh" "$tree"
# The machines reach only each other. So nginx and what the package recommends wait in apt's cache.
# The package's dependencies are installed once for all machines, which saves minutes.
# The procedures also need ip(8).
cp "$package" "$tree"
quietly chroot "$tree" sh -c 'apt-get update &&
	apt-get satisfy -y -o Dpkg::Options::=--force-unsafe-io \
		"$(dpkg-deb -f tallyfs_*.deb Depends)" iproute2'
quietly chroot "$tree" sh -c 'apt-get install -y --download-only ./tallyfs_*.deb nginx'
mkdir "$work/machines"
python3 -B "$here/first_use.py" "$work/machines" "$tree" "$cgroup"
python3 -B "$here/operations.py" "$work/machines" --tree "$tree" --cgroup "$cgroup"
