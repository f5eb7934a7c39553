/* Tests machines that are rolled back to a snapshot of their disk, and clones of machines. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ID_BYTES 32
#define WENT_BACK "went back to older data"

struct sight {
	const struct cluster *c;
	int node;
	const char *text;
};

static const char *in(const struct cluster *c, int i, const char *name)
{
	return path("%s/%s", c->nodes[i].mount, name);
}

static const char *snapshot_of(const struct cluster *c, int i)
{
	return path("%s.snapshot", c->nodes[i].data);
}

static void take_snapshot(struct cluster *c, int i)
{
	node_stop(c, i);
	dir_copy(c->nodes[i].data, snapshot_of(c, i));
	node_continue(c, i);
	unlink(path("%s/ctl", snapshot_of(c, i)));
}

static void roll_back(struct cluster *c, int i)
{
	node_kill(c, i);
	dir_remove(c->nodes[i].data);
	dir_copy(snapshot_of(c, i), c->nodes[i].data);
}

static const char *id_of(const struct cluster *c, int i)
{
	char id[ID_BYTES];
	assert_true(node_field(c, i, "id", id, sizeof(id)));
	return path("%s", id);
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
	return node_field(s->c, s->node, "id", id, sizeof(id)) && strcmp(id, s->text) != 0 &&
	       node_field(s->c, s->node, "role", role, sizeof(role)) &&
	       strcmp(role, "learner") != 0 &&
	       node_field(s->c, s->node, "health", health, sizeof(health)) &&
	       strcmp(health, "ok") == 0;
}

static void await_healed(const struct cluster *c, int i, const char *old_id)
{
	if (!wait_until(log_says, &(struct sight){c, i, WENT_BACK}, CLUSTER_WAIT_MS))
		cluster_fail("%s does not say that it went back", c->nodes[i].name);
	if (!wait_until(is_new_voter, &(struct sight){c, i, old_id}, CLUSTER_WAIT_MS))
		cluster_fail("%s does not become a voter under a new id", c->nodes[i].name);
}

static void write_some(struct cluster *c, int i, const char *text)
{
	for (int k = 0; k < 10; k++)
		assert_int_equal(file_write(in(c, i, path("f%d", k)), text), 0);
	cluster_settle(c);
}

static void make_leader(struct cluster *c, int i)
{
	struct run_result r;
	tallyctl(c, i, &r, "move-leader", c->nodes[i].name, NULL);
	run_done(&r);
	assert_int_equal(cluster_leader(c), i);
}

static void a_follower_that_only_lacks_entries_heals_also_from_the_same_snapshot_again(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "");
	int leader = cluster_leader(c), victim = (leader + 1) % 3;
	const char *first_id = id_of(c, victim);
	write_some(c, leader, "old");
	take_snapshot(c, victim);
	write_some(c, leader, "new");

	roll_back(c, victim);
	node_start(c, victim);
	await_healed(c, victim, first_id);
	assert_true(file_is(in(c, victim, "f9"), "new"));

	const char *second_id = id_of(c, victim);
	roll_back(c, victim);
	assert_int_equal(truncate(c->nodes[victim].log, 0), 0);
	node_start(c, victim);
	await_healed(c, victim, second_id);
	assert_string_not_equal(id_of(c, victim), first_id);
	assert_true(file_is(in(c, victim, "f9"), "new"));
}

static bool put_succeeds(void *ctx)
{
	const struct sight *s = ctx;
	struct run_result r;
	tallyctl(s->c, s->node, &r, "put", s->text, "closed", NULL);
	int status = r.status;
	run_done(&r);
	return status == 0;
}

/* The node starts once after its snapshot, so its boot count repeats after the rollback. */
static struct cluster *work_after_a_snapshot(int victim, const char **old_id)
{
	cluster_require();
	struct cluster *c = cluster_new(3, "");
	cluster_secret(c);
	cluster_start(c);
	*old_id = id_of(c, victim);
	write_some(c, victim, "old");
	take_snapshot(c, victim);
	assert_int_equal(node_end(c, victim), 0);
	node_start(c, victim);
	write_some(c, victim, "new");
	return c;
}

static void a_write_on_a_former_leader_is_not_answered_by_an_old_entry(void **state)
{
	(void)state;
	const char *old_id;
	struct cluster *c = work_after_a_snapshot(2, &old_id);
	make_leader(c, 2);

	roll_back(c, 2);
	node_spawn(c, 2);
	assert_true(wait_until(put_succeeds, &(struct sight){c, 2, "firewall"}, CLUSTER_WAIT_MS));
	assert_true(file_is(in(c, 0, "firewall"), "closed"));
	await_healed(c, 2, old_id);
	assert_true(file_is(in(c, 2, "f9"), "new"));
}

static bool save_succeeds(void *ctx)
{
	const struct sight *s = ctx;
	return file_write(in(s->c, s->node, s->text), "off") == 0;
}

/* The other nodes have restarted and remember nothing, so only the log can reveal the rollback. The
 * node is mounted by then. While it heals, the save must not land in the bare mount point. */
static void a_node_that_starts_before_the_others_heals_while_it_is_mounted(void **state)
{
	(void)state;
	const char *old_id;
	struct cluster *c = work_after_a_snapshot(2, &old_id);
	roll_back(c, 2);
	assert_int_equal(node_end(c, 0), 0);
	assert_int_equal(node_end(c, 1), 0);

	node_start(c, 2);
	node_spawn(c, 0);
	node_spawn(c, 1);
	assert_true(wait_until(save_succeeds, &(struct sight){c, 2, "sshd"}, CLUSTER_WAIT_MS));
	await_healed(c, 2, old_id);
	node_wait(c, 0);
	assert_true(file_is(in(c, 0, "sshd"), "off"));
	assert_true(file_is(in(c, 2, "f9"), "new"));
}

/* Runs node 3 as a clone of node 2. The cluster must refuse the clone. */
static void run_clone(struct cluster *c, const char *host)
{
	struct run_result r;
	char health[400];
	struct cluster_node *clone = &c->nodes[3];
	dir_remove(clone->data);
	dir_copy(snapshot_of(c, 2), clone->data);
	unlink(clone->log);
	memcpy(clone->name, c->nodes[2].name, sizeof(clone->name));
	snprintf(clone->options, sizeof(clone->options), "listen=%s:%d", host, clone->port);
	node_start(c, 3);
	if (!wait_until(log_says, &(struct sight){c, 3, "this node is a clone of n3"},
			CLUSTER_WAIT_MS))
		cluster_fail("the clone does not say that it is one");
	assert_true(node_field(c, 3, "health", health, sizeof(health)));
	assert_non_null(strstr(health, "refused: this node is a clone"));
	tallyctl(c, 3, &r, "put", "of-clone", "x", NULL);
	assert_int_not_equal(r.status, 0);
	run_done(&r);
	assert_int_equal(file_write(in(c, 2, "during"), host), 0);
	assert_int_equal(node_end(c, 3), 0);
	assert_int_equal(file_write(in(c, 2, "after"), host), 0);
	assert_true(file_is(in(c, 0, "after"), host));
}

static void a_clone_is_refused_and_the_original_stays(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(4, "");
	cluster_secret(c);
	for (int i = 0; i < 4; i++)
		snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster),
			 "n1=127.0.0.1:%d/n2=127.0.0.1:%d/n3=127.0.0.1:%d", c->nodes[0].port,
			 c->nodes[1].port, c->nodes[2].port);
	for (int i = 0; i < 3; i++)
		node_spawn(c, i);
	for (int i = 0; i < 3; i++)
		node_wait(c, i);
	write_some(c, 2, "old");
	const char *id = id_of(c, 2);
	take_snapshot(c, 2);

	make_leader(c, 0);
	run_clone(c, "127.0.0.1");
	make_leader(c, 2);
	run_clone(c, "0.0.0.0");
	assert_string_equal(id_of(c, 2), id);
}

static void restarts_and_a_rollback_of_all_machines_are_not_mistaken(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "");
	for (int i = 0; i < 3; i++) {
		write_some(c, i, "before");
		if (i == 0)
			assert_int_equal(node_end(c, i), 0);
		else
			node_kill(c, i);
		node_start(c, i);
		cluster_leader(c);
	}
	for (int i = 0; i < 3; i++) {
		write_some(c, i, "kept");
		take_snapshot(c, i);
	}
	for (int i = 0; i < 3; i++)
		node_kill(c, i);
	cluster_start(c);
	write_some(c, 0, "undone");

	for (int i = 0; i < 3; i++)
		roll_back(c, i);
	/* The others wait only one election timeout for the machine with the newest snapshot. */
	node_start(c, 2);
	node_spawn(c, 0);
	node_start(c, 1);
	node_wait(c, 0);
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
		STORY(a_follower_that_only_lacks_entries_heals_also_from_the_same_snapshot_again),
		STORY(a_write_on_a_former_leader_is_not_answered_by_an_old_entry),
		STORY(a_node_that_starts_before_the_others_heals_while_it_is_mounted),
		STORY(a_clone_is_refused_and_the_original_stays),
		STORY(restarts_and_a_rollback_of_all_machines_are_not_mistaken),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
