# shellcheck shell=sh
# The shell tests and scripts of test_copy_in_doubt.c. copy.sh explains the variables and helpers.
#
# A publish uploads a draft, which holds a lease, commits it, and then records the commit in the
# copy's state by a rename. So `lease list` shows an open draft. With --confirm, the lease stays as
# the timer that rolls the publish back.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it. Likewise for n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once. Its output goes to the file "said".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
#   those patterns.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

expect_leases() { expect_equal "found $1 leases" "$(ctl1 lease list | head -n 1)"; }

# publish_killed_at CALL N [OPTION]: kills a publish before its Nth call of a system call. Succeeds
# if the publish makes fewer calls.
publish_killed_at() {
	env ASAN_OPTIONS=detect_leaks=0 strace -o trace -e trace=$1 \
		-e inject=$1:signal=KILL:when=$2 $ctl --timeout 30s publish $copy ${3:-} >said 2>&1
}

# The author takes an edit back, after a publish that may have succeeded without saying so. Each
# round kills the publish before another rename. The pull must not bring the typo back.
# TEST: cluster_up 1
edit_after_an_unrecorded_publish_is_kept() {
	install_good_conf_and_other
	unrecorded=0
	for n in $(seq 20); do
		echo typo$n >$copy/conf
		publish_killed_at /^rename $n && break
		file_is $m1/app/conf good || unrecorded=$((unrecorded + 1))
		echo good >$copy/conf
		pull
		expect_file $copy/conf good
		ctl1 publish --no-wait $copy >said
		expect_file $m1/app/conf good
	done 2>log
	expect_equal 1 $unrecorded # One kill came between the commit and its record.
}

# abandon_publish [OPTION]: kills a publish after it has begun its draft, and before its commit.
abandon_publish() {
	for n in $(seq 40); do
		publish_killed_at sendmsg $n "$@" || ctl1 lease list | grep -q "^found 0" ||
			return 0
	done 2>log
	false
}

# die_after_commit TEXT [OPTION]: publishes TEXT, and is killed before it records the commit.
die_after_commit() {
	for n in $(seq 20); do
		echo $1 >$copy/conf
		publish_killed_at /^rename $n ${2:-} || :
		! file_is $m1/app/conf $1 || return 0
	done 2>log
	false
}

# The commit of an abandoned publish could still be on its way, so its draft must go.
# TEST: cluster_up 1
pull_cancels_an_abandoned_publish() {
	install_good_conf_and_other
	echo late >$copy/conf
	abandon_publish
	echo good >$copy/conf
	pull
	expect_leases 0
	# The same edit is now another writer's.
	echo late >$m1/app/conf
	pull
	expect_file $copy/conf late
	# The second of two unfinished publishes has committed.
	echo first >$copy/conf
	abandon_publish
	die_after_commit second
	echo late >$copy/conf
	pull
	expect_file $copy/conf late
	expect_file $m1/app/conf second
	# A file that was made in the mount has no recorded owner.
	echo new >$m1/app/new
	pull
	chown daemon $copy/new
	abandon_publish
	ctl1 publish --no-wait $copy >said
	expect_output daemon:root stored_owner app/new
}

# Before the commit, the lease of a publish with --confirm must be revoked like any other. After the
# commit it is the timer, and must keep running, even if the node refuses writes.
abandoned_publish_keeps_its_timer_only_if_it_has_committed() {
	install_good_conf_and_other
	echo late >$copy/conf
	abandon_publish --confirm=1h
	pull
	expect_leases 0
	die_after_commit risky --confirm=1h
	echo 600 >clock && mv clock clock0 # n1 refuses writes, because its clock is 600 s ahead.
	eventually grep -q '^health:.*clock' $m1/@status
	pull
	expect_file $m1/app/conf risky
	expect_leases 1
	# The author has never seen the revision, and repeats the command. The warning must not
	# present another path's revision as theirs.
	mine=$(sed -n 's/^unconfirmed: //p' $m1/@status)
	ctl2 publish --no-wait $copy --to elsewhere --confirm=1h >said
	other=$(sed -n 's/.*confirm \([0-9]*\).*/\1/p' said)
	eventually grep -q "^unconfirmed:.* $other" $m1/@status
	ctl1 publish --no-wait $copy >out 2>said
	grep -qw $mine said && grep -qw $other said || wrong "a revision is not listed"
	! grep -q 'confirm [0-9]' said || wrong "the warning picks a revision"
	# A copy can have several paths, so the suggested command must not depend on one of them.
	remedy 'if `' '`' "s/REVISION/$other/" >out
	grep -q elsewhere out || wrong "the suggested command does not show the revision"
	ctl1 confirm $mine >said
	expect_leases 1
}

# pause_at N TRACE ARGUMENT...: starts tallyctl, and waits until it is paused after its Nth request.
pause_at() {
	when=$1 trace=$2
	shift 2
	env ASAN_OPTIONS=detect_leaks=0 strace -f -o $trace -e trace=sendmsg \
		-e inject=sendmsg:signal=STOP:when=$when $ctl --timeout 30s "$@" >log.$trace 2>&1 &
	eventually grep -qs 'stopped by' $trace
	paused="$paused $(stopped_in $trace)"
}

# pause_with_open_draft [OPTION]: starts $publisher, and pauses it before its commit. A first
# attempt finds $n, the number of a request that follows the beginning of the draft.
pause_with_open_draft() {
	abandon_publish "$@"
	pull
	pause_at $((n - 1)) publish publish $copy "$@"
	publisher=$!
	eventually eval 'ctl1 lease list | grep -q "^found 1"'
}

applied() { sed -n 's/^applied_index: //p' $m1/@status; }

applied_after() { [ $(applied) -gt $1 ]; }

# The commit of an abandoned publish arrives after a pull has found its draft open, and before the
# pull revokes it. The undo takes several commands, because it restores a large file. The pull's
# revocation then undoes the publish, but the edit must survive as a local one.
# TEST: cluster_up 1
publish_that_commits_during_its_cancellation_is_undone() {
	install_good_conf_and_other
	head -c 20M /dev/urandom >$m1/app/other
	pull
	echo small >$copy/other
	pause_with_open_draft --confirm=1h
	# The paused process stands for a commit on its way, so it must not hold the copy's lock.
	mv state state.late && cp -a state.late state
	before=$(applied)
	pause_at 2 pass pull $copy
	eventually applied_after $before
	resume publish
	wait $publisher
	expect_file $m1/app/other small
	resume pass
	wait $!
	expect_leases 0
	pull
	expect_file $copy/other small
}

# All writes of the node fail from just before the commit. The publish can't know whether its commit
# is durable, and must say so.
disk_failure_during_a_publish_reports_an_unknown_outcome() {
	install_good_conf_and_other
	echo new >$copy/conf
	pause_with_open_draft
	strace -f -o trace -p $node_pid -e trace=pwritev -e inject=pwritev:error=EIO 2>log &
	pids=$!
	eventually grep -qs attached log
	resume publish
	status=0
	wait $publisher || status=$?
	expect_equal $NO_ANSWER $status
	expect_output 1 grep -c 'may still take effect' log.publish
}
