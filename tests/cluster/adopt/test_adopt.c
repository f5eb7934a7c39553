/* Tests tallyctl adopt, and the messages about files that a mount hides. The tests without steps in
 * C are in test_adopt.sh.
 *
 * Each test here starts its cluster, and then runs the shell function of its own name (__func__),
 * which has the steps and must print nothing. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#define OPTIONS "timeout=30s,writeback_idle=0"

static void adopt_refuses_unsafe_paths_and_uploads_nothing(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, OPTIONS);
	const char *key = cluster_secret(c);

	cluster_start(c);
	assert_script_prints(c, formatted("key=%s; %s", key, __func__), "");
}

static void join_prints_no_private_content_of_the_files_that_it_hides(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, OPTIONS);

	cluster_secret(c);
	cluster_start(c);
	assert_script_prints(c, formatted("port=%d; %s", free_port(), __func__), "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(adopt_refuses_unsafe_paths_and_uploads_nothing),
		TEST(join_prints_no_private_content_of_the_files_that_it_hides),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
