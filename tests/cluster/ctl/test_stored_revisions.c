/* Tests which reads of a fixed revision a node answers without asking a quorum.
 *
 * An old revision never changes, so a member that has it needs no barrier. Exit status 3 of
 * tallyctl means that it got no answer.
 *
 * - In scripts, $d1 is the data directory of node n1, and ctl1 runs tallyctl on it. Likewise for n2
 *   and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1. */
#include "store/client/client.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"

enum { N1, N2 }; /* Node indexes. */

/* The two puts are the revisions 2 and 3. With n2 killed, n1 can't know whether a revision 4
 * exists. */
static void a_member_without_a_quorum_serves_only_revisions_that_it_has(void **state)
{
	(void)state;
	static const char *const need_quorum[] = {
		"get f", "get f --rev 4", "get f --rev 3 --consistency linearizable",
		"get f --rev 3 --json", /* This also prints the current revision. */
	};
	struct cluster *c = cluster_up(2, DEFAULT_OPTIONS);
	assert_script_succeeds(c, "ctl1 put f two; ctl1 put f three");
	node_kill(c, N2);
	assert_script_prints(c, "ctl1 get f --rev 2; ctl1 get f --rev 3", "twothree");
	for (size_t i = 0; i < sizeof(need_quorum) / sizeof(*need_quorum); i++)
		assert_script_fails(
			c, formatted("$ctl --endpoints $d1 --timeout 200ms %s", need_quorum[i]),
			/*status=*/3, "");
}

static void a_linearizable_mirror_needs_its_upstream_for_a_stored_revision(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);
	mirror_up(c, mirror_key_file(c, N1, "all"), /*upstreams=*/"1", "consistency=linearizable");
	assert_script_prints(c, "ctl1 put f x >said; ctl2 get f", "x");
	const unsigned long revision = node_status_number(c, N2, "revision");
	node_kill(c, N1);
	assert_script_fails(
		c, formatted("$ctl --endpoints $d2 --timeout 200ms get f --rev %lu", revision),
		/*status=*/3, "");
}

/* Asks n1 for the differences between the trees of two revisions, of which 0 is the current one.
 * Returns whether n1's count of barriers has risen. */
static bool listing_passes_barrier(struct cluster *c, uint64_t rev, uint64_t other_rev)
{
	const struct client_config config = {.endpoints = c->nodes[N1].data,
					     .timeout_ns = CLUSTER_WAIT_MS * INT64_C(1000000)};
	const struct rpc_request r = {.type = REQUEST_TREE, .rev = rev, .other_rev = other_rev};
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct run_result compared;
	struct client *client;
	struct error why;

	assert_script_prints(c, "barriers >before", "");
	assert_int_equal(client_open(&config, &client, &why), 0);
	assert_int_equal(client_call(client, &call, &r), 0);
	client_call_done(&call);
	client_close(client);
	script_run(c, &compared, "[ $(barriers) -gt $(cat before) ]");
	const bool passed = compared.status == 0;
	run_result_free(&compared);
	return passed;
}

/* n1 has the revisions up to 3. */
static void a_listing_skips_the_barrier_only_between_two_stored_revisions(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_script_succeeds(c, "ctl1 put f two; ctl1 put f three");
	assert_false(listing_passes_barrier(c, /*revision=*/2, /*other_rev=*/3));
	assert_false(listing_passes_barrier(c, /*revision=*/3, /*other_rev=*/2));
	assert_true(listing_passes_barrier(c, /*revision=*/3, /*other_rev=*/4));
	assert_true(listing_passes_barrier(c, /*revision=*/4, /*other_rev=*/3));
	assert_true(listing_passes_barrier(c, /*revision=*/0, /*other_rev=*/3));
	assert_true(listing_passes_barrier(c, /*revision=*/3, /*other_rev=*/0));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_member_without_a_quorum_serves_only_revisions_that_it_has),
		STORY(a_linearizable_mirror_needs_its_upstream_for_a_stored_revision),
		STORY(a_listing_skips_the_barrier_only_between_two_stored_revisions),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
