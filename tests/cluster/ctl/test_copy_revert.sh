# shellcheck shell=sh
# Tests `--edits revert`, which undoes the local edits of an adopted copy. copy.sh explains the
# variables and helpers.
. "$OLDPWD/tests/cluster/ctl/copy.sh"

# Files that --force has replaced are all kept. Only the backups of automatic reverts are limited.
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

# A revert must not load what this machine has published while the shared files are held back.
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
