/* scene_outage.c: without a majority, a call waits for timeout= only once.
 *
 * That must hold whether or not the kernel repeats a failed LOOKUP. */
#include "tests/kernel/order.h"
#include "tests/kernel/wrap.h"

#include <errno.h>

static bool cut_off;
static struct task *timers[32];
static size_t timers_count;

static void *time_out(void *ctx)
{
	struct store_op *op = ctx;

	task_sleep(DAEMON_TIMEOUT_NS);
	op->result.error = -ETIMEDOUT;
	op->done(op);
	return NULL;
}

WRAP(void, store_await_readable, struct store *s, struct store_op *op)
{
	REQUIRE(timers_count < COUNT(timers), "a few calls need too many barriers");
	if (cut_off)
		timers[timers_count++] = task_start(time_out, op);
	else
		__real_store_await_readable(s, op);
}

static void stat_in_time(const struct caller *c)
{
	int64_t began_ns = now_ns;
	bool must_fail = cut_off && !setup.serial;
	struct fuse_attr attr;

	/* A second caller would also wait in the kernel, behind the LOOKUP of the first. */
	if (c->name != 'a')
		return;
	int error = sys_stat(c, order.file, &attr);
	REQUIRE(error ? error == -ETIMEDOUT && cut_off && !setup.serial : !must_fail,
		"stat gives %s", result_name(error));
	REQUIRE(now_ns - began_ns < DAEMON_TIMEOUT_NS + SECOND, "a call waits twice");
}

void outage_begin(void)
{
	trace("R is cut off");
	cut_off = true;
}

void outage_heal(void)
{
	cut_off = false;
}

void outage_end(void)
{
	outage_heal();
	while (timers_count > 0)
		task_join(timers[--timers_count]);
}

const struct scene scene_outage = {
	.name = "outage",
	.programs = {stat_in_time},
	.changes = {outage_begin, change_rewrite},
	.end = outage_end,
};
