# shellcheck shell=sh
# The shell tests and scripts of test_basic.c. $m1 is the mount of the only node.
# expect_output TEXT COMMAND... and expect_failure STATUS WORDS COMMAND... check a command.

# TEST: cluster_shared 1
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

# Prints the current revision, and the attributes and ctime of all files below this directory.
list_attributes() {
	grep ^revision: "$m1/@status"
	find . -printf '%p %m %U %G %C@\n'
	getfacl -R .
}

# TEST: cluster_shared 1
chmod_and_chown_that_change_nothing_make_no_revision() {
	mkdir -m 2750 $m1/volume $m1/volume/dir
	cd $m1/volume
	echo 1 | tee file acl dir/setuid >/dev/null
	ln file link
	ln -s file symlink
	mkfifo fifo
	setfacl -m u:7:rw acl
	chown -R 911:912 .
	chmod -R o= .
	before=$(list_attributes)
	chown -R 911:912 .
	chgrp -R 912 .
	chmod -R o= .
	python3 -c 'if True:
		import os
		for name in "file", "dir", "symlink":
			os.lchown(name, -1, -1)
		for flags in os.O_RDONLY, os.O_RDWR:
			fd = os.open("file", flags)
			os.fchown(fd, 911, 912)
			os.fchmod(fd, os.fstat(fd).st_mode)
			os.close(fd)'
	expect_output "$before" list_attributes

	# A chown to the same owner does change something if it clears the set-user-ID bit.
	chmod 4750 dir/setuid
	chown 911 dir/setuid
	expect_output 750 stat -c %a dir/setuid
}
