/* Tests what etcd's clients read, write and watch, and how that meets the mounts. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N1, N2 }; /* Node indexes. */

/* tests/scripts/deps.sh unpacks Debian's etcd here. */
#define ETCD_PROGRAM "build-etcd/usr/bin/etcd"

static int ports[CLUSTER_NODES_MAX];

/* Waits until each member accepts a write. */
static void await_writes(const struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		script_says(c, path("first=127.0.0.1:%d; wait_for 'etcd del absent'", ports[i]),
			    "");
}

static struct cluster *etcd_up(int count, const char *options)
{
	cluster_require();
	struct cluster *c = cluster_new(count, options);
	for (int i = 0; i < count; i++) {
		ports[i] = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
			 "etcd=127.0.0.1:%d,etcd_tls=off", ports[i]);
	}
	setenv("first", path("127.0.0.1:%d", ports[0]), 1);
	setenv("last", path("127.0.0.1:%d", ports[count - 1]), 1);
	cluster_start(c);
	await_writes(c);
	return c;
}

static void etcd_clients_and_mounts_see_each_others_changes(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(3, "etcd_root=r,inotify");
	SCRIPT_OF_THIS_TEST(c);
}

static void etcd_leases_expire_and_file_lock_leases_are_hidden_from_clients(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void undo_and_rollback_skip_leased_keys_and_report_them(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void a_dry_run_skips_the_same_leased_keys_as_the_real_run(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void rollback_refuses_to_give_a_leased_key_a_second_path(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void log_and_undo_treat_each_etcd_put_as_a_separate_change(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void a_watch_can_start_at_the_compacted_revision_but_not_before(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void a_watch_from_a_future_revision_gets_no_earlier_event_or_progress(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

/* Stops the node under a running `etcdctl watch`, and starts it again after `script`. */
static void assert_watch_is_canceled_by(struct cluster *c, const char *script)
{
	script_says(c, "start_etcdctl_watch", "");
	assert_int_equal(node_end(c, N1), 0);
	script_says(c, path("{ %s; } >/dev/null 2>&1", script), "");
	node_start(c, N1);
	script_says(c,
		    "wait_for 'grep -qx 5 out'; grep -c 'required revision has been compacted' out",
		    "1\n");
}

static void restore_and_recover_cancel_etcd_watches_as_compacted(void **state)
{
	(void)state;
	const char *restore = "rm -r $d1; $ctl snapshot restore saved $d1";
	struct cluster *c = etcd_up(1, "retain=1000");
	script_says(c, "put a 1; put a 2; ctl1 snapshot save saved >/dev/null", "");
	assert_watch_is_canceled_by(c, restore);
	/* This watcher has seen revisions of the first restored cluster. */
	assert_watch_is_canceled_by(c, restore);
	assert_watch_is_canceled_by(c, "$ctl recover $d1");
	script_says(c, "assert_history_is_compacted_only_for_etcd_clients", "");
}

/* The puts are concurrent, so that several of them are applied at once. */
static void a_watcher_that_is_up_to_date_gets_a_response_for_each_revision(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void etcd_compact_applies_on_all_nodes_but_keeps_file_history(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(3, "etcd_root=r");
	SCRIPT_OF_THIS_TEST(c);
}

static void a_put_triggers_on_change_and_progress_notifications(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(1, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

/* The paused writer cannot say whether it has closed the file, so its save must come first. */
static void a_put_is_ordered_after_a_pending_save_of_a_frozen_node(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(3, "timeout=50s,writeback_idle=0");
	SCRIPT_OF_THIS_TEST(c);
}

static void calls_that_require_a_leader_fail_when_the_node_loses_it(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, NULL);
	SCRIPT_OF_THIS_TEST(c);
}

static void only_serializable_health_probes_succeed_without_a_quorum(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "timeout=2s");
	node_stop(c, N2);
	SCRIPT_OF_THIS_TEST(c);
	node_continue(c, N2);
}

static void etcd_reads_use_the_read_lease_and_stay_fresh(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "consistency=leased,timeout=50s");
	/* Reading @metrics counts as leased reads too, but as far fewer than 100. */
	SCRIPT_OF_THIS_TEST(c);
}

static void degraded_serial_does_not_apply_to_etcd_reads(void **state)
{
	(void)state;
	struct cluster *c = etcd_up(2, "consistency=leased,degraded=serial,timeout=2s");
	/* On a busy machine, a put can take longer than this short timeout. */
	script_says(c, "first=$last; wait_for 'etcd put a 3'", "");
	node_stop(c, N1);
	SCRIPT_OF_THIS_TEST(c);
	node_continue(c, N1);
}

/* ETCD_REQUESTS=100000 makes a long run. TEST_ONLY='random_*' omits the other tests. */
static void assert_same_results_as_real_etcd(const char *script)
{
	struct run_result r;
	const char *requests = getenv("ETCD_REQUESTS");
	if (access(ETCD_PROGRAM, X_OK) != 0) {
		printf("# skip: %s is missing: make deps\n", ETCD_PROGRAM);
		skip();
	}
	struct cluster *c = etcd_up(3, "timeout=50s");
	run_command(&r,
		    (const char *[]){"python3", "-B", script, ETCD_PROGRAM, c->dir,
				     requests ? requests : "1500", path("%d", ports[0]),
				     path("%d", ports[1]), path("%d", ports[2]), NULL},
		    NULL, 0, requests ? 7200 * 1000 : 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

static void random_requests_get_the_answers_and_events_of_etcd(void **state)
{
	(void)state;
	assert_same_results_as_real_etcd("tests/system/etcd_differential.py");
}

static void random_locks_and_elections_behave_as_in_etcd(void **state)
{
	(void)state;
	assert_same_results_as_real_etcd("tests/system/etcd_services.py");
}

static void history_commands_at_random_respect_leases_and_locks(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = etcd_up(3, "timeout=50s");
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/etcd_leases.py",
				     tallyctl_binary(), c->dir, "600", c->nodes[N1].mount,
				     path("%d", ports[1]), path("%d", ports[2]), NULL},
		    NULL, 0, 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(etcd_clients_and_mounts_see_each_others_changes),
		TEST(etcd_leases_expire_and_file_lock_leases_are_hidden_from_clients),
		TEST(undo_and_rollback_skip_leased_keys_and_report_them),
		TEST(a_dry_run_skips_the_same_leased_keys_as_the_real_run),
		TEST(rollback_refuses_to_give_a_leased_key_a_second_path),
		TEST(log_and_undo_treat_each_etcd_put_as_a_separate_change),
		TEST(a_watch_can_start_at_the_compacted_revision_but_not_before),
		TEST(a_watch_from_a_future_revision_gets_no_earlier_event_or_progress),
		TEST(restore_and_recover_cancel_etcd_watches_as_compacted),
		TEST(a_watcher_that_is_up_to_date_gets_a_response_for_each_revision),
		TEST(etcd_compact_applies_on_all_nodes_but_keeps_file_history),
		TEST(a_put_triggers_on_change_and_progress_notifications),
		TEST(a_put_is_ordered_after_a_pending_save_of_a_frozen_node),
		TEST(calls_that_require_a_leader_fail_when_the_node_loses_it),
		TEST(only_serializable_health_probes_succeed_without_a_quorum),
		TEST(etcd_reads_use_the_read_lease_and_stay_fresh),
		TEST(degraded_serial_does_not_apply_to_etcd_reads),
		TEST(random_requests_get_the_answers_and_events_of_etcd),
		TEST(random_locks_and_elections_behave_as_in_etcd),
		TEST(history_commands_at_random_respect_leases_and_locks),
	};
	script_use("tests/cluster/etcd/etcd_data.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
