/* Tests when the idle timer sends a file whose writer never pauses. The file's first change is at
 * START_NS, and its last one is always just now. */
#include "base/clock.h"
#include "fs/writeback/writeback.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define START_NS (1000 * NS_PER_S)

static bool is_due_after(struct inode *n, int64_t seconds)
{
	const int64_t now_ns = START_NS + seconds * NS_PER_S;
	const bool retries_only = false;

	n->writeback.unsent_ns = START_NS;
	n->writeback.written_ns = now_ns;
	return writeback_is_due(n, /*idle_ns=*/NS_PER_S, now_ns, retries_only);
}

static void busy_overwrites_are_sent_after_30_seconds(void **state)
{
	struct inode dirty = {.writeback.state = WRITEBACK_DIRTY};
	struct inode retried = {.writeback.state = WRITEBACK_RETRY};
	struct inode failed = {.writeback.state = WRITEBACK_FAILED};

	(void)state;
	assert_false(is_due_after(&dirty, 29));
	assert_true(is_due_after(&dirty, 30));
	assert_true(is_due_after(&retried, 30));
	assert_false(is_due_after(&failed, 30));
}

static void a_busy_file_that_was_emptied_is_sent_after_60_seconds(void **state)
{
	struct inode n = {.writeback = {.state = WRITEBACK_DIRTY, .save.emptied_ns = START_NS}};

	(void)state;
	assert_false(is_due_after(&n, 59));
	assert_true(is_due_after(&n, 60));
}

static void a_write_that_may_be_half_done_delays_the_file_only_briefly(void **state)
{
	struct inode n = {.writeback.state = WRITEBACK_DIRTY, .file.mid_write = true};

	(void)state;
	assert_false(is_due_after(&n, 30));
	assert_true(is_due_after(&n, 32));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(busy_overwrites_are_sent_after_30_seconds),
		cmocka_unit_test(a_busy_file_that_was_emptied_is_sent_after_60_seconds),
		cmocka_unit_test(a_write_that_may_be_half_done_delays_the_file_only_briefly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
