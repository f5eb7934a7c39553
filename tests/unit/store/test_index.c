/* Tests the in-memory index, which maps keys to revisions and inode numbers to keys.
 *
 * The index is a B+ tree with a node per key. A node has a "mark" for each revision of its key:
 * {main revision, sub-revision and flags}. MARK_TOMBSTONE is a deletion, and MARK_TOUCH a change of
 * only a directory's times. */
#include "tests/unit/fixtures/mvcc.h"

#include "store/mvcc/index.h"

#include <malloc.h>

static uint64_t random_state = 88172645463325252u;

static uint64_t next_random(void)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 7;
	random_state ^= random_state << 17;
	return random_state;
}

/* Adds a revision `main` of a key, as a regular file of 10 bytes. */
static void add(struct index *x, const char *key, uint64_t main, uint64_t ino)
{
	index_put(x, text(key), (struct mark){main, 0},
		  &(struct index_put){.ino = ino, .size = 10, .mode = S_IFREG | 0644});
}

static int by_bytes(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Puts the keys in the order given, then walks the index and expects them sorted. */
static void assert_iterates_sorted(char **keys, size_t count)
{
	struct index x = {0};
	for (size_t i = 0; i < count; i++)
		add(&x, keys[i], i + 1, i + 2);
	qsort(keys, count, sizeof *keys, by_bytes);
	struct index_cursor c = index_seek(&x, text(""));
	for (size_t i = 0; i < count; i++, index_next(&c)) {
		struct index_node *n = index_at(&c);
		assert_non_null(n);
		assert_int_equal(key_compare(index_node_key(n), text(keys[i])), 0);
		assert_ptr_equal(index_find(&x, text(keys[i])), n);
		assert_ptr_equal(ino_index_find(&x.inodes, n->ino), n);
	}
	assert_null(index_at(&c));
	assert_null(index_find(&x, text("k")));
	assert_null(index_find(&x, text("zzz")));
	assert_int_equal(x.live, count);
	assert_int_equal(x.inodes.totals.sizes, count * 10);
	index_free(&x);
}

/* The orders are ascending, descending, interleaved and scattered. The prefixes have bytes on both
 * sides of "/". */
static void index_iterates_in_byte_order_for_any_insertion_order(void **state)
{
	enum { COUNT = 30000 };
	char **keys = calloc(COUNT, sizeof *keys);
	(void)state;
	for (int order = 0; order < 4; order++) {
		for (size_t i = 0; i < COUNT; i++) {
			size_t n = order == 0   ? i
				   : order == 1 ? COUNT - i
				   : order == 2 ? (i % 7) * COUNT + i
						: (i * 7919) % COUNT;
			keys[i] = malloc(48);
			snprintf(keys[i], 48, "k%.*s%010zu", (int)(n % 9), "//!-.a0zZ", n);
		}
		assert_iterates_sorted(keys, COUNT);
		for (size_t i = 0; i < COUNT; i++)
			free(keys[i]);
	}
	free(keys);
}

static void index_seek_forward_matches_index_seek(void **state)
{
	struct index x = {0};
	char key[32];
	(void)state;
	for (int i = 0; i < 5000; i++) {
		snprintf(key, sizeof key, "%08llu",
			 (unsigned long long)(next_random() % 100000) * 2);
		if (!index_find(&x, text(key)))
			add(&x, key, /*main=*/1, (uint64_t)i + 2);
	}
	for (int round = 0; round < 200; round++) {
		struct index_cursor c = index_seek(&x, text(""));
		for (uint64_t at = next_random() % 50; at < 200000;
		     at += 1 + next_random() % 20000) {
			snprintf(key, sizeof key, "%08llu", (unsigned long long)at);
			index_seek_forward(&x, &c, text(key));
			struct index_cursor direct = index_seek(&x, text(key));
			assert_ptr_equal(index_at(&c), index_at(&direct));
		}
	}
	index_free(&x);
}

/* The key is created at 10, deleted at 20, and created again at 30. `known` says that the index has
 * the inode number for that revision. */
static void a_revision_is_found_at_or_before_the_bound(void **state)
{
	struct index x = {0};
	struct index_view v;
	(void)state;
	add(&x, "k", /*main=*/10, /*ino=*/5);
	index_put(&x, text("k"), (struct mark){20, MARK_TOMBSTONE | 1}, &(struct index_put){0});
	add(&x, "k", /*main=*/30, /*ino=*/6);
	index_put(&x, text("k"), (struct mark){31, MARK_TOUCH},
		  &(struct index_put){.ino = 6, .size = 10, .mode = S_IFREG});
	const struct index_node *n = index_find(&x, text("k"));
	assert_false(index_view_at(n, /*bound=*/9, &v));
	assert_true(index_view_at(n, /*bound=*/10, &v));
	assert_int_equal(v.mark.main, 10);
	assert_false(v.known); /* The index node describes inode 6 by now. */
	assert_true(index_view_at(n, /*bound=*/19, &v));
	assert_false(index_view_at(n, /*bound=*/20, &v));
	assert_false(index_view_at(n, /*bound=*/29, &v));
	assert_true(index_view_at(n, /*bound=*/30, &v));
	assert_true(v.known);
	assert_int_equal(v.ino, 6);
	assert_true(index_view_at(n, UINT64_MAX, &v));
	assert_int_equal(v.mark.main, 31);
	index_free(&x);
}

static void inode_numbers_follow_renames_exchanges_and_deletions(void **state)
{
	struct index x = {0};
	(void)state;
	add(&x, "a", /*main=*/1, /*ino=*/101);
	add(&x, "b", /*main=*/2, /*ino=*/102);
	/* A rename puts the new name first, and then the tombstone. */
	add(&x, "c", /*main=*/3, /*ino=*/101);
	index_put(&x, text("a"), (struct mark){3, MARK_TOMBSTONE | 1}, &(struct index_put){0});
	assert_ptr_equal(ino_index_find(&x.inodes, /*ino=*/101), index_find(&x, text("c")));
	/* Two keys are exchanged. */
	add(&x, "b", /*main=*/4, /*ino=*/101);
	add(&x, "c", /*main=*/4, /*ino=*/102);
	assert_ptr_equal(ino_index_find(&x.inodes, /*ino=*/101), index_find(&x, text("b")));
	assert_ptr_equal(ino_index_find(&x.inodes, /*ino=*/102), index_find(&x, text("c")));
	index_put(&x, text("b"), (struct mark){5, MARK_TOMBSTONE}, &(struct index_put){0});
	assert_null(ino_index_find(&x.inodes, /*ino=*/101));
	assert_int_equal(x.live, 1);
	assert_int_equal(x.inodes.totals.sizes, 10);
	assert_int_equal(x.inodes.count, 1);
	index_free(&x);
}

static void the_inode_table_agrees_with_a_plain_list_under_random_use(void **state)
{
	enum { KEYS = 500 };
	struct index x = {0};
	uint64_t ino_of[KEYS] = {0};
	uint64_t next = 2;
	char key[16];
	(void)state;
	for (uint64_t rev = 1; rev <= 20000; rev++) {
		size_t k = next_random() % KEYS;
		snprintf(key, sizeof key, "%zu", k);
		if (ino_of[k]) {
			index_put(&x, text(key), (struct mark){rev, MARK_TOMBSTONE},
				  &(struct index_put){0});
			assert_null(ino_index_find(&x.inodes, ino_of[k]));
			ino_of[k] = 0;
		} else {
			ino_of[k] = next++;
			add(&x, key, rev, ino_of[k]);
		}
	}
	for (size_t k = 0; k < KEYS; k++) {
		snprintf(key, sizeof key, "%zu", k);
		if (ino_of[k])
			assert_ptr_equal(ino_index_find(&x.inodes, ino_of[k]),
					 index_find(&x, text(key)));
	}
	index_free(&x);
}

static void add_tombstone(struct index *x, const char *key, uint64_t main)
{
	index_put(x, text(key), (struct mark){main, MARK_TOMBSTONE}, &(struct index_put){0});
}

static void marks_are_forgotten_oldest_first_and_the_list_shrinks(void **state)
{
	struct index x = {0};
	struct index_view v;
	struct mark one;
	size_t count;
	(void)state;
	for (uint64_t main = 1; main <= 1000; main++)
		add(&x, "k", main, /*ino=*/5);
	struct index_node *n = index_find(&x, text("k"));
	for (uint64_t main = 1; main <= 900; main++) {
		index_remove_oldest(&x, n);
		assert_int_equal(index_marks(n, &one, &count)[0].main, main + 1);
		assert_int_equal(count, 1000 - main);
	}
	assert_true(n->many->capacity <= 200);
	assert_false(index_view_at(n, /*bound=*/900, &v));
	assert_true(index_view_at(n, /*bound=*/901, &v));
	/* The shrunken list of marks can grow again. */
	for (uint64_t main = 1001; main <= 1200; main++)
		add(&x, "k", main, /*ino=*/5);
	assert_true(index_view_at(n, /*bound=*/1100, &v));
	assert_int_equal(v.mark.main, 1100);
	while (index_marks(n, &one, &count), count > 1)
		index_remove_oldest(&x, n);
	assert_false(n->bits & NODE_MANY);
	assert_int_equal(index_marks(n, &one, &count)[0].main, 1200);
	assert_int_equal(x.live, 1);
	index_free(&x);
}

/* A key in the reference model: its number of marks, and whether the last mark is a tombstone. */
struct plain {
	char key[24];
	unsigned marks;
	bool live;
	uint64_t deleted; /* The revision of the last tombstone. */
};

static int plain_order(const void *a, const void *b)
{
	return strcmp(((const struct plain *)a)->key, ((const struct plain *)b)->key);
}

/* A scan at `revision` must stop at each key that may exist then. At INDEX_NOW, it must stop at no
 * other key. */
static void assert_scan_matches_model(const struct index *x, const struct plain *plain, size_t keys,
				      uint64_t revision)
{
	struct index_cursor c = index_seek(x, text(""));
	for (const struct plain *p = plain; p < plain + keys; p++) {
		const struct index_node *n = index_skip_deleted(x, &c, revision);
		const bool stops = n && span_equal(index_node_key(n), text(p->key));
		if (p->live || (p->marks > 0 && p->deleted > revision))
			assert_true(stops);
		else if (revision == INDEX_NOW)
			assert_false(stops);
		if (stops)
			index_next(&c);
	}
	assert_null(index_skip_deleted(x, &c, revision));
}

static void assert_matches_model(const struct index *x, const struct plain *plain, size_t keys)
{
	struct index_cursor c = index_seek(x, text(""));
	uint64_t live = 0;
	for (size_t k = 0; k < keys; k++) {
		struct index_node *n = index_find(x, text(plain[k].key));
		struct mark one;
		size_t count;
		live += plain[k].live;
		if (plain[k].marks == 0) {
			assert_null(n);
			continue;
		}
		assert_non_null(n);
		index_marks(n, &one, &count);
		assert_int_equal(count, plain[k].marks);
		assert_ptr_equal(index_at(&c), n);
		index_next(&c);
	}
	assert_null(index_at(&c));
	assert_int_equal(x->live, live);
	assert_int_equal(x->inodes.count, live);
	assert_scan_matches_model(x, plain, keys, INDEX_NOW);
}

enum model_change { GROW, SHRINK };

/* GROW puts the key. SHRINK deletes it if it exists, and otherwise removes its oldest mark, as
 * compaction does. */
static void model_step(struct index *x, struct plain *p, uint64_t main, enum model_change change)
{
	if (p->marks > 0 && !p->live && change == SHRINK) {
		index_remove_oldest(x, index_find(x, text(p->key)));
		p->marks--;
	} else if (p->live && change == SHRINK) {
		add_tombstone(x, p->key, main);
		p->marks++;
		p->live = false;
		p->deleted = main;
	} else if (change == GROW) {
		add(x, p->key, main, main);
		p->marks++;
		p->live = true;
	}
}

/* At the end all keys are removed, and the empty tree must work again. */
static void random_inserts_and_removals_match_a_model(void **state)
{
	enum { KEYS = 9000, ROUNDS = 12, STEPS = 25000 };
	struct index x = {0};
	struct plain *plain = calloc(KEYS, sizeof *plain);
	uint64_t main = 0;
	(void)state;
	for (size_t k = 0; k < KEYS; k++)
		snprintf(plain[k].key, sizeof plain[k].key, "%zu/%zu", k % 97, k);
	qsort(plain, KEYS, sizeof *plain, plain_order);
	for (int round = 0; round < ROUNDS; round++) {
		/* Rounds alternate between growing and shrinking. Every third round works on a
		 * narrow range of keys. */
		size_t from = round % 3 == 2 ? next_random() % (KEYS - 600) : 0;
		size_t span = round % 3 == 2 ? 600 : KEYS;
		for (int step = 0; step < STEPS; step++)
			model_step(&x, &plain[from + next_random() % span], ++main,
				   (next_random() % 8 < 6) == (round % 2) ? SHRINK : GROW);
		assert_matches_model(&x, plain, KEYS);
	}
	for (size_t k = 0; k < KEYS; k++) {
		if (plain[k].live)
			model_step(&x, &plain[k], ++main, SHRINK);
		while (plain[k].marks > 0)
			model_step(&x, &plain[k], ++main, SHRINK);
	}
	assert_matches_model(&x, plain, KEYS);
	assert_null(x.root);
	add(&x, "again", ++main, /*ino=*/7);
	assert_non_null(index_find(&x, text("again")));
	index_free(&x);
	free(plain);
}

/* Whole runs of keys are created, deleted and compacted, so that leaves and branches without any
 * existing key appear, split and merge. */
static void scans_skip_runs_of_deleted_keys_but_no_existing_key(void **state)
{
	enum { KEYS = 200000, ROUNDS = 80 };
	struct index x = {0};
	struct plain *plain = calloc(KEYS, sizeof *plain);
	uint64_t main = 0;
	(void)state;
	for (size_t k = 0; k < KEYS; k++)
		snprintf(plain[k].key, sizeof plain[k].key, "%06zu", k);
	for (int round = 0; round < ROUNDS; round++) {
		const size_t count = 1 + next_random() % (round == 0 ? 2 : KEYS / 8);
		const size_t from = next_random() % (KEYS - count), step = 1 + next_random() % 3;
		/* The first pass creates keys, the second deletes them, and others remove them. */
		const unsigned passes = 2 + next_random() % 3;
		const uint64_t began = main;
		for (unsigned pass = 0; pass < passes; pass++)
			for (size_t k = from; k < from + count; k += step)
				model_step(&x, &plain[k], ++main, pass > 0 ? SHRINK : GROW);
		model_step(&x, &plain[next_random() % KEYS], ++main, GROW);
		assert_scan_matches_model(&x, plain, KEYS, INDEX_NOW);
		assert_scan_matches_model(&x, plain, KEYS, began + next_random() % (main - began));
	}
	assert_true(x.height >= 2);
	index_free(&x);
	free(plain);
}

/* Every key but the first is deleted. A new key then splits their full leaf in the middle. */
static void old_scan_finds_deleted_keys_in_both_halves_of_a_split_leaf(void **state)
{
	enum { LEAF_KEYS = 64, KEYS = LEAF_KEYS + 1, NEW_KEY = 1 };
	struct index x = {0};
	struct plain plain[KEYS] = {0};
	uint64_t main = 0;
	(void)state;
	for (size_t k = 0; k < KEYS; k++) {
		snprintf(plain[k].key, sizeof plain[k].key, "%06zu", k);
		if (k != NEW_KEY)
			model_step(&x, &plain[k], ++main, GROW);
	}
	const uint64_t before_deletions = main;
	for (size_t k = NEW_KEY + 1; k < KEYS; k++)
		model_step(&x, &plain[k], ++main, SHRINK);
	assert_int_equal(x.height, 0);
	model_step(&x, &plain[NEW_KEY], ++main, GROW);
	assert_int_equal(x.height, 1);
	assert_scan_matches_model(&x, plain, KEYS, before_deletions);
	index_free(&x);
}

/* Puts the keys, removes them in one of several orders, and expects an empty tree each time. */
static void removing_all_keys_in_any_order_empties_the_tree(void **state)
{
	enum { KEYS = 20000 };
	struct index x = {0};
	char key[24];
	(void)state;
	for (int order = 0; order < 3; order++) {
		for (uint64_t k = 0; k < KEYS; k++) {
			snprintf(key, sizeof key, "%08llu", (unsigned long long)k);
			add_tombstone(&x, key, /*main=*/1);
		}
		for (uint64_t i = 0; i < KEYS; i++) {
			uint64_t k = order == 0 ? i : order == 1 ? KEYS - 1 - i : i * 7919 % KEYS;
			snprintf(key, sizeof key, "%08llu", (unsigned long long)k);
			index_remove_oldest(&x, index_find(&x, text(key)));
			assert_null(index_find(&x, text(key)));
		}
		assert_null(x.root);
		assert_int_equal(x.height, 0);
	}
	index_free(&x);
}

static void memory_of_removed_keys_is_reused(void **state)
{
	struct index x = {0};
	char key[40];
	size_t bytes = 0;
	(void)state;
	for (uint64_t i = 0; i < 400000; i++) {
		snprintf(key, sizeof key, "tmp.%020llu", (unsigned long long)(i * 2654435761u));
		add_tombstone(&x, key, i + 1);
		index_remove_oldest(&x, index_find(&x, text(key)));
		if (i == 1000)
			bytes = x.nodes.arena.bytes;
	}
	assert_int_equal(x.nodes.arena.bytes, bytes);
	index_free(&x);
}

/* The sanitizers replace malloc, so the figure is checked only without them. */
static void key_of_32_bytes_takes_less_than_130_bytes_of_memory(void **state)
{
	enum { COUNT = 200000 };
	struct index x = {0};
	char key[40];
	(void)state;
	struct mallinfo2 before = mallinfo2();
	for (uint64_t i = 0; i < COUNT; i++) {
		snprintf(key, sizeof key, "bench/%026llu",
			 (unsigned long long)((i * 7919) % COUNT));
		assert_int_equal(strlen(key), 32);
		add(&x, key, i + 2, i + 2);
	}
	struct mallinfo2 after = mallinfo2();
	size_t used = after.uordblks + after.hblkhd - before.uordblks - before.hblkhd +
		      x.nodes.arena.bytes;
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
	assert_in_range(used / COUNT, 60, 129);
#endif
	(void)used;
	index_free(&x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(index_iterates_in_byte_order_for_any_insertion_order),
		cmocka_unit_test(index_seek_forward_matches_index_seek),
		cmocka_unit_test(a_revision_is_found_at_or_before_the_bound),
		cmocka_unit_test(inode_numbers_follow_renames_exchanges_and_deletions),
		cmocka_unit_test(the_inode_table_agrees_with_a_plain_list_under_random_use),
		cmocka_unit_test(marks_are_forgotten_oldest_first_and_the_list_shrinks),
		cmocka_unit_test(random_inserts_and_removals_match_a_model),
		cmocka_unit_test(scans_skip_runs_of_deleted_keys_but_no_existing_key),
		cmocka_unit_test(old_scan_finds_deleted_keys_in_both_halves_of_a_split_leaf),
		cmocka_unit_test(removing_all_keys_in_any_order_empties_the_tree),
		cmocka_unit_test(memory_of_removed_keys_is_reused),
		cmocka_unit_test(key_of_32_bytes_takes_less_than_130_bytes_of_memory),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
