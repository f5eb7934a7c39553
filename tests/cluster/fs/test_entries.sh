# shellcheck shell=sh
# Tests NAME@lease@TTL, NAME@if@REV and app_group=. 333 and 334 are system accounts, and 335 is the
# group that the tests name in app_group=.

as() {
	who=$1
	shift
	PATH=/usr/bin:/bin setpriv --reuid $who --regid $who --clear-groups "$@"
}
in_group() {
	who=$1
	shift
	PATH=/usr/bin:/bin setpriv --reuid $who --regid $who --groups 335 "$@"
}
# serving COMMAND...: runs the command with a listening socket.
serving='import os, socket, sys
s = socket.create_server(("127.0.0.1", 0))
s.set_inheritable(True)
os.execvp(sys.argv[1], sys.argv[1:])'
shared_directory() {
	chmod 755 .
	mkdir -m 1777 $m1/d
}
revision() { sed -n 's/^revision: //p' $1/@status; }
has() { [ "$(cat $1 2>/dev/null)" = $2 ]; }
gone() { ls ${1%/*} >listing && ! grep -qx ${1##*/} listing; }
# on_3 CODE: runs Python with the module os. An OSError prints its name, and fails.
on_3() {
	python3 -c "import errno, os, sys
try: $1
except OSError as e: sys.exit(errno.errorcode[e.errno])"
}
swap() { on_3 "os.rename('$1', '$2')"; }

# TEST: cluster_up 2 timeout=30s
an_entry_exists_while_its_descriptor_is_open() {
	exec 3>$m1/a@lease@3600
	gone $m2/a
	before=$(revision $m2)
	echo one >&3
	expect_output one cat $m2/a
	expect_output 444 stat -c %a $m2/a
	on_3 'os.pwrite(3, b"one\n", 0); os.fsync(3)'
	expect_equal $((before + 1)) $(revision $m2)
	on_3 'os.pwrite(3, b"ff", 1)'
	expect_output off cat $m2/a
	expect_failure 1 EFBIG on_3 'os.pwrite(3, bytes(4096), 1)'
	expect_failure 1 EINVAL on_3 'os.pwrite(3, b"hole", 4)'
	expect_failure 1 EINVAL on_3 'os.posix_fallocate(3, 0, 9)'
	expect_failure 1 EROFS on_3 'os.ftruncate(3, 0)'
	expect_failure 1 ENOLCK on_3 'os.lockf(3, os.F_LOCK, 0)'
	expect_failure 1 ENXIO on_3 'open("/proc/self/fd/3", "w")'
	rm $m2/a
	eventually has $m2/a off
	exec 3>&-
	eventually gone $m2/a
	for name in a@lease@4 a@lease@3601 a@7@lease@5 ..@lease@5 a@if@0; do
		expect_failure 1 EINVAL on_3 "open('$m1/$name', 'w')"
	done
	expect_failure 1 'No such file' cat $m1/a@lease@5
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
an_entry_leaves_other_files_alone() {
	echo keep >$m1/plain
	exec 4>$m1/unsaved
	for name in plain unsaved; do
		exec 3>$m1/$name@lease@3600
		expect_failure 1 EEXIST on_3 'os.write(3, b"x")'
	done
	exec 4>&- 3>$m1/replaced@lease@3600 5>$m1/last@lease@3600
	echo x >&3
	echo x >&5
	mv $m2/plain $m2/replaced
	expect_failure 1 EEXIST on_3 'os.fsync(3)'
	eventually grep -q 'the entry replaced of pid .* cannot return: File exists' log1
	exec 3>&- 5>&-
	eventually gone $m2/last
	expect_output keep cat $m2/replaced
}

# TEST: cluster_up 2 timeout=30s
undo_rollback_and_publish_skip_an_entry() {
	mkdir $m1/d empty
	before=$(revision $m1)
	exec 3>$m1/d/a@lease@3600
	echo x >&3
	with=$(revision $m1)
	for command in "undo $with" "rollback d $before" "publish empty --to d"; do
		ctl1 $command --yes >said 2>&1 || :
		expect_output $with getfattr --absolute-names --only-values \
			-n user.tallyfs.mod_revision $m2/d/a
	done
	exec 3>&-
	eventually gone $m2/d/a
	for command in "undo $(revision $m1)" "rollback d $with"; do
		ctl1 $command --yes >said 2>&1 || :
		gone $m2/d/a
	done
}

# TEST: cluster_up 1 timeout=30s
undo_does_not_report_the_directory_of_an_entry_as_deleted() {
	mkdir -p $m1/d/web
	echo x >$m1/d/web/plain
	exec 3>$m1/d/web/a@lease@3600
	echo x >&3
	mv $m1/d $m1/new
	ctl1 undo new --yes >said 2>&1
	sed -n "s|$m1/||; s/^deleted //p" said | output_is new/web/plain
	ls $m1/new/web | output_is a
}

# TEST: cluster_up 1 allow_other,timeout=30s
a_user_gets_a_share_of_the_entries() {
	shared_directory
	expect_output '512 ENFILE' as 333 python3 -c "import errno, os
open_files = []
try:
    while len(open_files) < 600:
        open_files.append(os.open('$m1/d/a@lease@5', os.O_WRONLY | os.O_CREAT))
except OSError as e:
    print(len(open_files), errno.errorcode[e.errno])"
}

# TEST: cluster_up 2 allow_other,timeout=30s
a_swap_needs_the_revision_and_the_right_to_rename() {
	shared_directory
	echo old >$m1/d/n
	read_at=$(revision $m1)
	echo newer >$m2/d/n
	as 333 sh -c "echo theirs >$m1/d/theirs"
	expect_failure 1 'not permitted' as 333 mv $m1/d/theirs $m1/d/n@if@$(revision $m1)
	echo new >$m1/d/new
	expect_failure 1 ECANCELED swap $m1/d/new $m1/d/n@if@$read_at
	expect_failure 1 EISDIR swap $m1/d $m1/e@if@0
	expect_failure 1 EINVAL swap $m1/d/new $m1/@status@if@0
	expect_output newer cat $m1/d/n
	mv $m1/d/new $m1/d/n@if@$(revision $m1)
	expect_output new cat $m2/d/n
	ls $m1/d | output_is n theirs
}

# The revision comes from @status, and the kernel has the names cached.
# TEST: cluster_up 2 timeout=30s,consistency=serial
racing_swaps_on_serial_mounts_lose_no_update() {
	echo 0 >$m1/n
	eventually has $m2/n 0
	for mount in $m1 $m1 $m2 $m2; do
		python3 -c "import errno, os, re
os.chdir('$mount')
done = 0
while done < 25:
    rev = re.search('(?m)^revision: (.*)', open('@status').read())[1]
    n = int(open('n').read()) + 1
    with open(f'.{os.getpid()}', 'w') as new:
        new.write(str(n))
    try:
        os.rename(new.name, 'n@if@' + rev)
        done += 1
        assert int(open('n').read()) >= n
    except OSError as e:
        assert e.errno == errno.ECANCELED, e" &
	done
	wait
	expect_output 100 ctl1 get n
}

# TEST: cluster_up 1 allow_other,timeout=30s,app_group=335,history=all
a_server_needs_the_group_for_entries_and_swaps() {
	shared_directory
	for who in 0 333; do
		as $who touch $m1/d/upload
		expect_failure 1 'Permission denied' \
			as $who python3 -c "$serving" mv $m1/d/upload $m1/d/$who.php@if@0
		expect_failure 2 'Permission denied' \
			as $who python3 -c "$serving" sh -c "echo x >$m1/d/$who.php@lease@5"
		in_group $who python3 -c "$serving" mv $m1/d/upload $m1/d/$who.php@if@0
		expect_output x in_group $who python3 -c "$serving" \
			sh -c "exec 3>$m1/d/$who@lease@5; echo x >&3; cat $m1/d/$who"
	done
}

# TEST: cluster_up 1 allow_other,timeout=30s,app_group=335,history=off
the_group_reads_snapshots_and_watches_even_without_history() {
	shared_directory
	for who in 0 333 4711; do
		echo one >$m1/d/f
		pinned=$(revision $m1)
		in_group $who python3 -c "$serving" sh -c "cd $m1/d/@now; mkdir $m1/d/$who; cat f
			getfattr --only-values -n user.tallyfs.revision .; echo; sed 1q @watch" |
			output_is one $pinned "$((pinned + 1))	put	d/$who"
		expect_failure 1 'No such file' as $who cat $m1/d/@now/f
		expect_failure 1 'Permission denied' as $who cat $m1/d/@watch
		for name in f@-1 f@$pinned @$pinned/f @$pinned/@watch f@now f@0s @0s/f; do
			expect_failure 1 '' in_group $who cat $m1/d/$name
		done
	done
}

# TEST: cluster_up 1 allow_other,timeout=30s,app_group=335
the_group_gets_nothing_from_an_inherited_old_directory() {
	shared_directory
	echo secret >$m1/d/f
	old=$(revision $m1)
	in_group 333 cat $m1/d/@now/f >/dev/null
	echo public >$m1/d/f
	cd $m1/d/@$old
	expect_failure 1 'Permission denied' in_group 333 cat f
	expect_failure 1 'Permission denied' in_group 333 cat @watch
}
