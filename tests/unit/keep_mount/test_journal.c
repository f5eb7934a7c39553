/* test_journal.c: after any series of edits, writebacks and rewrites, a decoded journal gives the
 * content that the file's buffers give.
 *
 * With keep_mount=, a file's journal lets the next daemon restore its unpublished changes. Each
 * writeback adds a checkpoint to it. The test makes random changes both to a struct file and to a
 * plain array, and replays the journal after every step. */
#include "ext/keep_mount/file_journal.h"
#include "tests/unit/fixtures/mvcc.h"

#include <sys/mman.h>
#include <sys/param.h>

#define BLOCKS 256u
#define FILE_MAX 40000u
#define STEPS 400

static struct fs fs;
static struct inode inode;
static struct file *const file = &inode.file;
static unsigned seed;

/* The file as the cluster has it, as a program on a local disk would see it, and as it was when
 * the last writeback began. */
static struct image {
	char bytes[FILE_MAX];
	size_t size;
} stored, expected, sent;

static size_t random_below(size_t limit)
{
	return (size_t)rand_r(&seed) % limit;
}

static void edited(void *ctx, struct file *f, const struct file_edit *random_edit)
{
	(void)f;
	file_journal_edit(ctx, &inode, random_edit);
}

static void resize(size_t size)
{
	if (size > expected.size)
		memset(expected.bytes + expected.size, 0, size - expected.size);
	expected.size = size;
}

/* Makes an append, a write or a truncation, both in the file and in `expected`. */
static void random_edit(void)
{
	size_t kind = random_below(8), size = 1 + random_below(random_below(4) ? 50 : 9000);
	bool appends = kind < 3;
	uint64_t at = appends ? expected.size : random_below(expected.size + 100);

	if (kind == 7 || at + size > FILE_MAX) {
		size = random_below(3) ? random_below(MIN(expected.size + 100, FILE_MAX)) : 0;
		assert_int_equal(file_truncate(file, size, /*uid=*/0), 0);
		resize(size);
		return;
	}
	resize(MAX(expected.size, at + size));
	for (size_t i = 0, first = random_below(256); i < size; i++)
		expected.bytes[at + i] = (char)(first + i);
	assert_int_equal(file_write_at(file, expected.bytes + at, size, &at,
				       appends ? AT_END : AT_OFFSET, /*uid=*/0),
			 0);
}

static void rewrite(enum file_journal_rewrite how)
{
	struct shared_log old = file_journal_rewrite(&fs, &inode, how);

	shared_log_free(&fs.keep->blocks, &old);
}

static void begin_writeback(void)
{
	sent = expected;
	inode.writeback.state = WRITEBACK_SENDING;
	file_freeze(file);
	file_journal_checkpoint(&fs, &inode, &(struct command){0});
}

/* Ends the writeback as kept_file_settled does. */
static void end_writeback(enum kept_outcome outcome)
{
	inode.writeback.state = WRITEBACK_DIRTY;
	if (outcome == KEPT_COMMITTED) {
		stored = sent;
		file->st.st_size = (off_t)stored.size;
		file_discard_sent(file);
		inode.held.parts = 0;
		rewrite(random_below(2) ? JOURNAL_FROM_BUFFER : JOURNAL_AFTER_SENT);
		return;
	}
	file_thaw_held(file);
	if (outcome == KEPT_HELD) {
		inode.held.parts++;
		inode.journal->held = inode.journal->newest;
	}
}

enum replay_start { FROM_BEGINNING, FROM_LAST_CHECKPOINT };

/* Replays the journal on `base`. FROM_LAST_CHECKPOINT is for a base that already has that
 * checkpoint's changes. */
static void assert_replay(const struct image *base, enum replay_start start)
{
	static struct image got;
	struct file_journal_content content = {0};

	shared_log_read(&fs.keep->blocks, &inode.journal->log, &content.bytes);
	assert_true(file_journal_decode(&content));
	if (start == FROM_LAST_CHECKPOINT)
		file_journal_skip(&content, content.checkpoints_count - 1);
	while (content.checkpoints_count)
		assert_true(file_journal_merge(&content, 0));
	got.size = write_buffer_size(&content.parts[0], base->size);
	assert_int_equal(got.size, expected.size);
	memset(got.bytes, 0, got.size);
	memcpy(got.bytes, base->bytes, MIN(base->size, got.size));
	write_buffer_overlay(&content.parts[0], base->size, 0, got.bytes, got.size);
	assert_true(memcmp(got.bytes, expected.bytes, got.size) == 0);
	file_journal_content_done(&content);
}

static void assert_replay_matches_after_random_steps(void)
{
	const struct file_observer observer = {edited, &fs};

	inode = (struct inode){.kind = INODE_FILE};
	file_init(file, &(struct record){0}, /*revision=*/0);
	file->observer = &observer;
	stored.size = expected.size = 0;
	for (int step = 0; step < STEPS; step++) {
		if (step == 0 || random_below(6))
			random_edit();
		else if (!writeback_in_flight(&inode))
			begin_writeback();
		else
			end_writeback((enum kept_outcome[]){KEPT_COMMITTED, KEPT_HELD,
							    KEPT_FAILED}[random_below(3)]);
		file_journal_commit(&fs, &inode, 0);
		if (file_journal_is_bloated(&inode) || random_below(30) == 0)
			rewrite(JOURNAL_COMPACT);
		assert_replay(&stored, FROM_BEGINNING);
		if (writeback_in_flight(&inode))
			assert_replay(&sent, FROM_LAST_CHECKPOINT);
	}
	struct shared_log last = file_journal_remove(&fs, &inode);
	shared_log_free(&fs.keep->blocks, &last);
	file_done(file);
	assert_int_equal(fs.keep->state->undecided, 0);
}

static void replaying_a_journal_reproduces_the_buffered_content(void **state)
{
	static struct kept_state shared;
	static struct keep keep = {.state = &shared};
	const size_t size = BLOCKS * SHARED_BLOCK_BYTES;

	keep.blocks = (struct shared_blocks){.memory = mmap(NULL, size, PROT_READ | PROT_WRITE,
							    MAP_SHARED | MAP_ANONYMOUS, -1, 0),
					     .fd = -1,
					     .count_max = BLOCKS,
					     .count = &shared.blocks_count,
					     .lock = PTHREAD_MUTEX_INITIALIZER};
	fs.keep = &keep;
	fs.mvcc = ((struct fixture *)*state)->m;
	for (unsigned round = 1; round <= 25; round++) {
		seed = round;
		assert_replay_matches_after_random_steps();
	}
	assert_int_equal(munmap(keep.blocks.memory, size), 0);
	shared_blocks_close(&keep.blocks);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(replaying_a_journal_reproduces_the_buffered_content,
						fixture_setup, fixture_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
