/* Tests tallyctl as a user or a script sees it: its output and its exit status.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. */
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

enum { N1, N2, N3 }; /* Node indexes. */

enum { OK, FAILED, BAD_USAGE, UNAVAILABLE }; /* The exit statuses of tallyctl. */
#define ANY_OUTPUT NULL

/* Runs tallyctl against the first node's DATA and checks the exit status. Unless `out_wanted` is
 * NULL, stdout must match it exactly. A nonzero status must come with one line on stderr. */
#define assert_ctl(c, status_wanted, out_wanted, ...)                                              \
	do {                                                                                       \
		struct run_result r_;                                                              \
		tallyctl(c, N1, &r_, __VA_ARGS__, NULL);                                           \
		assert_result(&r_, __LINE__, status_wanted, out_wanted);                           \
	} while (0)

static void assert_result(struct run_result *r, int line, int status, const char *out)
{
	const char *end = strchr(r->err, '\n');
	bool one_line = end && end[1] == '\0';
	if (r->status != status || (out && strcmp(r->out, out) != 0) ||
	    (status == 0 ? r->err_size != 0 : !one_line))
		cluster_fail("line %d: status %d, said: %s, and on stderr: %s", line, r->status,
			     r->out, r->err);
	run_result_free(r);
}

static void put_get_and_del_act_on_the_files_of_the_mount(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	const char *m = c->nodes[N1].mount;
	assert_ctl(c, OK, ANY_OUTPUT, "put", "config/app", "one");
	assert_true(file_is(path("%s/config/app", m), "one"));
	assert_int_equal(file_write(path("%s/config/app", m), "two\n"), 0);
	assert_ctl(c, OK, "two\n", "get", "config/app");
	assert_ctl(c, OK, "one", "get", "config/app", "--rev",
		   formatted("%d", (int)node_status_number(c, N1, "revision") - 1));
	assert_ctl(c, OK, ANY_OUTPUT, "del", "config/app");
	assert_int_equal(try_open(path("%s/config/app", m), O_RDONLY), -ENOENT);
	assert_int_equal(rmdir(path("%s/config", m)), 0);
}

static void get_selects_by_prefix_and_del_needs_recursive_for_a_directory(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	assert_ctl(c, OK, ANY_OUTPUT, "put", "d/a", "1");
	assert_ctl(c, OK, ANY_OUTPUT, "put", "d/b", "2");
	assert_ctl(c, OK, ANY_OUTPUT, "put", "d/sub/c", "3");
	assert_ctl(c, OK, ANY_OUTPUT, "put", "dx", "4");
	assert_ctl(c, OK, "d/a\n1\nd/b\n2\nd/sub/c\n3\n", "get", "d/", "--prefix");
	assert_ctl(c, OK, "d/a\nd/b\n", "get", "d/", "--prefix", "--keys-only", "--limit", "2");
	assert_ctl(c, OK, "4\n", "get", "d", "--prefix", "--count-only");
	assert_ctl(c, OK, "2", "get", "d/b", "--consistency", "serial");
	assert_ctl(c, OK, "2", "get", "d/b", "--consistency", "linearizable");
	assert_ctl(c, FAILED, "", "del", "d");
	assert_ctl(c, BAD_USAGE, "", "del", "d", "--prefix");
	assert_ctl(c, OK, ANY_OUTPUT, "del", "d/", "--recursive");
	assert_ctl(c, OK, "dx\n", "get", "d", "--prefix", "--keys-only");
	assert_ctl(c, FAILED, "", "del", "d", "--recursive");
}

/* Runs tallyctl on a pseudo-terminal, which must show `text`. `environment` goes before the
 * command. */
static void assert_terminal_shows(struct cluster *c, const char *environment, const char *arguments,
				  const char *text)
{
	struct terminal t;
	const char *const argv[] = {"sh", "-c",
				    formatted("%s %s --endpoints %s %s", environment,
					      tallyctl_binary(), c->nodes[N1].data, arguments),
				    NULL};
	assert_int_equal(terminal_start(&t, ".", c->dir, argv), 0);
	if (!terminal_shows(&t, text, CLUSTER_WAIT_MS))
		cluster_fail("%s shows: %s", arguments, t.text ? t.text : "");
	assert_int_equal(terminal_end(&t, CLUSTER_WAIT_MS), 0);
}

/* NO_COLOR=1 and TERM=dumb turn colours off, but an empty NO_COLOR does not. A name with an escape
 * sequence is escaped on a terminal, and exact in a pipe. */
static void a_terminal_gets_headings_colours_and_no_control_characters(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_ctl(c, OK, ANY_OUTPUT, "put", "k", "22");
	int first = (int)node_status_number(c, N1, "revision");
	assert_ctl(c, OK, ANY_OUTPUT, "del", "k");
	assert_terminal_shows(c, "NO_COLOR=1", "log --all k",
			      "REV  TIME                  NODE  USER");
	assert_terminal_shows(c, "NO_COLOR=1", "log --all k", formatted("\r\n%3d  2", first));
	assert_terminal_shows(c, "TERM=dumb", "log --all k", "  delete  k\r\n");
	assert_terminal_shows(c, "NO_COLOR=", "log --all k", "  \033[31mdelete\033[0m  k\r\n");
	assert_terminal_shows(c, "NO_COLOR=1", "member list", "ID                NAME  ADDRESS");
	assert_ctl(c, OK, ANY_OUTPUT, "put", "a\033[2J", "x");
	assert_terminal_shows(c, "", "get a --prefix --keys-only", "a\\033[2J\r\n");
	assert_ctl(c, OK, "a\033[2J\n", "get", "a", "--prefix", "--keys-only");
}

/* The bar shrinks to fit a narrow terminal. Without a terminal, assert_ctl requires an empty
 * stderr. */
static void only_a_terminal_gets_progress_bars(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	assert_ctl(c, OK, ANY_OUTPUT, "put", "k", "v");
	assert_terminal_shows(c, "", formatted("snapshot save %s/snap", c->dir),
			      "\rsaving [#####################################] 100%  0:00 left ");
	assert_terminal_shows(c, "stty cols 51;",
			      formatted("snapshot restore %s/snap %s/a", c->dir, c->dir),
			      "\rrestoring [#####] 100%  0:00 left ");
	assert_ctl(c, OK, ANY_OUTPUT, "snapshot", "save", path("%s/snap2", c->dir));
	assert_ctl(c, OK, ANY_OUTPUT, "snapshot", "restore", path("%s/snap2", c->dir),
		   path("%s/b", c->dir));
}

/* FAILED is for a missing key or revision and for an impossible key, BAD_USAGE for a wrong command
 * line, and UNAVAILABLE for a port at which nothing listens. */
static void each_kind_of_failure_has_its_exit_status(void **state)
{
	(void)state;
	struct cluster *c = cluster_shared(1, DEFAULT_OPTIONS);
	struct run_result r;
	assert_ctl(c, OK, ANY_OUTPUT, "put", "dir/f", "x");
	assert_ctl(c, FAILED, "", "get", "nosuch");
	assert_ctl(c, FAILED, "", "get", "dir/f", "--rev", "1000000");
	assert_ctl(c, FAILED, "", "put", "dir", "x");
	assert_ctl(c, FAILED, "", "put", "dir/f/below", "x");
	assert_ctl(c, FAILED, "", "put", "a//b", "x");
	assert_ctl(c, FAILED, "", "put", "/a", "x");
	assert_ctl(c, FAILED, "", "put", "../a", "x");
	assert_ctl(c, FAILED, "", "put", "k@12", "x");
	assert_ctl(c, BAD_USAGE, "", "frobnicate");
	assert_ctl(c, BAD_USAGE, "", "get");
	assert_ctl(c, BAD_USAGE, "", "get", "k", "--rev", "soon");
	assert_ctl(c, BAD_USAGE, "", "get", "k", "--nonsense");
	assert_ctl(c, BAD_USAGE, "", "--balance", "dice", "get", "k");
	const char *const nobody[] = {tallyctl_binary(),
				      "--endpoints",
				      formatted("127.0.0.1:%d", free_port()),
				      "--timeout",
				      "300ms",
				      "get",
				      "k",
				      NULL};
	run_command(&r, nobody, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_true(r.seconds < 2);
	assert_result(&r, __LINE__, UNAVAILABLE, "");
}

static void a_5_mb_value_from_stdin_reads_back_on_every_node(void **state)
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
				   c->nodes[N1].data,
				   "--timeout",
				   "30s",
				   "put",
				   "big",
				   "-",
				   NULL};
	run_command(&r, put, value, size, CLUSTER_WAIT_MS);
	assert_result(&r, __LINE__, OK, ANY_OUTPUT);
	for (int i = 0; i < 3; i++) {
		tallyctl(c, i, &r, "get", "big", NULL);
		assert_int_equal(r.status, 0);
		assert_int_equal(r.out_size, size);
		assert_memory_equal(r.out, value, size);
		run_result_free(&r);
	}
	size_t got;
	char *file = file_load(path("%s/big", c->nodes[N2].mount), &got);
	assert_non_null(file);
	assert_int_equal(got, size);
	assert_memory_equal(file, value, size);
	free(file);
	free(value);
}

static bool misses_its_leader(void *ctx)
{
	char health[400];
	return node_status_field(ctx, /*node=*/0, "health", health, sizeof(health)) &&
	       strncmp(health, "no leader", 9) == 0;
}

/* After checking a healthy n1, also over TCP, the test kills n2 and n3. Status and a serial read
 * must then answer, while a linearizable read and a write report that the cluster is
 * unavailable. */
static void status_and_health_answer_without_a_quorum(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=1s");
	struct run_result r;
	c->nodes[N1].client_port = free_port();
	const char *secret = cluster_secret(c);
	cluster_start(c);
	assert_ctl(c, OK, ANY_OUTPUT, "put", "k", "v");
	assert_ctl(c, OK, ANY_OUTPUT, "status", "--health");
	assert_ctl(c, BAD_USAGE, "", "status", "--health", "--watch");
	const char *endpoint = formatted("127.0.0.1:%d", c->nodes[N1].client_port);
	const char *const tcp[] = {
		tallyctl_binary(), "--endpoints", endpoint, "--secret", secret, "get", "k", NULL};
	run_command(&r, tcp, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_result(&r, __LINE__, OK, "v");
	cluster_settle(c);
	node_kill(c, N2);
	node_kill(c, N3);
	tallyctl(c, N1, &r, "status", "--raw", NULL);
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.out, "name: n1\n"));
	assert_true(r.seconds < 1);
	run_result_free(&r);
	assert_ctl(c, OK, "v", "get", "k", "--consistency", "serial");
	assert_ctl(c, UNAVAILABLE, "", "get", "k");
	assert_ctl(c, UNAVAILABLE, "", "put", "k", "w");
	/* The health check reports the reason, and does not wait for a quorum. */
	if (!wait_until(misses_its_leader, c, CLUSTER_WAIT_MS))
		cluster_fail("n1 does not miss its leader");
	tallyctl(c, N1, &r, "status", "--health", NULL);
	assert_int_equal(r.status, 1);
	assert_non_null(strstr(
		r.out, " unhealthy: no leader: a majority of the 3 members does not answer\n"));
	assert_true(r.seconds < 1);
	run_result_free(&r);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_leave)
	const struct CMUnitTest tests[] = {
		STORY(put_get_and_del_act_on_the_files_of_the_mount),
		STORY(get_selects_by_prefix_and_del_needs_recursive_for_a_directory),
		STORY(only_a_terminal_gets_progress_bars),
		STORY(each_kind_of_failure_has_its_exit_status),
		/* Each of these tests starts its own cluster. */
		STORY(a_terminal_gets_headings_colours_and_no_control_characters),
		STORY(a_5_mb_value_from_stdin_reads_back_on_every_node),
		STORY(status_and_health_answer_without_a_quorum),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
