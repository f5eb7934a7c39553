/* Tests that programs on one machine can't tell a kept mount from a local directory (twin.h), while
 * its daemon is killed, stopped and paused, and while the leader dies. */
#include "tests/cluster/model/load.h"
#include "tests/cluster/model/twin.h"
#include "tests/lib/run.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#define WORKERS 6
#define CALLS_BETWEEN_FAULTS 600
#define WAIT_MS 120000

enum fault { KILL, STOP, PAUSE, KILL_LEADER, FAULTS };

static struct cluster *c;
static pid_t workers[WORKERS];
static struct shared {
	atomic_int calls, next_seed;
	atomic_bool over;
} * shared;

static int number_from(const char *variable, int otherwise)
{
	const char *given = getenv(variable);
	return given && *given ? (int)strtol(given, NULL, 10) : otherwise;
}

/* The loop of a worker process. Each twin_run() makes the same random calls on the first node's
 * mount and in a local directory, and is negative if their results differ. */
static _Noreturn void work(void)
{
	const char *const tops[TWIN_SIDES] = {c->nodes[0].mount, c->dir, c->nodes[1].mount};

	/* The cluster's handlers are for the test's own process. */
	for (int number = 1; number <= SIGTERM; number++)
		signal(number, SIG_DFL);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	while (!shared->over) {
		const int calls = twin_run(tops, (unsigned)shared->next_seed++);
		if (calls < 0) {
			shared->over = true;
			_exit(1);
		}
		shared->calls += calls;
	}
	_exit(0);
}

/* Each fault hits the first node, except KILL_LEADER. The node runs again when this returns. */
static void inject(enum fault fault)
{
	const int node = fault == KILL_LEADER ? cluster_leader(c) : 0;
	struct run_result r;

	if (fault == PAUSE) {
		/* A reader makes the cluster publish what the silent daemon holds. */
		node_pause(c, node);
		run_shell(&r, "cd %s && ls -lR $(seq -f seed%%.0f %d %d)", c->nodes[1].mount,
			  shared->next_seed - 4 * WORKERS, shared->next_seed);
		run_result_free(&r);
		node_resume(c, node);
		return;
	}
	if (fault == STOP)
		assert_int_equal(node_terminate(c, node), 0);
	else
		node_kill(c, node);
	node_start(c, node);
}

static bool has_reached(void *calls)
{
	return shared->over || shared->calls >= *(int *)calls;
}

/* Six workers compare the two sides, and the next kind of fault comes after every 600 calls. */
static void one_machine_sees_what_a_local_directory_shows(void **state)
{
	const int wanted = number_from("MODEL_TWIN_CALLS", scaled_count(16000));
	int faults = 0, failed = 0, status;

	*state = c = cluster_up(3, LOAD_KEPT_OPTIONS ",election=500ms");
	shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
		      0);
	assert_true(shared != MAP_FAILED);
	shared->next_seed = number_from("SEED", 1);
	for (int i = 0; i < WORKERS; i++) {
		workers[i] = fork();
		assert_true(workers[i] >= 0);
		if (workers[i] == 0)
			work();
	}
	while (!shared->over && shared->calls < wanted) {
		if (!wait_until(has_reached, &(int){shared->calls + CALLS_BETWEEN_FAULTS}, WAIT_MS))
			cluster_fail("the programs hang, although all daemons run");
		inject((enum fault)(faults++ % FAULTS));
	}
	shared->over = true;
	for (int i = 0; i < WORKERS; i++) {
		if (!await_child_exit(workers[i], WAIT_MS, &status))
			cluster_fail("a program hangs");
		workers[i] = 0;
		failed += status != 0;
	}
	note("%d calls, %d faults", shared->calls, faults);
	if (failed)
		cluster_fail("%d programs have found a difference, or have died", failed);
}

static int teardown(void **state)
{
	int status;

	for (int i = 0; i < WORKERS; i++)
		if (workers[i] > 0)
			kill(workers[i], SIGKILL);
	const int result = cluster_teardown(state);
	for (int i = 0; i < WORKERS; i++)
		if (workers[i] > 0)
			await_child_exit(workers[i], CLUSTER_END_MS, &status);
	return result;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(one_machine_sees_what_a_local_directory_shows, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
