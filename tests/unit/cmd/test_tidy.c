/* Tests which files `make tidy` hands to clang-tidy. Each test makes a small tree, in which
 * base/old.c and fs/open.c are exempt, and `echo` takes the place of clang-tidy. */
#include "tests/lib/run.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Runs the shell commands `change` in the tree. `expected` has a line for each checked file. */
static void assert_checked(const char *change, const char *expected)
{
	struct run_result r;

	run_shell(&r,
		  "set -e; top=$PWD dir=$(mktemp -d); trap 'rm -r $dir' EXIT; cd $dir;"
		  "mkdir -p base raft store fs cmd ext tests/tidy;"
		  "printf '%%s\\n' base/old.c fs/open.c | tee tests/tidy/exempt.list | xargs touch;"
		  "%s; CLANG_TIDY=echo $top/tests/tidy/run.sh >said;"
		  "sed -n 's/.* \\([^ ]*\\) -- .*/\\1/p' said | sort",
		  change);
	assert_int_equal(r.status, 0);
	assert_string_equal(r.out, expected);
	run_result_free(&r);
}

static void tidy_checks_new_files_of_the_product_and_the_tests(void **state)
{
	(void)state;
	assert_checked("touch raft/new.c tests/test_new.c", "raft/new.c\ntests/test_new.c\n");
}

static void tidy_skips_a_moved_file(void **state)
{
	(void)state;
	assert_checked("mv base/old.c store", "");
}

static void tidy_checks_a_new_file_that_has_the_name_of_an_old_one(void **state)
{
	(void)state;
	assert_checked("touch base/open.c", "base/open.c\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tidy_checks_new_files_of_the_product_and_the_tests),
		cmocka_unit_test(tidy_skips_a_moved_file),
		cmocka_unit_test(tidy_checks_a_new_file_that_has_the_name_of_an_old_one),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
