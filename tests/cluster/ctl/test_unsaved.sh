# shellcheck shell=sh
# Tests tallyctl unsaved. A save is dropped by removing its directory on n2, or by revoking the
# lease of its lock. $m1 is the mount of n1, $d1 its data directory, and ctl1 runs tallyctl on it.

has_entries() { [ "$(ctl1 unsaved | wc -l)" = $1 ]; }
has_no_lost_lock() { ctl1 doctor | grep -q 'no process on this node has lost a lock'; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
entry() { ctl1 unsaved | cut -d' ' -f$1; }

# lose_directory DIR [UID [NAMES]]: writes "text" to the new file DIR/new, while n2 removes DIR.
lose_directory() {
	mkdir -m 755 $m1/$1
	chown ${2:-0} $m1/$1
	python3 -c '
import os, sys
os.setegid(int(sys.argv[3]))
os.seteuid(int(sys.argv[3]))
for name in sys.argv[4:]:
    os.write(os.open(sys.argv[1] + "/" + name, os.O_WRONLY | os.O_CREAT, 0o6750), b"text\n")
os.seteuid(0)
os.rmdir(sys.argv[2])' $m1/$1 $m2/$1 ${2:-0} ${3:-new}
}

# lose_lock FILE [COMMAND]: overwrites the start of FILE with "new" under a lock that is then
# revoked. COMMAND runs before that, while the write is pending.
lose_lock() {
	python3 -c '
import fcntl, os, subprocess, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
fcntl.flock(fd, fcntl.LOCK_EX)
os.write(fd, b"new")
subprocess.check_output(sys.argv[4], shell=True, stderr=subprocess.STDOUT)
ctl = [sys.argv[2], "--endpoints", sys.argv[3], "lease"]
for lease in subprocess.check_output(ctl + ["list"]).split()[3:]:
    subprocess.check_output(ctl + ["revoke", lease])
try:
    os.close(fd)
    sys.exit("the close has succeeded")
except OSError:
    pass' "$1" $ctl $d1 "${2:-true}"
	# The fence covers this shell until the daemon has handled the RELEASE after that close.
	eventually has_no_lost_lock
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
a_file_whose_directory_is_removed_is_kept_and_restored() {
	lose_directory dir
	eventually has_entries 1
	expect_output '0:0 6750 5 name whole dir/new' entry 3-
	expect_failure 1 'run `tallyctl unsaved' ctl1 status
	grep -qx 'health_code: unsaved' $m1/@status
	ctl1 status --health >/dev/null
	ctl1 unsaved diff $m1/dir/new | grep -qx +text
	expect_failure 1 'its directory is gone' ctl1 unsaved restore "$(entry 1)"
	mkdir $m1/dir
	ctl1 unsaved restore "$(entry 1)" >/dev/null
	expect_output text cat $m2/dir/new
	expect_output 6750 stat -c %a $m2/dir/new
	has_entries 0
	ctl1 status >/dev/null
}

# TEST: cluster_up 1 timeout=30s,writeback_idle=0
restore_refuses_a_file_that_has_changed_since() {
	echo 'old rest' | tee $m1/same >$m1/changed
	lose_lock $m1/same
	lose_lock $m1/changed
	eventually has_entries 2
	ctl1 unsaved restore same >/dev/null 2>&1
	expect_output 'new rest' cat $m1/same
	echo later >$m1/changed
	expect_failure 1 'has changed since' ctl1 unsaved restore changed
	expect_output later cat $m1/changed
	expect_failure 1 'names no unsaved file' ctl1 unsaved discard ../wal
	expect_failure 2 usage ctl1 unsaved discard
	ctl1 unsaved discard changed >/dev/null
	ctl1 status >/dev/null
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
restore_gives_a_user_no_privilege() {
	chmod 755 .
	lose_directory private 1234
	eventually has_entries 1
	expect_output 700 stat -c %a $d1/unsaved
	expect_failure 1 '' grep private $m1/@status
	mkdir -m 777 $m1/other
	ln -s other $m1/private
	expect_failure 1 'its directory is gone' ctl1 unsaved restore private/new
	rm $m1/private
	mkdir -m 755 $m1/private
	expect_failure 1 'may not write there' ctl1 unsaved restore private/new
	chown 1234 $m1/private
	ctl1 unsaved restore private/new >/dev/null
	expect_output '1234 750' stat -c '%u %a' $m2/private/new
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_erasure_deletes_the_entries_of_its_path() {
	lose_directory dir
	for name in here there other; do
		echo old >$m1/$name
		lose_lock $m1/$name
	done
	eventually has_entries 4
	ctl1 compact now here --dry-run 2>&1 | grep -q '^would delete the unsaved file .* of here$'
	has_entries 4
	ctl1 compact now here 2>&1 | grep -q '^deleted the unsaved file .* of here$'
	ctl1 compact now dir/new 2>&1 | grep -q '^deleted the unsaved file .* of dir/new$'
	ctl2 compact now there >/dev/null 2>&1
	eventually has_entries 1
	expect_output other entry 8
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_erasure_is_repeated_until_its_entries_are_deleted() {
	pid=$(cut -d' ' -f1 $d1/lock)
	for name in spared unlisted stuck; do
		echo old >$m1/$name
		lose_lock $m1/$name
	done
	eventually has_entries 3

	# The pause keeps the daemon from seeing that it has no entries.
	kill -STOP $pid
	mv $d1/unsaved $d1/entries
	ln -s lock $d1/unsaved
	kill -CONT $pid
	ctl2 compact now unlisted >/dev/null 2>&1
	eventually grep -q 'cannot erase unsaved files: Not a directory' /proc/$pid/fd/2
	ln -sfT entries $d1/unsaved
	eventually has_entries 2

	id=$(ctl1 unsaved | grep stuck | cut -d' ' -f1)
	obstacle=$d1/entries/$id/content
	rm $obstacle
	mkdir -p $obstacle/inside
	ctl2 compact now stuck >/dev/null 2>&1
	eventually grep -q "erase the unsaved file stuck ($id): Directory not empty" /proc/$pid/fd/2
	rmdir $obstacle/inside
	eventually has_entries 1
	expect_output spared entry 8
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_erasure_deletes_an_editors_copies_and_names_each_stuck_entry() {
	pid=$(cut -d' ' -f1 $d1/lock)
	mkdir $m1/dir
	for name in edited stuck1 stuck2; do
		echo old >$m1/dir/$name
		lose_lock $m1/dir/$name
	done
	eventually has_entries 3
	edited=$d1/unsaved/$(ctl1 unsaved | grep edited | cut -d' ' -f1)
	cp $edited/content $edited/.content.swp
	for id in $(ctl1 unsaved | grep stuck | cut -d' ' -f1); do
		mkdir -p $d1/unsaved/$id/obstacle/inside
	done
	ctl2 compact now dir >/dev/null 2>&1
	eventually test ! -e $edited
	for name in stuck1 stuck2; do
		eventually grep -q "cannot erase the unsaved file dir/$name " /proc/$pid/fd/2
	done
	echo new >$m1/dir/stuck1
	echo newer >$m1/dir/stuck1
	expect_failure 4 'cannot remove' ctl1 compact now dir
	rmdir $d1/unsaved/*/obstacle/inside
	eventually has_entries 0
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_erasure_spares_the_entries_from_after_its_revision() {
	for erase in ctl1 ctl2; do
		mkdir $m1/$erase
		echo 'old secret' | tee $m1/$erase/late $m1/$erase/stale >$m1/$erase/early
		lose_lock $m1/$erase/early
		# This entry is made after the revision, but from a version that is erased.
		lose_lock $m1/$erase/stale "echo 'old clean' | tee $m2/$erase/stale >$m2/$erase/late
			sed -n 's/^revision: //p' $m2/@status >revision; echo >$m2/$erase/x; ls $m1"
		lose_lock $m1/$erase/late
		lose_directory $erase/dir
		eventually has_entries 4
		$erase compact "$(cat revision)" $erase >/dev/null 2>&1
		eventually has_entries 2
		# An entry is written only after the erasure is finished.
		lose_directory last
		eventually has_entries 3
		expect_output "$erase/late $erase/dir/new last/new" echo $(entry 8)
		expect_output 'new clean' cat $d1/unsaved/$(entry 1 | head -n 1)/content
		for id in $(entry 1); do ctl1 unsaved discard $id >/dev/null; done
	done
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_erasure_spares_a_later_entry_at_the_edge_of_its_revision() {
	for name in compacted replaced quiet other other; do echo old >>$m1/$name; done
	ctl1 compact now >/dev/null
	echo again >$m1/other
	before=$(revision)
	lose_lock $m1/replaced "echo next >$m2/replaced && ls $m1"
	lose_lock $m1/compacted
	eventually has_entries 2
	for name in compacted replaced; do ctl2 compact $before $name >/dev/null 2>&1; done
	# The time names the current revision, because nothing is saved after it.
	echo again >$m1/quiet
	sleep 2
	time=$(date -u -d '1 second ago' +%FT%TZ)
	lose_lock $m1/quiet
	eventually has_entries 3
	for erase in ctl1 ctl2; do $erase compact $time quiet >/dev/null 2>&1; done
	lose_directory last
	eventually has_entries 4
	ctl2 compact "$(revision)" quiet >/dev/null 2>&1
	eventually has_entries 3
	expect_output 'replaced compacted last/new' echo $(entry 8)
}

is_on_no_other_node() { [ -z "$(grep -rla $1 $d2 $d3 2>&1)" ]; }

# TEST: cluster_up 3 timeout=30s,writeback_idle=0
an_erasure_that_comes_in_a_snapshot_deletes_only_its_entries() {
	for name in spared erased; do
		echo old >$m1/$name
		echo current >$m1/$name
		before=$(revision)
		echo >>$m1/other
		lose_lock $m1/$name
		[ $name = erased ] || ctl2 compact $before $name >/dev/null 2>&1
	done
	lose_directory dir
	mkdir $m1/dir
	eventually has_entries 3
	pid=$(cut -d' ' -f1 $d1/lock)
	cp /proc/$pid/cmdline command
	kill $pid
	flock $d1/lock true
	for value in only-in-the-log clean; do ctl2 put dir/f $value >/dev/null; done
	for name in erased dir; do ctl2 compact now $name >/dev/null 2>&1; done
	eventually is_on_no_other_node only-in-the-log
	xargs -0 -a command env >log 2>&1 &
	trap 'umount $m1; wait' EXIT
	eventually grep -q 'erased the unsaved file erased' log
	eventually grep -q 'erased the unsaved file dir/new' log
	grep -q snapshot log
	expect_output spared entry 8
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
a_save_that_is_dropped_after_an_erasure_keeps_only_its_own_bytes() {
	echo 'old secret' | tee $m1/erased $m1/compacted >$m1/current
	# The read on n1 waits until that node has applied the erasure.
	erase="$ctl --endpoints $d2 compact now"
	lose_lock $m1/erased "echo clean >$m2/erased && $erase erased && ls $m1"
	eventually has_entries 1
	expect_output 'partial erased' entry 7-
	expect_output new sh -c "cat $d1/unsaved/*/content | tr -d '\\0'"
	ctl1 unsaved discard erased >/dev/null
	lose_lock $m1/compacted "echo clean >$m2/compacted && $erase compacted && $erase && ls $m1"
	eventually has_entries 1
	expect_output new sh -c "cat $d1/unsaved/*/content | tr -d '\\0'"
	ctl1 unsaved discard compacted >/dev/null
	lose_lock $m1/current "$erase current && ls $m1"
	eventually has_entries 1
	expect_output 'new secret' sh -c "cat $d1/unsaved/*/content"
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_erasure_elsewhere_deletes_the_entries_of_files_without_old_versions() {
	mkdir $m1/tree
	for name in tree/a tree/changed tree/changed env env env~ tree2; do
		echo $name >>$m1/$name
	done
	for name in tree/a env~ tree2; do lose_lock $m1/$name; done
	lose_directory tree/dir
	eventually has_entries 4
	ctl2 compact now tree >/dev/null 2>&1
	ctl2 compact now env >/dev/null 2>&1
	eventually has_entries 1
	expect_output tree2 entry 8
}

# TEST: cluster_up 1 timeout=30s,writeback_idle=0,max_file=1M
refused_and_deleted_saves_leave_no_entry() {
	expect_failure 1 'too large' dd if=/dev/zero of=$m1/large bs=600k count=2
	echo old >$m1/deleted
	(
		exec >>$m1/deleted
		echo more
		ctl1 del deleted >/dev/null
	)
	echo old >$m1/kept
	lose_lock $m1/kept
	eventually has_entries 1
	expect_output kept entry 8
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
a_user_gets_only_half_of_the_entries() {
	chmod 755 .
	lose_directory many 1234 "$(seq 514)"
	eventually grep -q 'keeps 512 unsaved files, and had no space for 2 more' $m1/@status
	lose_directory dir
	eventually has_entries 513
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
leave_says_that_the_old_data_has_unsaved_files() {
	lose_directory dir
	eventually has_entries 1
	ctl1 leave --yes >said 2>&1
	grep -qF "1 unsaved file, which no other machine has, is in $(echo $d1.old.*)/unsaved" said
}

# TEST: cluster_up 1 timeout=30s
a_user_is_told_that_only_root_can_list_the_entries() {
	chmod 755 .
	cp $ctl tallyctl
	expect_failure 1 'needs root' setpriv --reuid 1234 ./tallyctl --endpoints $d1 unsaved
}

# The lost save of "whole" was never visible, so its old content stays readable.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0,max_file=1M
an_incomplete_file_cannot_be_spread() {
	mkdir $m1/stage $m1/stage/sub $m1/stage2
	: >$m1/stage/sub/tmp
	echo old | tee $m1/app >$m1/whole
	sync $m1/stage/sub/tmp
	lose_lock $m1/stage/sub/tmp
	expect_failure 1 'too large' dd if=/dev/zero of=$m1/whole bs=600k count=2
	echo end >>$m1/stage/sub/tmp
	expect_failure 1 'Input/output error' cp $m1/stage/sub/tmp $m1/app
	expect_failure 2 'Input/output error' sed -i s/a/b/ $m1/stage/sub/tmp
	expect_failure 1 'Input/output error' mv $m1/stage $m1/live
	expect_output old cat $m1/app
	expect_output old cat $m1/whole
	mv $m1/stage2 $m1/live2
	echo again >$m1/stage/sub/tmp
	cp $m1/stage/sub/tmp $m1/app
	sync $m1/stage/sub/tmp
	mv $m1/stage $m1/live
}
