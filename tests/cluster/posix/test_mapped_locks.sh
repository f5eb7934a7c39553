# shellcheck shell=sh
# The shell tests and scripts of test_mapped_locks.c. $m1 to $m3 are the mounts of three nodes.

# One tdbtool on each node stores 40 keys in the same database.
# TEST: cluster_up 3 timeout=30s
three_tdbtools_keep_all_keys() {
	echo create $m1/db | tdbtool >/dev/null
	node=0
	for db in $m1/db $m2/db $m3/db; do
		node=$((node + 1))
		seq 40 | sed "s/.*/store key$node-& value/" | tdbtool $db >/dev/null &
	done
	wait
	expect_equal 120 "$(tdbtool $m3/db keys | grep -c '^key ')"
	expect_output "Database integrity is OK and has 120 records." tdbtool $m3/db check
}
