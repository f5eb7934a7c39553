/* Tests which requests continue a thread's burst. The tests choose each time of arrival, so the
 * speed of the machine does not matter.
 *
 * With consistency=leased, a thread is in a burst once it has made BURST_READS reads, each within
 * BURST_GAP_NS of the one before. thread_bursts_read() counts a read, and returns when its burst
 * began, or 0. */
#include "base/burst.h"
#include "base/clock.h"
#include "fs/fuse/thread_bursts.h"
#include "store/replica/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <time.h>
#include <cmocka.h>

static struct store store = {.config.leased = true};
static struct fs fs = {.store = &store};

/* The thread reads in a burst, waits long for `slow`, and reads again at once. Returns true if that
 * is still the same burst. */
static bool burst_outlasts(struct request *slow)
{
	struct request rq = {.fs = &fs, .req = (fuse_req_t)&fs, .pid = slow->pid};
	int64_t began_ns = 0;

	for (unsigned i = 0; i < BURST_READS; i++)
		began_ns = thread_bursts_read(&rq);
	assert_true(began_ns > 0);
	nanosleep(&(struct timespec){.tv_nsec = 2 * BURST_GAP_NS}, NULL);
	rq.arrived_ns = clock_mono_ns();
	slow->fs = rq.fs;
	slow->req = rq.req;
	thread_bursts_reply(slow);
	return thread_bursts_read(&rq) == began_ns;
}

/* A slow request does not end a burst, unless it waits for a lock or for @watch. no_signal_grace
 * marks such a request. */
static void a_wait_for_a_change_or_a_lock_ends_a_burst(void **state)
{
	(void)state;
	assert_true(burst_outlasts(&(struct request){.pid = 1}));
	assert_false(burst_outlasts(&(struct request){.pid = 1, .wait.no_signal_grace = true}));
}

/* Pid 0 stands both for callers in another PID namespace and for the kernel itself. A request that
 * has finished a wait for the store counts as a caller's. */
static void kernel_requests_do_not_prolong_the_read_burst_of_pid_0(void **state)
{
	(void)state;
	assert_true(burst_outlasts(&(struct request){.pid = 0, .wait.finished = 1}));
	assert_false(burst_outlasts(&(struct request){.pid = 0}));
}

/* Each thread must make BURST_READS reads of its own before it is in a burst. */
static void a_new_thread_inherits_no_burst_from_a_full_table(void **state)
{
	(void)state;
	for (pid_t thread = 2; thread < 5000; thread++) {
		struct request rq = {.fs = &fs, .req = (fuse_req_t)&fs, .pid = thread};
		for (unsigned i = 1; i <= BURST_READS; i++)
			assert_int_equal(thread_bursts_read(&rq) != 0, i == BURST_READS);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_wait_for_a_change_or_a_lock_ends_a_burst),
		cmocka_unit_test(kernel_requests_do_not_prolong_the_read_burst_of_pid_0),
		cmocka_unit_test(a_new_thread_inherits_no_burst_from_a_full_table),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
