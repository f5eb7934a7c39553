# shellcheck shell=sh
# Tests the exit status of publish, undo, rollback and edit in each outcome, and their grammar. The
# nodes 1 to 3 stand for three machines with the copy "app". Every machine's test rejects "typo",
# and that of machine 2 also rejects "bad".
#
# The statuses are 0 (in effect), 1 (refused), 2 (wrong usage), 3 (outcome unknown), and 4
# (committed, but not in effect everywhere). `on N` runs tallyctl on machine N, whose copies are
# below etcN.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
chmod 755 .
export TMPDIR=$PWD # This is where a failed edit leaves its text.
services=
daemon_pid() { cut -d' ' -f1 $1/lock; }
trap 'kill -CONT $(daemon_pid $d2) $(daemon_pid $d3) $services 2>/dev/null || :
	kill $services 2>/dev/null || :; wait' EXIT

# become N ARGUMENT...: replaces the shell by tallyctl on that machine.
become() {
	export TALLYCTL_STATE=$PWD/state$1
	eval "data=\$d$1"
	shift
	exec $ctl --endpoints $data "$@"
}
on() (become "$@")

# adopt_on N NAME [OPTION...]
adopt_on() {
	n=$1 name=$2 words=typo
	shift 2
	[ $n != 2 ] || words='typo -e bad'
	quietly on $n adopt $PWD/etc$n/$name --name $name --timeout 30s --local \
		--test "! grep -r -e $words $PWD/etc$n/$name" "$@"
}

follow() {
	become $1 pull --follow $PWD/etc$1/$2 --timeout 30s >>log 2>&1 &
	services="$services $!"
}

# Adopts app on all three machines with these options, and starts their services.
set_up_app() {
	mkdir etc1 etc2 etc3 etc1/app
	echo good >etc1/app/f
	for n in 1 2 3; do
		adopt_on $n app "$@"
		follow $n app
	done
	eventually on 1 status >/dev/null
}

changes() { ctl1 log --all app | wc -l; }

# attempt COMMAND TEXT OPTION...: makes that command put TEXT into the shared file.
attempt() {
	command=$1 text=$2
	shift 2
	case $command in
	publish)
		echo $text >etc1/app/f
		on 1 publish etc1/app "$@"
		;;
	publish-to)
		mkdir -p tree
		echo $text >tree/f
		on 1 publish tree --to app "$@"
		;;
	edit) VISUAL="echo $text | tee" on 1 edit $PWD/etc1/app/f "$@" ;;
	undo) on 1 undo $revision "$@" ;;
	rollback) on 1 rollback app $((revision - 1)) "$@" ;;
	esac
}

# prepare TEXT: the file has had TEXT, and is good again since $revision.
prepare() {
	for text in $1 good; do
		mkdir -p tree
		echo $text >tree/f
		ctl1 publish tree --to app --no-wait >said
	done
	revision=$(sed -n 's/^Revision \([0-9]*\).*/\1/p' said)
	quietly on 1 pull etc1/app --force
	eventually file_is etc2/app/f good
}

# expect_row STATUS COMMITS TEXT OPTION...: each command must exit with STATUS, and make that many
# changes. Status 1 with a change is what a deployment script could not handle.
expect_row() {
	wanted=$1 commits=$2 content=$3
	shift 3
	for each in $COMMANDS; do
		prepare $content
		before=$(changes) status=0
		attempt $each $content "$@" >said 2>&1 || status=$?
		[ "$status $(($(changes) - before))" = "$wanted $commits" ] ||
			wrong "$each $content $*: status $status, after: $(cat said)"
	done
}
COMMANDS='publish publish-to edit undo rollback'

# Machine 2 rejects "bad", which only a command that waits can notice.
# TEST: cluster_up 3 timeout=30s
status_says_whether_a_change_is_committed_and_in_effect() {
	set_up_app
	expect_row 4 1 bad
	expect_said 'n2: .*test failed'
	expect_row 0 1 bad --no-wait
	expect_row 2 0 fine --wait --no-wait
	COMMANDS='publish publish-to undo rollback' expect_row 0 0 fine --dry-run
}

# TEST: cluster_up 3 timeout=30s
a_stopped_service_fails_only_an_explicit_wait() {
	set_up_app
	expect_row 0 1 fine
	expect_said '^Revision [0-9]* is installed on n1, n2 and n3 (no service was reloaded).$'
	kill ${services##* }
	wait ${services##* } || :
	expect_row 0 1 fine
	expect_said 'n3: .*stopped'
	expect_row 4 1 fine --wait
}

# TEST: cluster_up 3 timeout=30s
status_1_means_that_nothing_has_changed() {
	set_up_app
	COMMANDS='publish edit' expect_row 1 0 typo
	# An unconfirmed publish makes the cluster refuse all but a rollback.
	for each in publish publish-to edit undo; do
		prepare fine
		touch tree/pending
		quietly ctl1 publish tree --to app --confirm 1h --no-wait
		before=$(changes)
		expect_failure 1 confirm attempt $each fine
		expect_output $before changes
		quietly ctl1 confirm
		rm tree/pending
	done
	# The output fails only after the commit.
	prepare fine
	status=0
	attempt undo fine >/dev/full 2>said || status=$?
	expect_equal 4 $status
}

# TEST: cluster_up 3 timeout=30s
status_3_means_that_the_outcome_is_unknown() {
	set_up_app
	prepare fine
	kill -STOP $(daemon_pid $d2) $(daemon_pid $d3)
	for each in $COMMANDS; do expect_failure 3 '' attempt $each fine --timeout 1s; done
}

# TEST: cluster_up 3 timeout=30s
member_that_is_down_fails_only_an_explicit_wait() {
	set_up_app -- true
	COMMANDS=publish
	eventually ctl1 move-leader n1 >said
	kill -STOP $(daemon_pid $d3)
	expect_row 0 1 fine --timeout 60s
	expect_said 'silent: n3: app: .*will catch up'
	expect_said 'loaded on n1 and n2'
	expect_row 4 1 fine --wait --timeout 60s
}

# The command of each machine blocks until the file "go" exists. The publish must print how to
# confirm before it waits, and give up while there is still time to confirm.
# TEST: cluster_up 3 timeout=30s
confirm_command_comes_first_and_the_wait_takes_half_the_time() {
	touch go
	set_up_app -- sh -c "until [ -e $PWD/go ]; do sleep 0.1; done"
	rm go
	expect_failure 4 late attempt publish fine --confirm 20s
	echo "$printed" | sed -n 2p | grep -q 'unless you run: tallyctl confirm'
	touch go
	quietly ctl1 confirm
	expect_refusal 'no revision awaits' ctl1 confirm
}

# The typo in cron must keep app from being published too. Naming app/f leaves the edit of app/g
# local.
# TEST: cluster_up 3 timeout=30s
publish_of_two_copies_tests_both_before_it_commits() {
	mkdir -p etc1/app etc1/cron
	for name in app cron; do
		echo 1 | tee etc1/$name/f >etc1/$name/g
		adopt_on 1 $name
	done
	echo 2 | tee etc1/app/f >etc1/app/g
	echo typo >etc1/cron/f
	expect_failure 2 "run: tallyctl publish $PWD/etc1/app $PWD/etc1/cron" on 1 publish
	expect_failure 1 'test failed' on 1 publish etc1/app/f etc1/cron
	expect_file $m1/app/f 1

	echo 2 >etc1/cron/f
	quietly on 1 publish etc1/app/f etc1/cron
	expect_words '2 1 2' cat $m1/app/f $m1/app/g $m1/cron/f
	echo 3 | tee $m1/app/f >$m1/cron/f
	quietly on 1 pull
	expect_words '3 3' cat etc1/app/f etc1/cron/f
	expect_failure 2 'needs the path' on 1 pull --force
}

# Only --to names a target, so a second path must be a copy too.
# TEST: cluster_up 3 timeout=30s
publish_of_a_path_outside_the_copies_sends_nothing() {
	mkdir -p etc1/app etc1/other
	touch etc1/app/f
	adopt_on 1 app
	echo edit >etc1/app/f
	expect_failure 1 'other is not in an adopted copy' on 1 publish etc1/app etc1/other
	expect_failure 1 'released' on 1 publish etc1/app released
	expect_output app ls $m1
	expect_output '' cat $m1/app/f
}

# First a publish waits for its test, and then a read for a quorum.
# TEST: cluster_up 3 timeout=30s
terminal_shows_what_a_command_waits_for() {
	mkdir etc1 etc1/app
	echo good >etc1/app/f
	quietly on 1 adopt $PWD/etc1/app --name app --local \
		--test "until test ! -e $PWD/held; do sleep 0.05; done"
	on_terminal() {
		TALLYCTL_STATE=$PWD/state1 TERM=xterm script -qefc \
			"$ctl --endpoints $d1 --timeout 60s $2" $1 </dev/null >/dev/null
	}
	: >held
	echo better >etc1/app/f
	on_terminal testing "publish etc1/app --no-wait" &
	eventually grep -qs 'Waiting for a command to end' testing
	rm held
	wait $!
	# The line is erased before the result is printed.
	grep -q "$(printf '\r\033')\\[K[^W]*Revision" testing

	kill -STOP $(daemon_pid $d2) $(daemon_pid $d3)
	on_terminal reading "get app/f" &
	eventually grep -qs 'Waiting for an answer' reading
	kill -CONT $(daemon_pid $d2) $(daemon_pid $d3)
	wait $!
}

# The copy's reload publishes into app. Waiting for this copy to load that change would be a
# deadlock.
# TEST: cluster_up 3 timeout=30s
publish_in_a_command_does_not_wait_for_its_own_copy() {
	mkdir etc1 etc1/app tree
	echo good | tee tree/f >etc1/app/f
	adopt_on 1 app -- sh -c "test ! -e $PWD/armed || {
		$ctl --endpoints $d1 publish $PWD/tree --to app/made && : >$PWD/returned; }"
	follow 1 app
	eventually on 1 status >/dev/null
	: >armed
	echo better >$m1/app/f
	eventually test -e returned
}

# $! is the service of machine 3, which is frozen. The cluster is healthy, but status must not say
# that the copy is in sync.
# TEST: cluster_up 3 timeout=30s
status_does_not_call_a_hung_copy_in_sync() {
	set_up_app
	kill -STOP $!
	echo better >$m1/app/f
	shows_hung_copy() { on 1 status >said && grep -q '^app  *waiting .*n3$' said; }
	eventually shows_hung_copy
	expect_said '^Healthy: 3 members are up.$'
}

# As above, but the log no longer has the change. The newest file, apple, is in no copy.
# TEST: cluster_up 3 timeout=30s
status_finds_a_hung_copy_after_a_compaction() {
	set_up_app
	kill -STOP $!
	echo better >$m1/app/f
	for text in 1 2; do echo $text | quietly on 1 put apple; done
	quietly on 1 compact now --yes
	shows_only_hung_copy() {
		on 1 status >said && grep -q '^app  *waiting .* n3$' said &&
			grep -q '^app  *ok .* n1 n2$' said
	}
	eventually shows_only_hung_copy
}

# The variant of a single file is next to its key, and not below it. n2 rejects its variant, and the
# service of n3 is frozen when its variant is deleted.
# TEST: cluster_up 3 timeout=30s
status_counts_the_variants_of_a_single_file() {
	mkdir etc1 etc2 etc3
	echo good >etc1/conf
	for n in 1 2 3; do
		adopt_on $n conf
		follow $n conf
	done
	status_shows() { on 1 status >said || :; grep -q "$1" said; }
	echo own | quietly on 1 put 'conf##n3'
	eventually file_is etc3/conf own
	echo bad | quietly on 1 put 'conf##n2'
	revision=$(sed -n 's/^revision: //p' $m1/@status)
	eventually status_shows "n2: conf: failed at revision $revision:"
	eventually status_shows "^conf  *ok  *$revision .*n3$"
	kill -STOP $!
	rm "$m1/conf##n3"
	eventually status_shows '^conf  *waiting .* n3$'
}

# The test fails on both machines, and prints a different pid on each.
# TEST: cluster_up 3 timeout=30s
status_prints_a_failure_with_different_numbers_once() {
	mkdir etc1 etc2 etc1/app
	echo good >etc1/app/f
	for n in 1 2; do
		quietly on $n adopt $PWD/etc$n/app --name app --local \
			--test "! grep -qr typo $PWD/etc$n/app || { echo pid \$\$; false; }"
		follow $n app
	done
	echo typo >$m1/app/f
	is_shown_once() { { on 1 status || :; } | grep -q '^n1 n2: app: failed.*pid'; }
	eventually is_shown_once
}

# TEST: cluster_up 3 timeout=30s
publish_says_that_local_edits_elsewhere_were_loaded_too() {
	set_up_app -- true
	echo unfinished >etc2/app/other
	quietly attempt publish fine
	expect_said '^Revision [0-9]* is loaded on n1, n2 and n3.$'
	expect_said 'local edits were loaded too: n2: app: drift'
}

# TEST: cluster_up 3 timeout=30s
status_is_healthy_as_soon_as_a_pull_has_solved_the_problem() {
	set_up_app
	echo mine >etc2/app/f
	expect_failure 4 conflict attempt publish fine
	quietly on 2 pull etc2/app --force
	quietly on 1 status
}

# As after a boot, the service starts while its node has no quorum.
# TEST: cluster_up 3 timeout=30s
service_that_starts_without_a_quorum_is_waiting() {
	mkdir etc1 etc1/app
	echo good >etc1/app/f
	adopt_on 1 app
	kill -STOP $(daemon_pid $d2) $(daemon_pid $d3)
	eventually eval '! ctl1 get app/f --timeout 1s >said 2>&1'
	become 1 pull --follow $PWD/etc1/app --timeout 1s >log 2>&1 &
	services=$!
	eventually grep -q tallyctl: log
	expect_failure 3 'app   waiting' on 1 status
	kill -CONT $(daemon_pid $d2) $(daemon_pid $d3)
	eventually on 1 status >said
}

# Only machine 2 rejects the files. It has never been in sync, so no single change is to blame.
# TEST: cluster_up 3 timeout=30s
doctor_says_that_the_same_files_work_elsewhere() {
	mkdir etc1 etc2 etc1/app
	echo good >etc1/app/f
	adopt_on 1 app
	expect_failure 1 'test failed' on 2 adopt $PWD/etc2/app --name app --local --test false
	follow 1 app
	follow 2 app
	eventually eval "on 2 doctor | grep -q 'the same files work on n1'"
}

# The reports of these copies take more than 1,024 bytes.
# TEST: cluster_up 3 timeout=30s
many_copies_are_all_reported_and_no_rejection_is_missed() {
	mkdir etc1 etc2 etc3
	for k in $(seq 25); do
		name=a-unit-with-a-rather-long-name-$k.service
		echo good >etc1/$name
		for n in 1 2 3; do
			adopt_on $n $name
			follow $n $name
		done
	done
	eventually on 1 status >/dev/null
	expect_equal 25 $(on 3 status | grep -c '^a-unit.* ok .* n1 n2 n3$')
	for i in 1 2 3; do
		export VISUAL="sed -i s/.*/bad$i/"
		expect_failure 4 "n2: $name: failed" on 1 edit $PWD/etc1/$name
		expect_failure 1 "n2: $name: failed" on 3 status
		export VISUAL="sed -i s/.*/good$i/"
		quietly on 1 edit $PWD/etc1/$name
	done
	quietly on 3 status
}
