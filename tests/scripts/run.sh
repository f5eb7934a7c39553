#!/bin/sh
# run.sh PROGRAM[:TEST]...: runs cmocka programs side by side, in the order given. With :TEST, a
# program runs only the tests whose names match that pattern. The script prints a line for each
# program when it ends, the output of those that failed, and the sum as the last line.
# Each program's line tells how many have ended, as in "PASS [ 12/140]".
# It fails if a test failed, or if a program crashed, ran past TEST_TIMEOUT seconds, ran no test, or
# left something mounted.
#
# A program that fails leaves a directory tally-failed.* in TMPDIR, which the report names. It holds
# the program's output, and the logs that the program has put into the directory TEST_LOGS.
#
# ALONE       names more programs that run alone, at the end, as in "cluster/fs/test_tail"
# JOBS        how many run at a time: 3 a processor by default, since they mostly wait
# MUST_MOUNT  with 1, fails where tests can't mount; by default, those tests are skipped there
# NOTES=1     prints the figures that programs note, also for the programs that passed
# RUN_PREFIX  goes before each command (setarch -R, for example)
#
# Each program has its own TMPDIR, and as root its own mount namespace. So no program keeps the
# mount of another busy. That namespace hides the tallyfs mounts of the machine from tallyctl.
set -u
PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin

# These programs run alone, at the end. test_metrics counts requests exactly, and the kernel repeats
# some requests when processor time is short.
alone=" cluster/metrics/test_metrics ${ALONE:-} "

# Detaches what is mounted below TMPDIR; true if there was something.
unmount_left() {
	left=$(awk -v top="$TMPDIR/" 'index($2, top) == 1 { print $2 }' /proc/mounts)
	[ -n "$left" ] || return 1
	for m in $left; do umount -l "$m"; done
}

# Runs one program and reports.
run() {
	program=${1%%:*} name=${1#*/tests/} logs="$2.logs" out="$2.logs/output" report="$2.report"
	begin=$(date +%s.%N) only=
	case $1 in *:*) only="TEST_ONLY=${1#*:}" ;; esac
	mkdir "$logs"
	# In the caller's session, a test would get no old versions if a CI runner above it listens.
	# shellcheck disable=SC2086
	TEST_LOGS=$logs CMOCKA_MESSAGE_OUTPUT=TAP env ${only:+"$only"} \
		setsid timeout -k 10 "$limit" ${RUN_PREFIX:-} "$program" >"$out" 2>&1 &
	child=$!
	wait $child
	status=$?
	took=$(echo "$begin $(date +%s.%N)" | awk '{ printf "%.1f", $2 - $1 }')
	# shellcheck disable=SC2046
	set -- $(awk '
		/^(not )?ok [0-9]+ (- [^ ]+ )?# SKIP/ { skip++; next }
		/^ok [0-9]+/ { ok++; next }
		/^not ok [0-9]+/ { bad++; next }
		/^1\.\.[0-9]+/ { planned += substr($0, 4) }
		END { print ok + 0, bad + 0, skip + 0, planned + 0 }' "$out")
	ok=$1 bad=$2 skip=$3 planned=$4 why=
	if [ $status -eq 124 ] || [ $status -eq 137 ]; then why="ran past $limit s"
	elif [ $((ok + bad + skip)) -eq 0 ]; then why="ran no test (exit status $status)"
	elif [ $status -ne 0 ] && [ "$bad" -eq 0 ]; then why="ended with status $status"
	elif [ $((ok + bad + skip)) -lt "$planned" ]; then
		why="ran $((ok + bad + skip)) of $planned tests"
	fi
	if unmount_left; then why="${why:+$why; }left mounted: $left"; fi
	[ -z "$why" ] || bad=$((bad + 1))
	unmounted=$(grep -c '^# needs a mount$' "$out")
	word=PASS
	[ "$skip" -eq 0 ] || word=SKIP
	[ "$bad" -eq 0 ] || word=FAIL
	{
		printf '%-42s %3d passed %d failed %d skipped %5s s%s%s\n' "${name%%:*}" \
			"$ok" "$bad" "$skip" "$took" "${only:+  ${name#*:}}" "${why:+  ($why)}"
		if [ "$bad" -ne 0 ]; then
			sed 's/^/    /' "$out"
			kept=$(mktemp -d "${scratch%/*}/tally-failed.${program##*/}.XXXXXX")
			mv "$logs"/* "$kept"
			echo "output and logs of $name: $kept" | tee -a "$scratch/kept"
		else
			sed -n -e "${NOTES:+s/^# note: /    /p;}s/^# skip: /    skipped: /p" \
				-e "s/^# total: /    /p" "$out"
		fi
	} >"$report"
	rm -rf "$logs"
	{
		flock 3
		echo "$ok $bad $skip $unmounted" >&3
		printf '%s [%*d/%d] ' $word ${#total} "$(wc -l <"$scratch/sums")" "$total"
		cat "$report"
	} 3>>"$scratch/sums"
}

# A worker takes programs from the list until none is left. The worker that creates a program's
# directory runs that program.
work() {
	phase=$1
	shift
	child= total=$#
	trap '[ -z "$child" ] || { kill "$child"; wait "$child"; }; exit 143' INT TERM
	number=0
	for entry in "$@"; do
		number=$((number + 1)) TMPDIR="$scratch/$number" program=${entry%%:*}
		case $alone in *" ${program#*/tests/} "*) [ "$phase" = alone ] || continue ;; esac
		mkdir -m 711 "$TMPDIR" 2>/dev/null || continue
		export TMPDIR
		run "$entry" "$TMPDIR"
	done
	exit 0
}

limit=${TEST_TIMEOUT:-600}
if [ "${1:-}" = --worker ]; then
	scratch=$2
	shift 2
	[ -z "$OWN_MOUNTS" ] || umount --all --lazy --no-canonicalize --types fuse.tallyfs
	work "$@"
fi

TEST_NO_MOUNT=$("$(dirname "$0")/can-mount.sh")
export TEST_NO_MOUNT
if [ -n "$TEST_NO_MOUNT" ] && [ "${MUST_MOUNT:-}" = 1 ]; then
	echo "FAIL the tests must mount, but $TEST_NO_MOUNT"
	exit 1
fi

scratch=$(mktemp -d "${TMPDIR:-/tmp}/tally-run.XXXXXX")
chmod 711 "$scratch" # tests act as other users too
: >"$scratch/sums"
: >"$scratch/kept"
workers=
trap 'kill $workers 2>/dev/null; wait
	find "$scratch" -xdev -type d -empty -exec chattr -i {} + 2>/dev/null
	rm -rf --one-file-system "$scratch"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
trap 'exit 141' PIPE
own_mounts="unshare --mount --propagation private"
$own_mounts true 2>/dev/null || own_mounts=

# start PHASE JOBS PROGRAM...: runs those of the phase that have not run yet.
start() {
	phase=$1 jobs=$2
	shift 2
	while [ "$jobs" -gt 0 ]; do
		# A shell starts background commands with these signals ignored. Tests send them.
		env --default-signal=INT,QUIT OWN_MOUNTS="$own_mounts" $own_mounts \
			sh "$0" --worker "$scratch" "$phase" "$@" &
		workers="$workers $!" jobs=$((jobs - 1))
	done
	wait
	workers=
}

begin=$(date +%s)
start together "${JOBS:-$((3 * $(nproc)))}" "$@"
start alone 1 "$@"
cat "$scratch/kept"
echo "took $(($(date +%s) - begin)) s"
awk -v programs=$# '{ p += $1; f += $2; s += $3; unmounted += $4 }
END {
	if (NR == 0 || NR < programs) {
		printf "%d of %d programs told how they ended\n", NR, programs; f++
	}
	if (unmounted)
		print "skipped for lack of a mount: " unmounted ", since " ENVIRON["TEST_NO_MOUNT"]
	printf "%d passed, %d failed, %d skipped\n", p, f, s
	exit f > 0
}' "$scratch/sums"
