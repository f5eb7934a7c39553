#!/bin/sh
# check-deb.sh PACKAGE PREVIOUS [SCRIPT...]: makes a fresh system of this machine's Debian release,
# and lets these scripts, or all below, boot it and try the package. The script needs root.
# PREVIOUS is the last release's package. If that file is missing, the upgrade is not tested.
# DEBIAN_CACHE  a directory that keeps the bootstrapped system for later runs; by default, none
set -eu
package=$1 previous=$2 here=$(dirname "$0")
shift 2
scripts=${*:-first_use node_file lost_machines examples kept_mount programs owners pair year upgrade
	operations}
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
[ -e "$fresh/etc/debian_version" ] ||
	"$here/bootstrap.sh" "$(. /etc/os-release; echo "$VERSION_CODENAME")" "$fresh" \
		systemd dbus curl man-db
[ "$fresh" = "$tree" ] || cp -a "$fresh" "$tree"
# The machines reach only each other. So all that the tests install waits in the cache of apt.
# The package's dependencies are installed once for all machines, which saves minutes.
# The procedures also need rsync, openssl and sqlite3.
cp "$package" "$tree"
quietly chroot "$tree" sh -c 'apt-get update &&
	apt-get satisfy -y -o Dpkg::Options::=--force-unsafe-io \
		"$(dpkg-deb -f tallyfs_*.deb Depends)" rsync openssl sqlite3'
# Each group is fetched alone, because apt's choice among alternatives depends on the whole list.
for group in nginx vim needrestart "patroni python3-etcd postgresql" \
	"openssh-server sudo nginx certbot pebble postfix"; do
	quietly chroot "$tree" sh -c "apt-get install -y --download-only ./tallyfs_*.deb $group"
done
mkdir "$work/machines"

run_script() {
	case $1 in
	operations) set -- operations --tree "$tree" --cgroup "$cgroup" ;;
	upgrade)
		if [ ! -e "$previous" ]; then
			echo "skipped: the upgrade, because the last release's package is missing"
			return
		fi
		cp "$previous" "$tree/previous.deb" || return
		set -- upgrade "$tree" "$cgroup"
		;;
	*) set -- "$1" "$tree" "$cgroup" ;;
	esac
	file=$here/$1.py
	shift
	python3 -B "$file" "$work/machines" "$@"
}

failed=
for script in $scripts; do
	echo "-- $script"
	run_script "$script" || failed="$failed $script"
done
[ -z "$failed" ] || { echo "failed:$failed"; exit 1; }
