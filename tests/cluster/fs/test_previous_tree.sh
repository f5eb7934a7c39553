# shellcheck shell=sh
# Tests DIR@-N. A change on another node always begins a new save, so the tests take turns between
# the mounts $m1 and $m2 instead of pausing. 4711 is the uid of an ordinary user.

# save TEXT FILE: without fsync, the revision could come after that of the next command.
save() { echo $1 | dd of=$2 conv=fsync status=none; }
as_user() { setpriv --reuid 4711 --regid 4711 --clear-groups "$@"; }

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
the_previous_directory_is_what_rollback_restores() {
	mkdir -p $m1/flags/sub
	save 3 $m1/flags/sub/f
	chmod 775 $m2/flags
	save 4 $m1/flags/sub/f
	save 5 $m2/flags/sub/f
	touch $m1/flags/sub/f $m1/flags/.f.swp
	expect_output 4 cat $m1/flags@-1/sub/f
	expect_output 4 cat $m1/flags/@-1/sub/f
	expect_output 4 cat $m1/@-1/flags/sub/f
	expect_output 3 cat $m1/flags@-2/sub/f
	expect_output 755 stat -c %a $m1/flags@-3
	expect_failure 2 'No such file' ls $m1/flags@-4
	ctl1 rollback flags -1 >/dev/null
	expect_output 4 cat $m1/flags/sub/f
	rm -r $m2/flags
	expect_output 4 cat $m1/flags@-1/sub/f
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
the_previous_directory_does_not_reveal_whether_a_private_file_has_changed() {
	chmod 755 .
	mkdir $m1/d
	save 1 $m1/d/f
	save secret $m1/d/key
	chmod 600 $m1/d/key
	save 2 $m2/d/f
	expect_output 1 as_user cat $m1/d@-1/f
	save secret $m1/d/key
	expect_failure 1 'Permission denied' as_user cat $m1/d@-1/f
	expect_output 1 cat $m1/d@-1/f
}
