# shellcheck shell=sh
# The shell tests and scripts of test_copy_publish.c. Machine N has its copies below etcN, and their
# --test runs the file "hook" with the argument N.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it. Likewise for n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
chmod 755 .

on1() (TALLYCTL_STATE=$PWD/state1 && ctl1 "$@")
on2() (TALLYCTL_STATE=$PWD/state2 && ctl2 "$@")
# adopt_on N NAME
adopt_on() { quietly on$1 adopt $PWD/etc$1/$2 --name $2 --local --test "sh $PWD/hook $1"; }

revision() {
	ls $m1 >out # This read brings the node up to date.
	sed -n 's/^revision: //p' $m1/@status
}

# The files are a, b and d/f. Each contains "1".
adopt_app_on_both_machines() {
	mkdir -p etc1 etc2 $m1/app/d
	for f in a b d/f; do echo 1 >$m1/app/$f; done
	: >hook
	adopt_on 1 app
	adopt_on 2 app
}

# Machine 1 edits a, while b changes in the cluster. The publish must send a, keep their b, and
# ignore the backup file a~. The dry run and the repetition make no revision.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
publish_sends_only_the_local_edits_in_one_revision() {
	adopt_app_on_both_machines
	echo theirs >$m2/app/b
	seq 30000 >etc1/app/a
	chown 7:7 etc1/app/a
	: >etc1/app/a~
	before=$(revision)
	expect_output "changed $PWD/etc1/app/a (content, owner 0:0 -> 7:7)" \
		on1 publish etc1/app --dry-run
	expect_output $before revision
	on1 publish --no-wait etc1/app >said
	on1 publish --no-wait etc1/app >said
	expect_file said 'Nothing to change.'
	cmp etc1/app/a $m2/app/a
	expect_output 0:0 stat -c %u:%g $m2/app/a # Shared files always belong to root.
	expect_file $m2/app/b theirs
	expect_words 'a b d' ls $m2/app
	# The file had no stored owner, so a revision before the edits records only the old one.
	expect_output $((before + 2)) revision
	expect_file $m2/app/a@$((before + 1)) 1
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
publish_sends_links_and_deletions_but_no_new_private_file() {
	adopt_app_on_both_machines
	rm -r etc1/app/d
	ln -s /etc/shadow etc1/app/link
	install -m 600 /dev/null etc1/app/key
	expect_failure 1 'key: a new private' on1 publish etc1/app
	echo 'exclude = key' | tee -a state1/copies/*.conf >out
	# A directory is not deleted while it has a file that this machine has never seen.
	: >$m2/app/d/late
	expect_failure 1 d/late on1 publish etc1/app
	rm $m2/app/d/late
	on1 publish --no-wait etc1/app >said
	expect_words 'a b link' ls $m2/app
	expect_output /etc/shadow readlink $m2/app/link
	# An edit in the deleted directory needs --force.
	echo 2 >etc2/app/d/f
	expect_failure 1 'd: conflict' on2 publish etc2/app
	quietly on2 publish --no-wait etc2/app --force
	expect_said 'app/d/f: overwrote revision'
	expect_file $m1/app/d/f 2
}

# The reasons are, in order: a failed test, an edit during the test, a world-writable file, a
# variant's name in the copy, a copy as the source of --to, a path that is no copy, too many
# deletions, and a missing copy.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
refused_publish_makes_no_revision() {
	adopt_app_on_both_machines
	before=$(revision)
	echo mine >etc1/app/a
	echo false >hook
	expect_failure 1 'test failed' on1 publish etc1/app
	echo "echo more >>$PWD/etc1/app/a" >hook
	expect_failure 1 'during the test' on1 publish etc1/app
	: >hook
	chmod o+w etc1/app/a
	expect_failure 1 'all users' on1 publish etc1/app
	chmod o-w etc1/app/a
	: >'etc1/app/b##x'
	expect_failure 1 reserved on1 publish etc1/app
	rm 'etc1/app/b##x'
	expect_failure 1 variants on1 publish etc1/app --to $m1/app
	expect_failure 1 'not in an adopted' on1 publish etc1
	rm etc1/app/a etc1/app/b
	expect_failure 1 'only 1 of the 3 files' on1 publish etc1/app
	mv etc1/app away
	expect_failure 1 missing on1 publish etc1/app --force
	expect_output $before revision
}

# --force also recreates a shared directory that was deleted.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
publish_overwrites_a_change_of_another_machine_only_with_force() {
	adopt_app_on_both_machines
	echo mine >etc1/app/a
	echo "echo theirs >$m2/app/a" >hook # The other machine writes during the test.
	expect_failure 1 'a: conflict' on1 publish etc1/app
	expect_file $m1/app/a theirs
	: >hook
	rm -r $m1/app
	expect_failure 1 'missing in' on1 publish etc1/app
	on1 publish --no-wait etc1/app --force >said
	diff -r etc1/app $m2/app
}

# The variant conf##n2 replaces conf on machine 2.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
publish_and_undo_on_a_node_with_a_variant_change_only_the_variant() {
	adopt_app_on_both_machines
	variant='conf##n2'
	echo common >$m1/conf
	echo own >$m1/$variant
	adopt_on 1 conf
	adopt_on 2 conf
	echo new-common >etc1/conf
	echo new-own >etc2/conf
	on1 publish --no-wait etc1/conf >out 2>said
	expect_said $variant
	on2 publish --no-wait etc2/conf >out
	expect_words 'new-common new-own' cat $m1/conf $m1/$variant
	on2 undo --no-wait $PWD/etc2/conf >out
	expect_words 'new-common own' cat $m1/conf $m1/$variant
}

# A variant NAME##NODE replaces NAME on that node. Two variants here are written before their common
# file, and so are outdated. Only the absolute link leads into the mount.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
doctor_names_links_into_the_mount_and_outdated_variants() {
	adopt_app_on_both_machines
	for file in 'conf##n2' conf 'app/stale##n1' app/stale app/fresh 'app/fresh##n2'; do
		echo text >$m1/$file
	done
	ln -s $m2/app/fresh $m1/app/absolute
	ln -s fresh $m1/app/relative
	adopt_on 2 conf
	on2 pull etc2/app 2>said
	on2 doctor >said || : # No service runs, which is a fault.
	expect_said 'conf##n2 is older'
	expect_said 'stale##n1 is older'
	expect_said 'etc2/app/absolute is a link into the mount'
	expect_words 3 grep -c -e 'is older' -e 'is a link' said
}

# log, show and blame must print the same for each spelling of the local path as for the shared one.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
history_commands_accept_adopted_paths_unless_edits_are_at_stake() {
	adopt_app_on_both_machines
	TALLYCTL_STATE=$PWD/state1
	echo 2 >etc1/app/a
	$ctl publish --no-wait etc1/app/ >out
	for command in log show blame; do
		$ctl $command $m1/app/a >expected
		$ctl $command $PWD/etc1/app/a | cmp - expected
		env -C etc1/app/d $ctl $command ../a | cmp - expected
		env -C etc1/app $ctl $command a | cmp - expected
	done
	$ctl undo --no-wait ./etc1/app >out
	expect_file $m1/app/a 1
	$ctl rollback --no-wait etc1/app/a -1 >out
	expect_file $m1/app/a 2
	# With unpublished edits, the refusals name the shared path.
	echo 3 >etc1/app/a
	before=$(revision)
	expect_refusal 'pull .* --force' $ctl undo ./etc1/app
	expect_failure 1 $m1/app env -C etc1/app $ctl rollback . 1
	expect_failure 1 $m1/app env -C etc1 $ctl undo app/a
	expect_output $before revision
	$ctl diff etc1/app | grep '^[-+][0-9]' >changed
	expect_words '-2 +3' cat changed
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
concurrent_publishes_of_different_files_both_succeed() {
	adopt_app_on_both_machines
	# The tests meet at a pipe, so both members have listed the tree before either commits.
	mkfifo gate
	echo "[ \$1 = 1 ] && : >$PWD/gate || : <$PWD/gate" >hook
	for i in $(seq 2 6); do
		echo $i | tee etc1/app/a >etc2/app/b
		on1 publish --no-wait etc1/app >out1 &
		on2 publish --no-wait etc2/app >out2
		wait $!
		expect_words "$i $i" cat $m1/app/a $m1/app/b
	done
}

# The remaining functions are the steps of the tests that restore a snapshot.

# In the snapshot, a and b contain "1". Afterwards b is deleted everywhere, and a is edited here.
save_snapshot_and_edit() {
	mkdir etc1 $m1/app
	echo 1 | tee $m1/app/a >$m1/app/b
	: >hook
	adopt_on 1 app
	ctl1 snapshot save snap >out
	rm $m1/app/b
	adopt_on 1 app
	echo 2 >etc1/app/a
}

pause_publish_in_its_test() {
	mkfifo gate
	echo ": >$PWD/testing; timeout 120 cat $PWD/gate" >hook
	(set +e; on1 publish --no-wait etc1/app --force; echo status $?) >said 2>&1 &
	eventually test -e testing
}

resume_publish_and_expect_refusal() {
	: >gate
	eventually grep -q ^status said
	expect_said 'was restored'
	expect_said '^status 1$'
}

start_service_and_expect_refusal() {
	TALLYCTL_STATE=$PWD/state1 $ctl pull --follow $PWD/etc1/app >log 2>&1 &
	trap 'kill $!; wait' EXIT
	eventually grep -qs app/a log
	expect_failure 1 'was restored' on1 publish etc1/app
}
