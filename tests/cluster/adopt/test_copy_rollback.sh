# shellcheck shell=sh
# Tests what a failed test, reload or verification leaves in an adopted copy. copy.sh explains the
# variables and helpers.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - The reload `sh load` copies both into the file "loaded", and fails on the word "bad".
# - install_old_abc_and_publish_new installs a, b and c as "old", and makes the shared ones "new".
# - install_old_tree_and_publish_new installs the local tree old (a, x/gone, y), and publishes the
#   tree new (a, the link x, y/added).
# - $backdate ages the copy's files, only to spare the next install a wait.
# - recover_without_node only rolls back an unfinished install.
# - Local files that a pull displaces are kept in state/*/replaced.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

expect_good_files_loaded() {
	expect_file $copy/conf good
	expect_words 'good good' cat loaded
}

# The arguments of the setup give a and x/gone the owner 71:72. After two failures, a plain pull
# must install the new tree, and keep the owner and the local xattr of a.
# TEST: cluster_up 1
failed_test_or_reload_leaves_the_old_files() {
	install_old_tree_and_publish_new '/a 71:72' '/x/gone 71:72'
	python3 -c "import os; os.setxattr('$copy/a', 'trusted.mine', b'1')"
	# The test sees the new file, while other processes still see the old one.
	expect_pull_fails --test "cat $copy/a /proc/$$/root$copy/a >seen; false" -- touch ran
	expect_words 'new old' cat seen
	[ ! -e ran ]
	rm seen
	copy_equals old
	# The reload fails with the new file, and is repeated with the old one.
	expect_pull_fails -- sh -c "$backdate; cat $copy/a >>seen; grep old $copy/a"
	expect_words 'new old' cat seen
	copy_equals old
	pull
	copy_equals new
	python3 -c "import os; os.getxattr('$copy/a', 'trusted.mine')"
	expect_words '71:72 0:0' stat -c %u:%g $copy/a $copy/y/added
}

# The pull deletes d and replaces tool, and its verification fails. The verification runs again
# after the rollback, so "seen" gets two modes of tool.
# TEST: cluster_up 1
rollback_restores_acls_xattrs_and_set_id_bits() {
	mkdir -p $m1/app/d
	echo old | tee $m1/app/tool $m1/app/d/plain $m1/app/d/users >$m1/app/d/f
	echo /d/users $user:0 >$m1/app/.tallyfs-owners~
	pull
	setfacl -m u:$user:r,g::- $copy/d/f
	setfacl -d -m u:$user:rwx $copy/d
	chmod ug+s $copy/tool $copy/d $copy/d/f
	python3 -c "import os; os.setxattr('$copy/d/f', 'trusted.mine', b'1')"
	rights() { (cd $copy && getfacl tool d d/*); }
	before=$(rights)
	chmod g+s $copy/d/users
	rm -r $m1/app/d
	echo new >$m1/app/tool
	$backdate
	expect_pull_fails --verify "$backdate; stat -c %a $copy/tool >>seen; false"
	[ "$(rights)" = "$before" ] || wrong "$(rights)"
	python3 -c "import os; os.getxattr('$copy/d/f', 'trusted.mine')"
	expect_words '644 6644' cat seen # Only the old content has the set-ID bits.
}

# The test demands that the certificate ($1) and the key ($2) are equal. So a new certificate alone
# installs nothing, and the new key then installs both.
# TEST: cluster_up 1
paths_of_one_copy_are_tested_and_installed_together() {
	mkdir etc/certs etc/keys
	echo 1 | tee etc/certs/pair >etc/keys/pair
	set -- $PWD/etc/certs/pair $PWD/etc/keys/pair
	ctl1 adopt "$@" --name app --test "cmp $*" >said
	echo 2 >$m1/app$1
	expect_failure 1 '' ctl1 pull $2
	expect_words '1 1' cat "$@"
	echo 2 >$m1/app$2
	ctl1 pull $2 2>said
	expect_words '2 2' cat "$@"
}

# The machine has never loaded the file that it publishes, so the next pull must verify and reload,
# although it has nothing to install.
# TEST: cluster_up 1
publish_before_the_first_pull_is_loaded_and_verified() {
	echo good >$m1/app
	echo bad >$copy
	expect_pull_fails --verify "! grep bad $copy"
	ctl1 publish --no-wait $copy --force >said 2>&1
	expect_pull_fails --verify "! grep bad $copy"
	echo better >$copy
	ctl1 publish --no-wait $copy >said
	pull -- cp $copy loaded
	expect_file loaded better
}

# This machine already has the bad file that another one publishes.
# TEST: cluster_up 1
bad_file_is_rolled_back_even_if_it_was_already_here() {
	install_good_conf_and_other
	echo bad | tee $copy/conf >$m1/app/conf
	expect_pull_fails -- sh load
	expect_good_files_loaded
}

# Another machine's change makes the reload read an unpublished edit too.
# TEST: cluster_up 1
local_edit_that_breaks_the_reload_is_moved_aside() {
	install_good_conf_and_other
	# A harmless edit survives the rollback of a bad change.
	echo draft >$copy/conf
	echo bad >$m1/app/other
	expect_pull_fails -- sh load
	expect_file $copy/conf draft
	expect_words 'draft good' cat loaded
	# A harmful edit is moved aside, but only if the reload then succeeds.
	echo bad-draft >$copy/conf
	echo news >$m1/app/other
	expect_pull_fails -- false
	expect_file $copy/conf bad-draft
	expect_pull_fails -- sh load
	expect_good_files_loaded
	expect_said 'tallyctl pull'
	grep -rqx bad-draft state/*/replaced
	pull -- sh load
	expect_words 'good news' cat loaded
}

# Makes a harmful local edit, and pulls another change with the given options, which loads the edit.
# The last good files must be running afterwards.
expect_bad_edit_is_removed() {
	echo bad-draft >$copy/conf
	echo $((news = news + 1)) >$m1/app/other
	expect_pull_fails "$@"
	expect_good_files_loaded
}

# The edit breaks the verification or the reload. At the end, the reload also kills tallyctl.
# TEST: cluster_up 1
harmful_edit_is_removed_despite_large_files_and_signals() {
	install_good_conf_and_other
	touch $m1/app/large $m1/app/local
	pull -- sh load
	expect_bad_edit_is_removed --verify '! grep -q bad loaded' -- sh -c 'sh load; :'
	expect_bad_edit_is_removed --exclude local -- sh load
	truncate -s 1G $copy/large
	truncate -s 40M $copy/new1 $copy/new2
	expect_bad_edit_is_removed --exclude local -- sh load
	expect_words 'conf large local new2 other' ls $copy # Only new1 fits into the backup.
	rm $copy/large $copy/new2
	expect_bad_edit_is_removed -- sh -c 'grep -q bad loaded && kill $PPID; sleep 0.3; sh load'
}

# The second edit comes during the reload of the first, and is followed by a shutdown. The shutdown
# rolls back to the last good files, but keeps the second edit. The service must publish that, and
# reinstall the first edit of other.
# TEST: cluster_up 1
edit_made_before_a_rollback_does_not_conflict_with_its_predecessor() {
	install_good_conf_and_other
	echo first | tee $copy/conf >$copy/other
	quietly ctl1 publish --no-wait $copy
	echo "grep second $copy/conf || { echo second >>$copy/conf; kill \$PPID; sleep 30; }" >edit
	expect_pull_fails -- sh edit
	expect_words 'first second good' cat $copy/conf $copy/other
	start_service --edits publish
	eventually grep -q second $m1/app/conf
	expect_words 'first first' cat $copy/other $m1/app/other
}

# fake_unit UNIT_FILE_STATE ACTIVE_STATE: installs a systemctl whose unit has the properties in the
# files of their names, or else 0. A restart makes it active.
fake_unit() {
	mkdir -p bin
	cat >bin/systemctl <<-'END'
		#!/bin/sh
		case $* in
		show*) cat $4 2>/dev/null || echo 0 ;;
		*restart*) echo active >ActiveState ;;
		esac
	END
	chmod +x bin/systemctl
	PATH=$PWD/bin:$PATH
	echo $1 >UnitFileState
	echo $2 >ActiveState
}

# Each row has the UnitFileState of a failed unit, and its expected ActiveState after the pull.
# TEST: cluster_up 1
failed_unit_is_started_unless_it_is_disabled() {
	for row in 'disabled failed' 'masked failed' 'enabled active'; do
		set -- $row
		fake_unit $1 failed
		echo $1 >$m1/app
		pull --reload app
		expect_file ActiveState $2
	done
}

# The file "calls" records the verbs of systemctl. daemon-reload must run only if the unit needs it,
# and then even for an inactive unit, which is not restarted.
# TEST: cluster_up 1
daemon_reload_precedes_a_restart_and_its_rollback() {
	fake_unit enabled active
	echo '[ $1 = show ] || echo $1 >>calls' >>bin/systemctl
	echo first >$m1/app
	pull --restart app
	expect_words 'reset-failed restart' cat calls
	rm calls
	echo yes >NeedDaemonReload
	echo second >$m1/app
	expect_pull_fails --restart app --verify "grep first $copy"
	expect_words 'daemon-reload restart daemon-reload restart' grep -v reset-failed calls
	rm calls
	echo inactive >ActiveState
	echo third >$m1/app
	pull --restart app --verify true
	expect_words daemon-reload cat calls
}

# Each row has UnitFileState, ActiveState, and doctor's finding, if any.
# TEST: cluster_up 1
doctor_reports_an_enabled_unit_that_is_down() {
	fake_unit enabled active
	echo first >$m1/app
	pull --reload app
	for row in 'enabled failed fault' 'enabled inactive warning' 'enabled active' \
		'disabled failed' 'disabled inactive'; do
		set -- $row
		fake_unit $1 $2
		$ctl doctor >findings || :
		expect_words "${3:-}" awk '/the unit app/ { print $1 }' findings
	done
}

# The reload has succeeded, so doctor must not blame the change or suggest an undo.
# TEST: cluster_up 1
status_reports_a_unit_that_fails_after_its_reload() {
	fake_unit enabled active
	echo first >$m1/app
	start_service --reload app
	eventually eval "ctl1 status --verbose | grep -q '^app  *n1  *ok'"
	echo failed >ActiveState
	eventually eval "ctl1 status | grep -q 'the unit app has failed'"
	expect_failure 1 '' ctl1 status
	ctl1 doctor >said || :
	expect_said 'no change is known to have caused this'
	expect_failure 1 '' grep 'tallyctl undo' said
	echo active >ActiveState
	eventually eval 'ctl1 status >said'
}

# A unit that systemd restarts is never "failed", unless it reaches its start limit. Each row has
# ActiveState, SubState, NRestarts, the time of the last start (1 is long ago), and doctor's
# finding, if any.
# TEST: cluster_up 1
doctor_reports_a_unit_that_keeps_crashing() {
	fake_unit enabled active
	echo first >$m1/app
	pull --reload app
	now=$(python3 -c 'import time; print(int(time.monotonic() + 600) * 10**6)')
	for row in 'activating start 0 1' 'activating start 3 1 fault' 'active running 3 1' \
		'activating auto-restart 0 1 fault' "active running 3 $now fault" \
		"active running 0 $now"; do
		set -- $row
		fake_unit enabled $1
		echo $2 >SubState
		echo $3 >NRestarts
		echo $4 >InactiveExitTimestampMonotonic
		$ctl doctor >findings || :
		expect_words "${5:-}" awk '/the unit app/ { print $1 }' findings
	done
}

# Both commands succeed, but mention the stopped unit. For a disabled one, that is normal.
# TEST: cluster_up 1
wait_and_status_name_an_enabled_unit_that_has_loaded_nothing() {
	fake_unit enabled inactive
	mkdir $m1/app new
	echo first >$m1/app/f
	start_service --reload app
	eventually grep -qs installed log
	echo second >new/f
	quietly ctl1 publish new --to app --wait --timeout 60s
	expect_said 'the unit app is not running'
	expect_said 'is installed on n1 (no service was reloaded)'
	quietly ctl1 status
	expect_said 'the unit app is not running'
	fake_unit disabled inactive
	eventually eval "! ctl1 status | grep -q 'not running'"
}

# During a boot, the unit is inactive, but has a job that will start it. The verification stands
# for that of a recipe, which accepts anything while the unit is stopped.
# TEST: cluster_up 1
change_waits_for_a_unit_that_is_about_to_start() {
	fake_unit enabled inactive
	echo good >$m1/app
	set -- --reload app --verify "grep inactive ActiveState || grep good $copy"
	pull "$@"
	echo bad >$m1/app
	echo 7 >Job
	start_service "$@"
	eventually eval 'grep -q "waiting for the unit" log || file_is $copy bad'
	expect_file $copy good
	echo active >ActiveState
	echo 0 >Job
	eventually grep -q 'are back' log
	expect_file $copy good
}

# Each job of this unit ends as soon as the copy waits for it, and the next one is queued at once.
# The change must be installed once --max-time has passed.
# TEST: cluster_up 1
wait_for_a_unit_that_is_queued_again_and_again_ends() {
	fake_unit enabled inactive
	echo old >$m1/app
	pull --reload app
	echo new >$m1/app
	echo 0 >waits
	cat >bin/systemctl <<-'END'
		#!/bin/sh
		[ "$4" = Job ] || { cat $4 2>/dev/null || echo 0; exit; }
		waits=$(grep -c 'waiting for the unit' log)
		if [ $waits = $(cat waits) ]; then echo 7; else echo 0; fi
		echo $waits >waits
	END
	start_service --reload app --max-time 1s
	eventually grep -q 'waiting for the unit' log
	eventually file_is $copy new
}

# A nonzero Job means that systemd is about to start the unit.
# TEST: cluster_up 1
conflict_is_reported_while_a_unit_is_about_to_start() {
	fake_unit enabled inactive
	echo old >$m1/app
	pull --reload app
	echo theirs >$m1/app
	echo mine >$copy
	echo 7 >Job
	start_service --reload app
	eventually eval "ctl1 status | grep -q 'held back by a conflict'"
}

# --wait must not take the unit's earlier failure for the result of the publish.
# TEST: cluster_up 1
publish_that_revives_a_failed_unit_succeeds() {
	fake_unit enabled active
	mkdir $m1/app new
	echo first >$m1/app/f
	start_service --reload app
	eventually grep -qs installed log
	echo failed >ActiveState
	eventually eval "ctl1 status | grep -q 'the unit app has failed'"
	echo second >new/f
	quietly ctl1 publish new --to app --wait --timeout 60s
	quietly ctl1 status
}

# A unit is inactive after a reboot. If it has failed, the interrupted reload has broken it. The
# reload kills the pull. Each row has UnitFileState, and the ActiveState before and after the
# recovery.
# TEST: cluster_up 1
recovery_starts_no_disabled_unit() {
	install_old_abc_and_publish_new
	for row in 'disabled inactive inactive' 'disabled failed active' 'enabled inactive active'
	do
		set -- $row
		fake_unit $1 active
		pull --reload app -- sh -c "if grep new $copy/a; then kill -9 \$PPID; fi" || :
		fake_unit $1 $2
		recover_without_node
		expect_said 'previous files are back'
		expect_file ActiveState $3
	done
}

# The daemon exits with 0 on a bad file, so its unit then looks like that of a standby.
# TEST: cluster_up 1
unit_that_a_local_edit_has_stopped_is_restarted() {
	install_good_conf_and_other
	mkdir bin
	cat >bin/systemctl <<-'END'
		#!/bin/sh
		case $* in
		*ActiveState*) if grep -q bad loaded; then echo inactive; else echo active; fi ;;
		*InvocationID*) echo 1 ;;
		*restart*) sh load || : ;;
		esac
	END
	chmod +x bin/systemctl
	PATH=$PWD/bin:$PATH
	expect_bad_edit_is_removed --reload app
}

# The reload fails with the new and the old files. When the cluster returns to the old content,
# nothing is left to install, but the copy stays failed until a reload succeeds.
# TEST: cluster_up 1
undo_reloads_if_the_rollback_did_not_help() {
	install_good_conf_and_other
	echo new >$m1/app/conf
	expect_pull_fails -- false
	echo good >$m1/app/conf
	expect_pull_fails -- false
	start_service -- false
	eventually grep -q 'from an earlier attempt' log
	kill $pids
	wait
	pull -- rm loaded
	[ ! -e loaded ] || wrong "nothing was reloaded"
	pull -- false # The reload is due only until it has succeeded.
}
