# shellcheck shell=sh
# The shell tests and scripts of test_incident.c.
#
# `fails` requires that a command fails, and saves its output in "said". `tallyfs` is the daemon.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.

. ./remedy.sh
export source_tree="${source_tree:-$OLDPWD}" ctl
ctl_on_terminal() { NO_COLOR=1 script -qec "stty cols 80; $ctl $*" /dev/null | tr -d '\r'; }
daemon_pid() { cut -d' ' -f1 $1/lock; }
await_exit() { flock $1/lock true; }

# TEST: cluster_with_helpers 2 timeout=30s
tallyctl_locks_lists_holders_and_waiters() {
	mkdir $m1/d
	touch $m1/d/f $m1/dx
	ln $m1/d/f $m1/link
	expect_output '' ctl1 locks

	# n2 holds d/f, and n1 waits for it. A user on n1 has a shared lock on dx.
	exec 8<$m2/d/f 9<$m1/dx
	flock 8
	setpriv --reuid 54321 flock -s 9
	flock $m1/d/f true 8<&- 9<&- &
	eventually eval 'ctl1 locks 2>&1 | grep -q waiting'
	ctl1 locks $m1/d >out
	output_is <out 'held n2 root - flock write 0-end d/f' \
		'waiting n1 root - flock write 0-end d/f'
	expect_output 'held n1 54321 - flock read 0-end dx' ctl2 locks dx
	ctl1 locks link --json | python3 -m json.tool | grep -c '"path": "link"' | output_is 2

	flock -u 8
	wait
	rm $m1/dx
	expect_output 'held n1 54321 - flock read 0-end (deleted)' ctl2 locks
	fails ctl1 locks typo

	# An fcntl lock has a pid and a range.
	python3 - >out <<-END
		import fcntl, os
		f = open("$m2/d/f", "r+")
		fcntl.lockf(f, fcntl.LOCK_EX, 3, 5)
		os.system(f"$ctl locks $m1/d | sed 's/ {os.getpid()} / PID /'")
	END
	output_is <out 'held n2 root PID fcntl write 5-7 d/f'
}

# n2, one of two members, is stopped. It can't leave by itself, and must keep its data.
status_leave_doctor_and_locks_report_a_stopped_member() {
	expect_failure 3 'the node is stopped (n2' $ctl --endpoints $d2 --timeout 100ms status
	expect_failure 1 'not the only member' ctl2 leave
	test -e $d2/node

	# On a terminal, doctor wraps its lines, and shows passed checks only with -v.
	ctl_on_terminal --endpoints $d2 doctor >out
	expect_output 1 grep -c '^fault  *node' out
	fails grep -E '^(ok|skipped)|^[^/`]{81}' out
	ctl_on_terminal --endpoints $d2 doctor -v >out
	grep -q ^ok out

	# n1 has no quorum, so it lists its locks with a warning.
	eventually eval '$ctl --endpoints $d1 --timeout 1s locks 2>said && grep -q warning said'
}

# TEST: directory_with_helpers
leave_asks_for_confirmation_on_the_only_member() {
	tallyfs $PWD/a -o nomount,name=a
	trap '[ ! -e a/lock ] || kill $(daemon_pid a)' EXIT
	echo n | ctl_on_terminal --endpoints $PWD/a leave >out
	expect_output 1 grep -c 'nothing has changed' out
	$ctl --timeout 30s --endpoints $PWD/a put k v >out
	echo y | ctl_on_terminal --endpoints $PWD/a leave >out
	expect_output 1 grep -c 'a has left' out
	test ! -e a/node
	ls a.old.*/node >out
}

# With two nodes in fstab, leave must not guess. With one, status and leave find it without
# --endpoints.
# TEST: directory_with_helpers
tallyctl_finds_a_stopped_node_in_fstab_if_it_is_the_only_one() {
	tallyfs $PWD/a -o nomount,name=a
	kill $(daemon_pid a)
	await_exit a
	mkdir etc
	# These namespaces hide all other nodes, and have their own /etc.
	unshare -mpf --mount-proc sh -e <<-'END'
		. "$source_tree/tests/lib/script.sh"
		. ./remedy.sh
		umount -ailc -t fuse.tallyfs 2>out || :
		mount --bind etc /etc
		echo "$PWD/a /a tallyfs defaults" >/etc/fstab
		echo "$PWD/b /b tallyfs defaults" >>/etc/fstab
		fails $ctl leave

		sed -i 2d /etc/fstab
		expect_failure 3 'the node is stopped' $ctl status
		echo "$printed" >said
		expect_output 'mount /a' proposed 'the node is stopped.*run `'
		expect_output '{"changed":true,"left":"a"}' $ctl leave --json 2>out
		test ! -e a/node
	END
}

leave_removes_the_configuration_of_a_crashed_node() {
	$ctl init $PWD/m --no-service --data $PWD/a --config $PWD/conf --name a \
		--address 127.0.0.1:$port -o keep_mount=0 >out 2>&1
	trap 'umount -lc $PWD/m 2>out || :' EXIT
	kill -9 $(daemon_pid a)
	await_exit a
	cp conf/m.key original.key
	$ctl --timeout 30s --endpoints $PWD/a leave >out
	expect_output '' find conf m -mindepth 1
	# The key is archived with the data, and stays private.
	cmp original.key a.old.*/m.key
	expect_output '' find a.old.*/m.key -perm /077
}
