/* Tests etcd's users and roles on real clusters. users.py has the calls of the clients. */
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>

#ifdef __SANITIZE_THREAD__
#define STORY_MS (8 * CLUSTER_WAIT_MS)
#else
#define STORY_MS (2 * CLUSTER_WAIT_MS)
#endif

static int ports[CLUSTER_NODES_MAX];

static void serve(struct cluster *c, int i)
{
	ports[i] = free_port();
	snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "etcd=127.0.0.1:%d,etcd_tls=off",
		 ports[i]);
}

static struct cluster *cluster_serving(int count, const char *options)
{
	cluster_require();
	struct cluster *c = cluster_new(count, options);

	for (int i = 0; i < count; i++)
		serve(c, i);
	return c;
}

/* Runs a story of users.py against some nodes. "13" stands for n1 and n3. */
static void story(const char *name, const char *nodes)
{
	const char *line = path("exec python3 -B tests/cluster/etcd/users.py %s", name);
	struct run_result r;

	for (; *nodes; nodes++)
		line = path("%s %d", line, ports[*nodes - '1']);
	run_command(&r, (const char *[]){"sh", "-c", line, NULL}, NULL, 0, STORY_MS);
	if (r.status != 0)
		cluster_fail("%s: %s%s", name, r.out, r.err);
	run_done(&r);
}

static void restart_with_root(struct cluster *c, int i, const char *root)
{
	assert_int_equal(node_end(c, i), 0);
	snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
		 "etcd=127.0.0.1:%d,etcd_tls=off,etcd_root=%s", ports[i], root);
	node_start(c, i);
	cluster_leader(c);
}

static void rights_and_tokens_hold_on_all_members_at_once(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(3, "");
	cluster_start(c);

	story("enable", "13");
	story("guarded", "123");
	script_says(c, "ctl2 log a/1 | grep -cw app", "1\n");
	story("rights", "2");
	story("changes", "123");
	cluster_settle(c);
	script_says(c,
		    "for d in $d1 $d2 $d3; do $ctl --endpoints $d status --hash |\n"
		    "  grep -oE '[0-9a-f]{16}'; done | uniq | wc -l",
		    "1\n");
}

static void a_watch_does_not_pass_to_a_new_user_of_the_same_name(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(3, "");
	cluster_start(c);

	story("enable", "1");
	const int leader = cluster_leader(c), follower = (leader + 1) % 3;
	setenv("LAGGING_PID", path("%d", c->nodes[follower].pid), 1);
	story("namesake", path("%d%d", leader + 1, follower + 1));
}

static void nodes_with_a_root_above_or_below_refuse_all_clients(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(3, "");
	cluster_start(c);

	restart_with_root(c, 0, "keys");
	restart_with_root(c, 1, "keys/a");
	story("enable", "1");
	story("closed", "23");
	restart_with_root(c, 1, "keys2");
	story("unguarded", "2");
	script_says(c,
		    "ctl3 doctor | grep -c 'authentication is on' || :; chmod 755 $m3/keys\n"
		    "ctl3 doctor | grep -c 'authentication is on for /keys,'",
		    "0\n1\n");
	script_refuses(c, "ctl3 etcd-auth disable keys2", 2, "/keys");
	script_says(c, "ctl3 etcd-auth disable | grep -c 'off for /keys:'; ctl3 etcd-auth disable",
		    "1\nauthentication is already off\n");
	story("unguarded", "123");
}

static void users_outlast_a_crash_but_reach_no_mirror(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(1, "");

	cluster_secret(c);
	c->nodes[0].client_port = free_port();
	cluster_start(c);
	story("enable", "1");
	node_kill(c, 0);
	node_start(c, 0);
	story("guarded", "1");
	int mirror = mirror_up(c, mirror_key_file(c, 0, "all"), "1", NULL);
	mirror_sync(c, mirror);
	script_says(c, "test -e $m2/a/1", "");
	assert_int_equal(node_end(c, mirror), 0);
	script_says(c,
		    "for place in $d1 $m1/a $d2 *.log; do grep -rsqF '$2a$10$' $place && echo "
		    "$place; done |\n"
		    "  sed \"s|$d1|member|\"",
		    "member\n");
}

static void users_outlast_a_restore_and_reach_a_new_member(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(2, "");

	cluster_start(c);
	story("enable", "1");
	script_says(c, "ctl1 snapshot save saved", NULL);
	assert_int_equal(node_end(c, 0), 0);
	assert_int_equal(node_end(c, 1), 0);
	script_says(c, "rm -r $d1 $d2; $ctl snapshot restore saved $d1", NULL);
	snprintf(c->nodes[0].cluster, sizeof(c->nodes[0].cluster), "n1=127.0.0.1:%d",
		 c->nodes[0].port);
	node_start(c, 0);
	story("guarded", "1");
	script_says(c, path("ctl1 member add n2 127.0.0.1:%d 2>&1", c->nodes[1].port), NULL);
	node_start(c, 1);
	script_says(c, path("grep -c 'installed a snapshot' %s", c->nodes[1].log), "1\n");
	story("guarded", "12");
}

/* Turns each copy of a text into capitals in the store of n1, and recovers that node. */
static void damage_and_recover(struct cluster *c, const char *text)
{
	assert_int_equal(node_end(c, 0), 0);
	script_says(c,
		    path("LC_ALL=C sed -i 's|%s|\\U&|g' $d1/store/data.mdb\n"
			 "$ctl recover $d1 2>&1 | grep -c 'etcd-auth disable /'",
			 text),
		    "1\n");
	node_start(c, 0);
	cluster_leader(c);
}

static void damaged_users_leave_the_port_closed(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(1, "etcd_root=keys");

	cluster_start(c);
	story("enable", "1");
	damage_and_recover(c, "$2a$10");
	story("closed", "1");
	script_says(c, "ctl1 etcd-auth disable / | grep -c 'off for /:'", "1\n");
	story("enable", "1");
	/* This time the damage hits the name under which the users are stored. */
	damage_and_recover(c, "auth/");
	story("closed", "1");
}

static void a_majority_of_a_new_cluster_can_enable_authentication(void **state)
{
	(void)state;
	struct cluster *c = cluster_serving(3, "timeout=25");

	node_spawn(c, 0);
	node_start(c, 1);
	node_wait(c, 0);
	cluster_leader(c);
	story("unguarded", "1");
	story("enable", "1");
}

static void a_narrow_role_takes_neither_the_room_nor_the_history_of_root(void **state)
{
	static const char *const ways[] = {"add", "replace", "delete", "lease"};

	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
		struct cluster *c = cluster_serving(1, "quota=16M");

		cluster_start(c);
		story("enable", "1");
		script_says(c, "echo good >$m1/f", "");
		const int good = (int)node_number(c, 0, "revision");
		script_says(c, "echo bad >$m1/f", "");
		setenv("WAY", ways[i], 1);
		story("runaway", "1");
		script_says(c, path("head -c 300K /dev/urandom >$m1/new; cat $m1/f@%d", good),
			    "good\n");
		assert_int_equal(cluster_teardown(state), 0);
	}
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(rights_and_tokens_hold_on_all_members_at_once),
		TEST(a_watch_does_not_pass_to_a_new_user_of_the_same_name),
		TEST(nodes_with_a_root_above_or_below_refuse_all_clients),
		TEST(users_outlast_a_crash_but_reach_no_mirror),
		TEST(users_outlast_a_restore_and_reach_a_new_member),
		TEST(a_narrow_role_takes_neither_the_room_nor_the_history_of_root),
		TEST(damaged_users_leave_the_port_closed),
		TEST(a_majority_of_a_new_cluster_can_enable_authentication),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
