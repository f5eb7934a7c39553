# shellcheck shell=sh
# The shell tests and scripts of test_etcd_data.c.
#
# `etcd` and `put` ask the first node. `post` and open_watch_stream use the last one's JSON gateway,
# where keys are in base64: $key_a is "a". A new cluster is at revision 1. etcd_root=r maps the keys
# to files below r.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.

# $first and $last are the etcd endpoints of the first and the last node.
# etcdctl warns whenever it retries, so stderr is shown only after a failure.
exec 7>&2 2>stderr
trap '[ $? = 0 ] || cat stderr >&7; kill $pids 2>/dev/null || :' EXIT
export ETCDCTL_API=3 no_proxy='*'
key_a='"key":"YQ=="'

etcd() { etcdctl --command-timeout 20s --dial-timeout 20s --endpoints $first "$@"; }
put() { expect_output OK etcd put "$@"; }
grant_lease() { etcd lease grant $1 | cut -d' ' -f2; }
post() { curl -sN -d "$2" http://$last/v3/$1; }
daemon_pid() { cut -d' ' -f1 $1/lock; }
# spawn FILE COMMAND...: runs a command in the background, with its output in FILE.
spawn() { _file=$1; shift; "$@" >$_file 2>&1 7>&- & pids="$pids $!"; }
# open_watch_stream FILE REQUESTS
open_watch_stream() { spawn $1 curl -sN -d "$2" http://$last/v3/watch; }
watch_a_from() { printf '{"create_request":{%s,"start_revision":%d}}' "$key_a" $1; }
progress_request='{"progress_request":{}}'

wait_for() {
	for _ in $(seq 400); do
		eval "$1" >/dev/null 2>&1 && return
		sleep 0.05
	done
	wrong "this never succeeded: $1"
}

# TEST: etcd_up 3 etcd_root=r,inotify
etcd_clients_and_mounts_see_each_others_changes() {
	# A key's leading slash is the directory "%".
	put /a/b 1
	expect_output 1 cat $m3/r/%/a/b
	ctl3 log r/%/a/b | grep -c 'n1[[:space:]]*etcd[[:space:]]' | output_is 1

	# A watcher sees regular files below the root, and a rename as a delete and a put.
	spawn events etcdctl --endpoints $first watch --rev 3 --prefix ''
	printf x >$m3/outside
	printf 2 >$m3/r/f
	mv $m3/r/f $m3/r/g
	ln -s g $m3/r/l
	rm $m3/r/g
	wait_for '[ $(grep -c DELETE events) = 2 ]'
	expect_output 'PUT f 2 DELETE f PUT g 2 DELETE g' xargs <events

	# @watch and inotify see a put.
	expect_output b ls $m3/r/%/a
	spawn lines cat $m3/r/@watch
	spawn notes inotifywait -m -e close_write,delete $m3/r/%/a
	wait_for 'grep established notes'
	wait_for 'etcd put /a/b 2 && grep "put.*%/a/b" lines'
	wait_for 'grep "CLOSE_WRITE.* b" notes'
	expect_output 1 etcd del /a/b
	expect_output l ls $m3/r

	# A value of this size takes several log entries.
	head -c 1400000 /dev/urandom >big
	put big <big
	cmp big $m3/r/big
	etcd get big --print-value-only | head -c 1400000 | cmp big
}

# The flock holds a lease, which etcd's clients must not see, revoke or use. The key of an expired
# lease goes with its directory.
# TEST: etcd_up 1
etcd_leases_expire_and_file_lock_leases_are_hidden_from_clients() {
	exec 9>$m1/locked
	flock 9
	hex=$(ctl1 lease list | grep -o '[0-9a-f]\{16\}')
	id=$(python3 -c "print((0x$hex + 2**63) % 2**64 - 2**63)") # As a signed number.
	expect_output 'found 0 leases' etcd lease list
	post lease/revoke "{\"ID\":$id}" | grep -q 'lease not found'
	post kv/put "{$key_a,\"lease\":$id}" | grep -q 'lease not found'
	post lease/timetolive "{\"ID\":$id}" | grep -o '"TTL":[^,}]*' | output_is '"TTL":"-1"'
	exec 9>&-

	wait_for 'etcd put --lease $(grant_lease 2) d/k v'
	wait_for '[ ! -e $m1/d ]'
}

# Restoring a leased key would forge a lock or a heartbeat. So only app/setting may change.
# TEST: etcd_up 1
undo_and_rollback_skip_leased_keys_and_report_them() {
	report_of() { ctl1 "$@" 2>&1 | sed "s|$m1/||" | grep 'lease\|changed'; }
	skipped_beat='tallyctl: skipped app/beat because of a lease'
	skipped_lock='tallyctl: skipped app/lock/a because of a lease'
	nothing='tallyctl: nothing was undone: files that belong to a lease stay as they are'
	id=$(grant_lease 600)
	put app/setting good
	put --lease $id app/lock/a 1
	put app/setting bad      # Revision 4.
	etcd del app/lock/a >out # Revision 5.
	put --lease $id app/beat 1
	put --lease $id app/beat 2

	report_of undo app/beat | output_is "$skipped_beat" "$nothing"
	report_of undo 5 | output_is "$skipped_lock" "$nothing"
	report_of undo app |
		output_is "$skipped_beat" "$skipped_lock" 'changed app/setting (content)'
	ls $m1/app | output_is beat setting
	report_of rollback app 4 --verbose | output_is "$skipped_beat" "$skipped_lock" \
		'0 added, 1 changed, 0 deleted' '2 skipped because of a lease'
	ls $m1/app | output_is beat setting
	expect_output 2 cat $m1/app/beat
	expect_output bad cat $m1/app/setting

	# The key still belongs to its lease, even after a move.
	mv $m1/app $m1/moved
	etcd lease revoke $id >out
	expect_output setting ls $m1/moved
}

# app/dead/a had the lease and is deleted, and app/living/b has it now. Neither may be restored or
# removed.
# TEST: etcd_up 1
a_dry_run_skips_the_same_leased_keys_as_the_real_run() {
	report_of() {
		ctl1 "$@" --verbose --no-wait >out 2>err
		cat err out | grep -v '^path\|^rev'
	}
	id=$(grant_lease 600)
	put app/setting good
	put --lease $id app/dead/a 1 # Revision 3.
	cp -r $m1/app copy
	put app/setting bad
	etcd del app/dead/a >out
	put --lease $id app/living/b 1
	report_of rollback app 3 --dry-run | output_is \
		'would skip app/living/b because of a lease' \
		'would skip app/dead/a because of a lease' \
		'changed app/setting (content)'
	report_of publish copy --to app --dry-run | output_is \
		'would skip app/living/b because of a lease' \
		'would skip app/dead/a because of a lease' \
		'added   app/dead' \
		'changed app/setting (content)'
	report_of publish copy --to app | output_is \
		'tallyctl: skipped app/living/b because of a lease' \
		'tallyctl: skipped app/dead/a because of a lease' \
		'1 added, 1 changed, 0 deleted' \
		'2 skipped because of a lease'
}

# TEST: etcd_up 1
rollback_refuses_to_give_a_leased_key_a_second_path() {
	put app/k plain # Revision 2.
	etcd del app/k >out
	# app/k is now a directory, so the leased key of that name gets another path.
	put app/k/below 1
	put --lease $(grant_lease 600) app/k 1
	expect_failure 1 'would get two paths' ctl1 rollback app 2
}

# Quick changes through a mount count as one save, which omits temporary names such as b.tmp. Puts
# must not.
# TEST: etcd_up 1
log_and_undo_treat_each_etcd_put_as_a_separate_change() {
	for key in d/a d/b.tmp d/c; do put $key 1; done
	put d/c 2
	ctl1 log d | awk '{ print $1, $4, $5, $6 }' | output_is \
		'5 etcd content d/c' \
		'4 etcd added d/c' \
		'3 etcd added d/b.tmp' \
		'2 etcd added d' \
		'2 etcd added d/a'
	ctl1 undo d >out
	ls $m1/d | output_is a b.tmp c
	expect_output 1 cat $m1/d/c
}

# One stream has two watches. That from revision 3 gets its event, and that from 2 is cancelled.
# TEST: etcd_up 1
a_watch_can_start_at_the_compacted_revision_but_not_before() {
	put a 1
	put a 2
	ctl1 compact 3 >/dev/null
	open_watch_stream out "$(watch_a_from 3)$(watch_a_from 2)$progress_request"
	# The progress response comes last, and has the watch ID -1.
	wait_for 'grep \"-1\" out'
	expect_output 2 grep -c created out
	grep -o '"\(mod\|compact\)_revision":"3"' out | sort |
		output_is '"compact_revision":"3"' '"mod_revision":"3"'
	tail -1 out | grep -o '"\(revision\|watch_id\)":[^,}]*' |
		output_is '"revision":"3"' '"watch_id":"-1"'
}

# The watch begins at revision 4, so it must get neither the put of revision 3, nor progress before
# it.
# TEST: etcd_up 1
a_watch_from_a_future_revision_gets_no_earlier_event_or_progress() {
	put a 1 # Revision 2.
	# The refusal of the last request shows that the node has handled the others.
	open_watch_stream out "$(watch_a_from 4)$progress_request$(watch_a_from -1)"
	wait_for 'grep canceled out'
	put a 2
	put a 3
	wait_for 'grep events out'
	grep -o 'etcdserver[^"]*\|"mod_revision[^,]*' out | output_is \
		'etcdserver: mvcc: required revision has been compacted' '"mod_revision":"4"'
	# The responses are: created, canceled, and one event.
	expect_output 3 wc -l <out
}

start_etcdctl_watch() {
	rm -f out
	sh -c "timeout 100 etcdctl --endpoints $first watch seen || echo \$?" >out 2>&1 7>&- &
	wait_for 'etcd put seen 1; grep PUT out'
}

# After a restore, etcd's clients can't read revision 2, but the mount and tallyctl still can.
assert_history_is_compacted_only_for_etcd_clients() {
	etcd get --rev 2 a 2>&1 | grep -c '^Error.*compacted' | output_is 1
	expect_output 1 cat $m1/a@2
	expect_output 1 cat $m1/a@-1
	ctl1 log / | grep -c '[[:space:]]a$' | output_is 2
	ctl1 undo a >/dev/null 2>&1
	expect_output 1 cat $m1/a
}

# The puts are concurrent, so that several of them are applied at once.
# TEST: etcd_up 1
a_watcher_that_is_up_to_date_gets_a_response_for_each_revision() {
	open_watch_stream live "$(watch_a_from 2)"
	wait_for 'grep created live'
	curl -s -Z --parallel-immediate -d "{$key_a}" "http://$last/v3/kv/put?[1-200]" >puts 2>&1
	open_watch_stream late "$(watch_a_from 2)"
	wait_for 'grep mod_revision.:.201 live'
	wait_for 'grep mod_revision.:.201 late'
	# Each live response has the revision of its event. The late watcher gets one batch.
	expect_output 200 grep -c '"revision":\("[0-9]*"\).*"mod_revision":\1' live
	expect_output 1 grep -c events late
}

# TEST: etcd_up 3 etcd_root=r
etcd_compact_applies_on_all_nodes_but_keeps_file_history() {
	put a 1
	put a 2
	expect_output 'compacted revision 3' etcd compact 3
	first=$last # Ask another node from here on.
	etcd get --rev 2 a 2>&1 | grep -c '^Error: .*has been compacted' | output_is 1
	etcd get --rev 3 a | output_is a 2
	open_watch_stream out "$(watch_a_from 2)"
	wait_for 'grep canceled out'
	expect_output '"compact_revision":"3"' grep -o 'events\|"compact_revision[^,}]*' out

	expect_output 1 cat $m3/r/a@2
	ctl3 undo r/a >/dev/null
	expect_output 1 cat $m3/r/a
}

# TEST: etcd_up 1
a_put_triggers_on_change_and_progress_notifications() {
	mkdir $m1/d
	spawn said $ctl --timeout 30s --endpoints $d1 on-change d/ -- \
		sh -c "cat $m1/d/k >>$PWD/seen"
	wait_for 'grep watching said'
	put d/k new
	wait_for 'grep new seen'

	# Only watcher 2 asks for progress. The put is no event for either watcher.
	watch_a() { echo "{\"create_request\":{$key_a,\"watch_id\":$1,\"progress_notify\":$2}}"; }
	open_watch_stream out "$(watch_a 1 false)$(watch_a 2 true)"
	wait_for '[ $(grep -c created out) = 2 ]'
	put other 1
	wait_for 'grep revision.:.4 out'
	grep -v created out | grep -o 'events\|"watch_id":[^,}]*' | sort -u |
		output_is '"watch_id":"2"'
}

# The paused writer cannot say whether it has closed the file, so its save must come first. That
# writer has a held save of k on n3. The put must return it as the previous value.
# TEST: etcd_up 3 timeout=50s,writeback_idle=0
a_put_is_ordered_after_a_pending_save_of_a_frozen_node() {
	put k old
	spawn out sh -c "exec 8>$m3/k; printf held >&8; mkdir ready; exec sleep 600"
	wait_for '[ -d ready ]'
	kill -STOP $(daemon_pid $d3)
	etcd put --prev-kv k new >previous || :
	kill -CONT $(daemon_pid $d3)
	kill $pids
	wait
	output_is <previous OK k held
	expect_output new cat $m3/k
}

# TEST: etcd_up 2
calls_that_require_a_leader_fail_when_the_node_loses_it() {
	watch="{\"create_request\":{$key_a}}" require_leader='Grpc-Metadata-Hasleader: true'
	put a 1
	# etcdctl always requires a leader.
	spawn grpc etcdctl --dial-timeout 20s --endpoints $first watch --rev 1 a
	spawn strict curl -sN -d "$watch" -H "$require_leader" http://$first/v3/watch
	spawn plain curl -sN -d "$watch" http://$first/v3/watch
	wait_for 'grep PUT grpc && grep created strict && grep created plain'

	kill -STOP $(daemon_pid $d2)
	wait_for 'grep "no leader" grpc && grep "no leader" strict'
	curl -s -H "$require_leader" -d '{}' http://$first/v3/maintenance/status |
		grep -q 'etcdserver: no leader'

	# The watch without the header has survived.
	kill -CONT $(daemon_pid $d2)
	wait_for 'etcd put a 2'
	wait_for "grep $(printf 2 | base64) plain"
}

only_serializable_health_probes_succeed_without_a_quorum() {
	http_status() { curl -so /dev/null -w '%{http_code}' "http://$first/$1"; }
	expect_output 503 http_status health
	expect_output 503 http_status readyz
	expect_output 200 http_status livez
	expect_output 200 http_status 'health?exclude=NOSPACE&serializable=true'
	expect_output 200 http_status 'readyz?exclude=linearizable_read'
	expect_output 200 http_status readyz/serializable_read
	expect_output 200 http_status readyz/data_corruption
}

# Reading @metrics counts as leased reads too, but as far fewer than 100.
# TEST: etcd_up 2 consistency=leased,timeout=50s
etcd_reads_use_the_read_lease_and_stay_fresh() {
	leased_reads() { sed -n 's/^tallyfs_leased_reads_total //p' $m2/@metrics; }
	get_a_times() { curl -s -d "{$key_a}" "http://$last/v3/kv/range?[1-$1]"; }
	wait_for 'before=$(leased_reads); get_a_times 200
		[ $(($(leased_reads) - before)) -gt 100 ]'
	for value in 1 2 3; do
		put a $value
		get_a_times 1 | grep -o '"value":[^,}]*' |
			output_is "\"value\":\"$(printf $value | base64)\""
	done
}

# The C test has put 3 into a, and frozen n1.
degraded_serial_does_not_apply_to_etcd_reads() {
	wait_for 'grep "read_lease: none" $m2/@status'
	post kv/range "{$key_a}" | grep -q 'timed out'
	post kv/range "{$key_a,\"serializable\":true}" | grep -q $(printf 3 | base64)
	expect_output 3 cat $m2/a
}
