#!/bin/bash
# run.sh PART...: tries tallyfs on Debian's kernels, each in a virtual machine.
# The parts 5.10, 6.1 and 6.12 run tests.sh. The part boot runs boots.sh. The script needs root.
#
# BUILD     the folder with the programs, the tests and the package
# JOBS      how many machines run side by side; by default, one for each processor
# T         chooses the lines of tests.list that contain this word, or the demo
# VM_CACHE  the directory that keeps the kernels and the fresh system; by default, BUILD/vm
set -u -o pipefail
cd "$(dirname "$0")/../.." || exit 2
PATH=$PATH:/usr/sbin:/sbin BUILD=${BUILD:-build}
cache=${VM_CACHE:-$BUILD/vm}
# The package fits the release that has built it.
release=$(. /etc/os-release; echo "$VERSION_CODENAME")
declare -A suites=([5.10]=bullseye [6.1]=bookworm [6.12]=trixie [boot]=$release)

[ "$(id -u) $(uname -m)" = "0 x86_64" ] || { echo "this check needs root on amd64"; exit 2; }
for part; do
	[ -n "${suites[$part]:-}" ] || { echo "$part is none of: ${!suites[*]}"; exit 2; }
done
[ $# -gt 0 ] || { echo "name some of: ${!suites[*]}"; exit 2; }
if [ $# -gt 1 ]; then
	printf '%s\n' "$@" | xargs -n 1 -P "${JOBS:-$(nproc)}" tests/vm/run.sh | {
		passed=0
		while IFS= read -r line; do
			printf '%s\n' "$line"
			[[ $line != PASS* ]] || passed=$((passed + 1))
		done
		echo "$passed passed, $(($# - passed)) failed"
		[ $passed -eq $# ]
	}
	exit
fi
logs=$(mktemp -d "${TMPDIR:-/tmp}/tally-kernels-failed.XXXXXX")
trap 'exit 130' INT TERM

# prepare_system TREE: makes a system that runs boots.sh. It has no network, so the dependencies of
# the package are installed here.
prepare_system() {
	local tree=$1 package=("$BUILD"/tallyfs_*.deb) depends
	depends=$(dpkg-deb -f "${package[0]}" Depends | sed 's/ ([^)]*)//g; s/,//g') || return
	if [ "$(cat "$tree/test/depends" 2>/dev/null)" != "$depends" ]; then
		rm -rf --one-file-system "$tree"
		tests/system/bootstrap.sh "$release" "$tree" systemd-sysv udev dbus mount apparmor \
			iproute2 chrony "$depends" || return
		rm -r "$tree/var/lib/apt/lists"
		mkdir "$tree/test"
		echo "$depends" >"$tree/test/depends"
	fi
	echo n1 >"$tree/etc/hostname"
	echo 127.0.0.1 localhost n1 >"$tree/etc/hosts"
	cp "${package[0]}" "$tree/test/tallyfs.deb" && cp tests/vm/boots.sh "$tree/test" &&
		cp tests/vm/boots.service "$tree/etc/systemd/system" &&
		chroot "$tree" systemctl -q enable boots
}

try() {
	local kernel=$cache/${suites[$1]} tree=$cache/$release-system
	mkdir -p "$cache"
	# The part boot shares its kernel with another part.
	flock "$kernel.lock" tests/vm/fetch-kernel.sh "${suites[$1]}" "$kernel" || return
	if [ "$1" = boot ]; then
		prepare_system "$tree" && tests/vm/qemu.sh "$kernel" "$logs" --boot "$tree"
	else
		tests/vm/qemu.sh "$kernel" "$logs" --run tests/vm/tests.sh "$BUILD" "${T:-}"
	fi
}

if try "$1" 2>&1 | tee "$logs/output" | sed -u "s/^/    $1: /"; then
	echo "PASS $1 $SECONDS s"
	rm -r "$logs"
else
	echo "FAIL $1 $SECONDS s: the output and the logs are in $logs"
	exit 1
fi
