/* Tests the log's writer thread: ordering, group commit, fetches and failures.
 *
 * A fetch reads the entries from `lo` up to `hi` for the member `to`. A reset replaces the log
 * after a snapshot, which the callback `resetting` installs.
 *
 * The fixture (fixtures/wal.h) is a log in its own directory, with segments of 16 KiB unless a test
 * sets segment_bytes. Test entries have data that follows from their index and term.
 * assert_log_entries checks those from `from` up to, but not including, `end`. */
#include "tests/unit/fixtures/wal.h"

#include "base/clock.h"
#include "tests/lib/shorthand.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#define WAIT_S 10

/* If set, a write that would extend a file fails with ENOSPC. */
static atomic_bool disk_full;

/* Overrides libc's function. */
ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
	static ssize_t (*real)(int, const struct iovec *, int, off_t);
	struct stat st;
	off_t end = offset;
	if (!real)
		*(void **)&real = dlsym(RTLD_NEXT, "pwritev");
	for (int i = 0; i < count; i++)
		end += (off_t)iov[i].iov_len;
	if (atomic_load(&disk_full) && fstat(fd, &st) == 0 && end > st.st_size) {
		errno = ENOSPC;
		return -1;
	}
	return real(fd, iov, count, offset);
}

/* If set, creating a file fails with EDQUOT. */
static atomic_bool quota_reached;

/* Overrides libc's function. */
int openat(int dir, const char *name, int flags, ...)
{
	if (atomic_load(&quota_reached) && flags & O_CREAT) {
		errno = EDQUOT;
		return -1;
	}
	return (int)syscall(SYS_openat, dir, name, flags, 0600);
}

/* Records what the writer's callbacks reported. */
struct reported {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	uint64_t stored;
	uint64_t stored_calls;
	bool out_of_order;
	uint64_t fetched_to;
	uint64_t fetched_calls;
	struct expected fetched;
	uint32_t fetched_count;
	int failed;
	int failed_calls;
	uint64_t reset_index;
	uint64_t resets;
	uint64_t stored_at_reset;
	int refuse_reset;
};

static void on_stored(void *ctx, uint64_t save_id)
{
	struct reported *t = ctx;
	pthread_mutex_lock(&t->lock);
	t->out_of_order |= save_id <= t->stored;
	t->stored = save_id;
	t->stored_calls++;
	pthread_cond_signal(&t->changed);
	pthread_mutex_unlock(&t->lock);
}

static void on_fetched(void *ctx, uint64_t to, const struct raft_entry *entries, uint32_t count)
{
	struct reported *t = ctx;
	pthread_mutex_lock(&t->lock);
	if (count > 0)
		t->fetched.next = entries[0].index;
	for (uint32_t i = 0; i < count; i++)
		fixture_check_entry(&t->fetched, &entries[i]);
	t->fetched_to = to;
	t->fetched_count = count;
	t->fetched_calls++;
	pthread_cond_signal(&t->changed);
	pthread_mutex_unlock(&t->lock);
}

static void on_failed(void *ctx, int error)
{
	struct reported *t = ctx;
	pthread_mutex_lock(&t->lock);
	t->failed = error;
	t->failed_calls++;
	pthread_cond_signal(&t->changed);
	pthread_mutex_unlock(&t->lock);
}

static int on_resetting(void *ctx, uint64_t index, uint64_t term)
{
	struct reported *t = ctx;
	(void)term;
	pthread_mutex_lock(&t->lock);
	t->reset_index = index;
	t->resets++;
	t->stored_at_reset = t->stored;
	pthread_mutex_unlock(&t->lock);
	return t->refuse_reset;
}

static struct wal_writer *start(struct fixture *f, struct reported *t)
{
	struct wal_writer *w = NULL;
	struct wal_writer_events events = {.ctx = t,
					   .stored = on_stored,
					   .fetched = on_fetched,
					   .failed = on_failed,
					   .resetting = on_resetting};
	pthread_condattr_t attr;
	*t = (struct reported){.lock = PTHREAD_MUTEX_INITIALIZER};
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(&t->changed, &attr);
	assert_int_equal(wal_writer_start(f->wal, &events, &w), 0);
	return w;
}

/* Waits up to WAIT_S until *field has reached `value`. */
static void wait_for(struct reported *t, const uint64_t *field, uint64_t value)
{
	struct timespec until;
	int rc = 0;
	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += WAIT_S;
	pthread_mutex_lock(&t->lock);
	while (*field < value && rc == 0)
		rc = pthread_cond_timedwait(&t->changed, &t->lock, &until);
	uint64_t seen = *field;
	pthread_mutex_unlock(&t->lock);
	if (seen < value)
		fail_msg("%" PRIu64 " after %d s, not %" PRIu64, seen, WAIT_S, value);
}

/* Queues a save of one entry, and then overwrites its data, which the writer must have copied. */
static void queue_entry(struct wal_writer *w, uint64_t save_id, uint64_t index, uint64_t term,
			uint32_t size)
{
	uint8_t *buffer = malloc(size + 1);
	struct raft_entry e = make_test_entry(index, term, buffer, size);
	wal_writer_save(w, save_id, NULL, &e, 1);
	memset(buffer, 0xee, size);
	free(buffer);
}

static void the_writer_reports_each_save_once_it_is_durable(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	wal_writer_save(w, /*save_id=*/1, &(struct raft_hard_state){.term = 4, .vote = 1},
			/*entries=*/NULL, 0);
	wait_for(&t, &t.stored, 1);
	queue_entry(w, /*save_id=*/2, /*index=*/1, /*term=*/4, /*size=*/100);
	wait_for(&t, &t.stored, 2);
	wal_writer_stop(w);
	assert_int_equal(t.stored_calls, 2);
	reopen_wal(f);
	assert_int_equal(wal_hard_state(f->wal).term, 4);
	assert_log_entries(f, /*from=*/1, /*end=*/2, /*term=*/4);
}

static void saves_are_durable_in_order_and_share_syncs_under_load(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	struct wal_writer_stats before, after;
	enum { COUNT = 5000 };
	f->segment_bytes = 1 << 20;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	wal_writer_stats(w, &before);
	for (uint64_t i = 1; i <= COUNT; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/300);
	wait_for(&t, &t.stored, COUNT);
	wal_writer_stats(w, &after);
	assert_int_equal(after.saves - before.saves, COUNT);
	assert_in_range(after.syncs - before.syncs, 1, COUNT / 4);
	assert_false(t.out_of_order);
	assert_true(after.bytes > before.bytes);
	wal_writer_stop(w);
	assert_log_entries(f, /*from=*/1, COUNT + 1, /*term=*/1);
	reopen_wal(f);
	assert_log_entries(f, /*from=*/1, COUNT + 1, /*term=*/1);
}

/* Each term rewrites the log from index 1. The last, term 50, has 18 entries. */
static void replaced_tails_keep_their_order_when_saves_are_merged(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	uint64_t save_id = 0;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t term = 1; term <= 50; term++)
		for (uint64_t i = 1; i <= 20 - term % 3; i++)
			queue_entry(w, ++save_id, i, term, /*size=*/20);
	wal_writer_stop(w);
	assert_int_equal(t.stored, save_id);
	reopen_wal(f);
	assert_int_equal(wal_last(f->wal), 18);
	assert_int_equal(wal_last_term(f->wal), 50);
	assert_log_entries(f, /*from=*/1, /*end=*/19, /*term=*/50);
}

static void stopping_stores_what_is_queued(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= 100; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
	wal_writer_stop(w);
	assert_int_equal(t.stored, 100);
	assert_int_equal(wal_last(f->wal), 100);
	assert_log_entries(f, /*from=*/1, /*end=*/101, /*term=*/1);
}

/* 5,000 bytes hold ten entries. The second fetch is beyond the log, and gets none. */
static void a_fetch_sees_the_saves_before_it(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= 60; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/500);
	wal_writer_fetch(w, /*to=*/9, /*lo=*/31, /*hi=*/61, /*bytes_max=*/5000);
	wait_for(&t, &t.fetched_calls, 1);
	assert_int_equal(t.fetched_to, 9);
	assert_int_equal(t.fetched_count, 10);
	assert_int_equal(t.fetched.next, 41);
	wal_writer_fetch(w, /*to=*/8, /*lo=*/61, /*hi=*/70, /*bytes_max=*/5000);
	wait_for(&t, &t.fetched_calls, 2);
	assert_int_equal(t.fetched_to, 8);
	assert_int_equal(t.fetched_count, 0);
	wal_writer_stop(w);
	assert_int_equal(t.failed_calls, 0);
}

/* Members can come and go while a disk hangs. The raft core repeats a fetch that gets no answer. */
static void a_fetch_for_one_member_too_many_is_dropped(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	pthread_mutex_lock(&t.lock);
	/* The held lock blocks the thread's report that this is stored. */
	queue_entry(w, /*save_id=*/1, /*index=*/1, /*term=*/1, /*size=*/500);
	for (uint64_t to = 1; to <= 2 * RAFT_MEMBERS_MAX; to++)
		wal_writer_fetch(w, to, /*lo=*/1, /*hi=*/2, /*bytes_max=*/5000);
	pthread_mutex_unlock(&t.lock);
	wait_for(&t, &t.stored_calls, 1);
	wal_writer_stop(w);
	assert_int_equal(t.fetched_calls, RAFT_MEMBERS_MAX);
	assert_int_equal(t.fetched_to, RAFT_MEMBERS_MAX);
	assert_int_equal(t.failed_calls, 0);
}

static void a_fetch_gives_at_most_one_append_of_entries(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	f->segment_bytes = 1 << 20;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= RAFT_APPEND_ENTRIES_MAX + 10; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/3);
	wal_writer_fetch(w, /*to=*/2, /*lo=*/1, RAFT_APPEND_ENTRIES_MAX + 11, SIZE_MAX);
	wait_for(&t, &t.fetched_calls, 1);
	assert_int_equal(t.fetched_count, RAFT_APPEND_ENTRIES_MAX);
	wal_writer_stop(w);
}

static void wal_writer_trim_advances_the_first_index_in_the_stats(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	struct wal_writer_stats s;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= 100; i++) {
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
		/* Without these waits, merged saves would fill one huge segment. */
		if (i % 5 == 0)
			wait_for(&t, &t.stored, i);
	}
	wal_writer_trim(w, /*index=*/90);
	int64_t until = clock_mono_ns() + WAIT_S * INT64_C(1000000000);
	do {
		wal_writer_stats(w, &s);
		sched_yield();
	} while (s.first == 1 && clock_mono_ns() < until);
	assert_in_range(s.first, 2, 90);
	wal_writer_stop(w);
	assert_int_equal(wal_first(f->wal), s.first);
	assert_log_entries(f, s.first, /*end=*/101, /*term=*/1);
}

/* Once the first segment of 2 MiB is half full, the writer must prepare the second. */
static void the_next_segment_is_ready_before_it_is_needed(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	struct wal_writer_stats s;
	f->segment_bytes = 2 << 20;
	open_wal(f);
	/* The frames are small, because no segment is prepared ahead of large frames. */
	for (uint64_t index = 1; index <= 10; index++) {
		static uint8_t buffer[100u << 10];
		struct raft_entry entry =
			make_test_entry(index, /*term=*/1, buffer, sizeof(buffer));
		assert_int_equal(wal_save(f->wal, /*hard=*/NULL, &entry, 1), 0);
	}
	struct wal_writer *w = start(f, &t);
	queue_entry(w, /*save_id=*/1, /*index=*/11, /*term=*/1, /*size=*/100 << 10);
	int64_t until = clock_mono_ns() + WAIT_S * INT64_C(1000000000);
	do {
		wal_writer_stats(w, &s);
		sched_yield();
	} while (s.bytes < 4 << 20 && clock_mono_ns() < until);
	assert_int_equal(s.bytes, 4 << 20);
	wal_writer_stop(w);
}

static void a_disk_error_is_reported_once_and_fails_later_saves(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	char taken[400];
	open_wal(f);
	/* The next segment cannot be created, because a directory has its temporary name. */
	snprintf(taken, sizeof(taken), "%s/next.tmp", f->dir);
	assert_int_equal(mkdir(taken, 0700), 0);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= 40; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
	wal_writer_stop(w);
	assert_int_equal(t.failed_calls, 1);
	assert_int_equal(t.failed, -EISDIR);
	uint64_t stored = t.stored;
	assert_true(stored < 40);
	assert_int_equal(
		wal_save(f->wal, &(struct raft_hard_state){.term = 9}, /*entries=*/NULL, 0),
		-EISDIR);
	assert_int_equal(rmdir(taken), 0);
	reopen_wal(f);
	assert_true(wal_last(f->wal) >= stored);
}

/* The snapshot must be installed before any later save is reported. */
static void a_reset_comes_between_the_saves_around_it(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= 10; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
	wal_writer_save(w, /*save_id=*/11, &(struct raft_hard_state){.term = 3, .vote = 2},
			/*entries=*/NULL, 0);
	wal_writer_reset(w, /*index=*/500, /*term=*/2);
	queue_entry(w, /*save_id=*/12, /*index=*/501, /*term=*/3, /*size=*/1000);
	queue_entry(w, /*save_id=*/13, /*index=*/502, /*term=*/3, /*size=*/1000);
	wait_for(&t, &t.stored, 13);
	assert_int_equal(t.reset_index, 500);
	assert_in_range(t.stored_at_reset, 0, 11);
	wal_writer_stop(w);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), 501);
	assert_int_equal(wal_base_term(f->wal), 2);
	assert_int_equal(wal_hard_state(f->wal).vote, 2);
	assert_log_entries(f, /*from=*/501, /*end=*/503, /*term=*/3);
}

static void a_failed_snapshot_install_keeps_the_log_and_stops_the_writer(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	queue_entry(w, /*save_id=*/1, /*index=*/1, /*term=*/1, /*size=*/100);
	wait_for(&t, &t.stored, 1);
	t.refuse_reset = -EIO;
	wal_writer_reset(w, /*index=*/500, /*term=*/2);
	wal_writer_save(w, /*save_id=*/2, &(struct raft_hard_state){.term = 3}, /*entries=*/NULL,
			0);
	wal_writer_stop(w);
	assert_int_equal(t.failed, -EIO);
	assert_int_equal(t.stored, 1);
	reopen_wal(f);
	assert_log_entries(f, /*from=*/1, /*end=*/2, /*term=*/1);
}

static void wait_until_full(struct wal_writer *w)
{
	struct wal_writer_stats s;
	int64_t until = clock_mono_ns() + WAIT_S * INT64_C(1000000000);
	do {
		wal_writer_stats(w, &s);
		sched_yield();
	} while (!s.full && clock_mono_ns() < until);
	assert_true(s.full);
}

/* Once there is space again, the waiting saves must complete without an error. */
static void a_full_disk_blocks_saves_but_not_fetches(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	queue_entry(w, /*save_id=*/1, /*index=*/1, /*term=*/1, /*size=*/1000);
	wait_for(&t, &t.stored, 1);
	atomic_store(&disk_full, true);
	for (uint64_t i = 2; i <= 60; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
	wait_until_full(w);
	t.fetched = (struct expected){.term = 1};
	wal_writer_fetch(w, /*to=*/9, /*lo=*/1, /*hi=*/2, SIZE_MAX);
	wait_for(&t, &t.fetched_calls, 1);
	assert_int_equal(t.fetched_count, 1);
	assert_true(t.stored < 60);
	atomic_store(&disk_full, false);
	wait_for(&t, &t.stored, 60);
	wal_writer_stop(w);
	assert_int_equal(t.failed_calls, 0);
	reopen_wal(f);
	assert_log_entries(f, /*from=*/1, /*end=*/61, /*term=*/1);
}

static void saves_wait_while_a_quota_forbids_a_new_file(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	atomic_store(&quota_reached, true);
	for (uint64_t i = 1; i <= 60; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
	wait_until_full(w);
	atomic_store(&quota_reached, false);
	wait_for(&t, &t.stored, 60);
	wal_writer_stop(w);
	assert_int_equal(t.failed_calls, 0);
}

static void a_reset_retried_on_a_full_disk_installs_the_snapshot_once(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	atomic_store(&disk_full, true);
	wal_writer_reset(w, /*index=*/500, /*term=*/2);
	queue_entry(w, /*save_id=*/1, /*index=*/501, /*term=*/3, /*size=*/1000);
	wait_until_full(w);
	assert_int_equal(t.stored, 0);
	atomic_store(&disk_full, false);
	wait_for(&t, &t.stored, 1);
	wal_writer_stop(w);
	assert_int_equal(t.resets, 1);
	reopen_wal(f);
	assert_int_equal(wal_first(f->wal), 501);
	assert_log_entries(f, /*from=*/501, /*end=*/502, /*term=*/3);
}

static void a_full_disk_does_not_keep_the_writer_from_stopping(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	atomic_store(&disk_full, true);
	for (uint64_t i = 1; i <= 40; i++)
		queue_entry(w, i, i, /*term=*/1, /*size=*/1000);
	wait_until_full(w);
	wal_writer_stop(w);
	atomic_store(&disk_full, false);
	uint64_t stored = t.stored;
	assert_true(stored < 40);
	reopen_wal(f);
	assert_true(wal_last(f->wal) >= stored);
}

/* stats.room is the allocated space that the log can still use on a full disk. */
static void half_a_segment_is_allocated_ahead_under_large_frames(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	uint64_t least = UINT64_MAX;
	f->segment_bytes = 1 << 20;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	for (uint64_t i = 1; i <= 12; i++) {
		struct wal_writer_stats stats;
		queue_entry(w, i, i, /*term=*/1, /*size=*/200000);
		wait_for(&t, &t.stored, i);
		wal_writer_stats(w, &stats);
		least = stats.room < least ? stats.room : least;
	}
	wal_writer_stop(w);
	assert_in_range(least, f->segment_bytes / 2, f->segment_bytes);
	reopen_wal(f);
	assert_log_entries(f, /*from=*/1, /*end=*/13, /*term=*/1);
}

/* A full member accepts entries while there is room. On a slow disk, they wait in the queue. */
static void queued_saves_count_against_the_room(void **state)
{
	struct fixture *f = *state;
	struct reported t;
	struct wal_writer_stats before, queued, after;
	enum { COUNT = 4, ENTRY_BYTES = 100000, HEADERS_BYTES = 1000 };
	f->segment_bytes = 1 << 20;
	open_wal(f);
	struct wal_writer *w = start(f, &t);
	wal_writer_stats(w, &before);
	/* The held lock blocks the thread's first report, and so all later writes. */
	pthread_mutex_lock(&t.lock);
	queue_entry(w, /*save_id=*/1, /*index=*/1, /*term=*/1, ENTRY_BYTES);
	do {
		wal_writer_stats(w, &queued);
		sched_yield();
	} while (queued.room > before.room - ENTRY_BYTES);
	for (uint64_t i = 2; i <= COUNT; i++)
		queue_entry(w, i, i, /*term=*/1, ENTRY_BYTES);
	wal_writer_stats(w, &queued);
	pthread_mutex_unlock(&t.lock);
	wait_for(&t, &t.stored, COUNT);
	wal_writer_stats(w, &after);
	wal_writer_stop(w);
	assert_true(before.room - queued.room >= COUNT * ENTRY_BYTES);
	assert_in_range(before.room - after.room, COUNT * ENTRY_BYTES,
			COUNT * ENTRY_BYTES + HEADERS_BYTES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_writer_reports_each_save_once_it_is_durable),
		TEST(saves_are_durable_in_order_and_share_syncs_under_load),
		TEST(replaced_tails_keep_their_order_when_saves_are_merged),
		TEST(stopping_stores_what_is_queued),
		TEST(a_fetch_sees_the_saves_before_it),
		TEST(a_fetch_for_one_member_too_many_is_dropped),
		TEST(a_fetch_gives_at_most_one_append_of_entries),
		TEST(wal_writer_trim_advances_the_first_index_in_the_stats),
		TEST(the_next_segment_is_ready_before_it_is_needed),
		TEST(half_a_segment_is_allocated_ahead_under_large_frames),
		TEST(queued_saves_count_against_the_room),
		TEST(a_reset_comes_between_the_saves_around_it),
		TEST(a_failed_snapshot_install_keeps_the_log_and_stops_the_writer),
		TEST(a_disk_error_is_reported_once_and_fails_later_saves),
		TEST(a_full_disk_blocks_saves_but_not_fetches),
		TEST(saves_wait_while_a_quota_forbids_a_new_file),
		TEST(a_reset_retried_on_a_full_disk_installs_the_snapshot_once),
		TEST(a_full_disk_does_not_keep_the_writer_from_stopping),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
