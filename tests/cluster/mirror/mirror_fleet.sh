# shellcheck shell=sh
# The scripts of test_mirror_fleet.c. See tests/lib/script.h.

assert_publish_of_web_reports_n5_behind_then_silent() {
	echo 2 >new/f
	expect_failure 4 '' ctl3 publish new --to web --wait --timeout 2s
	echo "$printed" | grep -c 'the mirror n5 (site/web) lacks revision .*: it is at' |
		output_is 1
	status=0
	ctl3 publish new --to web --wait --json >out 2>err || status=$?
	expect_equal 4 $status
	grep -o '"mirrors".*' out | output_is \
	    '"mirrors":{"count":4,"current_count":3,"behind":[],"silent":["n5"],"unanswered":[]}}'
	expect_output 1 grep -c 'n5 .* has been silent' err
	ctl1 status | tail -1 | output_is '4 mirrors: 3 current, 0 behind, 1 silent'
}
