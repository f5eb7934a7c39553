# shellcheck shell=sh
# The shell tests and scripts of test_cuts.c. copy.sh explains the variables and helpers of those
# about copies.
#
# `erase PATH` makes a cut: it deletes all versions of that path but the current one.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once. Its output goes to the file "said".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - The reload `sh load` copies both into the file "loaded", and fails on the word "bad".
# - install_old_abc_and_publish_new installs a, b and c as "old", and makes the shared ones "new".
# - Local files that a pull displaces are kept in state/*/replaced.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
rm -rf etc none # One test runs two scripts.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

ctl() { $ctl --timeout 30s --endpoints $d1 "$@"; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
put() { echo $2 | ctl put $1 >/dev/null; }
erase() { quietly ctl compact now "$@" --yes; }

# Gives app/env a secret in the revision $leaked, and removes it in $fixed. app/conf stays cheap.
leak_and_fix() {
	mkdir site
	echo one >site/conf
	echo none >site/env
	publish_tree site
	echo hunter2 >site/env
	publish_tree site
	leaked=$(revision)
	echo two >site/conf
	echo fixed >site/env
	publish_tree site
	fixed=$(revision)
}

# A dry run and a refused prompt erase nothing. The real run makes the old app/env unreadable on
# both nodes, while app/conf keeps that revision.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
compact_with_a_path_erases_only_that_history() {
	leak_and_fix
	quietly ctl compact now $m1/app/env --dry-run
	expect_said '^would delete 2 versions of app/env$'
	expect_said 'does not reach older backups'
	echo n | script -qc "$ctl --endpoints $d1 compact now app/env" /dev/null >said
	expect_said 'Erase them everywhere?'
	expect_file $m1/app/env@$leaked hunter2

	file='{"deleted":2,"current":false,"key":"app/env"}'
	ctl compact now app/env --json >result 2>said
	grep -o '"changed":[a-z]*\|"path".*' result | output_is '"changed":true' \
		'"path":"app/env","files":['"$file"'],"silent":[],"unsaved":[]}'
	for node in ctl1 ctl2; do
		# Only this first read waits until the node has applied the erasure.
		expect_output fixed $node get app/env
		expect_refusal compacted $node get app/env --rev $leaked
		expect_output one $node get app/conf --rev $leaked
	done
	expect_failure 1 'No data available' cat $m1/app/env@$leaked
}

# The last refusal protects the old versions that an unconfirmed publish needs for its rollback.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
compact_with_a_path_refuses_bad_requests() {
	leak_and_fix
	expect_refusal 'app/evn: no such path' ctl compact now app/evn
	expect_refusal 'give no path' ctl compact now /
	expect_refusal 'does not exist yet' ctl compact 999 app/env
	cp $ctl tallyctl
	expect_refusal 'needs root' setpriv --reuid $user --regid $group --clear-groups \
		./tallyctl --endpoints ./${d1##*/} compact now app/env
	echo three >site/env
	quietly ctl publish site --to app --confirm 1h
	expect_refusal 'unconfirmed publish of app needs' ctl compact now app/env
	expect_file $m1/app/env@$leaked hunter2
	quietly ctl confirm $(revision)
	erase app/env
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
compact_warns_of_another_name_that_keeps_the_content() {
	echo hunter2 >$m1/env
	cp $m1/env $m1/env~
	put env fixed
	erase env
	expect_said 'warning: env~ is another name'
}

n3_is_down() { ctl status 2>&1 | grep -q '^n3 .*down'; }

compact_names_a_member_that_is_off() {
	leak_and_fix
	eventually n3_is_down
	erase app/env
	expect_said 'the member n3 is off'
	echo $leaked >leaked
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
refusals_name_the_cut_path_and_its_neighbours_still_work() {
	leak_and_fix
	erase app/env
	for command in "rollback app $leaked" "rollback app/env $leaked" "rollback / $leaked" \
		"undo $fixed" "undo $leaked" "diff $leaked app" "show $leaked" \
		"diff $leaked $fixed app/env" "get app/env --rev $leaked" "blame app/env@$leaked" \
		"get app/ --prefix --rev $leaked" "get ap --prefix --rev $leaked"; do
		expect_refusal "history of app/env before revision $fixed .* its neighbours" \
			ctl $command
	done
	for command in 'show app/env' 'diff app/env' 'diff app/env@-1' 'rollback app/env -1' \
		'rollback app -1'; do
		expect_refusal "the history of app/env begins at revision $fixed" ctl $command
	done
	expect_failure 2 'No data available' ls $m1/app@$leaked/
	quietly ctl rollback app/conf $leaked
	expect_words 'one fixed' cat $m1/app/conf $m1/app/env
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
log_and_blame_say_where_the_history_begins() {
	leak_and_fix
	erase app/env
	for command in 'log app/env' 'log -p app' 'blame app/env' "show app@$leaked"; do
		quietly ctl $command
		expect_said "the history of app/env begins at revision $fixed: .* erased"
		expect_failure 1 '' grep -q hunter2 said
	done
	quietly ctl log app/conf
	expect_failure 1 '' grep -q begins said
}

# found TEXT: prints the revision and the path of each change that has added or removed TEXT.
found() { ctl log -S $1 --json 2>said | grep -oP '"revision":\K\d+|"key":"\K[^"]+'; }

# The erased hunter2 is not found, but the later hunter3 is. app/conf still has the changes that
# added and removed "one".
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
a_search_crosses_a_cut_and_names_it() {
	leak_and_fix
	erase app/env
	put app/env hunter3
	expect_words "$(revision) app/env" found hunter
	expect_said "the history of app/env begins at revision $fixed"
	expect_words "$fixed app/conf" found two
	found one | grep -c app/conf | output_is 2
}

# The cut erases the version on which the local edit of a is based. It must remain an ordinary
# conflict.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
an_edit_of_a_copy_survives_a_cut_of_its_base() {
	install_old_abc_and_publish_new
	echo mine >$copy/a
	erase app
	# Until the sweep, the log shows both quick writes of a as one save, which pull would name.
	eventually eval '! ctl log app/a 2>/dev/null | grep -q "added app/a"'
	expect_pull_fails
	expect_said "conflict in $copy/a; see tallyctl diff"
	expect_failure 1 "$copy/a" ctl publish $copy
	expect_words 'mine new' cat $copy/a $m1/app/a
	ctl diff $copy >said 2>&1 || :
	expect_said '^+mine'
	pull --force
	expect_file state/*/replaced/*$copy/a mine
	expect_words 'new new new' cat $copy/a $copy/b $copy/c
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
an_edit_is_published_after_a_cut_of_another_file_of_the_copy() {
	install_good_conf_and_other
	echo mine >$copy/conf
	put app/other hunter2
	put app/other fixed
	erase $copy/other
	quietly ctl publish $copy
	pull -- sh load
	expect_words 'mine fixed mine fixed' cat $copy/conf $copy/other $m1/app/conf $m1/app/other
}

history_bytes() { ctl status --json | grep -oP '"history_bytes":\K\d+'; }
doctor_says() { ctl doctor >said 2>&1 || :; grep -q "$1" said; }

# Five versions of 1 MB leave four in the history.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
status_shows_the_size_of_the_history() {
	for _ in 1 2 3 4 5; do
		head -c 1000000 /dev/urandom | dd of=$m1/big conv=fsync status=none
	done
	eventually eval '[ $(($(history_bytes) / 1000000)) = 4 ]'
	quietly ctl status --verbose
	expect_said '^The history takes about [34]\.[0-9]M\.$'
}

compact_revision() { sed -n 's/^compact_revision: //p' $m1/@status; }

# The leader n1 has retain=5, but must keep the 30 revisions that n2 asks for.
the_longest_retain_applies_and_doctor_names_the_difference() {
	quietly ctl move-leader n1
	eventually doctor_says 'n2 has retain=30, but n1 has retain=5$'
	expect_said 'the longest applies'
	for i in $(seq 50); do put f $i; done
	eventually eval '[ $(compact_revision) -gt 1 ]'
	[ $(compact_revision) -le $(($(revision) - 30)) ] || wrong "at $(compact_revision)"
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
doctor_warns_while_a_program_has_an_erased_file_open() {
	head -c 1000000 /dev/urandom | dd of=$m1/key conv=fsync status=none
	exec 3<$m1/key
	rm $m1/key
	erase key
	eventually doctor_says '^warning .* n1: erased versions .* a program has one of them open'
	exec 3<&-
	eventually grep -qx 'health: ok' $m1/@status
}

# The latest save below app is erased. `rollback -1` and undo must refuse, and not take the save of
# app/conf before it instead.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
counting_back_does_not_skip_erased_saves() {
	leak_and_fix
	put app/conf three
	put app/key hunter2
	ctl del app/key >/dev/null
	erase app/key
	expect_refusal 'found no version -1' ctl rollback app -1 --yes
	expect_refusal 'history of app/key' ctl undo app --yes
	expect_output three ctl get app/conf
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
compact_refuses_a_symbolic_link() {
	leak_and_fix
	ln -s env $m1/app/link
	expect_refusal 'is a symbolic link' ctl compact now app/link --yes
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
blame_says_if_an_earlier_name_has_lost_its_history() {
	leak_and_fix
	mv $m1/app/env $m1/env
	erase app/env
	quietly ctl blame env
	expect_said 'env was renamed from app/env in revision'
}

# The newest save is erased, so status must not present the one before it as the last change.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
status_names_no_last_change_that_a_cut_has_outdated() {
	leak_and_fix
	echo again >site/env
	publish_tree site
	erase app/env
	quietly ctl status
	expect_said '^Last backup'
	put conf two
	quietly ctl status
	expect_said '^Last change'
}

# The conflict in conf holds back the fix of other, so this machine still has the secret.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
compact_names_a_copy_that_has_not_installed_the_fix() {
	install_good_conf_and_other
	put app/other hunter2
	put elsewhere 1
	pull
	echo mine >$copy/conf
	put app/conf theirs
	put app/other fixed
	start_service
	eventually eval 'ctl status | grep -q "n1: app: conflict"'
	ctl compact now app/other --json >result 2>said
	expect_said 'warning: the member n1 .* copy app (conflict)'
	grep -o '"silent".*' result | output_is '"silent":["n1"],"unsaved":[]}'
	ctl compact now elsewhere --json 2>said | grep -o '"silent".*' |
		output_is '"silent":[],"unsaved":[]}'
}
