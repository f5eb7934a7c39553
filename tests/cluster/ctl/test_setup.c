/* Tests tallyctl init, token, join and leave. tests/system/setup.py does the work. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* This limit ends before tests/scripts/run.sh kills the program, so that the output shows how far
 * the test got. */
static int limit_ms(void)
{
	const char *seconds = getenv("TEST_TIMEOUT");
	return (seconds && *seconds ? (int)strtol(seconds, NULL, 10) : 600) * 950;
}

static void machines_set_up_a_cluster(void **state)
{
	(void)state;
	struct run_result r;
	cluster_require();
	const char *missing = netns_missing(), *daemon = tallyfs_binary();
	if (missing) {
		printf("# skip: %s\n", missing);
		skip();
	}
	const char *work = cluster_new(1, NULL)->dir,
		   *build = path("%.*s", (int)(strrchr(daemon, '/') - daemon), daemon);
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/setup.py", work, build, NULL},
		    NULL, 0, limit_ms());
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(machines_set_up_a_cluster, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
