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

# has_format_10 MOUNT: only in that format does a chmod that changes nothing leave the ctime.
has_format_10() {
	before=$(stat -c %.9Z "$1")
	chmod u+r "$1" || wrong "chmod $1"
	[ "$(stat -c %.9Z "$1")" = "$before" ]
}

expect_format_9() {
	for mount; do
		if has_format_10 "$mount"; then wrong "$mount has format 10"; fi
	done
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

# n1 runs the old version, which would take a new field of a compaction for a full one.
expect_no_cut_in_a_mixed_cluster() {
	expect_failure 1 'upgrade all members' ctl2 compact now web/f
	expect_failure 1 '0.9.0' ctl1 compact now web/f
	expect_output one cat "$m1/web/f@-1"
	eventually doctor_says '^ok +options '
}

# Without cuts, a full quota shortens the history of all paths.
expect_warning_that_all_paths_lose_history() {
	eventually ctl2 move-leader n2 >said
	eventually doctor_says '^warning +history .* quota was full: for all paths, .*: web/busy \('
	ctl2 status --health | grep -q 'healthy.*; warning: the history is shorter'
	ctl2 status --health --json | grep -q '"warning":"the history is'
	grep -q '^health: ok, but the history is' "$m2/@status"
	expect_output 3 grep -cE '^tallyfs_(healthy 1|history_short 1|history_seconds [0-9]+)$' \
		"$m2/@metrics"
}

# with old|new COMMAND...: runs that version of tallyctl for its own copy of "app", which is the
# directory of that name. $old is the program of 0.8.0.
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

# expect_undo_of_a_file_reverts_chown UID: an undo of one file does not restore the record.
expect_undo_of_a_file_reverts_chown() {
	before=$(stat -c %u new/f)
	chown $1 new/f
	with new publish
	with new pull
	ctl1 undo --no-wait app/f >said
	with new pull
	expect_output $before stat -c %u new/f
}

# Nothing can store a single file's owner or a member's own options yet.
expect_mixed_cluster_says_what_it_cannot_record() {
	export TALLYCTL_STATE=$PWD/state-single
	chmod 755 .
	touch single
	ctl2 adopt $PWD/single --name single --no-service >said 2>&1
	expect_failure 1 'leave it out' ctl2 adopt $PWD/single --no-service --local --test true
	chown 7 single
	ctl2 publish --no-wait $PWD/single >said 2>&1
	grep -q 'warning: .* run chown on the other' said || wrong "$(cat said)"
	ctl2 unadopt $PWD/single >said 2>&1
}

# expect_replacement_warns PORT CLIENT_PORT: n4 replaces n3, which is down.
expect_replacement_warns() {
	ctl1 member add n3 127.0.0.1:1 >said 2>&1
	trap 'kill $(cut -d" " -f1 new/lock); flock new/lock true' EXIT
	token=$(ctl2 token | sed -n 's/^tallyctl join //p')
	TALLYCTL_STATE=$PWD/state $ctl --timeout 30s join $token $PWD/shared \
		--replace n3 --yes --name n4 --no-service --data new --config conf \
		--address 127.0.0.1:$1 -o client=127.0.0.1:$2 >said 2>&1 || wrong "$(cat said)"
	grep -q 'warning: .* copies of n3, so adopt' said || wrong "$(cat said)"
}

expect_owners_in_the_record() {
	expect_chown_arrives old new 50$1
	expect_chown_arrives new old 60$1
}

mirror_is_upgraded() {
	ctl1 mirror list >said && ! grep -q '0\.8\.0' said
}

expect_owners_in_attributes() {
	eventually mirror_is_upgraded
	TALLYCTL_STATE=$PWD/state-old $old pull --follow $PWD/old >said-service 2>&1 &
	eventually doctor_says '^warning +copies +n1: .* still runs 0.8.0'
	kill -KILL $!
	wait $! 2>said || :
	# The record is still written for a copy that last reported with 0.8.0.
	expect_chown_arrives new old 6999
	with old unadopt
	record=$(cat $m1/app/.tallyfs-owners~)
	chown 7000 new/f
	with new publish
	expect_output "$record" cat $m1/app/.tallyfs-owners~
	$old --endpoints $d1 log -p app >said
	# The old version changes only the record, which the attribute must not hide.
	rm -r old
	with old adopt --name app --no-service
	expect_chown_arrives old new 8000
}
