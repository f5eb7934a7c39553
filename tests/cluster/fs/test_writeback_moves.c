/* test_writeback_moves.c: programs can cause each move that a writeback or a held save may make.
 * The daemon asserts that it makes no other move, and logs each one with -d.
 *
 * A "move" is a transition between the states that fs/writeback/README.md draws, such as "dirty to
 * sending". Each scenario below drives files on one node (victim.h) through some moves, and waits
 * for them in the log. The only test then checks that none is missing. The breakpoint AT_LOGGING
 * keeps a command in flight, and AT_LOOPING keeps it from being sent. */
#include "fs/inode/held_state.h"
#include "fs/inode/writeback_state.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum writers { ONE_WRITER, TWO_WRITERS };
enum close_time { CLOSE_AFTER, CLOSE_DURING };
enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

/* With these options the idle timer starts no writeback, so only the test moves a file. */
#define OPTIONS "keep_mount=60s,timeout=60s,writeback_idle=1h,max_file=4M"
/* A save of this size takes several log entries. It ends at its timeout, while a small one stays in
 * flight. */
#define LARGE 1500000

/* A file under test, with two descriptors for writing. `ino` identifies it in the log. */
struct subject {
	const char *name;
	int fd, second;
	unsigned long long ino;
	char *map;
};

/* Only a replacing save fails by a refused write, and only once. So both descriptors find the file
 * empty, and its content comes from elsewhere. */
static struct subject subject_new(const char *name)
{
	struct subject s = {.name = victim_path(name)};
	struct stat st;

	assert_int_equal(mknod(s.name, 0644, 0), 0);
	s.fd = must_open(s.name, O_RDWR);
	s.second = must_open(s.name, O_WRONLY);
	/* A refused write waits for the last page, so that must not be the mapped one. */
	victim_ctl(VICTIM, formatted("put %s $(printf %%010000d 0)", name));
	assert_int_equal(try_open(s.name, O_RDONLY), 0);
	assert_int_equal(fstat(s.fd, &st), 0);
	assert_int_equal(st.st_size, 10000);
	s.ino = st.st_ino;
	return s;
}

/* Waits for the file's first move of this kind. */
static void await_transition(const struct subject *s, const char *move)
{
	victim_await_log(formatted("writeback of inode %llu: %s\n", s->ino, move), 1);
}

static void await_held_transition(const struct subject *s, const char *move)
{
	victim_await_log(formatted("held save of inode %llu: %s\n", s->ino, move), 1);
}

static void write_byte(const struct subject *s)
{
	assert_int_equal(pwrite(s->fd, "x", 1, 8192), 1);
}

/* The offset of 8 MiB is beyond max_file=. */
static void assert_write_is_refused(const struct subject *s)
{
	assert_int_equal(negative_errno(pwrite(s->fd, "x", 1, 8 << 20)), -EFBIG);
}

static void assert_second_writer_is_refused(const struct subject *s)
{
	assert_write_is_refused(&(struct subject){.fd = s->second});
}

static void assert_close_fails(const struct subject *s)
{
	assert_int_equal(s->map ? munmap(s->map, 1) : 0, 0);
	assert_int_equal(negative_errno(close(s->fd)), -EFBIG);
}

/* --- With a cluster that answers in the end --- */

static void a_write_is_refused(void)
{
	const struct subject s = subject_new("refused");
	int other = must_open(s.name, O_WRONLY);

	write_byte(&s);
	assert_write_is_refused(&s);
	await_transition(&s, "dirty to failed");
	assert_int_equal(write_text(s.second, "x"), 0);
	await_transition(&s, "failed to dirty");
	assert_second_writer_is_refused(&s);
	assert_int_equal(fsync(other) | close(other), 0);
	await_transition(&s, "failed to sending");
	assert_close_fails(&s);

	const struct subject given_up = subject_new("given-up");
	write_byte(&given_up);
	assert_write_is_refused(&given_up);
	assert_close_fails(&given_up);
	await_transition(&given_up, "failed to clean");
}

/* If a second writer then closes its descriptor, the file leaves the failed state. `when` tells
 * whether the first writer closes while the command is still in flight. */
static void a_write_is_refused_during_a_writeback(enum writers writers, enum close_time when)
{
	const bool forgiven = writers == TWO_WRITERS, closes = when == CLOSE_DURING;
	const struct subject s = subject_new(path("flying%d%d", forgiven, closes));

	assert_int_equal(forgiven ? 0 : close(s.second), 0);
	write_byte(&s);
	breakpoint_set(AT_LOGGING);
	struct blocked_call *call =
		blocked_call_start((struct blocked_call){CALL_CLOSE, .fd = dup(s.fd)});
	breakpoint_await(AT_LOGGING);
	assert_write_is_refused(&s);
	await_transition(&s, "sending to sending-failed");
	if (forgiven) {
		assert_int_equal(close(s.second), 0);
		await_transition(&s, "sending-failed to sending");
	}
	if (closes) {
		assert_close_fails(&s);
		await_transition(&s,
				 forgiven ? "sending to abandoned" : "sending-failed to abandoned");
	}
	breakpoint_clear(AT_LOGGING);
	assert_int_equal(blocked_call_join(call), 0);
	await_transition(&s, closes ? "abandoned to failed" : "sending-failed to failed");
	if (!closes)
		assert_close_fails(&s);
}

/* After a first close, each further one only holds the save. */
static struct subject held_new(const char *name)
{
	const struct subject s = subject_new(name);

	assert_int_equal(close(dup(s.fd)), 0);
	write_byte(&s);
	assert_int_equal(close(dup(s.fd)), 0);
	await_held_transition(&s, "storing to open");
	return s;
}

static void held_saves_are_committed(void)
{
	const struct subject synced = held_new("synced"), closed = held_new("closed");

	assert_int_equal(fsync(synced.fd), 0);
	await_held_transition(&synced, "committing to open");
	await_held_transition(&synced, "open to none");
	assert_int_equal(close(synced.fd) | close(synced.second), 0);

	write_byte(&closed);
	assert_int_equal(close(closed.fd), 0);
	await_held_transition(&closed, "open to storing");
	await_held_transition(&closed, "closed to committing-closed");
	await_held_transition(&closed, "closed to none");
	assert_int_equal(close(closed.second), 0);
}

/* A close would wait for the commit. The end of a mapping causes a RELEASE without a FLUSH. */
static void a_held_save_is_released_during_its_commit(void)
{
	const struct subject s = held_new("released");
	char *map = mmap(NULL, 1, PROT_READ, MAP_PRIVATE, s.fd, 0);

	assert_int_equal(madvise(map, 1, MADV_DONTFORK) | close(s.fd), 0);
	breakpoint_set(AT_LOGGING);
	struct blocked_call *call =
		blocked_call_start((struct blocked_call){CALL_FSYNC, .fd = s.second});
	await_held_transition(&s, "open to committing");
	assert_int_equal(munmap(map, 1), 0);
	await_held_transition(&s, "committing to committing-closed");
	breakpoint_clear(AT_LOGGING);
	assert_int_equal(blocked_call_join(call), 0);
	assert_int_equal(close(s.second), 0);
}

/* --- With a cluster that does not answer in time --- */

static struct subject mapped_new(const char *name)
{
	struct subject s = subject_new(name);

	s.map = mmap(NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, s.fd, 0);
	assert_int_equal(madvise(s.map, 1, MADV_DONTFORK) | close(dup(s.fd)), 0);
	return s;
}

static void write_large(const struct subject *s)
{
	static const char bytes[LARGE];

	assert_int_equal(pwrite(s->fd, bytes, LARGE, 8192), LARGE);
}

/* A mapped page that is written after a close(2) starts a writeback of which no program hears. */
static void start_quiet_writeback(const struct subject *s)
{
	s->map[0]++;
	assert_int_equal(
		sync_file_range(s->fd, 0, 1, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE),
		0);
}

/* A read-only open fails once a write to the file was refused. */
static bool opens(void *name)
{
	return try_open(name, O_RDWR) == 0;
}

/* A new daemon invalidates the file's pages, and no page starts a writeback meanwhile. An open
 * awaits the invalidation, unless the short timeout ends it first. */
static void await_invalidation(const struct subject *s)
{
	assert_true(wait_until(opens, (void *)s->name, CLUSTER_WAIT_MS));
}

/* Six files each start a writeback that no program waits for, and all time out. They differ in size
 * and in when a write is refused, so that each takes another way through the retry states. */
static void quiet_writebacks_time_out(void)
{
	const struct subject late = mapped_new("late"), small = mapped_new("small"),
			     abandoned = mapped_new("abandoned"), large = mapped_new("large"),
			     failed = mapped_new("failed"), dropped = mapped_new("dropped");

	assert_int_equal(close(abandoned.second) | close(dropped.second), 0);
	write_large(&dropped);
	assert_write_is_refused(&abandoned);
	assert_write_is_refused(&dropped);
	victim_restart("timeout=300ms");
	const struct subject *all[] = {&late, &small, &abandoned, &large, &failed, &dropped};
	for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
		await_invalidation(all[i]);
	breakpoint_set(AT_LOGGING);
	breakpoint_set(AT_LOOPING);
	breakpoint_await(AT_LOOPING);
	write_large(&large);
	write_large(&failed);
	for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++) {
		const char *sent = formatted("inode %llu: dirty to sending\n", all[i]->ino);
		int before = victim_log_count(sent);
		start_quiet_writeback(all[i]);
		victim_await_log(sent, before + 1);
	}
	assert_write_is_refused(&small);
	assert_write_is_refused(&failed);
	breakpoint_clear(AT_LOOPING);

	await_transition(&late, "sending to sending-retry");
	await_transition(&small, "sending-failed to sending-retry");
	assert_second_writer_is_refused(&small);
	await_transition(&small, "sending-retry to sending-failed");
	await_transition(&abandoned, "sending to sending-retry");
	assert_close_fails(&abandoned);
	await_transition(&abandoned, "sending-retry to abandoned");
	await_held_transition(&abandoned, "storing to storing-closed");
	await_transition(&failed, "failed to retry");
	assert_second_writer_is_refused(&failed);
	await_transition(&failed, "retry to failed");
	await_transition(&dropped, "dirty to retry");
	assert_close_fails(&dropped);
	await_transition(&dropped, "retry to clean");
	await_transition(&large, "dirty to retry");
	start_quiet_writeback(&large);
	await_transition(&large, "retry to sending-retry");
	await_transition(&large, "sending-retry to retry");

	breakpoint_clear(AT_LOGGING);
	await_transition(&late, "sending-retry to retry");
	await_held_transition(&abandoned, "storing-closed to closed");
	victim_restart("");
	assert_close_fails(&small);
	assert_close_fails(&failed);
	assert_int_equal(munmap(late.map, 1) | close(late.fd), 0);
	assert_int_equal(munmap(large.map, 1) | close(large.fd), 0);
}

/* With writeback_idle=0, the timer repeats a writeback until the cluster answers in time. */
static void the_timer_retries(void)
{
	const struct subject s = mapped_new("retried");

	victim_restart("timeout=300ms,writeback_idle=0");
	await_invalidation(&s);
	breakpoint_set(AT_LOGGING);
	start_quiet_writeback(&s);
	await_transition(&s, "sending to sending-retry");
	breakpoint_clear(AT_LOGGING);
	await_transition(&s, "retry to dirty");
	victim_restart("");
	assert_int_equal(munmap(s.map, 1) | close(s.fd), 0);
}

static bool is_missing(const char *from, const char *to)
{
	if (victim_log_count(formatted(": %s to %s\n", from, to)))
		return false;
	fprintf(stderr, "no scenario reaches this move: %s to %s\n", from, to);
	return true;
}

/* Runs the scenarios above, and then looks for each allowed transition in the debug log. */
static void every_allowed_writeback_state_transition_is_reachable(void **state)
{
	int missing = 0;

	(void)state;
	victim.debug = true;
	victim_cluster_up(1, OPTIONS);
	held_saves_are_committed();
	a_held_save_is_released_during_its_commit();
	a_write_is_refused();
	a_write_is_refused_during_a_writeback(ONE_WRITER, CLOSE_AFTER);
	a_write_is_refused_during_a_writeback(ONE_WRITER, CLOSE_DURING);
	a_write_is_refused_during_a_writeback(TWO_WRITERS, CLOSE_DURING);
	quiet_writebacks_time_out();
	the_timer_retries();
	for (enum writeback_state from = 0; from < WRITEBACK_STATES; from++)
		for (enum writeback_state to = 0; to < WRITEBACK_STATES; to++)
			missing += writeback_may_move(from, to) &&
				   is_missing(writeback_state_name(from), writeback_state_name(to));
	for (enum held_state from = 0; from < HELD_STATES; from++)
		for (enum held_state to = 0; to < HELD_STATES; to++)
			missing += held_save_may_move(from, to) &&
				   is_missing(held_state_name(from), held_state_name(to));
	assert_int_equal(missing, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(every_allowed_writeback_state_transition_is_reachable,
					  victim_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
