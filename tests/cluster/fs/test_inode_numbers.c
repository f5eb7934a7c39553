/* Tests the inode number of a file that another machine rewrites while it is open here. The kernel
 * model has the races (tests/kernel/scene_numbers.c). These tests cover what it lacks: listings,
 * fcntl(2) locks, mirrors and restarts.
 *
 * THERE writes the file, and HERE has it open. A descriptor keeps reading the old content, so the
 * name gets a new number, which tells programs to reopen the file. The number stays if a descriptor
 * here may write or lock the file. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/victim.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { THERE, HERE }; /* node indexes */

static const char *file_on(const struct cluster *c, int node)
{
	return path("%s/f", c->nodes[node].mount);
}

static void save_there(struct cluster *c, const char *text)
{
	assert_int_equal(file_write(file_on(c, THERE), text), 0);
	cluster_settle(c);
}

/* Returns the number that the name shows here. stat(2) and readdir(3) must agree. */
static ino_t number_of_name(struct cluster *c)
{
	struct stat st;

	cluster_settle(c);
	assert_int_equal(stat(file_on(c, HERE), &st), 0);
	DIR *dir = opendir(c->nodes[HERE].mount);
	const struct dirent *entry = readdir(dir);
	while (strcmp(entry->d_name, "f") != 0)
		entry = readdir(dir);
	const ino_t listed = entry->d_ino;
	closedir(dir);
	assert_int_equal(listed, st.st_ino);
	return st.st_ino;
}

static ino_t number_of_descriptor(int fd)
{
	struct stat st;

	assert_int_equal(fstat(fd, &st), 0);
	return st.st_ino;
}

static int open_here(const struct cluster *c, int flags)
{
	int fd = open(file_on(c, HERE), flags | O_CLOEXEC);

	assert_true(fd >= 0);
	return fd;
}

static void assert_number_changes_only_for_a_reader_of_old_content(struct cluster *c)
{
	save_there(c, "one");
	const ino_t first = number_of_name(c);
	save_there(c, "nobody has the file open");
	assert_int_equal(number_of_name(c), first);

	int reader = open_here(c, O_RDONLY);
	assert_int_equal(file_append(file_on(c, THERE), ", and an append is followed"), 0);
	assert_int_equal(number_of_name(c), first);
	save_there(c, "two");
	const ino_t second = number_of_name(c);
	assert_int_not_equal(second, first);
	assert_true(second <= UINT32_MAX);
	assert_int_equal(number_of_descriptor(reader), first);
	close(reader);
	save_there(c, "the number does not change back");
	assert_int_equal(number_of_name(c), second);

	int holder = open_here(c, O_RDONLY);
	assert_int_equal(flock(holder, LOCK_SH), 0);
	save_there(c, "three");
	assert_int_equal(number_of_name(c), second);
	close(holder);
}

static void number_changes_only_for_a_reader_of_old_content(void **state)
{
	(void)state;
	assert_number_changes_only_for_a_reader_of_old_content(cluster_up(2, DEFAULT_OPTIONS));
}

/* THERE is the only member, and HERE is its mirror, with a key named "web". */
static void a_mirror_renumbers_files_as_a_member_does(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);
	assert_int_equal(
		mirror_up(c, mirror_key_file(c, THERE, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS),
		HERE);
	assert_number_changes_only_for_a_reader_of_old_content(c);
}

static void number_changes_once_the_last_writer_closes_on_a_serial_mount(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "consistency=serial");
	save_there(c, "one");
	int reader = open_here(c, O_RDONLY), writer = open_here(c, O_RDWR);
	save_there(c, "two");
	assert_int_equal(number_of_name(c), number_of_descriptor(writer));
	close(writer);
	assert_int_not_equal(number_of_name(c), number_of_descriptor(reader));
	close(reader);
}

static void write_under_range_lock(struct cluster *c)
{
	const struct flock range = {.l_type = F_WRLCK, .l_start = 1 << 30, .l_len = 1};
	int writer = open(file_on(c, THERE), O_RDWR | O_CLOEXEC);

	assert_int_equal(fcntl(writer, F_SETLK, &range), 0);
	assert_int_equal(pwrite(writer, "two", 3, 0), 3);
	assert_int_equal(close(writer), 0);
}

/* The reader is like a connection of SQLCipher that has made no query yet. */
static void assert_a_database_keeps_its_number(struct cluster *c)
{
	save_there(c, "one");
	int reader = open_here(c, O_RDONLY);
	write_under_range_lock(c);
	assert_int_equal(number_of_name(c), number_of_descriptor(reader));
	const char *moved = path("%s.moved", file_on(c, THERE));
	assert_int_equal(rename(file_on(c, THERE), moved) || chmod(moved, 0600) ||
				 link(moved, file_on(c, THERE)) || unlink(moved),
			 0);
	save_there(c, "three");
	assert_int_equal(number_of_name(c), number_of_descriptor(reader));
	close(reader);
}

static void a_file_once_written_under_a_range_lock_keeps_its_number(void **state)
{
	(void)state;
	assert_a_database_keeps_its_number(cluster_up(2, DEFAULT_OPTIONS));
}

static struct cluster *member_and_mirror(const char *mirror_program)
{
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);
	const char *key = mirror_key_file(c, THERE, "web"),
		   *usual = formatted("%s", tallyfs_binary());

	setenv("TALLYFS", mirror_program, 1);
	const int mirror = mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	setenv("TALLYFS", usual, 1);
	assert_int_equal(mirror, HERE);
	return c;
}

static void a_database_keeps_its_number_on_a_mirror(void **state)
{
	(void)state;
	assert_a_database_keeps_its_number(member_and_mirror(tallyfs_binary()));
}

/* Release 0.9.0 rejects a record that is marked as a database. */
static void a_mirror_of_the_previous_release_follows_a_database(void **state)
{
	(void)state;
	struct cluster *c = member_and_mirror(previous_tallyfs());
	save_there(c, "one");
	write_under_range_lock(c);
	cluster_settle(c);
	assert_true(file_is(file_on(c, HERE), "two"));
}

/* Locks that only read don't make a file a database. */
static void a_reader_with_range_locks_sees_a_new_number(void **state)
{
	struct flock range = {.l_type = F_RDLCK, .l_start = 1 << 30, .l_len = 1};

	(void)state;
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	save_there(c, "one");
	int reader = open_here(c, O_RDONLY);
	assert_int_equal(fcntl(reader, F_SETLK, &range), 0);
	range.l_type = F_UNLCK;
	assert_int_equal(fcntl(reader, F_SETLK, &range), 0);
	save_there(c, "two");
	assert_int_not_equal(number_of_name(c), number_of_descriptor(reader));
	close(reader);
}

/* SQLite notes the number when it opens a file, and locks it only at the first query. */
static void an_sqlite_database_keeps_its_number_for_a_reader_without_locks(void **state)
{
	char page[8192] = "SQLite format 3";

	(void)state;
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	assert_int_equal(file_put(file_on(c, THERE), O_TRUNC, page, sizeof(page)), 0);
	int reader = open_here(c, O_RDONLY);
	page[100] = 1;
	assert_int_equal(file_put(file_on(c, THERE), /*flags=*/0, page, sizeof(page)), 0);
	assert_int_equal(number_of_name(c), number_of_descriptor(reader));
	close(reader);
}

/* keep_mount= keeps the descriptors valid while HERE restarts. A rewrite while its daemon is down
 * must change the number again. */
static void a_new_number_survives_a_restart_of_the_daemon(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "keep_mount=30s");
	save_there(c, "one");
	int first = open_here(c, O_RDONLY);
	save_there(c, "two");
	int second = open_here(c, O_RDONLY);
	const ino_t number = number_of_name(c);
	close(first);
	node_kill(c, HERE);
	node_start(c, HERE);
	assert_int_equal(number_of_name(c), number);

	node_kill(c, HERE);
	assert_int_equal(file_write(file_on(c, THERE), "three"), 0);
	node_start(c, HERE);
	assert_int_not_equal(number_of_name(c), number);
	assert_int_equal(number_of_descriptor(second), number);
	close(second);
}

static nlink_t links_of_descriptor(int fd)
{
	struct stat st;

	assert_int_equal(fstat(fd, &st), 0);
	return st.st_nlink;
}

/* Like Postfix, the reader locks the file for each use, and calls fstat(2) in between. */
static int open_and_lock_once(const struct cluster *c, int flags)
{
	int fd = open_here(c, flags);

	assert_int_equal(flock(fd, LOCK_SH) || flock(fd, LOCK_UN), 0);
	return fd;
}

/* The kernel would end the inotify watches of the reader that takes no locks. The other one
 * may write, which keeps the number from changing, but not the link count. */
static void only_an_old_version_that_was_locked_shows_no_link(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	save_there(c, "one");
	int plain = open_here(c, O_RDONLY);
	save_there(c, "two");
	int locker = open_and_lock_once(c, O_RDWR);
	assert_int_equal(file_append(file_on(c, THERE), ", and an append is followed"), 0);
	cluster_settle(c);
	assert_int_equal(links_of_descriptor(locker), 1);
	save_there(c, "three");
	assert_int_equal(links_of_descriptor(locker), 0);
	assert_int_equal(links_of_descriptor(plain), 1);
	assert_int_equal(flock(locker, LOCK_SH), 0);
	assert_int_equal(links_of_descriptor(locker), 1);
	close(locker);
	close(plain);
}

static void a_locked_version_shows_no_link_after_a_restart_of_the_daemon(void **state)
{
	(void)state;
	/* Otherwise starting the daemon would close `locker`, and so wait for the daemon. */
	linux_require(LINUX_NO_FLUSH);
	struct cluster *c = cluster_up(3, "keep_mount=30s");
	save_there(c, "one");
	int locker = open_and_lock_once(c, O_RDONLY);
	node_kill(c, HERE);
	node_start(c, HERE);
	save_there(c, "two");
	assert_int_equal(links_of_descriptor(locker), 0);
	close(locker);
}

/* The thread's two lookups look like those of a rename(2), whose target gets another inode. */
static void a_file_that_is_renamed_elsewhere_keeps_its_unsent_writes(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "writeback_idle=0");
	const char *new_name = path("%s/g", c->nodes[HERE].mount);
	save_there(c, "one");
	int writer = open_here(c, O_RDWR);
	assert_int_equal(write(writer, "unsent", 6), 6);
	assert_int_equal(access(file_on(c, HERE), F_OK), 0);
	assert_int_equal(rename(file_on(c, THERE), path("%s/g", c->nodes[THERE].mount)), 0);
	assert_true(file_is(new_name, "unsent"));
	assert_int_equal(close(writer), 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(number_changes_only_for_a_reader_of_old_content),
		TEST(a_mirror_renumbers_files_as_a_member_does),
		TEST(number_changes_once_the_last_writer_closes_on_a_serial_mount),
		TEST(a_file_once_written_under_a_range_lock_keeps_its_number),
		TEST(a_database_keeps_its_number_on_a_mirror),
		TEST(a_mirror_of_the_previous_release_follows_a_database),
		TEST(a_reader_with_range_locks_sees_a_new_number),
		TEST(an_sqlite_database_keeps_its_number_for_a_reader_without_locks),
		TEST(a_new_number_survives_a_restart_of_the_daemon),
		TEST(a_file_that_is_renamed_elsewhere_keeps_its_unsent_writes),
		TEST(only_an_old_version_that_was_locked_shows_no_link),
		TEST(a_locked_version_shows_no_link_after_a_restart_of_the_daemon),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
