# shellcheck shell=sh
# The scripts of test_mirror_missing.c. See tests/lib/script.h.

assert_on_change_sees_new_file() {
	rm -f said seen
	$ctl --endpoints $d2 on-change etc/d --settle 1ms -- \
		sh -c "test -e $m2/etc/$1; echo \$? >>seen" 2>said &
	trap 'kill $!' EXIT
	eventually grep -qs watching said
	ln -s . $m1/etc/$1
	eventually test -s seen
	expect_output 0 head -1 seen
}
