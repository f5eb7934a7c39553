#!/bin/sh
# sanitize.sh address|thread PROGRAM[:TEST]...: runs sanitized test programs with run.sh. Tests that
# repeat in rounds run a tenth of them.
set -eu
kind=$1
shift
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
export JOBS="${JOBS:-$(($(nproc) + 1))}"
# This one starts tallyctl very often, and the address sanitizer makes each start slow.
[ "$kind" = thread ] || export ALONE=cluster/daemon/test_manuals
# The thread sanitizer makes some code 20 times slower. These four then need all processors.
if [ "$kind" = thread ]; then
	export ALONE="cluster/etcd/test_etcd_move_in cluster/etcd/test_etcd_server"
	ALONE="$ALONE cluster/recovery/test_recovery cluster/replication/test_damage"
	TEST_TIMEOUT=1200
fi

# Some kernels place memory where the thread sanitizer does not expect it. The tests then run
# without address randomization.
RUN_PREFIX=
if [ "$kind" = thread ] && TEST_ONLY=- "${1%%:*}" 2>&1 | grep -q 'unexpected memory mapping'; then
	RUN_PREFIX="setarch -R"
fi
export RUN_PREFIX
"$here/run.sh" "$@"
