# shellcheck shell=sh
# The shell tests and scripts of test_reserved_definitions.c.
#
# In cluster_with_a_definition, revision 2 writes app/conf. Revisions 3 and 4 write the hidden
# definition @copies/app, with "test = OLD SECRET" and then "test = SECRET".
#
# $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for n2
# and so on. expect_failure takes an exit status and a part of the message.

assert_unchanged() { ctl1 get @copies/app | grep . | output_is 'name = app' 'test = SECRET'; }
is_healthy() { ctl1 status >out 2>&1; }
status_has() { ctl1 status | grep -q "$1"; }
as_user() { setpriv --reuid 54321 --regid 54321 --clear-groups "$@"; }

# TEST: cluster_with_a_definition
root_cannot_change_definitions_in_the_mount() {
	cd $m1
	for command in 'echo x >@copies/app' 'echo x >>@copies/app' ': >@copies/new' \
		'truncate -s 0 @copies/app' 'perl -e "truncate q(@copies/app), 0 or die \$!"' \
		'mv app/conf @copies/app' 'mv @copies/app out' 'mv @copies out' \
		'ln @copies/app out' 'chmod 777 @copies' 'chown 7 @copies/app' 'touch @copies' \
		'setfattr -n user.a -v b @copies/app' 'rm @copies/app' 'mkdir @copies/new'; do
		expect_failure 1 'not permitted' sh -c "($command) || exit 1"
	done
	assert_unchanged
	expect_output 'revision: 4' grep '^revision:' @status
}

# TEST: cluster_with_a_definition
refusals_of_tallyctl_point_to_adopt() {
	mkdir -p tree/@copies
	echo evil >tree/@copies/app
	for command in 'put @copies/app evil' 'del @copies/app' 'del --recursive @copies' \
		'publish tree/@copies --to @copies' \
		'publish tree/@copies --to @copies --exclude x' \
		'publish tree --to /' 'publish tree --to / --confirm 1m' 'rollback @copies 3' \
		'rollback @copies/app 3' 'undo 4' 'undo @copies/app'; do
		expect_failure 1 'use tallyctl adopt' ctl1 $command
	done
	assert_unchanged
}

# Listings, diff, export, undo, rollback and publish of the whole tree must neither show nor change
# @copies.
# TEST: cluster_with_a_definition
commands_on_everything_skip_definitions() {
	expect_output app ls -A $m1
	expect_output app ls -A $m1/@4
	expect_output app/conf ctl1 get --prefix --keys-only ''
	expect_output '' ctl1 diff 2 /
	ctl1 export / >out 2>err
	grep -q app/conf out
	expect_failure 1 '' grep 'SECRET\|@copies' out

	ctl1 undo / >out
	expect_output '' ls -A $m1
	ctl1 rollback / 3 >out
	mkdir tree
	echo 1 >tree/new
	ctl1 publish tree --to / --confirm 1s >out
	eventually test -e $m1/app/conf
	ctl1 publish tree --to / >out
	rm -r $m1/new
	assert_unchanged
}

# A user's watch sees only that @copies has changed. Root can read the history, and erase the old
# secret.
# TEST: cluster_with_a_definition
only_root_reads_definitions_and_their_history() {
	chmod 755 .
	expect_output v1 as_user cat $m1/@4/app/conf
	for path in @copies/app @4/@copies/app @copies@4/app @copies@/3/app @copies/app@-1 \
		@copies/@watch @copies@watch; do
		expect_failure 1 'Permission denied' as_user cat $m1/$path
	done
	ctl1 put last 1 >out
	as_user sed '/last/q' $m1/@2/@watch | cut -f3 | output_is @copies last

	for command in 'log -p @copies' 'log -p @copies/app' 'show 4' 'get --prefix @copies/'; do
		ctl1 $command | grep -q 'test = SECRET'
	done
	ctl1 compact 4 @copies/app --yes >out 2>&1
	grep -q 'keep the old options' out
	ctl1 log -p @copies >out 2>&1
	expect_failure 1 '' grep OLD out
	assert_unchanged
}

# The definition says that n2 should have the copy at /opt/app, but n2 has not adopted it.
a_listed_member_without_the_copy_is_missing() {
	eventually grep -q '^tallyfs_copy_state{copy="app",state="missing"} 1' $m2/@metrics
	eventually status_has "n2: app: missing"
	expect_failure 1 'this member should follow /opt/app: run tallyctl join' ctl1 status
	expect_failure 1 '"state":"missing"' ctl1 status --json
	expect_failure 1 'or unadopt the path' ctl1 doctor
	expect_output 'tallyfs_sync_problems 0' grep '^tallyfs_sync_problems' $m1/@metrics
	mkdir tree
	echo 1 >tree/f
	expect_failure 4 'n2: app: missing' ctl1 publish tree --to app --wait --timeout 1h
}

# n2 mirrors web and later, n3 only web/b, and n4 everything.
a_limited_mirror_gets_only_its_own_definitions() {
	ctl2 get --prefix --keys-only @copies/ | output_is @copies/later @copies/web-a
	expect_failure 1 '' grep -rasl SECRET $d2 $d3
	expect_output 'paths: later web' grep '^paths:' $m2/@status
	expect_output '' ctl3 get --prefix @copies/
	ctl4 get @copies/web2 | grep -q SECRET
	expect_output '' ls -A $m2
	expect_output '' ls -A $m4
	expect_output '' ctl4 get --prefix ''
}
