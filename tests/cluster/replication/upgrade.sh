# shellcheck shell=sh
# The scripts of test_upgrade.c.

a_copy_of_0_6_0_is_refused_and_left_unchanged() {
	old=$TALLYCTL_STATE/conf.d-0123456789abcdef
	mkdir -p "$old" conf.d
	# The state begins with its version, and the adopted path with its length.
	perl -e 'print pack("V V/Z*", 1, shift)' "$PWD/conf.d" >"$old/state"
	cp -r "$TALLYCTL_STATE" before
	for command in pull publish adopt unadopt; do
		expect_failure 1 "$PWD/conf.d is a copy of version 0.6.0" \
			ctl1 $command "$PWD/conf.d"
		expect_equal 1 "$(echo "$printed" | wc -l)"
	done
	ctl1 doctor | grep -q 'is a copy of version 0.6.0'
	diff -r before "$TALLYCTL_STATE"
}
