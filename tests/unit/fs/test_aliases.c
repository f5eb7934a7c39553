/* Tests the table of the inode numbers that rewritten files show.
 *
 * A file gets an alias for its st_ino when another machine rewrites it under a local reader.
 * aliases_renew gives it a new one for the versions from the revision `since` on. Aliases count
 * down from 2^32 - 1, and the store's own numbers count up. */
#include "fs/inode/aliases.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define INO 7

/* Once the table has seen a stored number of 2^31, aliases count down from 2^63 - 1. This is the
 * second one issued. */
static void an_alias_fits_32_bits_until_the_store_needs_those_numbers(void **state)
{
	struct aliases t;

	(void)state;
	aliases_init(&t);
	assert_int_equal(aliases_get(&t, INO).st_ino, INO);
	aliases_renew(&t, INO, /*since=*/10);
	assert_int_equal(aliases_get(&t, INO).st_ino, UINT32_MAX);
	aliases_number_for(&t, UINT64_C(1) << 31, /*version=*/11);
	aliases_renew(&t, INO, /*since=*/12);
	assert_int_equal(aliases_get(&t, INO).st_ino, INT64_MAX - 1);
	aliases_done(&t);
}

/* A repeated renewal changes nothing. An older version gets a number of its own. */
static void only_versions_since_the_rewrite_share_its_alias(void **state)
{
	struct aliases t;

	(void)state;
	aliases_init(&t);
	aliases_renew(&t, INO, /*since=*/10);
	const uint64_t alias = aliases_get(&t, INO).st_ino;
	aliases_renew(&t, INO, /*since=*/10);
	assert_int_equal(aliases_number_for(&t, INO, /*version=*/11), alias);
	assert_int_not_equal(aliases_number_for(&t, INO, /*version=*/9), alias);
	assert_int_not_equal(aliases_number_for(&t, INO, /*version=*/9), INO);
	aliases_done(&t);
}

/* Each restored pair is an alias and a version that shows it. The lower alias is the later one, and
 * new aliases continue below it. An inode that a lock has moved to version 40 can still show an
 * earlier alias. */
static void a_restart_keeps_the_latest_alias_from_its_earliest_version(void **state)
{
	const uint64_t earlier = UINT32_MAX - 3, later = UINT32_MAX - 5;
	struct aliases t;

	(void)state;
	aliases_init(&t);
	aliases_restore(&t, INO, (struct alias){later, 25});
	aliases_restore(&t, INO, (struct alias){earlier, 40});
	aliases_restore(&t, INO, (struct alias){later, 20});
	aliases_restore(&t, INO, (struct alias){later, 30});
	assert_int_equal(aliases_get(&t, INO).st_ino, later);
	assert_int_equal(aliases_get(&t, INO).since, 20);
	aliases_renew(&t, INO + 1, /*since=*/50);
	assert_int_equal(aliases_get(&t, INO + 1).st_ino, later - 1);
	aliases_done(&t);
}

static void a_full_table_forgets_the_file_that_was_renumbered_least_recently(void **state)
{
	struct aliases t;

	(void)state;
	aliases_init(&t);
	for (uint64_t ino = 1; ino <= ALIASES_MAX; ino++)
		aliases_renew(&t, ino, /*since=*/10);
	aliases_renew(&t, /*ino=*/1, /*since=*/11);
	aliases_renew(&t, ALIASES_MAX + 1, /*since=*/12);
	assert_int_equal(aliases_get(&t, /*ino=*/1).since, 11);
	assert_int_equal(aliases_get(&t, /*ino=*/2).st_ino, 2);
	assert_int_equal(aliases_get(&t, /*ino=*/3).since, 10);
	aliases_done(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_alias_fits_32_bits_until_the_store_needs_those_numbers),
		cmocka_unit_test(only_versions_since_the_rewrite_share_its_alias),
		cmocka_unit_test(a_restart_keeps_the_latest_alias_from_its_earliest_version),
		cmocka_unit_test(a_full_table_forgets_the_file_that_was_renumbered_least_recently),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
