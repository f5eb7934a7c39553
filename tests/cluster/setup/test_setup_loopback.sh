# shellcheck shell=sh
# Tests init, join, leave and backup on loopback, without namespaces or systemd. The machines a and
# b are directories, each with the mount point "shared", the data directory "data", and the
# configuration in "conf".
#
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
chmod 755 .
mkdir a b

stop_nodes() {
	for lock in */data*/lock; do
		[ ! -e $lock ] || flock -n $lock true || kill $(cut -d' ' -f1 $lock)
		[ ! -e $lock ] || flock $lock true
	done
}
release_mount_points() { chattr -i a/shared b/shared 2>/dev/null || :; }
trap 'stop_nodes; release_mount_points' EXIT

# on MACHINE ARGUMENT...: runs tallyctl there.
on() {
	machine=$PWD/$1
	shift
	TALLYCTL_STATE=$machine/state $ctl --timeout 30s --endpoints $machine/data "$@"
}

# set_up MACHINE ARGUMENT...: runs tallyctl init or join with the machine's paths and ports.
set_up() {
	name=$1
	shift
	$ctl --timeout 30s "$@" $PWD/$name/shared --name $name --no-service \
		--data $name/data --config $name/conf \
		--address 127.0.0.1:$(printenv RAFT_PORT_$name) \
		-o timeout=30s,client=127.0.0.1:$(printenv CLIENT_PORT_$name)
}

# Prints the token of the join command that init has printed into "said".
printed_token() { sed -n 's/^tallyctl join - <<< //p' said; }
# A node may learn of a new membership only after the command that changed it has returned.
members_are() { [ "$(on a member list | cut -d' ' -f2,4 | sort | xargs)" = "$1" ]; }

# TEST: empty_machines 2
init_join_and_adopt_share_a_file_between_two_machines() {
	quietly set_up a init
	quietly set_up b join $(printed_token)
	eventually members_are 'a voter b voter'
	echo one >a/app.conf
	quietly on a adopt a/app.conf --name app.conf
	quietly on b adopt b/app.conf --name app.conf --local --test "! grep bad $PWD/b/app.conf"
	expect_file b/app.conf one
	echo two >a/app.conf
	quietly on a publish a/app.conf
	quietly on b pull b/app.conf
	expect_file b/app.conf two
	# Neither a file that fails the test nor one that would replace an edit is installed.
	echo bad >a/shared/app.conf
	expect_failure 1 'test failed' on b pull b/app.conf
	expect_file b/app.conf two
	echo mine >b/app.conf
	echo three >a/shared/app.conf
	expect_failure 1 conflict on b pull b/app.conf
	expect_file b/app.conf mine
}

# TEST: empty_machines 2
init_and_join_read_what_was_pasted_and_refuse_what_is_ambiguous() {
	expect_failure 2 'election=1000 needs a unit' set_up a init -o election=1000
	quietly set_up a init -o 'Quota = 1g, retain=3000'
	expect_said '3000 revisions'
	printf '\357\273\277# the token\r\n\r\n "%s" # of a\r\n' "$(printed_token)" >token
	quietly set_up b join - <token
	eventually members_are 'a voter b voter'
	expect_failure 2 'letters, digits' on a member add 'r&d' 127.0.0.1:1
	echo 'export OPTIONS=ro' >>a/conf/shared.conf
	expect_failure 1 'shared.conf: line' set_up a init -o lock_ttl=20s
}

# A failed init must leave the directory as it was. A successful one imports f, and keeps the
# original in shared.local.
# TEST: empty_machines 2
init_imports_the_files_in_the_mount_point_unless_it_fails() {
	mkdir a/shared
	echo one >a/shared/f
	# The daemon can't start, because its Raft port is given twice.
	expect_failure 1 '' set_up a init -o metrics=127.0.0.1:$RAFT_PORT_a
	expect_output shared ls a
	expect_file a/shared/f one
	quietly set_up a init
	mountpoint -q a/shared
	expect_file a/shared/f one
	expect_file a/shared.local/f one
}

# TEST: empty_machines 2
init_gives_each_cluster_its_own_private_key() {
	quietly set_up a init
	quietly set_up b init
	expect_output 600 stat -c %a a/conf/shared.key
	expect_failure 1 differ cmp a/conf/shared.key b/conf/shared.key
}

# Otherwise two clusters with the same key and different files could exist.
# TEST: empty_machines 2
init_founds_no_second_cluster_after_the_data_is_lost() {
	quietly set_up a init
	stop_nodes
	rm -r a/data
	expect_failure 1 'has lost its data' set_up a init
}

# init may be repeated, but its own configuration would not take effect, so it must refuse a new
# option.
# TEST: empty_machines 2
options_of_a_node_in_fstab_are_not_changed_elsewhere() {
	quietly set_up a init
	echo "$PWD/a/data $PWD/a/shared tallyfs _netdev 0 0" >fstab
	export LIBMOUNT_FSTAB=$PWD/fstab
	quietly set_up a init
	expect_failure 1 'mounted from /etc/fstab' set_up a init -o history=off
	expect_failure 1 '' grep history= a/conf/shared.conf
}

# The kernel caches a name on a serial mount for ten seconds.
# TEST: empty_machines 2
a_new_consistency_keeps_the_mount_and_is_in_effect_when_init_returns() {
	quietly set_up a init -o keep_mount=60s,consistency=serial
	exec 3>a/shared/lock
	flock 3
	echo text >a/shared/f
	sync a/shared/f # The kernel caches no name of a held save.
	began=$(date +%s)
	stat a/shared/f >/dev/null
	quietly set_up a init -o consistency=linearizable 3>&-
	expect_failure 1 '' grep 'new mount' said
	[ $(($(date +%s) - began)) -ge 9 ] || wrong "init did not wait for the cached name"
	sync /dev/fd/3
	expect_failure 1 '' flock -n a/shared/lock true
}

# TEST: empty_machines 2
an_option_that_needs_a_new_mount_says_so_and_asks() {
	quietly set_up a init -o keep_mount=60s
	echo n | script -qec "$ctl init $PWD/a/shared --no-service --config a/conf -o inotify" \
		/dev/null >said || :
	expect_said 'changing inotify needs a new mount'
	expect_said 'Replace the mount?'
	expect_failure 1 '' grep inotify a/conf/shared.conf
	quietly set_up a init -o noexec
	expect_said 'changing a mount flag needs a new mount'
}

# TEST: empty_machines 2
join_takes_the_options_of_the_cluster_and_keeps_local_files() {
	mkdir b/shared
	echo mine >b/shared/f
	quietly set_up a init -o retain=3d
	echo theirs >a/shared/f
	quietly set_up b join $(printed_token)
	grep -q retain=3d b/conf/shared.conf
	expect_file b/shared/f theirs
	expect_file b/shared.local/f mine
}

# TEST: empty_machines 2
failed_join_leaves_no_member_and_no_key() {
	quietly set_up a init
	# The daemon can't start, because the first machine uses this port.
	expect_failure 1 '' set_up b join $(printed_token) -o metrics=127.0.0.1:$RAFT_PORT_a
	eventually members_are 'a voter'
	expect_output '' ls b
}

# TEST: empty_machines 2
leave_removes_the_member_and_its_key_and_keeps_its_data() {
	quietly set_up a init
	quietly set_up b join $(printed_token)
	quietly on b leave
	expect_output '' ls b/conf
	expect_output '' ls b/shared
	quietly ls b/data.old.*/node
	# The remaining member has a majority on its own.
	eventually members_are 'a voter'
	echo one >a/shared/f
}

# TEST: empty_machines 2
leave_of_the_only_member_keeps_the_key_with_the_data() {
	quietly set_up a init
	cp a/conf/shared.key key
	quietly on a leave
	cmp key a/data.old.*/shared.key
}

# The machine a, which has a node, refuses the backup. The empty machine b restores it.
# TEST: empty_machines 2
init_from_a_backup_restores_files_and_options_under_a_new_key() {
	quietly set_up a init -o retain=3d
	head -c 5M /dev/urandom | tee expected >a/shared/large # A download of several pages.
	quietly on a backup saved
	expect_output 600 stat -c %a saved
	expect_failure 1 'already set up' set_up a init --from saved
	quietly set_up b init --from saved
	expect_said 'new key.*mirror must join again'
	cmp expected b/shared/large
	expect_failure 1 differ cmp a/conf/shared.key b/conf/shared.key
	grep -q retain=3d b/conf/shared.conf
}

# TEST: empty_machines 2
backup_has_no_key_and_a_restore_keeps_one_only_on_request() {
	quietly set_up a init
	on a backup - >saved 2>said
	expect_failure 1 '' grep -qFf a/conf/shared.key saved
	expect_failure $USAGE_ERROR 'needs --from' set_up b init --keep-key a/conf/shared.key
	(umask 077; echo short >short)
	expect_failure 1 'too short' set_up b init --from saved --keep-key short
	expect_output '' ls b
	quietly set_up b init --from saved --keep-key a/conf/shared.key
	cmp a/conf/shared.key b/conf/shared.key
}

# A backup contains all files, and all mirrors could read it there.
# TEST: empty_machines 2
backup_refuses_a_destination_in_the_mount() {
	quietly set_up a init
	expect_failure 1 "all files" on a backup a/shared/saved
	expect_output '' ls a/shared
}

# The arguments of sudo or ssh are visible to all users, so the token must not be among them.
# TEST: empty_machines 2
printed_join_command_has_the_token_on_standard_input() {
	quietly set_up a init
	line=$(tail -n 1 said)
	expect_output 'join -' bash -c "tallyctl() { cat >input; echo \$*; }; $line"
	quietly set_up b join - <input
	eventually members_are 'a voter b voter'
}

# The directory "checkout" belongs to the user 4711, and "cron.d" in the mount to root.
# TEST: empty_machines 2
publish_of_a_users_checkout_gives_that_user_no_file() {
	umask 022
	quietly set_up a init
	mkdir a/shared/cron.d checkout
	touch a/shared/cron.d/job a/shared/cron.d/web checkout/job checkout/web checkout/new
	chown 33:34 a/shared/cron.d/web
	chown -R 4711:4711 checkout
	chmod 6755 checkout/new
	# The kernel caches a directory's attributes until it is opened (docs/semantics.md).
	files() { (cd a/shared/cron.d && stat -c %u:%g:%a - job web new <.); }
	quietly on a publish checkout --to /cron.d
	expect_words '0:0:755 0:0:644 33:34:644 0:0:755' files
	quietly on a publish checkout --to /cron.d --chown :5
	expect_words '0:5:755 0:5:644 33:5:644 0:5:755' files
	# One file can't keep two owners.
	ln -f checkout/web checkout/job
	quietly on a publish checkout --to /cron.d
	expect_words '0:5:755 0:0:644 0:0:644 0:5:755' files
	chown 0 checkout
	quietly on a publish checkout --to /cron.d
	expect_words '0:4711:755 4711:4711:644 4711:4711:644 4711:4711:6755' files
}

# expect_guarded DIR: a write fails, if the file system of this test has the immutable attribute.
expect_guarded() {
	mkdir -p probe
	if chattr +i probe 2>/dev/null && chattr -i probe; then
		expect_failure 1 'not permitted' touch $1/hidden
	else
		rmdir $1 && mkdir $1
	fi
}

# TEST: empty_machines 2
bare_mount_point_refuses_writes_until_the_machine_leaves() {
	mkdir b/shared
	quietly set_up a init
	token=$(printed_token)
	expect_failure 1 '' set_up b join $token -o metrics=127.0.0.1:$RAFT_PORT_a
	rmdir b/shared
	quietly set_up b join $token
	quietly on b leave
	rmdir b/shared
	stop_nodes
	expect_guarded a/shared
	# A machine that an earlier release has set up gets the guard with its next start.
	release_mount_points
	quietly set_up a init
	stop_nodes
	expect_guarded a/shared
	quietly on a leave
	rmdir a/shared
}

# TEST: empty_machines 2
setting_an_option_succeeds_without_a_quorum() {
	quietly set_up a init
	quietly set_up b join $(printed_token)
	eventually members_are 'a voter b voter'
	echo on >b/shared/flag
	sync b/shared/flag # A held save needs a quorum to be published.
	kill $(cut -d' ' -f1 a/data/lock)
	flock a/data/lock true
	for words in 'now uses' 'already uses'; do
		quietly $ctl --timeout 3s join --no-service --data b/data --config b/conf \
			-o degraded=serial
		expect_said "$words .* no quorum"
	done
	expect_file b/shared/flag on
	# The same holds if the command has to start the node.
	kill $(cut -d' ' -f1 b/data/lock)
	flock b/data/lock true
	quietly $ctl --timeout 3s join --no-service --data b/data --config b/conf -o noexec
	expect_said 'now uses .* no quorum'
	expect_file b/shared/flag on
}
