/* Tests what tests/scripts/run.sh keeps of a test program. This program is also the one that the
 * script runs: with RUNNER_FATE, it starts a node and then passes, fails, crashes or is killed. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MESSAGE_BYTES 20000

static const char *long_message(void)
{
	return path("begin%*send", MESSAGE_BYTES, "");
}

static void child_passes_fails_or_dies_as_runner_fate_says(void **state)
{
	(void)state;
	const char *fate = getenv("RUNNER_FATE");
	if (strcmp(fate, "skip") == 0)
		skip();
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_int_equal(file_append(c->nodes[0].log, "a line of the node\n"), 0);
	if (strcmp(fate, "message") == 0)
		cluster_fail("%s", long_message());
	if (strcmp(fate, "killed") == 0)
		raise(SIGKILL);
	if (strcmp(fate, "timeout") == 0)
		raise(SIGTERM);
	assert_string_equal(fate, "pass");
}

/* Runs this program under run.sh, with an empty TMPDIR. Returns that directory. */
static const char *run_with_fate(const char *fate, struct run_result *r)
{
	skip_unless_mounts_work();
	const char *tmp = cluster_new(0, DEFAULT_OPTIONS)->dir;
	char self[PATH_MAX];
	assert_non_null(realpath("/proc/self/exe", self));
	run_command(r,
		    (const char *[]){"env", formatted("TMPDIR=%s", tmp),
				     formatted("RUNNER_FATE=%s", fate), "JOBS=1",
				     "tests/scripts/run.sh", self, NULL},
		    NULL, 0, 4 * CLUSTER_WAIT_MS);
	return tmp;
}

/* Returns the output of a shell script that must succeed. */
static const char *output_of(const char *script)
{
	struct run_result r;
	run_shell(&r, "set -e; %s", script);
	if (r.status != 0)
		cluster_fail("%s: %s%s", script, r.out, r.err);
	const char *out = formatted("%s", r.out);
	run_result_free(&r);
	return out;
}

static void runner_leaves_no_files_after_a_passing_program(void **state)
{
	(void)state;
	struct run_result r;
	const char *tmp = run_with_fate("pass", &r);
	if (r.status != 0)
		cluster_fail("%s%s", r.out, r.err);
	assert_string_equal(output_of(formatted("ls -A %s", tmp)), "");
	run_result_free(&r);
}

/* Each version of cmocka reports a skipped test in its own way. */
static void a_skipped_test_does_not_count_as_passed(void **state)
{
	(void)state;
	struct run_result r;
	run_with_fate("skip", &r);
	if (!strstr(r.out, "\n0 passed, 0 failed, 1 skipped\n"))
		cluster_fail("%s%s", r.out, r.err);
	run_result_free(&r);
}

/* Runs this program under run.sh as root in an ordinary container, which can't mount. */
static void assert_run_without_mounts(const char *must_mount, int status, const char *words)
{
	struct run_result r;
	skip_unless_mounts_work();
	run_shell(
		&r,
		"RUNNER_FATE=pass MUST_MOUNT=%s setpriv --inh-caps -all --bounding-set -sys_admin "
		"tests/scripts/run.sh %s",
		must_mount, build_file("tests/cluster/daemon/test_runner"));
	if (r.status != status || !strstr(r.out, words))
		cluster_fail("status %d: %s%s", r.status, r.out, r.err);
	run_result_free(&r);
}

static void runner_skips_tests_that_cannot_mount_unless_must_mount_is_set(void **state)
{
	(void)state;
	assert_run_without_mounts("", /*status=*/0,
				  "\nskipped for lack of a mount: 1, since root can't mount");
	assert_run_without_mounts("1", /*status=*/1,
				  "FAIL the tests must mount, but root can't mount");
}

/* For each way to fail, the report must name a directory with two files: the output, and the node's
 * log. A long message must not be truncated. */
static void runner_keeps_and_names_the_logs_of_a_failing_program(void **state)
{
	static const char *const fates[] = {"message", "assertion", "timeout", "killed"};

	for (size_t i = 0; i < sizeof(fates) / sizeof(*fates); i++) {
		struct run_result r;
		const char *tmp = run_with_fate(fates[i], &r);
		assert_int_equal(r.status, 1);
		const char *kept = output_of(formatted("printf %%s %s/*", tmp));
		if (!strstr(r.out,
			    formatted("output and logs of cluster/daemon/test_runner: %s\n", kept)))
			cluster_fail("the report does not name %s:\n%s%s", kept, r.out, r.err);
		assert_string_equal(
			output_of(formatted("cd %s; ls | wc -l; grep -c 'a line of the node' "
					    "$(sed -n 's/^# logs: //p' output)",
					    kept)),
			"2\n1\n");
		if (strcmp(fates[i], "message") == 0) {
			assert_non_null(strstr(r.out, long_message()));
			assert_non_null(strstr(output_of(formatted("cat %s/output", kept)),
					       long_message()));
		}
		run_result_free(&r);
		assert_int_equal(cluster_teardown(state), 0);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest inner[] = {STORY(child_passes_fails_or_dies_as_runner_fate_says)};
	const struct CMUnitTest tests[] = {
		STORY(runner_leaves_no_files_after_a_passing_program),
		STORY(a_skipped_test_does_not_count_as_passed),
		STORY(runner_skips_tests_that_cannot_mount_unless_must_mount_is_set),
		STORY(runner_keeps_and_names_the_logs_of_a_failing_program),
	};
	if (getenv("RUNNER_FATE"))
		return cmocka_run_group_tests(inner, NULL, NULL);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
