# shellcheck shell=sh
# Tests the installs and rollbacks of an adopted copy on a full or failing disk. copy.sh explains
# the variables and helpers.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once. Its output goes to the file "said".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - The reload `sh load` copies both into the file "loaded", and fails on the word "bad".
# - install_old_abc_and_publish_new installs a, b and c as "old", and makes the shared ones "new".
# - install_old_tree_and_publish_new installs the local tree old (a, x/gone, y), and publishes the
#   tree new (a, the link x, y/added).
# - $backdate ages the copy's files, only to spare the next install a wait.
# - pull runs tallyctl under the command in $wrapper.
# - recover_without_node only rolls back an unfinished install.
# - expect_said looks for one matching line in "said".
# - expect_words compares output with its lines joined by spaces.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# Prints the calls of a pull that write or sync the copy, with their counts. An fsync counts only
# if it is on a file. The arguments go to strace.
traced_pull() {
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -y -o trace $*"
	pull || printf 'failed: '
	wrapper=
	echo $(sed -nE "\|<$copy|!d; /^fsync.*-new-/s/\(.*//p
		s/^(fchmod|syncfs|rename).*/\1/p" trace | uniq -c)
}

# The copy spans two file systems. The two long names have the same CRC-32C. A failed sync must
# install no file. Four files then cost one syncfs per file system before their renames and one
# after, while a single file costs only an fsync.
# TEST: cluster_up 1
install_syncs_all_files_before_it_renames_any() {
	mkdir -p $m1/app/sub $copy/sub
	mount -t tmpfs -o mode=755 disk $copy/sub
	mounts=$copy/sub
	pull
	names="edknxurb vrsvxkqp sub/a sub/b"
	for f in $names; do echo $f >$m1/app/$f; done
	# These fail the second file system, and the last file.
	for failure in syncfs:when=2 sync_file_range:when=4; do
		expect_output 'failed: 4 fchmod 2 syncfs' traced_pull -e inject=$failure:error=EIO
		[ "$(find $copy ! -type d)" = "" ] || wrong "$(tree $copy)"
	done
	expect_output '4 fchmod 2 syncfs 4 rename 2 syncfs' traced_pull
	for f in $names; do expect_file $copy/$f $f; done
	$backdate
	echo new >$m1/app/sub/a
	expect_output '1 fchmod 1 fsync 1 rename' traced_pull
}

# The install makes two calls of syncfs and fsync each, and three renames. Then a call fails. That
# call belongs to the rollback, which the failed verification has started. The old files must return
# in each case, and only a failed fsync is reported.
# TEST: cluster_up 1
rollback_survives_failed_syncs_and_lost_temporary_files() {
	install_old_abc_and_publish_new
	for fault in syncfs:error=EIO:when=3+ fsync:error=EIO:when=3+ /^rename:error=ENOENT:when=4
	do
		inject_fault $fault
		expect_pull_fails --force --verify "$backdate; false" -- cp $copy/a loaded
		expect_words 'old old old old' cat $copy/* loaded
		case $fault in
		fsync:*) expect_said 'rollback is incomplete' ;;
		*) expect_equal 0 $(grep -c 'rollback is incomplete' said) ;;
		esac
		wrapper=
		recover_without_node
		$backdate
	done
}

# The verification leaves one free page. Each file is written once. The rollback must restore all
# three files, and the trace of failed writes must show no ENOSPC.
# TEST: cluster_up 1
rollback_needs_space_for_only_one_file() {
	mount -t tmpfs -o size=1m,mode=755 disk etc
	mounts=$PWD/etc
	install_old_abc_and_publish_new
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -y -Z -e trace=write"
	fill="cat /dev/zero >etc/filler; truncate -s -$(getconf PAGESIZE) etc/filler"
	expect_pull_fails --verify "$backdate; $fill; false"
	expect_words 'old old old' cat $copy/*
	expect_equal 0 $(grep -c ENOSPC trace)
}

# Only a mount point may be overwritten, but a rename also gives EBUSY if its source is one.
# TEST: cluster_up 1
ebusy_on_an_ordinary_file_causes_no_write_in_place() {
	install_old_abc_and_publish_new
	inject_fault /^rename:error=EBUSY
	expect_pull_fails
	expect_words 'old old old' cat $copy/*
}

# The disk of the copy and of the state gets one more free page in each round. Until the pull
# succeeds, each failure must leave the old tree. Both the state and the copy must have run out of
# space on the way.
# TEST: cluster_up 1
install_on_a_full_disk_leaves_the_old_tree() {
	mount -t tmpfs -o size=4m,mode=755 disk etc
	mounts=$PWD/etc TALLYCTL_STATE=$PWD/etc/state
	install_old_tree_and_publish_new
	page=$(getconf PAGESIZE)
	head -c $((3 * page)) /dev/zero >new/z
	publish_tree new
	cat /dev/zero >etc/filler 2>said || :
	until pull; do
		grep 'No space left' said >>log
		recover_without_node
		copy_equals old || wrong "$(tree $copy)"
		$backdate
		truncate -s -$page etc/filler
	done
	copy_equals new
	grep -q "etc/state.*No space" log
	grep -q "$copy/.*No space" log
}

# No inode, ctime or revision may change, and neither a sync nor the reload may run.
# TEST: cluster_up 1
pull_without_changes_writes_nothing() {
	install_old_tree_and_publish_new
	pull -- touch ran
	rm ran
	stamps() { find etc state -printf '%p %i %C@\n'; grep ^revision: $m1/@status; }
	before=$(stamps)
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -qq -o trace -e trace=fsync,syncfs"
	pull -- touch ran
	expect_output "$before" stamps
	[ ! -e ran ]
	expect_output '' cat said trace
}

# The rollback of a published file can't be recorded. That must not reload the service again.
# TEST: cluster_up 1
full_state_directory_causes_no_second_reload() {
	mkdir state
	mount -t tmpfs -o size=1m,mode=700 disk state
	mounts=$PWD/state
	install_good_conf_and_other
	echo new >$copy/conf
	configure --verify "cat /dev/zero >state/filler; false" -- sh load
	ctl1 publish --no-wait $copy >said
	$ctl pull $copy 2>said || grep -q 'No space' said
	rm loaded
	$ctl pull $copy 2>said || grep -q 'No space' said
	$ctl unadopt $copy >said 2>&1
	expect_file $copy/conf good
	[ ! -e loaded ]
}

# A deletion needs no space for its content, but the state must be able to record it.
# TEST: cluster_up 1
publish_is_refused_if_the_state_directory_is_full() {
	mkdir state
	mount -t tmpfs -o size=1m,mode=700 disk state
	mounts=$PWD/state
	install_good_conf_and_other
	cat /dev/zero >state/filler 2>said || rm $copy/other
	expect_refusal 'nothing was published: .*No space' ctl1 publish $copy
	expect_words 'conf other' ls $m1/app
}
