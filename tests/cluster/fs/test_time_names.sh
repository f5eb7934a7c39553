# shellcheck shell=sh
# Tests names that end in a time with an offset, which select an old version unless a file has them.
# 4711 is the uid of an ordinary user.

as_user() { setpriv --reuid 4711 --regid 4711 --clear-groups "$@"; }
# Saves "one" in $m1/d/app, and sets $time to a later moment, with an offset.
save_app() {
	chmod 755 .
	mkdir -m 777 $m1/d
	echo one | as_user dd of=$m1/d/app conv=fsync status=none
	time=$(TZ=CET-1 date +%FT%T.%N%:z)
}

# TEST: cluster_up 2 allow_other,timeout=30s
a_copy_can_be_named_after_the_time() {
	save_app
	now=$(date -Is)
	as_user cp -p $m1/d/app $m1/d/app@$now
	echo real >$m1/d/app@$time
	echo aged >$m1/d/app@0.001s
	sync $m1/d/app@*
	expect_output one cat $m2/d/app
	expect_output real cat $m2/d/app@$time
	expect_output aged cat $m2/d/app@0.001s
	echo two | dd of=$m1/d/app conv=fsync status=none
	expect_output one cat $m2/d/app@$now
	expect_output 4 sh -c "ls $m2/d | wc -l"
	rm $m1/d/app@$time
	expect_output one cat $m1/d/app@$time
}

# mkdir(2) and symlink(2) fail in the kernel once a lookup has found the old version.
# TEST: cluster_up 2 allow_other,timeout=30s
a_directory_or_link_gets_such_a_name_by_a_rename() {
	save_app
	expect_failure 1 'File exists' mkdir $m1/d@$time
	cp -a $m1/d $m1/new
	echo real >$m1/new/app
	mv -T $m1/new $m1/d@$time
	expect_output real cat $m1/d@$time/app
	ln -s elsewhere $m1/d/new
	mv -T $m1/d/new $m1/d/app@$time
	expect_output elsewhere readlink $m2/d/app@$time
	expect_output one cat $m2/d/app
}

# TEST: cluster_up 1 allow_other,timeout=30s
only_replacing_such_a_name_hides_the_old_version() {
	save_app
	for write in ">>$m1/d/app@$time" "<>$m1/d/app@$time" ">$m1/d/app@now" ">$m1/d/@$time/app" \
		"3<$m1/d/app@$time >/dev/fd/3"; do
		expect_failure 2 'Read-only' sh -c ": $write"
	done
	expect_output app ls $m1/d
	expect_output one cat $m1/d/app@$time
}
