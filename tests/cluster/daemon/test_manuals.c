/* Tests that options, help, man pages, completion and docs agree. tests/system/manuals.py does the
 * work.
 *
 * mirrors_cluster starts only members, which mirrors can then follow. Each mirror becomes the next
 * node, and the upstreams "1" mean that it follows n1. mirror_sync waits until a mirror has every
 * write. */
#include "tests/lib/cluster.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"

#include <stdio.h>

#define LIMIT_MS 240000

static void help_man_pages_completion_and_docs_agree(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = mirrors_cluster(/*members=*/2, DEFAULT_OPTIONS);
	mirror_sync(c, mirror_up(c, mirror_key_file(c, /*node=*/0, "web"), /*upstreams=*/"1",
				 DEFAULT_OPTIONS));
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/manuals.py", tallyctl_binary(),
				     c->nodes[0].data, c->nodes[0].mount, c->nodes[1].mount,
				     c->nodes[2].mount, NULL},
		    /*input=*/NULL, 0, LIMIT_MS);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_result_free(&r);
	assert_int_equal(status, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test_teardown(
		help_man_pages_completion_and_docs_agree, cluster_teardown)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
