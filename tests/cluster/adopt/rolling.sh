# shellcheck shell=sh
# The scripts of test_rolling.c. See tests/lib/script.h.

write_editor_swap_and_lock_files() {
	cd $m1
	vim -u NONE -i NONE -N -T dumb -c q conf </dev/null >/dev/null 2>&1
	ctl1 put .conf.swp x >/dev/null
	for f in .conf.swpx .swp .conf.kate-swp '.~lock.conf#' '#conf#' '.#conf'; do
		echo x >$f
		rm $f
	done
}
