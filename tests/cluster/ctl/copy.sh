# The stories of test_copy.c, which sources this file. They run with `set -e`.
umask 022
export TALLYCTL_STATE=$PWD/state
copy=$PWD/etc/app
pids= mounts= wrapper=
clean_up() {
	status=$?
	[ $status = 0 ] || cat said log* >&2 || :
	kill $pids 2>/dev/null || :
	wait
	for mount in $mounts; do umount -l $mount; done
	exit $status
}
trap clean_up EXIT
mkdir etc none

wrong() { echo "wrong: $*" >&2; exit 1; }
once() { $wrapper $ctl --timeout 30s on-change $m1/app --copy-to $copy --once "$@" >said 2>&1; }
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
	$ctl on-change app --endpoints $PWD/none --timeout 1ms --copy-to $copy --once >said 2>&1 ||
		s=$?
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
two_trees() {
	mkdir -p old/x new/y
	echo old | tee old/a old/x/gone >old/y
	echo new | tee new/a >new/y/added
	ln -s a new/x
	send old
	once
	$age
	send new
}

# The verification ends with the command $1.
kills() {
	two_trees
	echo old >loaded
	tar cf before.tar etc state loaded
	n=1 newer=0
	while killed_at fsync $n --verify "$age; $1" -- cp $copy/a loaded; do
		$age
		start_alone
		is $(cat loaded) || wrong "sync $n: $(cat loaded; tree $copy)"
		has loaded old || newer=1
		rm -r etc state
		tar xf before.tar
		n=$((n + 1))
	done
	[ $n -gt 20 ] || wrong "only $n syncs"
	is $(cat loaded)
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
	once --chown 4321:4321
	before=$(find outside -printf '%p %M %U %C@\n')
	python3 - $copy $PWD/outside <<-'END' &
		import ctypes, os, sys
		swap = ctypes.CDLL(None).renameat2
		os.chdir(sys.argv[1])
		os.setuid(4321)
		ways = {b"sub": "", b"f": "/f", b".tallyfs-new~": "/f"}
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
		once --force --chown 4321:4321 || [ $? = 1 ]
	done
	kill $pids
	wait $pids 2>said || :
	# This swap comes for certain between the comparison and the install.
	once --force --chown 4321:4321
	echo last >$m1/app/sub/last
	real=/proc/$$/root$copy
	refuses --test "rm -r $real/sub; ln -s $PWD/outside $real/sub"
	[ "$(find outside -printf '%p %M %U %C@\n')" = "$before" ] || wrong "$(ls -lR outside)"
	! grep -rx secret etc state
}

failures() {
	two_trees
	chown 71:72 $copy/a $copy/x/gone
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
		eval mount=\$m$n
		$ctl on-change $mount/app --copy-to $copy$n --rolling --settle 20ms \
			--verify "! grep bad $copy$n >>seen" >log$n 2>&1 &
		pids="$pids $!"
		soon grep -qs installed log$n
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
	once --chown :72 || echo owner
	cat $copy
	chown 0:72 $m1/app
	once --chown :72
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
	kill -CONT $(awk '/stopped by/ { print $1; exit }' trace)
	wait $!
	echo $(ls -A $copy) $(cat $copy/a $copy/b)
}

first_publish() {
	mkdir $m1/app $copy
	echo theirs | tee $m1/app/a >$m1/app/b
	echo mine >$copy/a
	refuses
	ctl1 publish $copy --force --all >said
	once
	echo $(cat $m1/app/* $copy/*)
}

# The pass for another machine's change waits for the lock while a publish runs its test.
pass_behind_publish() {
	mkdir $m1/app
	echo 1 | tee $m1/app/mine >$m1/app/other
	$ctl on-change $m1/app --copy-to $copy --settle 20ms \
		--test "while [ -e $PWD/hold ]; do touch $PWD/held; sleep 0.1; done" \
		-- sh -c "cat $copy/mine >>$PWD/loaded" >log 2>&1 &
	pids=$!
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
	ctl1 adopt $copy --no-service >said 2>&1 || grep -o ACL said
	rm -f $m1/app
	rm -r state
	setfacl -b $copy
	chmod 600 $copy
	ctl1 adopt $copy --no-service >said 2>&1
	setfacl -m u:4321:r $copy
	ctl1 publish $copy >said 2>&1 || grep -o 'its ACL' said
	stat -c %a $m1/app
	chmod 640 $m1/app
	once
	echo new >$copy
	ctl1 publish $copy >said
}

extras() {
	mkdir -p $m1/app/d
	echo old | tee $m1/app/tool $m1/app/d/plain $m1/app/d/users >$m1/app/d/f
	once
	setfacl -m u:4321:r,g::- $copy/d/f
	setfacl -d -m u:4321:rwx $copy/d
	chown 4321 $copy/d/users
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
	try() { $ctl on-change $m1/a/b/f --timeout 30s --copy-to $copy --once "$@" 2>said; }
	for directory in $m1 $m1/a $m1/a/b; do
		chmod o+w $directory
		try || grep -o '/[ab/]* above' said
		chmod +t $directory
		try
	done
	chown 4321 $m1/a
	try || echo owner
	try --chown 0
}

follow() {
	: >log
	$ctl on-change $m1/app --timeout 30s --copy-to $copy --settle 20ms "$@" >log 2>&1 &
	pids=$!
}

restart() {
	echo bad >$m1/app
	verify="echo ran >>seen; test -e well"
	refuses --settle 20ms --verify "$verify"
	follow --verify "$verify"
	soon grep -q 'verification failed' log
	holds seen ran
	touch well
	once --settle 20ms --verify "$verify"
	cat $copy
}

ended() {
	echo 1 >$m1/app
	follow --force
	soon grep -q installed log
	$ctl adopt $copy --end >said
	echo 2 >$m1/app
	soon eval 'grep -q "no longer" log || has $copy 2'
	holds $copy 1
	wait $pids
	find state $d1/watchers -mindepth 1
}

no_node() {
	set -- on-change app --timeout 1ms --copy-to $copy --once
	$ctl "$@" --endpoints $PWD/missing 2>said || echo $?
	unshare -mpf --mount-proc sh -c 'umount -alcn -t fuse.tallyfs; "$@"' - \
		env -u TALLYCTL_ENDPOINTS $ctl "$@" 2>said || echo $?
}
