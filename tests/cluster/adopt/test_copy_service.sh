# shellcheck shell=sh
# Tests `tallyctl pull --follow`, the service that keeps an adopted copy up to date. copy.sh
# explains the variables and helpers.
#
# With --rolling, the machines install a change in turns, and a failure pauses that rollout. With
# `--edits publish` or `revert`, the service sends or undoes local edits.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# Two machines have the copies ${copy}1 and ${copy}2. At the end, a variant (app##n2) reaches only
# its machine.
# TEST: cluster_up 2
rolling_install_stops_at_a_failure_but_not_at_a_conflict() {
	echo 1 >$m1/app
	for n in 1 2; do
		eval data=\$d$n
		TALLYCTL_STATE=$PWD/state$n $ctl --endpoints $data --timeout 30s adopt $copy$n \
			--name app --local --rolling --verify "! grep bad $copy$n >>seen" >said 2>&1
		TALLYCTL_STATE=$PWD/state$n $ctl pull --follow $copy$n >log$n 2>&1 &
		pids="$pids $!"
		eventually eval "ctl$n status --verbose | grep -q '^app  *n$n  *ok'"
	done
	echo bad >$m1/app
	eventually grep -q 'stopped, because' log1 log2
	expect_file seen bad # Only one machine has tried the bad file.
	expect_words '1 1' cat ${copy}1 ${copy}2
	echo mine >${copy}1
	echo 2 >$m1/app
	eventually grep -q conflict log1
	eventually file_is ${copy}2 2
	echo own >"$m1/app##n2"
	eventually file_is ${copy}2 own
}

# The pull for another machine's change waits for the lock while a publish runs its test. It must
# then install that change and keep the published edit, with one reload.
# TEST: cluster_up 1
service_does_not_revert_the_publish_that_it_waited_for() {
	mkdir $m1/app
	echo 1 | tee $m1/app/mine >$m1/app/other
	start_service --test "while [ -e $PWD/hold ]; do touch $PWD/held; sleep 0.1; done" \
		-- sh -c "cat $copy/mine >>$PWD/loaded"
	eventually grep -qs installed log
	rm loaded
	echo 2 >$copy/mine
	touch hold
	ctl1 publish $copy --wait --timeout 60s >said 2>&1 &
	publisher=$! pids="$pids $!"
	eventually test -e held
	echo 2 >$m1/app/other
	eventually grep -q 'waiting for another process' log
	rm hold
	wait $publisher
	expect_words '2 2' cat $copy/*
	expect_file loaded 2
}

# TEST: cluster_up 1
starting_service_does_not_retry_a_failed_verification() {
	echo bad >$m1/app
	verify="echo ran >>seen; test -e well"
	expect_pull_fails --verify "$verify"
	start_service --verify "$verify"
	eventually grep -q 'verification failed' log
	expect_file seen ran # It has run only once. An explicit pull does try again.
	touch well
	pull --verify "$verify"
	expect_file $copy bad
}

# Starts the service with the given options. The shared directory has the file "a". The copy also
# has "local", which blocks the first install.
start_service_with_conflict() {
	mkdir $m1/app $copy
	echo same | tee $m1/app/a >$copy/a
	echo mine >$copy/local
	start_service "$@"
	eventually grep -q 'held back by a conflict' log
	grep -q local log
	expect_pull_fails "$@"
}

# TEST: cluster_up 1
service_does_not_publish_a_conflict_of_the_first_pull() {
	start_service_with_conflict --edits publish
	expect_output a ls $m1/app
	expect_file $copy/local mine
}

# TEST: cluster_up 1
service_does_not_revert_a_conflict_of_the_first_pull() {
	start_service_with_conflict --edits revert
	expect_output a ls $m1/app
	expect_file $copy/local mine
}

# TEST: cluster_up 1
unadopt_stops_the_service_and_leaves_no_state() {
	echo 1 >$m1/app
	start_service --edits revert
	eventually grep -q installed log
	$ctl unadopt $copy >said
	echo 2 >$m1/app
	eventually eval 'grep -q "no longer" log || file_is $copy 2'
	expect_file $copy 1
	wait $pids
	expect_output '' find state $d1/watchers -mindepth 1 ! -name copies
}

# The service publishes the bad edit, whose verification fails, so the copy is rolled back while the
# cluster keeps it. The next edit is then a conflict, until a manual publish.
# TEST: cluster_up 1
only_a_person_publishes_over_a_rollback() {
	echo 1 >$m1/app
	start_service --edits publish --verify "! grep bad $copy"
	eventually file_is $copy 1
	eventually grep -qs installed log
	echo bad >$copy
	eventually grep -qs 'are back' log
	expect_file $copy 1
	expect_file $m1/app bad
	echo 2 >$copy
	eventually eval 'grep -q "held back by a conflict" log || file_is $m1/app 2'
	expect_file $m1/app bad
	ctl1 publish --no-wait $copy >said
	eventually file_is $m1/app 2
}

# The pull runs the reload twice, with the new and the old files. The service must add no third run.
# TEST: cluster_up 1
reload_that_also_fails_with_the_old_files_is_not_retried() {
	install_good_conf_and_other
	echo new >$m1/app/conf
	set -- -- sh -c "cat $copy/conf >>seen; false"
	expect_pull_fails "$@"
	start_service "$@"
	eventually eval "ctl1 status | grep -q 'the rollback did not help'"
	expect_words 'new good' cat seen
}

# The node refuses an edit that is larger than its quota.
# TEST: cluster_up 1 quota=1M
status_reports_an_edit_that_the_node_has_refused() {
	install_good_conf_and_other
	start_service --edits publish
	head -c 2M /dev/zero >$copy/conf
	eventually eval "ctl1 status | grep -q 'not published: the node'"
}

# The service is waiting for a change, and last read its options before the second adopt. It must
# still treat the change as a rollout, which the failed verification pauses.
# TEST: cluster_up 1
publish_right_after_adopt_rolling_is_rolled_out() {
	mkdir $m1/app new
	echo 1 >$m1/app/f
	echo bad >new/f
	start_service --verify "! grep bad $copy/f"
	eventually grep -qs installed log
	ctl1 adopt $copy --rolling >said 2>&1
	ctl1 publish --no-wait new --to app >said
	eventually grep -q 'the rollout is paused' log
}

# The verification of the rollback fails, which pauses the rollout. That is the rollback of an
# unconfirmed publish, which revoking its lease starts. The next pull must install it despite the
# pause.
# TEST: cluster_up 1
paused_rollout_does_not_hold_back_the_rollback_of_confirm() {
	mkdir $m1/app new
	echo 1 >$m1/app/f
	echo 2 >new/f
	start_service --rolling yes --verify "! test -e $PWD/fail"
	eventually grep -qs installed log
	ctl1 publish new --to app --confirm 1h --wait >said
	touch fail
	ctl1 lease revoke "$(ctl1 lease list | grep -Eo '[0-9a-f]{16}')" >said
	eventually grep -q 'the rollout is paused' log
	kill $!
	wait $! || :
	expect_file $copy/f 2
	rm fail
	$ctl pull $copy >said 2>&1
	expect_file $copy/f 1
}

# Sends the signal $1 to the service while it verifies a change from 1 to 2.
signal_service_in_its_turn() {
	echo 1 >$m1/app
	start_service --rolling yes --verify "! rm $PWD/hold || ! kill -$1 \$PPID"
	eventually grep -qs installed log
	touch hold
	echo 2 >$m1/app
	wait $! 2>/dev/null || :
}

# TEST: cluster_up 1
clean_stop_in_its_turn_does_not_pause_the_rollout() {
	signal_service_in_its_turn TERM
	expect_file $copy 1
	quietly $ctl pull $copy
	expect_file $copy 2
}

# TEST: cluster_up 1
crash_in_its_turn_pauses_the_rollout() {
	signal_service_in_its_turn KILL
	expect_failure 1 '' $ctl pull $copy
	expect_file $copy 1
}

# On a busy machine, status may give up after three seconds. Otherwise it must already show the
# conflict that the service's first pull finds.
# TEST: cluster_up 1
status_waits_for_the_first_pass_of_a_service() {
	mkdir $m1/app $copy
	echo mine >$copy/local
	start_service
	eventually grep -q watching log
	began=$(date +%s)
	ctl1 status >said || :
	[ $(($(date +%s) - began)) -ge 3 ] || expect_said 'held back by a conflict'
}
