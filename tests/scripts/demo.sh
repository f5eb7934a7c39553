#!/bin/bash
# `make demo`: starts three nodes on this machine, and shows what a user would type.
# Where it can't mount, it shows the cluster through tallyctl.
# The exit status is 0 if every step did what it says. The script leaves nothing behind.
set -u
cd "$(dirname "$0")/../.." || exit 2
export PATH="$PWD/${BUILD:-build}:$PATH" LC_ALL=C no_proxy='*'
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-demo.XXXXXX")
timeout_ms=2000

# Prints the process ID of node N, if it runs. The daemon holds the lock that names it.
pid_of() {
	local lock=$work/data$1/lock
	[ ! -e "$lock" ] || flock -n "$lock" true || cut -d' ' -f1 "$lock"
}
mounts() { awk -v top="$work/" 'index($2, top) == 1 { print $2 }' /proc/mounts; }
clean_up() {
	local pid m
	for pid in $(pid_of 1; pid_of 2; pid_of 3); do kill -9 "$pid"; done
	while read -r m; do umount -l "$m"; done < <(mounts)
	cd / && rm -rf --one-file-system "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
trap 'exit 141' PIPE

say() { printf '\n# %s\n' "$*"; }
die() {
	printf '\nTHE DEMO FAILED: %s\n' "$*" >&2
	exit 1
}
# Shows a command and runs it in the directory of the mounts. Sets $out to its output, $status to
# its exit status, and $took to its duration in milliseconds.
try() {
	local begin
	printf '$ %s\n' "$1"
	begin=$(date +%s%N)
	out=$(bash -c "$1" 2>&1)
	status=$?
	took=$((($(date +%s%N) - begin) / 1000000))
	[ -z "$out" ] || printf '%s\n' "$out"
}
must() {
	try "$1"
	[ $status -eq 0 ] || die "\`$1\` ended with status $status"
}
must_say() {
	must "$1"
	[ "$out" = "$2" ] || die "\`$1\` should say: $2"
}
must_time_out() {
	try "$1"
	[ $status -ne 0 ] || die "\`$1\` should have failed"
	case $out in
	*"Connection timed out"*) ;;
	*) die "\`$1\` should say that it timed out" ;;
	esac
	[ $took -le $((timeout_ms + 1000)) ] || die "\`$1\` took $took ms, timeout= is $timeout_ms"
	echo "  (ETIMEDOUT after $took ms; timeout= is $timeout_ms)"
}

field() { tallyctl --endpoints "data$1" status --raw 2>/dev/null | sed -n "s/^$2: //p"; }
# Waits until a command is true, for ten seconds at most.
await() {
	local end=$((SECONDS + 10))
	until "$@"; do
		[ $SECONDS -lt $end ] || die "waited too long for: $*"
		sleep 0.02
	done
}
# One of the nodes in $alive leads and all of them follow it: it is left in $leader.
led() {
	local i
	leader=
	for i in $alive; do [ "$(field "$i" role)" != leader ] || leader=$i; done
	[ -n "$leader" ] || return 1
	for i in $alive; do [ "$(field "$i" leader)" = "n$leader" ] || return 1; done
}
ended() { [ -z "$(pid_of "$1")" ]; }
even() { [ "$(field "$1" revision)" = "$(field "$2" revision)" ]; }

# These options let three nodes share one machine. Real machines need none of them.
apart() { echo "--name n$1 --address 127.0.0.1:${ports[$1]} --data data$1 --config etc$1"; }
etcd_options() { echo "etcd=127.0.0.1:${ports[4]},etcd_tls=off,etcd_root=config"; }
# Sets node N up. Without systemd, the same command starts it again.
start() {
	case $1 in
	1) must "tallyctl init mnt1 $(apart 1) -o timeout=2s" ;;
	2) must "tallyctl join $token mnt2 $(apart 2) -o $(etcd_options)" ;;
	3) must "tallyctl join $token mnt3 $(apart 3) -o consistency=serial" ;;
	esac
}
stop() {
	must "fusermount3 -u mnt$1"
	await ended "$1"
}
pick_ports() {
	local port=$((21000 + RANDOM % 8000))
	ports=(none)
	while [ ${#ports[@]} -le 4 ]; do
		(exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || ports+=("$port")
		port=$((port + 1))
	done
}

three_nodes() {
	say "Three commands make a cluster. The options only keep three nodes apart on one machine."
	start 1
	token=$(sed -n 's/^tallyctl join //p' <<<"$out")
	say "n2 also serves etcd's API for the directory config, here without certificates."
	start 2
	say "n3 reads serially: at once, from its own state."
	start 3
	alive="1 2 3"
	await led
	must "tallyctl --endpoints mnt1 status"
}

edit_and_undo() {
	say "An editor saves through a temporary file." \
		"The log shows one change, and undo takes it back."
	must "echo 'listen 80;' > mnt1/site.conf"
	must "sed -i s/80/8o/ mnt2/site.conf"
	must "tallyctl log -p --limit 1 \$PWD/mnt1/site.conf"
	grep -qx '+listen 8o;' <<<"$out" || die "the log should show the new line"
	must "tallyctl undo \$PWD/mnt1/site.conf"
	must_say "cat mnt2/site.conf" "listen 80;"
	must_say "ls mnt2" "site.conf"
}

write_and_read() {
	say "Write on one mount, read on the others."
	must "mkdir mnt1/config"
	must "echo colour=green > mnt1/config/app"
	must_say "cat mnt2/config/app" "colour=green"
	first=$(field 1 revision)
	must "echo colour=blue > mnt2/config/app"
	must "echo size=10 >> mnt3/config/app"
	must_say "cat mnt1/config/app" $'colour=blue\nsize=10'
	must_say "ls mnt2/config" "app"
}

etcd_clients() {
	say "For etcd's clients, each file is a key."
	must_say "etcdctl --endpoints 127.0.0.1:${ports[4]} get app" $'app\ncolour=blue\nsize=10'
}

look_back() {
	say "Every revision stays: of a file, and of the whole tree."
	must_say "cat mnt1/config/app@$first" "colour=green"
	must "ls mnt1/config/app@"
	[ "$(wc -l <<<"$out")" = 3 ] || die "there should be three revisions"
	must_say "cat mnt1/config/app@-1" "colour=blue"
	must "mv mnt1/config mnt1/etc"
	must "rm mnt1/etc/app"
	must_say "ls mnt2/@$first/config" "app"
	must_say "cat mnt2/@$first/config/app" "colour=green"
	must "echo colour=red > mnt1/etc/app"
}

two_ways_to_read() {
	say "A linearizable mount sees all that was written anywhere before;" \
		"a serial one answers by itself."
	must_say "grep consistency mnt2/@status" "consistency: linearizable"
	must_say "cat mnt2/etc/app" "colour=red"
	must_say "grep consistency mnt3/@status" "consistency: serial"
	await even 2 3
	must_say "cat mnt3/etc/app" "colour=red"
}

death_of_the_leader() {
	local old pid begin gap there
	await led
	old=$leader there=$((leader % 3 + 1))
	say "The leader, n$old, dies. The others go on."
	pid=$(pid_of "$old")
	begin=$(date +%s%N)
	must "kill -9 $pid"
	last_words="written after the death of n$old"
	must "echo $last_words > mnt$there/etc/after"
	gap=$((($(date +%s%N) - begin) / 1000000))
	echo "  (written $gap ms after the kill)"
	[ $gap -le 2000 ] || die "writing went on after $gap ms; 2000 are allowed"
	try "ls mnt$old"
	say "Its mount is dead; a new start clears it."
	start "$old"
	await led
	await even "$old" "$there"
	must_say "cat mnt$old/etc/after" "$last_words"
}

no_majority() {
	say "Two of three are stopped: n1, which is left, has no majority." \
		"A linearizable read and a write wait for timeout=, and fail."
	await even 1 3
	stop 2 && stop 3
	must_time_out "cat mnt1/etc/app"
	must_time_out "echo lost > mnt1/etc/app"
	must "grep -E '^(role|leader|health)' mnt1/@status"
	say "And n3 alone, which reads serially, still answers; it cannot write either."
	start 3
	alive="1 3"
	await led
	await even 1 3
	stop 1
	must_say "cat mnt3/etc/after" "$last_words"
	[ $took -le 500 ] || die "a serial read took $took ms"
	must_time_out "echo lost > mnt3/etc/app"
}

together_again() {
	local i sums=
	say "They are started again, and all three agree."
	start 1 && start 2
	alive="1 2 3"
	await led
	must "echo together again > mnt2/etc/app"
	await even 1 2
	await even 2 3
	for i in 1 2 3; do
		must "cd mnt$i && find . -type f | sort | xargs sha256sum | sha256sum"
		sums="$sums$out"$'\n'
	done
	[ "$(sort -u <<<"${sums%$'\n'}" | wc -l)" = 1 ] || die "the nodes do not agree"
	must "grep -h -E '^(name|role|revision)' mnt1/@status mnt2/@status mnt3/@status"
}

with_mounts() {
	three_nodes
	edit_and_undo
	write_and_read
	etcd_clients
	look_back
	two_ways_to_read
	death_of_the_leader
	no_majority
	together_again
	say "All of them end when they are unmounted."
	stop 1 && stop 2 && stop 3
	[ -z "$(mounts)" ] || die "something is left mounted"
}

ctl() { echo "tallyctl --endpoints data$1"; }
nomount_start() {
	local members=n1=127.0.0.1:${ports[1]}/n2=127.0.0.1:${ports[2]}/n3=127.0.0.1:${ports[3]}
	local options=nomount,name=n$1,cluster=$members
	[ "$1" != 2 ] || options=$options,$(etcd_options)
	must "tallyfs data$1 -o $options"
}
# The arguments are the signal and the node.
nomount_kill() {
	must "kill -$1 $(pid_of "$2")"
	await ended "$2"
}

nomount_write_and_undo() {
	say "Write a file on one node, and read it on the others."
	must "echo colour=green | $(ctl 1) put config/app"
	first=$(field 1 revision)
	must_say "$(ctl 2) get config/app" "colour=green"
	say "For etcd's clients, each file is a key."
	must_say "etcdctl --endpoints 127.0.0.1:${ports[4]} get app" $'app\ncolour=green'
	say "Every revision stays. The log shows a change, and undo takes it back."
	must "echo colour=bleu | $(ctl 2) put config/app"
	must_say "$(ctl 3) get config/app --rev $first" "colour=green"
	must "$(ctl 3) log -p --limit 1 config/app"
	grep -qx '+colour=bleu' <<<"$out" || die "the log should show the new line"
	must "$(ctl 3) undo config/app"
	must_say "$(ctl 1) get config/app" "colour=green"
}

nomount_failures() {
	await led
	local i old=$leader second=$((leader % 3 + 1)) last=$(((leader + 1) % 3 + 1))
	say "The leader, n$old, dies. The others go on."
	nomount_kill KILL "$old"
	must "echo colour=red | $(ctl $second) put config/app"
	must_say "$(ctl $last) get config/app" "colour=red"
	say "n$second stops too, so n$last has no majority. Only a serial read still answers."
	nomount_kill TERM $second
	try "$(ctl $last) --timeout 2s get config/app"
	[ $status -eq 3 ] || die "a read without a majority should time out"
	must_say "$(ctl $last) get config/app --consistency serial" "colour=red"
	say "They are started again, and all three agree."
	nomount_start "$old" && nomount_start $second
	await led
	for i in 1 2 3; do must_say "$(ctl $i) get config/app" "colour=red"; done
}

without_mounts() {
	local i
	say "The demo can't mount here. So three nodes run without mounts, and tallyctl uses them."
	for i in 1 2 3; do nomount_start $i; done
	alive="1 2 3"
	await led
	must "$(ctl 1) status"
	nomount_write_and_undo
	nomount_failures
	say "All of them end on a signal."
	for i in 1 2 3; do nomount_kill TERM $i; done
	say "The mounts were left out, since $no_mount."
}

no_mount=$(tests/scripts/can-mount.sh)
pick_ports
cd "$work" || exit 2
if [ -z "$no_mount" ]; then with_mounts; else without_mounts; fi
echo
echo "the demo did what it says"
