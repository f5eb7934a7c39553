/* Tests how operators see their mirrors: mirror list, status, publish --wait, and the metrics.
 *
 * - In scripts, $m1 is the mount of node n1, and ctl1 runs tallyctl on it. Likewise for n2 and so
 *   on.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write.
 * - node_pause sends SIGSTOP.
 * - cluster_leader also waits for an election. */
#include "base/error.h"
#include "store/config.h"
#include "ext/mirror/fleet/row.h"
#include "ext/mirror/follow/upstream.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { N1, N2, N3, N4, N5, N6 }; /* Node indexes. */

/* Prints NAME LABEL STATE for each mirror, all in one line. */
#define LIST_MIRROR_STATES " mirror list | cut -d' ' -f1,2,6 | xargs"

struct awaited {
	const struct cluster *c;
	const char *script;
	const char *out;
	char seen[1024];
};

static bool prints(void *ctx)
{
	struct awaited *a = ctx;
	struct run_result r;

	script_run(a->c, &r, a->script);
	const bool same = strcmp(r.out, a->out) == 0;
	snprintf(a->seen, sizeof(a->seen), "%s%s", r.out, r.err);
	run_result_free(&r);
	return same;
}

static void await_output(const struct cluster *c, const char *script, const char *out)
{
	struct awaited a = {c, script, out, ""};

	if (!wait_until(prints, &a, CLUSTER_WAIT_MS))
		cluster_fail("%s\nprints: %s\nand never: %s", script, a.seen, out);
}

/* Starts the members n1 to n3, and these mirrors: n4 on n1, n5 on n4, and n6 on n2. */
static struct cluster *cluster_with_two_levels_of_mirrors(const char **db_key)
{
	struct cluster *c = mirrors_cluster(/*members=*/3, /*options=*/"");

	assert_script_prints(c, "mkdir $m1/web $m1/mail $m1/db new; echo 1 >new/f", "");
	mirror_up(c, mirror_key_file(c, N1, "site --only web --only mail"), /*upstreams=*/"1",
		  DEFAULT_OPTIONS);
	mirror_up(c, mirror_key_file(c, N1, "site/web --only web"), /*upstreams=*/"4",
		  DEFAULT_OPTIONS);
	*db_key = mirror_key_file(c, N1, "db --only db");
	mirror_up(c, *db_key, /*upstreams=*/"2", DEFAULT_OPTIONS);
	await_output(c, "ctl3" LIST_MIRROR_STATES,
		     "n6 db current n4 site current n5 site/web current\n");
	return c;
}

/* n1 to n3 are members. The mirror n4 follows n1, n5 follows n4, and n6 follows n2. */
static void every_member_lists_all_mirrors_of_the_cluster(void **state)
{
	const char *db_key;
	struct cluster *c = cluster_with_two_levels_of_mirrors(&db_key);

	(void)state;
	assert_script_prints(c,
			     "ctl1 mirror list | cut -d' ' -f1-4,7; ctl4" LIST_MIRROR_STATES
			     "; ctl5 mirror list",
			     "n6 db 0 " TALLYFS_VERSION " ok\n"
			     "n4 site 0 " TALLYFS_VERSION " ok\n"
			     "n5 site/web 0 " TALLYFS_VERSION " ok\n"
			     "n5 site/web current\n");
	assert_script_prints(c, "ctl2 mirror list --json | grep -o '\"name\":\"n5\".*\"state\"'",
			     "\"name\":\"n5\",\"label\":\"site/web\",\"state\"\n");
	assert_script_prints(
		c, "ctl3 status | tail -1; ctl3 status --json | grep -o '\"mirrors\":{[^}]*}'",
		"3 mirrors: 3 current, 0 behind, 0 silent\n"
		"\"mirrors\":{\"count\":3,\"current_count\":3,\"behind_count\":0,\"silent_"
		"count\":0,"
		"\"old_key_count\":0,\"unanswered\":[]}\n");
	assert_script_prints(c, "ctl4 status | awk '{ print $1, $2, $3 }' | xargs",
			     "Healthy: this mirror NAME ROLE LABEL n4 mirror site 1 mirror: 1\n");
	assert_script_prints(
		c, "grep -Eh '^tallyfs_mirrors_(se|be|si)' $m1/@metrics $m4/@metrics | xargs",
		"tallyfs_mirrors_served 2 tallyfs_mirrors_behind 0 "
		"tallyfs_mirrors_silent 0 tallyfs_mirrors_served 1 "
		"tallyfs_mirrors_behind 0 tallyfs_mirrors_silent 0\n");

	/* A mirror that moves to another member is listed once. */
	assert_int_equal(node_terminate(c, N6), 0);
	mirror_configure(c, N6, db_key, /*upstreams=*/"3", DEFAULT_OPTIONS);
	node_start(c, N6);
	assert_script_prints(
		c,
		"ctl1 publish new --to db --verbose | tail -1; cat $m6/db/f; "
		"ctl2" LIST_MIRROR_STATES,
		"3 of 3 mirrors have it\n1\nn6 db current n4 site current n5 site/web current\n");

	node_pause(c, N2);
	cluster_leader(c);
	assert_script_prints(
		c, "ctl1 mirror list 2>&1 | sed 1,3d",
		"tallyctl: the member n2 does not answer, so its mirrors may be missing from "
		"this list\n");
	node_resume(c, N2);
	assert_script_prints(c, "ctl1 mirror revoke site >/dev/null; ctl1" LIST_MIRROR_STATES,
			     "n6 db current\n");
}

/* A second mirror of web (n7) joins n5 below n4, which makes four. With n5 frozen, a publish of
 * mail must succeed, and one of web must name n5. */
static void publish_wait_waits_only_for_mirrors_of_the_changed_path(void **state)
{
	const char *db_key;
	struct cluster *c = cluster_with_two_levels_of_mirrors(&db_key);

	(void)state;
	mirror_up(c, mirror_key_file(c, N1, "site/web --only web"), /*upstreams=*/"4",
		  DEFAULT_OPTIONS);
	await_output(c, "ctl3 mirror list | wc -l", "4\n");
	assert_script_prints(
		c, "ctl3 publish new --to web --verbose | tail -1; cat $m5/web/f $m7/web/f",
		"4 of 4 mirrors have it\n1\n1\n");

	/* A frozen mirror sends no new request. So its upstream alone must work out that a change
	 * outside the mirror's paths causes no lag. */
	node_pause(c, N5);
	assert_script_prints(c, "ctl3 publish new --to mail --verbose | tail -1",
			     "4 of 4 mirrors have it\n");
	assert_script_prints(c, "assert_publish_of_web_reports_n5_behind_then_silent", "");
	node_resume(c, N5);
	await_output(c, "ctl3 status | tail -1", "4 mirrors: 4 current, 0 behind, 0 silent\n");
}

/* The member starts again as a new cluster, and must list the mirror n2 without a lag. */
static void a_mirror_of_a_wiped_cluster_is_listed_as_refused(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	assert_script_prints(c, "for i in 1 2 3 4 5; do echo $i >$m1/f; done", "");
	mirror_sync(
		c, mirror_up(c, mirror_key_file(c, N1, "all"), /*upstreams=*/"1", DEFAULT_OPTIONS));
	assert_int_equal(node_terminate(c, N1), 0);
	dir_remove(c->nodes[N1].data);
	node_start(c, N1);
	await_output(c, "ctl1 mirror list | cut -d' ' -f1,3,6", "n2 - refused\n");
}

/* Reports `count` mirrors to n1, as the mirror "gate". The reporter knows no cluster, so the member
 * lists them all as refused. */
static void report_fake_mirrors(const struct cluster *c, const char *key_file, int count)
{
	struct feed_request request = {.type = FEED_REPORT, .sender.name = "gate"};
	struct fleet_row row = {
		.sender.version = TALLYFS_VERSION, .label.name = "site/web", .level = 1};
	struct upstream u = {0};
	struct writer rows = {0};
	struct feed_answer answer;
	struct keyring *keyring;
	struct error why;

	assert_int_equal(keyring_load(key_file, &keyring, &why), 0);
	assert_int_equal(link_open(&u.link, formatted("127.0.0.1:%d", c->nodes[N1].client_port)),
			 0);
	for (int i = 1; i <= count; i++) {
		snprintf(row.sender.name, sizeof(row.sender.name), "web%06d", i);
		fleet_row_encode(&rows, &row);
		if (i < count && rows.size + FLEET_ROW_BYTES_MAX <= FLEET_PAGE_BYTES_MAX)
			continue;
		request.sender.sequence++;
		request.report = (struct span){rows.data, rows.size};
		upstream_send(&u, keyring, &request, CLUSTER_WAIT_MS * INT64_C(1000000));
		assert_int_equal(upstream_receive(&u, -1, INT64_MAX, &answer), 0);
		assert_int_equal(answer.status, FEED_OTHER_CLUSTER);
		writer_clear(&rows);
	}
	link_close(&u.link);
	writer_free(&rows);
	keyring_free(keyring);
}

/* FLEET_MIRRORS=100000 makes a large run. The fake mirrors are reported to n1, and n2 must list
 * them all. */
static void mirror_list_shows_thousands_of_mirrors_of_another_member(void **state)
{
	const char *wanted = getenv("FLEET_MIRRORS");
	const int count = wanted ? (int)strtol(wanted, NULL, 10) : 5000;
	struct cluster *c = mirrors_cluster(/*members=*/2, /*options=*/"");
	const char *key = mirror_key_file(c, N1, "site");

	(void)state;
	mirror_sync(c, mirror_up(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS));
	report_fake_mirrors(c, key, count);
	const double began = now_seconds();
	assert_script_prints(c, "ctl2 mirror list | grep -c ' site/web '",
			     formatted("%d\n", count));
	note("%d mirrors were listed in %.3f s", count, now_seconds() - began);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(every_member_lists_all_mirrors_of_the_cluster,
					  cluster_teardown),
		cmocka_unit_test_teardown(publish_wait_waits_only_for_mirrors_of_the_changed_path,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_of_a_wiped_cluster_is_listed_as_refused,
					  cluster_teardown),
		cmocka_unit_test_teardown(mirror_list_shows_thousands_of_mirrors_of_another_member,
					  cluster_teardown),
	};
	script_use("tests/cluster/mirror/mirror_fleet.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
