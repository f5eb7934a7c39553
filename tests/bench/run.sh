#!/bin/sh
# Run by `make bench`: all measurements, or only the parts that are named.
#
# The parts of bench.c measure this build alone. `compare` stands for all parts of the comparison
# with the last release, which compare/README.md lists.
set -u
cd "$(dirname "$0")/../.."
alone() { "${BUILD:-build}/tests/bench/bench" "$@"; }
compare() { python3 -B tests/bench/compare/main.py "$@"; }

status=0
if [ $# = 0 ]; then
	alone || status=$?
	[ $status -lt 128 ] || exit $status
	set -- compare
fi
for part; do
	case $part in
	compare) compare ;;
	trees | walks | distance | leased | listing | large | join | lock | memory | defaults) compare "$part" ;;
	*) alone "$part" ;;
	esac || status=$?
	[ $status -lt 128 ] || break
done
exit $status
