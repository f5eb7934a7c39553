/* Tests the procedures of docs/operations.md, and changes of addresses. Scripts in tests/system do
 * the work. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* This limit ends before tests/scripts/run.sh kills the program, so that the output shows how far
 * the procedures got. */
static int limit_ms(void)
{
	const char *seconds = getenv("TEST_TIMEOUT");
	return (seconds && *seconds ? (int)strtol(seconds, NULL, 10) : 600) * 950;
}

static void run_script(const char *script)
{
	struct run_result r;
	cluster_require();
	const char *missing = netns_missing(), *daemon = tallyfs_binary();
	if (missing) {
		printf("# skip: %s\n", missing);
		skip();
	}
	const char *work = cluster_new(1, NULL)->dir,
		   *build = path("%.*s", (int)(strrchr(daemon, '/') - daemon), daemon);
	run_command(&r, (const char *[]){"python3", "-B", script, work, "--build", build, NULL},
		    NULL, 0, limit_ms());
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

static void each_procedure_works_as_it_is_written(void **state)
{
	(void)state;
	run_script("tests/system/operations.py");
}

static void machines_change_their_addresses_and_names(void **state)
{
	(void)state;
	run_script("tests/system/addresses.py");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(each_procedure_works_as_it_is_written, cluster_teardown),
		cmocka_unit_test_teardown(machines_change_their_addresses_and_names,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
