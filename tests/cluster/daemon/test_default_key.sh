# shellcheck shell=sh
# Tests the key file that a member uses without secret=. Root's nodes get a /var/lib of their own.

tallyctl() { $ctl "$@"; }

# as_user UID COMMAND... runs a command as that user, whose home directory is ./homeUID.
as_user() {
	_uid=$1
	shift
	setpriv --reuid "$_uid" --regid "$_uid" --clear-groups env HOME="$PWD/home$_uid" "$@"
}

# as_root COMMAND... runs a command that sees ./lib as /var/lib.
as_root() { unshare -m sh -c 'mount --bind lib /var/lib && exec "$@"' sh "$@"; }

# Makes those directories, and a copy of the daemon that every user can run.
prepare() {
	chmod 755 .
	cp "${ctl%ctl}fs" tallyfs
	mkdir lib home1001 home1002
	chown 1001 home1001
	chown 1002 home1002
	members=a=127.0.0.1:$RAFT_PORT_a/b=127.0.0.1:$RAFT_PORT_b/c=127.0.0.1:$RAFT_PORT_c
	pids=
	trap stop_nodes EXIT
}

# start NAME DATA WRAPPER... starts a member without secret=, and does not wait for it.
start() {
	_name=$1 _data=$2
	shift 2
	"$@" ./tallyfs "$_data" -f -o "nomount,name=$_name,cluster=$members" >"$_name.log" 2>&1 &
	pids="$pids $!"
}

stop_nodes() {
	for _lock in ./*/lock home*/*.data/lock; do
		[ ! -e "$_lock" ] || flock -n "$_lock" true || kill "$(cut -d' ' -f1 "$_lock")"
		[ ! -e "$_lock" ] || flock -w 60 "$_lock" true
	done
	for _pid in $pids; do wait "$_pid"; done
	pids=
}

succeeds() { "$@" >/dev/null 2>&1; }
reports() { tallyctl --endpoints "$1" status --raw 2>&1 | grep -qF "$2"; }

# refused WORDS WRAPPER...: the start of a member must fail with these words.
refused() {
	_message=$1
	shift
	expect_failure 1 "$_message" "$@" ./tallyfs home1001/a.data -f \
		-o "nomount,name=a,cluster=$members"
}

# TEST: empty_machines 3
members_that_start_together_create_one_key() {
	prepare
	for name in a b c; do start $name home1001/$name.data as_user 1001; done
	eventually succeeds tallyctl --endpoints home1001/a.data put f text
	for name in b c; do
		eventually succeeds tallyctl --endpoints home1001/$name.data get f
	done
	expect_output '600 1001 1' stat -c '%a %u %h' home1001/.tallyfs.key
	find home1001 -maxdepth 1 -name '.*' | output_is home1001/.tallyfs.key
}

# TEST: empty_machines 3
another_users_member_is_refused_and_both_sides_name_their_file() {
	prepare
	start a a.data as_root env HOME="$PWD/home1001"
	start b b.data as_root env -u HOME
	start c home1001/c.data as_user 1001
	eventually succeeds tallyctl --endpoints a.data put f text
	expect_output '600 0' stat -c '%a %u' lib/tallyfs.key
	eventually reports home1001/c.data "from this node's in $PWD/home1001/.tallyfs.key"
	eventually grep -q 'refused a node that lacks the key in /var/lib/tallyfs.key' a.log
	expect_output 1 grep -c 'refused a node' a.log
	! succeeds tallyctl --endpoints home1001/c.data --timeout 1s get f || wrong "c has read f"
}

# The second start has no cluster=, so only DATA says that the node listens.
# TEST: empty_machines 3
a_restarted_member_keeps_the_key_and_issues_tokens() {
	prepare
	as_root ./tallyfs a.data -o "nomount,name=a,cluster=a=127.0.0.1:$RAFT_PORT_a"
	key=$(cat lib/tallyfs.key)
	stop_nodes
	as_root ./tallyfs a.data -o nomount
	expect_output "$key" cat lib/tallyfs.key
	tallyctl --endpoints a.data token 2>&1 | grep -c 'tallyctl join' | output_is 1
}

# TEST: empty_machines 3
the_home_directory_can_be_the_data_directory() {
	prepare
	as_user 1001 ./tallyfs home1001 -o "nomount,name=a,cluster=a=127.0.0.1:$RAFT_PORT_a"
	eventually succeeds tallyctl --endpoints ./home1001 put f text
}

# TEST: empty_machines 3
no_key_is_created_unless_a_member_needs_it() {
	prepare
	(umask 077; echo what all of us know >key)
	as_root ./tallyfs a.data -o nomount
	as_root ./tallyfs b.data -o "nomount,name=b,cluster=b=127.0.0.1:$RAFT_PORT_b,secret=key"
	as_root ./tallyfs c.data --check -o "nomount,name=c,cluster=$members"
	expect_output '' ls -A lib
}

# TEST: empty_machines 3
a_member_without_a_usable_home_does_not_start() {
	prepare
	refused 'set HOME to an absolute path' as_user 1001 env -u HOME
	refused 'set HOME to an absolute path' as_user 1001 env HOME=home1001
	refused "cannot create the key file $PWD/home1002/.tallyfs.key: Permission denied" \
		as_user 1001 env HOME="$PWD/home1002"
	refused "cannot create the key file $PWD/none/.tallyfs.key: No such file" \
		as_user 1001 env HOME="$PWD/none"
}

# TEST: empty_machines 3
a_key_file_that_others_could_know_is_refused_and_kept() {
	prepare
	file=$PWD/home1001/.tallyfs.key
	echo what all of us know >"$file"
	chmod 644 "$file"
	chown 1001 "$file"
	refused "$file: its mode must be 0600" as_user 1001
	chmod 600 "$file"
	chown 1002 "$file"
	refused "$file belongs to another user" as_user 1001
	expect_output 'what all of us know' cat "$file"

	# The file is in order, but another user has chosen it.
	chown 1001 "$file"
	mv "$file" home1001/known
	ln -s known "$file"
	chown -h 1002 "$file"
	refused "$file belongs to another user" as_user 1001

	mv home1001/known lib/tallyfs.key
	refused '/var/lib/tallyfs.key belongs to another user' as_root
}
