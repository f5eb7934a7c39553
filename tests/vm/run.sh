#!/bin/bash
# run.sh PART...: tries tallyfs on Debian's kernels, in one virtual machine after the other.
# The parts 5.10, 6.1 and 6.12 run tests.sh. The part boot runs boots.sh. The script needs root.
#
# BUILD     the folder with the programs, the tests and the package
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
logs=$(mktemp -d "${TMPDIR:-/tmp}/tally-kernels-failed.XXXXXX")
trap 'rmdir --ignore-fail-on-non-empty "$logs"' EXIT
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
	tests/vm/fetch-kernel.sh "${suites[$1]}" "$kernel" || return
	if [ "$1" = boot ]; then
		prepare_system "$tree" && tests/vm/qemu.sh "$kernel" "$logs/$1" --boot "$tree"
	else
		tests/vm/qemu.sh "$kernel" "$logs/$1" --run tests/vm/tests.sh "$BUILD" "${T:-}"
	fi
}

passed=0 failed=0
for part; do
	began=$SECONDS
	mkdir -p "$logs/$part"
	if try "$part" 2>&1 | tee "$logs/$part/output" | sed -u 's/^/    /'; then
		echo "PASS $part $((SECONDS - began)) s"
		rm -r "${logs:?}/$part"
		passed=$((passed + 1))
	else
		echo "FAIL $part $((SECONDS - began)) s: the output and the logs are in $logs/$part"
		failed=$((failed + 1))
	fi
done
echo "$passed passed, $failed failed"
[ $failed -eq 0 ] && [ $passed -gt 0 ]
