# shellcheck shell=sh
# The shell tests and scripts of test_stored_revisions.c.
#
# $m1 is the mount of node n1, and ctl1 runs tallyctl on it. The line above a test gives its setup,
# its number of nodes, and any mount options.

barriers() { sed -n 's/^tallyfs_read_barriers_total //p' $m1/@metrics; }

# Each command reads 30 files or versions, so one barrier for each would exceed the limit of 15. Any
# output fails the test.
# TEST: cluster_up 1
history_commands_and_adopt_pass_no_barrier_per_file() {
	export TALLYCTL_STATE=$PWD/state
	mkdir $m1/app
	for i in $(seq 30); do
		echo $i >$m1/app/f$i
		seq $i >$m1/h
	done
	for command in "blame h" "log -p app" "adopt $PWD/app --name app --no-service"; do
		before=$(barriers)
		ctl1 $command >said 2>&1
		count=$(($(barriers) - before))
		[ $count -lt 15 ] || echo "$command passed $count barriers"
	done
	diff -r app $m1/app
}
