/* Tests the hash of all changes to a store. It is equal for equal histories, whatever each store
 * has compacted, and different otherwise.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. touch_dir updates a directory's link count, as a new entry
 * does. */
#include "tests/unit/fixtures/mvcc.h"

struct pair {
	struct fixture a;
	struct fixture b;
};

static void make(struct fixture *f)
{
	const char *tmp = getenv("TMPDIR");
	snprintf(f->dir, sizeof f->dir, "%s/test_mvcc_hash.XXXXXX", tmp ? tmp : "/tmp");
	assert_non_null(mkdtemp(f->dir));
	store_start(f);
}

static int pair_setup(void **state)
{
	struct pair *p = calloc(1, sizeof *p);
	make(&p->a);
	make(&p->b);
	*state = p;
	return 0;
}

static int pair_teardown(void **state)
{
	struct pair *p = *state;
	mvcc_close(p->a.m);
	mvcc_close(p->b.m);
	store_remove(&p->a);
	store_remove(&p->b);
	free(p);
	return 0;
}

static uint64_t hash_now(struct fixture *f)
{
	struct mvcc_hash h = {0};
	mvcc_hash_now(f->m, &h);
	assert_int_equal(h.index, f->index);
	assert_int_equal(h.revision, mvcc_revision(f->m));
	return h.hash;
}

/* Makes one change of each kind. */
static void put_all(struct fixture *f)
{
	static const uint8_t block[MVCC_BLOCK_BYTES] = {1, 2, 3};
	const struct stage_id id = {1, 2, 3}, later = {1, 2, 4};
	put_dir(f, "d");
	put_file(f, "d/f", "content");
	touch_dir(f, "d", /*nlink=*/3);
	begin_command(f);
	mvcc_put_block(f->m, /*ino=*/77, /*block=*/3, (struct span){block, sizeof block});
	mvcc_put_meta(f->m, text("session/1"), text("seen"));
	mvcc_stage_put(f->m, &id, /*chunk=*/0, text("chunk"));
	put_key(f, "d/g", S_IFREG | 0600, "g", 1);
	end_command(f);
	begin_command(f);
	mvcc_stage_drop(f->m, &later);
	end_command(f);
	delete_key(f, "d/g");
}

static void equal_histories_have_equal_hashes_and_others_not(void **state)
{
	struct pair *p = *state;
	assert_true(hash_now(&p->a) == hash_now(&p->b));
	put_all(&p->a);
	put_all(&p->b);
	assert_true(hash_now(&p->a) == hash_now(&p->b));
	put_file(&p->a, "x", "1");
	put_file(&p->b, "x", "2");
	assert_true(hash_now(&p->a) != hash_now(&p->b));
	/* The hashes stay different, although both stores now have the same content. */
	put_file(&p->a, "x", "3");
	put_file(&p->b, "x", "3");
	assert_true(hash_now(&p->a) != hash_now(&p->b));
}

/* Each kind of change gives a hash that differs from all earlier ones. */
static void every_kind_of_change_alters_the_hash(void **state)
{
	struct pair *p = *state;
	struct fixture *f = &p->a;
	const struct stage_id id = {1, 2, 3}, later = {1, 2, 4};
	uint64_t seen[10];
	size_t count = 0;
	seen[count++] = hash_now(f);
	put_file(f, "k", "");
	seen[count++] = hash_now(f);
	delete_key(f, "k");
	seen[count++] = hash_now(f);
	begin_command(f);
	mvcc_put_block(f->m, /*ino=*/5, /*block=*/0, text("x"));
	end_command(f);
	seen[count++] = hash_now(f);
	begin_command(f);
	mvcc_put_block(f->m, /*ino=*/5, /*block=*/1, text("x"));
	end_command(f);
	seen[count++] = hash_now(f);
	begin_command(f);
	mvcc_put_meta(f->m, text("m"), text("x"));
	end_command(f);
	seen[count++] = hash_now(f);
	begin_command(f);
	mvcc_stage_put(f->m, &id, /*chunk=*/0, text("x"));
	end_command(f);
	seen[count++] = hash_now(f);
	begin_command(f);
	mvcc_stage_drop(f->m, &later);
	end_command(f);
	seen[count++] = hash_now(f);
	begin_command(f);
	mvcc_compact(f->m, /*rev=*/2);
	end_command(f);
	seen[count++] = hash_now(f);
	for (size_t i = 0; i < count; i++)
		for (size_t j = 0; j < i; j++)
			assert_true(seen[i] != seen[j]);
	/* An entry that changes nothing leaves the hash unchanged. */
	begin_command(f);
	end_command(f);
	assert_true(hash_now(f) == seen[count - 1]);
}

static void restart_and_background_compaction_do_not_alter_the_hash(void **state)
{
	struct pair *p = *state;
	put_all(&p->a);
	put_all(&p->b);
	for (int side = 0; side < 2; side++) {
		struct fixture *f = side ? &p->b : &p->a;
		begin_command(f);
		mvcc_compact(f->m, /*rev=*/4);
		end_command(f);
	}
	/* The restart commits store a, which lets it compact. Store b keeps everything in its write
	 * buffer. */
	store_restart(&p->a);
	p->a.now = p->b.now;
	put_all(&p->a);
	put_all(&p->b);
	assert_true(hash_now(&p->a) == hash_now(&p->b));
}

/* The store remembers the last 1024 hashes, and one for every MVCC_HASH_STEP entries before
 * them. */
static void hashes_of_recent_entries_are_remembered(void **state)
{
	struct pair *p = *state;
	struct fixture *f = &p->a;
	uint64_t hashes[2100], got;
	for (uint64_t i = 1; i < 2100; i++) {
		put_file(f, "k", "x");
		hashes[i] = hash_now(f);
	}
	for (uint64_t i = 1; i < 2100; i++) {
		bool known = i > 2099 - 1024 || i % MVCC_HASH_STEP == 0;
		assert_int_equal(mvcc_hash_at(f->m, i, &got), known ? 0 : -ENOENT);
		if (known)
			assert_true(got == hashes[i]);
	}
	assert_int_equal(mvcc_hash_at(f->m, /*index=*/2100, &got), -ENOENT);
	assert_int_equal(mvcc_hash_at(f->m, /*index=*/0, &got), -ENOENT);
	store_restart(f);
	assert_int_equal(mvcc_hash_at(f->m, /*index=*/2099, &got), 0);
	assert_true(got == hashes[2099]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(equal_histories_have_equal_hashes_and_others_not,
						pair_setup, pair_teardown),
		cmocka_unit_test_setup_teardown(every_kind_of_change_alters_the_hash, pair_setup,
						pair_teardown),
		cmocka_unit_test_setup_teardown(
			restart_and_background_compaction_do_not_alter_the_hash, pair_setup,
			pair_teardown),
		cmocka_unit_test_setup_teardown(hashes_of_recent_entries_are_remembered, pair_setup,
						pair_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
