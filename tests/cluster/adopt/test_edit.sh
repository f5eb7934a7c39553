# shellcheck shell=sh
# The shell tests and scripts of test_edit.c. Machine 1 has the copy etc/app, whose test rejects the
# word "typo".
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
chmod 755 .
umask 022
mkdir -p tmp
export TALLYCTL_STATE=$PWD/state TMPDIR=$PWD/tmp VISUAL="sh $PWD/editor"

# editor_runs SCRIPT: the script gets the private file as $1.
editor_runs() { printf '%s\n' "$1" >editor; }

# The files a and b each contain "1". A reload copies a to "loaded", and rejects the word "fatal".
adopt_app() {
	mkdir -p etc/app
	echo 1 | tee etc/app/a >etc/app/b
	chown 7:7 etc/app/a
	chmod 664 etc/app/b
	quietly ctl1 adopt $PWD/etc/app --name app --local --test "! grep -rq typo $PWD/etc/app" \
		-- sh -c "! grep -q fatal $PWD/etc/app/a && cp $PWD/etc/app/a $PWD/loaded"
}

# expect_kept TEXT WORDS FILE: the edit must fail with WORDS, and name a private file with TEXT.
expect_kept() {
	expect_failure 1 "$2" ctl1 edit $3
	kept=${printed##*your text is in }
	expect_file $kept $1
	expect_output 700 stat -c %a ${kept%/*}
}

# The editor also leaves a backup file, and b has a local edit; neither may be published. The second
# half edits a file in the mount, which is in no copy.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_publishes_only_its_file_and_keeps_mode_and_owner() {
	adopt_app
	echo unpublished >etc/app/b
	editor_runs 'basename $1 >name; echo 2 >$1; : >$1~'
	quietly ctl1 edit etc/app/a -m 'the reason'
	expect_said '^+2$'
	expect_words 'a 2 2 2' cat name $m2/app/a etc/app/a loaded
	expect_words '1 unpublished' cat $m2/app/b etc/app/b
	expect_output '644 7:7' stat -c '%a %u:%g' etc/app/a
	quietly ctl2 log app/a
	expect_said 'the reason'
	echo 1 >$m1/plain
	chown 7:8 $m1/plain
	chmod 640 $m1/plain
	quietly ctl1 edit $m1/plain
	expect_file $m2/plain 2
	expect_output '640 7:8' stat -c '%a %u:%g' $m2/plain
	expect_output 'Nothing to change.' ctl1 edit $m1/plain
	expect_output '' ls tmp
}

# The variant b##n1 replaces b on n1, so the edit goes there, and the common b stays.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_creates_files_and_follows_variants() {
	adopt_app
	editor_runs 'echo 2 >>$1'
	quietly ctl1 edit etc/app/new
	quietly ctl1 edit $m1/new
	expect_words '2 2 2' cat etc/app/new $m2/app/new $m2/new
	expect_words '644 644' stat -c %a etc/app/new $m2/new
	echo mine >"$m1/app/b##n1"
	quietly ctl1 edit etc/app/b
	expect_words 'mine 2 mine 2 1' cat etc/app/b "$m2/app/b##n1" $m2/app/b
	expect_refusal 'not a regular file' ctl1 edit etc/app
	expect_refusal 'excluded from its copy' ctl1 edit etc/app/a~
}

# edit creates files with mode 644 only. It must refuse where a new file should be more private or
# inherit something, even if its directory is moved away during the edit.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_creates_no_file_that_needs_other_permissions() {
	adopt_app
	editor_runs 'echo secret >$1'
	mkdir -m 700 etc/app/keys
	expect_refusal 'its directory is not shared' ctl1 edit etc/app/keys/new
	expect_refusal 'a variant needs' ctl1 edit "$m1/app/a##n2"
	(umask 077 && expect_refusal 'your umask' ctl1 edit etc/app/new)
	mkdir $m1/group $m1/acl $m1/closed
	chmod g+s $m1/group
	expect_refusal 'would inherit' ctl1 edit $m1/group/new
	setfacl -d -m o::- $m1/acl
	expect_refusal 'would inherit' ctl1 edit $m1/acl/new
	editor_runs "mv $m2/closed $m2/moved; echo secret >\$1"
	expect_kept secret 'its directory is not shared' $m1/closed/new
	expect_output '' find $m2 -name new
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_refuses_local_files_and_hard_links() {
	editor_runs 'echo 2 >$1'
	echo 1 | tee motd >$m1/one
	expect_refusal 'tallyctl adopt motd' ctl1 edit motd
	ln $m1/one $m1/two
	expect_refusal 'hard links' ctl1 edit $m1/one
	expect_words 'one two' ls $m2
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
failed_edit_changes_nothing_and_keeps_the_text_private() {
	adopt_app
	editor_runs 'echo typo >$1'
	expect_kept typo 'the test' etc/app/a
	expect_kept typo 'the test' $m1/app/a
	editor_runs 'echo half >$1; kill -9 $$'
	expect_kept half 'the editor' etc/app/a
	expect_words '1 1' cat etc/app/a $m2/app/a
}

# The editor itself makes the other change, on n2: of b, of a, and by creating the same new file.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_conflicts_only_with_a_change_of_the_same_file() {
	adopt_app
	# The pull would wait for the copy's lock if edit held it.
	editor_runs "echo theirs >$m2/app/b; $ctl --endpoints $d1 pull etc/app && echo 2 >\$1"
	quietly ctl1 edit etc/app/a
	expect_words '2 theirs' cat $m2/app/a $m2/app/b
	editor_runs "echo theirs >$m2/app/a; echo mine >\$1"
	expect_kept mine 'by root on n2; see tallyctl show' etc/app/a
	expect_file $m1/app/a theirs
	editor_runs "echo theirs >$m2/new; echo mine >\$1"
	expect_kept mine 'conflict with revision' $m1/new
	expect_file $m1/new theirs
}

# While the editor is open, the revision that edit has read loses its history: first that of all
# paths, and then that of the directory. Only the last case is a conflict.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_survives_a_compaction_while_the_editor_is_open() {
	adopt_app
	on_n2="$ctl --endpoints $d2"
	change_b="for i in 1 2; do echo \$\$ \$i | $on_n2 put app/b; done"
	editor_runs "$change_b; $on_n2 compact now --yes; echo 2 >\$1"
	quietly ctl1 edit etc/app/a
	change_both="echo 3 | $on_n2 put app/a; $change_b"
	editor_runs "$change_both; $on_n2 compact now app --yes; echo 3 >\$1"
	quietly ctl1 edit etc/app/new
	expect_words '3 3' cat etc/app/new $m2/app/new
	editor_runs "echo 4 | $on_n2 put app/a; $on_n2 compact now --yes; echo mine >\$1"
	expect_kept mine 'conflict with a change' etc/app/a
	expect_file $m1/app/a 4
}

# The local edit is made first during the editing, and is then there before it begins.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_leaves_an_unpublished_edit_alone() {
	adopt_app
	editor_runs 'echo local >etc/app/a; echo mine >$1'
	expect_kept mine 'has an unpublished edit' etc/app/a
	rm editor
	expect_refusal 'has an unpublished edit' ctl1 edit etc/app/a
	expect_words 'local 1' cat etc/app/a $m2/app/a
}

# "fatal" passes the test and is published, but fails the reload here. The next edit starts from the
# shared text.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_exits_with_4_if_this_machine_rejects_the_change() {
	adopt_app
	editor_runs 'echo fatal >$1'
	expect_failure 4 'is not in effect here' ctl1 edit etc/app/a
	expect_words 'fatal 1' cat $m2/app/a etc/app/a
	editor_runs 'sed -i s/fatal/fixed/ $1'
	quietly ctl1 edit etc/app/a
	expect_file loaded fixed
}

# The editor first writes the typo, and fixes it when it runs again.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_on_a_terminal_offers_another_try_and_asks_for_the_reason() {
	adopt_app
	editor_runs 'if grep -q typo $1; then echo fixed; else echo typo; fi >next; cp next $1'
	printf 'y\nmy reason\n' | script -qec "$ctl --endpoints $d1 edit etc/app/a" /dev/null >said
	expect_said 'Edit again?'
	expect_file $m2/app/a fixed
	quietly ctl2 log app/a
	expect_said 'my reason'
}

# n2 changes a, with a message. pull, publish and publish --force on machine 1 must name that
# revision, and not the later one of b.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
conflicts_and_forced_publishes_name_the_other_change() {
	adopt_app
	editor_runs 'echo theirs >$1'
	number=$(TALLYCTL_STATE=$PWD/none ctl2 edit app/a -m 'their reason' --verbose --no-wait |
		sed -n 's/^revision //p')
	other="revision $number by root on n2, \"their reason\"; see tallyctl show $number"
	echo later >$m2/app/b
	echo mine >etc/app/a
	expect_failure 1 "app/a with $other" ctl1 pull etc/app
	expect_failure 1 "app/a: conflict with $other" ctl1 publish etc/app
	quietly ctl1 publish etc/app --force
	expect_said "app/a: overwrote $other"
	expect_said overwrote
	mkdir etc/second
	expect_failure 1 "take the shared files: tallyctl pull $PWD/etc/second --force" \
		env TALLYCTL_STATE=$PWD/second sh -c "echo 3 >etc/second/a
			$ctl --endpoints $d2 adopt $PWD/etc/second --name app --local --no-service"
}

# The file a has the lines 1 to 9.
adopt_nine_lines() {
	adopt_app
	seq 9 >etc/app/a
	quietly ctl1 publish etc/app
}

# Runs the command that the last failure has printed after the words $1.
tallyctl() { $ctl --timeout 30s --endpoints $d1 "$@"; }
follow_advice() {
	advice=$(printf '%s\n' "$printed" | sed -n "s/.*$1: //p")
	[ -n "$advice" ] || wrong "no '$1' in: $printed"
	quietly eval "$advice"
}

# The cluster changes a twice, so the common version is not the previous one. Its history is gone.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_merges_a_local_edit_with_the_changes_of_the_cluster() {
	adopt_nine_lines
	sed -i s/9/mine/ etc/app/a
	sed -i s/1/one/ $m2/app/a
	sed -i s/3/three/ $m2/app/a
	quietly ctl1 compact now app/a --yes
	expect_failure 1 "both changes: tallyctl edit $PWD/etc/app/a --merge" ctl1 pull etc/app
	expect_failure 1 conflict ctl1 publish etc/app
	editor_runs :
	follow_advice 'to keep both changes'
	for file in $m2/app/a etc/app/a loaded; do
		expect_words 'one 2 three 4 5 6 7 8 mine' cat $file
	done
	expect_output '' ctl1 diff etc/app
	expect_output '' ls tmp
	expect_refusal 'no edit of only its content' ctl1 edit etc/app/a --merge
}

# Markers are never published, and neither side loses a change made while the editor is open.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
merge_loses_no_overlapping_or_concurrent_change() {
	adopt_nine_lines
	sed -i s/5/mine/ etc/app/a
	sed -i s/5/theirs/ $m2/app/a
	editor_runs :
	expect_failure 1 'touch the same lines' ctl1 edit etc/app/a --merge
	resolve="sed -i '/^[<=>]/d' \$1"
	editor_runs "$resolve; sed -i s/1/one/ $m2/app/a"
	expect_failure 1 'conflict with revision' ctl1 edit etc/app/a --merge
	expect_words '1 2 3 4 mine 6 7 8 9' cat etc/app/a
	editor_runs "$resolve; sed -i s/9/again/ etc/app/a"
	expect_failure 4 conflict ctl1 edit etc/app/a --merge
	editor_runs :
	quietly ctl1 edit etc/app/a --merge
	expect_words 'one 2 3 4 mine theirs 6 7 8 again' cat $m2/app/a
	cmp $m2/app/a etc/app/a
}

# The edit is refused first because of a change on n2, and then because of an unconfirmed publish.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
refused_edit_can_be_resumed_and_keeps_both_changes() {
	adopt_nine_lines
	editor_runs "sed -i s/1/theirs/ $m2/app/a; sed -i s/9/mine/ \$1"
	expect_failure 1 'conflict with revision' ctl1 edit etc/app/a
	editor_runs :
	follow_advice 'any other change too'
	expect_words 'theirs 2 3 4 5 6 7 8 mine' cat $m2/app/a
	expect_output '' ls tmp
	echo risky >etc/app/b
	quietly ctl1 publish etc/app --confirm 10m
	editor_runs 'sed -i s/5/five/ $1'
	expect_failure 1 'is unconfirmed' ctl1 edit etc/app/a
	quietly eval "$(printf %s "$printed" | grep -o 'tallyctl lease revoke [^`]*')"
	editor_runs :
	follow_advice 'any other change too'
	expect_words 'theirs 2 3 4 five 6 7 8 mine 1' cat $m2/app/a $m2/app/b
}

# The edit of n1's variant must not reach the common file, nor an edit of that file the variant.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
merge_and_resume_keep_a_variant_and_its_common_file_apart() {
	adopt_nine_lines
	seq 8 >"$m1/app/a##n1"
	quietly ctl1 pull etc/app
	editor_runs "sed -i s/1/theirs/ $m2/app/a; sed -i s/5/common/ \$1"
	expect_failure 1 'conflict with revision' ctl1 edit $m1/app/a
	editor_runs :
	follow_advice 'any other change too'
	sed -i s/3/secret/ etc/app/a
	expect_refusal variant ctl1 edit $m1/app/a --merge
	quietly ctl1 edit etc/app/a --merge
	expect_words '1 2 secret 4 5 6 7 8' cat "$m2/app/a##n1"
	sed -i s/7/secret/ etc/app/a
	rm "$m1/app/a##n1"
	expect_refusal variant ctl1 edit etc/app/a --merge
	expect_words 'theirs 2 3 4 common 6 7 8 9' cat $m2/app/a
	expect_failure 1 conflict ctl1 pull etc/app
	case $printed in *--merge*) wrong "it suggests a merge that is refused: $printed" ;; esac
}

# Anybody can create the directory of a kept text again, once it has been removed.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
resume_follows_a_failed_test_and_trusts_no_other_user() {
	adopt_app
	editor_runs 'echo typo >$1'
	expect_kept typo 'the test failed' etc/app/a
	editor_runs 'sed -i s/typo/right/ $1'
	for planted in ${kept%/*} $kept $kept.orig; do
		chown 7 $planted
		expect_refusal 'could mislead root' ctl1 edit etc/app/a --resume $kept
		chown 0 $planted
	done
	quietly ctl1 edit etc/app/a --resume $kept
	expect_file $m2/app/a right
}

# A new file would get mode 644. An empty file must not be mistaken for one that never existed.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
resume_does_not_expose_a_private_file_that_was_deleted() {
	for old in old ''; do
		(umask 077 && printf %s "$old" >$m1/key)
		editor_runs "rm $m2/key; echo secret >\$1"
		expect_kept secret 'conflict with revision' $m1/key
		editor_runs 'echo secret >$1'
		expect_refusal 'not in the cluster' ctl1 edit $m1/key --resume $kept
		follow_advice 'restore it first'
		quietly ctl1 edit $m1/key --resume $kept
		expect_output 600 stat -c %a $m2/key
		expect_file $m2/key secret
	done
}

# While its reload runs, a pass has installed the new files, but has not recorded them yet.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
edit_does_not_take_a_running_install_for_a_local_edit() {
	mkdir -p etc/app
	echo 1 >etc/app/a
	quietly ctl1 adopt $PWD/etc/app --name app --local -- flock $PWD/gate true
	exec 9>gate
	flock 9
	echo 2 >$m1/app/a
	ctl1 pull etc/app >pulled 2>&1 &
	eventually file_is etc/app/a 2
	editor_runs 'echo 3 >>$1'
	ctl1 edit etc/app/a >edited 2>&1 &
	eventually test -s edited # It says that it waits, or else it refuses.
	flock -u 9
	wait $! || wrong "$(cat edited)"
	wait
	expect_words '2 3' cat etc/app/a
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
resume_creates_a_new_file() {
	adopt_app
	editor_runs 'echo typo >$1'
	expect_kept typo 'the test failed' etc/app/new
	editor_runs 'sed -i s/typo/right/ $1'
	quietly ctl1 edit etc/app/new --resume $kept
	expect_file $m2/app/new right
}

# One revision changes a and b, and adds c. Later ones change a and c again.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
refused_undo_prints_commands_that_keep_later_changes() {
	adopt_nine_lines
	sed -i s/1/bad/ etc/app/a etc/app/b
	echo new >etc/app/c
	number=$(ctl1 publish etc/app --verbose --no-wait | sed -n 's/^revision //p')
	sed -i s/9/later/ $m1/app/a
	echo later >$m1/app/c
	expect_failure 1 'changed again' ctl1 undo $number
	editor_runs :
	follow_advice 'to keep the later changes'
	follow_advice 'to revert another file of that change'
	follow_advice 'to discard the later changes too'
	expect_words '1 2 3 4 5 6 7 8 later 1' cat $m2/app/a $m2/app/b
	expect_words 'a b' ls $m2/app
	quietly ctl1 log app/a
	expect_said "undo of revision $number"
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
undo_and_rollback_say_what_they_are_unless_given_a_message() {
	echo 1 | ctl1 put f >/dev/null
	echo 2 | ctl1 put f >/dev/null
	quietly ctl1 undo 3
	quietly ctl1 rollback f 3
	quietly ctl1 undo f -m 'my reason'
	ctl2 log f | head -3 | sed 's/.* f //' |
		output_is 'my reason' 'rollback to revision 3' 'undo of revision 3'
}

# Edits both files, and forces a pull of a alone. a is restored and loaded, and b keeps its edit.
discard_edit_offline() {
	echo bad | tee etc/app/a etc/app/b >loaded
	rm -rf state/*/replaced state/*/*/replaced
	quietly ctl1 pull etc/app/a --force
	expect_said 'could not reach the cluster'
	expect_words '1 1 bad' cat etc/app/a loaded etc/app/b
	expect_output bad find state -path '*/replaced/*' -type f -exec cat {} +
}

# expect_merge BASE YOURS SHARED RESULT: the arguments are formats of printf.
expect_merge() {
	printf "$1" >tmp/kept.orig
	printf "$2" >tmp/kept
	printf "$3" | ctl1 put f >/dev/null
	editor_runs 'cp $1 shown; exit 1'
	expect_failure 1 'the editor' ctl1 edit $m1/f --resume $PWD/tmp/kept
	printf "$4" | cmp - shown
}

# TEST: cluster_up 1 timeout=30s
a_merge_keeps_line_ends_and_puts_each_marker_on_its_own_line() {
	expect_merge 'a\nb=1' 'a\nb=2' 'a\nb=3' \
		'a\n<<<<<<< yours\nb=2\n=======\nb=3\n>>>>>>> shared\n'
	expect_merge 'a\r\n1' 'a\r\n2' 'a\r\n3' \
		'a\r\n<<<<<<< yours\r\n2\r\n=======\r\n3\r\n>>>>>>> shared\r\n'
	expect_merge '1\nb\nc' '2\nb\nc' '3\nb\nc' \
		'<<<<<<< yours\n2\n=======\n3\n>>>>>>> shared\nb\nc'
	expect_merge '1\n' '2\n' '3\r\n' '<<<<<<< yours\n2\n=======\n3\r\n>>>>>>> shared\n'
	expect_merge 'a\nb\nc' 'A\nb\nc' 'a\nb\nC' 'A\nb\nC'
	expect_merge 'a\r\nb\r\nc' 'A\r\nb\r\nc' 'a\r\nb\r\nC' 'A\r\nb\r\nC'
	expect_merge 'a\nb\nc' 'a\nb\nc\n' 'A\nb\nc' 'A\nb\nc\n'
	expect_merge 'a\nb\nc\n' 'A\nb\nc\n' 'a\nb\nc' 'A\nb\nc'
}

# Reading the sparse file would take hours.
# TEST: cluster_up 1 timeout=30s
huge_input_is_refused_unread_with_its_limit() {
	adopt_app
	mkdir site
	truncate -s 1T site/f
	expect_failure 1 'larger than max_file=64M' ctl1 publish site --to big
	expect_failure 1 'limit is 72 MiB' ctl1 edit etc/app/a --resume $PWD/site/f
	editor_runs 'truncate -s 1T $1'
	expect_failure 1 'limit is 72 MiB' ctl1 edit etc/app/a
	expect_failure 1 'limit is 72 MiB' ctl1 put f <site/f
	truncate -s 1T etc/app/a
	echo edited >etc/app/b
	expect_failure 1 '72 MiB' ctl1 publish etc/app
	quietly ctl1 pull etc/app/b --force
	expect_failure 1 'a is too large to back up (over 72 MiB)' ctl1 pull etc/app --force
	for command in get del watch; do
		expect_failure 1 '4095 bytes' ctl1 $command $(printf %05000d 0)
	done
	expect_failure 1 '4095 bytes' ctl1 put $(printf %05000d 0) x
}

# TEST: cluster_up 1 timeout=30s
adopt_refuses_line_breaks_and_too_many_copies() {
	adopt_app
	mkdir "$(printf 'x\npath = y')" more
	expect_failure 1 newline ctl1 adopt "$(printf 'x\npath = y')" --name x
	expect_failure 1 newline ctl1 adopt ./more --name "$(printf 'x\ny')"
	expect_failure 1 'at most 511 bytes' ctl1 adopt ./more --name $(seq -s / 200)
	options=$(cat state/copies/*.conf)
	for i in $(seq 255); do echo "$options" | sed "s/app\$/app$i/" >state/copies/$i.conf; done
	expect_failure 1 'at most 256 copies' ctl1 adopt ./more --name more
	expect_output app ls $m1
}
