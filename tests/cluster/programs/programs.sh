# shellcheck shell=sh
# The shell functions of test_programs.c.
# They start in $HERE. $THERE is the same directory on another node, and $BESIDE a local one.

# Lists the names, types, modes, owners, sizes, times and link targets of a tree.
list_tree() {
	test -d $1
	find $1 -mindepth 1 \( -type d -printf '%P %y %m %U:%G %T@\n' \
		-o -printf '%P %y %m %U:%G %s %T@ %l\n' \) | sort
}

save_listing() { list_tree $1 >$BESIDE/list; }

matches_listing() { list_tree $1 | diff $BESIDE/list -; }

same_contents() {
	for f in file dir/large dir/none; do
		cmp $1/$f $2/$f
	done
}

# Makes a directory with everything that a copy must preserve, and saves its listing.
make_tree() (
	mkdir -p $1/dir/empty
	cd $1
	echo text >file
	head -c 200000 /dev/urandom >dir/large
	: >dir/none
	ln -s dir/large link
	ln -s nowhere/at/all dangling
	mkfifo -m 0620 fifo
	mkdir -m 2770 dir/setgid
	printf '#!/bin/sh\necho ran\n' >'a name with blanks'
	chmod 4751 'a name with blanks'
	chmod 0400 file
	chown 12:34 file dir
	chown -h 56:78 link
	chmod 1777 dir/empty
	touch -d '2001-02-03 04:05:06.123456789' file dir/none
	touch -h -d '2002-02-03 04:05:06.987654321' link dangling fifo
	touch -d '1999-12-31 23:59:59.5' dir/empty dir/setgid dir
	save_listing .
)

copy_tree_in_and_again_with_an_xattr() {
	make_tree $BESIDE/tree
	cp -a $BESIDE/tree .
	python3 -c "import os; os.setxattr('tree/dir/large', 'user.note', b'kept')"
	cp -a tree again
}

both_copies_are_complete_there() {
	matches_listing $THERE/tree
	matches_listing $THERE/again
	cd $THERE/again
	same_contents $BESIDE/tree .
	expect_output "b'kept'" python3 -c "import os; print(os.getxattr('dir/large', 'user.note'))"
	expect_output ran './a name with blanks'
}

# rsync writes only the differences into the file. It compares times in whole seconds.
rsync_inplace_keeps_the_inode() {
	printf changed | dd status=none of=$BESIDE/tree/dir/large bs=1 seek=1000 conv=notrunc
	touch -d 2003-01-01 $BESIDE/tree/dir/large
	inode=$(stat -c %i copy/dir/large)
	rsync -a --inplace --no-whole-file $BESIDE/tree/ copy/
	expect_output $inode stat -c %i copy/dir/large
}

configure_git() {
	git config --global user.name me
	git config --global user.email me@here
	git config --global safe.directory '*'
	git config --global init.defaultBranch main
}

clone_there_without_hard_links() {
	cd $THERE
	git clone -q --no-local clone clone2
	diff -r --exclude=.git clone clone2
	git -C clone2 fsck --no-progress
}

# The program "a" prints the word from b.c, which is "old".
write_c_project() {
	printf '#include "b.h"\nint main(void)\n{\n\treturn puts(word()) < 0;\n}\n' >a.c
	printf '#include "b.h"\nconst char *word(void)\n{\n\treturn "old";\n}\n' >b.c
	printf '#include <stdio.h>\nconst char *word(void);\n' >b.h
	printf 'a: a.o b.o\n\tgcc -o $@ $^\n%%.o: %%.c b.h\n\tgcc -c -o $@ $<\n' >Makefile
}

# Each f gets two versions, and a search must not find the older one.
make_tree_to_search() {
	mkdir -p a/b/c
	for d in a a/b a/b/c; do
		echo needle >$d/f
		echo needle >$d/f
		echo hay >$d/g
	done
	ln -s f a/link
	chmod 600 a/b/g
	touch -d 2001-01-01 a/f
	touch -d 2002-01-01 a/b/f
	: >a/none
}

open_connection_sees_inserts_of_others() {
	expect_output "$(printf '1\n2\n4\nok')" sqlite3 db \
		"insert into t values ('a', 1); select count(*) from t;" \
		'.system sqlite3 db "insert into t values (2, 2)"' \
		'select count(*) from t;' \
		"insert into t values ('a', 3);" \
		'.system sqlite3 db "insert into t values (2, 4)"' \
		'select count(*) from t;' \
		'pragma integrity_check'
}

three_writers_insert_six_rows_each() {
	for who in b c d; do
		for n in 1 2 3 4 5 6; do
			sqlite3 -cmd '.timeout 20000' db "insert into t values ('$who', $n)" ||
				echo failed
		done &
	done
	wait
}

kill_sqlite_in_a_large_transaction() {
	expect_failure 137 "" sqlite3 db \
		'pragma cache_size = 1; begin immediate' \
		'create table big as
			with recursive c(x) as
				(select 1 union all select x + 1 from c where x < 3000)
			select x, hex(randomblob(100)) from c' \
		'.system kill -9 $PPID'
}

try_second_writer_and_exit_in_a_transaction() {
	expect_failure 5 "" sqlite3 db \
		'begin immediate; insert into t values (9, 9)' \
		".system sqlite3 db 'insert into t values (8, 8)' || echo refused >refused" \
		'.exit 5'
}

# The job keeps the lock until a line is written to $BESIDE/over.
start_job_that_holds_the_lock() {
	mkfifo $BESIDE/over $BESIDE/holds
	flock -n $HERE/lock \
		sh -c 'echo ran >>$HERE/log; echo >$BESIDE/holds; cat $BESIDE/over' >/dev/null &
	cat $BESIDE/holds >/dev/null
}
