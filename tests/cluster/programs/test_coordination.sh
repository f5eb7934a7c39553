# shellcheck shell=sh
# Runs the examples of docs/programs.md as a service account, and tests `hold`, `lock` and
# --if-unchanged. The account is 333, and 335 stands for the group tallyfs-apps.
page=$OLDPWD/docs/programs.md
chmod 755 .
mkdir bin
cp $ctl bin/tallyctl
PATH=$PWD/bin:$PATH
SERVICE='setpriv --reuid 333 --regid 333 --groups 335 env PATH='$PWD/bin:/usr/bin:/bin
started=
trap 'for job in $started; do kill -9 -$job 2>/dev/null || :; done' EXIT

# example NAME MOUNT: saves the listing that begins with that name, as MOUNT.NAME.
example() {
	sed -En "/^(#|\/\/) $1\$/,/^\`\`\`/ { /^\`\`\`/d; s,/etc/shared,$2,g; p }" $page >$2.$1
	[ -s $2.$1 ] || wrong "the manual has no $1"
	case $1 in
	*.sh) echo bash $2.$1 ;;
	*.py) echo python3 $2.$1 ;;
	*.mjs) echo node $2.$1 ;;
	esac
}
# start OUTPUT COMMAND...: starts a service in a process group of its own, which is then $job.
start() {
	output=$1
	shift
	setsid $SERVICE "$@" >$output 2>&1 &
	job=$! started="$started $!"
}
# stand_in NAME SCRIPT: makes the program that an example runs.
stand_in() { printf '#!/bin/sh\n%s\n' "$2" >bin/$1 && chmod 755 bin/$1; }
save() { echo $1 >$m1/new && mv $m1/new $m1/$2; }
ends_with() { [ "$(tail -n 1 $2 2>/dev/null)" = "$1" ]; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
languages() { echo sh py; ! command -v node >/dev/null || echo mjs; }

# TEST: cluster_up 2 allow_other,timeout=30s,app_group=335
settings_reload_in_each_language() {
	mkdir $m1/app
	for language in $(languages); do
		save first app/settings
		start out.$language $(example reload.$language $m2)
		eventually ends_with first out.$language
		save second app/settings
		eventually ends_with second out.$language
	done
}

# TEST: cluster_up 2 allow_other,timeout=30s,app_group=335
a_snapshot_is_followed_by_its_changes() {
	mkdir $m1/app
	save db1 app/host
	save 5432 app/port
	start out $(example snapshot.sh $m2)
	eventually ends_with 5432 out
	rm $m1/app/port
	eventually ends_with "$(printf '%s\tdelete\tapp/port' $(revision))" out
	expect_output db1 head -n 1 out
}

# TEST: cluster_up 2 allow_other,timeout=30s,app_group=335
a_registration_lasts_as_long_as_its_service() {
	mkdir -m 1777 $m1/web
	stand_in run-server 'exec sleep 600'
	for name in register.sh hold.sh; do
		start out $(example $name $m2)
		eventually ends_with 10.0.0.1:80 $m1/web/n1
		kill -9 -$job
		eventually test ! -e $m1/web/n1
	done
}

# TEST: cluster_up 2 allow_other,timeout=30s,app_group=335
counters_in_all_languages_lose_no_update() {
	mkdir -m 777 $m1/app
	save 0 app/count
	for language in $(languages); do
		for mount in $m1 $m2; do
			count=$(example count.$language $mount)
			start $mount.$language.out sh -ec "for _ in 1 2 3 4 5; do $count; done"
		done
	done
	for job in $started; do wait $job || wrong "$(cat ./*.out)"; done
	expect_output $((10 * $(languages | wc -w))) cat $m1/app/count
}

# TEST: cluster_up 2 allow_other,timeout=30s,app_group=335
a_job_runs_once_per_hour() {
	mkdir -m 777 $m1/backup
	stand_in run-backup 'echo ran'
	stand_in date 'exec /bin/date -d "2026-11-22 10:30Z" "$@"'
	expect_output ran $SERVICE $(example once.sh $m1)
	expect_failure 1 '' $SERVICE $(example once.sh $m2)
	expect_output 2026-11-22T10 ls $m1/backup
	rm -r $m1/backup
	expect_output ran $(example once.sh $m2)
}

# TEST: cluster_up 2 allow_other,timeout=30s,app_group=335
the_next_leader_waits_only_after_an_unclean_end() {
	mkdir -m 777 $m1/primary
	# The lock on the local disk is held by a grandchild, and shows that it is alive.
	: >running
	stand_in run-primary "flock -n running sh -c 'echo leads; exec sleep 600' & wait"
	start first $(example leader.sh $m1)
	eventually ends_with leads first
	expect_failure 75 '' tallyctl lock -n $m2/primary/lock -- true
	start second $(example leader.sh $m2)
	kill $(cut -d' ' -f2 $m1/primary/lock)
	eventually ends_with leads second
	output_is leads <second
	kill -9 $(cut -d' ' -f2 $m1/primary/lock)
	flock -w 30 running true
	expect_failure 7 'waiting 4 seconds' tallyctl lock $m1/primary/lock -- sh -c 'exit 7'
	expect_output '' cat $m2/primary/lock
}

# TEST: cluster_up 1 timeout=30s
the_command_ends_if_lock_is_killed_while_the_daemon_is_frozen() {
	tallyctl lock $m1/f -- sh -c 'flock running sh -c "echo runs; exec sleep 600" & wait' >out &
	eventually ends_with runs out
	daemon=$(cut -d' ' -f1 $d1/lock)
	kill -STOP $daemon
	kill -9 $!
	flock -w 30 running touch ended || :
	kill -CONT $daemon
	[ -e ended ]
}

# TEST: cluster_up 1 timeout=30s
a_lapse_of_the_confirmation_is_final() {
	tallyctl lock $m1/f -- flock running sh -c 'echo runs; exec sleep 600' >out 2>said &
	eventually ends_with runs out
	kill -STOP $!
	flock -w 30 running touch ended || :
	kill -CONT $!
	wait $! || status=$?
	[ -e ended ]
	expect_equal 75 $status
}

# TEST: cluster_up 1 allow_other,timeout=30s
hold_waits_its_turn_and_passes_signals_on() {
	chmod 777 $m1
	start first tallyctl hold $m1/f 1 -- \
		sh -c 'trap "exit 9" USR1; echo runs; sleep 600 & wait'
	holder=$job
	eventually ends_with runs first
	start second tallyctl hold --ttl 1m $m1/f 2 -- sleep 600
	eventually grep -q waiting second
	kill -USR1 $holder
	wait $holder || expect_equal 9 $?
	eventually ends_with 2 $m1/f
}

# TEST: cluster_new 1
hold_uses_the_mark_of_the_mount() {
	mkdir other
	${ctl%ctl}fs -o rev_mark=% $PWD/other.data $PWD/other
	trap 'fusermount3 -u other; flock other.data/lock true' EXIT
	expect_output text tallyctl hold other/f text -- cat other/f
}

# TEST: cluster_up 1 timeout=30s
hold_and_lock_explain_bad_arguments() {
	ln -s $PWD/local $m1/link
	: >local
	mkdir $m1/d
	expect_failure 2 'not in a tallyfs mount' tallyctl lock local -- true
	expect_failure 2 'not in a tallyfs mount' tallyctl lock $m1/link -- true
	expect_failure 2 'not in a tallyfs mount' tallyctl hold new text -- true
	expect_failure 2 usage tallyctl lock $m1/f
	expect_failure 2 usage tallyctl hold $m1/f -- true
	expect_failure 2 'from 5 to 3600 seconds' tallyctl hold --ttl 4 $m1/f text -- true
	expect_failure 2 'shorter than 4096' tallyctl hold $m1/f "$(printf %4096s x)" -- true
	expect_failure 1 'Is a directory' tallyctl hold $m1/d text -- true
	expect_failure 1 'No such file' tallyctl lock $m1/missing/f -- true
	expect_failure 127 'no-such-program: No such' tallyctl lock $m1/f -- no-such-program
}

# TEST: cluster_up 1 timeout=30s
put_and_del_honor_their_condition() {
	ctl1 put f a --if-unchanged 0 >/dev/null
	expect_failure 1 'has changed' ctl1 put f b --if-unchanged 0
	before=$(revision)
	ctl1 put f c --if-unchanged $before >/dev/null
	expect_failure 1 'has changed' ctl1 put f d --if-unchanged $before
	expect_failure 1 'has changed' ctl1 del f --if-unchanged $before
	expect_output c cat $m1/f
	expect_failure 2 --if-unchanged ctl1 put f e --if-unchanged soon
	expect_failure 1 'put KEY --if-unchanged REV' ctl1 put f@if@5 e
	expect_failure 1 'tallyctl hold' ctl1 put f@lease@5 e
	ctl1 del f --if-unchanged $(revision) >/dev/null
	[ ! -e $m1/f ]
}

# TEST: cluster_up 1 timeout=30s
publish_refuses_after_any_change_below_the_path() {
	mkdir local
	echo 1 >local/mine
	ctl1 publish local --to d --if-unchanged 0 >/dev/null
	expect_failure 1 'exists' ctl1 publish local --to d --if-unchanged 0
	for change in 'save 1 d/theirs' 'save 2 d/theirs' "rm $m1/d/theirs"; do
		before=$(revision)
		$change
		for dry in --dry-run ''; do
			expect_failure 1 "changed since revision $before" \
				ctl1 publish local --to d --if-unchanged $before $dry
		done
	done
	before=$(revision)
	save 1 elsewhere
	echo 2 >local/mine
	ctl1 publish local --to d --if-unchanged $before --dry-run >/dev/null
	ctl1 publish local --to d --if-unchanged $before >/dev/null
	expect_output 2 cat $m1/d/mine
	expect_failure 2 'needs --to' ctl1 publish --if-unchanged $before
}
