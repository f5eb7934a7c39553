# shellcheck shell=sh
# Tests owners by name, on machines whose accounts have different numbers. Each machine is a mount
# namespace with its own /etc. The members are a, b and c, and d is a mirror. OWNERS_SEED and
# OWNERS_STEPS vary the random test.

at() {
	holder=$(cat holder.$1)
	shift
	nsenter -t $holder -m env -C "$PWD" "$@"
}

as() {
	where=$1 who=$2
	shift 2
	at $where setpriv --reuid $who --regid $who --init-groups "$@"
}

ctl_at() {
	where=$1
	shift
	at $where $ctl --timeout 30s --endpoints $PWD/data.$where "$@"
}

# accounts MACHINE NAME=ID...: replaces the accounts. Each user has a group of that name and ID.
accounts() {
	where=$1
	shift
	printf '%s\n' root=0 "$@" >list.$where
	at $where sh -ec "sed 's/=\(.*\)/:x:\1:/' list.$where >/etc/group+
		mv /etc/group+ /etc/group
		sed 's/=\(.*\)/:x:\1:\1:::/' list.$where >/etc/passwd+; mv /etc/passwd+ /etc/passwd"
}

machine() {
	mkdir etc.$1 $1
	unshare -m sh -ec "mount -t tmpfs etc etc.$1; mkdir etc.$1/upper etc.$1/work
		mount -t overlay -o lowerdir=/etc,upperdir=etc.$1/upper,workdir=etc.$1/work etc /etc
		echo \$\$ >holder.$1; exec sleep 600" >/dev/null 2>&1 &
	eventually test -s holder.$1
	accounts "$@"
}

start() {
	eval "raft=\$RAFT_PORT_$1 client=\$CLIENT_PORT_$1"
	role="secret=$PWD/key,cluster=$members,client=127.0.0.1:$client"
	[ $1 != d ] || role="secret=$PWD/mirror.key,mirror=127.0.0.1:$CLIENT_PORT_a"
	mount="$PWD/$1 -o allow_other"
	[ $1 != "$witness" ] || mount='-o nomount'
	nsenter -t $(cat holder.$1) -m ${ctl%ctl}fs -f $PWD/data.$1 $mount \
		-o name=$1,timeout=30s,$role${2:+,$2} >>log.$1 2>&1 &
	echo $! >daemon.$1
}

serving() {
	for one; do
		eventually at $one test -e $one/@status
		at $one ls $one >/dev/null
	done
}

stop() {
	for one; do kill $(cat daemon.$one); done
	for one; do
		wait $(cat daemon.$one)
		rm daemon.$one
	done
}

# ann and bob have swapped numbers on b. On c and d, another user has ann's first number.
four_machines() {
	trap 'kill -9 $(cat daemon.* holder.* 2>/dev/null) 2>/dev/null' EXIT
	chmod 755 .
	witness=
	(umask 077 && head -c 32 /dev/urandom | base64 >key)
	members=a=127.0.0.1:$RAFT_PORT_a/b=127.0.0.1:$RAFT_PORT_b/c=127.0.0.1:$RAFT_PORT_c
	machine a ann=1000 bob=1001
	machine b bob=1000 ann=1001
	machine c eve=1000 bob=1002
	machine d dan=1000 ann=1003 bob=1004
}

members_up() {
	for one in a b c; do start $one $1; done
	serving a b c
}

mirror_up() {
	[ -e mirror.key ] || (umask 077 && ctl_at a mirror key site >mirror.key 2>/dev/null)
	start d consistency=linearizable
	serving d
}

goes_by_names() { ctl_at $1 status --raw | grep -qx 'owners: names'; }

# private MACHINE USER FILE: writes the user's name into a file that nobody else may read.
private() { as $1 $2 sh -c "umask 077; echo $2 >$1/$3"; }
refused() { expect_failure 1 'Permission denied' as $1 $2 cat $1/$3; }

# TEST: accounts_machines 4
files_follow_names_on_members_and_mirrors() {
	four_machines
	# a binds its names first, so that ann's cluster ID is the number of her successor there.
	accounts b
	accounts c
	members_up
	mirror_up
	at a chmod 1777 a
	private a ann ann
	accounts b bob=1000 ann=1001
	accounts c eve=1000 bob=1002
	private b bob bob
	for one in a b d; do
		expect_output ann as $one ann cat $one/ann
		expect_output bob:bob at $one stat -c %U:%G $one/bob
		refused $one bob ann
	done
	refused c eve ann
	refused d dan ann
	accounts c eve=1000 bob=1002 dan=1007
	private c dan dan
	expect_output dan as d dan cat d/dan
	accounts a successor=1000 bob=1001
	refused a successor ann
	ctl_at a doctor >said 2>&1 || :
	grep -q 'stand-in.*: ann$' said || wrong "doctor does not list the file: $(cat said)"
}

# TEST: accounts_machines 4
chown_gives_a_renamed_account_its_files_again() {
	four_machines
	accounts b
	accounts c
	members_up
	at a chmod 1777 a
	private a ann ann
	private a bob bob
	accounts a anna=1000 bob=1001
	refused a anna ann
	expect_output 2102001000 at a stat -c %u a/ann
	at a chown -R --from=2102001000 anna a
	expect_output ann as a anna cat a/ann
	refused a anna bob
	accounts b anna=1005
	expect_output ann as b anna cat b/ann
}

# TEST: accounts_machines 4
members_that_disagree_about_numbers_expose_nothing() {
	four_machines
	start a owners=numbers
	start b owners=numbers
	start c
	serving a b c
	at a chmod 1777 a
	private a ann shared
	private c eve eve
	expect_output ann as b bob cat b/shared
	refused c eve shared
	refused a ann eve
	refused b bob eve
}

# The others need a moment to notice that c wants names.
# TEST: accounts_machines 4
a_member_that_starts_with_names_waits_for_the_others_accounts() {
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	private a ann shared
	stop c
	start c
	serving c
	refused c eve shared
	expect_output ann as b bob cat b/shared
}

# eve's first read that finds a quorum comes before the others have noticed that c wants names. c's
# own history has no numbers yet.
# TEST: accounts_machines 4
a_member_that_starts_without_a_quorum_waits_for_them_too() {
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	stop c
	private a ann shared
	kill -STOP $(cat daemon.a daemon.b)
	start c
	eventually at c test -e c/@status
	expect_failure 1 'timed out' as c eve cat c/shared
	as c eve cat c/@status c/@members c/@metrics >/dev/null
	as c eve sh -c 'while [ ! -e finished ]; do cat c/shared; done' >got 2>/dev/null &
	reader=$!
	kill -CONT $(cat daemon.a daemon.b)
	eventually goes_by_names c
	touch finished
	wait $reader || :
	[ ! -s got ] || wrong "eve has read ann's file"
	refused c eve shared
}

# This is the state of a new cluster in which root's first changes have overtaken the start.
# TEST: accounts_machines 4
files_of_root_alone_do_not_wait_for_a_missing_member() {
	four_machines
	members_up owners=numbers
	at a sh -ec 'chmod 1777 a; mkdir a/etc; echo root >a/etc/motd; sync a/etc/motd'
	stop a b c
	start a
	start b
	serving a b
	private a ann ann
	refused b bob ann
	start c
	serving c
	refused c eve ann
	expect_output ann as b ann cat b/ann
}

# A cluster with owners=numbers stores what 0.9.0 stores.
# TEST: accounts_machines 4
old_numbers_are_converted_and_never_come_back() {
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	private a ann ann
	private b bob bob
	private b bob deleted
	old=$(at a sed -n 's/^revision: //p' a/@status)
	at b rm b/deleted
	stop a b c
	members_up
	for one in a b c; do eventually goes_by_names $one; done
	for one in a b; do
		expect_output ann as $one ann cat $one/ann
		expect_output bob as $one bob cat $one/bob
		refused $one ann bob
		refused $one bob ann
		for name in ann bob; do refused $one $name deleted@$old; done
	done
	# Any of the three accounts that had this file's number may have got it as its cluster ID.
	refused c eve deleted@$old
	ctl_at a log a | grep -q 'now go by name' || wrong 'the log lacks the conversion'
	expect_failure 1 'before owners went by name' ctl_at a rollback a/deleted $old
	expect_failure 1 'before owners went by name' ctl_at a undo a/deleted
}

# publish_private MACHINE USER DIRECTORY: publishes DIRECTORY/f, which is like a file of `private`.
publish_private() {
	mkdir -m 755 $3
	at $1 sh -ec "umask 077; echo $2 >$3/f; chown $2:$2 $3/f"
	ctl_at $1 publish $3 --to $3 >/dev/null 2>&1
}

# The publishes wait for the first quorum, and so race with the start of the table.
# TEST: accounts_machines 4
the_first_publishes_of_a_new_cluster_go_by_name() {
	four_machines
	publishers=
	for one in a b; do
		mkdir -m 755 tree.$one
		at $one sh -ec "cd tree.$one; umask 077; echo ann >f; chown ann:ann f"
		head -c 3M /dev/urandom >tree.$one/large
		start $one
		eventually test -S data.$one/ctl
		ctl_at $one publish tree.$one --to $one >>said 2>&1 &
		publishers="$publishers $!"
	done
	for one in $publishers; do wait $one || wrong "a publish has failed: $(cat said)"; done
	serving a b
	for one in a b; do
		for tree in a b; do
			expect_output ann as $one ann cat $one/$tree/f
			refused $one bob $tree/f
		done
	done
}

# A new cluster's first publish can list the tree before root's first changes and the start.
# TEST: accounts_machines 4
a_publish_may_be_older_than_a_start_that_converts_nothing() {
	four_machines
	members_up owners=numbers
	at a mkdir a/tree
	listed=$(at a sed -n 's/^revision: //p' a/@status)
	at a mkdir a/other
	stop a b c
	members_up
	eventually goes_by_names b
	mkdir -m 755 tree
	at b sh -ec 'umask 077; echo bob >tree/f; chown bob:bob tree/f'
	ctl_at b publish tree --to tree --if-unchanged $listed >said 2>&1 || wrong "$(cat said)"
	expect_output bob as a bob cat a/tree/f
	refused a ann tree/f
}

# The cluster starts to go by names while the publish waits for an answer to its question.
# TEST: accounts_machines 4
a_publish_that_has_listed_numbers_uploads_none_as_names() {
	four_machines
	members_up owners=numbers
	publish_private a ann tree
	chown 4711 tree # The publish then keeps the shared owners.
	at a mkdir a/tree/gone
	echo changed >tree/f
	mkfifo answers
	exec 3<>answers
	at b script -qec "$ctl --endpoints $PWD/data.b publish tree --to tree" /dev/null \
		<answers >said &
	publisher=$!
	eventually grep -q 'y/N' said
	stop a
	start a
	serving a
	eventually goes_by_names a
	echo y >&3
	! wait $publisher || wrong "the publish has succeeded: $(cat said)"
	grep -q 'just begun.*try again' said || wrong "it said: $(cat said)"
	expect_output ann as a ann cat a/tree/f
}

# TEST: accounts_machines 4
a_witness_publishes_by_name() {
	four_machines
	witness=b
	for one in a b c; do start $one owners=numbers; done
	serving a c
	publish_private b bob before
	stop a b c
	for one in a b c; do start $one; done
	serving a c
	eventually goes_by_names a
	at a ls a/before >/dev/null
	publish_private b bob after
	for file in before/f after/f; do
		refused a ann $file
		expect_output bob as a bob cat a/$file
	done
}

# A node that has just started has not missed the absent member for long yet.
# TEST: accounts_machines 4
the_conversion_waits_for_a_member_that_stays_down() {
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	private c eve eve
	stop a b c
	start a
	start b
	serving a b
	expect_output 'numbers, until all members are up' at a sed -n 's/^owners: //p' a/@status
	start c
	serving c
	eventually goes_by_names c
	expect_output eve as c eve cat c/eve
	refused a ann eve
}

# Stores ann's, bob's and eve's files as 1000, and holds the conversion back with an unconfirmed
# publish.
members_before_the_switch() {
	members_up owners=numbers
	at a chmod 1777 a
	for writer in 'a ann ann' "b $1 $1" 'c eve eve'; do private $writer; done
	mkdir -m 755 tree && touch tree/file
	ctl_at a publish tree --to tree --confirm 10m >/dev/null 2>&1
	stop a b c
	for one in a b; do start $one; done
	serving a b
	start c # It is not the leader, so its death needs no election.
	serving c
	eventually eval 'ctl_at a status --raw | grep -q "^owners: numbers, until no publish"'
}

# The others still count the member as up when they start to convert.
kill_c_and_switch() {
	kill -9 $(cat daemon.c) && rm daemon.c
	ctl_at a confirm >/dev/null
	eventually eval 'ctl_at a status --raw | grep -q "^owners: names"'
}

# Only the dead member has another name for 1000.
# TEST: accounts_machines 4
files_of_a_member_that_dies_at_the_switch_keep_their_owner() {
	four_machines
	accounts b ann=1000 bob=1001
	members_before_the_switch ann
	kill_c_and_switch
	expect_output ann as a ann timeout 7 cat a/ann
	refused a ann eve
	refused b ann eve
	at c umount -l c
	start c
	serving c
	expect_output eve as c eve cat c/eve
}

# The members wait for the dead one, so the mirror gets the table well before the converted files.
# TEST: accounts_machines 4
a_mirror_translates_only_converted_files() {
	four_machines
	members_before_the_switch bob
	mirror_up
	kill_c_and_switch
	at d cat d/tree/file
	refused d ann bob
	refused d bob ann
	refused d ann eve
	refused d bob eve
	expect_output ann as d ann cat d/ann
	expect_output bob as d bob cat d/bob
}

# ann on a and bob on b are both 1000, so at least one of them gets another cluster ID.
# TEST: accounts_machines 4
descriptors_from_before_the_switch_keep_their_user() {
	four_machines
	members_before_the_switch bob
	for opener in 'a ann' 'b bob'; do
		set -- $opener
		as $1 $2 mkdir -m 700 $1/$2.d
		as $1 $2 sh -c "exec 3>$1/$2.entry@lease@60 && echo up >&3 && exec cat $1/@watch" \
			>events.$2 2>&1 &
		eventually eval "at a touch a/ready && grep -q ready events.$2"
	done
	ctl_at a confirm >/dev/null
	for one in a b; do eventually goes_by_names $one; done
	at a touch a/ann.d/secret a/bob.d/secret a/last
	for user in ann bob; do
		eventually grep -q last events.$user
		expect_output $user.d/secret eval "grep -o '[a-z.]*/secret' events.$user | uniq"
		at a rm a/$user.entry
		eventually at a test -e a/$user.entry
		expect_output $user:$user at a stat -c %U:%G a/$user.entry
	done
}

# The locks are shared, so they fence no job, but only their user in their directory.
# TEST: accounts_machines 4
a_lock_from_before_the_switch_fences_its_user() {
	four_machines
	members_before_the_switch bob
	stop b
	start b keep_mount=60s
	serving b
	for holder_on in 'a ann' 'b bob'; do
		set -- $holder_on
		as $1 $2 mkdir $1/$2.d
		as $1 $2 sh -c "echo \$\$; exec 9>$1/$2.d/lock; flock -s 9; exec sleep 600" \
			>daemon.$2 2>&1 &
		eventually eval "ctl_at a locks | grep -q $2.d/lock"
	done
	ctl_at a confirm >/dev/null
	for one in a b; do eventually goes_by_names $one; done
	stop b
	start b keep_mount=60s
	serving b
	for lease in $(ctl_at a lease list | sed 1d | cut -c-16); do
		ctl_at a lease revoke $lease >/dev/null
	done
	expect_failure 1 'Input/output error' as a ann mkdir a/ann.d/late
	expect_failure 1 'Input/output error' as b bob mkdir b/bob.d/late
	at b umount -l b
}

# Replaces the cluster by one that has the contents of a backup, and only the member a.
restore_on_a() {
	ctl_at a snapshot save backup >/dev/null 2>&1
	stop "$@"
	for one; do rm -r data.$one; done
	$ctl snapshot restore backup data.a >/dev/null 2>&1
	rm -f backup mirror.key
	members=a=127.0.0.1:$RAFT_PORT_a
	start a
	serving a
}

add_b_and_c() {
	for new in b=127.0.0.1:$RAFT_PORT_b c=127.0.0.1:$RAFT_PORT_c; do
		members=$members/$new
		ctl_at a member add ${new%=*} ${new#*=} >/dev/null 2>&1
		start ${new%=*}
		serving ${new%=*}
	done
}

# TEST: accounts_machines 4
a_restored_cluster_converts_when_its_members_are_back() {
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	for writer in 'a ann ann' 'b bob bob' 'c eve eve'; do private $writer; done
	restore_on_a a b c
	restore_on_a a # This backup has one member, but the files of three.
	add_b_and_c
	for one in a b c; do eventually goes_by_names $one; done
	for file in bob eve; do refused a ann $file; done
	expect_output ann as b ann cat b/ann
	expect_output bob as a bob cat a/bob
	expect_output eve as c eve cat c/eve
}

# TEST: accounts_machines 4
a_recovered_cluster_converts_alone_only_on_request() {
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	private a ann ann
	stop a b c
	$ctl recover --yes data.a >/dev/null 2>&1
	members=a=127.0.0.1:$RAFT_PORT_a
	start a
	serving a
	at a grep -q '^owners: numbers, until .* 3 members again' a/@status ||
		wrong 'it has not waited'
	stop a
	start a owners=names-now
	serving a
	eventually goes_by_names a
	expect_output ann as a ann cat a/ann
}

# The chown waits for the binding of a new name, until the node notices that it has no quorum.
# TEST: accounts_machines 4
a_signal_ends_a_call_that_waits_for_the_map() {
	four_machines
	members_up election=6s
	at a touch a/file
	exec 3</proc/$(cat holder.a)/root$PWD/a/file
	kill -STOP $(cat daemon.b daemon.c)
	accounts a ann=1000 new=1500
	begin=$(date +%s)
	at a python3 -Sc 'import os, signal
signal.signal(signal.SIGALRM, lambda *_: os._exit(0))
signal.setitimer(signal.ITIMER_REAL, 0.1)
os.fchown(3, 1500, -1)
os._exit(1)'
	expect_failure 142 '' at a python3 -Sc 'import os, signal
signal.setitimer(signal.ITIMER_REAL, 0.1)
os.fchown(3, 1500, -1)'
	[ $(($(date +%s) - begin)) -lt 5 ] || wrong 'the calls have ignored their signals'
	kill -CONT $(cat daemon.b daemon.c)
}

has_unsaved() { ctl_at $1 unsaved list | grep -q " $2$"; }

# lose_file DIRECTORY [MACHINE]: user 1000 writes DIRECTORY/f on b or MACHINE, while a removes and
# recreates the directory.
lose_file() {
	at a mkdir -m 1777 a/$1
	at ${2:-b} python3 -Sc 'import os, sys
os.setegid(1000)
os.seteuid(1000)
os.write(os.open(sys.argv[1] + "/f", os.O_WRONLY | os.O_CREAT, 0o600), b"bob\n")
os.seteuid(0)
os.rmdir(sys.argv[2])' ${2:-b}/$1 /proc/$(cat holder.a)/root$PWD/a/$1
	eventually has_unsaved ${2:-b} $1/f
	at a mkdir -m 1777 a/$1
}

# TEST: accounts_machines 4
unsaved_files_return_only_to_their_owner() {
	four_machines
	members_up owners=numbers,writeback_idle=0
	lose_file before
	stop a b c
	start a
	start c
	start b writeback_idle=0
	serving a b c
	eventually goes_by_names b
	lose_file after
	expect_output 2 eval "ctl_at b unsaved list | grep -c ' 1000:1000 '"
	ctl_at b unsaved restore after/f >/dev/null
	expect_output bob as a bob cat a/after/f
	ctl_at b unsaved restore before/f >/dev/null 2>&1 || true
	! as a ann cat a/before/f 2>/dev/null || wrong "ann reads bob's file"
}

# Only one of b and c can keep the number 1000.
# TEST: accounts_machines 4
restore_names_the_conversion_before_a_later_version() {
	four_machines
	members_up owners=numbers,writeback_idle=0
	for one in b c; do
		lose_file on-$one $one
		at a touch a/on-$one/f
	done
	stop a b c
	members_up
	for one in b c; do
		eventually goes_by_names $one
		ctl_at $one unsaved restore on-$one/f >>said 2>&1 || true
	done
	grep -q 'the IDs of its owner' said || wrong "$(cat said)"
}

# draw NAME WORD...: sets the variable to one of the words.
draw() {
	seed=$(((seed * 1103515245 + 12345) % 2147483648))
	eval "$1=\${$((seed / 65536 % ($# - 1) + 2))}"
}

users_of() { sed '1d; s/=.*//' list.$1; }

# Gives a machine two or three of the users, with new numbers.
shuffle_accounts() {
	draw order 'ann bob eve' 'bob eve ann' 'eve ann dan' 'dan bob' 'bob ann' 'ann dan bob'
	draw id 1000 1000 1001
	list=
	for name in $order; do list="$list $name=$id" id=$((id + 1)); done
	accounts $1 $list
}

# Each file's content is a unique token, and `granted` lists who has ever been given that content.
grant() { echo "$(at $node cat $node/$file) $user" >>granted; }

# Works like `setfacl --set u::rw,u:USER:r,g::-,o::-`, which the short tests can't rely on.
set_acl() {
	at $node python3 -Sc 'import os, struct, sys
entries = (1, 6, -1), (2, 4, int(sys.argv[2])), (4, 0, -1), (16, 4, -1), (32, 0, -1)
acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in entries)
os.setxattr(sys.argv[1], "system.posix_acl_access", acl)' $node/$file $(at $node id -u $user)
}

create_file() {
	at $node rm -f $node/$file
	as $node $user sh -c "umask 077; echo token$step >$node/$file"
	grant
	expect_output token$step as $node $user cat $node/$file
}

# A rollback or undo can be refused, for example if there is nothing to restore.
change_file() {
	draw action create create chown chgrp acl rm undo rollback
	[ $action = undo ] || [ $action = rollback ] || at $node test -e $node/$file ||
		action=create
	case $action in
	create) create_file ;;
	chown) grant && at $node chown $user $node/$file ;;
	chgrp) grant && at $node sh -ec "chgrp $user $node/$file; chmod g+r $node/$file" ;;
	acl) grant && set_acl ;;
	rm) at $node rm $node/$file ;;
	undo) ctl_at $node undo $node/$file >/dev/null 2>&1 || true ;;
	rollback) ctl_at $node rollback $node/$file $revision >/dev/null 2>&1 || true ;;
	esac
}

check_readers() {
	for one; do
		for name in $(users_of $one); do
			paths=
			for f in $one/f1 $one/f2 $one/f3; do
				paths="$paths $f $f@-1 $f@$revision"
			done
			for token in $(as $one $name cat $paths 2>/dev/null); do
				echo $token $name >>seen
			done
		done
	done
	! grep -vxFf granted seen || wrong "step $step ($action on $node) exposes these files"
}

restore_backup() {
	restore_on_a a b c d
	add_b_and_c
	mirror_up
}

random_step() {
	draw node a b c
	draw user $(users_of $node)
	draw file f1 f2 f3
	draw revision $(ctl_at $node log $node 2>/dev/null | grep -oE '^ *[0-9]+')
	draw action $actions
	case $action in
	change) change_file ;;
	accounts) draw node a b c d && shuffle_accounts $node ;;
	restart) draw node a b c d && stop $node && start $node && serving $node ;;
	esac
}

# The first steps store numbers, so that the later ones meet old versions from before a conversion.
# TEST: accounts_machines 4
random_changes_never_expose_a_private_file() {
	seed=${OWNERS_SEED:-1} steps=${OWNERS_STEPS:-40}
	four_machines
	members_up owners=numbers
	at a chmod 1777 a
	for step in 1 2 3 4 5 6; do
		draw node a b c
		draw user $(users_of $node)
		file=f$((step % 3 + 1))
		create_file
	done
	stop a b c
	members_up
	for one in a b c; do eventually goes_by_names $one; done
	mirror_up
	actions='change change change change change change accounts accounts restart'
	for step in $(seq 7 $steps); do
		random_step
		[ $step != $((steps / 2)) ] || restore_backup
		check_readers a b c d
	done
	[ $(sort -u seen | wc -l) -gt 5 ] || wrong 'the users could hardly read anything'
}
