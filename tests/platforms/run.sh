#!/bin/bash
# run.sh [PLATFORM...]: builds and tries tallyfs on fresh Debian systems. The script needs root.
#
# A platform is a suite of Debian, or arm64, which is cross-built on trixie and runs under qemu.
# The default is bookworm, trixie, sid and arm64. If there are three or more suites, the first three
# then form one cluster. A step that fails leaves its whole output, and the script says where.
set -u
cd "$(dirname "$0")/../.." || exit 2
[ $# -gt 0 ] || set -- bookworm trixie sid arm64
[ "$(id -u)" = 0 ] || { echo "make check-platforms needs root"; exit 2; }
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-platforms.XXXXXX")
logs=$(mktemp -d "${TMPDIR:-/tmp}/tally-platforms-failed.XXXXXX")
# The mixed cluster leaves its mount points immutable.
trap 'chattr -f -i "$work"/*/etc/shared; rm -rf --one-file-system "$work"
	rmdir --ignore-fail-on-non-empty "$logs"' EXIT
trap 'exit 130' INT TERM
passed=0 failed=0 suites=()

# step NAME COMMAND...
step() {
	local name=$1 began=$SECONDS
	shift
	if timeout -k 10 1800 "$@" >"$logs/$name" 2>&1; then
		echo "PASS $name $((SECONDS - began)) s"
		sed -n 's/^note: /    /p' "$logs/$name"
		rm "$logs/$name"
		passed=$((passed + 1))
		return 0
	fi
	echo "FAIL $name: the whole output is in $logs/$name"
	tail -n 30 "$logs/$name" | sed 's/^/    /'
	failed=$((failed + 1))
	return 1
}

# try PLATFORM SUITE STEP...: runs these functions of steps.sh on a fresh system, until one fails.
try() {
	local platform=$1 tree=$work/$1 name
	step "$platform-bootstrap" tests/system/bootstrap.sh "$2" "$tree" make mount || return
	mkdir "$tree/src"
	cp -R Makefile ./*.md base raft store fs cmd ext docs tests "$tree/src"
	for name in "${@:3}"; do
		step "$platform-$name" tests/platforms/enter.sh "$tree" \
			/src/tests/platforms/steps.sh "$name" || return
	done
}

for platform; do
	if [ "$platform" = arm64 ]; then
		try arm64 trixie cross_build emulate
	elif try "$platform" "$platform" demo check fstab libfuse_tests package; then
		suites+=("$work/$platform")
	fi
done
[ ${#suites[@]} -lt 3 ] || step mixed-cluster unshare --net --mount --pid --mount-proc \
	--kill-child tests/platforms/mixed_cluster.sh "${suites[@]:0:3}"
echo "$passed passed, $failed failed"
[ $failed -eq 0 ]
