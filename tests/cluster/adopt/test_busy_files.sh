# shellcheck shell=sh
# Tests on-change on a path that never comes to rest. $m1 is the mount, and $d1 the data directory.

# TEST: cluster_up 1 timeout=30s
on_change_runs_although_a_file_keeps_being_touched() {
	mkdir $m1/up
	(while :; do touch $m1/up/heartbeat; sleep 0.1; done) &
	toucher=$!
	$ctl --endpoints $d1 on-change up --settle 3s -- sh -c "ls $m1/up >rendered" >said 2>&1 &
	watcher=$!
	trap 'kill $toucher $watcher; wait' EXIT
	eventually grep -q watching said
	echo 1 >$m1/up/real
	eventually grep -qsx real rendered
}
