/* Tests that an event is one line of the daemon's log, whatever characters its names contain, and
 * that a crash can be logged. */
#include "base/log.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static volatile unsigned allocations;

/* The sanitizers bring their own malloc(3). */
#if defined(__GLIBC__) && !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
#define COUNTS_ALLOCATIONS true
void *__libc_malloc(size_t size);

void *malloc(size_t size)
{
	allocations++;
	return __libc_malloc(size);
}
#else
#define COUNTS_ALLOCATIONS false
#endif

/* Returns the line that names `key`, from the word "key" on. */
static const char *logged(const char *key)
{
	static char line[1024];
	int ends[2], saved = dup(STDERR_FILENO);

	assert_int_equal(pipe(ends), 0);
	dup2(ends[1], STDERR_FILENO);
	allocations = 0;
	log_warn("key %s", key);
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(ends[1]);
	const ssize_t size = read(ends[0], line, sizeof(line) - 1);
	close(ends[0]);
	assert_true(size > 0);
	line[size] = '\0';
	assert_non_null(strstr(line, "key "));
	return strstr(line, "key ");
}

/* Control characters, including the UTF-8 one \302\233, and invalid UTF-8 become "?". The valid
 * letter at the start stays. */
static void a_name_cannot_forge_a_line_or_control_the_terminal(void **state)
{
	(void)state;
	assert_string_equal(logged("\303\251\n<3>\r\033[m\302\233m\233m\342\202"),
			    "key \303\251?<3>??[m??m?m??\n");
}

/* A thread that crashes inside the allocator still holds its lock while the crash is logged. */
static void logging_a_line_allocates_no_memory(void **state)
{
	(void)state;
	if (!COUNTS_ALLOCATIONS)
		skip();
	logged("a");
	assert_int_equal(allocations, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(logging_a_line_allocates_no_memory),
		cmocka_unit_test(a_name_cannot_forge_a_line_or_control_the_terminal),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
