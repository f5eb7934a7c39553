#!/bin/sh
# run.sh [NAME...]: plants one bug at a time, and runs the test that must detect it. README.md
# explains the format of a mutant, the verdicts and the settings. Start it with `make mutants`.
#
# The work happens in copies of the tree, one for each of JOBS. All tests first run there without a
# bug, so that a test which fails anyway kills nothing. A program is stopped at its first failure.
set -fu
cd "$(dirname "$0")/../.." || exit 2
top=$PWD build=${BUILD:-build} jobs=${JOBS:-$(nproc)}
lists=$(find "$top/tests/mutants" -name '*.mutants' | sort)
. tests/short.env
export KEEP_OBJECTS=1 # Only the planted file needs other flags.
# The simulator's second process would play all its seeds before cmocka reports the failure.
failure='^(not ok [0-9]+ - |VIOLATION with )'
scratch=$(mktemp -d "${TMPDIR:-/tmp}/tally-mutants.XXXXXX")
chmod 711 "$scratch" # Tests act as other users too.
trap 'rm -rf "$scratch"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

names=$*
# shellcheck disable=SC2086
[ -n "$names" ] || names=$(sed -n 's/^\([a-z0-9-]*\): .*/\1/p' $lists)
# field NAME WORD: what follows WORD in the mutant's line that begins with it.
field() {
	# shellcheck disable=SC2086
	awk -v name="$1:" -v word="$2" '
		FNR == 1 || NF == 0 { on = 0 }
		$1 == name { on = 1; next }
		on && $1 == word { sub(/^[^ ]+ ?/, ""); print }' $lists
}
for name in $names; do
	[ -n "$(field "$name" -)" ] || { echo "no mutant is named $name" >&2; exit 2; }
done
killer() { echo "${KILL:-$(field "$1" kill)}"; }

# targets TEST...: prints what make has to build for these tests.
targets() {
	for test; do
		echo "$build/tests/${test%%:*}"
		case $test in cluster/* | power/*) echo all ;; esac
	done
}

# run TEST: leaves the output in $out. Returns 0 if the test passed, 124 if it ran out of time.
run() {
	only='*'
	case $1 in *:*) only=${1#*:} ;; esac
	: >"$out"
	rm -rf "$out.logs" && mkdir "$out.logs"
	# A shell lets a background job ignore INT and QUIT, but tests send these signals.
	# In a shared mount namespace, another test's copy of that namespace keeps a mount alive.
	# In the caller's session, a test would get no old versions if a CI runner above it listens.
	TEST_ONLY=$only TMPDIR=$scratch TEST_LOGS=$out.logs CMOCKA_MESSAGE_OUTPUT=TAP \
		setsid timeout -k 5 "${TEST_TIMEOUT:-600}" env --default-signal=INT,QUIT \
		unshare --mount "$build/tests/${1%%:*}" >"$out" 2>&1 &
	child=$!
	tail -n +1 -f -s 0.1 --pid=$child "$out" |
		{ grep -aqE "$failure" && kill $child 2>/dev/null; }
	wait $child 2>/dev/null
	status=$?
	! grep -aqE "$failure" "$out" || return 1
	[ $status -ne 137 ] || status=124
	return $status
}

# noticed STATUS: prints the first failure in $out, or else the exit status.
noticed() {
	awk -v status="$1" -v failure="$failure" '
		sub(failure, "") { print substr($0, 1, 160); found = 1; exit }
		END { if (!found) print "status " status }' "$out"
}

# asserted: prints the place of an assertion that failed in the last test or in one of its daemons.
asserted() {
	grep -rahoE 'Assertion failed at [^ :]+:[0-9]+' "$out" "$out.logs" |
		sed -n '1s/.* \(.*\)/ [assertion \1]/p'
}

# One mutant, in the tree that is the working directory.
try() {
	name=$2 test=$(killer "$2")
	# shellcheck disable=SC2086
	layer=$(basename "$(grep -l "^$name: " $lists)" .mutants)
	[ -d "$layer" ] || layer="raft store"
	layer="$layer ext"
	if grep -aqF "$test does not pass without" "$scratch/unsound"; then
		echo "BROKEN $name ($test does not pass without a mutant)"
		return
	fi
	# shellcheck disable=SC2046,SC2086
	if ! FROM=$(field "$name" -) TO=$(field "$name" +) awk -f tests/mutants/plant.awk \
		$(find $layer -name '*.c') >"$scratch/planted.$1"; then
		echo "BROKEN $name (the code that it replaces is not in $layer exactly once)"
		return
	fi
	read -r file <"$scratch/planted.$1"
	object=$build/${file%.c}.o
	cp "$file" "$scratch/original.$1"
	cp "$object" "$scratch/object.$1"
	tail -n +2 "$scratch/planted.$1" >"$file"
	# shellcheck disable=SC2046
	if make -j1 LTO= SAN=-w $(targets "$test") >"$scratch/make.$1" 2>&1; then
		run "$test"
		case $? in
		0) verdict="SURVIVED $name in $test" ;;
		124) verdict="TIMEOUT $name in $test" ;;
		*) verdict="killed $name by ${test%%:*} ($(noticed $status))$(asserted)" ;;
		esac
		[ -z "${OUTPUTS:-}" ] || cp "$out" "$OUTPUTS/$name"
	else
		verdict="BROKEN $name (does not build: $(grep -m1 error "$scratch/make.$1"))"
	fi
	echo "$verdict"
	cp "$scratch/original.$1" "$file"
	cp "$scratch/object.$1" "$object"
}

# baseline WORKER TEST: runs a test without a mutant. A test that is skipped, or a name that matches
# no test, does not pass.
baseline() {
	# shellcheck disable=SC2046
	make -j1 LTO= $(targets "$2") >"$out" 2>&1 && run "$2" &&
		grep -a '^ok ' "$out" | grep -qv '# SKIP' && return
	echo "$2 does not pass without a mutant: $(noticed $?)"
	sed 's/^/    /' "$out"
}

# each FUNCTION ITEM...: calls FUNCTION WORKER ITEM for each item, in the tree of a free worker.
each() {
	action=$1
	shift
	for worker in $(seq "$jobs"); do
		(
			cd "$scratch/tree.$worker" || exit 2
			out=$scratch/out.$worker turn=0
			for item; do
				turn=$((turn + 1))
				! mkdir "$scratch/$action.$turn" 2>/dev/null ||
					"$action" "$worker" "$item"
			done
		) &
	done
	wait
}

begin=$(date +%s)
tests=$(for name in $names; do killer "$name"; done | sort -u)
# shellcheck disable=SC2046,SC2086
make -j"$(nproc)" $(targets $tests | sort -u) >"$scratch/make" 2>&1 ||
	{ cat "$scratch/make"; exit 2; }
for worker in $(seq "$jobs"); do
	tree=$scratch/tree.$worker
	mkdir -p "$tree/$build"
	cp -a base raft store fs cmd ext docs tests Makefile "$tree/"
	(cd "$build" && find . -name '*.[oadch]' -exec cp -a --parents -t "$tree/$build" {} +)
done
# shellcheck disable=SC2086
each baseline $tests | tee "$scratch/unsound"
echo "the tests without a mutant took $(($(date +%s) - begin)) s"
# shellcheck disable=SC2086
each try $names | tee "$scratch/verdicts"
killed=$(grep -c '^killed' "$scratch/verdicts")
all=$(echo "$names" | wc -w)
grep -v '^killed' "$scratch/verdicts"
echo "took $(($(date +%s) - begin)) s"
stopped=$(grep -ac '^killed .* \[assertion [^ ]*\]$' "$scratch/verdicts")
echo "an assertion stopped $stopped of $all planted bugs"
echo "$killed passed, $((all - killed)) failed"
[ "$killed" -eq "$all" ]
