#!/bin/bash
# run.sh STATIC DIST VERSION ARCH [PART...]: tries what `make dist` has made. The script needs root.
# The parts are files, programs, image, roots and systemd. For another architecture than this
# machine's, only the first two run, under qemu.
# DIST_CACHE  a directory that keeps the bootstrapped systems for later runs; by default, none
set -euo pipefail
HERE=$(realpath "$(dirname "$0")") STATIC=$(realpath "$1") DIST=$(realpath "$2") VERSION=$3 ARCH=$4
CPU=$(dpkg-architecture -a"$ARCH" -qDEB_HOST_GNU_CPU 2>/dev/null)
export HERE STATIC DIST VERSION ARCH CPU LC_ALL=C
export ARCHIVE=$DIST/tallyfs-$VERSION-$ARCH.tar.gz IMAGE=$DIST/tallyfs-$VERSION-$ARCH.oci.tar \
	RPM=$DIST/tallyfs-$VERSION-1.$CPU.rpm QEMU=
shift 4
parts="files programs image roots systemd"
[ "$CPU" = "$(uname -m)" ] || QEMU=qemu-$CPU parts="files programs"
work=$(mktemp -d) cgroup=
cache=$(realpath -m "${DIST_CACHE:-$work}")
mkdir -p "$cache" "$work/part"
trap 'rm -rf --one-file-system "$work"
	[ -z "$cgroup" ] || find "$cgroup" -depth -type d -exec rmdir {} +' EXIT
trap 'exit 130' INT TERM

# system SUITE PACKAGE...
system() {
	[ -L "$cache/$1/etc/mtab" ] || "$HERE/../system/bootstrap.sh" "$1" "$cache/$1" "${@:2}"
}
debian_13() { system trixie systemd dbus rpm procps; }

# Runs a script in an empty directory. Its processes, mounts and addresses end with it.
isolated() {
	timeout -s KILL 300 unshare --net --pid --mount-proc --kill-child sh -ec '
		mount -t tmpfs -o mode=755 tmpfs "$0"; cd "$0"; ip link set lo up
		umount --all --types fuse.tallyfs --lazy --no-canonicalize
		bash -euxo pipefail "$@"; exit $?' "$work/part" "$HERE/$1.sh" "${@:2}"
}

part_files() { isolated files; }
part_programs() { isolated programs; }
part_image() { isolated image; }

part_roots() {
	debian_13 && system bullseye mount && isolated roots "$cache/bullseye" "$cache/trixie"
}

part_systemd() {
	debian_13 &&
		python3 -B "$HERE/systemd.py" "$work/part" "$cache/trixie" "$cgroup"
}

# shellcheck disable=SC2048
for part in ${*:-$parts}; do
	if [ "$part" = systemd ]; then
		cgroup=$(findmnt -fn -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
		cgroup=$cgroup/tallyfs-check-$$
		mkdir "$cgroup"
	fi
	began=$SECONDS
	"part_$part" >"$work/log" 2>&1 || { tail -n 40 "$work/log"; echo "FAIL $part"; exit 1; }
	echo "PASS $part, in $((SECONDS - began)) s"
	sed -n 's/^note: /    /p' "$work/log"
done
