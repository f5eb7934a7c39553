#!/bin/sh
# run.sh: checks the models in this folder with Spin. With all rules, each search must be complete
# and find nothing. Without any one rule, it must find a violation, which shows that the model is
# able to fail. After a failure, the folder with Spin's output and trail is kept.
set -u
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-spec.XXXXXX") && cd "$work" || exit 2
passed=0 failed=0
trap 'if [ $failed = 0 ]; then rm -rf "$work"; else echo "see $work"; fi' EXIT
trap 'exit 130' INT TERM
cp "$top"/tests/spec/*.pml .

pass() { echo "PASS $*"; passed=$((passed + 1)); }
fail() { echo "FAIL $*"; failed=$((failed + 1)); }
# Prints the name and the number of each rule of a model.
rules() { sed -n 's/^#define \([a-z_]* [0-9]*\)$/\1/p' "$1.pml"; }

# compile MODEL VOTERS builds the program for the searches that follow.
compile() {
	model=$1 voters=$2
	spin "-DN=$voters" -a "$model.pml" &&
		cc -w -O1 -DSAFETY -DNOREDUCE -DMEMLIM=3000 -o "pan-$model$voters" pan.c || exit 2
}

# search NUMBER searches without that rule, or with all rules if it is 0.
search() {
	out=search$((passed + failed + 1))
	# shellcheck disable=SC2086
	env CRASHES=0 READS=0 ALONE=0 FAULT=0 $bounds "WITHOUT=$1" \
		"./pan-$model$voters" -n -w24 "-t$out" >$out
}

# check BOUNDS RULE... checks the whole model within these bounds, and then removes each RULE.
check() {
	bounds=$1
	shift
	search 0
	name="$model, $voters voters${bounds:+, $bounds}"
	if grep -q 'errors: 0' $out && ! grep -qE 'not completed|too small' $out; then
		pass "$name: no violation in $(awk '/states, stored/ { print $1 }' $out) states"
	else
		fail "$name: a violation, or an incomplete search; see $out"
	fi
	for rule; do
		echo "$rule" >>"$model.tried"
		search "$(rules "$model" | sed -n "s/^$rule //p")"
		if grep 'assertion violated' $out | grep -qv 'array index'; then
			pass "    a violation without $rule"
		else
			fail "    no violation without $rule; see $out"
		fi
	done
}

compile raft 3
check "TERMS=2 COMMANDS=1 CRASHES=1" leader_synced follower_synced announcement_expires \
	keep_announced drop_only_own restart_drops_nothing store_waits_for_log compare_before_commit
check "TERMS=2 COMMANDS=1 READS=1" round_covers_early request_covers_early read_after_own_term
check "TERMS=3 COMMANDS=1"
check "TERMS=2 COMMANDS=2" entry_of_this_term
compile raft 4
check "TERMS=1 COMMANDS=1" pair_is_majority
check "TERMS=2 COMMANDS=0 READS=2" poll_needs_majority echo_in_same_term
compile leases 3
# shellcheck disable=SC2046
check "" $(rules leases | cut -d' ' -f1)
compile pairs 2
check "TERMS=3 ENTRIES=5" leaver_is_silent promote_after_ack joint_hand_over joint_removal \
	down_in_new_term start_waits joint_is_no_split recover_needs_vote
check "TERMS=4 ENTRIES=4 ALONE=1" down_checks_all recover_checks_all
check "TERMS=3 ENTRIES=4 ALONE=1 FAULT=1" start_waits split_keeps_waiting hello_checks_commit \
	hello_checks_term
check "TERMS=3 ENTRIES=4 FAULT=1"
check "TERMS=4 ENTRIES=4 FAULT=2" split_keeps_data ignore_rival
check "TERMS=4 ENTRIES=4 FAULT=3" fork_keeps_data force_skips_terms fork_checks_mark \
	fork_is_no_descendant

for file in *.pml; do
	for rule in $(rules "${file%.pml}" | cut -d' ' -f1); do
		grep -qx "$rule" "${file%.pml}.tried" || fail "$file: no search removes $rule"
	done
	for function in $(grep -o '/\*.*' "$file" | grep -oE '[a-z_]+\(\)' | tr -d '()'); do
		grep -qw "$function" "$top"/raft/core/*.c "$top"/store/*/*.c ||
			fail "$file: $function() is gone"
	done
done
echo "$passed passed, $failed failed"
[ $failed = 0 ]
