#!/bin/bash
# `make demo`: starts three nodes in a temporary directory, shows what a user would type, and checks
# each result. On a terminal, it then opens a shell. Where it can't mount, it uses tallyctl instead.
# The exit status is 0 if every step did what it says. The script leaves nothing behind.
set -u
cd "$(dirname "$0")/../.." || exit 2
PATH="$(realpath "${BUILD:-build}"):$PATH"
no_mount='' prefix='' unmount=umount lazily=-l
if [ $EUID = 0 ]; then no_mount=$(tests/scripts/can-mount.sh)
else unmount="fusermount3 -u" lazily=-z
fi
work=$(mktemp -d --tmpdir tally-demo.XXXXXX) && cd -P "$work" && work=$PWD || exit 2
# These variables keep tallyctl away from a real node of this machine, and out of /etc and /var/lib.
export TALLYCTL_ENDPOINTS=$work/data1 TALLYCTL_STATE=$work/state no_proxy='*'

# Prints the process ID of node N, if it runs. The daemon holds the lock that names it.
pid_of() {
	local lock=$work/data$1/lock
	[ ! -e "$lock" ] || flock -n "$lock" true || cut -d' ' -f1 "$lock"
}
clean_up() {
	trap '' HUP INT TERM PIPE
	cd /
	# The redirection hides the shell's report of a killed job, which `jobs` flushes.
	{ kill -9 $(jobs -rp; for i in 0 1 2 3; do pid_of $i; done); wait; jobs; } &>/dev/null
	for i in 0 1 2 3; do
		! grep -qF "/${work##*/}/n$i " /proc/mounts || $unmount $lazily "$work/n$i"
		[ ! -e "$work/data$i/lock" ] || flock -w 10 "$work/data$i/lock" true
	done
	rm -rf --one-file-system "$work"
}
trap clean_up EXIT

say() { printf '\n'; printf '# %s\n' "$@"; }
die() { printf '\nTHE DEMO FAILED: %s\n' "$*" >&2; exit 1; }
# expect STATUS COMMAND [PATTERN] shows and runs a command, and checks its exit status and output.
expect() {
	local out status
	printf '$ %s\n' "$2"
	# shellcheck disable=SC2086 # $prefix is a command or nothing.
	out=$(LC_ALL=C timeout --foreground 60 $prefix bash -c "$2" 2>&1)
	status=$?
	[ -z "$out" ] || printf '%s\n' "$out"
	[ $status = "$1" ] || die "the exit status is $status instead of $1"
	# shellcheck disable=SC2053 # $3 is a pattern.
	[[ $out == ${3:-*} ]] || die "the output should be: $3"
}
run() { expect 0 "$@"; }
# Shows and starts a command that keeps running. It gets its own session, like those with $prefix.
background() {
	printf '$ %s &\n' "$1"
	LC_ALL=C setsid bash -c "exec $1" &
}

# Waits up to 20 seconds for a command to succeed.
await() {
	local deadline=$((SECONDS + 20))
	until "$@"; do
		[ $SECONDS -lt $deadline ] || die "timed out waiting for: $*"
		sleep 0.02
	done
}
field() { tallyctl --endpoints "data$1" status --raw 2>/dev/null | sed -n "s/^$2: //p"; }
find_leader() { leader=$(field 1 leader) && leader=${leader#n} && [[ $leader == [123] ]]; }
stopped() { [ -z "$(pid_of "$1")" ]; }
has_color() {
	[ "$(tallyctl --endpoints "data$1" get config/app --consistency serial 2>&1)" = "color=$2" ]
}
# The copy counts as healthy before its first update too, so this waits for its state "ok".
healthy() {
	local said
	said=$(tallyctl status 2>&1)
	[[ $said == Healthy* && ($no_mount || $said == *web*" ok "*) ]]
}

# Sets no_mount if this ordinary user can't mount. Only an attempt shows whether fusermount3 works.
try_user_mount() {
	local said
	mkdir n0
	if ! [ -c /dev/fuse ] || ! (: <>/dev/fuse) 2>/dev/null; then
		no_mount="you can't open /dev/fuse; try it as root"
	elif said=$(tallyfs data0 n0 2>&1); then
		$unmount $lazily n0
	else
		no_mount="a trial mount failed: $said"
	fi
	await stopped 0
	rm -rf n0 data0
}

# Chooses four free ports, and writes the key that encrypts the traffic between the nodes.
configure() {
	local port=$((21000 + RANDOM % 8000)) free=()
	while [ ${#free[@]} -lt 4 ]; do
		(exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || free+=("127.0.0.1:$port")
		port=$((port + 1))
	done
	(umask 077; head -c 32 /dev/urandom | base64 >key)
	members=n1=${free[0]}/n2=${free[1]}/n3=${free[2]}
	export ETCDCTL_ENDPOINTS=${free[3]}
	mkdir n1 n2 n3
}
# start N [,OPTION]
start() {
	local more=$' \\\n    -o ' options=name=n$1,secret=key,timeout=2s${2:-}
	options+=${more}cluster=$members
	[ "$1" != 1 ] || options+=${more}etcd=$ETCDCTL_ENDPOINTS,etcd_tls=off,etcd_root=config
	if [ -z "$no_mount" ]; then run "tallyfs data$1 n$1 -o $options"
	else run "tallyfs data$1 -o nomount,$options"
	fi
}
crash() { run "kill -9 $(pid_of "$1")"; await stopped "$1"; }

# These functions print the command that writes or reads the file on node N.
put() {
	if [ -z "$no_mount" ]; then echo "echo color=$2 > n$1/config/app"
	else echo "echo color=$2 | tallyctl --endpoints data$1 put config/app"
	fi
}
get() {
	if [ -z "$no_mount" ]; then echo "cat n$1/config/app${2:+@$2}"
	else echo "tallyctl --endpoints data$1 get config/app${2:+ --rev $2}"
	fi
}

files_and_history() {
	local revision
	say "Write on one node, and read on another. Each file is also an etcd key."
	[ -n "$no_mount" ] || run "mkdir n1/config"
	run "$(put 1 green)"
	run "$(get 2)" color=green
	revision=$(field 2 revision)
	[ -n "$no_mount" ] || run "ls n3/config" app
	run "etcdctl get app" $'app\ncolor=green'

	say "Every save is a revision. Read an old one, see who changed it, and undo that."
	run "$(put 2 red)"
	# Old versions are refused in the session of a server, such as an IDE or a CI runner.
	[ -n "$no_mount" ] || prefix="setsid --wait" run "ls n3/config/app@" "$revision"$'\n'"*"
	prefix="setsid --wait" run "$(get 3 "$revision")" color=green
	run "tallyctl log --limit 1 config/app" "* n2 * config/app"
	run "tallyctl undo config/app"
	run "$(get 3)" color=green
}

watching() { [[ $(readlink "/proc/$1/fd/3") == *@watch ]]; }
locked() { [[ $(tallyctl locks) == *job.lock* ]]; }

watch_and_lock() {
	say "Watch a directory on one node, and change it on another."
	background "cat n3/config/@watch > changes"
	await watching $!
	run "echo workers=4 > n2/config/pool"
	await test -s changes
	run "cat changes" $'*\tput\tconfig/pool'
	kill $! && wait $! 2>/dev/null

	say "Locks cover all nodes, so a job runs on only one of them."
	run "touch n1/job.lock"
	background "flock --no-fork n1/job.lock sleep 600"
	await locked
	run "flock -n n2/job.lock true || echo taken" taken
	run "kill $!"
	wait $! 2>/dev/null
	run "flock n2/job.lock echo now mine" "now mine"
}

rejected() { [[ $(tallyctl status 2>&1) == *"failed at revision"* ]]; }

adopted_directory() {
	mkdir -m 700 web
	echo port=80 >web/site.conf
	say "Adopt the local directory web. Its test checks that the port is a number, so a" \
		"broken change is rejected. (On real machines, a service runs the pull.)"
	run "tallyctl adopt web --name web --private --no-service >/dev/null \\
    --test 'grep -qx \"port=[0-9]*\" $work/web/site.conf'"
	background "tallyctl pull web --follow &> pull.log"
	await healthy
	# The shared files of a copy belong to root, so other users can't write them in the mount.
	if [ $EUID = 0 ]; then run "echo port=eighty > n2/web/site.conf"
	else run "echo port=eighty | tallyctl --endpoints data2 put web/site.conf"
	fi
	await rejected
	expect 1 "tallyctl status"
	run "cat web/site.conf" port=80
	say "Undo the typo, so that the copy is in sync again."
	run "tallyctl undo n1/web"
}

failures() {
	await find_leader
	local i second=$((leader % 3 + 1)) last=$(((leader + 1) % 3 + 1))
	say "Kill the leader, n$leader. Two of three nodes are a quorum, so writes continue."
	crash "$leader"
	run "$(put $last blue)"
	run "$(get $last)" color=blue

	say "Kill n$second too. Without a quorum, a linearizable read (the default) fails," \
		"because it might be stale. A serial read answers from the local replica."
	crash $second
	if [ -z "$no_mount" ]; then
		expect 1 "$(get $last)" "*Connection timed out"
		run "$unmount n$last"
		await stopped $last
		start $last ,consistency=serial
		run "$(get $last)" color=blue
	else
		expect 3 "$(get $last) --timeout 2s"
		run "$(get $last) --consistency serial" color=blue
	fi

	say "Restart the two nodes. n$leader catches up with the write that it missed."
	start "$leader"
	start $second
	for i in 1 2 3; do await has_color $i blue; done
	run "$(get "$leader")" color=blue
}

[ $EUID = 0 ] || try_user_mount
configure
[ -z "$no_mount" ] || say "The demo runs without mounts, because $no_mount."
say 'Start three nodes on this machine. n1 also opens a port for the clients of etcd.' \
	'(Real machines use `tallyctl init` and `tallyctl join`.)'
for i in 1 2 3; do start $i; done
await find_leader
files_and_history
[ -n "$no_mount" ] || { watch_and_lock; adopted_directory; }
failures
await healthy
run "tallyctl status" "Healthy*"

if [ -t 0 ] && [ -t 1 ]; then
	say "Your turn: the cluster still runs. Try ls, tallyctl status, tallyctl log." \
		"Type exit to stop the nodes and delete $work."
	PS1='demo:\W\$ ' HISTFILE= bash --norc -i
else
	say "Every step did what it says. On a terminal, the demo ends in a shell."
fi
exit 0
