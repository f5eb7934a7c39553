/* Tests the hash table, and that its hash functions depend on a secret of the process. */
#include "base/hash_table.h"

#include "base/crc32c.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define ITEMS 4096u
/* With random hashes, the longest chain exceeds this in fewer than 1 of 10^16 runs. */
#define CHAIN_MAX 20u

struct item {
	uint64_t number;
	struct hash_link link;
};

static struct item *first_with(const struct hash_table *t, uint64_t hash)
{
	return HASH_FIRST(t, hash, struct item, link);
}

static void entries_are_found_until_they_are_removed(void **state)
{
	struct item *items = calloc(ITEMS, sizeof(*items));
	struct hash_table t = {0};

	(void)state;
	assert_null(first_with(&t, hash_number(0)));
	for (size_t i = 0; i < ITEMS; i++)
		hash_table_add(&t, &items[i].link, hash_number(i));
	for (size_t i = 0; i < ITEMS; i += 2)
		hash_table_remove(&t, &items[i].link);
	assert_int_equal(t.count, ITEMS / 2);
	for (size_t i = 0; i < ITEMS; i++) {
		assert_ptr_equal(first_with(&t, hash_number(i)), i % 2 ? &items[i] : NULL);
		assert_int_equal(hash_link_in_table(&items[i].link), i % 2);
	}
	free(items);
	hash_table_free(&t);
	assert_int_equal(t.count, 0);
	assert_null(first_with(&t, hash_number(1)));
}

/* The 64 hashes share one bucket at first, and part as the table grows. */
static void equal_hashes_are_found_newest_first_after_each_growth(void **state)
{
	struct item *items = calloc(ITEMS, sizeof(*items));
	struct hash_table t = {0};

	(void)state;
	for (size_t added = 0; added < ITEMS; added++) {
		const uint64_t hash = added % 64 << 8;
		hash_table_add(&t, &items[added].link, hash);
		const struct item *found = first_with(&t, hash);
		for (ssize_t i = (ssize_t)added; i >= 0; i -= 64, found = HASH_NEXT(found, link))
			assert_ptr_equal(found, &items[i]);
		assert_null(found);
	}
	hash_table_free(&t);
	free(items);
}

/* The struct is copied and the original zeroed, so no entry may point back into it. */
static void a_moved_table_can_remove_and_add_an_entry_again(void **state)
{
	struct item item = {0};
	struct hash_table before = {0};

	(void)state;
	hash_table_add(&before, &item.link, 1);
	struct hash_table after = before;
	before = (struct hash_table){0};
	hash_table_remove(&after, &item.link);
	hash_table_add(&after, &item.link, 2);
	assert_null(first_with(&after, 1));
	assert_ptr_equal(first_with(&after, 2), &item);
	hash_table_free(&after);
}

static size_t longest_chain(uint64_t (*hash_of)(uint64_t i))
{
	struct item *items = calloc(ITEMS, sizeof(*items));
	struct hash_table t = {0};
	size_t longest = 0;

	for (size_t i = 0; i < ITEMS; i++)
		hash_table_add(&t, &items[i].link, hash_of(i));
	for (size_t i = 0; i < t.buckets_count; i++) {
		size_t length = 0;
		for (struct hash_link *l = LIST_FIRST(&t.buckets[i]); l; l = LIST_NEXT(l, chain))
			length++;
		longest = length > longest ? length : longest;
	}
	hash_table_free(&t);
	free(items);
	return longest;
}

/* All messages that end with their own CRC have the same CRC. */
static uint64_t hash_of_crc_collision(uint64_t i)
{
	const uint32_t number = (uint32_t)i, zero = 0;
	const uint32_t key[2] = {number, crc32c(0, &number, 4)};
	const uint32_t first[2] = {zero, crc32c(0, &zero, 4)};

	assert_int_equal(crc32c(0, key, sizeof(key)), crc32c(0, first, sizeof(first)));
	return hash_bytes((struct span){key, sizeof(key)});
}

static uint64_t hash_of_high_bits(uint64_t i)
{
	return hash_number(i << 52);
}

/* One set of keys has equal CRCs, and the other differs only in its highest bits. */
static void keys_that_defeat_simple_hashes_get_short_chains(void **state)
{
	(void)state;
	assert_in_range(longest_chain(hash_of_crc_collision), 1, CHAIN_MAX);
	assert_in_range(longest_chain(hash_of_high_bits), 1, CHAIN_MAX);
}

static int write_hashes(void)
{
	const uint64_t hashes[2] = {hash_bytes((struct span){"key", 3}), hash_number(1)};

	return write(STDOUT_FILENO, hashes, sizeof(hashes)) != sizeof(hashes);
}

/* The test runs its own program again, which main() then sends to write_hashes. */
static void another_process_has_other_hashes(void **state)
{
	uint64_t theirs[2];
	int ends[2], status;

	(void)state;
	assert_int_equal(pipe(ends), 0);
	pid_t child = fork();
	if (child == 0) {
		dup2(ends[1], STDOUT_FILENO);
		execl("/proc/self/exe", "test_hash_table", "hashes", NULL);
		_exit(1);
	}
	close(ends[1]);
	assert_int_equal(read(ends[0], theirs, sizeof(theirs)), sizeof(theirs));
	close(ends[0]);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_not_equal(theirs[0], hash_bytes((struct span){"key", 3}));
	assert_int_not_equal(theirs[1], hash_number(1));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(entries_are_found_until_they_are_removed),
		cmocka_unit_test(equal_hashes_are_found_newest_first_after_each_growth),
		cmocka_unit_test(a_moved_table_can_remove_and_add_an_entry_again),
		cmocka_unit_test(keys_that_defeat_simple_hashes_get_short_chains),
		cmocka_unit_test(another_process_has_other_hashes),
	};

	if (argc == 2 && strcmp(argv[1], "hashes") == 0)
		return write_hashes();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
