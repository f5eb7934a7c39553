/* Tests that a state machine without ext/ stops at a feature's command. If it skipped the command,
 * its store would differ from those of the other members. */
#include "store/apply/apply.h"
#include "tests/lib/cluster.h"
#include "tests/lib/run.h"

#include <stdlib.h>

static void assert_stops_at(struct command c)
{
	char dir[] = "/tmp/tally-core-XXXXXX";
	const struct mvcc_config config = {
		.dir = mkdtemp(dir), .cluster_id = 7, .map_bytes = 1u << 30, .no_sync = true};
	struct apply_outcome outcome;
	struct writer bytes = {0};
	struct run_result removal;
	struct error why;
	struct apply *a;
	struct mvcc *m;

	assert_int_equal(mvcc_open(&config, &m, &why), 0);
	assert_int_equal(apply_open(m, &a), 0);
	c.id = (struct command_id){.origin = 1, .epoch = 1, .sequence = 1, .low_water = 1};
	command_encode(&bytes, &c);
	apply_entry(a, /*index=*/1, /*term=*/1, span_of_writer(&bytes), &outcome);
	assert_int_equal(outcome.type, c.type);
	assert_true(outcome.stopped);
	assert_int_equal(mvcc_applied(m), 0);
	writer_free(&bytes);
	apply_close(a);
	mvcc_close(m);
	run_shell(&removal, "rm -r %s", dir);
	run_result_free(&removal);
}

static void the_core_stops_at_a_command_of_etcd(void **state)
{
	(void)state;
	assert_stops_at((struct command){.type = COMMAND_KV_COMPACT, .compact.revision = 1});
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_core_stops_at_a_command_of_etcd),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
