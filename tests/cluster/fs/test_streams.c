/* test_streams.c: an error fails one call of a log or a database, and an unlock does not fail.
 *
 * A "stream" is any writing that does not replace the whole file. The programs run on the "victim"
 * node (victim.h), and the other node shows what is published. Errors come from max_file=, from a
 * full quota, or from killing the other node. keep_mount= keeps descriptors valid when the victim
 * restarts. */
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#define BEYOND_MAX_FILE (4 << 20)
#define OLD_SIZE 3      /* Each test begins with "old" in the file f. */
enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

/* With writeback_idle=0, the timer only repeats what has failed. */
#define OPTIONS                                                                                    \
	"keep_mount=60s,timeout=60s,lock_ttl=1h,writeback_idle=0,max_file=2M,quota=4M,"            \
	"election=200ms,heartbeat=20ms"
/* The daemon logs these words when it discards written data. */
#define DROPPED " is dropped, because "
#define LARGE 600000

static const char bytes[LARGE];

static void start_cluster(int count, const char *options)
{
	victim_cluster_up(count, formatted(OPTIONS "%s", options));
	assert_int_equal(
		file_write(victim_path("f"), "old") || file_write(victim_path("lock"), "l"), 0);
	assert_int_equal(mkdir(victim_path("junk"), 0755), 0);
}

/* Writes files of a third of LARGE until the quota is full, so that a pending write of LARGE bytes
 * is refused. */
static void fill_store(void)
{
	for (int i = 0;
	     file_put(victim_path(path("junk/%d", i)), /*flags=*/0, bytes, LARGE / 3) == 0;)
		i++;
}

static void free_space(void)
{
	victim_ctl(VICTIM, "del --recursive junk");
}

/* Gives the victim a short timeout, and kills the other node, so that there is no quorum. */
static void begin_outage(void)
{
	victim_restart("timeout=300ms");
	int outages = victim_log_count("no leader: ");
	node_kill(victim.cluster, OTHER);
	victim_await_log("no leader: ", outages + 1);
}

static bool victim_answers(void *ctx)
{
	(void)ctx;
	return file_write(victim_path("junk/probe"), "x") == 0;
}

/* The outage lasts until the commands that have timed out have expired. */
static void end_outage(void)
{
	assert_true(wait_until(time_has_passed, &(double){now_seconds() + 0.45}, CLUSTER_WAIT_MS));
	victim_spawn_other(OTHER);
	assert_true(wait_until(victim_answers, NULL, CLUSTER_WAIT_MS));
	victim_restart("");
}

static off_t published_size(const char *name)
{
	struct stat st;

	return stat(other_node_path(name), &st) == 0 ? st.st_size : -1;
}

static bool f_has_size(void *size)
{
	return published_size("f") == *(off_t *)size;
}

static void await_size(off_t size)
{
	assert_true(wait_until(f_has_size, &size, CLUSTER_WAIT_MS));
}

/* The locks belong to the open file, so two descriptors of this process exclude each other. */
static int lock_bytes(int fd, short type, off_t start, off_t size)
{
	struct flock range = {.l_type = type, .l_start = start, .l_len = size};

	return negative_errno(fcntl(fd, F_OFD_SETLK, &range));
}

static bool can_lock_first_byte(void *fd)
{
	return lock_bytes(*(int *)fd, F_WRLCK, 0, 1) == 0;
}

/* --- Errors --- */

static void a_refused_write_in_place_does_not_fail_later_writes(void **state)
{
	(void)state;
	start_cluster(1, "");
	int fd = must_open(victim_path("f"), O_RDWR);
	assert_int_equal(write_text(fd, "ne"), 0);
	assert_int_equal(negative_errno(pwrite(fd, "x", 1, BEYOND_MAX_FILE)), -EFBIG);
	victim_kill_and_restart();
	assert_int_equal(write_text(fd, "w") || fsync(fd) || close(fd), 0);
	assert_true(file_is(victim_path("f"), "new"));
}

/* After the fsync, two refused writes drop nothing. But the file is incomplete, so it may not
 * replace "f". */
static void a_missed_write_blocks_replacing_and_is_logged_once(void **state)
{
	(void)state;
	start_cluster(1, "");
	int fd = must_open(victim_path("t"), O_WRONLY | O_CREAT | O_TRUNC);
	assert_int_equal(write_text(fd, "part") || fsync(fd), 0);
	assert_int_equal(pwrite(fd, "x", 1, BEYOND_MAX_FILE) + pwrite(fd, "x", 1, BEYOND_MAX_FILE),
			 -2);
	assert_int_equal(close(fd), 0);
	assert_int_equal(negative_errno(rename(victim_path("t"), victim_path("f"))), -EFBIG);
	victim_await_log(formatted("%s has missed a write: File too large", victim_path("t")),
			 /*count=*/1);
	assert_int_equal(victim_log_count("has missed a write"), 1);
}

/* A file in the directory of a record lock counts as part of a database, so an error fails only one
 * call. In another directory, the error fails the whole save. */
static void a_new_file_next_to_an_fcntl_lock_survives_a_failed_write(void **state)
{
	(void)state;
	start_cluster(1, "");
	int db = must_open(victim_path("lock"), O_RDWR);
	assert_int_equal(fcntl(db, F_SETLK, &(struct flock){.l_type = F_RDLCK}), 0);
	int wal = must_open(victim_path("wal"), O_RDWR | O_CREAT);
	int save = must_open(victim_path("junk/save"), O_RDWR | O_CREAT);
	assert_int_equal(
		pwrite(wal, "x", 1, BEYOND_MAX_FILE) + pwrite(save, "x", 1, BEYOND_MAX_FILE), -2);
	assert_int_equal(write_text(wal, "row") || close(wal) || close(db), 0);
	assert_true(file_is(victim_path("wal"), "row"));
	assert_int_equal(write_text(save, "part"), -EFBIG);
	assert_int_equal(negative_errno(close(save)), -EFBIG);
}

/* One descriptor empties the file, and another fills it until max_file=. That incomplete file may
 * not replace "f". */
static void a_save_with_a_refused_append_replaces_nothing(void **state)
{
	(void)state;
	start_cluster(1, "");
	int save = must_open(victim_path("lock"), O_WRONLY | O_TRUNC);
	int more = must_open(victim_path("lock"), O_WRONLY | O_APPEND);
	while (write(more, bytes, LARGE) > 0)
		continue;
	assert_int_equal(errno, EFBIG);
	assert_int_equal(close(more) || close(save), 0);
	assert_int_equal(negative_errno(rename(victim_path("lock"), victim_path("f"))), -EFBIG);
}

static void appends_are_published_later_after_a_refused_close(void **state)
{
	(void)state;
	start_cluster(2, "");
	int log = must_open(victim_path("f"), O_WRONLY | O_APPEND);
	assert_int_equal(write(log, bytes, LARGE), LARGE);
	fill_store();
	assert_int_equal(negative_errno(close(log)), -ENOSPC);
	assert_int_equal(negative_errno(rename(victim_path("f"), victim_path("g"))), -ENOSPC);
	victim_await_log(formatted("%s could not be published: No space", victim_path("f")),
			 /*count=*/1);
	/* Neither a later lock in the directory nor a crash costs the bytes. */
	int lock = must_open(victim_path("lock"), O_RDWR);
	assert_int_equal(flock(lock, LOCK_EX) || flock(lock, LOCK_UN) || close(lock), 0);
	victim_kill_and_restart();
	free_space();
	await_size(OLD_SIZE + LARGE);
	assert_int_equal(victim_log_count(formatted("%s\n", victim_path("f"))), 0);
}

/* Both closes time out. The append to "f" is published after the outage. The overwrite of "lock" is
 * dropped and logged. */
static void appends_outlast_a_timeout_and_overwrites_expire(void **state)
{
	(void)state;
	start_cluster(2, "");
	int log = must_open(victim_path("f"), O_WRONLY | O_APPEND);
	int table = must_open(victim_path("lock"), O_WRONLY);
	begin_outage();
	assert_int_equal(write_text(log, "+") || write_text(table, "L"), 0);
	assert_int_equal(negative_errno(close(log)), -ETIMEDOUT);
	assert_int_equal(negative_errno(close(table)), -ETIMEDOUT);
	end_outage();
	await_size(OLD_SIZE + 1);
	victim_await_log(formatted("%s\n", victim_path("lock")), /*count=*/1);
	assert_true(file_is(other_node_path("lock"), "l"));
}

/* The store is full, so the write stays buffered. It is dropped and logged when the other node
 * rewrites the file. */
static void a_late_write_at_the_end_erases_no_later_save(void **state)
{
	(void)state;
	start_cluster(2, "");
	int log = must_open(victim_path("f"), O_WRONLY);
	assert_int_equal(pwrite(log, bytes, LARGE, OLD_SIZE), LARGE);
	fill_store();
	assert_int_equal(negative_errno(close(log)), -ENOSPC);
	assert_int_equal(file_write(other_node_path("f"), "a later save"), 0);
	victim_await_log(formatted("%s\n", victim_path("f")), /*count=*/1);
	free_space();
	assert_true(file_is(victim_path("f"), "a later save"));
}

/* Two open logs are deleted, one by the victim itself and one by the other node. Only the second
 * counts as a loss. */
static void dropped_appends_are_logged_only_after_a_remote_unlink(void **state)
{
	(void)state;
	start_cluster(2, "");
	int own = must_open(victim_path("lock"), O_WRONLY | O_APPEND);
	int log = must_open(victim_path("f"), O_WRONLY | O_APPEND);
	assert_int_equal(write_text(own, "a") || write_text(log, "b"), 0);
	assert_int_equal(unlink(victim_path("lock")) || unlink(other_node_path("f")), 0);
	victim_await_log(formatted("reopen the file: %s\n", victim_path("f")), /*count=*/1);
	assert_int_equal(write_text(log, "c") || close(log) || close(own), 0);
	assert_int_equal(victim_log_count(DROPPED), 1);
}

/* --- Age --- */

static bool appends_until_seen(void *fd)
{
	return write_text(*(int *)fd, "line\n") == 0 && published_size("f") > 3;
}

/* A log is published after a few seconds, however busy it is. An overwrite and a new file wait for
 * writeback_idle=. */
static void only_appends_are_published_before_the_file_is_idle(void **state)
{
	(void)state;
	start_cluster(2, ",writeback_idle=1h");
	int table = must_open(victim_path("lock"), O_WRONLY);
	int save = must_open(victim_path("new"), O_WRONLY | O_CREAT | O_TRUNC);
	int log = must_open(victim_path("f"), O_WRONLY | O_APPEND);
	assert_int_equal(write_text(table, "half") || write_text(save, "half"), 0);
	assert_true(wait_until(appends_until_seen, &log, CLUSTER_WAIT_MS));
	assert_int_equal(published_size("lock"), 1);
	assert_int_equal(published_size("new"), -1);
	assert_int_equal(close(log) || close(save) || close(table), 0);
}

/* --- Unlocks --- */

/* *state names the locked file: "f" itself, or its neighbour "lock". Either lock covers the writes
 * to "f" through `data`. `rival` is another descriptor that wants the lock. */

static struct {
	int lock, data, rival;
} db;

static void lock_and_write(const char *locked)
{
	start_cluster(2, "");
	db.lock = must_open(victim_path(locked), O_RDWR);
	db.data = must_open(victim_path("f"), O_RDWR);
	assert_int_equal(lock_bytes(db.lock, F_WRLCK, 0, 0), 0);
	assert_int_equal(write(db.data, bytes, LARGE), LARGE);
}

/* The unlock returns 0, but is delayed because the writes can't be published. So the other node
 * must not get the lock yet. */
static void write_and_unlock_in_full_store(const char *locked)
{
	lock_and_write(locked);
	fill_store();
	assert_int_equal(lock_bytes(db.lock, F_UNLCK, 0, 0), 0);
	db.rival = must_open(other_node_path(locked), O_RDWR);
	assert_false(can_lock_first_byte(&db.rival));
}

static void assert_next_holder_sees_size(off_t size)
{
	assert_true(wait_until(can_lock_first_byte, &db.rival, CLUSTER_WAIT_MS));
	assert_int_equal(published_size("f"), size);
}

/* The rival must not get the lock before the data that was written under it is published. */
static void an_unlock_waits_for_free_space_across_a_crash(void **state)
{
	write_and_unlock_in_full_store(*state);
	assert_int_equal(negative_errno(fsync(db.data)), -ENOSPC);
	victim_kill_and_restart();
	assert_int_equal(negative_errno(fsync(db.data)), -ENOSPC);
	assert_false(can_lock_first_byte(&db.rival));
	free_space();
	assert_next_holder_sees_size(LARGE);
	assert_int_equal(close(db.rival) || close(db.data) || close(db.lock), 0);
}

/* The unlock of the whole file waits for free space. Meanwhile, its owner locks byte 5. */
static void a_delayed_unlock_keeps_a_range_that_was_locked_again(void **state)
{
	write_and_unlock_in_full_store(*state);
	assert_int_equal(lock_bytes(db.lock, F_WRLCK, /*start=*/5, /*size=*/1), 0);
	free_space();
	assert_next_holder_sees_size(LARGE);
	assert_int_equal(lock_bytes(db.rival, F_WRLCK, /*start=*/5, /*size=*/1), -EAGAIN);
	assert_int_equal(close(db.rival) || close(db.data) || close(db.lock), 0);
}

static void writes_refused_at_close_are_dropped_and_free_the_lock(void **state)
{
	write_and_unlock_in_full_store(*state);
	assert_int_equal(negative_errno(close(db.data)), -ENOSPC);
	close(db.lock);
	assert_next_holder_sees_size(OLD_SIZE);
	victim_await_log(formatted("%s\n", victim_path("f")), /*count=*/1);
	assert_int_equal(close(db.rival), 0);
}

/* The unlock succeeds during the outage. Afterwards the other node gets the lock, and sees the
 * writes. */
static void an_unlock_needs_no_majority(void **state)
{
	lock_and_write(*state);
	begin_outage();
	assert_int_equal(lock_bytes(db.lock, F_UNLCK, /*start=*/0, /*size=*/0), 0);
	end_outage();
	db.rival = must_open(other_node_path(*state), O_RDWR);
	assert_next_holder_sees_size(LARGE);
	assert_int_equal(close(db.rival) || close(db.data) || close(db.lock), 0);
}

/* No daemon runs, and calls give up after 50 ms. The unlock still succeeds, and the next daemon
 * publishes the writes before it frees the lock. */
static void an_unlock_needs_no_daemon(void **state)
{
	lock_and_write(*state);
	victim_restart("keep_mount=50ms");
	victim_kill();
	assert_int_equal(write_text(db.data, "refused"), -ENOTCONN);
	assert_int_equal(lock_bytes(db.lock, F_UNLCK, /*start=*/0, /*size=*/0), 0);
	victim.cluster->nodes[0].options[0] = '\0';
	victim_start();
	db.rival = must_open(other_node_path(*state), O_RDWR);
	assert_next_holder_sees_size(LARGE);
	assert_int_equal(write_text(db.data, "accepted"), 0);
	assert_int_equal(close(db.rival) || close(db.data) || close(db.lock), 0);
}

/* The log was written before the lock was taken, so its pending bytes are not the lock's
 * concern. */
static void a_log_that_has_failed_earlier_delays_no_unlock(void **state)
{
	(void)state;
	start_cluster(1, "");
	int log = must_open(victim_path("f"), O_WRONLY | O_APPEND);
	assert_int_equal(write(log, bytes, LARGE), LARGE);
	fill_store();
	assert_int_equal(negative_errno(fsync(log)), -ENOSPC);
	db.lock = must_open(victim_path("lock"), O_RDWR);
	db.rival = must_open(victim_path("lock"), O_RDWR);
	assert_true(can_lock_first_byte(&db.lock));
	assert_int_equal(negative_errno(fsync(log)), -ENOSPC);
	assert_int_equal(lock_bytes(db.lock, F_UNLCK, /*start=*/0, /*size=*/0), 0);
	assert_true(can_lock_first_byte(&db.rival));
	free_space();
	assert_int_equal(close(db.rival) || close(db.lock) || close(log), 0);
}

/* Root's append waits for free space. A user's lock and unlock of the file must not drop it. */
static void the_unlock_of_a_reader_drops_nothing_of_another_user(void **state)
{
	(void)state;
	if (geteuid() != 0)
		skip();
	start_cluster(2, ",allow_other");
	db.lock = must_open(victim_path("lock"), O_RDWR);
	assert_true(can_lock_first_byte(&db.lock));
	int log = must_open(victim_path("f"), O_WRONLY | O_APPEND);
	int reader = must_open(victim_path("f"), O_RDONLY);
	assert_int_equal(write(log, bytes, LARGE), LARGE);
	fill_store();
	assert_int_equal(negative_errno(close(log)), -ENOSPC);
	setfsuid(54321);
	bool failed = flock(reader, LOCK_SH) || flock(reader, LOCK_UN);
	setfsuid(0);
	assert_false(failed);
	free_space();
	await_size(OLD_SIZE + LARGE);
	assert_int_equal(close(reader) || close(db.lock), 0);
}

static atomic_int turns;

static void *take_turn(void *fd)
{
	turns += fcntl(*(int *)fd, F_OFD_SETLKW, &(struct flock){.l_type = F_WRLCK}) == 0 &&
		 lock_bytes(*(int *)fd, F_UNLCK, 0, 0) == 0;
	return NULL;
}

static bool both_had_their_turn(void *ctx)
{
	(void)ctx;
	return turns == 2;
}

/* Two readers unlock while the store is full, which delays both unlocks. Each then waits for a
 * write lock. */
static void delayed_unlocks_do_not_deadlock_two_waiters(void **state)
{
	(void)state;
	pthread_t threads[2];
	start_cluster(1, "");
	db.lock = must_open(victim_path("lock"), O_RDWR);
	db.rival = must_open(victim_path("lock"), O_RDWR);
	db.data = must_open(victim_path("f"), O_RDWR);
	assert_int_equal(lock_bytes(db.lock, F_RDLCK, /*start=*/0, /*size=*/0) ||
				 lock_bytes(db.rival, F_RDLCK, /*start=*/0, /*size=*/0),
			 0);
	assert_int_equal(write(db.data, bytes, LARGE), LARGE);
	fill_store();
	assert_int_equal(negative_errno(fsync(db.data)), -ENOSPC);
	assert_int_equal(lock_bytes(db.lock, F_UNLCK, /*start=*/0, /*size=*/0) ||
				 lock_bytes(db.rival, F_UNLCK, /*start=*/0, /*size=*/0),
			 0);
	assert_int_equal(pthread_create(&threads[0], NULL, take_turn, &db.lock), 0);
	assert_int_equal(pthread_create(&threads[1], NULL, take_turn, &db.rival), 0);
	free_space();
	assert_true(wait_until(both_had_their_turn, NULL, CLUSTER_WAIT_MS));
	assert_int_equal(pthread_join(threads[0], NULL) || pthread_join(threads[1], NULL), 0);
	assert_int_equal(close(db.rival) || close(db.data) || close(db.lock), 0);
}

#define TEST(name) cmocka_unit_test_prestate_setup_teardown(name, NULL, victim_teardown, "f")
#define BESIDE(name) ((struct CMUnitTest){#name "_beside", name, NULL, victim_teardown, "lock"})

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_refused_write_in_place_does_not_fail_later_writes),
		TEST(a_missed_write_blocks_replacing_and_is_logged_once),
		TEST(a_new_file_next_to_an_fcntl_lock_survives_a_failed_write),
		TEST(a_save_with_a_refused_append_replaces_nothing),
		TEST(appends_are_published_later_after_a_refused_close),
		TEST(appends_outlast_a_timeout_and_overwrites_expire),
		TEST(a_late_write_at_the_end_erases_no_later_save),
		TEST(dropped_appends_are_logged_only_after_a_remote_unlink),
		TEST(only_appends_are_published_before_the_file_is_idle),
		TEST(an_unlock_waits_for_free_space_across_a_crash),
		BESIDE(an_unlock_waits_for_free_space_across_a_crash),
		TEST(a_delayed_unlock_keeps_a_range_that_was_locked_again),
		TEST(writes_refused_at_close_are_dropped_and_free_the_lock),
		BESIDE(writes_refused_at_close_are_dropped_and_free_the_lock),
		TEST(an_unlock_needs_no_majority),
		BESIDE(an_unlock_needs_no_majority),
		TEST(an_unlock_needs_no_daemon),
		BESIDE(an_unlock_needs_no_daemon),
		TEST(a_log_that_has_failed_earlier_delays_no_unlock),
		TEST(the_unlock_of_a_reader_drops_nothing_of_another_user),
		TEST(delayed_unlocks_do_not_deadlock_two_waiters),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
