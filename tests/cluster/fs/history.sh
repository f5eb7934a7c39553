# shellcheck shell=sh
# The scripts of test_history.c.

scratch=$PWD

make_first_generation() {
	cd $m1
	mkdir -p conf/sub
	printf 'one\ntwo\n' >conf/app
	printf old >conf/sub/old
	ln -s ../app conf/sub/link
	ln -s /nowhere/at/all conf/absolute
	mkfifo conf/fifo
	chmod 600 conf/app
	touch -d 2020-02-02T02:02:02Z conf/app
	head -c 100000 /dev/zero | tr '\0' x >conf/large
}

make_second_generation() {
	cd $m1
	printf 'one\nTWO\n' >conf/app
	rm conf/sub/old
	mkdir conf/sub/more
	echo new >conf/sub/more/new
	printf y | dd of=conf/large bs=1 seek=50000 conv=notrunc status=none
}

diff_trees() { diff -r --no-dereference -x fifo "$@"; }
attributes() { find $1 -printf '%P %M %U %G %n %T@ %l\n' | sort; }

# Runs in a mount. $1 is the revision of the first generation.
assert_tools_read_revision() {
	old=@$1
	expect_failure 1 differ diff_trees -q $old/conf conf
	expect_equal "Files $old/conf/app and conf/app differ
Files $old/conf/large and conf/large differ
Only in conf/sub: more
Only in $old/conf/sub: old" "$printed"
	diff_trees $old/conf conf$old

	# A copy of the old tree equals the original, including times and modes.
	cp -a $old/conf back
	diff_trees $old/conf back
	attributes $old/conf >$scratch/attributes
	attributes back | diff $scratch/attributes -
	expect_output '600 1580608922' stat -c '%a %Y' back/app
	mkdir out
	tar cf - -C $old conf | tar xPf - -C out
	diff_trees $old/conf out/conf

	changed=$(git diff --no-index conf/app@-1 conf/app | grep '^[-+][a-zA-Z]')
	expect_equal "$(printf '%s\n' -two +TWO)" "$changed"
	git diff --no-index --exit-code conf/app$old $old/conf/app

	# The versions of a directory are directories, and those of a file are files.
	test -n "$(ls conf@)"
	expect_output '' find conf@ -mindepth 1 -maxdepth 1 ! -type d
	test -n "$(ls conf/app@)"
	expect_output '' find conf/app@ -mindepth 1 ! -type f

	cd $old
	expect_output conf/sub/link find conf -lname ../app
	expect_output conf/app:2:two grep -rn two conf --exclude=large --devices=skip
}
