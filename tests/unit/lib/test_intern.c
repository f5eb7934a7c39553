/* Tests that the strings that path() returns stay valid, whatever a test does afterwards. */
#include "tests/lib/files.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define NAMES 20000
#define THREADS 4

static void a_path_survives_later_calls(void **state)
{
	(void)state;
	const char *kept = path("/mnt/%s", "kept");
	for (int i = 0; i < NAMES; i++)
		path("/proc/%d/comm", i);
	assert_string_equal(kept, "/mnt/kept");
}

static void a_repeated_path_takes_no_more_memory(void **state)
{
	(void)state;
	assert_ptr_equal(path("/mnt/%d", 1), path("/%s/1", "mnt"));
}

static void *make_paths(void *arg)
{
	const char **names = arg;
	for (int i = 0; i < NAMES; i++)
		names[i] = path("/shared/%d", i);
	return NULL;
}

static void paths_survive_the_threads_that_made_them(void **state)
{
	static const char *names[THREADS][NAMES];
	pthread_t threads[THREADS];
	char expected[32];

	(void)state;
	for (int t = 0; t < THREADS; t++)
		assert_int_equal(pthread_create(&threads[t], NULL, make_paths, names[t]), 0);
	for (int t = 0; t < THREADS; t++)
		assert_int_equal(pthread_join(threads[t], NULL), 0);
	for (int i = 0; i < NAMES; i++) {
		snprintf(expected, sizeof(expected), "/shared/%d", i);
		assert_string_equal(names[0][i], expected);
		for (int t = 1; t < THREADS; t++)
			assert_ptr_equal(names[t][i], names[0][i]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_path_survives_later_calls),
		cmocka_unit_test(a_repeated_path_takes_no_more_memory),
		cmocka_unit_test(paths_survive_the_threads_that_made_them),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
