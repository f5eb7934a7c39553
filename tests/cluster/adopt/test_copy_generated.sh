# shellcheck shell=sh
# Tests that the service of a copy slows down when its own commands write to the copy. copy.sh
# explains the variables and helpers.
#
# The rest is the time for which the service waits before it publishes or reverts an edit. From the
# third time in a row, it doubles from 2 seconds.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
. "$OLDPWD/tests/cluster/adopt/copy.sh"

has_run() { [ $(wc -l <runs) -ge $1 ]; }

# expect_last_rest_of SECONDS: the last two runs must be at least that far apart.
expect_last_rest_of() {
	set -- $1 $(tail -n 2 runs)
	[ $(($3 - $2)) -ge $1 ] || wrong "the runs were at $(cat runs)"
}

# The reload writes a different table.db each time, as postmap does, and adds the time to "runs".
# This returns when the service has noticed the loop.
run_service_that_generates_a_file() {
	mkdir $m1/app
	echo 1 >$m1/app/table
	start_service "$@" -- sh -c "date +%N >$copy/table.db; date +%s >>$PWD/runs"
	eventually grep -qs 'table.db keeps changing' log
}

# TEST: cluster_up 1
generated_file_is_published_less_and_less_often() {
	run_service_that_generates_a_file --edits publish
	eventually has_run 6
	expect_last_rest_of 8
	# A manual pull resets the rest, which would be 32 seconds before the eighth run.
	ctl1 pull $copy 2>said
	eventually has_run 8
	set -- $(tail -n 2 runs)
	[ $(($2 - $1)) -lt 32 ] || wrong "the runs were at $(cat runs)"
}

# TEST: cluster_up 1
generated_file_is_reverted_less_and_less_often() {
	run_service_that_generates_a_file --edits revert
	eventually has_run 6
	expect_last_rest_of 8
}

# TEST: cluster_up 1
test_command_that_writes_to_the_copy_runs_less_and_less_often() {
	install_good_conf_and_other
	echo new >$copy/conf
	start_service --edits publish --test "date +%N >$copy/cache; date +%s >>runs"
	eventually grep -qs 'cache keeps changing' log
	eventually has_run 5
	expect_last_rest_of 8
}
