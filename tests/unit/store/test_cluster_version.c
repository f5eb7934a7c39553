/* Tests which frames a node takes from other versions, and which format a new cluster gets. */
#include "store/health/cluster_version.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define UNMARKED MVCC_FORMAT

static const struct peers no_network;

static struct peer_frame join_frame(uint64_t from, uint32_t format)
{
	return (struct peer_frame){
		.kind = PEER_JOIN, .from = from, .upgrades = (uint8_t)(format - MVCC_FORMAT)};
}

static enum sender_version hear_join(struct cluster_version *v, uint32_t format)
{
	const struct peer_frame frame = join_frame(/*from=*/0, format);

	return cluster_version_of_sender(v, &frame);
}

static bool is_too_old_at(struct cluster_version *v, uint64_t member, uint32_t format, int second)
{
	const struct peer_frame hello = join_frame(member, format);

	return cluster_version_is_hello_of_0_8_0(v, &hello, second * INT64_C(1000000000));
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

static void members_that_stay_at_format_9_are_too_old(void **state)
{
	struct cluster_version v = {.peers = &no_network};

	(void)state;
	for (int second = 100; second < 103; second++) {
		assert_false(is_too_old_at(&v, /*member=*/2, MVCC_FORMAT_9, second));
		assert_false(is_too_old_at(&v, /*member=*/3, MVCC_FORMAT_9, second));
	}
	assert_true(is_too_old_at(&v, /*member=*/2, MVCC_FORMAT_9, 103));
}

/* Each starts with format 9, and leaves it after a second. */
static void members_of_0_9_0_that_start_in_turn_are_not_too_old(void **state)
{
	struct cluster_version v = {.peers = &no_network};

	(void)state;
	for (int second = 100; second < 110; second++) {
		assert_false(is_too_old_at(&v, /*member=*/(uint64_t)second, MVCC_FORMAT_9, second));
		assert_false(is_too_old_at(&v, /*member=*/100, MVCC_FORMAT_10, second + 1));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(founders_of_this_version_start_with_format_11),
		cmocka_unit_test(a_founder_of_0_9_0_keeps_the_cluster_at_format_10),
		cmocka_unit_test(a_node_of_0_9_0_cannot_join_a_cluster_of_format_11),
		cmocka_unit_test(members_that_stay_at_format_9_are_too_old),
		cmocka_unit_test(members_of_0_9_0_that_start_in_turn_are_not_too_old),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
