# shellcheck shell=sh
# The shell functions of test_quota.c.

publish_four_trees() {
	mkdir t
	head -c 3800000 /dev/zero | split -b 3800 - t/
	for i in 1 2 3 4; do
		ctl1 publish t --to zones/$i >/dev/null
	done
}

copy_saved_data_to_disk() {
	# The daemon's own files are not copy-on-write either.
	[ "${TEST_DISK_FS:-}" != btrfs ] || chattr +C $d1
	cp -a --sparse=never saved/. $d1
	sync -f $d1
}
