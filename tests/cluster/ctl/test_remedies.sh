# shellcheck shell=sh
# Runs the commands that messages propose, as they are printed. Remedies that need mirrors, tokens
# or several members are tested where these are. test_remedies.c has the setups.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
# - keep_mount= keeps the mount while its daemon restarts.

# `fails` saves a message. `remedy BEFORE [AFTER [SED]]` runs the command that this message has
# between the two patterns, against the node in $at. SED fills in its placeholders, or puts the
# rest of a command line around it. `proposed` only prints the command.
. ./remedy.sh
export source_tree="${source_tree:-$OLDPWD}" ctl port1
stop_node() { kill $(cut -d' ' -f1 $1/lock); flock -w 30 $1/lock true; }
wait_for() { eventually eval "{ $1; } >/dev/null 2>&1"; }

stop_all_nodes() {
	for data in *.data; do
		[ ! -e $data/lock ] || flock -n $data/lock true || stop_node $data
	done
}

# TEST: running_nodes 1 timeout=30s,writeback_idle=0
commands_suggested_by_usage_errors_work() {
	mkdir $m1/d $m1/e
	echo 1 >$m1/d/f
	echo 2 >$m1/e/f
	# Each `remedy` runs the text after its first argument in the last error message.
	fails ctl1 get d
	expect_output d/f remedy 'use ' '' 's/^/tallyctl get --keys-only /'

	fails ctl1 del d
	remedy 'use ' '' 's/^/tallyctl del d /' >out
	fails ctl1 del e --prefix
	remedy 'use ' ' to' 's/^/tallyctl del e /' >out
	expect_output '' ls $m1

	fails ctl1 frobnicate
	remedy 'try ' | grep -c '^usage: tallyctl' | output_is 1
	fails tallyfs
	remedy 'see ' '\)' | grep -c '^usage: tallyfs' | output_is 1

	mkdir -p src/.git
	fails ctl1 publish src --to t --exclude .git/
	remedy 'write ' '' 's/^/tallyctl publish src --to t /' >out
	expect_output '' ls -A $m1/t
}

# The second half makes three publishes that await confirmation. The suggestions confirm a and b,
# and undo c.
# TEST: running_nodes 1 timeout=30s,writeback_idle=0
commands_suggested_by_undo_and_publish_work() {
	echo 1 >$m1/f
	echo 2 >$m1/f
	second=$(sed -n 's/^revision: //p' $m1/@status)
	echo 3 >$m1/f
	# The error suggests, in backticks, a command that shows the later change.
	fails ctl1 undo $second
	remedy '`' | grep -cx +3 | output_is 1
	fails ctl1 undo 0s
	remedy 'give ' '' 's/^/tallyctl /; s/a path and/f/' |
		grep -ci 'nothing to change' | output_is 1

	mkdir src
	publish_unconfirmed() { touch src/$1; ctl1 publish src --to t --confirm 1h >said; }
	publish_unconfirmed a
	remedy 'you run: ' >out
	publish_unconfirmed b
	fails ctl1 publish src --to t/x
	remedy 'keep it with `' >out
	publish_unconfirmed c
	undone=$(proposed 'confirm ' '\b')
	fails ctl1 publish src --to t/x
	remedy 'undo it with `' >out
	ls $m1/t | output_is a b
	expect_output 'found 0 leases' ctl1 lease list
	fails ctl1 confirm $undone
	remedy '`' | grep -c 'root deleted t/c rolled back: publish --confirm was cancelled$' |
		output_is 1
}

# The command of on-change fails on the first node, which stops the rollout before the second runs
# it.
# TEST: running_nodes 2 timeout=30s,writeback_idle=0
the_suggested_command_resumes_a_stopped_rollout() {
	trap 'kill -KILL $pids; wait 2>/dev/null' EXIT
	for data in $d1 $d2; do
		$ctl --timeout 30s --endpoints $data on-change / --rolling --ttl 3 --settle 0 -- \
			sh -c 'echo >>runs; test -e fixed && touch succeeded' >>log 2>&1 &
		pids="$pids $!"
	done
	wait_for '[ $(grep -c watching log) = 2 ]'
	mkdir $m1/d
	wait_for 'grep "resume with" log >said'
	expect_output 1 wc -l <runs
	touch fixed
	remedy 'resume with `' >out
	eventually test -e succeeded
}

# TEST: running_nodes 1 timeout=30s,writeback_idle=0
commands_suggested_for_private_and_hidden_files_work() {
	# Only its parent keeps v private, so adopt suggests a chmod.
	chmod 755 .
	mkdir -m 700 vault
	mkdir vault/v
	echo 1 >vault/v/f
	fails ctl1 adopt vault/v --name v
	remedy 'run: '
	ctl1 adopt vault/v --name v --private >out
	expect_output 750 stat -c %a $m1/v

	# A mount hides a local file, so the daemon suggests how to import it.
	mkdir m
	echo hidden >m/f
	tallyfs a.data m 2>said
	umount m
	flock a.data/lock true
	mv m away
	mkdir m
	tallyfs a.data m
	at=a.data
	remedy 'and use ' '' 's|DIR|away|' >out
	expect_output hidden cat m/f
}

# The daemon stops, but its keeper still holds the mount.
# TEST: stopped_nodes 1 timeout=30s,writeback_idle=0
the_command_suggested_by_doctor_unmounts_a_kept_mount() {
	mkdir m
	tallyfs a.data m -o keep_mount=60s
	stop_node a.data
	at=$PWD/a.data
	fails tallyctl doctor
	remedy 'unmount with `'
	eventually test ! -e a.data/keeper
	expect_output '' ls m
}

# TEST: stopped_nodes 1 timeout=30s,writeback_idle=0
commands_suggested_by_startup_errors_work() {
	unset SUDO_UID
	chmod 755 .
	# Everybody can write the parent of the data. After the remedy, there is no warning.
	mkdir -m 777 open
	tallyfs open/d -o nomount 2>said
	stop_node open/d
	remedy 'run ' ' on it' "s|\$| $(proposed 'can write ' ,)|"
	tallyfs open/d -o nomount
	stop_node open/d

	# Everybody can read the key.
	seq 20 >key
	fails tallyfs a.data -o nomount,secret=key
	remedy '\(' '\)' 's/$/ key/'
	tallyfs a.data -o nomount,secret=key
	stop_node a.data

	# The arguments are swapped.
	mkdir m
	fails tallyfs m a.data
	remedy 'write: ' '' 's/DATA MOUNTPOINT/a.data m/'
	echo to-be-damaged >m/victim
	echo kept >m/f
	stop_node a.data

	# The data directory is named like a command of tallyctl.
	fails tallyfs init m
	remedy 'write ' '' 's/.*/tallyfs & m/'
	stop_node init

	# The store is damaged.
	sed -i s/to-be-damaged/it-is-damaged/ a.data/store/data.mdb
	fails tallyfs a.data m
	remedy 'alone, `' >out 2>&1
	expect_output 1 grep -c 'lost: .*victim' out
	tallyfs a.data m
	expect_output kept cat m/f
}

# TEST: stopped_nodes 1 timeout=30s,writeback_idle=0
the_suggested_member_add_commands_work() {
	a=127.0.0.1:$port1 b=127.0.0.1:$port2 at=a.data
	start_a() { tallyfs a.data a -o name=a,cluster=a=$a,timeout=30s,secret=key; }
	start_b() { tallyfs b.data -f -o nomount,name=b,cluster=a=$a/b=$b,secret=key >log 2>&1 & }
	mkdir a b
	(umask 077; echo what all of us know >key)
	start_a
	echo 1 >a/f
	# The log of b says how to add it.
	start_b
	wait_for 'grep "not a member" log >said'
	remedy 'waits for ' >out
	wait_for 'tallyctl member list | grep " b .*voter"'

	# recover says how to add the other machines again.
	stop_node a.data
	stop_node b.data
	$ctl recover a.data >said 2>&1
	start_a
	rm -r b.data
	remedy 'machine with: ' '' "s/NAME HOST:PORT/b $b/" >out
	start_b
	wait_for 'tallyctl member list | grep " b .*voter"'
	expect_output 1 cat a/f
}

# The test runs in a mount namespace with its own /etc/fstab and a small disk.
# TEST: stopped_nodes 1 timeout=30s,writeback_idle=0
commands_suggested_by_doctor_for_mounts_disks_and_ports_work() {
	mkdir etc disk
	cp /etc/passwd /etc/group etc
	unshare -m sh -e <<-'END'
		. "$source_tree/tests/lib/script.sh"
		. "$source_tree/tests/cluster/ctl/test_remedies.sh"
		field() { sed -n "s/^$1: //p" disk/m/@status; }
		mount --bind etc /etc
		mount -t tmpfs -o size=48m disk disk
		mkdir disk/m
		at=$PWD/disk/data options=name=a,cluster=a=127.0.0.1:$port1,secret=$PWD/key
		(umask 077; echo what all of us know >key)
		echo "$at $PWD/disk/m tallyfs $options" >/etc/fstab
		tallyfs $at -o nomount,$options
		stop_node $at

		# A file was written to the bare mount point. The remedy prevents that.
		touch disk/m/local
		fails tallyctl doctor
		rm disk/m/local
		remedy 'unmounts it\); `'
		fails touch disk/m/local

		# The disk is nearly full. The remedy frees the old versions.
		tallyfs $at disk/m -o timeout=30s,secret=key
		for i in 1 2 3; do head -c 1M /dev/urandom >disk/m/f; done
		wait_for '[ $(field used_bytes) -gt 3000000 ]'
		wait_for '! tallyctl doctor >said && grep "^fault  *disks" said'
		remedy 'old history with `' '' s/REV/$(field revision)/ >out
		wait_for '[ $(field used_bytes) -lt 2000000 ]'
		stop_node $at

		# Another daemon has the port, and the disk is read-only.
		tallyfs b.data -o nomount,name=b,cluster=b=127.0.0.1:$port1,secret=key
		mount -o remount,ro disk
		fails tallyctl doctor
		remedy '-> `(?=.*has the port)' |
			grep -c ":$port1 .*pid=$(cut -d' ' -f1 b.data/lock)," | output_is 1
		remedy 'disk errors in `' >out
	END
}

# paste_in DIRECTORY BEFORE: like `remedy`, but in that directory, and without choosing a node.
paste_in() {
	text=$(proposed "$2")
	env -C "$1" PATH="${ctl%/*}:$PATH" sh -c "$text"
}

# A second cluster has a data directory whose name needs quoting. Its suggestions are pasted in $m1,
# and must act on the second cluster, and leave $m1/f alone.
# TEST: running_nodes 1 timeout=30s,writeback_idle=0
suggested_commands_reach_their_own_cluster_from_another_mount() {
	mkdir m src
	tallyfs "it's data" m
	trap 'umount m; flock it*/lock true' EXIT
	other() { $ctl --endpoints "it's data" "$@"; }
	other put f 1 >out
	other put f 2 >out
	for value in a b c; do ctl1 put f $value >out; done

	fails other undo
	expect_output 2 cat m/f
	sed -i 's/tallyctl undo/& --verbose/' said
	paste_in $m1 'run: ' >out
	expect_output 1 cat m/f
	mv out said
	paste_in $m1 'to undo this: ' >out
	expect_output 2 cat m/f

	touch src/a
	other publish src --to t --confirm 1h >said
	paste_in $m1 'you run: ' >out
	touch src/b
	other publish src --to t --confirm 1h >out
	fails other publish src --to t/x
	paste_in $m1 'undo it with `' >out
	expect_output a ls m/t
	expect_output c cat $m1/f
}

# The copy's path is full of characters that the shell treats specially.
# TEST: running_nodes 2 timeout=30s,writeback_idle=0
commands_suggested_by_adopt_work_for_any_path() {
	chmod 755 .
	copy="$PWD/it's; a \$dir*"
	mkdir "$copy"
	echo 1 >"$copy/f"
	export TALLYCTL_STATE=$PWD/state1
	ctl1 adopt "$copy" >said
	echo 2 >"$copy/f"
	paste_in / 'and run: ' >out 2>&1
	expect_output 2 cat "$m2$copy/f"

	(TALLYCTL_STATE=$PWD/state2 && ctl2 adopt "$copy") >out 2>&1
	ctl1 adopt "$copy" --exclude cache >said 2>&1
	export TALLYCTL_STATE=$PWD/state2
	paste_in / 'other machines run: ' >out 2>&1
	expect_output 'exclude = cache' grep -h ^exclude state2/copies/*.conf
}

# The command of on-change fails after the typo. With one change in app, doctor suggests its undo,
# which spares "other". With two, it must suggest none.
# TEST: running_nodes 1 timeout=30s,writeback_idle=0
doctor_names_a_revision_only_if_no_other_can_be_the_cause() {
	ctl1 put app/f good >out
	$ctl --endpoints $d1 on-change app --settle 0 -- grep good $m1/app/f >log 2>&1 &
	trap 'kill $!; wait' EXIT
	wait_for 'ctl1 status | grep "^app.* ok"'
	ctl1 put app/f typo >out
	ctl1 put other kept >out
	wait_for 'ctl1 doctor >said; grep "failed at" said'
	paste_in / 'all machines: `' >out
	expect_output goodkept cat $m1/app/f $m1/other

	wait_for 'ctl1 status | grep "^app.* ok"'
	ctl1 put app/f typo >out
	innocent=$(ctl1 put app/g innocent)
	wait_for 'ctl1 doctor >said; grep "failed at $innocent" said'
	mv said advice
	fails grep 'tallyctl undo' advice
}

# `backup status` must not write a backup named status. The list shows the finished snapshots of the
# configured nodes.
# TEST: running_nodes 1 timeout=30s,writeback_idle=0
backup_lists_nightly_files_and_refuses_other_subcommands() {
	for word in status ls restore verify; do
		expect_failure 2 "write ./$word" ctl1 backup $word
		test ! -e $word
	done
	mkdir -p etc/tallyfs 'old [1]'
	printf '%s\n' DATA=/stopped "SNAPSHOTS='$PWD/old [1]'" >etc/tallyfs/a.conf
	file="$PWD/old [1]/a-2020-01-02T030000Z.snap"
	echo x | tee "$file" >"$file.tmp"
	touch -d 2020-01-02T03:00Z "$file"
	unshare -m sh -c 'mount --bind etc /etc && $ctl backup list' |
		output_is "2020-01-02T03:00:00Z 2 $file"
}
