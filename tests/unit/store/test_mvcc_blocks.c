/* Tests the blocks of large files, and the staging of large writes.
 *
 * A large file's content is in blocks, which are stored by inode, block number and revision. A
 * missing or empty block is a hole. Many tests have their assertions in a check_ function above
 * them, which runs three times.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "tests/lib/intern.h"
#include "tests/unit/fixtures/mvcc.h"

#define BLOCK MVCC_BLOCK_BYTES

/* Puts the record of the file "large", without any blocks. */
static void put_large(struct fixture *f, uint64_t ino, size_t size)
{
	struct record r = {.ino = ino,
			   .mode = S_IFREG | 0644,
			   .nlink = 1,
			   .version = 1,
			   .key = text("large"),
			   .size = size};
	r.modified.main = r.created.main = mvcc_next_revision(f->m);
	mvcc_put(f->m, &r);
}

static void put_block(struct fixture *f, uint64_t ino, uint32_t block, int byte, size_t size)
{
	static uint8_t data[BLOCK];
	memset(data, byte, size);
	mvcc_put_block(f->m, ino, block, (struct span){data, size});
}

/* Returns the byte at an offset of "large" at a revision, or -1 past the end. */
static int byte_at(struct fixture *f, uint64_t rev, uint64_t offset)
{
	struct record r = {0};
	uint8_t byte;
	assert_int_equal(mvcc_get(f->m, text("large"), rev, &r), 0);
	ssize_t n = mvcc_read(f->m, &r, offset, &byte, 1);
	record_done(&r);
	assert_true(n >= 0);
	return n == 0 ? -1 : byte;
}

/* A member of release 0.3.0 stores every block, and its hash must be the same. mvcc_keep_block
 * stores nothing for a block that is unchanged. */
static void mvcc_keep_block_and_mvcc_put_block_give_the_same_hash(void **state)
{
	struct mvcc_hash hashes[2];
	(void)state;
	for (int keeps = 0; keeps < 2; keeps++) {
		void *f;
		assert_int_equal(fixture_setup(&f), 0);
		struct mvcc *m = ((struct fixture *)f)->m;
		for (int version = 0; version < 2; version++) {
			begin_command(f);
			(keeps && version ? mvcc_keep_block : mvcc_put_block)(m, 9, 0,
									      text("aaaa"));
			put_large(f, /*ino=*/9, BLOCK);
			end_command(f);
		}
		assert_int_equal(byte_at(f, LATEST_REVISION, /*offset=*/3), 'a');
		mvcc_hash_now(m, &hashes[keeps]);
		fixture_teardown(&f);
	}
	assert_int_equal(hashes[0].hash, hashes[1].hash);
}

/* Runs `check` against the write buffer, against LMDB, and after a restart. */
static void assert_buffered_flushed_and_reopened(struct fixture *f,
						 void (*check)(struct fixture *f))
{
	check(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	check(f);
	store_restart(f);
	check(f);
}

static void check_versions(struct fixture *f)
{
	/* Revision 2 has the blocks aaaa bbbb cccc. Revision 3 replaces the middle block. Revision
	 * 4 truncates the file inside that block, and revision 5 extends it again. */
	assert_int_equal(byte_at(f, /*rev=*/2, /*offset=*/0), 'a');
	assert_int_equal(byte_at(f, /*rev=*/2, BLOCK), 'b');
	assert_int_equal(byte_at(f, /*rev=*/2, 3 * BLOCK - 1), 'c');
	assert_int_equal(byte_at(f, /*rev=*/2, 3 * BLOCK), -1);
	assert_int_equal(byte_at(f, /*rev=*/3, BLOCK - 1), 'a');
	assert_int_equal(byte_at(f, /*rev=*/3, BLOCK), 'B');
	assert_int_equal(byte_at(f, /*rev=*/3, 2 * BLOCK), 'c');
	assert_int_equal(byte_at(f, /*rev=*/4, BLOCK + 99), 'B');
	assert_int_equal(byte_at(f, /*rev=*/4, BLOCK + 100), -1);
	assert_int_equal(byte_at(f, LATEST_REVISION, /*offset=*/0), 'a');
	assert_int_equal(byte_at(f, LATEST_REVISION, BLOCK + 99), 'B');
	assert_int_equal(byte_at(f, LATEST_REVISION, BLOCK + 100), 0);
	assert_int_equal(byte_at(f, LATEST_REVISION, 2 * BLOCK), 0);
	assert_int_equal(byte_at(f, LATEST_REVISION, 3 * BLOCK - 1), 0);
}

static void a_version_stores_the_blocks_that_it_changed_and_shares_the_others(void **state)
{
	struct fixture *f = *state;
	begin_command(f);
	uint64_t ino = mvcc_next_ino(f->m);
	for (uint32_t i = 0; i < 3; i++)
		put_block(f, ino, i, 'a' + (int)i, BLOCK);
	put_large(f, ino, 3 * BLOCK);
	end_command(f);
	begin_command(f);
	put_block(f, ino, /*block=*/1, 'B', BLOCK);
	put_large(f, ino, 3 * BLOCK);
	end_command(f);
	begin_command(f);
	put_block(f, ino, /*block=*/1, 'B', /*size=*/100);
	put_block(f, ino, /*block=*/2, /*byte=*/0, /*size=*/0);
	put_large(f, ino, BLOCK + 100);
	end_command(f);
	begin_command(f);
	put_large(f, ino, 3 * BLOCK);
	end_command(f);
	assert_buffered_flushed_and_reopened(f, check_versions);
}

/* The versions lie in LMDB and in different commits. The second block is never written. */
static void each_version_reads_its_own_blocks_across_flushes(void **state)
{
	struct fixture *f = *state;
	begin_command(f);
	uint64_t ino = mvcc_next_ino(f->m);
	end_command(f);
	for (int v = 0; v < 6; v++) {
		begin_command(f);
		put_block(f, ino, /*block=*/0, 'a' + v, BLOCK);
		put_large(f, ino, 2 * BLOCK);
		end_command(f);
		if (v % 2)
			assert_int_equal(mvcc_flush(f->m), 0);
	}
	for (int v = 0; v < 6; v++) {
		assert_int_equal(byte_at(f, 2 + (uint64_t)v, /*offset=*/5), 'a' + v);
		assert_int_equal(byte_at(f, 2 + (uint64_t)v, BLOCK + 5), 0);
	}
}

static void check_sparse(struct fixture *f)
{
	enum { FROM = 7 * BLOCK - 3, SIZE = 60 * BLOCK };
	static uint8_t data[SIZE];
	struct record r = {0};
	assert_int_equal(mvcc_get(f->m, text("large"), LATEST_REVISION, &r), 0);
	memset(data, 1, sizeof data);
	assert_int_equal(mvcc_read(f->m, &r, FROM, data, SIZE), SIZE);
	for (size_t i = 0; i < SIZE; i++) {
		uint64_t at = FROM + i;
		uint8_t wanted = at / BLOCK == 50 && at % BLOCK < 10 ? 'x' : 0;
		if (data[i] != wanted)
			fail_msg("byte %zu is %d", i, data[i]);
	}
	assert_int_equal(mvcc_read(f->m, &r, 100 * BLOCK - 5, data, SIZE), 5);
	assert_int_equal(mvcc_read(f->m, &r, 100 * BLOCK, data, SIZE), 0);
	assert_int_equal(mvcc_read(f->m, &r, UINT64_MAX, data, SIZE), 0);
	record_done(&r);
}

/* Of 100 blocks, only the first 10 bytes of block 50 have data. */
static void holes_in_a_sparse_file_read_as_zeros(void **state)
{
	struct fixture *f = *state;
	begin_command(f);
	uint64_t ino = mvcc_next_ino(f->m);
	put_block(f, ino, /*block=*/50, 'x', /*size=*/10);
	put_large(f, ino, 100 * BLOCK);
	/* These blocks of adjacent inodes must not be taken for blocks of the file. */
	put_block(f, ino - 1, /*block=*/50, 'y', /*size=*/10);
	put_block(f, ino + 1, /*block=*/51, 'y', /*size=*/10);
	end_command(f);
	assert_buffered_flushed_and_reopened(f, check_sparse);
}

static void a_small_file_is_read_from_its_record(void **state)
{
	struct fixture *f = *state;
	struct record r = {0};
	char data[8];
	put_file(f, "small", "0123456789");
	assert_int_equal(mvcc_get(f->m, text("small"), LATEST_REVISION, &r), 0);
	assert_int_equal(mvcc_read(f->m, &r, /*offset=*/3, data, 4), 4);
	assert_memory_equal(data, "3456", 4);
	assert_int_equal(mvcc_read(f->m, &r, /*offset=*/8, data, 8), 2);
	assert_memory_equal(data, "89", 2);
	assert_int_equal(mvcc_read(f->m, &r, /*offset=*/10, data, 8), 0);
	record_done(&r);
}

/* Returns whether the version `newer` of "large" is `older` with only bytes appended. */
static bool extends(struct fixture *f, uint64_t older, uint64_t newer)
{
	struct record a = {0}, b = {0};
	assert_int_equal(mvcc_get(f->m, text("large"), older, &a), 0);
	assert_int_equal(mvcc_get(f->m, text("large"), newer, &b), 0);
	int result = mvcc_extends(f->m, &a, &b);
	record_done(&a);
	record_done(&b);
	assert_true(result >= 0);
	return result;
}

static void check_extended(struct fixture *f)
{
	/* The blocks at each revision are: 2: aaaa bb; 3: aaaa bbb; 4: aaaa bbbb c; 5: aaaa BBBB c;
	 * 6: aaaa; 7: aaaa bb. */
	assert_true(extends(f, /*older=*/2, /*newer=*/2));
	assert_true(extends(f, /*older=*/2, /*newer=*/3));
	assert_true(extends(f, /*older=*/3, /*newer=*/4));
	assert_true(extends(f, /*older=*/2, /*newer=*/4));
	assert_false(extends(f, /*older=*/3, /*newer=*/2));
	assert_false(extends(f, /*older=*/4, /*newer=*/5));
	assert_false(extends(f, /*older=*/2, /*newer=*/5));
	assert_false(extends(f, /*older=*/5, /*newer=*/6));
	assert_true(extends(f, /*older=*/6, /*newer=*/7));
	assert_true(extends(f, /*older=*/2, /*newer=*/7));
	assert_false(extends(f, /*older=*/3, /*newer=*/7));
	/* A full block is not compared. A rewrite of the block counts as a change. */
	assert_false(extends(f, /*older=*/4, /*newer=*/7));
}

/* Each row is the file's second block in one revision, from revision 2 on. */
static void mvcc_extends_is_true_only_for_appends_to_a_large_file(void **state)
{
	struct fixture *f = *state;
	const struct {
		int byte;
		size_t size;
	} second_blocks[] = {{'b', 200},   {'b', 300}, {'b', BLOCK},
			     {'B', BLOCK}, {0, 0},     {'b', 200}};
	for (size_t i = 0; i < sizeof(second_blocks) / sizeof(second_blocks[0]); i++) {
		begin_command(f);
		uint64_t ino = i == 0 ? mvcc_next_ino(f->m) : 2;
		assert_int_equal(ino, 2);
		if (i == 0)
			put_block(f, ino, /*block=*/0, 'a', BLOCK);
		put_block(f, ino, /*block=*/1, second_blocks[i].byte, second_blocks[i].size);
		if (second_blocks[i].size == BLOCK)
			put_block(f, ino, /*block=*/2, 'c', /*size=*/10);
		else if (i == 4)
			put_block(f, ino, /*block=*/2, /*byte=*/0, /*size=*/0);
		put_large(f, ino,
			  BLOCK + second_blocks[i].size +
				  (second_blocks[i].size == BLOCK ? 10 : 0));
		end_command(f);
	}
	assert_buffered_flushed_and_reopened(f, check_extended);
}

static void check_small(struct fixture *f)
{
	struct record a = {0}, b = {0}, c = {0};
	assert_int_equal(mvcc_get(f->m, text("f"), /*rev=*/2, &a), 0);
	assert_int_equal(mvcc_get(f->m, text("f"), /*rev=*/3, &b), 0);
	assert_int_equal(mvcc_get(f->m, text("f"), /*rev=*/4, &c), 0);
	assert_int_equal(mvcc_extends(f->m, &a, &b), 1);
	assert_int_equal(mvcc_extends(f->m, &a, &c), 0);
	assert_int_equal(mvcc_extends(f->m, &b, &c), 0);
	record_done(&a);
	record_done(&b);
	record_done(&c);
}

static void mvcc_extends_is_true_only_for_appends_to_a_small_file(void **state)
{
	struct fixture *f = *state;
	put_file(f, "f", "one");
	put_file(f, "f", "one two");
	put_file(f, "f", "One two three");
	assert_buffered_flushed_and_reopened(f, check_small);
}

static int collect(void *ctx, struct span data)
{
	strncat(ctx, data.data, data.size);
	return 0;
}

/* Returns the chunks of a staged write joined together, or the name of an error. */
static const char *staged(struct fixture *f, const struct stage_id *id)
{
	char all[256];
	all[0] = 0;
	begin_command(f);
	int error = mvcc_stage_read(f->m, id, collect, all);
	end_command(f);
	return error == -ENOENT ? "ENOENT" : error ? "?" : intern(all);
}

static void staged_chunks_keep_their_order_across_flushes_and_restarts(void **state)
{
	struct fixture *f = *state;
	struct stage_id id = {1, 2, 3};
	begin_command(f);
	mvcc_stage_put(f->m, &id, /*chunk=*/0, text("a"));
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	begin_command(f);
	mvcc_stage_put(f->m, &id, /*chunk=*/1, text("b"));
	assert_int_equal(end_command(f), 1);
	store_restart(f);
	begin_command(f);
	mvcc_stage_put(f->m, &id, /*chunk=*/2, text("c"));
	end_command(f);
	assert_string_equal(staged(f, &id), "abc");
	store_restart(f);
	assert_string_equal(staged(f, &id), "abc");
}

static void check_dropped(struct fixture *f)
{
	assert_string_equal(staged(f, &(struct stage_id){1, 1, 9}), "ENOENT");
	assert_string_equal(staged(f, &(struct stage_id){1, 2, 3}), "ENOENT");
	assert_string_equal(staged(f, &(struct stage_id){1, 2, 4}), "k4");
	assert_string_equal(staged(f, &(struct stage_id){1, 3, 1}), "k3");
	assert_string_equal(staged(f, &(struct stage_id){2, 1, 1}), "k2");
}

/* The block starts at the last byte of the first chunk (all ones), and continues in the second (all
 * twos). "Borrowing" gives all chunks as one span without a copy, and needs their exact count. */
static void borrowed_chunks_stay_valid_after_a_flush_and_a_stage_drop(void **state)
{
	static uint8_t chunk[256u << 10];
	struct fixture *f = *state;
	struct stage_id id = {1, 2, 3};
	struct span all;
	commit_soon(f); /* Otherwise the store's first commit could take the chunks. */
	assert_int_equal(mvcc_flush(f->m), 0);
	begin_command(f);
	for (uint32_t i = 0; i < 2; i++)
		mvcc_stage_put(
			f->m, &id, i,
			(struct span){memset(chunk, (int)i + 1, sizeof(chunk)), sizeof(chunk)});
	end_command(f);
	assert_false(mvcc_stage_borrow(f->m, &id, /*chunks=*/1, &all));
	assert_true(mvcc_stage_borrow(f->m, &id, /*chunks=*/2, &all));
	assert_int_equal(all.size, 2 * sizeof(chunk));
	assert_int_equal(mvcc_flush(f->m), 0);
	begin_command(f);
	mvcc_put_block(f->m, /*ino=*/7, /*block=*/0,
		       (struct span){(const char *)all.data + sizeof(chunk) - 1, BLOCK});
	put_large(f, /*ino=*/7, BLOCK);
	mvcc_stage_drop_one(f->m, &id);
	end_command(f);
	assert_int_equal(byte_at(f, LATEST_REVISION, /*offset=*/0), 1);
	assert_int_equal(byte_at(f, LATEST_REVISION, /*offset=*/1), 2);
	store_restart(f);
	assert_int_equal(byte_at(f, LATEST_REVISION, BLOCK - 1), 2);
}

/* A stage id is {origin, epoch, number}. "Older" means below the given id, by epoch and then by
 * number. */
static void mvcc_stage_drop_removes_older_stages_of_the_same_origin(void **state)
{
	struct fixture *f = *state;
	begin_command(f);
	mvcc_stage_put(f->m, &(struct stage_id){1, 1, 9}, /*chunk=*/0, text("gone"));
	mvcc_stage_put(f->m, &(struct stage_id){1, 2, 4}, /*chunk=*/0, text("k4"));
	mvcc_stage_put(f->m, &(struct stage_id){2, 1, 1}, /*chunk=*/0, text("k2"));
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	begin_command(f);
	mvcc_stage_put(f->m, &(struct stage_id){1, 2, 3}, /*chunk=*/0, text("gone"));
	mvcc_stage_put(f->m, &(struct stage_id){1, 3, 1}, /*chunk=*/0, text("k3"));
	end_command(f);
	begin_command(f);
	mvcc_stage_drop(f->m, &(struct stage_id){1, 2, 4});
	end_command(f);
	assert_buffered_flushed_and_reopened(f, check_dropped);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_version_stores_the_blocks_that_it_changed_and_shares_the_others),
		STORY(each_version_reads_its_own_blocks_across_flushes),
		cmocka_unit_test(mvcc_keep_block_and_mvcc_put_block_give_the_same_hash),
		STORY(holes_in_a_sparse_file_read_as_zeros),
		STORY(a_small_file_is_read_from_its_record),
		STORY(mvcc_extends_is_true_only_for_appends_to_a_large_file),
		STORY(mvcc_extends_is_true_only_for_appends_to_a_small_file),
		STORY(staged_chunks_keep_their_order_across_flushes_and_restarts),
		STORY(borrowed_chunks_stay_valid_after_a_flush_and_a_stage_drop),
		STORY(mvcc_stage_drop_removes_older_stages_of_the_same_origin),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
