# shellcheck shell=sh
# The scripts of test_cache.c.

as_user() { setpriv --reuid 4711 --regid 4711 --clear-groups "$@"; }

sticky_bit_applies_before_the_kernel_is_notified() {
	cd $m1
	chmod 777 .
	exec 3>open 4>closed
	as_user unlink open
	stat . >/dev/null # The kernel caches the mode without the sticky bit.
	chmod 1777 $m2
	expect_failure 1 "unlink: cannot unlink 'closed': Operation not permitted" \
		as_user unlink closed
	as_user sh -c 'exec >own; unlink own'
	expect_output closed ls
}
