/* Tests that a held save takes effect once, although the history of its publication is deleted.
 *
 * N1 holds saves with the content "secret", and is paused or killed, so the cluster publishes them.
 * N2 then changes the files, and deletes some history. When N1 returns, its writers finish in
 * several ways. Each combination has its own directory below t/. The scripts are in
 * held_history.sh. */
#include "tests/lib/script.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2 }; /* node indexes */
#define COUNT(array) ((int)(sizeof(array) / sizeof((array)[0])))
#define OPTIONS "timeout=20s,writeback_idle=0"

static struct cluster *c;

static int sync_twice_and_close(int fd)
{
	int failed = fsync(fd);
	failed |= fsync(fd);
	return close(fd) | failed;
}

static int touch_and_close(int fd)
{
	int failed = futimens(fd, NULL);
	return close(fd) | failed;
}

static int narrow_and_close(int fd)
{
	int failed = fchmod(fd, 0600);
	return close(fd) | failed;
}

static int (*const endings[])(int fd) = {close, sync_twice_and_close, touch_and_close,
					 narrow_and_close};
static const char *const kinds[] = {"new", "reserved", "existing"};
/* Each change is a function in held_history.sh. */
static const struct change {
	const char *name, *files;
} changes[] = {{"keep", "d/f:secret"},     {"overwrite", "d/f:later"}, {"replace", "d/f:later"},
	       {"move_file", "d/g:later"}, {"move_dir", "e/f:later"},  {"delete", ""},
	       {"delete_dir", ""}};

static struct save {
	char dir[64];
	int fd, (*ending)(int fd);
	const struct change *change;
} saves[COUNT(endings) * COUNT(kinds) * COUNT(changes)];

static const char *at(int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Saves as `printf secret > NAME` does, but leaves out the last close. */
static int begin_held_save(const char *name, int flags)
{
	int fd = open(at(N1, name), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | flags, 0644);
	assert_true(fd >= 0 && close(dup(fd)) == 0);
	assert_true(write(fd, "secret", 6) == 6 && close(dup(fd)) == 0);
	return fd;
}

static void run_on_second_node(const char *script)
{
	victim_shell(N2, formatted("set -e; . tests/cluster/fs/held_history.sh; cd %s; %s",
				   c->nodes[N2].mount, script));
}

static void run_in_pause(const char *script)
{
	node_pause(c, N1);
	run_on_second_node(script);
	node_resume(c, N1);
}

static void run_in_crash(const char *script)
{
	victim_kill();
	run_on_second_node(script);
	victim_start();
}

static void start_cluster(const char *options)
{
	victim_cluster_up(3, options);
	c = victim.cluster;
}

static void begin_saves(const char *options)
{
	start_cluster(options);
	assert_int_equal(mkdir(at(N1, "t"), 0755), 0);
	for (int i = 0; i < COUNT(saves); i++) {
		struct save *s = &saves[i];
		s->ending = endings[i % COUNT(endings)];
		s->change = &changes[i / COUNT(endings) % COUNT(changes)];
		snprintf(s->dir, sizeof(s->dir), "t/%s-%d-%s", s->change->name, i,
			 kinds[i / COUNT(endings) / COUNT(changes)]);
		assert_int_equal(mkdir(at(N1, s->dir), 0755), 0);
		assert_int_equal(mkdir(at(N1, path("%s/d", s->dir)), 0755), 0);
		if (strstr(s->dir, "existing"))
			assert_int_equal(file_write(at(N1, path("%s/d/f", s->dir)), "old"), 0);
		s->fd = begin_held_save(path("%s/d/f", s->dir),
					strstr(s->dir, "reserved") ? O_EXCL : 0);
	}
}

/* Ends all saves, and checks that they undo no change. Returns how many writers got an error. A
 * file that nobody has changed shows that its save was published, so its writer must get none. */
static int end_saves(void)
{
	int errors = 0;

	for (const struct save *s = saves; s < saves + COUNT(saves); s++) {
		bool failed = s->ending(s->fd) != 0;
		if (failed && s->change == &changes[0])
			cluster_fail("the writer in %s got %s", s->dir, strerror(errno));
		errors += failed;
	}
	cluster_settle(c);
	assert_script_succeeds(c, "eventually grep -qx 'tallyfs_dirty_files 0' $m1/@metrics");
	for (const struct save *s = saves; s < saves + COUNT(saves); s++)
		assert_script_succeeds(c, formatted("has_files %s '%s'", s->dir, s->change->files));
	return errors;
}

static void no_save_is_repeated_after_its_history_was_erased(void **state)
{
	(void)state;
	begin_saves(OPTIONS);
	run_in_pause("change_all; erase t");
	assert_true(end_saves() > 0);
	assert_true(victim_log_count("may have taken effect") > 0);
}

static void no_save_is_repeated_after_a_compaction(void **state)
{
	(void)state;
	begin_saves(OPTIONS);
	run_in_pause("change_all; $ctl compact now");
	assert_true(end_saves() > 0);
	assert_true(victim_log_count("may have taken effect") > 0);
}

static void erasing_another_file_repeats_no_save_and_fails_none(void **state)
{
	(void)state;
	begin_saves(OPTIONS);
	run_in_pause("change_all; erase_another_file");
	assert_int_equal(end_saves(), 0);
}

static void a_restart_repeats_no_save_whose_history_was_erased(void **state)
{
	(void)state;
	begin_saves(OPTIONS ",keep_mount=60s");
	run_in_crash("change_all; erase t");
	assert_true(end_saves() > 0);
	assert_true(victim_log_count("may have taken effect") > 0);
}

static void a_restart_drops_no_save_because_another_file_was_erased(void **state)
{
	(void)state;
	begin_saves(OPTIONS ",keep_mount=60s");
	run_in_crash("change_all; erase_another_file");
	end_saves();
	assert_int_equal(victim_log_count("is dropped"), 0);
}

/* The save that is closed last wins as a whole. But a file that another machine has replaced or
 * deleted does not return, whether or not the history shows its publication. */
static void further_writes_do_not_bring_back_a_removed_file(void **state)
{
	static const char *const names[] = {"overwritten", "replaced", "erased", "deleted"};
	int fds[COUNT(names)];

	(void)state;
	start_cluster(OPTIONS);
	for (int i = 0; i < COUNT(names); i++)
		fds[i] = begin_held_save(names[i], 0);
	run_in_pause("change_continued_files");
	for (int i = 0; i < COUNT(names); i++) {
		assert_int_equal(write(fds[i], "+", 1), 1);
		assert_int_equal(close(fds[i]), i == 0 ? 0 : -1);
	}
	cluster_settle(c);
	assert_script_prints(c, "cd $m2; grep . * | xargs",
			     "erased:later overwritten:secret+ replaced:later\n");
}

static int append(int fd)
{
	return write(fd, "+", 1) == 1 ? 0 : -1;
}

static int append_and_hold(int fd)
{
	int failed = append(fd);
	return close(dup(fd)) | failed;
}

static int overwrite_start(int fd)
{
	return pwrite(fd, "S", 1, 0) == 1 ? 0 : -1;
}

static int shorten(int fd)
{
	return ftruncate(fd, 5);
}

static const struct {
	int (*call)(int fd);
	const char *content;
} edits[] = {{append, "secret+"},
	     {append_and_hold, "secret+"},
	     {overwrite_start, "Secret"},
	     {shorten, "secre"}};
/* `keeps` is the name under which the writer's content must end up. Otherwise `files` remain. */
static const struct {
	const char *name, *keeps, *files;
} fates[] = {{"keep", "d/f", NULL},
	     {"narrow", "d/f", NULL},
	     {"rename_file", "d/g", NULL},
	     {"overwrite", NULL, "d/f:later"},
	     {"disguise", NULL, "d/f:public"},
	     {"replace", NULL, "d/f:later"},
	     {"delete", NULL, ""}};
#define CONTINUED (COUNT(edits) * COUNT(fates) * COUNT(kinds))

static const char *continued_dir(int i)
{
	return path("t/%s-%d-%s", fates[i / COUNT(edits) % COUNT(fates)].name, i,
		    kinds[i / COUNT(edits) / COUNT(fates)]);
}

static void further_edits_bring_back_no_erased_save(void **state)
{
	int fds[CONTINUED], failed[CONTINUED];

	(void)state;
	start_cluster(OPTIONS);
	assert_int_equal(mkdir(at(N1, "t"), 0755), 0);
	for (int i = 0; i < CONTINUED; i++) {
		const char *dir = continued_dir(i);
		assert_int_equal(mkdir(at(N1, dir), 0755), 0);
		assert_int_equal(mkdir(at(N1, path("%s/d", dir)), 0755), 0);
		if (strstr(dir, "existing"))
			assert_int_equal(file_write(at(N1, path("%s/d/f", dir)), "old"), 0);
		fds[i] = begin_held_save(path("%s/d/f", dir), strstr(dir, "reserved") ? O_EXCL : 0);
	}
	run_in_pause("change_all; erase t");
	for (int i = 0; i < CONTINUED; i++) {
		failed[i] = edits[i % COUNT(edits)].call(fds[i]);
		failed[i] |= close(fds[i]);
	}
	cluster_settle(c);
	assert_script_succeeds(c, "eventually grep -qx 'tallyfs_dirty_files 0' $m1/@metrics");
	for (int i = 0; i < CONTINUED; i++) {
		const int fate = i / COUNT(edits) % COUNT(fates);
		const char *dir = continued_dir(i), *keeps = fates[fate].keeps;
		const char *files = keeps ? path("%s:%s", keeps, edits[i % COUNT(edits)].content)
					  : fates[fate].files;
		/* As on a local disk, the writer of a file that is gone need not get an error. */
		const bool may_succeed = strstr(dir, "existing") &&
					 (strstr(dir, "replace") || strstr(dir, "delete"));
		/* A truncation may also act on the later content, which sends no old bytes. */
		const bool cuts_later = edits[i % COUNT(edits)].call == shorten && !failed[i] &&
					(strstr(dir, "overwrite") || strstr(dir, "disguise"));
		if (cuts_later && strstr(dir, "disguise"))
			files = "d/f:publi";
		if (keeps ? failed[i] : !failed[i] && !may_succeed && !cuts_later)
			cluster_fail("the writer in %s got %d", dir, failed[i]);
		assert_script_succeeds(c, formatted("has_files %s '%s'", dir, files));
	}
}

static void further_writes_follow_a_renamed_file(void **state)
{
	(void)state;
	start_cluster(OPTIONS);
	int fd = begin_held_save("f", O_EXCL);
	run_in_pause("grep -q secret f; mv f g; printf later >f");
	assert_int_equal(append(fd) | close(fd), 0);
	cluster_settle(c);
	assert_script_succeeds(c, "eventually has_files . 'f:later g:secret+'");
}

/* The restarted daemon knows that the save is published, and keeps that version open. */
static void a_save_that_is_erased_after_a_restart_does_not_return(void **state)
{
	(void)state;
	start_cluster(OPTIONS ",keep_mount=60s");
	int fd = begin_held_save("f", 0);
	run_in_crash("grep -q secret f");
	assert_true(file_is(at(N1, "f"), "secret"));
	run_in_pause("printf later >f; erase f");
	assert_int_equal(append(fd) | close(fd), -1);
	assert_script_succeeds(c, "has_files . f:later");
}

static void a_large_sparse_save_is_completed_after_a_crash(void **state)
{
	const off_t offset = 600 << 20;
	struct stat st;

	(void)state;
	start_cluster(OPTIONS ",keep_mount=60s,max_file=1G");
	int fd = begin_held_save("f", 0);
	assert_int_equal(pwrite(fd, "tail", 4, offset), 4);
	run_in_crash("grep -q secret f");
	assert_int_equal(negative_errno(close(fd)), 0);
	assert_int_equal(stat(at(N2, "f"), &st), 0);
	assert_int_equal(st.st_size, offset + 4);
	assert_script_prints(c, "head -c 6 $m2/f; tail -c 4 $m2/f", "secrettail");
}

/* The cluster can't publish the save while a directory has its name. The history proves that, so
 * the mount sends the save again. */
static void a_save_that_the_cluster_could_not_publish_is_sent_again(void **state)
{
	(void)state;
	start_cluster(OPTIONS);
	int fd = begin_held_save("f", 0);
	assert_int_equal(mkdir(at(N2, "f"), 0755), 0);
	run_in_pause("ls; rmdir f");
	assert_int_equal(close(fd), 0);
	assert_true(file_is(at(N2, "f"), "secret"));
}

static void close_reports_an_unknown_outcome(void **state)
{
	(void)state;
	start_cluster(OPTIONS);
	int fd = begin_held_save("f", 0);
	run_in_pause("grep -q secret f; rm f; erase f");
	assert_int_equal(negative_errno(close(fd)), -ETIMEDOUT);
	victim_await_log("is dropped, because it may have taken effect already", 1);
	assert_script_prints(c, "ls $m1; ls $m2", "");
}

/* Both outcomes are unknown. Unsaved files are written in the order of their drops. */
static void an_erased_save_is_not_kept_as_an_unsaved_file(void **state)
{
	(void)state;
	start_cluster(OPTIONS);
	const int erased = begin_held_save("erased", 0),
		  compacted = begin_held_save("compacted", 0);
	run_in_pause("grep secret compacted; rm compacted; $ctl compact now; "
		     "grep secret erased; rm erased; erase erased");
	assert_int_equal(negative_errno(close(erased)), -ETIMEDOUT);
	assert_int_equal(negative_errno(close(compacted)), -ETIMEDOUT);
	victim_await_log("is dropped, because it may have taken effect already", 2);
	victim_await_log("the unsaved file compacted is kept", 1);
	assert_script_prints(c, "grep -rl secret $d1/unsaved | wc -l", "1\n");
}

/* N1 is not paused. Its empty file leaves no trace, because N2 has created the name first. */
static void an_empty_file_merges_without_an_error_after_an_erasure(void **state)
{
	(void)state;
	start_cluster(OPTIONS);
	int fd = open(at(N1, "f"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	assert_true(fd >= 0 && close(dup(fd)) == 0 && close(dup(fd)) == 0);
	run_on_second_node("printf later >f; erase_another_file");
	assert_int_equal(fsync(fd) | close(fd), 0);
	assert_true(file_is(at(N1, "f"), "later"));
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, victim_teardown)
	const struct CMUnitTest tests[] = {
		TEST(no_save_is_repeated_after_its_history_was_erased),
		TEST(no_save_is_repeated_after_a_compaction),
		TEST(erasing_another_file_repeats_no_save_and_fails_none),
		TEST(a_restart_repeats_no_save_whose_history_was_erased),
		TEST(a_restart_drops_no_save_because_another_file_was_erased),
		TEST(close_reports_an_unknown_outcome),
		TEST(an_erased_save_is_not_kept_as_an_unsaved_file),
		TEST(an_empty_file_merges_without_an_error_after_an_erasure),
		TEST(further_writes_do_not_bring_back_a_removed_file),
		TEST(further_edits_bring_back_no_erased_save),
		TEST(further_writes_follow_a_renamed_file),
		TEST(a_save_that_is_erased_after_a_restart_does_not_return),
		TEST(a_large_sparse_save_is_completed_after_a_crash),
		TEST(a_save_that_the_cluster_could_not_publish_is_sent_again),
	};

	script_use("tests/cluster/fs/held_history.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
