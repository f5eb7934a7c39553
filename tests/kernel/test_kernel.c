/* Plays orders of requests on fs/, under the model of the kernel. README.md has the settings.
 *
 * The model replaces the kernel's FUSE client, so no mount is needed. An "order" is one random
 * interleaving of two callers' requests with another machine's changes. The model and the callers'
 * programs check the results themselves, and orders_play() and daemon_run() return false after a
 * violation. */
#include "tests/kernel/late.h"
#include "tests/kernel/order.h"
#include "tests/kernel/two_changes.h"
#include "tests/lib/cluster.h"

#include <stdio.h>
#include <stdlib.h>

#define SEEDS 100

/* Returns the number in an environment variable, or `usual` if it is unset. */
static uint64_t setting(const char *name, uint64_t usual)
{
	return getenv(name) ? strtoull(getenv(name), NULL, 10) : usual;
}

static void no_order_violates_a_rule(void **state)
{
	uint64_t first = setting("SEED", 1);
	uint64_t count = setting("KERNEL_SEEDS", getenv("SEED") ? 1 : scaled_count(SEEDS));
	struct totals totals = {0};
	unsigned failed = 0;

	(void)state;
	for (uint64_t seed = first; seed < first + count; seed++)
		failed += !orders_play(seed, &totals);
	printf("# total: played %u orders, with %u requests and %u remote changes\n", totals.orders,
	       totals.requests, totals.changes);
	assert_int_equal(failed, 0);
	assert_int_equal(totals.orders, count * ORDERS_PER_SEED);
	assert_true(totals.changes > totals.orders);
}

/* In one order of this seed, two LOOKUPs of a rename(2) each wait half a second for an expiry, so
 * its RENAME arrives more than a second after the target's directory has moved. */
static void a_slow_rename_avoids_a_directory_that_has_moved(void **state)
{
	(void)state;
	assert_true(orders_play(/*seed=*/450, &(struct totals){0}));
}

/* In one order of this seed, a user's file is changed and replaced during a repeated open. */
static void a_repeated_open_reads_the_version_that_it_has_found(void **state)
{
	(void)state;
	assert_true(orders_play(/*seed=*/697, &(struct totals){0}));
}

/* In one order of this seed, the expiry of a file's name overtakes the reply that renews it. */
static void a_late_reply_does_not_renew_an_outdated_name(void **state)
{
	(void)state;
	assert_true(orders_play(/*seed=*/926, &(struct totals){0}));
}

/* In one order of this seed, a file is replaced during a setxattr(2). The kernel repeats the last
 * LOOKUP of its retry, and the directory moves just before that. */
static void a_repeated_lookup_causes_no_second_estale(void **state)
{
	(void)state;
	assert_true(orders_play(/*seed=*/812, &(struct totals){0}));
}

/* The checksum covers a seed's whole trace. It must be equal for two runs of one seed, and differ
 * from the seed before. */
static void a_seed_repeats_its_orders_exactly(void **state)
{
	struct totals first = {0}, second = {0};

	(void)state;
	for (uint64_t seed = 1; seed <= 2; seed++) {
		assert_true(orders_play(seed, &first));
		assert_int_not_equal(first.checksum, second.checksum);
		assert_true(orders_play(seed, &second));
		assert_memory_equal(&first, &second, sizeof(first));
	}
}

/* two_changes_play tries one open(2) with two remote changes at each pair of moments. The four
 * seeds cover two versions of the FUSE protocol, each on a linearizable and a serial mount. */
static void an_open_survives_two_changes(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 4; seed++) {
		const struct setup s = {.seed = seed,
					.protocol =
						seed <= 2 ? PROTOCOL_PRUNE : PROTOCOL_ONE_LOOKUP,
					.serial = seed % 2 == 0,
					.play = two_changes_play};
		unsigned orders = 0;
		assert_true(daemon_run(&s, &orders, sizeof(orders)));
		assert_true(orders > 100);
	}
}

/* The first change makes the kernel repeat a link(2). The second must not cause another ESTALE,
 * which would reach the program. */
static void a_link_survives_two_changes(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 4; seed++) {
		const struct setup s = {.seed = seed,
					.protocol =
						seed <= 2 ? PROTOCOL_PRUNE : PROTOCOL_ONE_LOOKUP,
					.serial = seed % 2 == 0,
					.play = two_changes_play_links};
		unsigned orders = 0;
		assert_true(daemon_run(&s, &orders, sizeof(orders)));
		assert_true(orders > 10);
	}
}

static void assert_plays(void (*play)(void *result))
{
	for (uint64_t seed = 1; seed <= 48; seed++) {
		const struct setup s = {.seed = seed,
					.protocol =
						seed <= 24 ? PROTOCOL_PRUNE : PROTOCOL_ONE_LOOKUP,
					.play = play};
		assert_true(daemon_run(&s, &(char){0}, 1));
	}
}

static void an_overtaken_reply_causes_no_stale_open(void **state)
{
	(void)state;
	assert_plays(late_play_overtaken);
}

static void a_pause_of_the_daemon_causes_no_stale_open(void **state)
{
	(void)state;
	assert_plays(late_play_paused);
}

static void a_lookup_that_has_timed_out_causes_no_stale_open(void **state)
{
	(void)state;
	assert_plays(late_play_timed_out);
}

static void a_move_has_no_effect_on_calls_long_after_it(void **state)
{
	(void)state;
	assert_plays(late_play_long_after);
}

static void a_pause_of_the_daemon_gives_no_rename_two_winners(void **state)
{
	(void)state;
	assert_plays(late_play_paused_rename);
}

static void an_open_directory_has_current_attributes(void **state)
{
	(void)state;
	assert_plays(late_play_notification);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_order_violates_a_rule),
		cmocka_unit_test(a_slow_rename_avoids_a_directory_that_has_moved),
		cmocka_unit_test(a_repeated_open_reads_the_version_that_it_has_found),
		cmocka_unit_test(a_late_reply_does_not_renew_an_outdated_name),
		cmocka_unit_test(a_repeated_lookup_causes_no_second_estale),
		cmocka_unit_test(a_seed_repeats_its_orders_exactly),
		cmocka_unit_test(an_open_survives_two_changes),
		cmocka_unit_test(a_link_survives_two_changes),
		cmocka_unit_test(an_overtaken_reply_causes_no_stale_open),
		cmocka_unit_test(a_pause_of_the_daemon_causes_no_stale_open),
		cmocka_unit_test(a_lookup_that_has_timed_out_causes_no_stale_open),
		cmocka_unit_test(a_move_has_no_effect_on_calls_long_after_it),
		cmocka_unit_test(a_pause_of_the_daemon_gives_no_rename_two_winners),
		cmocka_unit_test(an_open_directory_has_current_attributes),
	};

	if (getenv("SEED"))
		cmocka_set_test_filter("no_order_*");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
