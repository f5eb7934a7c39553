#!/bin/bash
# tests.sh BUILD WORD: runs in a virtual machine. It runs the demo and the lines of tests.list, as
# far as they contain WORD. One program runs at a time, because the machine has one slow processor.
set -u -o pipefail
export BUILD=$1 TEST_SCALE=10 JOBS=1 MUST_MOUNT=1
word=$2 ran=0 failed=0
echo "Linux $(uname -r)"
tests/scripts/can-mount.sh || exit 1

if [[ demo == *"$word"* ]]; then
	ran=1
	if tests/scripts/demo.sh >/tmp/demo 2>&1; then echo "PASS the demo $SECONDS s"
	else echo "FAIL the demo"; tail -n 30 /tmp/demo; failed=1
	fi
fi
while read -r -u 3 program pattern _; do
	[[ $program == [a-z]* && "$program $pattern" == *"$word"* ]] || continue
	ran=1
	TEST_ONLY=$pattern tests/scripts/run.sh "$BUILD/tests/$program" 3<&- |
		sed -E "/^(took|output and logs|[0-9]+ passed,) /d
			s|^(....) \[1/1\](.*)|\1\2  $pattern|" || failed=1
done 3<tests/vm/tests.list

find /tmp -maxdepth 1 -name 'tally-failed.*' -exec cp -R {} /run/logs \;
[ $ran = 1 ] || { echo "no line of tests/vm/tests.list contains $word"; exit 1; }
exit $failed
