# shellcheck shell=sh
# The shell tests and scripts of test_reports.c.
#
# Each `on-change`, and each adopted copy, reports to its node how it has handled the last change.
# `publish --wait` waits for these reports, and exits with 4 unless all are good.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - mirrors_cluster starts only members, which mirrors can then follow.

# Each script starts with the local tree "new" published as "app". It stops its own processes.
trap '[ $? = 0 ] || cat log >&2 || :; kill $pids 2>/dev/null || :; wait' EXIT
mkdir -p new/sub
echo 1 >new/f
ctl1 publish --no-wait new --to app >out

in_background() { "$@" >>log 2>&1 & pids="$pids $!"; }
daemon_pid() { cut -d' ' -f1 $1/lock; }
# Prints the lines that report a problem, without their revisions.
problems() { sed -n 's/ at revision [0-9]*//p' "$@"; }

# start_on_change DATA ARGUMENT...
start_on_change() {
	data=$1
	shift
	in_background $ctl --endpoints $data on-change --settle 50ms "$@"
}

# copies_ok COUNT: succeeds if that many copies and on-changes, on members and mirrors, report "ok".
copies_ok() {
	reports=$(ctl1 status --json 2>&1 || :; ctl1 mirror list --json)
	[ $(printf %s "$reports" | grep -o 'state":"ok' | wc -l) = $1 ]
}

# publish_and_wait [ARGUMENT...]: prints the exit status and the count of successful copies.
# The errors go to the file "err".
# shellcheck disable=SC2048,SC2120
publish_and_wait() {
	status=0
	ctl1 publish ${*:-new --to app} --wait --verbose --timeout 60s >out 2>err || status=$?
	echo "exit $status:" $(grep -o '.* on-change' out)
}

assert_no_problems() { expect_output '' problems err; }

# The test on the mirror n4 rejects the word "secret", and prints it with a control character. The
# failure must show in publish, status, doctor, the mirror list and the metrics, until a good
# publish.
a_failed_test_on_a_second_level_mirror_is_reported_everywhere() {
	start_on_change $d2 $m2/app -- cp $m2/app/f loaded
	eventually test -e $m4/app/f
	start_on_change $d4 $m4/app --test "! grep secret $m4/app/f" -- true
	eventually copies_ok 2

	printf 'secret\033\n' >new/f
	expect_output 'exit 4: 1 of 2 on-change' publish_and_wait
	problems err | output_is 'tallyctl: n4: app: failed: the test failed with status 1: secret?'
	cmp new/f loaded
	expect_output 'exit 4: 1 of 2 on-change' publish_and_wait
	for command in 'ctl1 status' 'ctl4 status' 'ctl1 doctor' 'ctl4 doctor'; do
		$command | grep -c 'n4: app: failed.*secret?' | output_is 1
	done
	ctl1 mirror list 2>err | cut -d' ' -f1,6 | output_is 'n3 current' 'n4 failed'
	expect_output 1 grep -c secret err
	grep -h 'sync_problems 1' $m2/@metrics $m4/@metrics |
		output_is 'tallyfs_mirrors_sync_problems 1' 'tallyfs_sync_problems 1'
	expect_output 'tallyfs_copy_state{copy="app",state="failed"} 1' \
		grep '^tallyfs_copy_state.* 1$' $m4/@metrics
	expect_failure 1 '"verdict":"degraded"' ctl1 status --json
	expect_failure 1 '"verdict":"degraded"' ctl4 status --json
	# Every user can read these files, so they must not quote the test's output.
	expect_failure 1 '' grep 'secret.$' $m4/@metrics $m4/@status

	echo 2 >new/f
	expect_output 'exit 0: 2 of 2 on-change' publish_and_wait
	assert_no_problems
	ctl1 status | problems | output_is
}

# The watcher of app/sub is killed, and stays registered. A change of f does not concern it, but one
# of sub/g does. The other watcher excludes both, so its command never runs.
# TEST: mirrors_cluster 1
publish_wait_counts_a_killed_on_change_only_if_its_path_changed() {
	start_on_change $d1 $m1/app --exclude f --exclude g -- false
	start_on_change $d1 $m1/app/sub -- true
	eventually copies_ok 2
	kill -9 $!
	wait $! 2>out || :

	echo 2 >new/f
	expect_output 'exit 0: 1 of 1 on-change' publish_and_wait
	assert_no_problems
	echo 1 >new/sub/g
	expect_output 'exit 4: 1 of 2 on-change' publish_and_wait
	problems err | cut -d: -f1-4 | output_is 'tallyctl: n1: app/sub: stopped'

	start_on_change $d1 $m1/app/sub -- true
	eventually copies_ok 2
	echo 2 >new/sub/g
	expect_output 'exit 0: 2 of 2 on-change' publish_and_wait
	assert_no_problems
	# A clean exit removes the registration.
	kill $!
	wait $!
	ls $d1/watchers | wc -l | output_is 1
}

# The copies a and b belong to two machines that share n1. Only b has a test, which rejects
# "broken".
# TEST: mirrors_cluster 1
publish_wait_reports_edits_conflicts_and_failed_tests_of_copies() {
	adopt_and_follow() {
		export TALLYCTL_STATE=$PWD/state$1
		ctl1 adopt "$@" --name app >out 2>&1
		in_background $ctl pull --follow $1
	}
	chmod 755 .
	adopt_and_follow b --test "! grep broken $PWD/b/f"
	adopt_and_follow a --yes
	eventually copies_ok 2
	echo 2 >new/f
	expect_output 'exit 0: 2 of 2 on-change' publish_and_wait
	assert_no_problems
	cat a/f b/f | output_is 2 2

	# A local edit is only reported, until the same file is published.
	echo mine >b/f
	echo 1 >new/g
	expect_output 'exit 0: 2 of 2 on-change' publish_and_wait
	problems err | cut -d: -f1,4 | output_is 'tallyctl: drift'
	echo 3 >new/f
	expect_output 'exit 4: 1 of 2 on-change' publish_and_wait
	problems err | cut -d: -f1,4 | output_is 'tallyctl: conflict'

	echo 2 >b/f
	echo broken >a/f
	expect_output 'exit 4: 1 of 2 on-change' publish_and_wait $PWD/a
	expect_output 1 grep -c 'n1: .*failed.*broken' err
}

# No service runs for the adopted copy, so the cluster is degraded until the unadopt.
# TEST: mirrors_cluster 1
status_is_healthy_once_unadopt_has_returned() {
	is_degraded() { ctl1 status | grep -q '^Degraded'; }
	chmod 755 .
	ctl1 adopt a --name app >out 2>&1
	eventually is_degraded
	$ctl unadopt a >out
	ctl1 status >out
}

# TEST: mirrors_cluster 2
status_is_down_as_soon_as_the_majority_has_stopped() {
	eventually ctl1 status >out
	kill -STOP $(daemon_pid $d2)
	ctl1 status --json >out 2>err || :
	kill -CONT $(daemon_pid $d2)
	expect_output '"verdict":"down"' grep -o '"verdict":"[a-z]*"' out
}

# A follower is frozen directly before the command, which must exit with 1 all the same.
# TEST: mirrors_cluster 3
status_and_doctor_notice_a_member_that_has_just_stopped() {
	for command in status doctor; do
		eventually ctl1 $command >out
		follower=$(ctl1 status | awk '$1 != "n1" && $3 == "follower" { print $1; exit }')
		eval "pid=\$(daemon_pid \$d${follower#n})"
		kill -STOP $pid
		status=0
		ctl1 $command >out || status=$?
		kill -CONT $pid
		[ $status = 1 ] || wrong "$command gave $status: $(cat out)"
	done
}

# The publish is not confirmed, but with n2 frozen, its rollback can't commit until n2 resumes.
# TEST: mirrors_cluster 2
status_says_that_a_rollback_without_a_quorum_is_overdue() {
	mkdir unconfirmed
	echo 1 >unconfirmed/f
	ctl1 publish --no-wait unconfirmed --to app --confirm 10s >out 2>&1
	kill -STOP $(daemon_pid $d2)
	eventually eval "ctl1 status 2>&1 | grep -q 'has been due since'"
	kill -CONT $(daemon_pid $d2)
	eventually eval '! ctl1 status 2>&1 | grep -q rollback'
}

# strace delays the thread with which the node reads the reports.
# TEST: mirrors_cluster 1
status_shows_a_running_service_once_adopt_has_returned() {
	status_says_stopped() { ctl1 status | grep -q stopped; }
	service_runs() { ! ctl1 adopt --verbose | grep -q 'state = stopped'; }
	chmod 755 .
	ctl1 adopt a --name app >out 2>&1
	eventually status_says_stopped

	thread=$(grep -lx watchers /proc/$(daemon_pid $d1)/task/*/comm | cut -d/ -f5)
	strace -p $thread -e inject=getdents64:delay_enter=3s 2>trace &
	pids=$!
	eventually grep -qs getdents64 trace
	in_background $ctl pull --follow a
	eventually service_runs
	ctl1 adopt a --name app >out 2>&1
	if status_says_stopped; then wrong 'the status is out of date'; fi
}

# The node still serves the watch, but fails linearizable reads, as a full member does too.
# TEST: mirrors_cluster 2
status_shows_a_copy_as_waiting_while_there_is_no_quorum() {
	copy_is_waiting() { ctl1 status --verbose 2>&1 | grep -q '^app  *n1  *waiting'; }
	chmod 755 .
	ctl1 adopt a --name app >out 2>&1
	in_background $ctl pull --follow a --timeout 1s
	eventually copies_ok 1
	kill -STOP $(daemon_pid $d2)
	eventually copy_is_waiting
	kill -CONT $(daemon_pid $d2)
	eventually copies_ok 1 2>out
}

# No file has changed. But a service may have failed to read its files during the outage, so it is
# reloaded.
# TEST: mirrors_cluster 2
on_change_runs_its_command_after_an_outage_that_failed_a_read() {
	reads_fail() { ! ls $m1/app >out 2>&1; }
	start_on_change $d1 $m1/app -- touch ran
	eventually copies_ok 1
	test ! -e ran
	kill -STOP $(daemon_pid $d2)
	eventually reads_fail
	kill -CONT $(daemon_pid $d2)
	eventually test -e ran
}

# The command leaves a cat behind, whose output goes where that of on-change went.
# TEST: mirrors_cluster 1
a_background_child_can_still_print_after_on_change_exits() {
	mkfifo input
	start_on_change $d1 $m1/app --initial -- sh -c 'timeout 60 cat input &'
	eventually copies_ok 1
	kill $!
	wait $!
	echo alive >input
	eventually grep -q alive log
}

# n3 is down, so it may have watchers that nobody knows. The publish must name it, and exit with 4.
publish_wait_reports_a_member_that_was_down_before_a_restart() {
	echo 2 >new/f
	expect_output 'exit 4: 0 of 0 on-change' publish_and_wait
	assert_no_problems
	expect_output 1 grep -c 'silent: n3' err
}

# n3 is frozen at first. Once it resumes, the publish must succeed.
publish_waits_for_the_first_report_of_a_member() {
	echo 2 >new/f
	publish_and_wait >result &
	eventually grep -qs 2 $m2/app/f
	# Give the publish two seconds in which it could wrongly give up on n3.
	timeout 2 tail --pid=$! -s 0.1 -f /dev/null || :
	kill -CONT $(daemon_pid $d3)
	wait
	output_is <result 'exit 0: 0 of 0 on-change'
	assert_no_problems
}

# strace holds the node's reading of the reports for longer than the shortest wait of a publish.
# TEST: mirrors_cluster 2
publish_wait_finds_a_watcher_that_its_node_has_not_read_yet() {
	thread=$(grep -lx watchers /proc/$(daemon_pid $d2)/task/*/comm | cut -d/ -f5)
	strace -p $thread -e inject=openat:delay_enter=2s:when=1 2>trace &
	pids=$!
	eventually grep -qs openat trace
	start_on_change $d2 $m2/app -- false
	eventually grep -qs watching log
	echo 2 >new/f
	expect_output 'exit 4: 0 of 1 on-change' publish_and_wait
}

# The stream never pauses for a second, so a copy that lets publishes settle would load nothing.
# TEST: mirrors_cluster 2
a_copy_installs_a_publish_immediately_but_paces_a_stream() {
	publish_until_loaded_twice() {
		echo >>new/f
		ctl1 publish --no-wait new --to app >out
		[ $(wc -l <loads) -ge 2 ]
	}
	chmod 755 .
	ctl2 adopt a --name app -- sh -c "date +%s%3N >>$PWD/loads" >out 2>&1
	in_background $ctl pull --follow a
	eventually copies_ok 1
	: >loads
	began=$(date +%s%3N)
	eventually publish_until_loaded_twice
	{ read -r first; read -r second; } <loads
	[ $((first - began)) -lt 3000 ] || wrong 'the first publish had to wait'
	[ $((second - first)) -ge 1000 ] || wrong 'the stream was not paced'
}

# Two machines have the same copy. They share one row while they are fine, and one message when both
# fail. A change outside app does not advance the copy's revision.
# TEST: mirrors_cluster 2
short_status_has_one_row_per_copy_and_one_message_per_problem() {
	rows() { ctl1 status | sed -n '/^COPY/,/^Last/p' | sed '1d; $d' | tr -s ' '; }
	failed_twice() { [ $(rows | grep -c '^app failed') = 2 ]; }
	chmod 755 .
	for n in 1 2; do
		export TALLYCTL_STATE=$PWD/state$n
		ctl$n adopt copy$n --name app --test '! test -e '$PWD/reject --yes >out 2>&1
		eval "in_background \$ctl --endpoints \$d$n pull --follow copy$n"
	done
	eventually copies_ok 2
	ctl1 adopt | output_is "app ok - $PWD/copy2"
	ctl1 put other 1 >out
	rows | output_is 'app ok 2 n1 n2'
	ctl1 status --json | grep -o '"app","revision":[0-9]*' | uniq |
		output_is '"app","revision":2'
	ctl1 status >said
	expect_output 'Healthy: 2 members are up, and 1 copy is in sync.' head -n 1 said
	expect_output 2 grep -c '^n[12] .* linearizable ' said
	expect_output 7 grep -c '' said

	touch reject
	bad=$(ctl1 put app/f 2 | cut -d' ' -f2)
	eventually failed_twice
	rows | output_is "app failed $bad n1" "app failed $bad n2" \
		"n1 n2: app: failed at revision $bad: the test failed with status 1"
}

# doctor warns if the cluster has no recent backup, so one of three days ago does not count.
# TEST: mirrors_cluster 2
a_backup_on_one_member_satisfies_doctor_on_all() {
	warns() { ctl$1 doctor | grep -q '^warning  *backup'; }
	warns 1
	warns 2
	ctl1 backup file >out
	eventually eval '! warns 1 && ! warns 2'
	touch -d '73 hours ago' $d1/last_backup
	eventually warns 2
	ctl2 status >said
	grep -q '^Last change: .*, by root on n1. Last backup: 3 days ago, on n1. History: ' said
}

# The publish has two paths, one very long, and a long message.
# TEST: mirrors_cluster 1
log_prints_a_message_once_and_fits_a_terminal() {
	touch new/a new/sub/a-name-that-is-much-too-long-for-the-last-column-of-the-table
	ctl1 publish new --to app -m "first $(seq -s ' ' 60)" >out
	ctl1 log | grep -c first | output_is 1
	NO_COLOR=1 script -qec "$ctl --endpoints $d1 log --no-pager" /dev/null </dev/null >said
	expect_output 1 grep -c first said
	expect_output '' awk 'length > 101' said
}

# TEST: mirrors_cluster 1
a_first_adopt_prints_at_most_five_lines() {
	chmod 755 .
	(cd new && touch $(seq 30))
	ctl1 publish new --to app >out
	ctl1 adopt copy --name app >said 2>&1
	expect_output 4 grep -c '' said
	expect_output '' sed -n /^tallyctl:/p said
}
