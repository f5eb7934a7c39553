/* Tests the snapshots that etcd's clients save. tests/system/etcd_move_back.py has the steps. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

/* cmd/packaging/deps.sh unpacks Debian's etcd here. */
#define ETCD_PROGRAM "build-etcd/usr/bin/etcd"

struct scenario {
	const char *name;
	int nodes;
	const char *tmpfs; /* The options of a tmpfs for the last node's data, or NULL. */
};

/* Runs a scenario on the last node of a new cluster. It must succeed. */
static void assert_python_scenario_passes(struct scenario s)
{
	struct run_result r;
	if (access(ETCD_PROGRAM, X_OK) != 0) {
		printf("# skip: %s is missing: make deps\n", ETCD_PROGRAM);
		skip();
	}
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(s.nodes, "timeout=50s");
	struct cluster_node *node = &c->nodes[s.nodes - 1];
	const int port = free_port();
	snprintf(node->options, sizeof(node->options), "etcd=127.0.0.1:%d,etcd_tls=off,etcd_root=r",
		 port);
	if (s.tmpfs)
		assert_int_equal(mount("tmpfs", node->data, "tmpfs", 0, s.tmpfs), 0);
	cluster_start(c);
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/etcd_move_back.py", s.name,
				     ETCD_PROGRAM, tallyctl_binary(), c->dir, node->data,
				     node->mount, formatted("%d", port), NULL},
		    NULL, 0, getenv("ETCD_REQUESTS") ? 3600 * 1000 : 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_result_free(&r);
	assert_int_equal(status, 0);
}

static void etcd_restores_random_histories_of_keys_and_files(void **state)
{
	(void)state;
	assert_python_scenario_passes((struct scenario){.name = "histories", .nodes = 1});
}

static void a_snapshot_of_a_busy_cluster_has_the_lease_of_each_key(void **state)
{
	(void)state;
	assert_python_scenario_passes((struct scenario){.name = "busy", .nodes = 3});
}

static void only_root_saves_a_snapshot_and_etcd_restores_its_users(void **state)
{
	(void)state;
	assert_python_scenario_passes((struct scenario){.name = "users", .nodes = 1});
}

static void a_slow_snapshot_download_blocks_nothing_and_leaves_no_file(void **state)
{
	(void)state;
	assert_python_scenario_passes((struct scenario){.name = "slow_clients", .nodes = 1});
}

static void a_snapshot_that_would_fill_the_disk_is_refused(void **state)
{
	(void)state;
	assert_python_scenario_passes(
		(struct scenario){.name = "small_disk", .nodes = 1, .tmpfs = "size=128m,mode=700"});
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(etcd_restores_random_histories_of_keys_and_files),
		TEST(a_snapshot_of_a_busy_cluster_has_the_lease_of_each_key),
		TEST(only_root_saves_a_snapshot_and_etcd_restores_its_users),
		TEST(a_slow_snapshot_download_blocks_nothing_and_leaves_no_file),
		TEST(a_snapshot_that_would_fill_the_disk_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
