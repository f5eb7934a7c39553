/* Tests common programs as Debian ships them: git, make, rsync, tar, cp, find, grep, sed, sqlite3
 * and flock. Each runs on one node, and its results are checked on another.
 *
 * Each test runs on one and on three nodes, linearizable and serial (shape.h). here() is a path in
 * the test's directory on the first node, and there() is the same on the last node. Scripts start
 * in that directory, which is $HERE and $THERE for them; $BESIDE is a directory on the local disk.
 * settle_if_serial() waits for replication, which a linearizable mount must not need. The directory
 * "home" is the scripts' HOME.
 *
 * assert_step() also has the functions of programs.sh. There, make_tree creates files of many
 * types, modes and times, and matches_listing compares a copy's attributes with them.
 * assert_file_versions() takes a name, the most revisions allowed, and the contents in its
 * history. */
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
	enter_new_test_dir("sed");
	assert_step("printf 'one\\ntwo\\n' >f; chmod 0640 f; chown 12:34 f");
	assert_step("sed -i s/two/2/ f; sed -i s/one/1/ f; sed -i.old s/2/II/ f");
	assert_file_on_both_nodes("f", "1\nII\n");
	assert_file_on_both_nodes("f.old", "1\n2\n");
	assert_stat_on_both_nodes("f", "%A %u %g", "-rw-r----- 12 34");
	/* sed sets owner and mode before its new file gets the final name, so a save is one
	 * revision. The setup has made three more. */
	assert_file_versions("f", 3 + 3, "one\ntwo\n", "one\n2\n", "1\n2\n", "1\nII\n", NULL);
	assert_shell_prints("ls", "f\nf.old\nhome\n");
}

/* --- git --- */

static void git_repository_is_usable_from_two_nodes(void **state)
{
	(void)state;
	enter_new_test_dir("git");
	assert_step("configure_git");
	assert_shell_prints(
		"git init -q repo && cd repo && echo one > a && mkdir sub && echo two > sub/b && "
		"chmod 755 sub/b && git status --short",
		"?? a\n?? sub/\n");
	assert_shell_prints("cd repo && git add . && git commit -qm first && git status --short",
			    "");
	settle_if_serial();
	/* Git's index is valid on the other node too, because inode numbers, times and modes are
	 * the same. */
	assert_shell_prints(
		"cd $THERE/repo && git diff-files --quiet && git status --short && git fsck "
		"--no-progress && git log --format=%s",
		"first\n");
	assert_shell_prints("cd $THERE/repo && echo three >> a && git status --short", " M a\n");
	assert_shell_prints("cd $THERE/repo && git commit -qam second && git branch side HEAD~1",
			    "");
	settle_if_serial();
	assert_shell_prints("cd repo && git diff-files --quiet && git log --format=%s",
			    "second\nfirst\n");
	assert_shell_prints("cd repo && git tag v1 && git checkout -q side && echo four > sub/c && "
			    "git add . && "
			    "git commit -qm third",
			    "");
	assert_shell_prints("cd repo && git checkout -q main && git merge -q -m merged side", "");
	assert_shell_prints("cd repo && git gc -q", "");
	assert_shell_prints("cd repo && git fsck --no-progress && find .git/objects -type f ! "
			    "-path '*/pack/*' ! "
			    "-path '*/info/*'",
			    "");
	settle_if_serial();
	assert_shell_prints("cd $THERE/repo && git fsck --no-progress && git log -1 --format=%s && "
			    "git cat-file "
			    "-p HEAD:sub/c >/dev/null",
			    "merged\n");
	/* A clone by path makes hard links to the objects. */
	assert_shell_prints("git clone -q repo clone && cd clone && git fsck --no-progress && git "
			    "status --short "
			    "&& cat a",
			    "one\nthree\n");
	settle_if_serial();
	assert_step("clone_there_without_hard_links");
	settle_if_serial();
	assert_shell_prints(
		"diff -r --exclude=.git repo clone2 && find . -name '*.lock' -o -name 'tmp_*'", "");
	assert_shell_exits(
		"cd repo && : > .git/index.lock && git add a 2> said; grep -q 'index.lock.: File "
		"exists' said && exit 1",
		/*status=*/1, "");
}

/* --- make and gcc --- */

static void make_builds_what_has_changed(void **state)
{
	(void)state;
	/* Under an outer make, the inner make would print its directories and share the job
	 * server. */
	assert_int_equal(unsetenv("MAKELEVEL") | unsetenv("MAKEFLAGS") | unsetenv("MFLAGS"), 0);
	enter_new_test_dir("make");
	assert_step("write_c_project");
	assert_shell_succeeds("make -s && make -q && ./a > $BESIDE/out");
	assert_true(file_is(path("%s/make/out", shape_cluster()->dir), "old\n"));
	settle_if_serial();
	/* The build is up to date on the other node too, where the program runs from that node's
	 * mount. */
	assert_shell_prints("cd $THERE && make -q && ./a", "old\n");
	assert_shell_exits("cd $THERE && sed -i s/old/new/ b.c && make -q", /*status=*/1,
			   /*output=*/NULL);
	assert_shell_prints("cd $THERE && make && ./a",
			    "gcc -c -o b.o b.c\ngcc -o a a.o b.o\nnew\n");
	settle_if_serial();
	assert_shell_prints("make -q && ./a", "new\n");
	/* Files that are written one after the other have increasing times. */
	assert_shell_prints("for i in 1 2 3 4 5 6 7 8 9; do echo $i > older && echo $i > newer && "
			    "test newer -nt "
			    "older || echo not newer; done",
			    "");
	assert_shell_succeeds("make -s -j2 -B && ./a && strip a && ./a");
	assert_shell_exits("echo '#error no' >> b.c && make", /*status=*/2, /*output=*/NULL);
}

/* --- copies --- */

static void cp_a_keeps_everything(void **state)
{
	(void)state;
	enter_new_test_dir("cp");
	assert_step("copy_tree_in_and_again_with_an_xattr");
	settle_if_serial();
	assert_step("both_copies_are_complete_there");
	assert_step("cp -a again $BESIDE/back");
	assert_step("matches_listing $BESIDE/back; same_contents $BESIDE/tree $BESIDE/back");
	assert_file_versions("again/file", /*versions_max=*/4, "text\n", NULL);
	assert_step("rm -r tree again");
	settle_if_serial();
	assert_shell_prints("ls -A $THERE", "home\n");
}

static void tar_packs_and_unpacks_everything(void **state)
{
	(void)state;
	enter_new_test_dir("tar");
	assert_step("make_tree tree");
	/* The tree must not change while tar reads it, or tar would complain. */
	assert_shell_prints("tar --format=posix -cf all.tar tree && tar -df all.tar", "");
	settle_if_serial();
	assert_step("cd $THERE; mkdir out; tar -xpf all.tar -C out; tar -df all.tar");
	assert_step("matches_listing $THERE/out/tree");
	settle_if_serial();
	assert_step("matches_listing out/tree; same_contents tree out/tree");
	assert_step("mkdir piped; tar --format=posix -C tree -czf - . | tar -C piped -xpzf -");
	assert_step("matches_listing piped");
	/* Extracting over an existing tree creates each file again. */
	assert_step("echo changed >out/tree/dir/none; tar -xpf all.tar -C out");
	assert_step("matches_listing out/tree");
	assert_file_versions("out/tree/file", /*versions_max=*/8, "text\n", NULL);
}

/* With -i, rsync prints a line for each file that differs, so an empty output means equal trees. */
static void rsync_copies_what_differs(void **state)
{
	(void)state;
	enter_new_test_dir("rsync");
	assert_step("make_tree $BESIDE/tree; rsync -a $BESIDE/tree/ copy/");
	assert_step("matches_listing copy; same_contents $BESIDE/tree copy");
	settle_if_serial();
	assert_shell_prints(
		"cd $THERE && rsync -ai copy/ $BESIDE/tree/ && rsync -aic $BESIDE/tree/ copy/", "");
	assert_shell_prints(
		"cd $THERE && echo more > $BESIDE/tree/dir/none && rsync -ai --omit-dir-times "
		"$BESIDE/tree/ copy/",
		">f.st...... dir/none\n");
	assert_file_on_both_nodes("copy/dir/none", "more\n");
	/* rsync writes a temporary file and renames it. So no revision is partial, and the
	 * attributes appear together with the name. */
	assert_file_versions("copy/dir/none", /*versions_max=*/2, "", "more\n", NULL);
	assert_shell_prints(
		"rm $BESIDE/tree/file && rsync -a --delete $BESIDE/tree/ copy/ && rsync -a copy/ "
		"$THERE/copy2/",
		"");
	assert_gone_on_both_nodes("copy/file");
	assert_gone_on_both_nodes("copy2/file");
	settle_if_serial();
	assert_step("save_listing $BESIDE/tree; matches_listing $THERE/copy2");
	assert_step("rsync_inplace_keeps_the_inode");
	settle_if_serial();
	assert_shell_prints(
		"cmp $BESIDE/tree/dir/large $THERE/copy/dir/large && ls -A $THERE/copy/dir",
		"empty\nlarge\nnone\nsetgid\n");
}

/* --- find and grep --- */

static void find_and_grep_see_a_tree_written_on_another_node(void **state)
{
	(void)state;
	enter_new_test_dir("find");
	assert_step("make_tree_to_search");
	settle_if_serial();
	assert_shell_prints("cd $THERE && grep -rc needle a | grep -v ':0' | sort",
			    "a/b/c/f:1\na/b/f:1\na/f:1\n");
	assert_shell_prints("cd $THERE && find a -name f -newer a/f | sort", "a/b/c/f\na/b/f\n");
	assert_shell_prints("cd $THERE && find a -type f -perm 600", "a/b/g\n");
	assert_shell_prints("cd $THERE && find a -type d | sort", "a\na/b\na/b/c\n");
	assert_shell_prints("cd $THERE && find a | wc -l", "11\n");
	assert_shell_prints("cd $THERE && find a -name f -mtime +1000 | sort", "a/b/f\na/f\n");
	assert_shell_prints("cd $THERE && find a -empty -type f && find a -type l",
			    "a/none\na/link\n");
	assert_shell_exits("cd $THERE && grep -r straw a", /*status=*/1, "");
	assert_shell_prints(
		"cd $THERE && find a/b/c -name f -exec sh -c 'echo $1: $(cat $1)' sh {} \\;",
		"a/b/c/f: needle\n");
	assert_shell_prints("cd $THERE && find a -depth -name b -prune -o -name f -delete && find "
			    "a/b -delete && "
			    "test -e a/none",
			    "");
	settle_if_serial();
	assert_shell_prints("find a | sort", "a\na/g\na/link\na/none\n");
}

/* --- sqlite3 --- */

/* The first step inserts 4 rows, and the three writers 18 more, which makes 22. */
static void sqlite_keeps_a_database_that_several_processes_write(void **state)
{
	(void)state;
	enter_new_test_dir("sqlite");
	assert_shell_prints("sqlite3 db 'pragma journal_mode; create table t(who, n)'", "delete\n");
	/* One connection stays open while others write. Each side sees the writes of the other. */
	assert_step("open_connection_sees_inserts_of_others");
	assert_step("three_writers_insert_six_rows_each");
	assert_shell_prints("sqlite3 db \"pragma integrity_check; select count(*) from t; select "
			    "who, count(*), "
			    "sum(n) from t where n and who in ('b', 'c', 'd') group by who\"",
			    "ok\n22\nb|6|21\nc|6|21\nd|6|21\n");
	settle_if_serial();
	assert_shell_prints(
		"cd $THERE && sqlite3 db 'pragma integrity_check; select count(*) from t'",
		"ok\n22\n");
	/* One transaction is rolled back. The process of another dies halfway, so its journal is
	 * replayed. */
	assert_shell_prints("sqlite3 db 'begin; delete from t; rollback; select count(*) from t'",
			    "22\n");
	assert_step("kill_sqlite_in_a_large_transaction");
	assert_shell_prints(
		"sqlite3 db 'pragma integrity_check; select count(*) from t; select name from "
		"sqlite_master'",
		"ok\n22\nt\n");
	assert_step("try_second_writer_and_exit_in_a_transaction");
	assert_file_on_both_nodes("refused", "refused\n");
	/* That process exited without cleaning up, and left a journal that is not valid yet. */
	assert_shell_prints("test -e db-journal && sqlite3 db 'select count(*) from t; insert into "
			    "t values (10, "
			    "10); select count(*) from t'",
			    "22\n23\n");
	assert_gone_on_both_nodes("db-journal");
	assert_shell_prints(
		"cd $THERE && sqlite3 db 'pragma integrity_check; select count(*) from t'",
		"ok\n23\n");
}

/* --- what is refused --- */

static void coreutils_report_the_usual_errors(void **state)
{
	(void)state;
	enter_new_test_dir("refused");
	assert_shell_prints("mkdir d && : > d/f && echo text > f && ln -s loop loop", "");
	settle_if_serial();
	assert_shell_exits("cd $THERE && ln d g 2>&1", /*status=*/1,
			   "ln: d: hard link not allowed for directory\n");
	assert_shell_exits("cd $THERE && ln f d/f 2>&1", /*status=*/1,
			   "ln: failed to create hard link 'd/f': File exists\n");
	assert_shell_exits("cd $THERE && rmdir d 2>&1", /*status=*/1,
			   "rmdir: failed to remove 'd': Directory not empty\n");
	assert_shell_exits("cd $THERE && mkdir f 2>&1", /*status=*/1,
			   "mkdir: cannot create directory 'f': File exists\n");
	assert_shell_exits("cd $THERE && cat d 2>&1", /*status=*/1, "cat: d: Is a directory\n");
	assert_shell_exits("cd $THERE && cat f/g 2>&1", /*status=*/1,
			   "cat: f/g: Not a directory\n");
	assert_shell_exits("cd $THERE && cat loop 2>&1", /*status=*/1,
			   "cat: loop: Too many levels of symbolic links\n");
	assert_shell_exits(
		"cd $THERE && name=$(printf %256s | tr ' ' x) && touch $name 2>&1 | sed 's/.*: //' "
		"&& test -e $name",
		/*status=*/1, "File name too long\n");
	assert_file_on_both_nodes("f", "text\n");
}

/* --- cron-like jobs --- */

static void flock_n_lets_one_job_run(void **state)
{
	struct cluster *c = shape_cluster();
	char script[1200];
	(void)state;
	enter_new_test_dir("cron");
	/* The first job runs until all others have been refused. */
	assert_step("start_job_that_holds_the_lock");
	for (int i = 0; i < c->count * 2; i++) {
		snprintf(script, sizeof(script),
			 "cd %s/cron && flock -n lock sh -c 'echo ran too >> log'",
			 c->nodes[i % c->count].mount);
		assert_shell_exits(script, /*status=*/1, "");
		snprintf(script, sizeof(script), "cd %s/cron && flock -n -E 75 lock true",
			 c->nodes[i % c->count].mount);
		assert_shell_exits(script, /*status=*/75, "");
	}
	assert_shell_prints("echo > $BESIDE/over && flock -w 10 $THERE/lock true", "");
	assert_file_on_both_nodes("log", "ran\n");
	assert_shell_exits("cd $THERE && flock -n lock sh -c 'echo ran again >> log; exit 7'",
			   /*status=*/7, "");
	assert_file_on_both_nodes("log", "ran\nran again\n");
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
