/* Tests etcd's users and roles on real clusters. users.py has the calls of the clients.
 *
 * enable_auth creates root and the restricted user app, and turns authentication on. etcd_root=
 * limits a node's etcd clients to one directory, and authentication applies to that directory.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - mirror_sync waits until a mirror has every write.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - cluster_leader also waits for an election. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { N1, N2 }; /* Node indexes. */

#ifdef __SANITIZE_THREAD__
#define CLIENT_TIMEOUT_MS (8 * CLUSTER_WAIT_MS)
#else
#define CLIENT_TIMEOUT_MS (2 * CLUSTER_WAIT_MS)
#endif

static int ports[CLUSTER_NODES_MAX];

/* Gives node i a port for etcd's API, without TLS. */
static void serve(struct cluster *c, int i)
{
	ports[i] = free_port();
	snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "etcd=127.0.0.1:%d,etcd_tls=off",
		 ports[i]);
}

static struct cluster *new_etcd_cluster(int count, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, options);

	for (int i = 0; i < count; i++)
		serve(c, i);
	return c;
}

/* Runs a function of users.py against some nodes, such as "n1 n3". */
static void assert_python_client_passes(const char *name, const char *nodes)
{
	const char *line = formatted("exec python3 -B tests/cluster/etcd/users.py %s", name);
	struct run_result r;

	for (; (nodes = strchr(nodes, 'n')); nodes++)
		line = formatted("%s %d", line, ports[nodes[1] - '1']);
	run_command(&r, (const char *[]){"sh", "-c", line, NULL}, NULL, 0, CLIENT_TIMEOUT_MS);
	if (r.status != 0)
		cluster_fail("%s: %s%s", name, r.out, r.err);
	run_result_free(&r);
}

static void restart_with_etcd_root(struct cluster *c, int i, const char *root)
{
	assert_int_equal(node_terminate(c, i), 0);
	snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
		 "etcd=127.0.0.1:%d,etcd_tls=off,etcd_root=%s", ports[i], root);
	node_start(c, i);
	cluster_leader(c);
}

static void etcd_permissions_and_tokens_apply_on_all_members_immediately(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(3, /*options=*/"");
	cluster_start(c);

	assert_python_client_passes("enable_auth", "n1 n3");
	assert_python_client_passes("assert_login_is_required", "n1 n2 n3");
	assert_script_prints(c, "ctl2 log a/1 | grep -cw app", "1\n");
	assert_python_client_passes("assert_permissions_are_enforced", "n2");
	assert_python_client_passes("assert_auth_changes_apply_immediately", "n1 n2 n3");
	/* All members end with the same state hash. */
	cluster_settle(c);
	assert_script_prints(c,
			     "for d in $d1 $d2 $d3; do $ctl --endpoints $d status --hash |\n"
			     "  grep -oE '[0-9a-f]{16}'; done | uniq | wc -l",
			     "1\n");
}

/* The client freezes the follower that serves a watch, while the user is deleted and created again
 * on the leader. */
static void a_watch_does_not_pass_to_a_new_user_of_the_same_name(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(3, /*options=*/"");
	cluster_start(c);

	assert_python_client_passes("enable_auth", "n1");
	const int leader = cluster_leader(c), follower = (leader + 1) % 3;
	setenv("LAGGING_PID", formatted("%d", c->nodes[follower].pid), 1);
	assert_python_client_passes("assert_recreating_a_user_cancels_its_watch",
				    formatted("n%d n%d", leader + 1, follower + 1));
}

static void a_node_whose_etcd_root_overlaps_a_protected_one_refuses_clients(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(3, /*options=*/"");
	cluster_start(c);

	/* n1 protects "keys". n2 serves a directory below it, and n3 the whole tree. */
	restart_with_etcd_root(c, N1, "keys");
	restart_with_etcd_root(c, N2, "keys/a");
	assert_python_client_passes("enable_auth", "n1");
	assert_python_client_passes("assert_all_clients_are_refused", "n2 n3");
	restart_with_etcd_root(c, N2, "keys2");
	assert_python_client_passes("assert_no_login_is_required", "n2");
	/* doctor warns only once local users can read the protected keys as files. */
	assert_script_prints(
		c,
		"ctl3 doctor | grep -c 'authentication is on' || :; chmod 755 $m3/keys\n"
		"ctl3 doctor | grep -c 'authentication is on for /keys,'",
		"0\n1\n");
	assert_script_fails(c, "ctl3 etcd-auth disable keys2", /*status=*/2, "/keys");
	assert_script_prints(
		c, "ctl3 etcd-auth disable | grep -c 'off for /keys:'; ctl3 etcd-auth disable",
		"1\nauthentication is already off\n");
	assert_python_client_passes("assert_no_login_is_required", "n1 n2 n3");
}

static void etcd_users_survive_a_crash_and_are_not_sent_to_mirrors(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(1, /*options=*/"");

	cluster_secret(c);
	c->nodes[N1].client_port = free_port();
	cluster_start(c);
	assert_python_client_passes("enable_auth", "n1");
	node_kill(c, N1);
	node_start(c, N1);
	assert_python_client_passes("assert_login_is_required", "n1");
	int mirror =
		mirror_up(c, mirror_key_file(c, N1, "all"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	mirror_sync(c, mirror);
	assert_script_prints(c, "test -e $m2/a/1", "");
	assert_int_equal(node_terminate(c, mirror), 0);
	/* Only the member's data has a bcrypt hash. */
	assert_script_prints(c, "grep -rsqF '$2a$10$' $d1", "");
	assert_script_prints(c, "! grep -rsqF '$2a$10$' $m1/a $d2 log1 log2", "");
}

/* The snapshot becomes a cluster of n1 alone, and the empty n2 gets the users in Raft's
 * snapshot. */
static void etcd_users_survive_a_restore_and_reach_a_new_member(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(2, /*options=*/"");

	cluster_start(c);
	assert_python_client_passes("enable_auth", "n1");
	assert_script_succeeds(c, "ctl1 snapshot save saved");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_int_equal(node_terminate(c, N2), 0);
	assert_script_succeeds(c, "rm -r $d1 $d2; $ctl snapshot restore saved $d1");
	snprintf(c->nodes[N1].cluster, sizeof(c->nodes[N1].cluster), "n1=127.0.0.1:%d",
		 c->nodes[N1].port);
	node_start(c, N1);
	assert_python_client_passes("assert_login_is_required", "n1");
	assert_script_succeeds(
		c, formatted("ctl1 member add n2 127.0.0.1:%d 2>&1", c->nodes[N2].port));
	node_start(c, N2);
	assert_script_prints(c, formatted("grep -c 'installed a snapshot' %s", c->nodes[N2].log),
			     "1\n");
	assert_python_client_passes("assert_login_is_required", "n1 n2");
}

/* Turns each copy of a text into capitals in the store of n1, and recovers that node. */
static void damage_and_recover(struct cluster *c, const char *text)
{
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c,
			     formatted("LC_ALL=C sed -i 's|%s|\\U&|g' $d1/store/data.mdb\n"
				       "$ctl recover $d1 2>&1 | grep -c 'etcd-auth disable /'",
				       text),
			     "1\n");
	node_start(c, N1);
	cluster_leader(c);
}

/* With the users lost, the node must lock everybody out rather than let everybody in, until root
 * disables authentication. */
static void etcd_clients_are_refused_after_recover_finds_corrupt_users(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(1, "etcd_root=keys");

	cluster_start(c);
	assert_python_client_passes("enable_auth", "n1");
	/* This text begins each password hash. */
	damage_and_recover(c, "$2a$10");
	assert_python_client_passes("assert_all_clients_are_refused", "n1");
	assert_script_prints(c, "ctl1 etcd-auth disable / | grep -c 'off for /:'", "1\n");
	assert_python_client_passes("enable_auth", "n1");
	/* This time the damage hits the name under which the users are stored. */
	damage_and_recover(c, "auth/");
	assert_python_client_passes("assert_all_clients_are_refused", "n1");
}

/* n3 never starts. */
static void a_majority_of_a_new_cluster_can_enable_authentication(void **state)
{
	(void)state;
	struct cluster *c = new_etcd_cluster(3, "timeout=25");

	node_spawn(c, N1);
	node_start(c, N2);
	node_await_mount(c, N1);
	cluster_leader(c);
	assert_python_client_passes("assert_no_login_is_required", "n1");
	assert_python_client_passes("enable_auth", "n1");
}

/* The user writes in one of four ways until it is refused. Root must then still have space for 300
 * KiB, and its old version of f. */
static void a_restricted_etcd_user_cannot_fill_the_quota_or_evict_history(void **state)
{
	static const char *const ways[] = {"add", "replace", "delete", "lease"};

	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
		struct cluster *c = new_etcd_cluster(1, "quota=16M");

		cluster_start(c);
		assert_python_client_passes("enable_auth", "n1");
		assert_script_prints(c, "echo good >$m1/f", "");
		const int good = (int)node_status_number(c, N1, "revision");
		assert_script_prints(c, "echo bad >$m1/f", "");
		setenv("WAY", ways[i], 1);
		assert_python_client_passes("write_as_app_until_refused", "n1");
		assert_script_prints(
			c, formatted("head -c 300K /dev/urandom >$m1/new; cat $m1/f@%d", good),
			"good\n");
		assert_int_equal(cluster_teardown(state), 0);
	}
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(etcd_permissions_and_tokens_apply_on_all_members_immediately),
		TEST(a_watch_does_not_pass_to_a_new_user_of_the_same_name),
		TEST(a_node_whose_etcd_root_overlaps_a_protected_one_refuses_clients),
		TEST(etcd_users_survive_a_crash_and_are_not_sent_to_mirrors),
		TEST(etcd_users_survive_a_restore_and_reach_a_new_member),
		TEST(a_restricted_etcd_user_cannot_fill_the_quota_or_evict_history),
		TEST(etcd_clients_are_refused_after_recover_finds_corrupt_users),
		TEST(a_majority_of_a_new_cluster_can_enable_authentication),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
