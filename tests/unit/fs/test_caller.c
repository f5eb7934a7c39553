/* Tests what the daemon reads about a calling thread in /proc. */
#include "fs/fuse/caller.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"

#include <unistd.h>

#define KTHREADD 2

static void a_program_has_a_family_and_is_no_kernel_thread(void **state)
{
	const struct caller_family own = caller_family(getpid());

	(void)state;
	assert_int_equal(own.process, getpid());
	assert_int_equal(own.parent, getppid());
	assert_int_equal(own.group, getpgrp());
	assert_true(own.runs && own.has_memory);
	assert_false(caller_is_kernel_thread(getpid()));
	assert_false(caller_is_kernel_thread(1)); /* It can have the group 0, as they have. */
}

/* In a PID namespace, the id belongs to a program or to nobody. */
static void kthreadd_is_a_kernel_thread(void **state)
{
	(void)state;
	assert_int_equal(caller_is_kernel_thread(KTHREADD), file_is("/proc/2/comm", "kthreadd\n"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_program_has_a_family_and_is_no_kernel_thread),
		cmocka_unit_test(kthreadd_is_a_kernel_thread),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
