# The stories of test_copy.c, which sources this file. They run with `set -e`.
umask 022
export TALLYCTL_STATE=$PWD/state
copy=$PWD/etc/app
pids= paused= mounts= wrapper= name=app
clean_up() {
	status=$?
	[ $status = 0 ] || cat said log* >&2 || :
	kill $pids 2>/dev/null || :
	[ $status = 0 ] || kill -KILL $paused 2>/dev/null || :
	wait
	for mount in $mounts; do umount -l $mount; done
	exit $status
}
trap clean_up EXIT
mkdir etc none
chmod 755 .

wrong() { echo "wrong: $*" >&2; exit 1; }
# Writes the options file, as an editor would, from arguments in the form that adopt takes.
configure() {
	text=$(printf '%s\n' "path = $copy" "name = $name" "node = $d1"
		while [ $# -gt 0 ] && [ "$1" != -- ]; do echo "${1#--} = $2"; shift 2; done
		[ $# = 0 ] || { shift; printf 'command ='; printf " '%s'" "$@"; })
	mkdir -p $TALLYCTL_STATE/copies
	has $TALLYCTL_STATE/copies/app.conf "$text" || echo "$text" >$TALLYCTL_STATE/copies/app.conf
}
# once [--force] OPTION... makes one pass with these options.
once() {
	force=
	[ "${1:-}" != --force ] || { force=$1; shift; }
	configure "$@"
	$wrapper $ctl --timeout 30s pull $copy $force >said 2>&1
}
refuses() { s=0; once "$@" || s=$?; [ $s = 1 ] || wrong "status $s"; }
send() { ctl1 publish $1 app --timeout 30s >said; }
soon() { for i in $(seq 600); do "$@" && return; sleep 0.1; done; wrong "never: $*"; }
has() { [ "$(cat $1 2>&1)" = "$2" ]; }
holds() { has "$@" || wrong "$1 does not hold $2"; }
tree() { (cd $1 && find . -printf '%p %M %l\n' -type f -exec cksum {} + | sort); }
is() { [ "$(tree $copy)" = "$(tree $1)" ]; }
# An old mtime spares the next install its wait for a later second.
age="find $copy -type f -exec touch -d 2020-01-01 {} +"
# Begins a pass, which then finds no node.
start_alone() {
	s=0
	$ctl pull $copy --endpoints $PWD/none --timeout 1ms >said 2>&1 || s=$?
	[ $s = 3 ] || wrong "status $s without a node"
}
# Kills a pass before its Nth call of a system call. Fails if the pass makes fewer calls.
killed_at() {
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -e trace=$1"
	wrapper="$wrapper -e inject=$1:signal=KILL:when=$2"
	shift 2
	s=0
	(once "$@") 2>/dev/null || s=$?
	wrapper=
	[ $s = 137 ]
}
# Installs the tree "old" with the given lines of owners, and publishes the tree "new".
two_trees() {
	mkdir -p old/x new/y
	echo old | tee old/a old/x/gone >old/y
	echo new | tee new/a >new/y/added
	ln -s a new/x
	send old
	[ $# = 0 ] || printf '%s\n' "$@" >$m1/app/.tallyfs-owners~
	once
	$age
	send new
}

# The verification ends with the command $1.
kills() {
	two_trees
	echo old >loaded
	tar cf before.tar etc state loaded
	kills=0 newer=0
	for call in /^rename syncfs fsync; do
		for n in $(seq 100); do
			rm -r etc state
			tar xf before.tar
			killed_at $call $n --verify "$age; $1" -- cp $copy/a loaded || break
			$age
			start_alone
			is $(cat loaded) || wrong "$call $n: $(cat loaded; tree $copy)"
			has loaded old || newer=1
			kills=$((kills + 1))
		done
		is $(cat loaded)
	done
	[ $kills -gt 20 ] || wrong "only $kills kills"
	echo $newer $(cat loaded)
}

torn_mount_point() {
	echo the-old-text | tee outer $copy >$m1/app
	mount --bind outer $copy
	mounts=$copy
	once
	echo new >$m1/app
	killed_at ftruncate 1
	grep -q new outer && grep -q text outer || wrong "the file is not torn"
	start_alone
	holds outer the-old-text
	once --test "grep new $copy"
	echo $(cat outer) $(ls -A etc)
}

# Prints the calls of a pass that write or sync the copy, with their counts. An fsync counts only
# if it is on a file. The arguments go to strace.
traced_pass() {
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -y -o trace $*"
	once || printf 'failed: '
	wrapper=
	echo $(sed -nE "\|<$copy|!d; /^fsync.*-new-/s/\(.*//p
		s/^(fchmod|syncfs|rename).*/\1/p" trace | uniq -c)
}

# The copy spans two file systems. The two long names have the same CRC-32C.
batches() {
	mkdir -p $m1/app/sub $copy/sub
	mount -t tmpfs -o mode=755 disk $copy/sub
	mounts=$copy/sub
	once
	names="edknxurb vrsvxkqp sub/a sub/b"
	for f in $names; do echo $f >$m1/app/$f; done
	# These fail the second file system, and the last file.
	for failure in syncfs:when=2 sync_file_range:when=4; do
		traced_pass -e inject=$failure:error=EIO
		[ "$(find $copy ! -type d)" = "" ] || wrong "$(tree $copy)"
	done
	traced_pass
	for f in $names; do holds $copy/$f $f; done
	$age
	echo new >$m1/app/sub/a
	traced_pass
}

# Installs three old files, and publishes new ones.
three_files() {
	mkdir -p $m1/app
	echo old | tee $m1/app/a $m1/app/b >$m1/app/c
	once
	$age
	echo new | tee $m1/app/a $m1/app/b >$m1/app/c
}
# Makes strace inject the fault $1 into calls on the copy's directory.
inject() { wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -P $copy -e inject=$1"; }

# The install makes two calls of syncfs and fsync each, and three renames. Then a call fails.
faulty_rollbacks() {
	three_files
	for fault in syncfs:error=EIO:when=3+ fsync:error=EIO:when=3+ /^rename:error=ENOENT:when=4
	do
		inject $fault
		refuses --force --verify "$age; false" -- cp $copy/a loaded
		echo $(cat $copy/* loaded) $(grep -c 'rollback is incomplete' said)
		wrapper=
		start_alone
		$age
	done
}

# The verification leaves one free page. Each file is written once.
rollback_on_a_full_disk() {
	mount -t tmpfs -o size=1m,mode=755 disk etc
	mounts=$PWD/etc
	three_files
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -y -Z -e trace=write"
	fill="cat /dev/zero >etc/filler; truncate -s -$(getconf PAGESIZE) etc/filler"
	refuses --verify "$age; $fill; false"
	echo $(cat $copy/*) $(grep -c ENOSPC trace)
}

# The pass is killed in its sync. It opens `d` up, closes `e`, and renames `gone`.
early_changes() {
	mkdir -p $m1/app/d $m1/app/e
	chmod 700 $m1/app/d
	echo old >$m1/app/gone
	three_files
	chmod 755 $m1/app/d
	chmod 700 $m1/app/e
	mv $m1/app/gone $m1/app/moved
	inject syncfs:signal=KILL
	(once) 2>/dev/null && wrong "the pass was not killed"
	echo $(ls $copy) $(stat -c %a $copy/d $copy/e)
	wrapper=
	once
	echo $(ls $copy) $(stat -c %a $copy/d $copy/e)
}

# A rename also gives EBUSY if its source is a mount point.
busy_temporary() {
	three_files
	inject /^rename:error=EBUSY
	refuses
	echo $(cat $copy/*)
}

# A mount point is edited after a crash in which other files were waiting for their renames.
edited_mount_point() {
	mkdir $m1/app
	echo old | tee outer $m1/app/a $m1/app/b >$m1/app/c
	once
	mount --bind outer $copy/c
	mounts=$copy/c
	$age
	echo new | tee $m1/app/a $m1/app/b >$m1/app/c
	killed_at syncfs 2
	echo mine >$copy/c
	start_alone
	echo $(ls -A $copy) $(cat $copy/*)
}

# The disk of LOCAL and of the state gets one more free page in each round.
full_disk() {
	mount -t tmpfs -o size=4m,mode=755 disk etc
	mounts=$PWD/etc TALLYCTL_STATE=$PWD/etc/state
	two_trees
	page=$(getconf PAGESIZE)
	head -c $((3 * page)) /dev/zero >new/z
	send new
	cat /dev/zero >etc/filler 2>said || :
	until once; do
		grep 'No space left' said >>log
		start_alone
		is old || wrong "$(tree $copy)"
		$age
		truncate -s -$page etc/filler
	done
	is new
	grep -q "etc/state.*No space" log
	grep -q "$copy/.*No space" log
}

# A user owns LOCAL, and swaps its names and the temporary file for links.
racing_user() {
	mkdir -p new/sub outside
	echo secret >outside/f
	chmod 700 outside outside/f
	echo 0 | tee new/f >new/sub/f
	send new
	install -d -o 4321 -g 4321 $copy
	once
	before=$(find outside -printf '%p %M %U %C@\n')
	python3 - $copy $PWD/outside <<-'END' &
		import ctypes, hashlib, os, sys
		swap = ctypes.CDLL(None).renameat2
		os.chdir(sys.argv[1])
		os.setuid(4321)
		def temporary(name):  # The name has a hash of the path that is installed.
		    digest = hashlib.blake2b(f"{sys.argv[1]}/{name}".encode(), digest_size=16)
		    return f".tallyfs-new-{digest.hexdigest()}~".encode()
		ways = {b"sub": "", b"f": "/f", temporary("f"): "/f", temporary("sub"): ""}
		for count in range(10**6):
		    for name, below in ways.items():
		        link = b"%s-%d~" % (name, count)
		        os.symlink(sys.argv[2] + below, link)
		        for _ in range(200):
		            swap(-100, link, -100, name, 2)
		        if os.path.islink(link):
		            os.unlink(link)
	END
	pids=$!
	soon test -L $copy/sub
	for n in $(seq 30); do
		echo $n | tee $m1/app/sub/$n >$m1/app/$n
		once --force || [ $? = 1 ]
	done
	kill $pids
	wait $pids 2>said || :
	# This swap comes for certain between the comparison and the install.
	once --force
	echo last >$m1/app/sub/last
	real=/proc/$$/root$copy
	refuses --test "rm -r $real/sub; ln -s $PWD/outside $real/sub"
	[ "$(find outside -printf '%p %M %U %C@\n')" = "$before" ] || wrong "$(ls -lR outside)"
	! grep -rx secret etc state
}

failures() {
	two_trees '/a 71:72' '/x/gone 71:72'
	python3 -c "import os; os.setxattr('$copy/a', 'trusted.mine', b'1')"
	refuses --test "cat $copy/a /proc/$$/root$copy/a >seen; false" -- touch ran
	[ ! -e ran ]
	is old
	refuses -- sh -c "$age; cat $copy/a >>seen; grep old $copy/a"
	is old
	once
	is new
	python3 -c "import os; os.getxattr('$copy/a', 'trusted.mine')"
	echo $(cat seen) $(stat -c %u:%g $copy/a $copy/y/added)
}

edits() {
	two_trees
	echo mine >$copy/a
	refuses
	grep -q "$copy/a" said
	holds $copy/y old
	once --force
	holds state/*/replaced/* mine
	echo mine >$copy/a
	echo own | tee "$m1/app/b##n1" "$m1/app/c##n2" "$m1/app/..##n1" >$m1/app/d.dpkg-new
	once
	grep -q "$copy/a: edited" said
	chmod o+w $m1/app/y
	refuses
	mv $m1/app $m1/away
	refuses --force
	echo $(ls -A $copy) $(cat $copy/a $copy/b)
}

idle() {
	two_trees
	once -- touch ran
	rm ran
	stamps() { find etc state -printf '%p %i %C@\n'; grep ^revision: $m1/@status; }
	before=$(stamps)
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -qq -o trace -e trace=fsync,syncfs"
	once -- touch ran
	[ "$(stamps)" = "$before" ] && [ ! -e ran ] && cat said trace
}

roll() {
	echo 1 >$m1/app
	for n in 1 2; do
		eval data=\$d$n
		TALLYCTL_STATE=$PWD/state$n $ctl --endpoints $data --timeout 30s adopt $copy$n \
			--name app --rolling --verify "! grep bad $copy$n >>seen" >said 2>&1
		TALLYCTL_STATE=$PWD/state$n $ctl pull --follow $copy$n >log$n 2>&1 &
		pids="$pids $!"
		soon eval "ctl$n status | grep -q '^app  *n$n  *ok'"
	done
	echo bad >$m1/app
	soon grep -q 'stopped, because' log1 log2
	echo $(cat seen ${copy}1 ${copy}2)
	echo mine >${copy}1
	echo 2 >$m1/app
	soon grep -q conflict log1
	soon has ${copy}2 2
	echo own >"$m1/app##n2"
	soon has ${copy}2 own
}

writers() {
	echo 1 >$m1/app
	chmod 664 $m1/app
	once
	setfacl -m u:4321:rw $m1/app
	echo 2 >$m1/app
	once || echo acl
	setfacl -b $m1/app
	chown 4321 $m1/app
	once || echo owner
	chown 0:72 $m1/app
	once || echo group
	cat $copy
}

in_the_way() {
	two_trees
	echo mine >$copy/x/mine
	echo backup >$copy/x/gone~
	before=$(find etc -printf '%p %i %C@\n')
	refuses --test true
	[ "$(find etc -printf '%p %i %C@\n')" = "$before" ] || wrong "the copy was touched"
	grep -q "$copy/x/mine" said
	refuses --force --verify "$age; false"
	holds $copy/x/mine mine
	once --force
	is new
	echo $(cat state/*/replaced/*)
}

# Stops a pass after its rename number $1 in LOCAL, and edits the next file. $2 is the verification.
late_edit() {
	mkdir $m1/app
	echo old | tee $m1/app/a >$m1/app/b
	once
	$age
	echo new | tee $m1/app/a >$m1/app/b
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -f -o trace -P $copy -e trace=/^rename"
	wrapper="$wrapper -e inject=/^rename:signal=STOP:when=$1"
	refuses --verify "$age; $2" &
	soon grep -qs 'stopped by' trace
	echo mine >$copy/b
	resume trace
	wait $!
	echo $(ls -A $copy) $(cat $copy/a $copy/b)
}

first_publish() {
	mkdir $m1/app $copy
	echo theirs | tee $m1/app/a >$m1/app/b
	echo mine >$copy/a
	refuses
	ctl1 publish $copy --force >said
	once
	echo $(cat $m1/app/* $copy/*)
}

# The pass for another machine's change waits for the lock while a publish runs its test.
pass_behind_publish() {
	mkdir $m1/app
	echo 1 | tee $m1/app/mine >$m1/app/other
	follow --test "while [ -e $PWD/hold ]; do touch $PWD/held; sleep 0.1; done" \
		-- sh -c "cat $copy/mine >>$PWD/loaded"
	soon grep -qs installed log
	rm loaded
	echo 2 >$copy/mine
	touch hold
	ctl1 publish $copy --wait --timeout 60s >said 2>&1 &
	publisher=$! pids="$pids $!"
	soon test -e held
	echo 2 >$m1/app/other
	soon grep -q 'waiting for another process' log
	rm hold
	wait $publisher
	echo $(cat $copy/* loaded)
}

local_acls() {
	echo secret >$copy
	setfacl -m u:4321:- $copy
	ctl1 adopt $copy --name app >said 2>&1 || grep -o 'its ACL' said
	rm -f $m1/app
	setfacl -b $copy
	chmod 600 $copy
	ctl1 adopt $copy --name app >said 2>&1
	setfacl -m u:4321:r $copy
	ctl1 publish $copy >said 2>&1 || grep -o 'its ACL' said
	stat -c %a $m1/app
	chmod 640 $m1/app
	ctl1 pull $copy 2>said
	echo new >$copy
	ctl1 publish $copy >said
}

extras() {
	mkdir -p $m1/app/d
	echo old | tee $m1/app/tool $m1/app/d/plain $m1/app/d/users >$m1/app/d/f
	echo /d/users 4321:0 >$m1/app/.tallyfs-owners~
	once
	setfacl -m u:4321:r,g::- $copy/d/f
	setfacl -d -m u:4321:rwx $copy/d
	chmod ug+s $copy/tool $copy/d $copy/d/f
	python3 -c "import os; os.setxattr('$copy/d/f', 'trusted.mine', b'1')"
	rights() { (cd $copy && getfacl tool d d/*); }
	before=$(rights)
	chmod g+s $copy/d/users
	rm -r $m1/app/d
	echo new >$m1/app/tool
	$age
	refuses --verify "$age; stat -c %a $copy/tool >seen; false"
	[ "$(rights)" = "$before" ] || wrong "$(rights)"
	python3 -c "import os; os.getxattr('$copy/d/f', 'trusted.mine')"
	cat seen
}

parents() {
	mkdir -p $m1/a/b
	echo 1 >$m1/a/b/f
	name=a/b/f
	for directory in $m1 $m1/a $m1/a/b; do
		chmod o+w $directory
		once || grep -o '[ab/]*: users other than root' said
		chmod +t $directory
		once
	done
	chown 4321 $m1/a
	once || echo owner
}

follow() {
	: >log
	configure "$@"
	$ctl pull --follow $copy --timeout 30s >log 2>&1 &
	pids=$!
}

# The service starts while a file that only this machine has holds back the first pass.
first_conflict() {
	mkdir $m1/app $copy
	echo same | tee $m1/app/a >$copy/a
	echo mine >$copy/local
	follow --edits $1
	soon grep -q local log
	grep -q 'held back by a conflict' log || wrong "no conflict"
	refuses --edits $1
	echo $(ls $m1/app) $(cat $copy/local)
}

restart() {
	echo bad >$m1/app
	verify="echo ran >>seen; test -e well"
	refuses --verify "$verify"
	follow --verify "$verify"
	soon grep -q 'verification failed' log
	holds seen ran
	touch well
	once --verify "$verify"
	cat $copy
}

ended() {
	echo 1 >$m1/app
	follow --edits revert
	soon grep -q installed log
	$ctl unadopt $copy >said
	echo 2 >$m1/app
	soon eval 'grep -q "no longer" log || has $copy 2'
	holds $copy 1
	wait $pids
	find state $d1/watchers -mindepth 1 ! -name copies
}

no_node() {
	configure
	set -- pull $copy --timeout 1ms
	$ctl "$@" --endpoints $PWD/missing 2>said || echo $?
	d1=$PWD/missing
	configure
	unshare -mpf --mount-proc sh -c 'umount -alcn -t fuse.tallyfs; "$@"' - \
		env -u TALLYCTL_ENDPOINTS $ctl "$@" 2>said || echo $?
}

bad_options() {
	two_trees
	file=state/copies/app.conf
	cp $file good
	for edit in '$a edits = sometimes' '$a tset = true' 's/^name.*/name = other/' '/^node/d'; do
		sed "$edit" good >$file
		$ctl pull $copy 2>said || echo $? $(grep -c app.conf said) $(wc -l <said)
		is old
	done
	$ctl unadopt $copy >said
	is old
}

# A user's names must forge no line of the record, and a user's own record must not travel.
owners() {
	mkdir -p $copy/home
	(cd $copy/home && touch a .tallyfs-owners~ "$(printf 'b\n')x 0:0" 'c 0:0')
	chown -R 4321:4322 $copy/home
	ctl1 adopt $copy --name app >said
	touch $m1/app/home/new $m1/app/new
	TALLYCTL_STATE=$PWD/other ctl1 adopt etc/other --name app >said 2>&1
	echo $(find etc/other -uid 4321 -gid 4322 -printf x) $(find etc/other -uid 0 -printf y)
	find $m1/app ! -uid 0 -o -path '*/home/.tallyfs-owners~'
	echo /new no-such-user:0 >>$m1/app/.tallyfs-owners~
	ctl1 pull $copy 2>said || grep -o no-such-user said
}

several_paths() {
	mkdir etc/certs etc/keys
	echo 1 | tee etc/certs/pair >etc/keys/pair
	set -- $PWD/etc/certs/pair $PWD/etc/keys/pair
	ctl1 adopt "$@" --name app --test "cmp $*" >said
	echo 2 >$m1/app$1
	ctl1 pull $2 >said 2>&1 || cat "$@"
	echo 2 >$m1/app$2
	ctl1 pull $2 2>said
	cat "$@"
}

# The command builds a file of the copy differently each time, as postmap does.
self_edits() {
	mkdir $m1/app
	echo 1 >$m1/app/table
	follow --edits $1 -- sh -c "date +%N >$copy/table.db; echo run >>$PWD/runs"
	soon grep -qs 'own commands' log
	wc -l <runs
}

correction() {
	echo 1 >$m1/app
	follow --edits publish --verify "! grep bad $copy"
	soon has $copy 1
	soon grep -qs installed log
	echo bad >$copy
	soon grep -qs 'are back' log
	echo $(cat $copy $m1/app)
	echo 2 >$copy
	soon has $m1/app 2
}

# A user renames root's private directory to the name of his own shared one.
swapped_directory() {
	mkdir -p $copy/home/open $copy/home/closed.key
	chown 4321 $copy/home $copy/home/open
	chmod 700 $copy/home/closed.key
	echo secret >$copy/home/closed.key/host.key
	ctl1 adopt $copy --name app --exclude '*.key' --edits revert >said
	mv -T $copy/home/closed.key $copy/home/open
	ctl1 pull $copy 2>said || stat -c '%u %a' $copy/home/open
}

# A huge file blocks no change, and only what is reverted automatically is ever deleted.
reverts() {
	mkdir $m1/app $copy
	(cd $copy && touch $(seq 110))
	once --force --edits revert
	truncate -s 10G $copy/huge
	for round in a b; do
		(cd $copy && touch $(seq -f $round%g 110))
		once --edits revert
	done
	echo 1 >$m1/app/f
	once --edits revert
	echo $(ls $copy) $(ls state/*/replaced | wc -l) $(ls state/*/reverted | wc -l)
}

forced_first_publish() {
	echo good >$m1/app
	echo bad >$copy
	refuses --verify "! grep bad $copy"
	ctl1 publish $copy --force >said
	refuses --verify "! grep bad $copy"
	echo better >$copy
	ctl1 publish $copy >said
	once -- cp $copy loaded
	cat loaded
}

# Root takes a directory away from a user, and later creates a file that the user once had.
lost_directory() {
	mkdir -p $copy/home
	touch $copy/home/early $copy/home/late $copy/home/kept
	chown -R 4321:4321 $copy/home
	ctl1 adopt $copy --name app >said
	rm $copy/home/early
	ctl1 publish $copy >said
	rm $copy/home/late
	chown 0:0 $copy/home
	ctl1 publish $copy >said
	echo secret | tee $m1/app/home/early >$m1/app/home/late
	ctl1 pull $copy 2>said
	echo $(cd $copy/home && stat -c %n:%u *)
}

# The journal of an interrupted install must not outlive its copy.
damaged_state() {
	two_trees
	(once --verify 'kill -9 $PPID') 2>said || :
	ls state/*/journal >said
	echo damaged >state/app.state/index
	$ctl unadopt $copy >said
	ls state
}

bare_diff() {
	mkdir $copy
	echo old >$copy/f
	ctl1 adopt $copy --name app >said
	echo new >$copy/f
	ctl1 diff 2>&1 | grep -c "tallyctl diff $copy"
	(cd $copy && ctl1 diff | tail -n 2)
}

# The command loads both files, as one service would.
loader() { echo "cat $copy/conf $copy/other >loaded; $age; ! grep -q bad loaded" >load; }
two_files() {
	mkdir $m1/app
	echo good | tee $m1/app/conf >$m1/app/other
	loader
	once "$@" -- sh load
}

# This machine already has the bad file that another one publishes.
same_bad_edit() {
	two_files
	echo bad | tee $copy/conf >$m1/app/conf
	refuses -- sh load
	echo $(cat $copy/conf loaded)
}

# Another machine's change makes the service load a draft. Only a harmful one is moved aside.
loaded_draft() {
	two_files
	echo draft >$copy/conf
	echo bad >$m1/app/other
	refuses -- sh load
	echo $(cat $copy/conf loaded)
	echo bad-draft >$copy/conf
	echo news >$m1/app/other
	refuses -- false
	holds $copy/conf bad-draft
	refuses -- sh load
	echo $(cat $copy/conf loaded) $(grep -c 'tallyctl pull' said)
	grep -qx bad-draft state/*/replaced/*
	once -- sh load
	echo $(cat loaded)
}

# rescued OPTION... gives the copy a harmful draft, lets a change load it, and prints what runs.
rescued() {
	echo bad-draft >$copy/conf
	echo $((news = news + 1)) >$m1/app/other
	refuses "$@"
	echo $(cat $copy/conf loaded)
}

# Neither the way in which the draft does harm nor the copy's other files may prevent its removal.
hard_rescues() {
	two_files
	touch $m1/app/large $m1/app/local
	once -- sh load
	rescued --verify '! grep -q bad loaded' -- sh -c 'sh load; :'
	rescued --exclude local -- sh load
	truncate -s 1G $copy/large
	truncate -s 40M $copy/new1 $copy/new2
	rescued --exclude local -- sh load
	echo $(ls $copy)
	rm $copy/large $copy/new2
	rescued -- sh -c 'grep -q bad loaded && kill $PPID; sleep 0.3; sh load'
}

# The daemon exits with 0 on a bad file, so its unit then looks like that of a standby.
rescued_unit() {
	two_files
	mkdir bin
	cat >bin/systemctl <<-'END'
		#!/bin/sh
		case $* in
		*ActiveState*) if grep -q bad loaded; then echo inactive; else echo active; fi ;;
		*InvocationID*) echo 1 ;;
		*restart*) sh load || : ;;
		esac
	END
	chmod +x bin/systemctl
	PATH=$PWD/bin:$PATH
	rescued --reload app
}

# A revert must not load what this machine has published while the shared files are held back.
revert_after_publish() {
	two_files --edits revert
	echo untried >$copy/conf
	ctl1 publish $copy >said
	chmod o+w $m1/app/other
	echo intruder >$copy/other
	follow --edits revert -- sh load
	soon grep -qs reverted log
	echo $(cat loaded)
}

revert_during_failure() {
	two_files --edits revert
	follow --edits revert -- sh load
	echo bad >$m1/app/other
	soon grep -qs 'are back' log
	echo intruder >$copy/conf
	soon has $copy/conf good
	soon eval "ctl1 status | grep -q 'app: failed'"
}

# What a user keeps in the copy must neither block a change nor cause endless reloads.
stubborn_files() {
	two_files --edits revert
	mkdir $copy/big
	truncate -s 10G $copy/big/file
	python3 - $copy <<-'END'
		import os, sys
		os.chdir(sys.argv[1])
		for _ in range(18):
		    os.mkdir("x" * 250)
		    os.chdir("x" * 250)
	END
	once --edits revert -- touch ran
	[ ! -e ran ] || wrong "the command ran without a change"
	rm -r $copy/x*
	while :; do echo $((n = n + 1)) >$copy/conf; done &
	writer=$!
	follow --edits revert --test 'sleep 0.1'
	pids="$pids $writer"
	echo revoked >$m1/app/other
	soon has $copy/other revoked
}

# A user's ACLs and lines must not outlast the user's ownership of a directory.
former_owner() {
	mkdir -p $copy/kept $copy/gone
	touch $copy/gone/hook
	chown -R 4321:4321 $copy/kept $copy/gone
	ctl1 adopt $copy --name app >said
	setfacl -m u:4321:rx,d:u:4321:r $copy/kept
	echo /kept 0:0 >>$m1/app/.tallyfs-owners~
	ctl1 pull $copy 2>said
	rm -r $copy/gone
	ctl1 publish $copy --yes >said
	mkdir $copy/gone
	ctl1 publish $copy >said
	touch $m1/app/gone/hook
	ctl1 pull $copy 2>said
	echo $(getfacl -ps $copy/kept) $(stat -c %u $copy/gone/hook)
}

# The owner of a directory replaces root's secret in it, in order to read the next version.
taken_secret() {
	mkdir -p $copy/home
	chown 4321 $copy/home
	(umask 077 && echo old | tee $copy/home/key >$copy/home/gone && echo 1 >$copy/tls.key)
	ctl1 adopt $copy --name app --private --edits publish >said
	follow --private yes --edits publish
	rm $copy/home/gone
	chown 4321 $copy/tls.key
	soon test ! -e $m1/app/home/gone
	for file in key gone; do
		install -o 4321 -m 600 /dev/null $copy/home/$file
		soon eval "ctl1 status | grep -q 'not published: .*home/$file'"
		[ $file = gone ] || install -m 600 $m1/app/home/key $copy/home/key
	done
	grep -E 'key|gone' $m1/app/.tallyfs-owners~ | sort
	ctl1 publish $copy >said
	grep gone $m1/app/.tallyfs-owners~
}

# The node refuses an edit that is larger than its quota.
refused_by_the_node() {
	two_files
	follow --edits publish
	head -c 2M /dev/zero >$copy/conf
	soon eval "ctl1 status | grep -q 'not published: the node'"
}

# The rollback of a published file can't be recorded. That must not reload the service again.
full_state() {
	mkdir state
	mount -t tmpfs -o size=1m,mode=700 disk state
	mounts=$PWD/state
	two_files
	echo new >$copy/conf
	configure --verify "cat /dev/zero >state/filler; false" -- sh load
	ctl1 publish $copy >said
	$ctl pull $copy 2>said || grep -q 'No space' said
	rm loaded
	$ctl pull $copy 2>said || grep -q 'No space' said
	$ctl unadopt $copy >said 2>&1
	echo $(cat $copy/conf) $(ls loaded 2>said)
}

# publish_killed_at CALL N [OPTION]: kills a publish before its Nth call of a system call. Succeeds
# if the publish makes fewer calls.
publish_killed_at() {
	env ASAN_OPTIONS=detect_leaks=0 strace -o trace -e trace=$1 \
		-e inject=$1:signal=KILL:when=$2 $ctl --timeout 30s publish $copy ${3:-} >said 2>&1
}

# The author takes an edit back, after a publish that may have succeeded without saying so.
unrecorded_publish() {
	two_files
	unrecorded=0
	for n in $(seq 20); do
		echo typo$n >$copy/conf
		publish_killed_at /^rename $n && break
		has $m1/app/conf good || unrecorded=$((unrecorded + 1))
		echo good >$copy/conf
		once
		holds $copy/conf good
		ctl1 publish $copy >said
		holds $m1/app/conf good
	done 2>log
	echo $unrecorded
}

# abandon_publish [OPTION]: kills a publish after it has begun its draft, and before its commit.
abandon_publish() {
	for n in $(seq 40); do
		publish_killed_at sendmsg $n "$@" || ctl1 lease list | grep -q "^found 0" ||
			return 0
	done 2>log
	false
}

# die_after_commit TEXT [OPTION]: publishes TEXT, and is killed before it records the commit.
die_after_commit() {
	for n in $(seq 20); do
		echo $1 >$copy/conf
		publish_killed_at /^rename $n ${2:-} || :
		! has $m1/app/conf $1 || return 0
	done 2>log
	false
}

# The commit of an abandoned publish could still be on its way, so its draft must go.
abandoned_publish() {
	two_files
	echo late >$copy/conf
	abandon_publish
	echo good >$copy/conf
	once
	ctl1 lease list
	# The same edit is now another writer's.
	echo late >$m1/app/conf
	once
	cat $copy/conf
	# The second of two unfinished publishes has committed.
	echo first >$copy/conf
	abandon_publish
	die_after_commit second
	echo late >$copy/conf
	once
	cat $copy/conf $m1/app/conf
	# A file that was made in the mount has no recorded owner.
	echo new >$m1/app/new
	once
	chown daemon $copy/new
	abandon_publish
	ctl1 publish $copy >said
	grep /new $m1/app/.tallyfs-owners~
}

# Before the commit, the lease of a publish with --confirm must be revoked like any other. After the
# commit it is the timer, and must keep running, even if the node refuses writes.
abandoned_publish_with_timer() {
	two_files
	echo late >$copy/conf
	abandon_publish --confirm=1h
	once
	ctl1 lease list
	die_after_commit risky --confirm=1h
	echo 600 >clock && mv clock clock0
	soon grep -q '^health:.*clock' $m1/@status
	once
	cat $m1/app/conf
	ctl1 lease list | head -n 1
	# The author has never seen the revision, and repeats the command. The warning must not
	# present another path's revision as theirs.
	mine=$(sed -n 's/^unconfirmed: //p' $m1/@status)
	ctl2 publish $copy elsewhere --confirm=1h >said
	other=$(sed -n 's/.*publish confirm //p' said)
	soon grep -q "^unconfirmed:.* $other" $m1/@status
	ctl1 publish $copy >out 2>said
	grep -qw $mine said && grep -qw $other said || wrong "a revision is not listed"
	! grep -q 'confirm [0-9]' said || wrong "the warning picks a revision"
	# A copy can have several paths, so the suggested command must not depend on one of them.
	remedy 'if `' '`' "s/REVISION/$other/" >out
	grep -q elsewhere out || wrong "the suggested command does not show the revision"
	ctl1 publish confirm $mine >said
	ctl1 lease list | head -n 1
}

# pause_at N TRACE ARGUMENT...: starts tallyctl, and waits until it is paused after its Nth request.
pause_at() {
	when=$1 trace=$2
	shift 2
	env ASAN_OPTIONS=detect_leaks=0 strace -f -o $trace -e trace=sendmsg \
		-e inject=sendmsg:signal=STOP:when=$when $ctl --timeout 30s "$@" >log.$trace 2>&1 &
	soon grep -qs 'stopped by' $trace
	paused="$paused $(stopped_in $trace)"
}
stopped_in() { awk '/stopped by/ { print $1; exit }' $1; }
resume() { kill -CONT $(stopped_in $1); }
# pause_with_open_draft [OPTION]: starts $publisher, and pauses it before its commit. A first
# attempt finds $n, the number of a request that follows the beginning of the draft.
pause_with_open_draft() {
	abandon_publish "$@"
	once
	pause_at $((n - 1)) publish publish $copy "$@"
	publisher=$!
	soon eval 'ctl1 lease list | grep -q "^found 1"'
}
applied() { sed -n 's/^applied_index: //p' $m1/@status; }
applied_after() { [ $(applied) -gt $1 ]; }

# The commit of an abandoned publish arrives after a pass has found its draft open, and before the
# pass revokes it. The undo takes several commands, because it restores a large file.
commit_while_cancelling() {
	two_files
	head -c 20M /dev/urandom >$m1/app/other
	once
	echo small >$copy/other
	pause_with_open_draft --confirm=1h
	# The paused process stands for a commit on its way, so it must not hold the copy's lock.
	mv state state.late && cp -a state.late state
	before=$(applied)
	pause_at 2 pass pull $copy
	soon applied_after $before
	resume publish
	wait $publisher
	holds $m1/app/other small
	resume pass
	wait $!
	ctl1 lease list
	once
	cat $copy/other
}

# publish_on_failing_disk PID: the node fails during a publish, so it can't know the outcome.
publish_on_failing_disk() {
	two_files
	echo new >$copy/conf
	pause_with_open_draft
	strace -f -o trace -p $1 -e trace=pwritev -e inject=pwritev:error=EIO 2>log &
	pids=$!
	soon grep -qs attached log
	resume publish
	wait $publisher || echo "status $?"
	grep -o 'may still take effect' log.publish
}

# A deletion needs no space for its content, but the state must be able to record it.
publish_with_full_state() {
	mkdir state
	mount -t tmpfs -o size=1m,mode=700 disk state
	mounts=$PWD/state
	two_files
	cat /dev/zero >state/filler 2>said || rm $copy/other
	ctl1 publish $copy >said 2>&1 || grep -c 'nothing was published: .*No space' said
	ls $m1/app
}

test_writes_a_file() {
	two_files
	echo new >$copy/conf
	follow --edits publish --test "date +%N >$copy/cache; echo run >>runs"
	soon grep -qs 'own commands' log
	wc -l <runs
}

pitfalls() {
	two_files
	configure --edits publish --exclude 'secret '
	touch $copy/secret
	ctl1 publish $copy --confirm 1m >said 2>&1 || grep -o 'no timer' said
	ctl1 publish $copy/typo 2>&1 | grep -o 'typo: No such file'
	ln -s conf $m1/app/key
	ctl1 pull $copy 2>said
	rm $copy/key
	(umask 077; echo secret >$copy/key)
	ctl1 publish $copy >said 2>&1 || grep -o 'a new private file' said
	ctl1 adopt $copy --edits sometimes 2>said || echo $?
	ls $m1/app | xargs
}

revert_without_quorum() {
	two_files --edits revert
	$ctl pull --follow $copy --timeout 1s >log 2>&1 &
	pids=$!
	soon grep -qs watching log
	umount $m2
	soon grep -qs 'waiting for the cluster' log
	echo intruder >$copy/conf
	soon has $copy/conf good
}

conflict_messages() {
	two_files
	echo mine | tee $copy/conf >$copy/other
	echo theirs >$m1/app/conf
	rm $m1/app/other
	follow
	soon eval "ctl1 status | grep -q 'app: conflict'"
	ctl1 diff $copy 2>&1 | grep -c "diff -ru .*app $copy"
	grep -o 'other: .* would remove it' log | uniq
}
