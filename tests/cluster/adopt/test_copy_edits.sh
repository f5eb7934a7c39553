# shellcheck shell=sh
# Tests that the local edits of an adopted copy are not lost, and the messages about them. copy.sh
# explains the variables and helpers.
#
# `publish --confirm` rolls itself back unless it is confirmed in time. Its timer is a lease. A
# draft here is an unpublished local edit.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - The reload `sh load` copies both into the file "loaded", and fails on the word "bad".
# - install_old_tree_and_publish_new installs the local tree old (a, x/gone, y), and publishes the
#   tree new (a, the link x, y/added).
# - $backdate ages the copy's files, only to spare the next install a wait.
# - pull runs tallyctl under the command in $wrapper.
# - Local files that a pull displaces are kept in state/*/replaced.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# TEST: cluster_up 1
pull_keeps_local_edits_and_refuses_unsafe_shared_files() {
	install_old_tree_and_publish_new
	# An edit of a file that the cluster has changed blocks the whole install.
	echo mine >$copy/a
	expect_pull_fails
	grep -q "$copy/a" said
	expect_file $copy/y old
	pull --force
	expect_file state/*/replaced/*$copy/a mine
	# Any other edit stays. Of the new names, only this node's variant of b is installed.
	echo mine >$copy/a
	echo own | tee "$m1/app/b##n1" "$m1/app/c##n2" "$m1/app/..##n1" >$m1/app/d.dpkg-new
	pull
	grep -q "$copy/a: edited" said
	# Shared files that all users can write, or that are missing, change nothing.
	chmod o+w $m1/app/y
	expect_pull_fails
	mv $m1/app $m1/away
	expect_pull_fails --force
	expect_words 'a b x y' ls -A $copy
	expect_words 'mine own' cat $copy/a $copy/b
}

# x is a directory in the old tree, and a link in the new one. The local files in x first block the
# pull, then survive a forced pull that is rolled back, and are finally moved to where the message
# says.
# TEST: cluster_up 1
no_local_file_is_lost_when_its_directory_becomes_a_link() {
	install_old_tree_and_publish_new
	echo mine >$copy/x/mine
	echo backup >$copy/x/gone~
	before=$(find etc -printf '%p %i %C@\n')
	expect_pull_fails --test true
	[ "$(find etc -printf '%p %i %C@\n')" = "$before" ] || wrong "the copy was touched"
	grep -q "$copy/x/mine" said
	expect_pull_fails --force --verify "$backdate; false"
	expect_file $copy/x/mine mine
	pull --force
	copy_equals new
	expect_words 'backup mine' cat $(sed -n 's/.* is kept as //p' said)
}

# Pauses a pull of the files a and b after $renames renames, and writes "mine" to b. The pull must
# fail. $1 is its verification.
edit_b_during_pull() {
	mkdir $m1/app
	echo old | tee $m1/app/a >$m1/app/b
	pull
	$backdate
	echo new | tee $m1/app/a >$m1/app/b
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -f -o trace -P $copy -e trace=/^rename"
	wrapper="$wrapper -e inject=/^rename:signal=STOP:when=$renames"
	expect_pull_fails --verify "$backdate; $1" &
	eventually grep -qs 'stopped by' trace
	echo mine >$copy/b
	resume trace
	wait $!
	expect_words 'a b' ls -A $copy
}

# TEST: cluster_up 1
edit_during_an_install_is_kept() {
	renames=1 # The new a is installed, and b is next.
	edit_b_during_pull $VERIFY_PASSES
	expect_file $copy/a old
	expect_file $copy/b mine
}

# TEST: cluster_up 1
edit_during_a_rollback_is_kept() {
	renames=3 # Both files were installed, and a has been rolled back.
	edit_b_during_pull $VERIFY_FAILS
	expect_file $copy/a old
	expect_file $copy/b mine
}

# The first pull ends in a conflict, so the copy has never had b. The forced publish must not take
# that for a deletion.
# TEST: cluster_up 1
first_publish_deletes_no_file_that_the_copy_never_had() {
	mkdir $m1/app $copy
	echo theirs | tee $m1/app/a >$m1/app/b
	echo mine >$copy/a
	expect_pull_fails
	quietly ctl1 publish --no-wait $copy --force
	pull
	expect_words 'mine theirs' cat $m1/app/*
	expect_words 'mine theirs' cat $copy/*
}

# The publish of conf expires. The draft of conf yields to the rollback and is kept aside, while the
# draft of other stays.
# TEST: cluster_up 1
rollback_of_confirm_replaces_only_drafts_of_its_files() {
	install_good_conf_and_other
	echo risky >$copy/conf
	chmod 750 $copy
	ctl1 publish --no-wait $copy --confirm 1s >said
	eventually file_is $m1/app/conf good
	echo draft | tee $copy/conf >$copy/other
	echo later >$m1/app/conf
	pull -- sh load
	expect_words 'later draft' cat loaded
	expect_words draft find state/*/replaced -type f -exec cat {} +
}

# Loads "risky" in conf, and then ends the timer of its publish.
load_unconfirmed_change_and_let_it_roll_back() {
	install_good_conf_and_other
	echo risky >$copy/conf
	ctl1 publish --no-wait $copy --confirm 1h >said
	pull -- sh load
	expect_words 'risky good' cat loaded
	ctl1 lease revoke "$(ctl1 lease list | grep -Eo '[0-9a-f]{16}')" >said
	expect_file $m1/app/conf good
}

# The conflict in other holds back the later change, but the rollback of conf to "good" must be
# loaded.
# TEST: cluster_up 1
rollback_of_confirm_is_loaded_despite_another_conflict() {
	load_unconfirmed_change_and_let_it_roll_back
	echo mine >$copy/other
	echo later | tee $m1/app/conf >$m1/app/other
	expect_pull_fails -- sh load
	expect_said "conflict in $copy/other"
	expect_words 'good mine' cat loaded
	# The rollback wins only once.
	echo draft >$copy/conf
	expect_pull_fails -- sh load
	expect_file $copy/conf draft
}

# Before this machine has seen the rollback, the whole copy loses its history. The later changes are
# ordinary conflicts, but the rollback of conf must still replace the draft, and only once.
# TEST: cluster_up 1
rollback_of_confirm_is_loaded_after_a_cut() {
	load_unconfirmed_change_and_let_it_roll_back
	echo mine | tee $copy/conf >$copy/other
	echo later | ctl1 put app/other >said
	quietly ctl1 compact now app --yes
	for text in 1 2; do echo $text | ctl1 put elsewhere >said; done
	quietly ctl1 compact now elsewhere --yes
	echo later | ctl1 put app/conf >said
	expect_pull_fails -- sh load
	expect_said "conflict in $copy/other"
	expect_words 'good mine' cat loaded
	expect_words mine find state/*/replaced -type f -exec cat {} +
	echo draft >$copy/conf
	expect_pull_fails -- sh load
	expect_file $copy/conf draft
}

# The last change of conf is an ordinary one, so a cut must not make it count as the rollback.
# TEST: cluster_up 1
rollback_of_confirm_before_a_cut_replaces_no_later_draft() {
	load_unconfirmed_change_and_let_it_roll_back
	pull -- sh load
	echo draft >$copy/conf
	for key in conf other; do echo later | ctl1 put app/$key >said; done
	quietly ctl1 compact now app/other --yes
	expect_pull_fails -- sh load
	expect_file $copy/conf draft
}

# The undo restores the same content as the expired timer did, but it is an ordinary change, so it
# conflicts with the draft.
# TEST: cluster_up 1
earlier_rollback_of_confirm_replaces_no_draft() {
	load_unconfirmed_change_and_let_it_roll_back
	echo risky >$m1/app/conf
	echo draft >$copy/conf
	ctl1 undo --no-wait app/conf --yes >said
	expect_pull_fails -- sh load
	expect_file $copy/conf draft
}

# Two copies have local edits. diff must show those, and not the latest revision (plain).
# TEST: cluster_up 1
diff_without_a_path_finds_the_local_edits() {
	mkdir $copy
	echo old >$copy/f
	ctl1 adopt $copy --name app >said
	echo new >$copy/f
	echo other >etc/other
	ctl1 adopt etc/other --name other >said
	ctl1 put plain 1 >said
	echo edited >etc/other
	ctl1 diff >said
	expect_words '-old +new -other +edited' grep '^[-+][a-z]' said
}

# Both files are edited here. In the cluster, conf is changed and other is deleted.
# TEST: cluster_up 1
conflict_message_says_what_each_remedy_would_lose() {
	install_good_conf_and_other
	echo mine | tee $copy/conf >$copy/other
	echo theirs >$m1/app/conf
	rm $m1/app/other
	start_service
	eventually eval "ctl1 status | grep -q 'app: conflict'"
	ctl1 diff $copy >said 2>&1 || :
	expect_said "diff -ru .*app $copy"
	grep -q 'other: not in the cluster, so pull --force would remove it' log
}

# The mistakes are --confirm on a copy that publishes its edits by itself, a mistyped path, a
# private file, and a wrong value of --edits.
# TEST: cluster_up 1
likely_mistakes_with_publish_and_adopt_are_explained() {
	install_good_conf_and_other
	configure --edits publish --exclude 'secret '
	touch $copy/secret
	expect_refusal 'no timer' ctl1 publish $copy --confirm 1m
	quietly ctl1 publish --no-wait $copy/typo
	expect_said 'typo: No such file'
	# A private file counts as new even if it replaces a shared link.
	ln -s conf $m1/app/key
	ctl1 pull $copy 2>said
	rm $copy/key
	(umask 077; echo secret >$copy/key)
	expect_refusal 'a new private file' ctl1 publish $copy
	expect_failure $USAGE_ERROR '' ctl1 adopt $copy --edits sometimes
	expect_words 'conf key other' ls $m1/app
}

# The node is missing first on the command line, and then in the copy's options file.
# TEST: cluster_up 1
pull_reports_a_missing_node_as_no_answer() {
	configure
	set -- pull $copy --timeout 1ms
	expect_failure $NO_ANSWER '' $ctl "$@" --endpoints $PWD/missing
	d1=$PWD/missing
	configure
	# The namespaces hide all running nodes from tallyctl.
	expect_failure $NO_ANSWER '' \
		unshare -mpf --mount-proc sh -c 'umount -alcn -t fuse.tallyfs; "$@"' - \
		env -u TALLYCTL_ENDPOINTS $ctl "$@"
}

# The edits are a wrong value, an unknown key, another name, and a missing node.
# TEST: cluster_up 1
malformed_options_file_gives_one_line_and_changes_nothing() {
	install_old_tree_and_publish_new
	file=state/copies/app.conf
	cp $file good
	for edit in '$a edits = sometimes' '$a tset = true' 's/^name.*/name = other/' '/^node/d'; do
		sed "$edit" good >$file
		expect_refusal app.conf $ctl pull $copy
		expect_equal 1 $(wc -l <said)
		copy_equals old
	done
	$ctl unadopt $copy >said
	copy_equals old
}

# The bad draft of other would fail the test of the rollback, so it is moved aside.
# TEST: cluster_up 1
rollback_of_confirm_displaces_a_draft_that_fails_the_test() {
	load_unconfirmed_change_and_let_it_roll_back
	echo bad >$copy/other
	pull --test "! grep -r bad $copy" -- sh load
	expect_words 'good good bad' cat loaded state/*/replaced/*$copy/other
}

# The later revision fails to load. The copy must fall back to "good", not to "risky", and keep its
# draft.
# TEST: cluster_up 1
rollback_of_confirm_is_loaded_despite_a_bad_later_revision() {
	load_unconfirmed_change_and_let_it_roll_back
	echo draft >$copy/other
	echo bad >$m1/app/conf
	expect_pull_fails -- sh load
	expect_words 'good draft' cat loaded
}
