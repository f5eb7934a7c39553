# shellcheck shell=sh
# The shell functions of test_real_etc.c.

# Prints the attributes and the checksum of each file in a tree.
describe() (
	cd $1
	find . -type f -exec sha256sum {} + | sort
	find . -type d -printf '%p %m %U:%G %T@\n' -o -printf '%p %y %m %U:%G %T@ %n %l\n' | sort
)

assert_all_trees_equal_the_original() {
	describe original >expected
	for m in $m1 $m2 $m3; do
		describe $m/etc | diff expected -
	done
}

assert_history_is_equal_complete_and_readable() {
	ctl1 log etc --all >history
	ctl2 log etc --all | diff history -
	ctl3 log etc --all | diff history -
	ctl1 log etc --json >saves
	find original -type f -printf 'etc/%P\n' | grep -x '[A-Za-z0-9/._-]*' >files
	expect_equal "" "$(tr '"' '\n' <saves | grep -vxFf - files)"
	first=$(ctl1 log etc/passwd --all | awk 'END { print $1 }')
	for m in $m1 $m2 $m3; do
		cmp $m/etc/passwd@$first original/passwd
	done
}
