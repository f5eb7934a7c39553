/* test_shared_log.c: the next process reads exactly what a log's writer has committed, notices
 * damage, and the memory of freed logs goes back to the system.
 *
 * The logs are chains of blocks in a pool of shared memory, and a log is known by its first block,
 * counted from 1. The next process "adopts" the logs that it knows, and then "sweeps" the pool,
 * which frees all other blocks. */
#include "ext/keep_mount/shared_log.h"

#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#define PAYLOAD (BLOCK - 16) /* a block without its header */
#define DAMAGED (-1)

#define BLOCKS 64u
#define BLOCK ((size_t)SHARED_BLOCK_BYTES)
/* The pool follows one block for `shared`. */
#define MEMORY_BYTES ((BLOCKS + 1) * BLOCK)

static struct {
	_Atomic uint32_t count;
	_Atomic uint32_t first, committed; /* A child records here what it has committed. */
} * shared;
static int memory_fd;
static struct shared_blocks pool;
static char pattern[MEMORY_BYTES];

/* Opens the pool as the next process would. */
static void pool_reopen(void)
{
	shared_blocks_close(&pool);
	pool = (struct shared_blocks){.memory = (char *)shared + BLOCK,
				      .fd = memory_fd,
				      .offset = BLOCK,
				      .count_max = BLOCKS,
				      .count = &shared->count,
				      .lock = PTHREAD_MUTEX_INITIALIZER};
}

static int setup(void **state)
{
	(void)state;
	memory_fd = memfd_create("test", MFD_CLOEXEC);
	assert_int_equal(ftruncate(memory_fd, MEMORY_BYTES), 0);
	shared = mmap(NULL, MEMORY_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, memory_fd, 0);
	pool_reopen();
	shared_blocks_sweep(&pool);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	shared_blocks_close(&pool);
	return munmap(shared, MEMORY_BYTES) | close(memory_fd);
}

/* Each log holds the beginning of `pattern`. This appends `size` more bytes of it, without a
 * commit. */
static void grow(struct shared_log *log, size_t size)
{
	shared_log_append(&pool, log, (struct span){pattern + log->size, size});
}

static struct shared_log committed_log(size_t size)
{
	struct shared_log log = {0};

	grow(&log, size);
	assert_false(log.overflowed);
	shared_log_commit(&pool, &log);
	return log;
}

/* Returns the size of the log that begins with this block, or -1 if it is damaged. */
static long adopt(uint32_t first, struct shared_log *log)
{
	struct writer out = {0};
	long size = shared_log_adopt(&pool, first, log, &out) ? (long)out.size : -1;

	if (size > 0)
		assert_memory_equal(out.data, pattern, out.size);
	writer_free(&out);
	return size;
}

static long size_after_reopen(uint32_t first)
{
	pool_reopen();
	return adopt(first, &(struct shared_log){0});
}

static void assert_content(const struct shared_log *log, size_t size)
{
	struct writer out = {0};

	shared_log_read(&pool, log, &out);
	assert_int_equal(out.size, size);
	assert_memory_equal(out.data, pattern, size);
	writer_free(&out);
}

/* Returns the number of blocks that have a page. */
static unsigned blocks_with_pages(void)
{
	unsigned count = 0;

	for (off_t at = BLOCK; at < (off_t)MEMORY_BYTES; at += BLOCK) {
		off_t data = lseek(memory_fd, at, SEEK_DATA);
		count += data >= 0 && data < at + (off_t)BLOCK;
	}
	return count;
}

static void a_reopened_log_has_only_its_committed_bytes(void **state)
{
	(void)state;
	/* These sizes lie on both sides of the capacity of one block. */
	for (size_t size = BLOCK - 18; size < BLOCK - 13; size++) {
		struct shared_log log = committed_log(size);
		grow(&log, /*size=*/1);
		grow(&log, 2 * BLOCK);
		assert_content(&log, size + 1 + 2 * BLOCK);
		assert_int_equal(size_after_reopen(log.first), size);
		shared_log_commit(&pool, &log);
		assert_int_equal(size_after_reopen(log.first), size + 1 + 2 * BLOCK);
	}
	struct shared_log never = {0};
	grow(&never, /*size=*/10);
	assert_int_equal(size_after_reopen(never.first), DAMAGED);
}

static _Noreturn void append_until_killed(void)
{
	struct shared_log log = {0};

	while (log.size < (BLOCKS - 2) * BLOCK) {
		grow(&log, 37);
		grow(&log, 63);
		shared_log_commit(&pool, &log);
		shared->first = log.first;
		shared->committed = log.size;
	}
	for (;;)
		pause();
}

/* The child commits 100 bytes at a time, and may die before it reports its last commit. */
static void killing_the_writer_leaves_a_log_at_a_commit_boundary(void **state)
{
	(void)state;
	for (uint32_t round = 0; round < 30; round++) {
		pool_reopen();
		shared_blocks_sweep(&pool);
		shared->committed = 0;
		pid_t child = fork();
		if (child == 0)
			append_until_killed();
		while (shared->committed <= round * 9000)
			sched_yield();
		assert_int_equal(kill(child, SIGKILL), 0);
		assert_int_equal(waitpid(child, NULL, 0), child);
		long size = size_after_reopen(shared->first);
		assert_true(size == shared->committed || size == shared->committed + 100);
	}
}

/* Block numbers that are out of range must count as damage too. */
static void a_flipped_bit_invalidates_only_its_own_log(void **state)
{
	/* These are the length, the checksum, the links, and bytes of each block. */
	const size_t places[] = {0,  3,         4,         8,          11,
				 16, BLOCK - 1, BLOCK + 8, BLOCK + 16, 2 * BLOCK + 20};

	(void)state;
	const struct shared_log log = committed_log(2 * BLOCK), other = committed_log(100);
	assert_int_equal(log.first, 1);
	for (size_t i = 0; i < sizeof(places) / sizeof(*places); i++) {
		for (int bit = 0; bit < 8; bit++) {
			pool.memory[places[i]] ^= (char)(1 << bit);
			assert_int_equal(size_after_reopen(log.first), DAMAGED);
			assert_int_equal(size_after_reopen(other.first), 100);
			pool.memory[places[i]] ^= (char)(1 << bit);
		}
	}
	assert_int_equal(size_after_reopen(log.first), 2 * BLOCK);
	assert_int_equal(size_after_reopen(0), DAMAGED);
	assert_int_equal(size_after_reopen(shared->count + 1), DAMAGED);
	shared->count = UINT32_MAX;
	assert_int_equal(size_after_reopen(BLOCKS + 1), DAMAGED);
}

/* Only the four committed blocks of the second log stay. All other blocks can be used again,
 * without harm to that log. */
static void a_sweep_frees_all_but_the_adopted_logs(void **state)
{
	struct shared_log logs[3] = {0}, kept;

	(void)state;
	/* The blocks of the three logs alternate. */
	for (int i = 0; i < 12; i++) {
		grow(&logs[i % 3], PAYLOAD);
		shared_log_commit(&pool, &logs[i % 3]);
	}
	grow(&logs[1], BLOCK);
	pool_reopen();
	assert_int_equal(adopt(logs[1].first, &kept), 4 * PAYLOAD);
	shared_blocks_sweep(&pool);
	assert_int_equal(blocks_with_pages(), 4);
	struct shared_log rest = committed_log((BLOCKS - 4) * PAYLOAD);
	assert_content(&kept, 4 * PAYLOAD);
	shared_log_free(&pool, &kept);
	committed_log(4 * PAYLOAD);
	assert_content(&rest, (BLOCKS - 4) * PAYLOAD);
	pool_reopen();
	shared_blocks_sweep(&pool);
	assert_int_equal(blocks_with_pages(), 0);
}

static void pages_of_a_freed_log_are_reused_until_trimmed(void **state)
{
	(void)state;
	for (int round = 0; round < 3; round++) {
		struct shared_log log = committed_log(40 * PAYLOAD);
		assert_int_equal(blocks_with_pages(), 40);
		shared_log_free(&pool, &log);
		assert_int_equal(log.first | log.size, 0);
		/* The next log uses the same pages, in the opposite order. */
		log = committed_log((size_t)(1 + round * 19) * PAYLOAD);
		assert_int_equal(blocks_with_pages(), 40);
		shared_log_free(&pool, &log);
		shared_blocks_trim(&pool);
		assert_int_equal(blocks_with_pages(), 0);
	}
}

/* With the blocks' headers, the append does not fit into the pool. At the end, all blocks must be
 * free again. */
static void an_overflowed_log_keeps_its_last_commit(void **state)
{
	(void)state;
	struct shared_log other = committed_log(10 * BLOCK), log = committed_log(100);
	grow(&log, (BLOCKS - 10) * BLOCK);
	assert_true(log.overflowed);
	assert_content(&other, 10 * BLOCK);
	/* Later bytes would lie behind a hole, even if there is space again. */
	shared_log_free(&pool, &other);
	grow(&log, /*size=*/1);
	assert_true(log.overflowed);
	shared_log_commit(&pool, &log);
	assert_int_equal(adopt(log.first, &(struct shared_log){0}), 100);
	shared_log_free(&pool, &log);
	committed_log(BLOCKS * PAYLOAD);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_reopened_log_has_only_its_committed_bytes),
		TEST(killing_the_writer_leaves_a_log_at_a_commit_boundary),
		TEST(a_flipped_bit_invalidates_only_its_own_log),
		TEST(a_sweep_frees_all_but_the_adopted_logs),
		TEST(pages_of_a_freed_log_are_reused_until_trimmed),
		TEST(an_overflowed_log_keeps_its_last_commit),
	};

	for (size_t i = 0; i < sizeof(pattern); i++)
		pattern[i] = (char)(i * 31 + i / 251);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
