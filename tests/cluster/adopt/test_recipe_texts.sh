# shellcheck shell=sh
# Runs the tests of recipes on files from Windows. tests/system has the real services.
recipes=$OLDPWD/ext/adopt/recipes

# run_test RECIPE PATH LOCAL: runs the recipe's test, with LOCAL in place of its PATH.
run_test() {
	sed -n '/^test = /,$p' $recipes/$1 | sed "s/^test = //; s|$2|$3|g" >script
	TALLYCTL_PATHS=$3 sh script
}
hosts_with() { printf "$1" >hosts && run_test hosts /etc/hosts hosts; }
cron_with() { printf "$1" >jobs/job && run_test cron /etc/cron.d jobs; }

# TEST: empty_machines 1
hosts_may_have_crlf_but_no_nul_or_hidden_line() {
	hosts_with '10.0.0.1 a\r\n\r\n'
	hosts_with '\357\273\277# a comment\r\n10.0.0.1 a\r\n'
	expect_failure 1 NUL hosts_with '\377\3761\0000\000.\000'
	expect_failure 1 BOM hosts_with '\357\273\27710.0.0.1 a\n'
	expect_failure 1 '(CR)' hosts_with '10.0.0.1 a\r10.0.0.2 b\r'
	expect_failure 1 'not an IP address' hosts_with 'caf\351 a\n'
}

# TEST: empty_machines 1
cron_refuses_crlf_and_utf_16_by_name() {
	mkdir jobs
	expect_failure 1 CRLF cron_with '* * * * * root true\r\n'
	expect_failure 1 CRLF cron_with '# caf\351\n* * * * * root echo caf\351\r\n'
	expect_failure 1 '(CR)' cron_with '# a comment\r* * * * * root true\r'
	expect_failure 1 NUL cron_with '\377\376*\000 \000'
	expect_failure 1 BOM cron_with '\357\273\277* * * * * root true\n'
}
