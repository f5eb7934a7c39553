/* Tests the store on a full disk. The store continues in memory, and catches up by itself.
 *
 * mvcc_durable is the last log index that would survive a power cut. A `struct model` remembers all
 * that model_step has randomly put, and so knows what compaction must leave
 * (tests/unit/fixtures/compact.h).
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "tests/unit/fixtures/compact.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_bool disk_full;
static atomic_bool every_second_fails; /* Every second transaction fails with ENOSPC. */
static atomic_bool sync_lost;          /* Earlier writes were lost. */
static atomic_bool fills_up;           /* The disk is full after the next transaction. */

/* Overrides LMDB's function. The linker finds the test program's definition first. */
int mdb_txn_commit(MDB_txn *txn)
{
	static int (*real)(MDB_txn *);
	static atomic_uint turns;
	if (!real)
		*(void **)&real = dlsym(RTLD_NEXT, "mdb_txn_commit");
	if (!atomic_load(&disk_full) &&
	    !(atomic_load(&every_second_fails) && atomic_fetch_add(&turns, 1) % 2 == 0)) {
		if (atomic_exchange(&fills_up, false))
			disk_full = true;
		return real(txn);
	}
	mdb_txn_abort(txn);
	return ENOSPC;
}

int fsync(int fd)
{
	(void)fd;
	errno = EIO;
	return atomic_load(&sync_lost) ? -1 : 0;
}

static int teardown(void **state)
{
	disk_full = every_second_fails = sync_lost = fills_up = false;
	return fixture_teardown(state);
}

static void a_full_disk_delays_commits_while_reads_and_writes_continue(void **state)
{
	struct fixture *f = *state;
	struct mvcc_stats s;
	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), 0);
	uint64_t durable = mvcc_durable(f->m);
	disk_full = true;
	put_file(f, "second", "2");
	assert_int_equal(mvcc_flush(f->m), -ENOSPC);
	put_file(f, "first", "3");
	assert_int_equal(mvcc_flush(f->m), -ENOSPC);
	mvcc_stats(f->m, &s);
	assert_true(s.full);
	assert_int_equal(s.error, 0);
	assert_int_equal(mvcc_durable(f->m), durable);
	assert_string_equal(content_or_error(f, "second", LATEST_REVISION), "2");
	assert_string_equal(content_or_error(f, "first", LATEST_REVISION), "3");
	disk_full = false;
	assert_int_equal(mvcc_flush(f->m), 0);
	mvcc_stats(f->m, &s);
	assert_false(s.full);
	assert_int_equal(mvcc_durable(f->m), mvcc_applied(f->m));
	store_restart(f);
	assert_string_equal(content_or_error(f, "second", LATEST_REVISION), "2");
	assert_string_equal(content_or_error(f, "first", LATEST_REVISION), "3");
}

/* Only durable entries leave the Raft log, and the log may hold the space that the commit needs. */
static void a_commit_that_finds_no_space_makes_the_previous_one_durable(void **state)
{
	struct fixture *f = *state;
	const struct timespec nap = {.tv_nsec = 5000000};
	struct mvcc_stats s = {0};
	assert_int_equal(mvcc_flush(f->m), 0);
	put_file(f, "first", "1");
	commit_soon(f);
	uint64_t first = mvcc_applied(f->m);
	for (int i = 0; i < 2000 && (mvcc_stats(f->m, &s), s.buffered_bytes > 0); i++)
		nanosleep(&nap, NULL);
	assert_int_equal(s.buffered_bytes, 0);
	disk_full = true;
	put_file(f, "second", "2");
	assert_int_equal(mvcc_flush(f->m), -ENOSPC);
	assert_int_equal(mvcc_durable(f->m), first);
}

/* Otherwise a restart would apply an entry twice, or not at all. The disk has space for exactly one
 * more transaction. */
static void one_transaction_stores_an_entry_and_the_applied_index(void **state)
{
	struct fixture *f = *state;
	assert_int_equal(mvcc_flush(f->m), 0);
	fills_up = true;
	put_file(f, "first", "1");
	uint64_t applied = mvcc_applied(f->m);
	mvcc_close(f->m);
	f->m = NULL;
	assert_true(atomic_exchange(&disk_full, false));
	store_start(f);
	assert_int_equal(mvcc_applied(f->m), applied);
	assert_string_equal(content_or_error(f, "first", LATEST_REVISION), "1");
}

/* After a failed sync, pages of the previous commit may be lost. So the store records an error,
 * instead of waiting as it does when it is only `full`. */
static void a_failed_sync_is_permanent_even_if_space_is_freed(void **state)
{
	struct fixture *f = *state;
	struct mvcc_stats s;
	disk_full = sync_lost = true;
	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), -ENOSPC);
	mvcc_stats(f->m, &s);
	assert_false(s.full);
	assert_int_equal(s.error, -ENOSPC);
	disk_full = sync_lost = false;
	assert_int_equal(mvcc_flush(f->m), -ENOSPC);
}

static void compaction_completes_if_every_second_commit_gets_enospc(void **state)
{
	struct model m = {.f = *state, .seed = 88172645463325252u};
	for (int round = 0; round < 4; round++) {
		for (int step = 0; step < 100; step++)
			model_step(&m);
		assert_int_equal(mvcc_flush(m.f->m), 0);
		every_second_fails = true;
		uint64_t last = mvcc_revision(m.f->m);
		m.compact_rev += 1 + model_random(&m, last - m.compact_rev);
		set_compact_revision(m.f, m.compact_rev);
		await_compacted(m.f, m.compact_rev);
		every_second_fails = false;
		assert_revisions_match_model(&m, /*stride=*/7);
		assert_only_needed_data_left(&m);
	}
	model_free(&m);
}

/* Writes four times what triggers a commit, so the thread blocks while nothing can be committed. */
static void *overfill_write_buffer(void *arg)
{
	static char data[MVCC_BLOCK_BYTES];
	struct fixture *f = arg;
	for (uint32_t i = 0; i < 4 * MVCC_COMMIT_BYTES / sizeof data; i++) {
		begin_command(f);
		mvcc_put_block(f->m, /*ino=*/99, i, (struct span){data, sizeof data});
		end_command(f);
	}
	return NULL;
}

static void mvcc_stop_waiting_releases_a_writer_blocked_by_a_full_disk(void **state)
{
	struct fixture *f = *state;
	struct mvcc_stats s;
	pthread_t writer;
	disk_full = true;
	assert_int_equal(pthread_create(&writer, NULL, overfill_write_buffer, f), 0);
	int64_t until_ns = clock_mono_ns() + INT64_C(20000000000);
	do {
		mvcc_stats(f->m, &s);
		assert_true(clock_mono_ns() < until_ns);
	} while (!s.full || s.buffered_bytes <= MVCC_COMMIT_BYTES);
	assert_true(s.buffered_bytes < 3 * MVCC_COMMIT_BYTES);
	mvcc_stop_waiting(f->m);
	pthread_join(writer, NULL);
	assert_int_equal(mvcc_applied(f->m), f->index);
}

/* Entries that other members committed may still be applied during the close. The disk may fill up
 * only then. */
static void a_full_disk_blocks_no_writer_after_mvcc_stop_waiting(void **state)
{
	struct fixture *f = *state;
	struct timespec until;
	pthread_t writer;
	mvcc_stop_waiting(f->m);
	disk_full = true;
	assert_int_equal(pthread_create(&writer, NULL, overfill_write_buffer, f), 0);
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 20;
	int rc = pthread_timedjoin_np(writer, NULL, &until);
	disk_full = false; /* Otherwise the writer would wait forever. */
	if (rc != 0)
		pthread_join(writer, NULL);
	assert_int_equal(rc, 0);
	assert_int_equal(mvcc_applied(f->m), f->index);
}

#define STORY(f) cmocka_unit_test_setup_teardown(f, fixture_setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(a_full_disk_delays_commits_while_reads_and_writes_continue),
		STORY(a_commit_that_finds_no_space_makes_the_previous_one_durable),
		STORY(one_transaction_stores_an_entry_and_the_applied_index),
		STORY(a_failed_sync_is_permanent_even_if_space_is_freed),
		STORY(compaction_completes_if_every_second_commit_gets_enospc),
		STORY(mvcc_stop_waiting_releases_a_writer_blocked_by_a_full_disk),
		STORY(a_full_disk_blocks_no_writer_after_mvcc_stop_waiting),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
