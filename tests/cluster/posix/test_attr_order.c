/* Tests that the last change of an attribute wins, regardless of open descriptors and of writebacks
 * in flight.
 *
 * "here" is the first node's mount, and "there" the second's. writeback_idle=0 keeps an open file's
 * changes unpublished until its close. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define MAKERS 4
#define LONG_AGO 1000

static struct stat stat_of(const char *name)
{
	struct stat st;
	assert_int_equal(stat(name, &st), 0);
	return st;
}

static int64_t ctime_ns(const struct stat *st)
{
	return st->st_ctim.tv_sec * INT64_C(1000000000) + st->st_ctim.tv_nsec;
}

/* The writer sets mode and owner first. Other processes then change them, and the writer closes the
 * file last. */
static void writers_close_keeps_attributes_that_others_set_later(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "writeback_idle=0");
	const char *here = path("%s/f", c->nodes[0].mount),
		   *there = path("%s/f", c->nodes[1].mount);
	assert_int_equal(file_write(here, "old"), 0);
	int fd = open(here, O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "new", 3), 3);
	assert_int_equal(fchmod(fd, 0644), 0);
	assert_int_equal(fchown(fd, 0, 0), 0);
	struct stat before = stat_of(here);
	struct run_result r;
	run_shell(&r, "chown 2:2 %s && chmod 600 %s && touch -d @%d %s", here, here, LONG_AGO,
		  here);
	assert_string_equal(r.err, "");
	run_result_free(&r);
	struct stat set = stat_of(here);
	assert_true(ctime_ns(&set) > ctime_ns(&before));
	assert_int_equal(set.st_mode & 07777, 0600);
	assert_true(file_is(there, "old"));
	assert_int_equal(close(fd), 0);
	assert_true(file_is(there, "new"));
	const char *const names[] = {here, there};
	for (int i = 0; i < 2; i++) {
		struct stat st = stat_of(names[i]);
		assert_int_equal(st.st_mode & 07777, 0600);
		assert_int_equal(st.st_uid, 2);
		assert_int_equal(st.st_gid, 2);
		assert_int_equal(st.st_mtime, LONG_AGO);
	}
}

/* The bit is set here while the file has unpublished writes, and then cleared there. That later
 * chmod must win. */
static void a_close_does_not_bring_back_set_user_id(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "writeback_idle=0");
	const char *here = path("%s/f", c->nodes[0].mount),
		   *there = path("%s/f", c->nodes[1].mount);
	assert_int_equal(file_write(here, "old"), 0);
	int fd = open(here, O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "new", 3), 3);
	struct run_result r;
	run_shell(&r, "chmod 4755 %s && chmod 600 %s", here, there);
	run_result_free(&r);
	assert_int_equal(close(fd), 0);
	assert_int_equal(stat_of(there).st_mode & 07777, 0600);
}

/* One file is already stored, and is given to root. The other is new, and root renames a file to
 * the same name meanwhile. */
static void a_users_set_user_id_does_not_land_on_a_file_of_root(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "writeback_idle=0,allow_other");
	const char *here = c->nodes[0].mount, *there = c->nodes[1].mount;
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(chmod(here, 0777), 0);
	setfsuid(1000);
	int stored = open(path("%s/stored", here), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	bool done = fsync(stored) == 0 && write(stored, "x", 1) == 1 && fchmod(stored, 04755) == 0;
	int made = open(path("%s/made", here), O_WRONLY | O_CREAT | O_CLOEXEC, 04755);
	setfsuid(0);
	assert_true(done);
	assert_int_equal(chown(path("%s/stored", there), 0, 0), 0);
	assert_int_equal(file_write(path("%s/roots", there), "x"), 0);
	assert_int_equal(rename(path("%s/roots", there), path("%s/made", there)), 0);
	assert_int_equal(close(stored), 0);
	assert_int_equal(fsync(made) < 0 ? errno : 0, EEXIST);
	assert_int_equal(close(made) < 0 ? errno : 0, EEXIST);
	assert_int_equal(stat_of(path("%s/stored", there)).st_mode & S_ISUID, 0);
	assert_int_equal(stat_of(path("%s/made", there)).st_mode & S_ISUID, 0);
}

/* Creates a file and sets its attributes. Returns NULL, or a description of the first failure. */
static const char *make_and_set(const char *name)
{
	char wrong[128];
	struct stat before, after;
	int fd = open(name, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644);

	if (fd < 0 || close(fd) != 0 || chown(name, 1, 1) != 0 || chmod(name, 0640) != 0 ||
	    stat(name, &before) != 0)
		return strerror(errno);
	if (chmod(name, 0600) != 0 || stat(name, &after) != 0 || unlink(name) != 0)
		return strerror(errno);
	if ((after.st_mode & 07777) == 0600 && after.st_uid == 1 &&
	    ctime_ns(&after) > ctime_ns(&before))
		return NULL;
	snprintf(wrong, sizeof(wrong), "mode %o, owner %u, ctime %+lld ns", after.st_mode & 07777,
		 after.st_uid, (long long)(ctime_ns(&after) - ctime_ns(&before)));
	return intern(wrong);
}

/* Forks a child that repeats make_and_set. It works inside the mount, because short paths bring the
 * attribute changes closest to the close. */
static pid_t start_maker(const char *mount, const char *name)
{
	pid_t pid = fork();
	if (pid != 0)
		return pid;
	if (chdir(mount) != 0)
		_exit(1);
	for (int i = 0; i < scaled_count(1500); i++) {
		const char *wrong = make_and_set(name);
		if (wrong) {
			fprintf(stderr, "round %d: %s\n", i, wrong);
			_exit(1);
		}
	}
	_exit(0);
}

/* An empty new file is only held when close(2) returns. So attribute changes right after the
 * close race with the writeback. */
static void chown_and_chmod_right_after_creation_apply_in_order(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "consistency=serial");
	pid_t makers[MAKERS];
	int wrong = 0;
	for (int i = 0; i < MAKERS; i++)
		makers[i] = start_maker(c->nodes[0].mount, path("f%d", i));
	for (int i = 0; i < MAKERS; i++) {
		int status = -1;
		waitpid(makers[i], &status, 0);
		wrong += status != 0;
	}
	assert_int_equal(wrong, 0);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(writers_close_keeps_attributes_that_others_set_later),
		STORY(a_close_does_not_bring_back_set_user_id),
		STORY(a_users_set_user_id_does_not_land_on_a_file_of_root),
		STORY(chown_and_chmod_right_after_creation_apply_in_order),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
