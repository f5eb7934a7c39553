# shellcheck shell=sh
# The scripts of test_upgrade_rolling.c. $m4 is the mount of a mirror.

# repeat COMMAND...: runs the command until the file $stop exists. $n counts the passes from 0, and
# the file $passes gets a line after each.
repeat() {
	n=0
	until [ -e "$stop" ]; do
		"$@"
		n=$((n + 1))
		echo $n >>"$passes"
	done
}

slowly() {
	"$@"
	sleep 0.05
}

print_pass() { echo $((n + 1)); }
read_line() { read -r line <"$1"; }

# save NODE: creates a file, appends to the common log, and increments the common counter.
save() {
	echo $n >"$1/$n"
	echo "$1 $n" >>log
	flock counter.lock sh -ec 'n=$(cat counter); echo $((n + 1)) >counter'
}

# A node that stops can fail a put, so only the puts that have succeeded are recorded.
put_next_key() {
	until key=$((key + 1)) && etcdctl put etcd/$key $key; do
		[ ! -e "$stop" ] || exit 0
	done
	echo etcd/$key >>acknowledged
}

# A watch is refused if it reconnects to a member that has no leader at that moment (docs/etcd.md).
# Only that error restarts the watch.
watch_keys() {
	until setpriv --pdeathsig KILL etcdctl watch --rev 1 --prefix etcd/ >events 2>why; do
		cat why
		grep -q 'no leader' why
	done
}

list_mount_ids() {
	for mount in "$m1" "$m2" "$m3" "$m4"; do
		findmnt -nro ID,MAJ:MIN -M "$mount"
	done
}

expect_every_save() {
	for i in 0 1 2; do
		name=n$((i + 1))
		seq 0 $(($(wc -l <load$i.passes) - 1)) >expected
		sed "s|^|$m1/$name/|" expected | xargs cat | diff expected -
		sed -n "s/^$name //p" "$m1/log" | diff expected -
	done
	cat load[012].passes | wc -l | diff "$m1/counter" -
}

expect_every_put_stored_and_watched() {
	grep -xFf acknowledged events | diff acknowledged -
	while read -r key; do
		expect_equal "$key" "etcd/$(cat "$m2/$key")"
	done <acknowledged
}

# adopt_web TALLYCTL: adopts etc/web on n2. Its reload command copies conf to the file "live".
adopt_web() {
	mkdir -p etc
	mkdir -m700 etc/web
	echo first >etc/web/conf
	TALLYCTL_STATE=$PWD/state "$1" --timeout 25s --endpoints "$d2" \
		adopt --private --name web etc/web -- cp "$PWD/etc/web/conf" "$PWD/live" 2>&1
}

expect_complete_logs_and_watches() {
	for i in 0 1 2 3; do
		diff load$i.passes "$m4/log$i"
	done
	diff -r "$m1" "$m4"
	expect_output '' cat load?.said
	diff watch1.said watch4.said
	# Each call of assert_services_work has changed conf once.
	expect_output 7 grep -c conf watch1.said
	expect_equal 0 "$(cat log[1-4] | grep -c 'is dropped')"
}

# has_format FORMAT NODE: a store takes the format of its commands. A snapshot has it at byte 22,
# in the state of its manifest.
has_format() {
	ctl$2 put format-probe "$1" >said
	rm -f probe.snap
	ctl$2 snapshot save probe.snap >said 2>&1
	[ "$(od -An -tu4 -j22 -N4 probe.snap)" -eq "$1" ]
}

# expect_format FORMAT NODE...
expect_format() {
	format=$1
	shift
	for node; do
		has_format $format $node || wrong "n$node does not have format $format"
	done
}

# n1 has the new version, and n2 the old one. Neither may act without the condition.
expect_no_conditions() {
	mkdir $m1/d
	echo keep >$m1/d/f
	echo new >$m1/d/new
	now=$(sed -n 's/^revision: //p' $m1/@status)
	expect_failure 1 'not supported' mv $m1/d/new $m1/d/f@if@$now
	expect_failure 1 'not supported' touch $m1/d/a@lease@5
	expect_failure 1 'all members are upgraded' $ctl hold $m1/d/a text -- true
	for node in 1 2; do
		expect_failure 1 '' ctl$node put d/f other --if-unchanged $now
		expect_failure 1 '' ctl$node del d/f --if-unchanged $now
	done
	ls $m2/d | output_is f new
	expect_output keep cat $m2/d/f
}

# expect_readable_history TALLYCTL
expect_readable_history() {
	for command in log 'log --all' show blame 'undo --dry-run'; do
		# shellcheck disable=SC2086
		"$1" --endpoints "$d1" $command web/f | head -1 | grep -q ' n2 ' || wrong "$command"
	done
}

doctor_says() {
	ctl2 doctor >said || :
	grep -qE "$1" said
}

# with old|new COMMAND...: runs that version of tallyctl for its own copy of "app", which is the
# directory of that name. $old is the program of 0.9.0.
with() {
	version=$1 program=$ctl
	shift
	[ $version = new ] || program=$old
	TALLYCTL_STATE=$PWD/state-$version $program --timeout 30s --endpoints $d1 \
		"$@" $PWD/$version >said 2>&1 || wrong "$(cat said)"
}

adopt_with_both_versions() {
	chmod 755 .
	mkdir -m 755 old
	touch old/f
	with old adopt --name app --no-service
	with new adopt --name app --no-service
}

# expect_chown_arrives FROM TO UID
expect_chown_arrives() {
	chown $3 $1/f
	with $1 publish
	with $2 pull
	expect_output $3 stat -c %u $2/f
}

# expect_undo_of_a_file_reverts_chown UID
expect_undo_of_a_file_reverts_chown() {
	before=$(stat -c %u new/f)
	chown $1 new/f
	with new publish
	with new pull
	ctl1 undo --no-wait app/f >said
	with new pull
	expect_output $before stat -c %u new/f
}

expect_chown_arrives_both_ways() {
	expect_chown_arrives old new 50$1
	expect_chown_arrives new old 60$1
	expect_output f ls -A $m1/app
}

succeeds() { "$@" >said 2>&1 || wrong "$*: $(cat said)"; }

# expect_commands_of_0_9_0_work TALLYCTL DATA NAME: NAME is that of a new copy with a single file.
expect_commands_of_0_9_0_work() {
	export TALLYCTL_STATE=$PWD/state-$3
	run="$1 --timeout 30s --endpoints $2"
	chmod 755 .
	echo secret >$3
	succeeds $run adopt $PWD/$3 --name $3 --no-service
	succeeds $run adopt $PWD/$3 --no-service --local --test true
	chown 7 $3
	echo public >$3
	succeeds $run publish --no-wait $PWD/$3
	succeeds $run log -p $3
	grep -q ':root' said || wrong "no owner: $(cat said)"
	expect_output secret $run get $3@-1
	succeeds $run unadopt $PWD/$3
	succeeds $run compact now $3 --yes
	test ! -e $m1/$3@-1
	succeeds $run token --once
	succeeds $run token --mirror site-$3
}
