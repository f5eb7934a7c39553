#!/bin/sh
# run.sh [NAME...]: plants one bug at a time and runs the tests that have to notice. Prints for each
#
#	killed NAME by TEST (what noticed) [assertion FILE:LINE, if one failed]
#	SURVIVED NAME
#	TIMEOUT NAME in TEST    no verdict, because a busy machine may be the cause
#	BROKEN NAME (why)       it does not apply, does not build, or its test fails without it
#
# The last lines say how many bugs an assertion stopped, and "N passed, N failed". The script fails
# unless every mutant is killed.
# LAYER.mutants lists the mutants of a layer, with an empty line between them:
#
#	NAME: what the bug is    The description can continue on an indented line, whose first word
#	                         must not be "kill", "-" or "+".
#	kill TEST...             These programs run until one fails: unit/test_x, cluster/test_x,
#	                         kernel, power, sim or sim:SEEDS.
#	- CODE                   This code must occur exactly once in the layer's C files. White
#	                         space is ignored.
#	+ CODE                   This code replaces it, and may be empty.
#
# So a mutant still applies when its code is reformatted or moves to another function or file.
# Choose the shortest piece of code that shows what the mutant is about.
#
# Add a mutant to show that the randomized tests (simulator, power cuts, hunts) still find the bugs
# that they were written for. Also add one for a rule of Raft or of durability that those tests may
# miss. A rule that a unit test asserts directly needs no mutant.
#
# KILL="sim:200" runs the given programs instead of those that the mutants name. The result shows
# how many of the bugs these programs find.
#
# OUTPUTS=DIR keeps what the last test of each mutant printed, as DIR/NAME.
# TEST_TIMEOUT is the limit in seconds (300) for a unit or cluster test program.
#
# Everything happens in copies of the tree, one for each of JOBS (the number of processors). First
# all the tests run there without a bug. A program is ended at its first failure.
set -u
cd "$(dirname "$0")/../.." || exit 2
top=$PWD build=${BUILD:-build} jobs=${JOBS:-$(nproc)} seeds=${MUTANT_SEEDS:-60}
export KEEP_OBJECTS=1 # Only the planted file needs other flags.
failure='^not ok [0-9][0-9]* - '
scratch=$(mktemp -d "${TMPDIR:-/tmp}/tally-mutants.XXXXXX")
chmod 711 "$scratch" # Tests act as other users too.
trap 'rm -rf "$scratch"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

names=$*
[ -n "$names" ] || names=$(sed -n 's/^\([a-z0-9-]*\): .*/\1/p' tests/mutants/*.mutants)
# field NAME WORD: what follows WORD in the mutant's line that begins with it.
field() {
	awk -v name="$1:" -v word="$2" '
		FNR == 1 || NF == 0 { on = 0 }
		$1 == name { on = 1; next }
		on && $1 == word { sub(/^[^ ]+ ?/, ""); print }' "$top"/tests/mutants/*.mutants
}
killers() { echo "${KILL:-$(field "$1" kill)}"; }

# A program of the tree, as make names it.
program() {
	case $1 in
	sim*) echo "$build/tests/sim/sim" ;;
	kernel) echo "$build/tests/kernel/test_kernel" ;;
	power) echo "$build/tests/power/test_power" ;;
	*) echo "$build/tests/$1" ;;
	esac
}
targets() {
	for test in $*; do
		program "$test"
		case $test in cluster/* | power) echo all ;; esac
	done
}

# run TEST: leaves the output in $out. Returns 0 if the test passed, 124 if it ran out of time.
run() {
	case $1 in
	sim:*) runs=${1#sim:} ;;
	*) runs=$seeds ;;
	esac
	case $1 in
	sim*) limit=$((90 + 2 * runs)) ;;
	power) limit=900 ;;
	*) limit=${TEST_TIMEOUT:-300} ;;
	esac
	: >"$out"
	rm -rf "$out.logs" && mkdir "$out.logs"
	# A shell lets a background job ignore INT and QUIT, but tests send these signals.
	# In a shared mount namespace, another test's copy of that namespace keeps a mount alive.
	RUNS=$runs JOBS=1 TMPDIR=$scratch TEST_LOGS=$out.logs CMOCKA_MESSAGE_OUTPUT=TAP \
		timeout -k 5 "$limit" env --default-signal=INT,QUIT \
		unshare --mount "$(program "$1")" >"$out" 2>&1 &
	child=$!
	tail -n +1 -f -s 0.1 --pid=$child "$out" |
		{ grep -aq "$failure" && kill $child 2>/dev/null; }
	wait $child 2>/dev/null
	status=$?
	! grep -aq "$failure" "$out" || return 1
	[ $status -ne 137 ] || status=124
	return $status
}

# noticed STATUS: prints the first failure in $out, or else the exit status.
noticed() {
	awk -v status="$1" -v failure="$failure" '
		sub(failure, "") || sub(/^VIOLATION with /, "") {
			print substr($0, 1, 160); found = 1; exit
		}
		END { if (!found) print "status " status }' "$out"
}

# asserted: prints the place of an assertion that failed in the last test or in one of its daemons.
asserted() {
	grep -rahoE 'Assertion failed at [^ :]+:[0-9]+' "$out" "$out.logs" |
		sed -n '1s/.* \(.*\)/ [assertion \1]/p'
}

# One mutant, in the tree that is the working directory.
try() {
	name=$2 layer=$(basename "$(grep -l "^$2: " tests/mutants/*.mutants)" .mutants)
	for test in $(killers "$name"); do
		! grep -aq "^${test%:*}[:0-9]* fails without" "$scratch/unsound" ||
			{ echo "BROKEN $name ($test fails without a mutant)" && return; }
	done
	# shellcheck disable=SC2046
	if ! FROM=$(field "$name" -) TO=$(field "$name" +) awk -f tests/mutants/plant.awk \
		$(find "$layer" -name '*.c') >"$scratch/planted.$1"; then
		echo "BROKEN $name (the code that it replaces is not in $layer/ exactly once)"
		return
	fi
	read -r file <"$scratch/planted.$1"
	object=$build/${file%.c}.o
	cp "$file" "$scratch/original.$1"
	cp "$object" "$scratch/object.$1"
	tail -n +2 "$scratch/planted.$1" >"$file"
	# shellcheck disable=SC2046
	if make -j1 SAN=-w $(targets $(killers "$name")) >"$scratch/make.$1" 2>&1; then
		verdict="SURVIVED $name"
		for test in $(killers "$name"); do
			run "$test"
			case $? in
			0) ;;
			124) verdict="TIMEOUT $name in $test" ;;
			*)
				verdict="killed $name by $test ($(noticed $status))$(asserted)"
				break
				;;
			esac
		done
		[ -z "${OUTPUTS:-}" ] || cp "$out" "$OUTPUTS/$name"
	else
		verdict="BROKEN $name (does not build: $(grep -m1 error "$scratch/make.$1"))"
	fi
	echo "$verdict"
	cp "$scratch/original.$1" "$file"
	cp "$scratch/object.$1" "$object"
}

# baseline WORKER TEST: runs a test without a mutant.
baseline() {
	# shellcheck disable=SC2046
	make -j1 $(targets "$2") >"$out" 2>&1 && run "$2" && return
	echo "$2 fails without a mutant: $(noticed $?)"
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
# The simulator always begins with seed 1, so its longest run includes the shorter ones.
tests=$(for name in $names; do killers "$name"; done | tr ' ' '\n' |
	sed "s/^sim$/sim:$seeds/" | sort -u)
tests="$(echo "$tests" | grep '^sim:' | sort -t: -k2n | tail -1) $(echo "$tests" | grep -v '^sim:')"
# shellcheck disable=SC2046,SC2086
make -j"$jobs" $(targets $tests | sort -u) >"$scratch/make" 2>&1 || { cat "$scratch/make"; exit 2; }
for worker in $(seq "$jobs"); do
	tree=$scratch/tree.$worker
	mkdir -p "$tree/$build"
	cp -a base raft store fs cmd docs tests Makefile "$tree/"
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
