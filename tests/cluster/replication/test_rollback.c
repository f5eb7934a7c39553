/* Tests machines that are rolled back to a snapshot of their disk, and clones of machines.
 *
 * A rolled-back member has forgotten votes and entries that it has promised to keep, so it must
 * rejoin under a new id.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. node_pause sends
 * SIGSTOP. cluster_leader also waits for an election. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N1, N2, N3, N4 }; /* The indexes of the nodes. */

#define ID_BYTES 32
#define WENT_BACK "went back to older data"

struct sight {
	const struct cluster *c;
	int node;
	const char *text;
};

/* Returns the path of `name` in the mount of node i. */
static const char *in(const struct cluster *c, int i, const char *name)
{
	return path("%s/%s", c->nodes[i].mount, name);
}

static const char *snapshot_of(const struct cluster *c, int i)
{
	return path("%s.snapshot", c->nodes[i].data);
}

static void take_disk_snapshot(struct cluster *c, int i)
{
	node_pause(c, i);
	dir_copy(c->nodes[i].data, snapshot_of(c, i));
	node_resume(c, i);
	unlink(path("%s/ctl", snapshot_of(c, i)));
}

static void kill_and_restore_disk_snapshot(struct cluster *c, int i)
{
	node_kill(c, i);
	dir_remove(c->nodes[i].data);
	dir_copy(snapshot_of(c, i), c->nodes[i].data);
}

static const char *id_of(const struct cluster *c, int i)
{
	char id[ID_BYTES];
	assert_true(node_status_field(c, i, "id", id, sizeof(id)));
	return formatted("%s", id);
}

static bool log_says(void *ctx)
{
	const struct sight *s = ctx;
	size_t size;
	char *log = file_load(s->c->nodes[s->node].log, &size);
	bool says = log && strstr(log, s->text);
	free(log);
	return says;
}

/* True once the node is a healthy voter with a new id. `text` is the old id. */
static bool is_new_voter(void *ctx)
{
	const struct sight *s = ctx;
	char id[ID_BYTES], role[16], health[400];
	return node_status_field(s->c, s->node, "id", id, sizeof(id)) && strcmp(id, s->text) != 0 &&
	       node_status_field(s->c, s->node, "role", role, sizeof(role)) &&
	       strcmp(role, "learner") != 0 &&
	       node_status_field(s->c, s->node, "health", health, sizeof(health)) &&
	       strcmp(health, "ok") == 0;
}

static void assert_rejoins_under_new_id(const struct cluster *c, int i, const char *old_id)
{
	if (!wait_until(log_says, &(struct sight){c, i, WENT_BACK}, CLUSTER_WAIT_MS))
		cluster_fail("%s does not say that it went back", c->nodes[i].name);
	if (!wait_until(is_new_voter, &(struct sight){c, i, old_id}, CLUSTER_WAIT_MS))
		cluster_fail("%s does not become a voter under a new id", c->nodes[i].name);
}

static void write_f0_to_f9(struct cluster *c, int i, const char *text)
{
	for (int k = 0; k < 10; k++)
		assert_int_equal(file_write(in(c, i, path("f%d", k)), text), 0);
	cluster_settle(c);
}

static void make_leader(struct cluster *c, int i)
{
	struct run_result r;
	tallyctl(c, i, &r, "move-leader", c->nodes[i].name, NULL);
	run_result_free(&r);
	assert_int_equal(cluster_leader(c), i);
}

static void follower_rejoins_after_each_restore_of_the_same_disk_snapshot(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, /*options=*/"");
	int leader = cluster_leader(c), victim = (leader + 1) % 3;
	const char *first_id = id_of(c, victim);
	write_f0_to_f9(c, leader, "old");
	take_disk_snapshot(c, victim);
	write_f0_to_f9(c, leader, "new");

	kill_and_restore_disk_snapshot(c, victim);
	node_start(c, victim);
	assert_rejoins_under_new_id(c, victim, first_id);
	assert_true(file_is(in(c, victim, "f9"), "new"));

	const char *second_id = id_of(c, victim);
	kill_and_restore_disk_snapshot(c, victim);
	assert_int_equal(truncate(c->nodes[victim].log, 0), 0);
	node_start(c, victim);
	assert_rejoins_under_new_id(c, victim, second_id);
	assert_string_not_equal(id_of(c, victim), first_id);
	assert_true(file_is(in(c, victim, "f9"), "new"));
}

static bool put_succeeds(void *ctx)
{
	const struct sight *s = ctx;
	struct run_result r;
	tallyctl(s->c, s->node, &r, "put", s->text, "closed", NULL);
	int status = r.status;
	run_result_free(&r);
	return status == 0;
}

/* The node starts once after its snapshot, so its boot count repeats after the rollback. */
static struct cluster *start_and_write_past_disk_snapshot(int victim, const char **old_id)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, /*options=*/"");
	cluster_secret(c);
	cluster_start(c);
	*old_id = id_of(c, victim);
	write_f0_to_f9(c, victim, "old");
	take_disk_snapshot(c, victim);
	assert_int_equal(node_terminate(c, victim), 0);
	node_start(c, victim);
	write_f0_to_f9(c, victim, "new");
	return c;
}

/* The restored n3 reuses the ids of its earlier commands. Its put must really be applied, and not
 * dropped as a duplicate. */
static void write_on_a_restored_leader_is_not_mistaken_for_an_old_entry(void **state)
{
	(void)state;
	const char *old_id;
	struct cluster *c = start_and_write_past_disk_snapshot(N3, &old_id);
	make_leader(c, N3);

	kill_and_restore_disk_snapshot(c, N3);
	node_spawn(c, N3);
	assert_true(wait_until(put_succeeds, &(struct sight){c, N3, "firewall"}, CLUSTER_WAIT_MS));
	assert_true(file_is(in(c, N1, "firewall"), "closed"));
	assert_rejoins_under_new_id(c, N3, old_id);
	assert_true(file_is(in(c, N3, "f9"), "new"));
}

static bool save_succeeds(void *ctx)
{
	const struct sight *s = ctx;
	return file_write(in(s->c, s->node, s->text), "off") == 0;
}

/* The other nodes have restarted and remember nothing, so only the log can reveal the rollback. The
 * node is mounted by then. While it heals, the save must not land in the bare mount point. */
static void restored_node_that_starts_first_rejoins_while_mounted(void **state)
{
	(void)state;
	const char *old_id;
	struct cluster *c = start_and_write_past_disk_snapshot(N3, &old_id);
	kill_and_restore_disk_snapshot(c, N3);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_int_equal(node_terminate(c, N2), 0);

	node_start(c, N3);
	node_spawn(c, N1);
	node_spawn(c, N2);
	assert_true(wait_until(save_succeeds, &(struct sight){c, N3, "sshd"}, CLUSTER_WAIT_MS));
	assert_rejoins_under_new_id(c, N3, old_id);
	node_await_mount(c, N1);
	assert_true(file_is(in(c, N1, "sshd"), "off"));
	assert_true(file_is(in(c, N3, "f9"), "new"));
}

/* Starts the fourth node as a clone of n3, listening on `host`. The cluster must refuse the clone,
 * while n3 keeps working. */
static void assert_clone_of_n3_is_refused(struct cluster *c, const char *host)
{
	struct run_result r;
	char health[400];
	struct cluster_node *clone = &c->nodes[N4];
	dir_remove(clone->data);
	dir_copy(snapshot_of(c, N3), clone->data);
	unlink(clone->log);
	memcpy(clone->name, c->nodes[N3].name, sizeof(clone->name));
	snprintf(clone->options, sizeof(clone->options), "listen=%s:%d", host, clone->port);
	node_start(c, N4);
	if (!wait_until(log_says, &(struct sight){c, N4, "this node is a clone of n3"},
			CLUSTER_WAIT_MS))
		cluster_fail("the clone does not say that it is one");
	assert_true(node_status_field(c, N4, "health", health, sizeof(health)));
	assert_non_null(strstr(health, "refused: this node is a clone"));
	tallyctl(c, N4, &r, "put", "of-clone", "x", NULL);
	assert_int_not_equal(r.status, 0);
	run_result_free(&r);
	assert_int_equal(file_write(in(c, N3, "during"), host), 0);
	assert_int_equal(node_terminate(c, N4), 0);
	assert_int_equal(file_write(in(c, N3, "after"), host), 0);
	assert_true(file_is(in(c, N1, "after"), host));
}

/* The original n3 is first a follower, and then the leader. */
static void a_clone_is_refused_and_the_original_stays(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(4, /*options=*/"");
	cluster_secret(c);
	for (int i = 0; i < 4; i++)
		snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster),
			 "n1=127.0.0.1:%d/n2=127.0.0.1:%d/n3=127.0.0.1:%d", c->nodes[N1].port,
			 c->nodes[N2].port, c->nodes[N3].port);
	for (int i = 0; i < 3; i++)
		node_spawn(c, i);
	for (int i = 0; i < 3; i++)
		node_await_mount(c, i);
	write_f0_to_f9(c, N3, "old");
	const char *id = id_of(c, N3);
	take_disk_snapshot(c, N3);

	make_leader(c, N1);
	assert_clone_of_n3_is_refused(c, "127.0.0.1");
	make_leader(c, N3);
	assert_clone_of_n3_is_refused(c, "0.0.0.0");
	assert_string_equal(id_of(c, N3), id);
}

/* Neither single restarts, nor a crash of all, nor restoring all three snapshots together may cause
 * the message. */
static void restarting_or_restoring_all_nodes_is_not_reported_as_a_rollback(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, /*options=*/"");
	for (int i = 0; i < 3; i++) {
		write_f0_to_f9(c, i, "before");
		if (i == 0)
			assert_int_equal(node_terminate(c, i), 0);
		else
			node_kill(c, i);
		node_start(c, i);
		cluster_leader(c);
	}
	for (int i = 0; i < 3; i++) {
		write_f0_to_f9(c, i, "kept");
		take_disk_snapshot(c, i);
	}
	for (int i = 0; i < 3; i++)
		node_kill(c, i);
	cluster_start(c);
	write_f0_to_f9(c, N1, "undone");

	for (int i = 0; i < 3; i++)
		kill_and_restore_disk_snapshot(c, i);
	/* The others wait only one election timeout for the machine with the newest snapshot. */
	node_start(c, N3);
	node_spawn(c, N1);
	node_start(c, N2);
	node_await_mount(c, N1);
	cluster_leader(c);
	for (int i = 0; i < 3; i++) {
		assert_true(file_is(in(c, i, "f9"), "kept"));
		assert_int_equal(file_write(in(c, i, "last"), "x"), 0);
		assert_false(log_says(&(struct sight){c, i, WENT_BACK}));
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(follower_rejoins_after_each_restore_of_the_same_disk_snapshot),
		STORY(write_on_a_restored_leader_is_not_mistaken_for_an_old_entry),
		STORY(restored_node_that_starts_first_rejoins_while_mounted),
		STORY(a_clone_is_refused_and_the_original_stays),
		STORY(restarting_or_restoring_all_nodes_is_not_reported_as_a_rollback),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
