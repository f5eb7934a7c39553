/* Tests membership changes. Clusters grow, shrink, lose machines for good, and take back machines
 * that have lost all their data.
 *
 * A node's option cluster= lists the members that it contacts at its first start. A learner gets
 * the log but has no vote, and an added node is promoted once it has caught up, unless --learner
 * was given.
 *
 * - In scripts, $d1 is the data directory of node n1, and ctl1 runs tallyctl on it. Likewise for n2
 *   and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - node_pause sends SIGSTOP.
 * - cluster_leader also waits for an election. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define SUCCEEDS 0
#define FAILS 1
#define USAGE_ERROR 2

enum { N1, N2, N3, N4 }; /* The indexes of the nodes. */

/* Sets node i's cluster= to the first `count` nodes. */
static void set_cluster_option(struct cluster *c, int i, int count)
{
	const char *list = "";
	for (int m = 0; m < count; m++)
		list = formatted("%s%s%s=127.0.0.1:%d", list, m ? "/" : "", c->nodes[m].name,
				 c->nodes[m].port);
	snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster), "%s", list);
}

static const char *address(const struct cluster *c, int i)
{
	return formatted("127.0.0.1:%d", c->nodes[i].port);
}

/* Runs tallyctl against node i and checks the exit status. A refusal must be one line that contains
 * `word`. */
#define assert_tallyctl(c, i, status_wanted, word, ...)                                            \
	do {                                                                                       \
		struct run_result r_;                                                              \
		tallyctl(c, i, &r_, __VA_ARGS__, NULL);                                            \
		assert_result(&r_, __LINE__, status_wanted, word);                                 \
	} while (0)

static void assert_result(struct run_result *r, int line, int status, const char *word)
{
	const char *end = strchr(r->err, '\n');
	bool one_line = end && end[1] == '\0';
	if (r->status != status || (status != 0 && (!one_line || !strstr(r->err, word))))
		cluster_fail("line %d: status %d, said: %s, and on stderr: %s", line, r->status,
			     r->out, r->err);
	run_result_free(r);
}

/* --- what @members and @status say --- */

struct sight {
	const struct cluster *c;
	int viewer;
	const char *name;
	const char *what;
};

/* Gets the id and role of `name` from the viewer's @members. Returns false if it is not listed. */
static bool member_line(const struct cluster *c, int viewer, const char *name, char id[32],
			char role[16])
{
	char text[4096], of[64];
	if (file_read(path("%s/@members", c->nodes[viewer].mount), text, sizeof(text)) < 0)
		return false;
	for (char *line = text, *rest; (line = strtok_r(line, "\n", &rest)); line = NULL)
		if (sscanf(line, "%31s %63s %*s %15s", id, of, role) == 3 && strcmp(of, name) == 0)
			return true;
	return false;
}

static bool has_role(void *ctx)
{
	const struct sight *s = ctx;
	char id[32], role[16];
	bool listed = member_line(s->c, s->viewer, s->name, id, role);
	return strcmp(listed ? role : "none", s->what) == 0;
}

/* Waits until the viewer sees `name` as a "voter", a "learner" or not at all ("none"). */
static void await_role(const struct cluster *c, int viewer, const char *name, const char *role)
{
	struct sight s = {c, viewer, name, role};
	if (!wait_until(has_role, &s, CLUSTER_WAIT_MS))
		cluster_fail("%s does not become %s in the eyes of %s", name, role,
			     c->nodes[viewer].name);
}

static bool health_says(void *ctx)
{
	const struct sight *s = ctx;
	char text[400];
	return node_status_field(s->c, s->viewer, "health", text, sizeof(text)) &&
	       strstr(text, s->what);
}

static void await_health(const struct cluster *c, int i, const char *word)
{
	struct sight s = {.c = c, .viewer = i, .what = word};
	if (!wait_until(health_says, &s, CLUSTER_WAIT_MS)) {
		char text[400] = "";
		node_status_field(c, i, "health", text, sizeof(text));
		cluster_fail("the health of %s does not say \"%s\": %s", c->nodes[i].name, word,
			     text);
	}
}

static void wipe(struct cluster *c, int i)
{
	dir_remove(c->nodes[i].data);
	assert_int_equal(mkdir(c->nodes[i].data, 0700), 0);
}

/* --- a write load that must never fail --- */

struct load {
	struct cluster *c;
	pthread_t thread;
	atomic_bool stop;
	int error;
	int written;
};

static void *keep_writing(void *arg)
{
	struct load *l = arg;
	while (!atomic_load(&l->stop) && l->error == 0) {
		l->error = file_write(path("%s/load-%d", l->c->nodes[N1].mount, l->written),
				      formatted("%d", l->written));
		l->written += l->error == 0;
	}
	return NULL;
}

static void load_begin(struct load *l, struct cluster *c)
{
	*l = (struct load){.c = c};
	assert_int_equal(pthread_create(&l->thread, NULL, keep_writing, l), 0);
}

static void load_end(struct load *l)
{
	atomic_store(&l->stop, true);
	pthread_join(l->thread, NULL);
	if (l->error)
		cluster_fail("write number %d failed: %s", l->written, strerror(-l->error));
}

static void assert_has_all_writes(const struct load *l, int node)
{
	for (int i = 0; i < l->written; i++)
		if (!file_is(path("%s/load-%d", l->c->nodes[node].mount, i), formatted("%d", i)))
			cluster_fail("%s has lost load-%d of %d", l->c->nodes[node].name, i,
				     l->written);
}

/* Adds node i as a member and starts it. The cluster then has i + 1 voters. */
static void add_and_start_member(struct cluster *c, int i)
{
	set_cluster_option(c, i, i + 1);
	assert_tallyctl(c, N1, SUCCEEDS, "", "member", "add", c->nodes[i].name, address(c, i));
	node_start(c, i);
	await_role(c, N1, c->nodes[i].name, "voter");
	await_role(c, i, c->nodes[i].name, "voter");
}

/* A thread writes through n1 all the time, and no write may fail. The removals are requested on n1
 * and n2 by turns. */
static void a_cluster_grows_from_one_to_five_and_shrinks_again_under_load(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(5, DEFAULT_OPTIONS);
	struct load l;
	set_cluster_option(c, N1, /*count=*/1);
	node_start(c, N1);
	cluster_leader(c);
	load_begin(&l, c);
	for (int i = 1; i < 5; i++)
		add_and_start_member(c, i);
	load_end(&l);
	for (int i = 0; i < 5; i++)
		assert_has_all_writes(&l, i);
	load_begin(&l, c);
	for (int i = 4; i > 0; i--) {
		assert_tallyctl(c, i % 2, SUCCEEDS, "", "member", "remove", c->nodes[i].name);
		await_role(c, N1, c->nodes[i].name, "none");
		await_health(c, i, "removed");
		assert_int_equal(node_terminate(c, i), 0);
	}
	load_end(&l);
	assert_has_all_writes(&l, N1);
	assert_tallyctl(c, N1, FAILS, "last voter", "member", "remove", "n1");
}

static bool is_silent(void *ctx)
{
	const struct sight *s = ctx;
	char text[100];
	return node_status_field(s->c, s->viewer, "silent", text, sizeof(text)) &&
	       strcmp(text, s->what) == 0;
}

/* The viewer must report the member `dead` as silent, and itself as healthy. */
static void assert_silent(const struct cluster *c, int viewer, const char *dead)
{
	struct sight s = {.c = c, .viewer = viewer, .what = dead};
	struct run_result r;
	char text[1000];
	unsigned heard = 0;
	if (!wait_until(is_silent, &s, CLUSTER_WAIT_MS))
		cluster_fail("%s does not say that %s is silent", c->nodes[viewer].name, dead);
	assert_true(file_read(path("%s/@members", c->nodes[viewer].mount), text, sizeof(text)) > 0);
	assert_int_equal(sscanf(strstr(text, formatted(" %s ", dead)), " %*s %*s voter %u", &heard),
			 1);
	assert_true(heard >= 5);
	tallyctl(c, viewer, &r, "status", "--health", NULL);
	assert_int_equal(r.status, 0);
	assert_non_null(strstr(r.out, formatted(" healthy, but gets no messages from %s\n", dead)));
	run_result_free(&r);
}

/* Of the three members n1 to n3, a follower dies, and the others must report it as silent. n4
 * replaces it. */
static void member_remove_and_add_replace_a_dead_member(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(4, DEFAULT_OPTIONS);
	for (int i = 0; i < 3; i++) {
		set_cluster_option(c, i, /*count=*/3);
		node_spawn(c, i);
	}
	for (int i = 0; i < 3; i++)
		node_await_mount(c, i);
	int leader = cluster_leader(c), dead = leader == 2 ? 1 : 2;
	int other = 3 - leader - dead;
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "kept"), 0);
	cluster_settle(c);
	node_kill(c, dead);
	/* tallyctl recover waits 5 seconds for the daemon to exit. The dead member needs that long
	 * anyway to count as silent. */
	assert_tallyctl(c, leader, FAILS, "in use by the tallyfs daemon with process ID", "recover",
			c->nodes[leader].data);
	assert_silent(c, leader, c->nodes[dead].name);
	assert_silent(c, other, c->nodes[dead].name);
	assert_tallyctl(c, other, SUCCEEDS, "", "member", "remove", c->nodes[dead].name);
	assert_tallyctl(c, other, SUCCEEDS, "", "member", "add", "n4", address(c, N4));
	/* The new node starts with its own cluster=, which names one existing member and itself. */
	snprintf(c->nodes[N4].cluster, sizeof(c->nodes[N4].cluster), "%s=%s/n4=%s",
		 c->nodes[other].name, address(c, other), address(c, N4));
	node_start(c, N4);
	await_role(c, other, "n4", "voter");
	assert_true(file_is(path("%s/f", c->nodes[N4].mount), "kept"));
	/* The new node votes: with the one remaining member, it forms a quorum. */
	node_kill(c, leader);
	cluster_leader(c);
	assert_int_equal(file_write(path("%s/g", c->nodes[N4].mount), "goes on"), 0);
	assert_true(file_is(path("%s/g", c->nodes[other].mount), "goes on"));
	/* The health check comes before the node knows of the loss. It waits, but answers before
	 * tallyctl times out. */
	struct run_result r;
	node_kill(c, N4);
	tallyctl(c, other, &r, "status", "--health", NULL);
	if (r.status != 1 || !strstr(r.out, " unhealthy: no leader: "))
		cluster_fail("health: status %d: %s%s", r.status, r.out, r.err);
	run_result_free(&r);
}

/* Under its old id, the node could vote twice in a term, or deny entries that it has
 * acknowledged. */
static void follower_that_lost_its_data_rejoins_under_a_new_id(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	char before[32], id[32], role[16];
	int lost = (cluster_leader(c) + 1) % 3, other = (lost + 1) % 3;
	for (int i = 0; i < 20; i++)
		assert_int_equal(
			file_write(path("%s/f%d", c->nodes[N1].mount, i), formatted("%d", i)), 0);
	assert_true(member_line(c, other, c->nodes[lost].name, before, role));
	/* The node loses its data three times, and must not be trusted after any of them. The third
	 * time, its node file survives. */
	for (int round = 0; round < 3; round++) {
		node_kill(c, lost);
		if (round < 2) {
			wipe(c, lost);
		} else {
			dir_remove(path("%s/wal", c->nodes[lost].data));
			dir_remove(path("%s/store", c->nodes[lost].data));
		}
		node_start(c, lost);
		await_role(c, lost, c->nodes[lost].name, "voter");
		await_role(c, other, c->nodes[lost].name, "voter");
		assert_true(member_line(c, other, c->nodes[lost].name, id, role));
		assert_string_not_equal(id, before);
		memcpy(before, id, sizeof(before));
		for (int i = 0; i < 20; i++)
			assert_true(file_is(path("%s/f%d", c->nodes[lost].mount, i),
					    formatted("%d", i)));
	}
	await_health(c, lost, "ok");
	/* The node is now an ordinary member. It survives a restart, and the loss of another
	 * member. */
	assert_int_equal(node_terminate(c, lost), 0);
	node_start(c, lost);
	node_kill(c, other);
	cluster_leader(c);
	assert_int_equal(file_write(path("%s/again", c->nodes[lost].mount), "yes"), 0);
}

/* Replaces `from` by `to` in the node's files. LMDB may have old copies of a page, so every
 * occurrence is changed. */
static void replace_in_data_files(const struct cluster *c, int node, const char *files,
				  const char *from, const char *to)
{
	struct run_result r;
	run_shell(&r, "cd %s && grep -q '%s' %s && LC_ALL=C sed -i 's/%s/%s/g' %s",
		  c->nodes[node].data, from, files, from, to, files);
	if (r.status != 0)
		cluster_fail("nothing to damage in %s: %s", files, r.err);
	run_result_free(&r);
}

/* The damage is first in the store, and then in the log's magic number. The node must get a new id
 * each time, and delete the damaged store once it has caught up. Nobody knows what the log had. */
static void node_with_damaged_data_rejoins_with_a_fresh_copy(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	char before[32], id[32], role[16];
	int lost = (cluster_leader(c) + 1) % 3, other = (lost + 1) % 3;
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "what a bit was flipped in"),
			 0);
	cluster_settle(c);
	assert_true(member_line(c, other, c->nodes[lost].name, before, role));
	for (int round = 0; round < 2; round++) {
		assert_int_equal(node_terminate(c, lost), 0);
		if (round == 0)
			replace_in_data_files(c, lost, "store/data.mdb", "what a bit",
					      "what A bit");
		else
			replace_in_data_files(c, lost, "wal/*.wal", "tallywal", "tallyWal");
		node_start(c, lost);
		await_role(c, lost, c->nodes[lost].name, "voter");
		await_role(c, other, c->nodes[lost].name, "voter");
		assert_true(member_line(c, other, c->nodes[lost].name, id, role));
		assert_string_not_equal(id, before);
		memcpy(before, id, sizeof(before));
		assert_true(
			file_is(path("%s/f", c->nodes[lost].mount), "what a bit was flipped in"));
		assert_script_succeeds(
			c, formatted("while test -e $d%d/node.damaged; do sleep 0.01; done",
				     lost + 1));
		const char *kept = path("%s/store.kept.1", c->nodes[lost].data);
		assert_int_equal(access(kept, F_OK) == 0, round == 1);
		assert_int_equal(access(path("%s/store.damaged", c->nodes[lost].data), F_OK), -1);
		assert_int_equal(access(path("%s/wal.damaged", c->nodes[lost].data), F_OK), -1);
	}
	await_health(c, lost, "ok");
}

/* Starts n1 as a cluster of one, as `tallyctl init` does, and lets the other nodes join it. */
static struct cluster *cluster_grown_to(int count)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, DEFAULT_OPTIONS);
	set_cluster_option(c, N1, 1);
	node_start(c, N1);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "what a bit"), 0);
	for (int i = N2; i < count; i++) {
		set_cluster_option(c, i, i + 1);
		assert_tallyctl(c, N1, SUCCEEDS, "", "member", "add", c->nodes[i].name,
				address(c, i));
		node_start(c, i);
		await_role(c, N1, c->nodes[i].name, "voter");
	}
	cluster_settle(c);
	return c;
}

/* n1's cluster= names only itself, but it is no longer the only voter. So it must fetch a fresh
 * copy, and need not keep the damaged one. */
static void first_member_replaces_its_damaged_data(void **state)
{
	(void)state;
	struct cluster *c = cluster_grown_to(3);
	assert_int_equal(node_terminate(c, N1), 0);
	replace_in_data_files(c, N1, "store/data.mdb", "what a bit", "what A bit");
	node_start(c, N1);
	await_role(c, N1, "n1", "voter");
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "what a bit"));
	assert_int_equal(access(path("%s/store.kept.1", c->nodes[N1].data), F_OK), -1);
}

/* n2 has the only copy, although its cluster= still names the removed n1. It must refuse to start,
 * and suggest recover. */
static void last_member_leaves_its_damaged_data_in_place(void **state)
{
	(void)state;
	const char *argv[16];
	struct run_result r;
	struct cluster *c = cluster_grown_to(2);
	assert_tallyctl(c, N2, SUCCEEDS, "", "member", "remove", "n1");
	await_role(c, N2, "n1", "none");
	assert_int_equal(file_write(path("%s/g", c->nodes[N2].mount), "the only copy"), 0);
	assert_int_equal(node_terminate(c, N2), 0);
	replace_in_data_files(c, N2, "wal/*.wal", "tallywal", "tallyWal");
	node_argv(c, N2, argv);
	run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_non_null(strstr(r.err, "tallyctl recover"));
	assert_int_equal(access(path("%s/wal.damaged", c->nodes[N2].data), F_OK), -1);
	run_result_free(&r);
}

struct lost {
	const struct cluster *c;
	int lost, keeper;
	bool known; /* The member that answers knows the lost node. */
};

/* A majority has recorded each node that started with its initial id, so at least one other member
 * knows it. If only the absent member does, the node waits for that member's answer. */
static bool waits_without_its_data(void *ctx)
{
	struct lost *l = ctx;
	char text[400];
	if (!node_status_field(l->c, l->lost, "health", text, sizeof(text)))
		return false;
	l->known = strstr(text, "was a member before");
	return l->known || strcmp(text, formatted("new: waits for the other members to answer: %s",
						  l->c->nodes[l->keeper].name)) == 0;
}

/* The entry is only on `keeper` and `lost`. Then `lost` is wiped and `keeper` is down. The two
 * running nodes are a majority, but must not continue without the entry. */
static void a_node_without_its_data_cannot_cause_a_lost_write(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=2s");
	cluster_settle(c);
	int keeper = cluster_leader(c), behind = (keeper + 1) % 3, lost = (keeper + 2) % 3;
	node_pause(c, behind);
	assert_int_equal(file_write(path("%s/precious", c->nodes[keeper].mount), "acknowledged"),
			 0);
	node_kill(c, lost);
	node_kill(c, keeper);
	wipe(c, lost);
	node_resume(c, behind);
	node_start(c, lost);
	struct lost l = {.c = c, .lost = lost, .keeper = keeper};
	assert_true(wait_until(waits_without_its_data, &l, CLUSTER_WAIT_MS));
	if (l.known)
		await_health(c, behind, "lost its data");
	assert_int_equal(file_write(path("%s/f", c->nodes[behind].mount), "x"), -ETIMEDOUT);
	char leader[32];
	assert_true(node_status_field(c, behind, "leader", leader, sizeof(leader)));
	assert_string_equal(leader, "none");
	/* Once `keeper` is back, all three nodes have the file. */
	node_start(c, keeper);
	/* Until a node hears the majority again, its calls fail at once. */
	cluster_leader(c);
	await_role(c, keeper, c->nodes[lost].name, "voter");
	for (int i = 0; i < 3; i++)
		assert_true(file_is(path("%s/precious", c->nodes[i].mount), "acknowledged"));
}

/* The others' term must not change. The removed node still serves its old data to a serial read. */
static void removed_node_reports_its_removal_and_causes_no_election(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int leader = cluster_leader(c), gone = (leader + 1) % 3, other = (leader + 2) % 3;
	assert_int_equal(file_write(path("%s/f", c->nodes[gone].mount), "before"), 0);
	/* The node is removed while it is down, so only other members can tell it. It exits
	 * cleanly, so it keeps what it has applied. */
	assert_int_equal(node_terminate(c, gone), 0);
	assert_tallyctl(c, other, SUCCEEDS, "", "member", "remove", c->nodes[gone].name);
	uint64_t term = node_status_number(c, leader, "term");
	node_start(c, gone);
	await_health(c, gone, "removed from the cluster");
	assert_int_equal(file_write(path("%s/f", c->nodes[leader].mount), "after"), 0);
	assert_int_equal(node_status_number(c, leader, "term"), term);
	assert_int_equal(node_status_number(c, other, "term"), term);
	struct run_result r;
	tallyctl(c, gone, &r, "get", "f", "--consistency", "serial", NULL);
	assert_int_equal(r.status, 0);
	assert_string_equal(r.out, "before");
	run_result_free(&r);
	assert_int_equal(node_terminate(c, gone), 0);
}

/* move-leader takes first a name, and then an id. The last leader then removes itself. */
static void leadership_moves_and_a_leader_that_is_removed_hands_over_first(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int leader = cluster_leader(c), next = (leader + 1) % 3, third = (leader + 2) % 3;
	char id[32], role[16];
	assert_tallyctl(c, third, SUCCEEDS, "", "move-leader", c->nodes[next].name);
	assert_int_equal(cluster_leader(c), next);
	assert_true(member_line(c, third, c->nodes[third].name, id, role));
	assert_tallyctl(c, next, SUCCEEDS, "", "move-leader", id);
	assert_int_equal(cluster_leader(c), third);
	assert_tallyctl(c, third, SUCCEEDS, "", "member", "remove", c->nodes[third].name);
	assert_int_equal(node_terminate(c, third), 0);
	cluster_leader(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[next].mount), "x"), 0);
}

/* n4 is added as a learner. With the follower b dead, removing a would leave no majority. With a
 * dead too, the leader and the learner can't write. */
static void invalid_membership_changes_are_refused_with_the_reason(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(4, "timeout=4s");
	for (int i = 0; i < 3; i++) {
		set_cluster_option(c, i, /*count=*/3);
		node_spawn(c, i);
	}
	for (int i = 0; i < 3; i++)
		node_await_mount(c, i);
	int leader = cluster_leader(c), a = (leader + 1) % 3, b = (leader + 2) % 3;
	assert_tallyctl(c, a, FAILS, "no such member", "member", "remove", "n9");
	assert_tallyctl(c, a, FAILS, "already a member", "member", "add", "n1", "127.0.0.1:1");
	assert_tallyctl(c, a, FAILS, "address of", "member", "add", "n8", address(c, N1));
	assert_tallyctl(c, a, FAILS, "already a voter", "member", "promote", "n2");
	assert_tallyctl(c, a, USAGE_ERROR, "HOST:PORT", "member", "add", "n8", "nowhere");
	assert_tallyctl(c, a, SUCCEEDS, "", "member", "add", "n4", address(c, N4), "--learner");
	assert_tallyctl(c, a, FAILS, "has not caught up", "member", "promote", "n4");
	assert_tallyctl(c, a, FAILS, "learner", "move-leader", "n4");
	/* The learner receives the log, but does not count for the quorum. */
	set_cluster_option(c, N4, /*count=*/4);
	node_start(c, N4);
	assert_int_equal(file_write(path("%s/f", c->nodes[a].mount), "x"), 0);
	assert_true(file_is(path("%s/f", c->nodes[N4].mount), "x"));
	await_role(c, N4, "n4", "learner");
	assert_true(node_status_field(c, N4, "role", (char[16]){0}, 16));
	node_kill(c, b);
	/* The leader considers the killed node alive for an election timeout. */
	const struct timespec timeout = {.tv_sec = 1};
	nanosleep(&timeout, NULL);
	assert_tallyctl(c, a, FAILS, "no majority", "member", "remove", c->nodes[a].name);
	node_kill(c, a);
	assert_int_equal(file_write(path("%s/f", c->nodes[leader].mount), "y"), -ETIMEDOUT);
	node_start(c, a);
	cluster_leader(c);
	assert_tallyctl(c, a, SUCCEEDS, "", "member", "promote", "n4");
	await_role(c, a, "n4", "voter");
}

/* n1 and n2 are lost with their disks. n3 runs alone for a while, and is then killed. Each of ten
 * files has two versions. Adding and removing n4 only gives the old cluster many membership
 * changes. */
static void recover_starts_a_new_cluster_from_the_only_survivor(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=2s");
	struct run_result r;
	const char *m = c->nodes[N3].mount;
	for (int i = 0; i < 20; i++)
		assert_int_equal(
			file_write(path("%s/f%d", c->nodes[N1].mount, i / 2), formatted("%d", i)),
			0);
	for (int i = 0; i < 4; i++) {
		assert_tallyctl(c, N1, SUCCEEDS, "", "member", "add", "n4", "127.0.0.1:1",
				"--learner");
		assert_tallyctl(c, N1, SUCCEEDS, "", "member", "remove", "n4");
	}
	cluster_settle(c);
	node_kill(c, N1);
	node_kill(c, N2);
	/* The daemon is still shutting down when the unmount returns. */
	assert_int_equal(umount2(m, 0), 0);
	tallyctl(c, N3, &r, "recover", c->nodes[N3].data, NULL);
	if (r.status != 0 || !strstr(r.out, "keys: 10\n") ||
	    !strstr(r.err, "Never start another old member") ||
	    !strstr(r.err, "tallyctl join - <<< TOKEN") ||
	    !strstr(r.err, "cluster=: it must name that machine and this node"))
		cluster_fail("recover: status %d: %s%s", r.status, r.out, r.err);
	run_result_free(&r);
	node_kill(c, N3);
	/* The node's cluster= still names all three old members. */
	node_start(c, N3);
	for (int i = 0; i < 10; i++) {
		assert_true(file_is(path("%s/f%d", m, i), formatted("%d", 2 * i + 1)));
		assert_true(file_is(path("%s/f%d@-1", m, i), formatted("%d", 2 * i)));
	}
	wipe(c, N1);
	assert_tallyctl(c, N3, SUCCEEDS, "", "member", "add", "n1", address(c, N1));
	/* An old member that comes back anyway must not disturb the new cluster, although it has
	 * seen more membership changes. */
	node_start(c, N2);
	node_start(c, N1);
	await_role(c, N3, "n1", "voter");
	assert_int_equal(file_write(path("%s/f0", c->nodes[N1].mount), "new"), 0);
	assert_true(file_is(path("%s/f0", m), "new"));
	await_health(c, N2, "no leader");
	await_role(c, N3, "n2", "none");
}

/* This happens after a recovery, with the old lines in fstab. n2 and n3 alone would be a majority
 * of the members in their cluster=. */
static void added_nodes_join_even_if_their_options_omit_the_leader(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, DEFAULT_OPTIONS);
	set_cluster_option(c, N1, /*count=*/1);
	node_start(c, N1);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "there"), 0);
	for (int i = 1; i < 3; i++) {
		snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster),
			 "n2=127.0.0.1:%d/n3=127.0.0.1:%d", c->nodes[N2].port, c->nodes[N3].port);
		assert_tallyctl(c, N1, SUCCEEDS, "", "member", "add", c->nodes[i].name,
				address(c, i));
		node_start(c, i);
		assert_true(file_is(path("%s/f", c->nodes[i].mount), "there"));
	}
}

/* True once the second node has applied some keys. A joining node must not serve reads, even on a
 * serial mount. Its tree is empty at first, and a program that mirrors it would delete its own
 * copy. */
static bool has_applied_some(void *ctx)
{
	char text[32];
	return node_status_field(ctx, N2, "keys", text, sizeof(text)) &&
	       strtoull(text, NULL, 10) > 0;
}

/* The joining node's small disk stops it halfway through catching up. Restarted without the leader,
 * it must time out rather than serve the half, although its mount is serial. */
static void interrupted_join_never_serves_a_partial_tree(void **state)
{
	static const char data[200000];
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, DEFAULT_OPTIONS);
	set_cluster_option(c, N1, /*count=*/1);
	node_start(c, N1);
	for (int i = 0; i < 60; i++)
		assert_int_equal(file_put(path("%s/%d", c->nodes[N1].mount, i), /*flags=*/0, data,
					  sizeof(data)),
				 0);
	set_cluster_option(c, N2, /*count=*/2);
	snprintf(c->nodes[N2].options, sizeof(c->nodes[N2].options),
		 "consistency=serial,timeout=1s");
	assert_int_equal(mount("tmpfs", c->nodes[N2].data, "tmpfs", 0, "size=8m"), 0);
	assert_tallyctl(c, N1, SUCCEEDS, "", "member", "add", "n2", address(c, N2), "--learner");
	node_start(c, N2);
	assert_true(wait_until(has_applied_some, c, CLUSTER_WAIT_MS));
	await_health(c, N2, "catching up");
	assert_script_prints(c,
			     SCRIPT_REMEDY "ctl2 doctor >said || :; at=$d2\n"
					   "remedy 'wait; `' | grep -m1 -c '^n2 .* [0-9][0-9]*% '",
			     "1\n");
	node_kill(c, N1);
	node_kill(c, N2);
	assert_int_equal(mount("tmpfs", c->nodes[N2].data, "tmpfs", MS_REMOUNT, "size=200m"), 0);
	node_start(c, N2);
	assert_int_equal(try_open(path("%s/59", c->nodes[N2].mount), /*flags=*/0), -ETIMEDOUT);
	node_start(c, N1);
	await_health(c, N2, "ok");
	assert_int_equal(try_open(path("%s/59", c->nodes[N2].mount), /*flags=*/0), 0);
	/* Having caught up once, the node serves reads without any other member. */
	node_kill(c, N1);
	assert_int_equal(node_terminate(c, N2), 0);
	node_start(c, N2);
	assert_int_equal(try_open(path("%s/59", c->nodes[N2].mount), /*flags=*/0), 0);
}

static void a_node_that_joins_is_mounted_once_it_has_the_files(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "timeout=1s");
	set_cluster_option(c, N1, /*count=*/1);
	node_start(c, N1);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "there"), 0);
	set_cluster_option(c, N2, /*count=*/2);
	snprintf(c->nodes[N2].options, sizeof(c->nodes[N2].options), "consistency=serial");
	assert_tallyctl(c, N1, SUCCEEDS, "", "member", "add", "n2", address(c, N2), "--learner");
	node_start(c, N2);
	assert_true(file_is(path("%s/f", c->nodes[N2].mount), "there"));
	/* The node has lost its data, and no member answers. It exits and says why. */
	assert_int_equal(node_terminate(c, N2), 0);
	node_kill(c, N1);
	dir_remove(path("%s/wal", c->nodes[N2].data));
	dir_remove(path("%s/store", c->nodes[N2].data));
	const char *argv[16], *options;
	struct run_result r;
	node_argv(c, N2, argv);
	options = argv[5];
	argv[3] = "-o"; /* replaces -f, so the daemon starts in the background */
	argv[4] = options;
	argv[5] = NULL;
	run_command(&r, argv, /*input=*/NULL, 0, CLUSTER_WAIT_MS);
	assert_result(&r, __LINE__, /*status=*/1, "no member answers");
}

/* Each node has founded its own cluster. Adding n2 would destroy its files. */
static void a_node_with_a_cluster_of_its_own_is_not_added(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, DEFAULT_OPTIONS);
	for (int i = 0; i < 2; i++) {
		snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster), "%s",
			 formatted("%s=%s", c->nodes[i].name, address(c, i)));
		node_start(c, i);
	}
	assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), "its own"), 0);
	assert_tallyctl(c, N1, FAILS, "has data from another cluster", "member", "add", "n2",
			address(c, N2));
	await_role(c, N1, "n2", "none");
	assert_true(file_is(path("%s/f", c->nodes[N2].mount), "its own"));
}

static void assert_logged(const struct cluster *c, int i, const char *words)
{
	char text[8192];
	assert_true(file_read(c->nodes[i].log, text, sizeof(text)) >= 0);
	if (!strstr(text, words))
		cluster_fail("%s did not say: %s", c->nodes[i].name, words);
}

static void new_member_logs_that_it_is_mounted_and_waits_for_a_leader(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	/* No election begins during the test. */
	struct cluster *c = cluster_new(2, "election=30s,timeout=1500ms");
	node_spawn(c, N1);
	node_start(c, N2);
	assert_logged(c, N2, "tallyfs: waiting for the members to elect a leader\n");
	assert_logged(c, N2,
		      formatted("tallyfs: %s is mounted, and is waiting for the cluster",
				c->nodes[N2].mount));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_cluster_grows_from_one_to_five_and_shrinks_again_under_load),
		STORY(member_remove_and_add_replace_a_dead_member),
		STORY(follower_that_lost_its_data_rejoins_under_a_new_id),
		STORY(node_with_damaged_data_rejoins_with_a_fresh_copy),
		STORY(first_member_replaces_its_damaged_data),
		STORY(last_member_leaves_its_damaged_data_in_place),
		STORY(a_node_without_its_data_cannot_cause_a_lost_write),
		STORY(removed_node_reports_its_removal_and_causes_no_election),
		STORY(leadership_moves_and_a_leader_that_is_removed_hands_over_first),
		STORY(invalid_membership_changes_are_refused_with_the_reason),
		STORY(recover_starts_a_new_cluster_from_the_only_survivor),
		STORY(added_nodes_join_even_if_their_options_omit_the_leader),
		STORY(interrupted_join_never_serves_a_partial_tree),
		STORY(a_node_that_joins_is_mounted_once_it_has_the_files),
		STORY(new_member_logs_that_it_is_mounted_and_waits_for_a_leader),
		STORY(a_node_with_a_cluster_of_its_own_is_not_added),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
