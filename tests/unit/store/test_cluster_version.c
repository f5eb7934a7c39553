/* Tests which frames a node takes from other versions, and which format a new cluster gets. */
#include "store/node/monitor/cluster_version.h"
#include "store/node/monitor/report.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define UNMARKED MVCC_FORMAT

static const struct peers no_network;

static enum sender_version hear(struct cluster_version *v, enum peer_kind kind, uint32_t format,
				struct span payload)
{
	const struct peer_frame frame = {
		.kind = kind, .upgrades = (uint8_t)(format - MVCC_FORMAT), .payload = payload};

	return cluster_version_of_sender(v, &frame);
}

static enum sender_version hear_join(struct cluster_version *v, uint32_t format)
{
	return hear(v, PEER_JOIN, format, (struct span){0});
}

static void founders_of_this_version_start_with_format_11(void **state)
{
	struct cluster_version v = {.peers = &no_network};

	(void)state;
	cluster_version_open(&v);
	assert_int_equal(cluster_version_format(&v), 10);
	assert_int_equal(hear_join(&v, MVCC_FORMAT_10), SENDER_COMPATIBLE);
	assert_int_equal(hear_join(&v, UNMARKED), SENDER_UNSUPPORTED);
	cluster_version_found(&v);
	assert_int_equal(cluster_version_format(&v), 11);
}

static void a_founder_of_0_9_0_keeps_the_cluster_at_format_10(void **state)
{
	struct cluster_version v = {.peers = &no_network};

	(void)state;
	cluster_version_open(&v);
	assert_int_equal(hear_join(&v, MVCC_FORMAT_9), SENDER_COMPATIBLE);
	cluster_version_found(&v);
	assert_int_equal(cluster_version_format(&v), 10);
}

static void a_node_of_0_9_0_cannot_join_a_cluster_of_format_11(void **state)
{
	struct cluster_version v = {.peers = &no_network};

	(void)state;
	cluster_version_start(&v, MVCC_FORMAT_11);
	assert_int_equal(hear_join(&v, MVCC_FORMAT_9), SENDER_PREVIOUS);
	assert_int_equal(hear_join(&v, MVCC_FORMAT_10), SENDER_COMPATIBLE);
}

static void only_a_short_report_shows_that_a_member_of_format_9_is_too_old(void **state)
{
	enum { FIELDS_SINCE_0_9_0_BYTES = 12 };
	struct cluster_version v = {.peers = &no_network};
	struct writer w = {0};

	(void)state;
	cluster_version_open(&v);
	member_report_encode(&w, &(struct member_report){0});
	assert_int_equal(hear(&v, PEER_RAFT, MVCC_FORMAT_9, (struct span){0}), SENDER_UNDECIDED);
	assert_int_equal(hear(&v, PEER_REPORT, MVCC_FORMAT_9, span_of_writer(&w)),
			 SENDER_UNDECIDED);
	w.size -= FIELDS_SINCE_0_9_0_BYTES;
	assert_int_equal(hear(&v, PEER_REPORT, MVCC_FORMAT_9, span_of_writer(&w)),
			 SENDER_UNSUPPORTED);
	assert_int_equal(hear(&v, PEER_RAFT, MVCC_FORMAT_8, (struct span){0}), SENDER_UNSUPPORTED);
	writer_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(founders_of_this_version_start_with_format_11),
		cmocka_unit_test(a_founder_of_0_9_0_keeps_the_cluster_at_format_10),
		cmocka_unit_test(a_node_of_0_9_0_cannot_join_a_cluster_of_format_11),
		cmocka_unit_test(only_a_short_report_shows_that_a_member_of_format_9_is_too_old),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
