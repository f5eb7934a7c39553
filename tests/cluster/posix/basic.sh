# shellcheck shell=sh
# The shell functions of test_basic.c.

mkdir_echo_cat_ls_mv_and_rm_work() {
	cd $m1
	mkdir config
	echo hello >config/app
	expect_output hello cat config/app
	expect_output config ls
	expect_output app ls config
	mv config/app config/app2
	expect_output app2 ls config
	echo more >>config/app2
	printf 'hello\nmore\n' | cmp - config/app2
	rm config/app2
	rmdir config
	expect_output "" ls -A
	expect_failure 1 "No such file or directory" cat nosuch
}
