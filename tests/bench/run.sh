#!/bin/sh
# Run by `make bench`: all measurements, or only the parts that are named.
#
# The parts of bench.c measure this build alone. `compare` stands for all parts of the comparison
# with the last release, which compare/README.md lists. `mirrors` stands for all parts that
# README.md lists. `network` stands for the aims about round trips,
# `resources` for those of small machines, and `cost` for those of a long history.
set -u
cd "$(dirname "$0")/../.." || exit 2
alone() { "${BUILD:-build}/tests/bench/bench" "$@"; }
compare() { python3 -B tests/bench/compare/main.py "$@"; }
mirrors() { PYTHONPATH=tests/bench/compare python3 -B tests/bench/mirrors/main.py "$@"; }

status=0
if [ $# = 0 ]; then
	alone || status=$?
	[ $status -lt 128 ] || exit $status
	set -- compare mirrors
fi
for part; do
	case $part in
	compare | mirrors) $part ;;
	network) compare near five leased loopback loopback-five gets ;;
	resources)
		compare wear slow-disk idle-memory install idle loopback busy-crash ;;
	cost) compare deleted mirror-disk backup browse ;;
	mirrors-*) mirrors "${part#mirrors-}" ;;
	trees | walks | near | five | leased | large | join | lock | memory | defaults | \
		sites | gets | etcd | token | tokenless | million | equal | growth | restart | \
		kept | packing | loopback | loopback-five | wear | slow-disk | idle-memory | \
		install | idle | busy-crash | live | live-busy | past | crash | deleted | \
		mirror-disk | backup | browse | parallel | programs | sweep | sweep-history | \
		one-client | erasure)
		compare "$part" ;;
	*) alone "$part" ;;
	esac || status=$?
	[ $status -lt 128 ] || break
done
exit $status
