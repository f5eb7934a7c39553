# shellcheck shell=sh
# The shell tests and scripts of test_planted.c.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
# - 4711 is the uid of an ordinary user.

unset SUDO_UID
chmod 755 .
tallyfs() { ${ctl%ctl}fs "$@"; }
chown_4711() { chown -h 4711 "$@"; }
stop_node() { kill $(cut -d' ' -f1 $1/lock); flock $1/lock true; }
# try_node DATA [,OPTIONS]: starts a daemon, and stops it again.
try_node() { tallyfs $1 -o nomount$2; stop_node $1; }

# The user's links must not have damaged the file "victim". A world-writable DATA is tightened, and
# a user's is accepted under sudo.
assert_safe_directories_are_accepted() {
	expect_output kept cat victim
	try_node tmp/own
	mkdir -m 1777 disk
	try_node disk
	expect_output 1755 stat -c %a disk
	export SUDO_UID=4711
	try_node home/d
}

save_a_snapshot() {
	mkdir from
	tallyfs from -o nomount
	$ctl --endpoints from snapshot save snap >/dev/null
	stop_node from
}

create_directories_and_symlinks_of_user_4711() {
	echo kept >victim
	mkdir -m 1777 tmp tmp/open
	mkdir -m 777 all
	mkdir tmp/a home real
	ln -s $PWD/victim tmp/a/lock
	ln -s $PWD/victim tmp/open/lock
	ln -s ../real tmp/l
	ln -s home via
	chown_4711 tmp/a tmp/l tmp/open/lock home
}

# TEST: cluster_new 1
doctor_and_leave_ignore_a_users_directory_named_like_a_host() {
	# The user imitates the data directory of a running mirror.
	fake=127.0.0.1:1
	mkdir $fake
	touch $fake/mirror
	chown_4711 $fake
	sh -c 'exec 7>$0/lock; flock 7; echo $$ >&7; exec sleep 60' $fake >&- 2>&- &
	eventually test -s $fake/lock
	$ctl --timeout 1s --endpoints $fake doctor 2>&1 | grep -c $PWD | output_is 0
	$ctl --timeout 1s --endpoints $fake leave 2>&1 | grep -c 'has left' | output_is 0
	kill $! # This fails if leave has killed the process.
}

# A remount keeps the options of the running daemon, which it finds through DATA/lock. The mount
# must stay nosuid.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
remount_ignores_the_options_of_a_users_fake_daemon() {
	# The fake is a shell whose command line reads "./tallyfs d m -o allow_suid".
	mkdir u
	chown_4711 u
	ln -s /bin/sh u/tallyfs
	echo 'echo $$ >lock; kill -STOP $$' >u/d
	(cd u; exec ./tallyfs d m -o allow_suid) &
	eventually test -s u/lock
	tallyfs u $m1 -o remount 2>/dev/null || :
	kill -9 $!
	findmnt -no OPTIONS $m1 | grep -q nosuid
}

# TEST: cluster_new 1
remount_warns_if_it_does_not_trust_the_running_options() {
	# The group can write the parent of the data directory.
	mkdir -m 775 open
	mkdir m
	tallyfs open/d m -o allow_suid >/dev/null 2>&1
	tallyfs open/d m -o remount,ro >warning 2>&1 || :
	stop_node open/d
	expect_output 1 grep -c allow_suid warning
}

# At boot the daemon starts without sudo, and then refuses a DATA of that user.
# TEST: cluster_new 1
init_under_sudo_makes_root_the_owner_of_the_data_directory() {
	mkdir d e
	chown_4711 d e
	export SUDO_UID=4711
	unshare -n sh -c "ip link set lo up
		$ctl init m --no-service --timeout 30s --address 127.0.0.1 \
			--config etc --data d" >out
	stop_node d
	expect_output 0 stat -c %u d
	# A daemon that is started by hand only warns.
	try_node e 2>&1 | grep -c 'at boot' | output_is 1
}

tallyctl_does_not_follow_a_users_symlink_that_vanishes_in_a_race() {
	mkdir -m 1777 tmp
	echo kept >$m1/f
	ln -s $m1 tmp/vanishing
	chown_4711 tmp/vanishing
	# The library removes the link while tallyctl examines it.
	export ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0
	LD_PRELOAD=${ctl%/*}/tests/cluster/exchange_after_stat.so \
		ctl1 put $PWD/tmp/vanishing/f lost >/dev/null 2>&1 || :
	expect_output kept cat $m1/f
}

# The service keeps the two newest snapshots. The user's files, dated 9999, must not push out
# root's.
snapshot_rotation_does_not_count_another_users_files() {
	sed "s|@PREFIX@/bin/tallyctl|$ctl --timeout 30s|" $service >service
	mkdir -m 1777 snapshots
	cd snapshots
	touch n-2001-01-01T000000Z.snap n-2002-01-01T000000Z.snap n-9999-01-01T000000Z.snap
	mkdir n-9999-01-01T000000Z.snap.tmp
	chown_4711 n-9999*
	KEEP=2 DATA=$d1 SNAPSHOTS=$PWD sh ../service snapshot n >/dev/null
	# The two that stay are the new snapshot and that of 2002.
	expect_output n-2002-01-01T000000Z.snap ls n-200*
}
