/* Tests the default retention on a real store, with a simulated clock. */
#include "tests/unit/fixtures/apply_store.h"

#include "base/clock.h"
#include "store/node/server/compactor.h"

#include <poll.h>

#define DAY (86400 * SECOND)
#define MIB (UINT64_C(1) << 20)

struct leader {
	struct world world;
	struct store_config config;
	struct compactor compactor;
	struct compactor_input in;
};

/* Applies a compaction, and waits until it has freed its space. */
static void submit(void *ctx, const struct command *c, struct store_op *op)
{
	struct leader *l = ctx;
	const int64_t end_ns = clock_mono_ns() + 60 * SECOND;
	struct mvcc_stats stats = {0};
	struct command stamped = *c;

	stamped.format = MVCC_FORMAT_6;
	assert_int_equal(run(&l->world, stamped), 0);
	while (stats.compacted < c->compact.revision) {
		assert_true(clock_mono_ns() < end_ns);
		mvcc_compact_soon(l->world.m);
		poll(NULL, 0, 1);
		mvcc_stats(l->world.m, &stats);
	}
	op->done(op);
}

static void leader_start(struct leader *l, bool extra)
{
	*l = (struct leader){.config = {.retain_ns = 7 * DAY, .retain_extra = extra},
			     .in = {.now_ns = SECOND, .agreed_ns = 20000 * DAY}};
	world_make(&l->world);
	l->compactor = (struct compactor){.config = &l->config,
					  .mvcc = l->world.m,
					  .apply = l->world.a,
					  .submitter = {l, submit}};
}

/* Runs the compactor until it has nothing more to do. */
static void settle(struct leader *l)
{
	for (uint64_t index = 0; index != l->world.index;) {
		index = l->world.index;
		assert_int_equal(mvcc_flush(l->world.m), 0);
		mvcc_stats(l->world.m, &l->in.stats);
		compactor_step(&l->compactor, &l->in);
	}
}

/* Puts random values into one key at even intervals. */
static void pass_days(struct leader *l, int days, int puts_per_day, size_t bytes)
{
	static uint64_t value[8192], seed = 1;

	for (int i = 1; i <= days * puts_per_day; i++) {
		l->in.now_ns += DAY / puts_per_day;
		l->in.agreed_ns += DAY / puts_per_day;
		for (size_t k = 0; k < bytes / sizeof(seed); k++)
			value[k] = seed = seed * 6364136223846793005u + 1;
		assert_int_equal(RUN(&l->world, .type = COMMAND_PUT, .key = text("f"),
				     .value = {value, bytes}, .time_ns = l->in.agreed_ns),
				 0);
		if (i % puts_per_day == 0 || i % 3600 == 0)
			settle(l);
	}
}

static int days_of_history(struct leader *l)
{
	const uint64_t oldest = mvcc_compact_revision(l->world.m);
	struct mvcc_commit commit;

	assert_int_equal(mvcc_commit_of(l->world.m, oldest < 2 ? 2 : oldest, &commit), 0);
	return (int)((l->in.agreed_ns - commit.time_ns) / DAY);
}

static void quiet_store_keeps_a_year_of_history(void **state)
{
	struct leader l;
	(void)state;
	leader_start(&l, true);
	pass_days(&l, 375, 3, 3200);
	assert_int_equal(days_of_history(&l), 365);
	world_end(&l.world);
}

/* With FULL_SCALE=1, this is a tiny put every second for three weeks, which takes minutes. */
static void busy_store_takes_at_most_128_mib_more_than_with_a_week_of_history(void **state)
{
	const bool full = getenv("FULL_SCALE");
	struct leader week, year;
	(void)state;
	leader_start(&week, false);
	leader_start(&year, true);
	pass_days(&week, full ? 21 : 9, full ? 86400 : 40, full ? 8 : 65536);
	pass_days(&year, full ? 21 : 60, full ? 86400 : 40, full ? 8 : 65536);
	print_message("%d MiB for a week, %d MiB for %d days\n",
		      (int)(week.in.stats.db_bytes / MIB), (int)(year.in.stats.db_bytes / MIB),
		      days_of_history(&year));
	assert_int_equal(days_of_history(&week), 7);
	assert_in_range(days_of_history(&year), full ? 7 : 35, 50);
	assert_in_range(year.in.stats.db_bytes, 0, week.in.stats.db_bytes + 128 * MIB);
	world_end(&week.world);
	world_end(&year.world);
}

static void history_beyond_a_week_shrinks_before_the_quota_is_near(void **state)
{
	struct leader l;
	(void)state;
	leader_start(&l, true);
	l.in.limit = 3 * MIB;
	pass_days(&l, 40, 1, 65536);
	assert_in_range(l.in.stats.used_bytes, MIB, 2 * MIB);
	world_end(&l.world);
}

static void exceeded_quota_spares_the_last_week_if_older_history_frees_enough(void **state)
{
	struct leader l;
	(void)state;
	leader_start(&l, true);
	pass_days(&l, 20, 1, 65536);
	pass_days(&l, 7, 50, 8);
	l.in.limit = MIB;
	settle(&l);
	assert_int_equal(days_of_history(&l), 7);
	world_end(&l.world);
}

static void one_short_disk_reduces_the_history_to_a_week(void **state)
{
	struct disk_table disks = {0};
	struct leader l;
	(void)state;
	disk_table_record(&disks, 1, (struct free_space){.left = 300 * MIB, .size = 9000 * MIB},
			  SECOND);
	assert_false(disk_table_any_is_short(&disks, SECOND));
	disk_table_record(&disks, 2, (struct free_space){.left = 200 * MIB, .size = 9000 * MIB},
			  SECOND);
	leader_start(&l, true);
	pass_days(&l, 20, 1, 8);
	l.in.disk_is_short = disk_table_any_is_short(&disks, SECOND);
	settle(&l);
	assert_int_equal(days_of_history(&l), 7);
	world_end(&l.world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(quiet_store_keeps_a_year_of_history),
		cmocka_unit_test(busy_store_takes_at_most_128_mib_more_than_with_a_week_of_history),
		cmocka_unit_test(history_beyond_a_week_shrinks_before_the_quota_is_near),
		cmocka_unit_test(exceeded_quota_spares_the_last_week_if_older_history_frees_enough),
		cmocka_unit_test(one_short_disk_reduces_the_history_to_a_week),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
