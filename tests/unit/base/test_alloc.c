/* Tests how ARRAY_RESERVE grows an array. */
#include "base/alloc.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

/* The capacity starts at 4, and so takes nine steps to 1024. */
static void appending_keeps_the_elements_and_doubles_the_capacity(void **state)
{
	uint64_t *items = NULL;
	uint32_t capacity = 0, growths = 0;

	(void)state;
	for (uint32_t count = 0; count < 1024; count++) {
		const uint32_t before = capacity;
		ARRAY_RESERVE(items, capacity, count + 1);
		assert_true(capacity > count);
		growths += capacity != before;
		items[count] = 7 * count;
	}
	assert_int_equal(capacity, 1024);
	assert_int_equal(growths, 9);
	for (uint32_t i = 0; i < 1024; i++)
		assert_int_equal(items[i], 7 * i);
	free(items);
}

static void one_call_reserves_any_count_and_never_shrinks(void **state)
{
	int *items = NULL;
	size_t capacity = 0;

	(void)state;
	ARRAY_RESERVE(items, capacity, 1000);
	assert_int_equal(capacity, 1024);
	items[999] = 5;
	ARRAY_RESERVE(items, capacity, 1);
	assert_int_equal(capacity, 1024);
	assert_int_equal(items[999], 5);
	free(items);
}

/* Returns the wait status of a process that reserves `count` elements with a capacity of 8 bits. */
static int status_after_reserving(size_t count)
{
	int status;
	pid_t child = fork();

	if (child == 0) {
		char *items = NULL;
		uint8_t capacity = 0;
		signal(SIGABRT, SIG_DFL);
		setrlimit(RLIMIT_CORE, &(struct rlimit){0});
		close(STDERR_FILENO);
		ARRAY_RESERVE(items, capacity, count);
		free(items);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	return status;
}

/* The capacity is a uint8_t here, so it cannot double beyond 128. */
static void a_capacity_that_would_wrap_around_aborts(void **state)
{
	(void)state;
	assert_int_equal(status_after_reserving(128), 0);
	int status = status_after_reserving(129);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(appending_keeps_the_elements_and_doubles_the_capacity),
		cmocka_unit_test(one_call_reserves_any_count_and_never_shrinks),
		cmocka_unit_test(a_capacity_that_would_wrap_around_aborts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
