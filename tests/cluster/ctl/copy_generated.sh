# shellcheck shell=sh
# The scripts of test_copy_generated.c. copy.sh explains their variables and helpers.
. "$OLDPWD/tests/cluster/ctl/copy.sh"

# The reload writes a different table.db each time, as postmap does, and adds a line to "runs". This
# returns when the service has noticed the loop.
run_service_that_generates_a_file() {
	mkdir $m1/app
	echo 1 >$m1/app/table
	start_service "$@" -- sh -c "date +%N >$copy/table.db; echo run >>$PWD/runs"
	eventually grep -qs 'own commands' log
}

generated_file_is_published_at_most_three_times() {
	run_service_that_generates_a_file --edits publish
	expect_equal 3 $(wc -l <runs)
}

generated_file_is_reverted_at_most_three_times() {
	run_service_that_generates_a_file --edits revert
	expect_equal 3 $(wc -l <runs)
}

test_command_that_writes_to_the_copy_runs_only_three_times() {
	install_good_conf_and_other
	echo new >$copy/conf
	start_service --edits publish --test "date +%N >$copy/cache; echo run >>runs"
	eventually grep -qs 'own commands' log
	expect_equal 3 $(wc -l <runs)
}
