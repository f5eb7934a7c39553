/* Tests the table of the inode numbers that rewritten files show. */
#include "fs/inode/aliases.h"
#include "fs/inode/attr.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define INO 7

static void an_alias_differs_from_the_stored_number_and_from_old_revisions(void **state)
{
	const uint64_t alias = alias_of(INO, 120).st_ino;

	(void)state;
	assert_true(st_ino_is_alias(alias));
	assert_false(st_ino_is_alias(INO));
	assert_false(st_ino_is_alias(attr_ino(INO, 120)));
	assert_int_not_equal(alias, alias_of(INO, 121).st_ino);
	assert_true(alias <= INT64_MAX); /* Some programs store st_ino as a signed number. */
}

static void the_latest_alias_wins_and_keeps_its_earliest_version(void **state)
{
	const struct alias later = alias_of(INO, 20);
	struct aliases t;

	(void)state;
	aliases_init(&t);
	assert_int_equal(aliases_get(&t, INO).st_ino, INO);
	aliases_set(&t, INO, (struct alias){later.st_ino, 25});
	aliases_set(&t, INO, alias_of(INO, 10));
	aliases_set(&t, INO, later);
	aliases_set(&t, INO, (struct alias){later.st_ino, 30});
	assert_int_equal(aliases_get(&t, INO).st_ino, later.st_ino);
	assert_int_equal(aliases_get(&t, INO).since, 20);
	aliases_done(&t);
}

static void a_full_table_forgets_the_file_that_was_renumbered_least_recently(void **state)
{
	struct aliases t;

	(void)state;
	aliases_init(&t);
	for (uint64_t ino = 1; ino <= ALIASES_MAX; ino++)
		aliases_set(&t, ino, alias_of(ino, 10));
	aliases_set(&t, 1, alias_of(1, 11));
	aliases_set(&t, ALIASES_MAX + 1, alias_of(ALIASES_MAX + 1, 12));
	assert_int_equal(aliases_get(&t, 1).since, 11);
	assert_int_equal(aliases_get(&t, 2).st_ino, 2);
	assert_int_equal(aliases_get(&t, 3).since, 10);
	aliases_done(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_alias_differs_from_the_stored_number_and_from_old_revisions),
		cmocka_unit_test(the_latest_alias_wins_and_keeps_its_earliest_version),
		cmocka_unit_test(a_full_table_forgets_the_file_that_was_renumbered_least_recently),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
