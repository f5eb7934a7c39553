#!/bin/sh
# sanitize.sh address|thread BUILD: runs the unit tests of a sanitized build, and its cluster tests
# with a tenth of the rounds.
set -eu
kind=$1 build=$2
here=$(cd "$(dirname "$0")" && pwd)
# Copies that every user may read: some tests start programs as others.
lib=$(mktemp -d)
trap 'rm -rf "$lib"' EXIT
chmod 755 "$lib"
install -m 644 "$here"/../lib/*.supp "$lib"
export ASAN_OPTIONS="suppressions=$lib/asan.supp:detect_leaks=1"
ASAN_OPTIONS="$ASAN_OPTIONS:detect_stack_use_after_return=1:strict_string_checks=1"
export LSAN_OPTIONS="suppressions=$lib/lsan.supp:print_suppressions=0"
export UBSAN_OPTIONS="print_stacktrace=1"
export TSAN_OPTIONS="suppressions=$lib/tsan.supp:halt_on_error=0:second_deadlock_stack=1"
export TEST_SCALE=10 TEST_TIMEOUT=600
# Sanitized programs work more than others, so fewer run side by side. The extra job makes up for
# the programs that only wait for timeouts.
export JOBS="${JOBS:-$((2 * $(nproc) + 1))}"
# The thread sanitizer makes some code 20 times slower. These two then need all processors.
if [ "$kind" = thread ]; then
	export ALONE="cluster/etcd/test_etcd_move_in cluster/recovery/test_recovery"
	TEST_TIMEOUT=1200
fi

# Some kernels place memory where the thread sanitizer does not expect it. The tests then run
# without address randomization.
first=$(ls "$build"/tests/unit/*/test_* | grep -v '\.[od]$' | head -1)
RUN_PREFIX=
if [ "$kind" = thread ] && "$first" 2>&1 | grep -q 'unexpected memory mapping'; then
	RUN_PREFIX="setarch -R"
fi
export RUN_PREFIX

# The thread sanitizer skips the long tests of code without threads. It also skips test_catchup,
# which moves much data through code that test_transfer and test_snapshot cover.
left_out='/test_(raft_random|lincheck_random|membership|wal_power|replica|index|lock|links'
left_out="$left_out|manuals|draft|catchup)\$"
[ "$kind" = thread ] || left_out='^$'
# QUICK=1 also leaves out the slowest cluster tests, which take a fifth of the time.
slowest='/cluster/.*/test_(operations|programs|members|catchup|network|mirror_setup)$'
[ -z "${QUICK:-}" ] || left_out="$left_out|$slowest"
tests() { ls "$build"/tests/"$1"/*/test_* | grep -v '\.[od]$' | grep -Ev "$left_out"; }
# The model of the kernel has only one real thread.
model=
[ "$kind" = thread ] || model=$build/tests/kernel/test_kernel
# shellcheck disable=SC2046,SC2086
"$here/run.sh" $(tests cluster) $model $(tests unit)
