/* Tests when a thread polls. The test's own clock advances at each yield. */
#include "base/busy_poll.h"
#include "base/clock.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <time.h>
#include <cmocka.h>

#define US INT64_C(1000)

static int64_t now_ns = NS_PER_S, yield_ns;
static int processors;

/* These override the C library's functions. */
int clock_gettime(clockid_t clock, struct timespec *t)
{
	(void)clock;
	*t = (struct timespec){now_ns / NS_PER_S, now_ns % NS_PER_S};
	return 0;
}

int sched_yield(void)
{
	now_ns += yield_ns;
	return 0;
}

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set)
{
	(void)pid;
	CPU_ZERO_S(size, set);
	for (int i = 0; i < processors; i++)
		CPU_SET_S(i, size, set);
	return 0;
}

static int setup(void **state)
{
	(void)state;
	now_ns += 60 * NS_PER_S; /* Any earlier bar is over. */
	yield_ns = US;
	processors = 2;
	busy_poll_set_mode(BUSY_POLL_WHEN_USEFUL);
	return 0;
}

/* Waits for work that arrives after `delay_ns`, and returns for how long the thread has polled. */
static int64_t wait_for(struct busy_poll *b, int64_t delay_ns)
{
	const int64_t begin_ns = now_ns;

	for (bool again = busy_poll_begin(b, BUSY_POLL_NS_MAX); again;)
		again = now_ns < begin_ns + delay_ns && busy_poll_again(b);
	const int64_t polled_ns = now_ns - begin_ns;
	if (polled_ns < delay_ns)
		now_ns = begin_ns + delay_ns;
	busy_poll_end(b);
	return polled_ns;
}

static int64_t wait_repeatedly(struct busy_poll *b, int64_t delay_ns, int count)
{
	int64_t polled_ns = 0;

	while (count-- > 0)
		polled_ns += wait_for(b, delay_ns);
	return polled_ns;
}

static void work_in_quick_succession_is_polled_for(void **state)
{
	struct busy_poll b = {0};

	(void)state;
	assert_int_equal(wait_repeatedly(&b, 50 * US, 100), 100 * 50 * US);
}

static void an_idle_thread_polls_once_and_resumes_in_a_burst(void **state)
{
	struct busy_poll b = {0};

	(void)state;
	assert_int_equal(wait_repeatedly(&b, 50 * NS_PER_MS, 100), BUSY_POLL_NS_MAX);
	wait_repeatedly(&b, 50 * US, 20);
	assert_int_equal(wait_for(&b, 50 * US), 50 * US);
}

static void work_that_comes_just_too_late_is_rarely_polled_for(void **state)
{
	struct busy_poll b = {0};

	(void)state;
	assert_in_range(wait_repeatedly(&b, 250 * US, 1000), 1, 100 * BUSY_POLL_NS_MAX);
}

static void slow_yields_bar_all_threads_for_ever_longer(void **state)
{
	struct busy_poll other = {0};

	(void)state;
	for (int64_t bar_ns = 8 * NS_PER_MS; bar_ns < NS_PER_S; bar_ns *= 4) {
		yield_ns = 3 * NS_PER_MS;
		assert_int_equal(wait_for(&(struct busy_poll){0}, 50 * US), yield_ns);
		yield_ns = US;
		now_ns += bar_ns - 50 * US;
		assert_int_equal(wait_for(&other, 50 * US), 0);
		assert_int_equal(wait_for(&other, 50 * US), 50 * US);
	}
}

static void one_processor_never_polls(void **state)
{
	(void)state;
	processors = 1;
	busy_poll_set_mode(BUSY_POLL_WHEN_USEFUL);
	assert_int_equal(wait_for(&(struct busy_poll){0}, 50 * US), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(work_in_quick_succession_is_polled_for, setup),
		cmocka_unit_test_setup(an_idle_thread_polls_once_and_resumes_in_a_burst, setup),
		cmocka_unit_test_setup(work_that_comes_just_too_late_is_rarely_polled_for, setup),
		cmocka_unit_test_setup(slow_yields_bar_all_threads_for_ever_longer, setup),
		cmocka_unit_test_setup(one_processor_never_polls, setup),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
