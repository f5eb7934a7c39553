# shellcheck shell=sh
# The scripts of test_snapshot.c. See tests/lib/script.h.

assert_save_ignores_existing_tmp_files() {
	echo kept >victim
	ln -s victim a.tmp
	touch b.tmp
	chown 4711 b.tmp
	ctl1 snapshot save a >/dev/null
	ctl1 snapshot save b >/dev/null
	expect_output kept cat victim
	stat -c '%u %a' a b | output_is '0 600' '0 600'
}

assert_snapshots_pass_through_pipes() {
	echo 1 >$m1/f
	# The summary goes to stderr, and matches that of the piped data.
	ctl1 backup - 2>summary | tee piped | $ctl snapshot status - >status
	cmp summary status
	ctl1 snapshot save - --json 2>summary >plain
	expect_output 1 grep -c checksum summary
	cat plain | $ctl snapshot restore - new | grep keys | output_is 'keys: 1'
}
