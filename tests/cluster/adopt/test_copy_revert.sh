# shellcheck shell=sh
# Tests `--edits revert`, which undoes the local edits of an adopted copy. copy.sh explains the
# variables and helpers.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it. Likewise for n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
# - The reload `sh load` copies both into the file "loaded", and fails on the word "bad".
# - Local files that a pull displaces are kept in state/*/replaced.
# - expect_words compares output with its lines joined by spaces.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# Files that --force has replaced are all kept. Only the backups of automatic reverts are limited.
# The forced pull replaces 110 files, and the two rounds revert 220. The huge file can't be backed
# up, so it stays.
# TEST: cluster_up 1
revert_skips_a_huge_file_and_keeps_only_100_backups() {
	mkdir $m1/app $copy
	(cd $copy && touch $(seq 110))
	pull --force --edits revert
	truncate -s 10G $copy/huge
	for round in a b; do
		(cd $copy && touch $(seq -f $round%g 110))
		pull --edits revert
	done
	echo 1 >$m1/app/f
	pull --edits revert
	expect_words 'f huge' ls $copy
	expect_equal 110 $(find state/*/replaced -type f | wc -l)
	expect_equal 100 $(find state/*/reverted -type f | wc -l)
}

# A revert must not load what this machine has published while the shared files are held back. The
# world-writable shared file holds them back, so "untried" has never been installed by a pull.
# TEST: cluster_up 1
revert_loads_only_the_last_good_files() {
	install_good_conf_and_other --edits revert
	echo untried >$copy/conf
	ctl1 publish --no-wait $copy >said
	chmod o+w $m1/app/other
	echo intruder >$copy/other
	start_service --edits revert -- sh load
	eventually grep -qs 'reverted the local edits' log
	expect_words 'good good' cat loaded
}

# The shared "bad" fails to load and is rolled back ("are back"). A local edit must still be
# reverted, and the copy must still count as failed.
# TEST: cluster_up 1
edits_are_reverted_while_the_shared_files_fail_to_load() {
	install_good_conf_and_other --edits revert
	start_service --edits revert -- sh load
	echo bad >$m1/app/other
	eventually grep -qs 'are back' log
	echo intruder >$copy/conf
	eventually file_is $copy/conf good
	eventually eval "ctl1 status | grep -q 'app: failed'"
}

# TEST: cluster_up 2
edits_are_reverted_without_a_quorum() {
	install_good_conf_and_other --edits revert
	$ctl pull --follow $copy --timeout 1s >log 2>&1 &
	pids=$!
	eventually grep -qs watching log
	umount $m2 # This stops one of the two members.
	eventually grep -qs 'waiting for the cluster' log
	echo intruder >$copy/conf
	eventually file_is $copy/conf good
}
