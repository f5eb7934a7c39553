/* Tests tallyctl status: what one node knows about all members, while they fail one by one.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing. */
#include "store/store.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"
#include "tests/lib/terminal.h"
#include "tests/lib/wall_clock.h"

#include <regex.h>
#include <stdio.h>
#include <string.h>

enum { N1, N2, N3 }; /* Node indexes. */

#define SIZE " +[0-9.]+[BKMGT]"

/* `status --watch` on the first node, as a table and as JSON. */
static struct terminal table = {.fd = -1}, json = {.fd = -1};

struct awaited {
	struct terminal *t;
	regex_t pattern;
};

static bool matches(void *ctx)
{
	struct awaited *a = ctx;
	return a->t->text && regexec(&a->pattern, a->t->text + a->t->seen, 0, NULL, 0) == 0;
}

/* Waits until the terminal's output, from t->seen on, matches the extended regular expression. */
static void await_match(struct terminal *t, const char *pattern)
{
	struct awaited a = {.t = t};
	assert_int_equal(regcomp(&a.pattern, pattern, REG_EXTENDED | REG_NEWLINE | REG_NOSUB), 0);
	bool found = terminal_until(t, matches, &a, CLUSTER_WAIT_MS);
	regfree(&a.pattern);
	if (!found)
		cluster_fail("no %s in: %s", pattern,
			     t->text ? t->text + (t->size > 1200 ? t->size - 1200 : 0) : "");
}

static void start_status_watch(struct cluster *c, struct terminal *t, const char *output)
{
	const char *const argv[] = {
		"env",    "NO_COLOR=1", tallyctl_binary(), "--endpoints", c->nodes[N1].data,
		"status", "--watch",    "--verbose",       "--output",    output,
		NULL};
	assert_int_equal(terminal_start(t, ".", c->dir, argv), 0);
}

/* Types Ctrl-C, after which the program must exit with 0. */
static void interrupt(struct terminal *t)
{
	assert_true(terminal_type(t, "\003"));
	int status = terminal_end(t, CLUSTER_WAIT_MS);
	t->pid = 0;
	assert_int_equal(status, 0);
}

/* n1 is watched while n3 and then n2 are killed. The verdict, the table, the JSON and the exit
 * status (1, then 3) must follow. */
static void status_watch_goes_from_healthy_to_degraded_to_down(void **state)
{
	(void)state;
	struct run_result r;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=30s");
	wall_clocks(c);
	/* The clock of n3 is 95 s ahead. */
	wall_clock_set(c, N3, /*ahead_s=*/95);
	cluster_start(c);
	start_status_watch(c, &table, "text");
	start_status_watch(c, &json, "json");
	await_match(&table,
		    "\033\\[H\033\\[J.*Z, as seen by n1\r\nHealthy: all members are up.\r\n"
		    "This is node n1, mounted on[ \r\n]+/.*\n\r\nNAME +STATE +ROLE +LAG +CATCH-UP "
		    "+CLOCK +VERSION +DATA +FREE +HEARD +RTT\r$");
	await_match(&table, "^n[123] +up +leader +0 ");
	await_match(
		&table,
		"^n3 +up +(leader|follower) +0 +- +\\+9[45]\\.[0-9]s +" TALLYFS_VERSION SIZE SIZE
		" +[0-2]s +[0-9.]+ms\r$");
	await_match(&json,
		    "^\\{\"verdict\":\"healthy\",\"pending_rollbacks\":\\[\\],"
		    "\"cluster_id\":\"[0-9a-f]+\",\"node\":\"n1\",\"leader\":\"n[123]\","
		    "\"members\":\\[.*\\},\\{\"id\":\"[0-9a-f]+\","
		    "\"name\":\"n3\",\"address\":\"[0-9.:]+\",\"state\":\"up\",\"role\":\"[a-z]+"
		    "\",\"health\":\"ok\",\"health_code\":\"ok\",\"revision\":[0-9]+,"
		    "\"lag\":0,\"catch_up_percent\":null,\"clock_offset_ms\":9[45][0-9]{3},"
		    "\"version\":\"" TALLYFS_VERSION "\","
		    "\"data_bytes\":[0-9]+,\"disk_free_bytes\":[0-9]+,\"disk_bytes\":[0-9]+,"
		    "\"heard_ms\":[0-9]+,\"round_trip_us\":[0-9]+,\"majority_round_trip_us\":"
		    "[0-9]+,\"copies\":\\[\\]\\}\\],\"history_bytes\":[0-9]+\\}\r$");
	interrupt(&json);
	node_kill(c, N3);
	await_match(&table, "^Degraded: 1 of 3 members is down");
	assert_script_prints(c, "ctl1 status >said || echo $?", "1\n");
	/* These writes give n3 a lag of two digits. */
	for (int i = 0; i < 10; i++)
		assert_int_equal(file_write(path("%s/%d", c->nodes[N1].mount, i), "x"), 0);
	node_kill(c, N2);
	table.seen = table.size;
	await_match(&table,
		    "^n2 +down +voter .*\nn3 +down +voter +[1-9][0-9] .*\n\r\nn1: no leader");
	await_match(&table, "^Down: no majority. This node reaches 1 of 3 voters, and needs 2");
	assert_int_equal(node_status_number(c, N1, "frames_malformed"), 0);

	/* A node that has just started reports a member as up only after hearing from it. */
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	await_match(&table, "^n2 +down +voter( +-){8}\r$");
	interrupt(&table);
	tallyctl(c, N1, &r, "status", "--verbose", NULL);
	assert_int_equal(r.status, 3);
	assert_non_null(strstr(r.out, "\nn3    down "));
	assert_ptr_equal(strstr(r.out, "Down: no majority"), r.out);
	assert_non_null(strstr(r.out, "get --consistency serial"));
	assert_non_null(strstr(r.out, "degraded=serial"));
	assert_null(strchr(r.out, '\033'));
	run_result_free(&r);
}

/* A publish with --confirm is rolled back at its deadline. n2 must show that revision and time,
 * until it is confirmed. */
static void status_shows_a_pending_rollback_on_another_member(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "timeout=30s");
	cluster_start(c);
	assert_script_succeeds(c, "mkdir a; ctl1 publish a --to 'fire wall' --confirm 1h; ls $m2");
	assert_script_succeeds(c, "until ctl2 status; do sleep 0.1; done");
	assert_script_prints(c, "ctl2 status | grep -c '^fire wall: revision 2 .* at 2.*Z.$'",
			     "1\n");
	assert_script_prints(
		c, "ctl2 status --json | grep -c 'fire wall\",.revision.:2,.deadline.:.2'", "1\n");
	assert_script_prints(c, "ctl1 confirm 2 >said; ctl1 status | sed -n /confirm/p", "");
}

static void the_verdict_is_down_if_no_node_answers(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	assert_script_prints(cluster_new(1, /*options=*/""),
			     "mkdir -p $d1; $ctl --endpoints $d1 --timeout 100ms status --json "
			     ">said 2>err || echo $?; cut -d, -f1 said",
			     "3\n{\"verdict\":\"down\"\n");
}

static int teardown(void **state)
{
	if (table.pid > 0)
		terminal_drop(&table);
	if (json.pid > 0)
		terminal_drop(&json);
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(status_watch_goes_from_healthy_to_degraded_to_down,
					  teardown),
		cmocka_unit_test_teardown(status_shows_a_pending_rollback_on_another_member,
					  teardown),
		cmocka_unit_test_teardown(the_verdict_is_down_if_no_node_answers, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
