# shellcheck shell=sh
# The helpers of the copy_*.sh scripts. They find this file through $OLDPWD, the top of the source
# tree. $copy is the adopted local path, and $m1/app is its shared counterpart.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
export TALLYCTL_STATE=$PWD/state
copy=$PWD/etc/app name=app
user=4321 group=4322 # An ordinary user.
VERIFY_PASSES=true VERIFY_FAILS=false
# An old mtime spares the next install its wait for a later second.
backdate="find $copy -type f -exec touch -d 2020-01-01 {} +"
wrapper=              # The command under which `pull` runs tallyctl.
pids= paused= mounts= # What clean_up has to stop and unmount.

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

# Prints the owner that is stored with a shared file, such as app/conf.
stored_owner() {
	ctl1 --json diff 1 now $1 |
		python3 -c 'import json, sys; print(json.load(sys.stdin)[0]["new"].get("owner"))'
}

# Writes the options file, as an editor would, from arguments in the form that adopt takes.
configure() {
	text=$(printf '%s\n' "path = $copy" "name = $name" "node = $d1"
		while [ $# -gt 0 ] && [ "$1" != -- ]; do echo "${1#--} = $2"; shift 2; done
		[ $# = 0 ] || { shift; printf 'command ='; printf " '%s'" "$@"; })
	mkdir -p $TALLYCTL_STATE/copies
	file_is $TALLYCTL_STATE/copies/app.conf "$text" ||
		echo "$text" >$TALLYCTL_STATE/copies/app.conf
}

# pull [--force] OPTION... [-- RELOAD]: updates the copy once. It prints into the file "said".
pull() {
	force=
	[ "${1:-}" != --force ] || { force=$1; shift; }
	configure "$@"
	$wrapper $ctl --timeout 30s pull $copy $force >said 2>&1
}

expect_pull_fails() {
	s=0
	pull "$@" || s=$?
	[ $s = 1 ] || wrong "pull $* gave status $s"
}

publish_tree() { ctl1 publish --no-wait $1 --to app --timeout 30s >said; }

tree() { (cd $1 && find . -printf '%p %M %l\n' -type f -exec cksum {} + | sort); }

copy_equals() { [ "$(tree $copy)" = "$(tree $1)" ]; }

# Runs a pull that finds no node, so it only rolls back an unfinished install.
recover_without_node() {
	s=0
	$ctl pull $copy --endpoints $PWD/none --timeout 1ms >said 2>&1 || s=$?
	[ $s = $NO_ANSWER ] || wrong "status $s without a node"
}

# Kills a pull before its Nth call of a system call. Fails if the pull makes fewer calls.
pull_killed_at() {
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -e trace=$1"
	wrapper="$wrapper -e inject=$1:signal=KILL:when=$2"
	shift 2
	s=0
	(pull "$@") 2>/dev/null || s=$?
	wrapper=
	[ $s = 137 ]
}

# Installs the tree "old" with the given lines of owners, and publishes the tree "new".
install_old_tree_and_publish_new() {
	mkdir -p old/x new/y
	echo old | tee old/a old/x/gone >old/y
	echo new | tee new/a >new/y/added
	ln -s a new/x
	publish_tree old
	[ $# = 0 ] || printf '%s\n' "$@" >$m1/app/.tallyfs-owners~
	pull
	$backdate
	publish_tree new
}

# Installs three old files, and publishes new ones.
install_old_abc_and_publish_new() {
	mkdir -p $m1/app
	echo old | tee $m1/app/a $m1/app/b >$m1/app/c
	pull
	$backdate
	echo new | tee $m1/app/a $m1/app/b >$m1/app/c
}

# Makes strace inject the fault $1 into calls on the copy's directory.
inject_fault() { wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -P $copy -e inject=$1"; }

# Starts the service with these options. It prints into the file "log".
start_service() {
	: >log
	configure "$@"
	$ctl pull --follow $copy --timeout 30s >log 2>&1 &
	pids=$!
}

# Installs the files conf and other, which both contain "good". `sh load` stands for the reload of a
# service: it copies both into the file "loaded", and fails if either contains "bad".
install_good_conf_and_other() {
	mkdir $m1/app
	echo good | tee $m1/app/conf >$m1/app/other
	echo "cat $copy/conf $copy/other >loaded; $backdate; ! grep -q bad loaded" >load
	pull "$@" -- sh load
}

stopped_in() { awk '/stopped by/ { print $1; exit }' $1; }

# Continues the process that strace has stopped, according to the trace file $1.
resume() { kill -CONT $(stopped_in $1); }
