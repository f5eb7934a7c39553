# shellcheck shell=sh
# The shell tests and scripts of test_copy_holds.c. copy.sh explains the variables and helpers.
#
# With `--edits publish`, the service sends local edits to the cluster. It holds back those that
# look like an accident: an emptied file, or a directory that was removed and created again.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - install_old_abc_and_publish_new installs a, b and c as "old", and makes the shared ones "new".
# - pull runs tallyctl under the command in $wrapper.
# - Local files that a pull displaces are kept in state/*/replaced.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

status_says() { ctl1 status | grep -q "$1"; }

reinstall() {
	rm -r $copy
	mkdir $copy
	echo default >$copy/conf
}

# Checks that an edit is held only after a reinstall.
expect_hold_only_after_reinstall() {
	echo mine >$copy/conf
	pull --edits publish
	! grep 'removed or replaced' said || wrong "an ordinary edit is held"
	reinstall
	pull --edits publish
	expect_said "$copy was removed or replaced"
}

# conf has become empty, so only a manual publish sends it. The new empty file and the edit of other
# go out.
# TEST: cluster_up 1
emptied_file_holds_back_only_itself() {
	install_good_conf_and_other
	: >$copy/conf
	: >$copy/new
	echo mine >$copy/other
	start_service --edits publish
	eventually file_is $m1/app/other mine
	expect_words good cat $m1/app/conf $m1/app/new
	eventually status_says 'conf is now empty'
	quietly ctl1 publish --no-wait $copy/conf
	expect_file $m1/app/conf ''
}

# TEST: cluster_up 1
advice_names_a_long_path_in_full() {
	install_good_conf_and_other
	long=$(printf %0200d/%0200d 1 2)
	mkdir -p $m1/app/$long
	echo good >$m1/app/$long/f
	pull --edits publish
	: >$copy/$long/f
	pull --edits publish
	expect_said "tallyctl publish $copy/$long/f\$"
}

# Incoming files still arrive during the hold. A forced pull ends it, and so does a manual publish:
# after each, the service publishes edits again.
# TEST: cluster_up 1
replaced_directory_is_not_published_until_it_is_settled() {
	install_good_conf_and_other --edits publish
	reinstall
	echo theirs >$m1/app/incoming
	pull --edits publish
	expect_said 'removed or replaced.*pull .* --force.*publish'
	expect_file $copy/incoming theirs
	start_service --edits publish
	eventually status_says 'removed or replaced'
	pull --force --edits publish
	expect_words 'good theirs good' cat $copy/*
	echo mine >$copy/conf
	eventually file_is $m1/app/conf mine
	reinstall
	quietly ctl1 publish --no-wait $copy --yes
	echo again >$copy/conf
	eventually file_is $m1/app/conf again
}

# TEST: cluster_up 1
conflict_after_a_reinstall_advises_to_restore_the_directory() {
	install_good_conf_and_other --edits publish
	reinstall
	echo theirs >$m1/app/other
	expect_pull_fails --edits publish
	expect_said "removed or replaced.*pull $copy --force"
}

# The verification removes the whole copy and fails, so even the rollback finds no directory.
# TEST: cluster_up 1
forced_pull_restores_a_directory_that_was_purged_during_a_pass() {
	mkdir -p $m1/app/sites
	echo old >$m1/app/sites/shop
	pull --edits publish
	echo new >$m1/app/sites/shop
	expect_pull_fails --edits publish --verify "rm -r $copy; false"
	mkdir -p $copy
	expect_pull_fails --edits publish
	expect_said "removed or replaced.*pull $copy --force"
	pull --force --edits publish
	expect_file $copy/sites/shop new
}

# The script imitates certbot, which holds its lock file, edits conf, and later restores all files
# that it has seen. The incoming change of other must wait for that.
# TEST: cluster_up 1
certbot_cannot_undo_an_incoming_change() {
	install_good_conf_and_other --edits publish
	cat >certbot.py <<-'END'
		import fcntl, signal, sys
		lock = open(sys.argv[1] + "/.certbot.lock", "w")
		fcntl.lockf(lock, fcntl.LOCK_EX)
		print("challenge", file=open(sys.argv[1] + "/conf", "w"), flush=True)
		signal.pause()
	END
	python3 certbot.py $copy &
	certbot=$! pids=$!
	eventually file_is $copy/conf challenge
	start_service --edits publish
	pids="$pids $certbot"
	eventually status_says 'unpublished edits'
	echo theirs >$m1/app/other
	eventually status_says 'until certbot has finished'
	echo good | tee $copy/conf >$copy/other
	rm $copy/.certbot.lock
	eventually file_is $copy/other theirs
	expect_words 'good theirs' cat $m1/app/conf $m1/app/other
}

# The reinstall comes after one pull, whose index is made a minute older than the new directory.
# TEST: cluster_up 1
reinstall_is_noticed_without_a_record_of_the_directories() {
	install_good_conf_and_other
	touch -d '1 minute ago' state/*/index
	reinstall
	pull --edits publish
	expect_said "$copy was removed or replaced"
}

# ext4 stores no birth times in inodes of 128 bytes.
reinstall_is_noticed_without_birth_times() {
	truncate -s 8M image
	quietly mkfs.ext4 -I 128 image
	mount -o loop image etc
	mounts=etc
	install_good_conf_and_other --edits publish
	expect_hold_only_after_reinstall
}

# An overlay and its remount change the identity of the directory, although nobody has removed it.
# TEST: cluster_up 1
overlay_copy_up_and_remount_are_no_reinstall() {
	install_good_conf_and_other
	mkdir layers
	mount -t tmpfs tmpfs layers
	mounts='etc layers'
	mkdir layers/upper layers/work
	set -- -t overlay -o lowerdir=etc,upperdir=layers/upper,workdir=layers/work overlay etc
	mount "$@"
	pull --edits publish
	umount etc
	mount "$@"
	expect_hold_only_after_reinstall
}

# All three files conflict. Forcing a replaces only a, and the reload waits until b and c are forced
# too. The unrelated file "draft" stays.
# TEST: cluster_up 1
forced_pull_settles_its_files_although_others_conflict() {
	install_old_abc_and_publish_new
	echo mine | tee $copy/a $copy/b $copy/c >$copy/draft
	expect_pull_fails -- touch loaded
	expect_said "tallyctl pull $copy/a $copy/b $copy/c --force"
	expect_refusal "pull $copy/b $copy/c --force" ctl1 pull $copy/a --force
	expect_words 'new mine mine mine' cat $copy/*
	[ ! -e loaded ] || wrong "a part of a revision was loaded"
	echo newer >$m1/app/a
	quietly ctl1 pull $copy/b $copy/c --force
	expect_words 'newer new new mine' cat $copy/* loaded
}

# In the end the cluster is back at the old files, so nothing is left to install. The reload is due
# all the same, because the forced pull has replaced a.
# TEST: cluster_up 1
forced_pull_is_loaded_after_the_other_conflicts_have_gone() {
	install_old_abc_and_publish_new
	echo mine | tee $copy/a >$copy/b
	expect_pull_fails -- touch loaded
	echo old | tee $m1/app/a >$m1/app/c
	expect_refusal "pull $copy/b --force" ctl1 pull $copy/a --force
	echo old | tee $m1/app/b >$copy/b
	quietly ctl1 pull $copy
	[ -e loaded ] || wrong "the service may still use the draft of a"
}

# TEST: cluster_up 1
displaced_files_keep_their_directories_and_modes() {
	install_good_conf_and_other
	mkdir -m 750 $copy/d
	install -m 741 $copy/conf $copy/d/script
	pull --force
	set -- state/*/replaced/*$copy/d
	expect_words '750 741' stat -c %a $1 $1/script
}

# .tallyfs-owners~ records the owners of the shared files. It names a user that this machine lacks,
# and the publish must keep that owner.
# TEST: cluster_up 1
missing_account_does_not_stop_publishing() {
	install_good_conf_and_other
	echo '/conf no-such-user:root' >$m1/app/.tallyfs-owners~
	echo mine >$copy/conf
	start_service --edits publish
	eventually file_is $m1/app/conf mine
	expect_output no-such-user:root stored_owner app/conf
}

# A pass is one pull. Of 25 new files, it names 20, and it still names the removed one.
# TEST: cluster_up 1
pass_lists_at_most_twenty_installed_files() {
	install_good_conf_and_other
	(cd $m1/app && rm other && touch $(seq 25))
	pull
	expect_said "$copy/1: installed"
	expect_said 'and 5 more: installed'
	expect_said "$copy/other: removed"
}

# TEST: cluster_up 1
git_directory_is_left_alone_on_both_sides() {
	install_good_conf_and_other
	mkdir $m1/app/.git $copy/.git
	echo theirs >$m1/app/.git/index
	echo mine | tee $copy/conf >$copy/.git/index
	quietly ctl1 publish --no-wait $copy --force
	pull --force
	expect_words 'theirs mine' cat $m1/app/.git/index $copy/.git/index
}

# An incoming change waits while certbot's lock file is locked, but not if that file belongs to a
# user.
# TEST: cluster_up 1
ordinary_user_cannot_pose_as_certbot() {
	install_good_conf_and_other
	install -o $user /dev/null $copy/.certbot.lock
	echo theirs >$m1/app/conf
	cat >locked.py <<-'END'
		import fcntl, subprocess, sys
		lock = open(sys.argv[1], "w")
		fcntl.lockf(lock, fcntl.LOCK_EX)
		sys.exit(subprocess.call(sys.argv[2:]))
	END
	wrapper="python3 locked.py $copy/.certbot.lock"
	pull
	expect_file $copy/conf theirs
}

# TEST: cluster_up 1
emptied_file_is_named_if_it_fails_the_test() {
	install_good_conf_and_other
	: >$copy/conf
	echo mine >$copy/other
	start_service --edits publish --test "test -s $copy/conf"
	eventually grep -q 'the test failed.*conf is now empty' log
}
