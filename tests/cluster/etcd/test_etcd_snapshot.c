/* Tests the snapshots that etcd's clients save. tests/system/etcd_move_back.py has the stories. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

/* tests/scripts/deps.sh unpacks Debian's etcd here. */
#define ETCD_PROGRAM "build-etcd/usr/bin/etcd"

/* Runs a story on the last node of a new cluster. `disk` has the options of a tmpfs for that
 * node's data, or is NULL. */
static void run_story(const char *story, int nodes, const char *disk)
{
	struct run_result r;
	if (access(ETCD_PROGRAM, X_OK) != 0) {
		printf("# skip: %s is missing: make deps\n", ETCD_PROGRAM);
		skip();
	}
	cluster_require();
	struct cluster *c = cluster_new(nodes, "timeout=50s");
	struct cluster_node *node = &c->nodes[nodes - 1];
	const int port = free_port();
	snprintf(node->options, sizeof(node->options), "etcd=127.0.0.1:%d,etcd_tls=off,etcd_root=r",
		 port);
	if (disk)
		assert_int_equal(mount("tmpfs", node->data, "tmpfs", 0, disk), 0);
	cluster_start(c);
	run_command(&r,
		    (const char *[]){"python3", "-B", "tests/system/etcd_move_back.py", story,
				     ETCD_PROGRAM, tallyctl_binary(), c->dir, node->data,
				     node->mount, path("%d", port), NULL},
		    NULL, 0, getenv("ETCD_REQUESTS") ? 3600 * 1000 : 240 * 1000);
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_done(&r);
	assert_int_equal(status, 0);
}

static void etcd_restores_random_histories_of_keys_and_files(void **state)
{
	(void)state;
	run_story("histories", 1, NULL);
}

static void a_snapshot_of_a_busy_cluster_has_the_lease_of_each_key(void **state)
{
	(void)state;
	run_story("busy", 3, NULL);
}

static void only_root_saves_a_snapshot_and_etcd_restores_its_users(void **state)
{
	(void)state;
	run_story("users", 1, NULL);
}

static void slow_clients_delay_nothing_and_leave_no_file(void **state)
{
	(void)state;
	run_story("slow_clients", 1, NULL);
}

static void a_snapshot_that_would_fill_the_disk_is_refused(void **state)
{
	(void)state;
	run_story("small_disk", 1, "size=128m,mode=700");
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(etcd_restores_random_histories_of_keys_and_files),
		TEST(a_snapshot_of_a_busy_cluster_has_the_lease_of_each_key),
		TEST(only_root_saves_a_snapshot_and_etcd_restores_its_users),
		TEST(slow_clients_delay_nothing_and_leave_no_file),
		TEST(a_snapshot_that_would_fill_the_disk_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
