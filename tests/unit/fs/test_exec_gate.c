/* Tests that the start of a file and a replayed write to it wait for each other. */
#include "fs/inotify/exec_gate.h"
#include "tests/lib/cluster.h"

#define INO 7

static void a_replay_waits_for_a_start_that_is_under_way(void **state)
{
	struct exec_gate g;

	(void)state;
	exec_gate_init(&g);
	const int64_t began_ns = clock_mono_ns();
	exec_gate_pass(&g, INO);
	exec_gate_close(&g, INO);
	assert_true(clock_mono_ns() - began_ns >= EXEC_GATE_START_NS);
	exec_gate_done(&g);
}

/* The replay never ends here, so the wait runs to its bound. */
static void a_start_waits_for_a_replay_of_its_file(void **state)
{
	struct exec_gate g;

	(void)state;
	exec_gate_init(&g);
	exec_gate_close(&g, INO);
	const int64_t began_ns = clock_mono_ns();
	exec_gate_pass(&g, INO);
	assert_true(clock_mono_ns() - began_ns >= EXEC_GATE_WAIT_NS);
	exec_gate_done(&g);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_replay_waits_for_a_start_that_is_under_way),
		cmocka_unit_test(a_start_waits_for_a_replay_of_its_file),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
