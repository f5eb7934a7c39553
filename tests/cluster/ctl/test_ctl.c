/* Tests tallyctl as a user or a script sees it: its output and its exit status. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Runs tallyctl against the first node's DATA and checks the exit status. Unless `out_wanted` is
 * NULL, stdout must match it exactly. A nonzero status must come with one line on stderr. */
#define expect(c, status_wanted, out_wanted, ...)                                                  \
	do {                                                                                       \
		struct run_result r_;                                                              \
		tallyctl(c, 0, &r_, __VA_ARGS__, NULL);                                            \
		check_result(&r_, __LINE__, status_wanted, out_wanted);                            \
	} while (0)

static void check_result(struct run_result *r, int line, int status, const char *out)
{
	const char *end = strchr(r->err, '\n');
	bool one_line = end && end[1] == '\0';
	if (r->status != status || (out && strcmp(r->out, out) != 0) ||
	    (status == 0 ? r->err_size != 0 : !one_line))
		cluster_fail("line %d: status %d, said: %s, and on stderr: %s", line, r->status,
			     r->out, r->err);
	run_done(r);
}

static void keys_and_files_are_the_same_thing(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, NULL);
	const char *m = c->nodes[0].mount;
	expect(c, 0, NULL, "put", "config/app", "one");
	assert_true(file_is(path("%s/config/app", m), "one"));
	assert_int_equal(file_write(path("%s/config/app", m), "two\n"), 0);
	expect(c, 0, "two\n", "get", "config/app");
	expect(c, 0, "one", "get", "config/app", "--rev",
	       path("%d", (int)node_number(c, 0, "revision") - 1));
	expect(c, 0, NULL, "del", "config/app");
	assert_int_equal(try_open(path("%s/config/app", m), O_RDONLY), -ENOENT);
	assert_int_equal(rmdir(path("%s/config", m)), 0);
}

static void prefixes_limits_and_counts(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, NULL);
	expect(c, 0, NULL, "put", "d/a", "1");
	expect(c, 0, NULL, "put", "d/b", "2");
	expect(c, 0, NULL, "put", "d/sub/c", "3");
	expect(c, 0, NULL, "put", "dx", "4");
	expect(c, 0, "d/a\n1\nd/b\n2\nd/sub/c\n3\n", "get", "d/", "--prefix");
	expect(c, 0, "d/a\nd/b\n", "get", "d/", "--prefix", "--keys-only", "--limit", "2");
	expect(c, 0, "4\n", "get", "d", "--prefix", "--count-only");
	expect(c, 0, "2", "get", "d/b", "--consistency", "serial");
	expect(c, 0, "2", "get", "d/b", "--consistency", "linearizable");
	expect(c, 1, "", "del", "d");
	expect(c, 2, "", "del", "d", "--prefix");
	expect(c, 0, NULL, "del", "d/", "--recursive");
	expect(c, 0, "dx\n", "get", "d", "--prefix", "--keys-only");
	expect(c, 1, "", "del", "d", "--recursive");
}

static void expect_on_terminal(struct cluster *c, const char *environment, const char *arguments,
			       const char *text)
{
	struct terminal t;
	const char *const argv[] = {"sh", "-c",
				    path("%s %s --endpoints %s %s", environment, tallyctl_binary(),
					 c->nodes[0].data, arguments),
				    NULL};
	assert_int_equal(terminal_start(&t, ".", c->dir, argv), 0);
	if (!terminal_shows(&t, text, CLUSTER_WAIT_MS))
		cluster_fail("%s shows: %s", arguments, t.text ? t.text : "");
	assert_int_equal(terminal_end(&t, CLUSTER_WAIT_MS), 0);
}

static void a_terminal_gets_headings_colours_and_no_control_characters(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, NULL);
	expect(c, 0, NULL, "put", "k", "22");
	int first = (int)node_number(c, 0, "revision");
	expect(c, 0, NULL, "del", "k");
	expect_on_terminal(c, "NO_COLOR=1", "log --all k", "REV  TIME                  NODE  USER");
	expect_on_terminal(c, "NO_COLOR=1", "log --all k", path("\r\n%3d  2", first));
	expect_on_terminal(c, "TERM=dumb", "log --all k", "  delete  k\r\n");
	expect_on_terminal(c, "NO_COLOR=", "log --all k", "  \033[31mdelete\033[0m  k\r\n");
	expect_on_terminal(c, "NO_COLOR=1", "member list", "ID                NAME  ADDRESS");
	expect(c, 0, NULL, "put", "a\033[2J", "x");
	expect_on_terminal(c, "", "get a --prefix --keys-only", "a\\033[2J\r\n");
	expect(c, 0, "a\033[2J\n", "get", "a", "--prefix", "--keys-only");
}

static void only_a_terminal_gets_progress_bars(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, NULL);
	expect(c, 0, NULL, "put", "k", "v");
	expect_on_terminal(c, "", path("snapshot save %s/snap", c->dir),
			   "\rsaving [#####################################] 100%  0:00 left ");
	expect_on_terminal(c, "stty cols 51;",
			   path("snapshot restore %s/snap %s/a", c->dir, c->dir),
			   "\rrestoring [#####] 100%  0:00 left ");
	expect(c, 0, NULL, "snapshot", "save", path("%s/snap2", c->dir));
	expect(c, 0, NULL, "snapshot", "restore", path("%s/snap2", c->dir), path("%s/b", c->dir));
}

static void each_kind_of_failure_has_its_exit_status(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, NULL);
	struct run_result r;
	expect(c, 0, NULL, "put", "dir/f", "x");
	expect(c, 1, "", "get", "nosuch");
	expect(c, 1, "", "get", "dir/f", "--rev", "1000000");
	expect(c, 1, "", "put", "dir", "x");
	expect(c, 1, "", "put", "dir/f/below", "x");
	expect(c, 1, "", "put", "a//b", "x");
	expect(c, 1, "", "put", "/a", "x");
	expect(c, 1, "", "put", "../a", "x");
	expect(c, 1, "", "put", "k@12", "x");
	expect(c, 2, "", "frobnicate");
	expect(c, 2, "", "get");
	expect(c, 2, "", "get", "k", "--rev", "soon");
	expect(c, 2, "", "get", "k", "--nonsense");
	expect(c, 2, "", "--balance", "dice", "get", "k");
	const char *const nobody[] = {tallyctl_binary(),
				      "--endpoints",
				      path("127.0.0.1:%d", free_port()),
				      "--timeout",
				      "300ms",
				      "get",
				      "k",
				      NULL};
	run_command(&r, nobody, NULL, 0, CLUSTER_WAIT_MS);
	assert_true(r.seconds < 2);
	check_result(&r, __LINE__, 3, "");
}

static void large_values_pass_in_both_directions(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=30s");
	struct run_result r;
	size_t size = 5000000;
	char *value = malloc(size);
	assert_non_null(value);
	srandom(5);
	for (size_t i = 0; i < size; i++)
		value[i] = (char)random();
	const char *const put[] = {tallyctl_binary(),
				   "--endpoints",
				   c->nodes[0].data,
				   "--timeout",
				   "30s",
				   "put",
				   "big",
				   "-",
				   NULL};
	run_command(&r, put, value, size, CLUSTER_WAIT_MS);
	check_result(&r, __LINE__, 0, NULL);
	for (int i = 0; i < 3; i++) {
		tallyctl(c, i, &r, "get", "big", NULL);
		assert_int_equal(r.status, 0);
		assert_int_equal(r.out_size, size);
		assert_memory_equal(r.out, value, size);
		run_done(&r);
	}
	size_t got;
	char *file = file_load(path("%s/big", c->nodes[1].mount), &got);
	assert_non_null(file);
	assert_int_equal(got, size);
	assert_memory_equal(file, value, size);
	free(file);
	free(value);
}

static bool misses_its_leader(void *ctx)
{
	char health[400];
	return node_field(ctx, 0, "health", health, sizeof(health)) &&
	       strncmp(health, "no leader", 9) == 0;
}

static void status_and_health_answer_without_a_quorum(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(3, "timeout=1s");
	struct run_result r;
	c->nodes[0].client_port = free_port();
	const char *secret = cluster_secret(c);
	cluster_start(c);
	expect(c, 0, NULL, "put", "k", "v");
	expect(c, 0, NULL, "status", "--health");
	expect(c, 2, "", "status", "--health", "--watch");
	const char *endpoint = path("127.0.0.1:%d", c->nodes[0].client_port);
	const char *const tcp[] = {
		tallyctl_binary(), "--endpoints", endpoint, "--secret", secret, "get", "k", NULL};
	run_command(&r, tcp, NULL, 0, CLUSTER_WAIT_MS);
	check_result(&r, __LINE__, 0, "v");
	cluster_settle(c);
	node_kill(c, 1);
	node_kill(c, 2);
	tallyctl(c, 0, &r, "status", "--raw", NULL);
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.out, "name: n1\n"));
	assert_true(r.seconds < 1);
	run_done(&r);
	expect(c, 0, "v", "get", "k", "--consistency", "serial");
	expect(c, 3, "", "get", "k");
	expect(c, 3, "", "put", "k", "w");
	/* The health check reports the reason, and does not wait for a quorum. */
	if (!wait_until(misses_its_leader, c, CLUSTER_WAIT_MS))
		cluster_fail("n1 does not miss its leader");
	tallyctl(c, 0, &r, "status", "--health", NULL);
	assert_int_equal(r.status, 1);
	assert_non_null(strstr(
		r.out, " unhealthy: no leader: a majority of the 3 members does not answer\n"));
	assert_true(r.seconds < 1);
	run_done(&r);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_leave)
	const struct CMUnitTest tests[] = {
		STORY(keys_and_files_are_the_same_thing),
		STORY(prefixes_limits_and_counts),
		STORY(only_a_terminal_gets_progress_bars),
		STORY(each_kind_of_failure_has_its_exit_status),
		/* Each of these tests starts its own cluster. */
		STORY(a_terminal_gets_headings_colours_and_no_control_characters),
		STORY(large_values_pass_in_both_directions),
		STORY(status_and_health_answer_without_a_quorum),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
