# shellcheck shell=sh
# The shell functions of test_file_systems.c.

# The log and the store of this data directory must have the attribute C.
assert_not_copy_on_write() {
	lsattr $1/store/data.mdb $(find $1 -name '*.wal') >flags
	expect_output "" awk '$1 !~ /C/' flags
}

on_btrfs_new_data_is_not_copy_on_write() {
	assert_not_copy_on_write $d1
	ctl1 doctor >said || :
	expect_failure 1 "" grep copy-on-write said

	# Restore a backup below a directory with copy-on-write and compression.
	mkdir $d1/other
	chattr -C $d1/other
	chattr +c $d1/other
	ctl1 backup saved >/dev/null
	$ctl snapshot restore saved $d1/other/new >/dev/null
	assert_not_copy_on_write $d1/other/new
}

make_data_copy_on_write() (
	cd $d1 || exit
	chattr -C . store wal
	for f in store/data.mdb wal/*.wal; do
		cat $f >new
		mv new $f
	done
)

# Only the last segment of the log is still written.
is_converted() {
	lsattr $d1/store/data.mdb "$(find $d1 -name '*.wal' | sort | tail -n 1)" >flags
	[ "$(awk '$1 ~ /C/' flags | wc -l)" = 2 ]
}

take_snapshot_that_doctor_reports() {
	mount $(losetup -nO NAME -j $d1.img) $d1.top
	btrfs -q subvolume snapshot $d1.top $d1.top/snapshot
	umount $d1.top
	ctl1 doctor >said || :
	expect_output 1 grep -c 'shares blocks with a snapshot' said
}
