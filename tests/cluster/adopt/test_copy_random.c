/* Runs the random model of copies, tests/system/copies_random.py, on three members and a mirror.
 *
 * SEED=n repeats the random choices of a run, but not its timing. COPY_STEPS=n sets the number of
 * steps in each test.
 *
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - cluster_leader also waits for an election.
 * - scaled_count reduces a count in slow builds. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define POLL_MS 20

/* The script asks for an outage, and for its end, by creating a file. Removing it is the answer.
 * The outage kills n2 and n3, which are the majority. */
static void serve_request(struct cluster *c, const char *kill_file, const char *start_file)
{
	if (access(kill_file, F_OK) == 0) {
		node_kill(c, /*node=*/1);
		node_kill(c, /*node=*/2);
		assert_int_equal(unlink(kill_file), 0);
	} else if (access(start_file, F_OK) == 0) {
		node_start(c, /*node=*/1);
		node_start(c, /*node=*/2);
		cluster_leader(c);
		assert_int_equal(unlink(start_file), 0);
	}
}

/* Runs the script in `mode` for `full_steps` steps, and serves its requests until it exits. */
static void assert_random_model_passes(const char *mode, int full_steps)
{
	const char *seed = getenv("SEED"), *steps = getenv("COPY_STEPS");
	char log[PATH_MAX], kill_file[PATH_MAX], start_file[PATH_MAX];
	int status;

	/* The machines of the script are mount namespaces. */
	netns_require();
	struct cluster *c = mirrors_cluster(/*members=*/3, "timeout=30s");
	mirror_up(c, mirror_key_file(c, /*node=*/0, "model"), /*upstreams=*/"123", DEFAULT_OPTIONS);
	snprintf(log, sizeof(log), "%s/model.log", c->dir);
	snprintf(kill_file, sizeof(kill_file), "%s/kill-majority", c->dir);
	snprintf(start_file, sizeof(start_file), "%s/start-majority", c->dir);
	seed = seed ? seed : formatted("%d", getpid());
	steps = steps ? steps : formatted("%d", scaled_count(full_steps));
	note("%s: SEED=%s", mode, seed);

	const int pid =
		run_spawn((const char *[]){"python3", "-B", "tests/system/copies_random.py",
					   tallyctl_binary(), c->dir, mode, seed, steps, NULL},
			  log);
	assert_true(pid > 0);
	while (!await_child_exit(pid, POLL_MS, &status))
		serve_request(c, kill_file, start_file);
	char *output = file_load(log, &(size_t){0});
	fputs(output, stdout);
	free(output);
	assert_int_equal(status, 0);
}

static void random_pulls_and_publishes_lose_no_edit(void **state)
{
	(void)state;
	const int steps = 800;

	assert_random_model_passes("commands", steps);
}

static void copy_services_converge_after_random_edits(void **state)
{
	(void)state;
	const int steps = 360;

	assert_random_model_passes("services", steps);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(random_pulls_and_publishes_lose_no_edit,
					  cluster_teardown),
		cmocka_unit_test_teardown(copy_services_converge_after_random_edits,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
