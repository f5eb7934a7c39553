# shellcheck shell=sh
# The shell tests and scripts of test_mirror_mount.c.
#
# n2 mirrors etc/web of n1, which has the files f ("one"), big and sub/g. $member and $mirror are
# that directory on each. etc/db is not mirrored.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.

member=$m1/etc/web mirror=$m2/etc/web
# Passes a read barrier on the mirror.
sync_mirror() { ctl2 status --health >/dev/null; }
as_user() { setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
daemon_pid() { cut -d' ' -f1 $1/lock; }
try_flock() { flock -n "$@" echo granted || echo blocked; }

# Repeats a check, but on an idle machine not for as long as a cached name lasts.
wait_for() {
	for _ in $(seq ${2:-300}); do
		eval "$1" 2>/dev/null && return
		sleep 0.02
	done
	wrong "this never succeeded: $1"
}

# Waits until the mirror has settled, and checks once.
assert_after_sync() {
	sync_mirror
	wait_for 'grep -qx "tallyfs_settled 1" $m2/@metrics' 1500
	eval "$1" 2>/dev/null || wrong "this failed: $1"
}

# fails_with WORDS COMMAND...
fails_with() {
	words=$1
	shift
	if error=$("$@" 2>&1); then wrong "$* succeeded"; fi
	case $error in *"$words"*) ;; *) wrong "$*: $error" ;; esac
}

create_tree() {
	chmod 755 .
	mkdir -p $member/sub $m1/etc/db
	echo one >$member/f
	echo in >$member/sub/g
	seq 30000 >$member/big
	echo secret >$m1/etc/db/password
}

assert_every_write_fails() {
	cd $mirror
	for who in env as_user; do
		for change in 'echo x >f' 'echo x >>f' 'echo x >new' 'truncate -s 0 f' 'mkdir d' \
			'mkfifo p' 'ln -s f l' 'ln f h' 'mv f g' 'rm -f f' 'rmdir empty' \
			'chmod 600 f' 'chgrp 1234 f' 'touch -c f' 'setfattr -n user.a -v 1 f' \
			'setfattr -x user.b f'; do
			fails_with 'Read-only file system' $who sh -c "$change"
		done
	done
	expect_output one cat f
	ls | output_is big empty f sub
}

# tallyfs ignores a remount as rw. `mount -i` bypasses it and changes the kernel's flag, and the
# daemon must still refuse each write.
assert_read_only_even_after_remount_rw() {
	mkdir $member/empty
	chown 1234 $member $member/f
	assert_after_sync '[ $(stat -c %u $mirror $mirror/f | uniq) = 1234 ]'
	(assert_every_write_fails)
	${ctl%ctl}fs $d2 $m2 -o remount,rw
	findmnt -no OPTIONS $m2 | cut -d, -f1 | output_is ro
	mount -i -o remount,rw $m2
	findmnt -no OPTIONS $m2 | cut -d, -f1 | output_is rw
	assert_every_write_fails
}

# TEST: member_and_default_mirror
a_lock_on_a_mirror_blocks_only_processes_on_that_mirror() {
	exec 3<$mirror/f
	flock -n 3
	expect_output granted try_flock $member/f
	expect_output blocked try_flock $mirror/f
	exec 3<&-
	expect_output granted try_flock $mirror/f
	python3 -c 'import fcntl, sys; fcntl.lockf(sys.stdin, fcntl.LOCK_SH)' <$mirror/f
}

# An open file keeps its version, until a lock is taken. The last lock stays held.
# TEST: member_and_default_mirror
locking_an_open_file_on_a_mirror_refreshes_its_content() {
	exec 3<$mirror/f
	expect_output one cat <&3
	for lock in 'flock(3, LOCK_SH)' 'flock(3, LOCK_EX)' 'lockf(3, LOCK_SH | LOCK_NB)'; do
		# The file grows, shrinks and grows.
		case $lock in *LOCK_EX*) text=short ;; *) text=$lock ;; esac
		printf %s "$text" >$member/f
		sync_mirror
		expect_output "${#text} $text" python3 - <<-END
			from fcntl import *
			import os
			$lock
			print(os.fstat(3).st_size, os.pread(3, 99, 0).decode())
		END
	done
	expect_output blocked try_flock -s $mirror/f
}

# Descriptor 3 holds a shared lock, so the exclusive lock of descriptor 4 first times out.
a_blocked_flock_on_a_mirror_can_be_interrupted_or_granted() {
	exec 3<$mirror/f 4<$mirror/f
	flock -s 3
	expect_output granted try_flock -s $mirror/f
	expect_failure 1 '' flock -w 0.1 4

	# A waiter gets the lock, and the newest content, when descriptor 3 is closed.
	(exec 3<&-; exec flock 4) &
	wait_for "grep -q '^$SYS_flock ' /proc/$!/syscall"
	echo two >$member/f
	sync_mirror
	exec 3<&-
	wait $!
	expect_output two cat <&4
	expect_output blocked try_flock -s $mirror/f

	flock -s 4
	expect_output granted try_flock -s $mirror/f
	flock -u 4
	expect_output granted try_flock $mirror/f
}

# On Linux 5.10, sendfile(2) passes a line of @watch on and waits for more. So it has a thread.
# TEST: member_and_default_mirror
sendfile_reads_the_whole_content_of_control_files() {
	python3 - <<-END
		import errno, os, shutil, threading
		reader, writer = os.pipe()
		def send(fd):
		    try:
		        return os.sendfile(writer, fd, None, 60000)
		    except OSError as e:  # A refusal is fine, because programs then use read.
		        assert e.errno == errno.EINVAL
		    return os.write(writer, os.read(fd, 60000))
		def cat(fd):
		    return os.read(reader, send(fd))

		for name in "$m1/@status", "$m1/@members", "$m1/@metrics":
		    assert cat(os.open(name, os.O_RDONLY)), name
		    for _ in range(3):
		        fd = os.open(name, os.O_RDONLY)
		        text = os.pread(fd, 60000, 0)
		        assert cat(fd) == text and os.fstat(fd).st_size == len(text), name
		    assert open(shutil.copyfile(name, "copy")).read()[-1] == "\n"

		fd = os.open("$m1/@watch", os.O_RDONLY)
		os.mkdir("$m1/new")
		threading.Thread(target=lambda: (send(fd), os.close(writer)), daemon=True).start()
		assert b"new" in os.read(reader, 60000)
	END
}

# tar and web servers send as many bytes as fstat(2) shows.
# TEST: member_and_default_mirror
each_reader_of_a_control_file_sees_its_own_size() {
	python3 - <<-END
		import os, subprocess
		fd = os.open("$m1/@metrics", os.O_RDONLY)
		size = len(os.read(fd, 1 << 20))
		for i in range(100):  # The counters get more digits.
		    os.mkdir(f"$m1/{i}")
		assert len(subprocess.check_output(["cat", "$m1/@metrics"])) != size
		assert os.fstat(fd).st_size == size
		assert os.lseek(fd, 0, os.SEEK_END) == size
	END
}

# TEST: member_and_default_mirror
doctor_warns_of_a_mount_over_a_file() {
	warned_files() { $1 doctor | sed -n 's/.*mount over a file.* changes //p'; }
	touch local
	mkdir view
	expect_output '' warned_files ctl1
	# Another namespace covers a file on each node, and a directory, which is harmless.
	unshare -m sh -ec "mount --bind local $member/f
		mount -t tmpfs none $m1/etc/db
		mount --bind $mirror view
		mount --bind local view/sub/g
		touch ready
		exec sleep 60" &
	trap 'kill $!' EXIT
	eventually test -e ready
	expect_output etc/web/f warned_files ctl1
	expect_output etc/web/sub/g warned_files ctl2
}

# f was "one", "two" and "three". $two and $three are those revisions, and $gap lies between them,
# outside the mirrored path.
a_mirror_serves_history_while_its_upstream_is_down() {
	two=$(cat two) gap=$(cat gap) three=$(cat three)
	cat $mirror/f $mirror/f@-1 $mirror/f@-2 | output_is three two one
	cat $mirror/f@$gap $mirror/f@$(cat time) $m2/@$gap/etc/web/f | output_is two two two
	ls $mirror/f@ | wc -l | output_is 3
	expect_output web ls $m2/@$gap/etc
	cat $m2/@members $m2/@metrics >/dev/null
	[ $(stat -f -c %b $m2) -gt 0 ]

	expect_output three ctl2 get etc/web/f
	expect_output two ctl2 get etc/web/f --rev $gap
	ctl2 log --all 2>note | awk '{print $NF}' | output_is etc/web/f etc/web/f
	ctl2 log 2>note | awk '{print $NF}' | uniq | output_is etc/web/f
	ctl2 show $three | tail -1 | output_is +three
	ctl2 diff $gap | tail -2 | output_is -two +three
	expect_output '' ctl2 diff $two $gap
	ctl2 blame etc/web/f | awk '{print $1}' | output_is $three

	$ctl --endpoints $d2 watch etc/web/f --rev $gap >events &
	wait_for 'grep -q $three events'
	kill $!
	expect_output 1 wc -l <events
	read -r first_event _ <$m2/@$gap/@watch
	expect_equal $three $first_event
}

write_versions_two_and_three() {
	echo two | ctl1 put etc/web/f >/dev/null
	revision >two
	date -u +%FT%T.%NZ >./time
	echo x >$m1/etc/db/x
	revision >gap
	echo three | ctl1 put etc/web/f >/dev/null
	revision >three
	echo y >$m1/etc/db/y
	sync_mirror
}

# The member is frozen during the settle time, so the run must need nothing from it.
# TEST: member_and_default_mirror
on_change_runs_on_a_mirror_while_its_upstream_is_frozen() {
	$ctl --endpoints $d2 on-change etc/web --settle 500ms -- cp $mirror/f seen 2>said &
	trap 'kill $!; kill -CONT $(daemon_pid $d1)' EXIT
	wait_for 'grep -q watching said'
	echo two >$member/f
	sync_mirror
	kill -STOP $(daemon_pid $d1)
	wait_for 'grep -q two seen'
}

# The metrics count the requests of both commands.
log_on_a_mirror_skips_a_million_foreign_revisions_in_one_request() {
	ctl2 log 2>note | awk '{print $NF}' | output_is etc/web/f etc/web/sub/g
	ctl2 log --all 2>note | awk '{print $NF}' | output_is etc/web/f etc/web/sub/g
	# Each command also makes one log request for the time at which the history begins.
	grep -E 'requests_total.*"(log|saves)"' $m2/@metrics | cut -d' ' -f2 | output_is 3 1
}

# Moves the mirrored directory away and back, and then replaces its parent by a file. An open file
# must stay readable.
move_top_directory_out_and_back() {
	exec 3<$mirror/big
	mv $member $m1/web
	sync_mirror
	expect_output '' ls $m2/etc
	assert_after_sync '[ ! -e $mirror ]'
	mv $m1/web $m1/etc
	assert_after_sync '[ -e $mirror/f ]'

	mv $m1/etc $m1/old
	echo file >$m1/etc
	sync_mirror
	expect_output '' ls $m2
	assert_after_sync '[ ! -e $m2/etc ]'
	rm $m1/etc
	mv $m1/old $m1/etc
	assert_after_sync 'diff -r $member $mirror'
	expect_output web ls $m2/etc
	expect_output 30000 tail -1 <&3
}

move_working_directory_out_and_back() {
	cd $mirror/sub
	expect_output in cat g
	mv $member/sub $m1/etc/db
	assert_after_sync '[ ! -e g ] && [ ! -e $mirror/sub ]'
	echo back >$m1/etc/db/sub/g
	mv $m1/etc/db/sub $member
	assert_after_sync 'grep -q back $mirror/sub/g'
}

# Outside the mirrored path, an open file counts as deleted (0 links). It gets its link back when it
# returns.
move_open_files_out_and_back() {
	cd $mirror
	exec 3<f 4<big
	for round in 1 2; do
		mv $member/f $member/big $m1/etc/db
		sync_mirror
		fails_with 'No such' cat f
		assert_after_sync '[ $(stat -L -c %h /dev/fd/3) = 0 ] && [ ! -e big ]'
		echo $round >>$m1/etc/db/f
		mv $m1/etc/db/f $m1/etc/db/big $member
		sync_mirror
		expect_output $round tail -1 f
		seq 30000 | cmp - big
		assert_after_sync '[ $(stat -c %h f big | uniq) = 1 ]'
		assert_after_sync '[ $(stat -L -c %h /dev/fd/3) = 1 ]'
	done
	expect_output one head -1 <&3
	expect_output 30000 tail -1 <&4
}

inotify_shows_moves_out_of_and_into_a_mirror_as_delete_and_create() {
	inotifywait -m -e create,delete,close_write --format '%e %f' $mirror >events 2>said &
	trap 'kill $!' EXIT
	wait_for 'grep -q established said'
	echo two >$member/f
	mv $member/sub $m1/etc/db
	mv $m1/etc/db/sub $member
	wait_for 'grep -q CREATE events'
	# Events continue after a remount.
	wait_for '! ls -l /proc/$(daemon_pid $d2)/fd | grep -q " -> /$"'
	mount -i -o remount,ro $m2
	rm $member/f
	wait_for 'grep -q "DELETE f" events'
	output_is <events 'CLOSE_WRITE,CLOSE f' 'DELETE,ISDIR sub' 'CREATE,ISDIR sub' 'DELETE f'
}

# Runs a script on the member, and compacts its changes away while the mirror is frozen.
change_by_snapshot_transfer() {
	kill -STOP $(daemon_pid $d2)
	(
		trap 'kill -CONT $(daemon_pid $d2)' EXIT
		cd $member
		# The member may answer an open long poll with the first change.
		chmod 751 ..
		chmod 755 ..
		eval "$1"
		ctl1 compact $(revision) >/dev/null
	)
	sync_mirror
}

# The link "next" is a later change, which shows when the cached names have been refreshed.
# Descriptors 3 and 4 keep their old versions.
a_snapshot_transfer_refreshes_cached_names_but_not_open_files() {
	ln -s old $member/link
	sync_mirror
	exec 3<$mirror/big 4<$mirror/f
	expect_output old readlink $mirror/link
	expect_output in cat $mirror/sub/g
	change_by_snapshot_transfer 'ln -sfn new link; echo two >f; rm -r sub'

	ln -s 1 $member/next
	sync_mirror
	wait_for '[ -L $mirror/next ]'
	ln -sfn 2 $member/next
	wait_for '[ $(readlink $mirror/next) = 2 ]'
	expect_output new readlink $mirror/link
	wait_for '[ ! -e $mirror/sub ]'
	expect_output two cat $mirror/f
	expect_output 30000 tail -1 <&3
	expect_output one cat <&4
}

a_snapshot_transfer_raises_inotify_events_for_changed_files() {
	ln -s old $member/link
	sync_mirror
	inotifywait -m -e close_write --format %f $mirror >events 2>said &
	trap 'kill $!' EXIT
	wait_for 'grep -q established said'
	change_by_snapshot_transfer 'ln -sfn new link; echo two >f; rm -r sub'
	wait_for 'grep -q f events'
	output_is <events f
}

# The repair is the mirror's second snapshot. Saves outside its path continue meanwhile.
cached_files_stay_readable_after_a_mirror_repairs_its_store() {
	# The kernel caches these files while the frozen member delays the repair.
	exec 3<$mirror/big
	stat $mirror/f $mirror/sub/g >/dev/null
	kill -CONT $(daemon_pid $d1)
	while [ ! -e finished ]; do echo x >>$m1/etc/db/x; done &
	trap 'touch finished; wait' EXIT
	until [ $(grep -c 'copied a snapshot' log2) = 2 ]; do sleep 0.02; done
	wait_for 'diff -r $member $mirror'
}

corrupt_one_byte_in_the_mirrors_store() {
	at=$(grep -abo 12345 $d2/store/data.mdb | sed -n '1s/:.*//p')
	printf X | dd of=$d2/store/data.mdb bs=1 seek=$at conv=notrunc status=none
}

# The mirror must deny the current file and its history as soon as a mode or an ACL closes etc or
# the root.
# TEST: member_and_default_mirror
a_mirror_enforces_the_permissions_of_directories_above_its_paths() {
	assert_allowed() { assert_after_sync 'as_user cat $mirror/f >/dev/null'; }
	assert_denied() {
		assert_after_sync '! as_user cat $mirror/f >/dev/null'
		for name in $mirror/f $mirror/f@-1 $by_revision; do
			fails_with denied as_user cat $name
		done
	}
	echo two >$member/f
	sync_mirror
	by_revision=$m2/@$(revision)/etc/web/f
	as_user cat $mirror/f@-1 $by_revision | output_is one two
	for parent in $m1/etc $m1; do
		chmod 750 $parent
		assert_denied
		chmod 755 $parent
		assert_allowed
		setfacl -m u:1234:- $parent
		assert_denied
		setfacl -b $parent
		assert_allowed
	done
	# The history of a file that has left the mirror's paths is closed too.
	mv $member/f $m1/etc/db
	sync_mirror
	fails_with denied as_user cat $by_revision
}
