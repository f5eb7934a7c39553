# shellcheck shell=sh
# Tests that an install into an adopted copy survives being killed at any point. copy.sh explains
# the variables and helpers.
#
# - $m1 is the mount of node n1.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once. Its output goes to the file "said".
# - install_old_abc_and_publish_new installs a, b and c as "old", and makes the shared ones "new".
# - install_old_tree_and_publish_new installs the local tree old (a, x/gone, y), and publishes the
#   tree new (a, the link x, y/added).
# - $backdate ages the copy's files, only to spare the next install a wait.
# - pull runs tallyctl under the command in $wrapper.
# - recover_without_node only rolls back an unfinished install.
# - Local files that a pull displaces are kept in state/*/replaced.
# - expect_words compares output with its lines joined by spaces.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# kill_pull_at_each_sync VERIFY: kills a pull before each of its renames and syncs in turn. After
# the recovery, the copy must be the whole tree that the file "loaded" names. $kept_new becomes 1 if
# that was ever the new tree.
kill_pull_at_each_sync() {
	install_old_tree_and_publish_new
	echo old >loaded
	tar cf before.tar etc state loaded
	kills=0 kept_new=0
	for call in /^rename syncfs fsync; do
		for n in $(seq 100); do
			rm -r etc state
			tar xf before.tar
			pull_killed_at $call $n --verify "$backdate; $1" -- cp $copy/a loaded ||
				break
			$backdate
			recover_without_node
			copy_equals $(cat loaded) || wrong "$call $n: $(cat loaded; tree $copy)"
			file_is loaded old || kept_new=1
			kills=$((kills + 1))
		done
		copy_equals $(cat loaded)
	done
	[ $kills -gt 20 ] || wrong "only $kills kills"
}

# The verification passes, so a late kill must keep the new tree, as must the pull that finishes.
# TEST: cluster_up 1
killed_install_leaves_the_whole_old_or_new_tree() {
	kill_pull_at_each_sync $VERIFY_PASSES
	expect_equal 1 $kept_new
	expect_file loaded new
}

# The verification fails, so no kill may ever leave the new tree in place.
# TEST: cluster_up 1
killed_rollback_leaves_the_whole_old_tree() {
	kill_pull_at_each_sync $VERIFY_FAILS
	expect_equal 0 $kept_new
	expect_file loaded old
}

# A bind-mounted file can't be replaced by a rename, so it is overwritten and then truncated. The
# kill comes between these two steps, and leaves "new" followed by the rest of the old text.
# TEST: cluster_up 1
half_written_mount_point_is_restored_after_a_crash() {
	echo the-old-text | tee outer $copy >$m1/app
	mount --bind outer $copy
	mounts=$copy
	pull
	echo new >$m1/app
	pull_killed_at ftruncate 1
	grep -q new outer && grep -q text outer || wrong "the file is not torn"
	recover_without_node
	expect_file outer the-old-text
	pull --test "grep new $copy"
	expect_file outer new
	expect_output app ls -A etc
}

# A mount point is edited after a crash in which other files were waiting for their renames. The
# recovery must restore a and b, but keep the edit of the mount point c.
# TEST: cluster_up 1
edit_of_a_mount_point_is_not_mistaken_for_a_torn_write() {
	mkdir $m1/app
	echo old | tee outer $m1/app/a $m1/app/b >$m1/app/c
	pull
	mount --bind outer $copy/c
	mounts=$copy/c
	$backdate
	echo new | tee $m1/app/a $m1/app/b >$m1/app/c
	pull_killed_at syncfs 2
	echo mine >$copy/c
	recover_without_node
	expect_words 'a b c' ls -A $copy
	expect_words 'old old mine' cat $copy/*
}

# The change widens the mode of `d`, narrows that of `e`, and renames `gone`. A pull that is killed
# at its first sync may have narrowed e, but must have done nothing else.
# TEST: cluster_up 1
deletions_and_wider_modes_wait_for_the_sync() {
	mkdir -p $m1/app/d $m1/app/e
	chmod 700 $m1/app/d
	echo old >$m1/app/gone
	install_old_abc_and_publish_new
	chmod 755 $m1/app/d
	chmod 700 $m1/app/e
	mv $m1/app/gone $m1/app/moved
	inject_fault syncfs:signal=KILL
	(pull) 2>/dev/null && wrong "the pull was not killed"
	expect_words 'a b c d e gone' ls $copy
	expect_words '700 700' stat -c %a $copy/d $copy/e
	wrapper=
	pull
	expect_words 'a b c d e moved' ls $copy
	expect_words '755 700' stat -c %a $copy/d $copy/e
}

# The journal of an interrupted install must not outlive its copy. The verification kills the pull.
# Only the empty directory of options files may remain.
# TEST: cluster_up 1
unadopt_removes_a_damaged_state_directory() {
	install_old_tree_and_publish_new
	(pull --verify 'kill -9 $PPID') 2>said || :
	ls state/*/journal >said
	echo damaged >state/app.state/index
	$ctl unadopt $copy >said
	expect_output copies ls state
}
