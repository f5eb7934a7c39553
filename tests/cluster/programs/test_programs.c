/* Tests common programs as Debian ships them: git, make, rsync, tar, cp, find, grep, sed, sqlite3
 * and flock. Each runs on one node, and its results are checked on another. */
#include "tests/cluster/programs/steps.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/shape.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define assert_step(command) assert_step_in("programs.sh", command)

/* --- sed -i --- */

static void sed_edits_in_place(void **state)
{
	(void)state;
	shape_enter("sed");
	assert_step("printf 'one\\ntwo\\n' >f; chmod 0640 f; chown 12:34 f");
	assert_step("sed -i s/two/2/ f; sed -i s/one/1/ f; sed -i.old s/2/II/ f");
	expect_file("f", "1\nII\n");
	expect_file("f.old", "1\n2\n");
	expect_stat("f", "%A %u %g", "-rw-r----- 12 34");
	/* sed sets owner and mode before its new file gets the final name, so a save is one
	 * revision. */
	expect_versions("f", 3 + 3, "one\ntwo\n", "one\n2\n", "1\n2\n", "1\nII\n", NULL);
	shell(0, "f\nf.old\nhome\n", "ls");
}

/* --- git --- */

static void git_repository_is_usable_from_two_nodes(void **state)
{
	(void)state;
	shape_enter("git");
	assert_step("configure_git");
	shell(0, "?? a\n?? sub/\n",
	      "git init -q repo && cd repo && echo one > a && mkdir sub && echo two > sub/b && "
	      "chmod 755 sub/b && git status --short");
	shell(0, "", "cd repo && git add . && git commit -qm first && git status --short");
	shape_settle();
	/* Git's index is valid on the other node too, because inode numbers, times and modes are
	 * the same. */
	shell(0, "first\n",
	      "cd $THERE/repo && git diff-files --quiet && git status --short && git fsck "
	      "--no-progress && git log --format=%s");
	shell(0, " M a\n", "cd $THERE/repo && echo three >> a && git status --short");
	shell(0, "", "cd $THERE/repo && git commit -qam second && git branch side HEAD~1");
	shape_settle();
	shell(0, "second\nfirst\n", "cd repo && git diff-files --quiet && git log --format=%s");
	shell(0, "",
	      "cd repo && git tag v1 && git checkout -q side && echo four > sub/c && git add . && "
	      "git commit -qm third");
	shell(0, "", "cd repo && git checkout -q main && git merge -q -m merged side");
	shell(0, "", "cd repo && git gc -q");
	shell(0, "",
	      "cd repo && git fsck --no-progress && find .git/objects -type f ! -path '*/pack/*' ! "
	      "-path '*/info/*'");
	shape_settle();
	shell(0, "merged\n",
	      "cd $THERE/repo && git fsck --no-progress && git log -1 --format=%s && git cat-file "
	      "-p HEAD:sub/c >/dev/null");
	/* A clone by path makes hard links to the objects. */
	shell(0, "one\nthree\n",
	      "git clone -q repo clone && cd clone && git fsck --no-progress && git status --short "
	      "&& cat a");
	shape_settle();
	assert_step("clone_there_without_hard_links");
	shape_settle();
	shell(0, "",
	      "diff -r --exclude=.git repo clone2 && find . -name '*.lock' -o -name 'tmp_*'");
	shell(1, "",
	      "cd repo && : > .git/index.lock && git add a 2> said; grep -q 'index.lock.: File "
	      "exists' said && exit 1");
}

/* --- make and gcc --- */

static void make_builds_what_has_changed(void **state)
{
	(void)state;
	/* Under an outer make, the inner make would print its directories and share the job
	 * server. */
	assert_int_equal(unsetenv("MAKELEVEL") | unsetenv("MAKEFLAGS") | unsetenv("MFLAGS"), 0);
	shape_enter("make");
	assert_step("write_c_project");
	shell(0, NULL, "make -s && make -q && ./a > $BESIDE/out");
	assert_true(file_is(path("%s/make/out", shape_cluster()->dir), "old\n"));
	shape_settle();
	/* The build is up to date on the other node too, where the program runs from that node's
	 * mount. */
	shell(0, "old\n", "cd $THERE && make -q && ./a");
	shell(1, NULL, "cd $THERE && sed -i s/old/new/ b.c && make -q");
	shell(0, "gcc -c -o b.o b.c\ngcc -o a a.o b.o\nnew\n", "cd $THERE && make && ./a");
	shape_settle();
	shell(0, "new\n", "make -q && ./a");
	/* Files that are written one after the other have increasing times. */
	shell(0, "",
	      "for i in 1 2 3 4 5 6 7 8 9; do echo $i > older && echo $i > newer && test newer -nt "
	      "older || echo not newer; done");
	shell(0, NULL, "make -s -j2 -B && ./a && strip a && ./a");
	shell(2, NULL, "echo '#error no' >> b.c && make");
}

/* --- copies --- */

static void cp_a_keeps_everything(void **state)
{
	(void)state;
	shape_enter("cp");
	assert_step("copy_tree_in_and_again_with_an_xattr");
	shape_settle();
	assert_step("both_copies_are_complete_there");
	assert_step("cp -a again $BESIDE/back");
	assert_step("matches_listing $BESIDE/back; same_contents $BESIDE/tree $BESIDE/back");
	expect_versions("again/file", 4, "text\n", NULL);
	assert_step("rm -r tree again");
	shape_settle();
	shell(0, "home\n", "ls -A $THERE");
}

static void tar_packs_and_unpacks_everything(void **state)
{
	(void)state;
	shape_enter("tar");
	assert_step("make_tree tree");
	/* The tree must not change while tar reads it, or tar would complain. */
	shell(0, "", "tar --format=posix -cf all.tar tree && tar -df all.tar");
	shape_settle();
	assert_step("cd $THERE; mkdir out; tar -xpf all.tar -C out; tar -df all.tar");
	assert_step("matches_listing $THERE/out/tree");
	shape_settle();
	assert_step("matches_listing out/tree; same_contents tree out/tree");
	assert_step("mkdir piped; tar --format=posix -C tree -czf - . | tar -C piped -xpzf -");
	assert_step("matches_listing piped");
	/* Extracting over an existing tree creates each file again. */
	assert_step("echo changed >out/tree/dir/none; tar -xpf all.tar -C out");
	assert_step("matches_listing out/tree");
	expect_versions("out/tree/file", 8, "text\n", NULL);
}

static void rsync_copies_what_differs(void **state)
{
	(void)state;
	shape_enter("rsync");
	assert_step("make_tree $BESIDE/tree; rsync -a $BESIDE/tree/ copy/");
	assert_step("matches_listing copy; same_contents $BESIDE/tree copy");
	shape_settle();
	shell(0, "",
	      "cd $THERE && rsync -ai copy/ $BESIDE/tree/ && rsync -aic $BESIDE/tree/ copy/");
	shell(0, ">f.st...... dir/none\n",
	      "cd $THERE && echo more > $BESIDE/tree/dir/none && rsync -ai --omit-dir-times "
	      "$BESIDE/tree/ copy/");
	expect_file("copy/dir/none", "more\n");
	/* rsync writes a temporary file and renames it. So no revision is partial, and the
	 * attributes appear together with the name. */
	expect_versions("copy/dir/none", 2, "", "more\n", NULL);
	shell(0, "",
	      "rm $BESIDE/tree/file && rsync -a --delete $BESIDE/tree/ copy/ && rsync -a copy/ "
	      "$THERE/copy2/");
	expect_gone("copy/file");
	expect_gone("copy2/file");
	shape_settle();
	assert_step("save_listing $BESIDE/tree; matches_listing $THERE/copy2");
	assert_step("rsync_inplace_keeps_the_inode");
	shape_settle();
	shell(0, "empty\nlarge\nnone\nsetgid\n",
	      "cmp $BESIDE/tree/dir/large $THERE/copy/dir/large && ls -A $THERE/copy/dir");
}

/* --- find and grep --- */

static void find_and_grep_see_a_tree_written_on_another_node(void **state)
{
	(void)state;
	shape_enter("find");
	assert_step("make_tree_to_search");
	shape_settle();
	shell(0, "a/b/c/f:1\na/b/f:1\na/f:1\n",
	      "cd $THERE && grep -rc needle a | grep -v ':0' | sort");
	shell(0, "a/b/c/f\na/b/f\n", "cd $THERE && find a -name f -newer a/f | sort");
	shell(0, "a/b/g\n", "cd $THERE && find a -type f -perm 600");
	shell(0, "a\na/b\na/b/c\n", "cd $THERE && find a -type d | sort");
	shell(0, "11\n", "cd $THERE && find a | wc -l");
	shell(0, "a/b/f\na/f\n", "cd $THERE && find a -name f -mtime +1000 | sort");
	shell(0, "a/none\na/link\n", "cd $THERE && find a -empty -type f && find a -type l");
	shell(1, "", "cd $THERE && grep -r straw a");
	shell(0, "a/b/c/f: needle\n",
	      "cd $THERE && find a/b/c -name f -exec sh -c 'echo $1: $(cat $1)' sh {} \\;");
	shell(0, "",
	      "cd $THERE && find a -depth -name b -prune -o -name f -delete && find a/b -delete && "
	      "test -e a/none");
	shape_settle();
	shell(0, "a\na/g\na/link\na/none\n", "find a | sort");
}

/* --- sqlite3 --- */

static void sqlite_keeps_a_database_that_several_processes_write(void **state)
{
	(void)state;
	shape_enter("sqlite");
	shell(0, "delete\n", "sqlite3 db 'pragma journal_mode; create table t(who, n)'");
	/* One connection stays open while others write. Each side sees the writes of the other. */
	assert_step("open_connection_sees_inserts_of_others");
	assert_step("three_writers_insert_six_rows_each");
	shell(0, "ok\n22\nb|6|21\nc|6|21\nd|6|21\n",
	      "sqlite3 db \"pragma integrity_check; select count(*) from t; select who, count(*), "
	      "sum(n) from t where n and who in ('b', 'c', 'd') group by who\"");
	shape_settle();
	shell(0, "ok\n22\n",
	      "cd $THERE && sqlite3 db 'pragma integrity_check; select count(*) from t'");
	/* One transaction is rolled back. The process of another dies halfway, so its journal is
	 * replayed. */
	shell(0, "22\n", "sqlite3 db 'begin; delete from t; rollback; select count(*) from t'");
	assert_step("kill_sqlite_in_a_large_transaction");
	shell(0, "ok\n22\nt\n",
	      "sqlite3 db 'pragma integrity_check; select count(*) from t; select name from "
	      "sqlite_master'");
	assert_step("try_second_writer_and_exit_in_a_transaction");
	expect_file("refused", "refused\n");
	/* That process exited without cleaning up, and left a journal that is not valid yet. */
	shell(0, "22\n23\n",
	      "test -e db-journal && sqlite3 db 'select count(*) from t; insert into t values (10, "
	      "10); select count(*) from t'");
	expect_gone("db-journal");
	shell(0, "ok\n23\n",
	      "cd $THERE && sqlite3 db 'pragma integrity_check; select count(*) from t'");
}

/* --- what is refused --- */

static void coreutils_report_the_usual_errors(void **state)
{
	(void)state;
	shape_enter("refused");
	shell(0, "", "mkdir d && : > d/f && echo text > f && ln -s loop loop");
	shape_settle();
	shell(1, "ln: d: hard link not allowed for directory\n", "cd $THERE && ln d g 2>&1");
	shell(1, "ln: failed to create hard link 'd/f': File exists\n",
	      "cd $THERE && ln f d/f 2>&1");
	shell(1, "rmdir: failed to remove 'd': Directory not empty\n", "cd $THERE && rmdir d 2>&1");
	shell(1, "mkdir: cannot create directory 'f': File exists\n", "cd $THERE && mkdir f 2>&1");
	shell(1, "cat: d: Is a directory\n", "cd $THERE && cat d 2>&1");
	shell(1, "cat: f/g: Not a directory\n", "cd $THERE && cat f/g 2>&1");
	shell(1, "cat: loop: Too many levels of symbolic links\n", "cd $THERE && cat loop 2>&1");
	shell(1, "File name too long\n",
	      "cd $THERE && name=$(printf %256s | tr ' ' x) && touch $name 2>&1 | sed 's/.*: //' "
	      "&& test -e $name");
	expect_file("f", "text\n");
}

/* --- cron-like jobs --- */

static void flock_n_lets_one_job_run(void **state)
{
	struct cluster *c = shape_cluster();
	char script[1200];
	(void)state;
	shape_enter("cron");
	/* The first job runs until all others have been refused. */
	assert_step("start_job_that_holds_the_lock");
	for (int i = 0; i < c->count * 2; i++) {
		snprintf(script, sizeof(script),
			 "cd %s/cron && flock -n lock sh -c 'echo ran too >> log'",
			 c->nodes[i % c->count].mount);
		shell(1, "", script);
		snprintf(script, sizeof(script), "cd %s/cron && flock -n -E 75 lock true",
			 c->nodes[i % c->count].mount);
		shell(75, "", script);
	}
	shell(0, "", "echo > $BESIDE/over && flock -w 10 $THERE/lock true");
	expect_file("log", "ran\n");
	shell(7, "", "cd $THERE && flock -n lock sh -c 'echo ran again >> log; exit 7'");
	expect_file("log", "ran\nran again\n");
}

#define TEST(f) cmocka_unit_test(f)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(sed_edits_in_place),
		TEST(git_repository_is_usable_from_two_nodes),
		TEST(make_builds_what_has_changed),
		TEST(cp_a_keeps_everything),
		TEST(tar_packs_and_unpacks_everything),
		TEST(rsync_copies_what_differs),
		TEST(find_and_grep_see_a_tree_written_on_another_node),
		TEST(sqlite_keeps_a_database_that_several_processes_write),
		TEST(coreutils_report_the_usual_errors),
		TEST(flock_n_lets_one_job_run),
	};
	return shape_run(tests, sizeof(tests) / sizeof(*tests));
}
