# shellcheck shell=sh
# The shell tests and scripts of test_safeguards.c.
#
# $m1 is the mount of node n1, and ctl1 runs tallyctl on it. The line above a test gives its setup,
# its number of nodes, and any mount options. expect_words compares output with its lines joined by
# spaces.
. "$OLDPWD/tests/cluster/ctl/expect.sh"

# Revisions 2, 3 and 4 write "1", "2" and "3" to both t/f and t/g.
publish_three_versions() {
	mkdir src
	for version in 1 2 3; do
		echo $version | tee src/f >src/g
		ctl1 publish src --to t >said
	done
}

# Prints the contents of t/f and t/g after a rollback with these arguments.
after_rollback() { ctl1 rollback "$@" >said && cat $m1/t/*; }

# The expected words are the contents of t/f and t/g. Each rollback builds on the previous one.
# TEST: cluster_up 1 timeout=30s
rollback_with_a_negative_number_counts_versions_back() {
	publish_three_versions
	expect_words '3 3' after_rollback t -2 --dry-run
	expect_words '1 1' after_rollback t -2
	expect_words '3 1' after_rollback -1 $m1/t/f # A rollback is a version too.
	expect_words '2 2' after_rollback 3 t        # A positive number is a revision.
	expect_words '3 1' after_rollback / -1
	rm $m1/t/f
	expect_words '3 1' after_rollback t/f -1
	echo 4 >$m1/t/f
	echo 5 >$m1/t/f
	expect_words '4 1' after_rollback t/f @-1
}

# publish_with_mtime SECONDS [OPTION]: changes the three files in src, and publishes them as t.
publish_with_mtime() {
	echo x | tee -a src/* >said
	touch -d @$1 src/*
	ctl1 publish src --to t $2 >said
}

# expect_mtime SECONDS|now: checks all three files. Only a current time has ten digits.
expect_mtime() { expect_equal "$1 $1 $1" "$(stat -c %Y $m1/t/* | sed -E 's/.{10}/now/' | xargs)"; }
set_mtime() { touch -d @$1 $m1/t/*; }

# Programs such as make would miss a change whose mtime does not advance.
# TEST: cluster_up 1 timeout=30s
publish_undo_and_rollback_advance_the_mtime_of_changed_content() {
	# The public files keep their inodes, and the private file gets a new one.
	mkdir src
	touch src/small src/private
	chmod 600 src/private
	seq 9999 >src/large
	# The source's mtime is used only if it is later than that of the shared file.
	publish_with_mtime 5
	expect_mtime 5
	publish_with_mtime 6
	expect_mtime 6
	publish_with_mtime 6
	expect_mtime now
	publish_with_mtime 7
	expect_mtime now

	set_mtime 5
	publish_with_mtime 6
	ctl1 undo t >said
	expect_mtime now
	set_mtime 5
	ctl1 rollback t 2 >said
	expect_mtime now
	# This rollback changes only the modes.
	set_mtime 5
	chmod 666 $m1/t/*
	ctl1 rollback t 2 >said
	expect_mtime 5
	rm $m1/t/*
	ctl1 rollback t 2 >said
	expect_mtime now
	# The cluster undoes a publish that is not confirmed.
	set_mtime 5
	publish_with_mtime 6 --confirm=1s
	eventually eval '! cmp -s src/small $m1/t/small'
	expect_mtime now
}
