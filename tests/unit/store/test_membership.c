/* Tests how nodes obtain their identity. The simulated network loses, duplicates and reorders
 * messages. Nodes crash at any moment, and disks are lost.
 *
 * The initial members are those in the option cluster=. Each data directory has a random number,
 * its "incarnation". A "founder" is a node that runs under the id that derives from its name. A
 * node may take that id only if a majority has recorded its incarnation, and no other for that
 * name. Any other node must be admitted by a leader, for which it "needs a slot". `origin` is a
 * hash of cluster=, and becomes the cluster id. Node i listens at "h:700i". */
#include "store/members/membership.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { N1, N2, N3 }; /* The positions of the nodes n1 to n3 in struct world. */
enum { LEADERS_CLUSTER = 0x123, OTHER_CLUSTER = 0x456 };
enum { PLACEHOLDER_ID = 77, INCARNATION_A = 1001, INCARNATION_B = 1002 };
enum { NO_CHALLENGE };

#define MS INT64_C(1000000)
#define NODES_MAX 6
#define FRAMES_MAX 512
#define ELECTION_MS 500

struct frame {
	int to;
	uint8_t kind;
	uint64_t from;
	size_t size;
	uint8_t data[4096];
};

struct node {
	struct world *world;
	int number;
	bool up;
	bool doomed; /* The node crashes before it has any further effect. */
	struct identity disk;
	struct identity memory;
	struct membership *membership;
	struct raft *raft;
	struct writer last_sent; /* The last message that was sent to a member. */
	uint64_t links[PEER_MEMBERS_MAX];
	uint32_t links_count;
	uint32_t links_fewest; /* The node never had fewer links since it first got some. */
	bool linked;
};

struct world {
	uint64_t random;
	int64_t now_ns;
	int count;
	bool cut[NODES_MAX][NODES_MAX]; /* Frames from the first node to the second are lost. */
	bool half_open[NODES_MAX];      /* The next frame to that node is sent, but lost. */
	int loss_percent;
	int crash_percent; /* The chance of a crash at each durable write. */
	int durable_writes;
	int crash_at;      /* The number of the durable write that crashes, or -1 for none. */
	bool crash_before; /* The crash comes before that write, and not after it. */
	struct node nodes[NODES_MAX];
	struct frame *frames;
	int frames_count;
};

static uint64_t draw(struct world *w)
{
	uint64_t z = w->random += 0x9e3779b97f4a7c15u;
	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	return z ^ (z >> 31);
}

static bool percent(struct world *w, int p)
{
	return (int)(draw(w) % 100) < p;
}

/* --- callbacks --- */

/* Queues a frame, which may be lost or duplicated. */
static int port_send_to(void *ctx, const char *address, uint64_t to, struct span payload)
{
	struct node *n = ctx;
	struct world *w = n->world;
	(void)to;
	int target = (int)strtol(strchr(address, ':') + 1, NULL, 10) - 7000;
	if (target < w->count && w->half_open[target]) {
		w->half_open[target] = false;
		return 0;
	}
	if (n->doomed || target >= w->count || w->cut[n->number][target] ||
	    payload.size > sizeof(w->frames[0].data))
		return -EAGAIN;
	for (int copies = percent(w, w->loss_percent) ? 0
			  : percent(w, 10)            ? 2
						      : 1;
	     copies > 0 && w->frames_count < FRAMES_MAX; copies--) {
		struct frame *f = &w->frames[w->frames_count++];
		*f = (struct frame){.to = target,
				    .kind = PEER_JOIN,
				    .from = n->memory.incarnation,
				    .size = payload.size};
		memcpy(f->data, payload.data, payload.size);
	}
	return w->nodes[target].up ? 0 : -EAGAIN;
}

static void port_send(void *ctx, uint64_t to, enum peer_kind kind, struct span payload)
{
	struct node *n = ctx;
	(void)to, (void)kind;
	writer_clear(&n->last_sent);
	writer_raw(&n->last_sent, payload.data, payload.size);
}

static void port_links(void *ctx, const struct peer_member *members, uint32_t count)
{
	struct node *n = ctx;
	n->links_count = count;
	n->links_fewest = n->linked && n->links_fewest < count ? n->links_fewest : count;
	n->linked = true;
	for (uint32_t i = 0; i < count; i++) {
		assert_true(members[i].id != 0 && members[i].address[0]);
		n->links[i] = members[i].id;
	}
}

/* Writes a node's identity to its disk, and may crash the node before or after that. */
static int port_keep(void *ctx, const struct identity *identity)
{
	struct node *n = ctx;
	struct world *w = n->world;
	bool crash = w->durable_writes++ == w->crash_at || percent(w, w->crash_percent);
	bool before = crash && (w->crash_at >= 0 ? w->crash_before : percent(w, 50));
	n->doomed |= crash;
	if (!before)
		n->disk = *identity;
	return before ? -EIO : 0;
}

static void port_foreign(void *ctx)
{
	(void)ctx;
}

/* --- nodes --- */

/* Gives node `i` an empty data directory with the name "n<name>". Its cluster= lists n1 to
 * n<first_count>. */
static void set_new_disk(struct world *w, int i, int name, int first_count)
{
	struct identity *d = &w->nodes[i].disk;
	*d = (struct identity){
		.incarnation = draw(w) | 1, .origin = 0xabc, .first_count = (uint32_t)first_count};
	snprintf(d->name, sizeof(d->name), "n%d", name);
	snprintf(d->address, sizeof(d->address), "h:%d", 7000 + i);
	for (int m = 0; m < first_count; m++) {
		snprintf(d->first[m].name, sizeof(d->first[m].name), "n%d", m + 1);
		snprintf(d->first[m].address, sizeof(d->first[m].address), "h:%d", 7000 + m);
	}
}

static struct raft *new_raft(const struct world *w, const struct identity *me,
			     const struct raft_members *members)
{
	struct raft *r;
	struct raft_config config = {.id = me->id,
				     .members = members,
				     .election_ms = ELECTION_MS,
				     .heartbeat_ms = 50,
				     .seed = me->id,
				     .now_ms = (uint64_t)(w->now_ns / MS),
				     .hard = {.term = 1},
				     .log_first = 1,
				     .cache_bytes_max = 1 << 20,
				     .inflight_max = 8,
				     .uncommitted_bytes_max = 1 << 20};
	assert_int_equal(raft_new(&config, &r), 0);
	return r;
}

/* Starts raft on a node that has its identity. No node becomes leader unless a test says so. */
static void start_raft(struct node *n)
{
	struct writer context = {0};
	struct members first;
	membership_initial(&n->memory, &first);
	struct raft_members raft =
		first.count > 0 ? members_raft(&first, &context) : (struct raft_members){0};
	n->raft = new_raft(n->world, &n->memory, &raft);
	membership_start(n->membership, n->raft, &raft);
	writer_free(&context);
}

static void start_node(struct world *w, int i)
{
	struct node *n = &w->nodes[i];
	const struct membership_callbacks ports = {.ctx = n,
						   .send = port_send,
						   .send_to = port_send_to,
						   .links = port_links,
						   .keep = port_keep,
						   .foreign = port_foreign};
	n->world = w;
	n->number = i;
	n->memory = n->disk;
	n->doomed = false;
	n->up = true;
	n->membership = membership_new(&n->memory, ELECTION_MS, draw(w), &ports);
}

static void stop_node(struct world *w, int i)
{
	struct node *n = &w->nodes[i];
	if (!n->up)
		return;
	membership_free(n->membership);
	raft_free(n->raft);
	writer_free(&n->last_sent);
	n->membership = NULL;
	n->raft = NULL;
	n->up = false;
}

/* Restarts a node that has crashed, or starts Raft on one that has got its id. */
static void restart_or_start_raft(struct world *w, int i)
{
	struct node *n = &w->nodes[i];
	if (n->doomed) {
		stop_node(w, i);
		start_node(w, i);
	} else if (n->memory.id != 0 && !n->raft) {
		start_raft(n);
	}
}

/* Delivers a random one of the queued frames. */
static void deliver(struct world *w)
{
	int pick = (int)(draw(w) % (uint64_t)w->frames_count);
	struct frame f = w->frames[pick];
	w->frames[pick] = w->frames[--w->frames_count];
	struct node *n = &w->nodes[f.to];
	if (!n->up)
		return;
	struct peer_frame frame = {.from = f.from,
				   .kind = f.kind,
				   .upgrades = PEER_UPGRADES_MAX,
				   .payload = {f.data, f.size}};
	membership_frame(n->membership, &frame);
	restart_or_start_raft(w, f.to);
}

static void step(struct world *w)
{
	w->now_ns += MS;
	for (int i = 0; i < w->count; i++) {
		if (!w->nodes[i].up)
			continue;
		membership_tick(w->nodes[i].membership, w->now_ns);
		restart_or_start_raft(w, i);
	}
	for (int k = 0; k < 4 && w->frames_count > 0; k++)
		deliver(w);
}

static void run_ms(struct world *w, int ms)
{
	for (int i = 0; i < ms; i++)
		step(w);
}

static struct world *new_world(uint64_t seed, int count)
{
	struct world *w = calloc(1, sizeof(*w));
	assert_non_null(w);
	w->frames = calloc(FRAMES_MAX, sizeof(*w->frames));
	assert_non_null(w->frames);
	w->random = seed;
	w->now_ns = 1000 * MS;
	w->count = count;
	w->crash_at = -1;
	for (int i = 0; i < count; i++)
		set_new_disk(w, i, i + 1, count);
	return w;
}

static void free_world(struct world *w)
{
	for (int i = 0; i < w->count; i++)
		stop_node(w, i);
	free(w->frames);
	free(w);
}

static bool is_founder(const struct world *w, int i)
{
	return w->nodes[i].disk.id != 0 &&
	       w->nodes[i].disk.id == members_initial_id(w->nodes[i].disk.name);
}

static int count_founders(const struct world *w)
{
	int n = 0;
	for (int i = 0; i < w->count; i++)
		n += is_founder(w, i);
	return n;
}

/* --- scenarios --- */

static void bootstrap_is_immediate_if_all_initial_members_answer(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/1, /*nodes=*/3);
	for (int i = 0; i < 3; i++)
		start_node(w, i);
	run_ms(w, /*ms=*/60);
	assert_int_equal(count_founders(w), 3);
	for (int i = 0; i < 3; i++)
		assert_int_equal(w->nodes[i].disk.cluster_id, 0xabc);
	free_world(w);
}

/* The transport keeps only a few connections to addresses that have no link. */
static void a_new_node_has_links_to_all_initial_members_until_it_runs_raft(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/1, /*nodes=*/5);
	for (int i = 0; i < 5; i++)
		start_node(w, i);
	for (int ms = 0; ms < 1000 && count_founders(w) < 5; ms++) {
		step(w);
		for (int i = 0; i < 5; i++)
			assert_int_equal(w->nodes[i].links_fewest, 5);
	}
	assert_int_equal(count_founders(w), 5);
	free_world(w);
}

/* One node of three is no majority. The third joins late, under its initial id. */
static void a_majority_bootstraps_after_waiting_for_the_other_members(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/2, /*nodes=*/3);
	start_node(w, N1);
	run_ms(w, /*ms=*/2000);
	assert_int_equal(count_founders(w), 0);
	start_node(w, N2);
	run_ms(w, /*ms=*/40);
	assert_int_equal(count_founders(w), 2); /* The first node had waited long enough. */
	start_node(w, N3);
	run_ms(w, /*ms=*/60);
	assert_int_equal(count_founders(w), 3);
	free_world(w);
}

static void a_late_initial_member_waits_until_all_founders_answer(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/3, /*nodes=*/3);
	start_node(w, N1);
	start_node(w, N2);
	run_ms(w, /*ms=*/600);
	assert_int_equal(count_founders(w), 2);
	stop_node(w, N2);
	start_node(w, N3);
	run_ms(w, /*ms=*/3000);
	/* n2 could have founded the cluster with an earlier n3 that has since lost its data. */
	assert_false(is_founder(w, N3));
	start_node(w, N2);
	run_ms(w, /*ms=*/300);
	assert_true(is_founder(w, N3));
	free_world(w);
}

/* If n1 and n3 lost their data, no other node would know that n3 had existed. n2 and n3 reach only
 * n1, and n4 and n5 are down. */
static void a_founder_of_five_waits_until_two_others_have_recorded_it(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/4, /*nodes=*/5);
	w->cut[N2][N3] = w->cut[N3][N2] = true;
	for (int i = 0; i < 3; i++)
		start_node(w, i);
	run_ms(w, /*ms=*/2000);
	assert_true(is_founder(w, N1));
	assert_false(is_founder(w, N2) || is_founder(w, N3));
	w->cut[N2][N3] = w->cut[N3][N2] = false;
	run_ms(w, /*ms=*/500);
	assert_true(is_founder(w, N2) && is_founder(w, N3));
	free_world(w);
}

static void bootstrap_survives_a_crash_at_each_durable_write(void **state)
{
	(void)state;
	for (int count = 2; count <= 5; count++) {
		for (int at = 0; at < 3 * count * count; at++) {
			for (int before = 0; before < 2; before++) {
				struct world *w = new_world((uint64_t)at + 7, count);
				w->crash_at = at;
				w->crash_before = before;
				for (int i = 0; i < count; i++)
					start_node(w, i);
				run_ms(w, /*ms=*/4000);
				if (count_founders(w) != count)
					fail_msg("%d nodes, crash at %d: %d have begun", count, at,
						 count_founders(w));
				free_world(w);
			}
		}
	}
}

static void bootstrap_completes_despite_random_message_loss_and_crashes(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 150; seed++) {
		int count = 2 + (int)(seed % 4);
		struct world *w = new_world(seed, count);
		w->loss_percent = 30;
		w->crash_percent = 10;
		for (int i = 0; i < count; i++)
			start_node(w, i);
		for (int round = 0; round < 300 && count_founders(w) < count; round++) {
			int i = (int)(draw(w) % (uint64_t)count);
			run_ms(w, /*ms=*/20);
			if (percent(w, 10) && w->nodes[i].up)
				stop_node(w, i);
			else if (!w->nodes[i].up)
				start_node(w, i);
		}
		w->loss_percent = w->crash_percent = 0;
		for (int i = 0; i < count; i++)
			if (!w->nodes[i].up)
				start_node(w, i);
		run_ms(w, /*ms=*/2000);
		if (count_founders(w) != count)
			fail_msg("seed %d: %d of %d have begun", (int)seed, count_founders(w),
				 count);
		free_world(w);
	}
}

/* This is the main safety property. A node that ran under its initial id and lost its data never
 * gets that id again. This holds while a majority of the initial members keep their data, whichever
 * of them are down. */
static void a_node_that_lost_its_data_never_reuses_its_initial_id(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 150; seed++) {
		int count = 3 + (int)(seed % 3);
		struct world *w = new_world(seed, count);
		int may_lose = count - (count / 2 + 1);
		bool lost[NODES_MAX] = {0};
		for (int i = 0; i < count; i++)
			start_node(w, i);
		run_ms(w, /*ms=*/2000);
		assert_int_equal(count_founders(w), count);
		w->loss_percent = 20;
		w->crash_percent = 10;
		for (int round = 0; round < 200; round++) {
			int i = (int)(draw(w) % (uint64_t)count);
			stop_node(w, i);
			if (percent(w, 30) && (lost[i] || may_lose-- > 0)) {
				lost[i] = true;
				set_new_disk(w, i, i + 1, count);
			}
			run_ms(w, (int)(draw(w) % 60));
			for (int k = 0; k < count; k++)
				if (!w->nodes[k].up && percent(w, 50))
					start_node(w, k);
			for (int k = 0; k < count; k++)
				if (lost[k] && is_founder(w, k))
					fail_msg("seed %d: n%d acts again under the id that it had",
						 (int)seed, k + 1);
		}
		free_world(w);
	}
}

/* All nodes know that they have run before (identity_forget). No cluster is founded, and DATA/node
 * stays unchanged in case the data comes back. */
static void nodes_that_lost_their_data_do_not_bootstrap_again(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/13, /*nodes=*/3);
	char text[200];
	for (int i = 0; i < 3; i++) {
		w->nodes[i].disk.lost = w->nodes[i].disk.notes.lost = true;
		start_node(w, i);
	}
	run_ms(w, /*ms=*/3000);
	assert_int_equal(count_founders(w), 0);
	assert_int_equal(w->durable_writes, 0);
	membership_health(w->nodes[N1].membership, text, sizeof(text));
	assert_non_null(strstr(text, "waiting for a leader to readmit it"));
	free_world(w);
}

static void health_suggests_recover_if_a_majority_lost_its_data(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/14, /*nodes=*/3);
	char text[STORE_HEALTH_BYTES];
	for (int i = 0; i < 3; i++)
		start_node(w, i);
	run_ms(w, /*ms=*/2000);
	assert_int_equal(count_founders(w), 3);
	for (int i = 1; i < 3; i++) {
		stop_node(w, i);
		set_new_disk(w, i, i + 1, /*founders=*/3);
		start_node(w, i);
	}
	run_ms(w, /*ms=*/1000);
	membership_health(w->nodes[N1].membership, text, sizeof(text));
	assert_non_null(strstr(text, "lost their data"));
	assert_non_null(strstr(text, "tallyctl recover"));
	free_world(w);
}

static void at_most_one_of_two_nodes_with_the_same_name_bootstraps(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 100; seed++) {
		struct world *w = new_world(seed, /*nodes=*/3);
		w->count = 4;
		set_new_disk(w, 3, /*name=*/3,
			     /*founders=*/3); /* This is a second n3, at another address. */
		w->loss_percent = 20;
		for (int i = 3; i >= 0; i--)
			start_node(w, i);
		run_ms(w, /*ms=*/1500);
		assert_true(is_founder(w, N1) && is_founder(w, N2));
		assert_false(is_founder(w, N3) && is_founder(w, 3));
		free_world(w);
	}
}

/* --- with a leader: n1, the only voter --- */

/* Ticks Raft and handles its output, with a disk that stores everything immediately. */
static void run_raft(struct node *n)
{
	raft_tick(n->raft, (uint64_t)(n->world->now_ns / MS));
	while (raft_has_ready(n->raft)) {
		const struct raft_ready *r = raft_ready(n->raft);
		uint64_t save = r->save;
		struct raft_members m;
		if (r->members)
			membership_changed(n->membership, r->members);
		for (uint32_t i = 0; i < r->committed_count; i++)
			if (r->committed[i].type == RAFT_ENTRY_CONFIG &&
			    raft_members_decode(
				    (struct span){r->committed[i].data, r->committed[i].size},
				    &m) == 0)
				membership_committed(n->membership, &m);
		if (save)
			raft_stored(n->raft, save);
	}
}

/* Returns a world in which n1 leads a cluster of its own. */
static struct world *new_leader(void)
{
	struct world *w = new_world(/*seed=*/11, /*nodes=*/1);
	w->nodes[N1].disk.id = members_initial_id("n1");
	w->nodes[N1].disk.cluster_id = LEADERS_CLUSTER;
	start_node(w, N1);
	restart_or_start_raft(w, N1);
	run_raft(&w->nodes[N1]);
	run_raft(&w->nodes[N1]);
	w->count = 2; /* Frames to the second address are now queued. */
	return w;
}

struct request_result {
	struct store_op op;
	bool done;
	int error;
	char why[MEMBER_WHY_BYTES];
};

static void note_done(struct store_op *op)
{
	struct request_result *a = (struct request_result *)op;
	a->done = true;
	a->error = op->result.error;
	snprintf(a->why, sizeof(a->why), "%.*s", (int)op->result.reply.size,
		 op->result.reply.size ? (char *)op->result.reply.data : "");
	writer_free(&op->result.reply);
}

/* Submits an administrator's request to n1, and runs the world until it is answered. */
static void submit_and_wait(struct world *w, struct request_result *a,
			    const struct member_request *q)
{
	*a = (struct request_result){.op.done = note_done, .op.deadline_ns = w->now_ns + 2000 * MS};
	member_request_encode(q, &a->op.bytes);
	membership_submit(w->nodes[N1].membership, &a->op);
	for (int i = 0; i < 2000 && !a->done; i++) {
		step(w);
		run_raft(&w->nodes[N1]);
	}
	assert_true(a->done);
}

static const struct member *member_named(struct world *w, const char *name)
{
	return members_named(membership_now(w->nodes[N1].membership), name);
}

enum slot_need { HAS_SLOT, NEEDS_SLOT };

/* Sends n1 a join request from n2, and returns the answer. */
static struct join_answer request_join(struct world *w, uint64_t incarnation, uint64_t challenge,
				       enum slot_need slot)
{
	struct join_request a = {.incarnation = incarnation,
				 .origin = 5,
				 .challenge = challenge,
				 .needs_slot = slot == NEEDS_SLOT};
	struct writer bytes = {0};
	struct join_answer answer = {0};
	snprintf(a.who.name, sizeof(a.who.name), "n2");
	snprintf(a.who.address, sizeof(a.who.address), "h:7001");
	join_request_encode(&a, &bytes);
	struct peer_frame f = {
		.from = incarnation, .kind = PEER_JOIN, .payload = {bytes.data, bytes.size}};
	w->frames_count = 0;
	membership_frame(w->nodes[N1].membership, &f);
	writer_free(&bytes);
	w->now_ns += MS;
	membership_tick(w->nodes[N1].membership, w->now_ns);
	run_raft(&w->nodes[N1]);
	for (int i = 0; i < w->frames_count; i++)
		if (join_answer_decode((struct span){w->frames[i].data, w->frames[i].size},
				       &answer) == 0)
			return answer;
	fail_msg("no answer");
	return answer;
}

static struct member_request add_n2(void)
{
	struct member_request q = {.type = MEMBER_ADD, .votes = true, .id = PLACEHOLDER_ID};
	snprintf(q.who.name, sizeof(q.who.name), "n2");
	snprintf(q.who.address, sizeof(q.who.address), "h:7001");
	return q;
}

/* An incarnation is the random number of one data directory. The leader adds n2 under a placeholder
 * id, and replaces it with the incarnation that repeats the leader's challenge. JOIN_STRANGER means
 * that no member has this name, and JOIN_RUNS that only the leader can admit the node. */
static void joining_needs_a_fresh_challenge_for_each_incarnation(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	assert_int_equal(request_join(w, INCARNATION_A, NO_CHALLENGE, HAS_SLOT).verdict,
			 JOIN_STRANGER);
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, 0);
	assert_int_equal(member_named(w, "n2")->id, PLACEHOLDER_ID);
	assert_int_equal(request_join(w, INCARNATION_A, NO_CHALLENGE, HAS_SLOT).verdict, JOIN_RUNS);
	struct join_answer answer = request_join(w, INCARNATION_A, NO_CHALLENGE, NEEDS_SLOT);
	assert_int_equal(answer.verdict, JOIN_WAIT);
	assert_int_not_equal(answer.challenge, 0);
	assert_int_equal(member_named(w, "n2")->id, PLACEHOLDER_ID); /* Nothing has changed. */
	uint64_t first = answer.challenge;
	request_join(w, INCARNATION_A, first, NEEDS_SLOT);
	assert_int_equal(member_named(w, "n2")->id, INCARNATION_A);
	assert_false(members_is_voter(membership_now(w->nodes[N1].membership), INCARNATION_A));
	answer = request_join(w, INCARNATION_A, first, NEEDS_SLOT);
	assert_int_equal(answer.verdict, JOIN_GRANTED);
	assert_int_equal(answer.cluster_id, LEADERS_CLUSTER);
	/* The joiner loses its data before it has sent anything as a member. */
	uint64_t challenge = request_join(w, INCARNATION_B, NO_CHALLENGE, NEEDS_SLOT).challenge;
	request_join(w, INCARNATION_B, challenge, NEEDS_SLOT);
	assert_int_equal(member_named(w, "n2")->id, INCARNATION_B);
	/* Replayed requests of the first incarnation change nothing. A challenge is valid only for
	 * one incarnation, and for the configuration in which it was issued. */
	request_join(w, INCARNATION_A, challenge, NEEDS_SLOT);
	request_join(w, INCARNATION_A, first, NEEDS_SLOT);
	assert_int_equal(member_named(w, "n2")->id, INCARNATION_B);
	free_world(w);
}

/* Gives node `i` the disk of an n2 that has founded a single-node cluster. */
static void set_single_node_disk(struct world *w, int i, uint64_t cluster_id)
{
	struct identity *d = &w->nodes[i].disk;
	set_new_disk(w, i, /*name=*/2, /*founders=*/0);
	d->first[d->first_count++] = (struct store_member){"n2", "h:7001"};
	d->id = members_initial_id("n2");
	d->cluster_id = cluster_id;
}

/* The added node would keep its own files, and both clusters would look healthy. */
static void member_add_refuses_a_node_of_another_cluster(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	set_single_node_disk(w, N2, OTHER_CLUSTER);
	start_node(w, N2);
	restart_or_start_raft(w, N2);
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, -EEXIST);
	assert_non_null(strstr(a.why, "n2 at h:7001 has data from another cluster"));
	assert_non_null(strstr(a.why, "keep the one whose files are current"));
	assert_null(member_named(w, "n2"));
	/* The data of n2 is moved away. */
	stop_node(w, N2);
	set_new_disk(w, N2, /*name=*/2, /*founders=*/2);
	start_node(w, N2);
	q.id++;
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, 0);
	assert_non_null(member_named(w, "n2"));
	free_world(w);
}

/* The node may have a different secret=, for example. It could never join. */
static void member_add_refuses_a_node_that_listens_but_never_answers(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	set_new_disk(w, N2, /*name=*/2, /*founders=*/2);
	start_node(w, N2);
	w->loss_percent = 100;
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, -EHOSTUNREACH);
	assert_null(member_named(w, "n2"));
	free_world(w);
}

/* The leader still has a connection to a machine that lost power at this address. Sending over it
 * succeeds until the new machine there resets it. */
static void member_add_does_not_take_a_dead_connection_for_a_node(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	w->half_open[N2] = true;
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, 0);
	free_world(w);
}

static void assert_health(struct world *w, int i, const char *words)
{
	char text[STORE_HEALTH_BYTES];
	membership_health(w->nodes[i].membership, text, sizeof(text));
	if (!strstr(text, words))
		fail_msg("\"%s\" does not say \"%s\"", text, words);
}

/* The member was not running when it was added, and was then started as a single-node cluster. */
static void both_nodes_report_that_they_belong_to_different_clusters(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, 0);
	set_single_node_disk(w, N2, OTHER_CLUSTER);
	start_node(w, N2);
	restart_or_start_raft(w, N2);
	for (int i = 0; i < 4000; i++) {
		step(w);
		run_raft(&w->nodes[N1]);
		run_raft(&w->nodes[N2]);
	}
	/* Either node may have the only current files. */
	for (int i = 0; i < 2; i++) {
		assert_health(w, i,
			      i == 0 ? "this node and n2 at h:7001 belong to different clusters"
				     : "this node and n1 at h:7000 belong");
		assert_health(w, i,
			      "keep the one whose files are current (compare revision in @status");
	}
	free_world(w);
}

static void run_with_leader(struct world *w, int ms)
{
	for (int i = 0; i < ms; i++) {
		step(w);
		run_raft(&w->nodes[N1]);
	}
}

/* n1 was recovered, and the cluster= option of the other nodes predates n1. Each of them is added
 * and then started. */
static void added_nodes_join_instead_of_bootstrapping_with_each_other(void **state)
{
	(void)state;
	struct world *w = new_leader();
	w->count = 3;
	for (int i = 1; i < 3; i++) {
		struct request_result a;
		struct member_request q = add_n2();
		struct identity *d = &w->nodes[i].disk;
		set_new_disk(w, i, i + 1, /*founders=*/3);
		d->first[0] = d->first[1];
		d->first[1] = d->first[2];
		d->first_count = 2;
		q.id += (uint64_t)i;
		memcpy(q.who.name, d->name, sizeof(q.who.name));
		snprintf(q.who.address, sizeof(q.who.address), "%s", d->address);
		submit_and_wait(w, &a, &q);
		assert_int_equal(a.error, 0);
		start_node(w, i);
		run_with_leader(w, /*ms=*/3000);
	}
	for (int i = 1; i < 3; i++) {
		assert_int_equal(w->nodes[i].disk.cluster_id, LEADERS_CLUSTER);
		assert_int_equal(member_named(w, w->nodes[i].disk.name)->id, w->nodes[i].disk.id);
	}
	free_world(w);
}

/* The new node has the address of a member with another name. So no cluster is waiting for this
 * node. */
static void a_new_node_at_a_lost_members_address_may_bootstrap(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, 0);
	w->count = 3;
	for (int i = 1; i < 3; i++) {
		struct identity *d = &w->nodes[i].disk;
		set_new_disk(w, i, i + 3, /*founders=*/0);
		d->first_count = 2;
		d->first[0] = (struct store_member){"n4", "h:7001"};
		d->first[1] = (struct store_member){"n5", "h:7002"};
		start_node(w, i);
		run_with_leader(w, /*ms=*/3000);
	}
	assert_true(is_founder(w, N2) && is_founder(w, N3));
	free_world(w);
}

/* The added member has answered the leader, so the joiner gets JOIN_ALIVE until that was two
 * election timeouts ago. */
static void a_joiner_cannot_replace_a_member_that_is_still_alive(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	q.votes = false; /* Otherwise n2 would be promoted, and n1 would wait for it. */
	submit_and_wait(w, &a, &q);
	struct raft_status status;
	raft_status(w->nodes[N1].raft, &status);
	struct raft_message stored = {.type = RAFT_APPEND_REPLY,
				      .from = PLACEHOLDER_ID,
				      .to = status.id,
				      .term = status.term,
				      .log_index = status.log_last};
	raft_step(w->nodes[N1].raft, &stored);
	uint64_t challenge = request_join(w, INCARNATION_A, NO_CHALLENGE, NEEDS_SLOT).challenge;
	assert_int_equal(request_join(w, INCARNATION_A, challenge, NEEDS_SLOT).verdict, JOIN_ALIVE);
	assert_int_equal(member_named(w, "n2")->id, PLACEHOLDER_ID);
	/* The member falls silent. */
	w->now_ns += 2 * ELECTION_MS * MS;
	run_raft(&w->nodes[N1]);
	request_join(w, INCARNATION_A, challenge, NEEDS_SLOT);
	assert_int_equal(member_named(w, "n2")->id, INCARNATION_A);
	free_world(w);
}

/* Member 77 asks n1, the leader, to remove n3. Returns the challenge, if the answer is one. The
 * request has effect only if it repeats a challenge that is still valid. */
static uint64_t ask_removal(struct world *w, uint64_t number, uint64_t challenge)
{
	struct member_request q = {.type = MEMBER_REMOVE, .target = "n3"};
	struct node *n = &w->nodes[N1];
	struct writer bytes = {0};
	writer_u8(&bytes, 2);
	writer_u64(&bytes, number);
	writer_u8(&bytes, 0);
	writer_u64(&bytes, challenge);
	member_request_encode(&q, &bytes);
	struct peer_frame f = {.from = 77,
			       .known = true,
			       .kind = PEER_MEMBERS,
			       .payload = {bytes.data, bytes.size}};
	writer_clear(&n->last_sent);
	membership_frame(n->membership, &f);
	writer_free(&bytes);
	struct reader last_sent = reader_over(n->last_sent.data, n->last_sent.size);
	bool challenged = reader_u8(&last_sent) == 4 && reader_u64(&last_sent) == number;
	uint64_t given = challenged ? reader_u64(&last_sent) : 0;
	run_raft(n);
	return given;
}

static void a_replayed_member_remove_request_has_no_effect(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request n3 = add_n2();
	n3.votes = false;
	snprintf(n3.who.name, sizeof(n3.who.name), "n3");
	submit_and_wait(w, &a, &n3);
	assert_int_equal(a.error, 0);
	uint64_t challenge = ask_removal(w, /*request=*/5, NO_CHALLENGE);
	assert_int_not_equal(challenge, 0);
	assert_non_null(member_named(w, "n3")); /* Nothing has changed. */
	assert_int_equal(ask_removal(w, /*request=*/5, challenge), 0);
	assert_null(member_named(w, "n3"));
	/* n3 is added again, and an attacker replays the recorded removal. */
	n3.id = 78;
	submit_and_wait(w, &a, &n3);
	assert_int_equal(a.error, 0);
	assert_int_not_equal(ask_removal(w, /*request=*/5, challenge), challenge);
	assert_non_null(member_named(w, "n3"));
	free_world(w);
}

static bool is_linked(const struct node *n, uint64_t id)
{
	for (uint32_t i = 0; i < n->links_count; i++)
		if (n->links[i] == id)
			return true;
	return false;
}

enum removal_state { REMOVAL_UNCOMMITTED, REMOVAL_COMMITTED };

/* Starts node `i` as an initial member whose log ends with the removal of `name`. */
static struct node *start_after_removal(struct world *w, int i, const char *name,
					enum removal_state progress)
{
	struct node *n = &w->nodes[i];
	n->disk.id = members_initial_id(n->disk.name);
	n->disk.cluster_id = LEADERS_CLUSTER;
	start_node(w, i);
	struct members first, without;
	struct writer context = {0}, next_context = {0}, bytes = {0};
	membership_initial(&n->memory, &first);
	assert_int_equal(members_remove(&first, members_initial_id(name), &without), 0);
	struct raft_members committed = members_raft(&first, &context);
	struct raft_members next = members_raft(&without, &next_context);
	raft_members_encode(&bytes, &next);
	struct raft_entry removal = {.term = 1,
				     .index = 1,
				     .type = RAFT_ENTRY_CONFIG,
				     .size = (uint32_t)bytes.size,
				     .data = bytes.data};
	n->raft = new_raft(w, &n->memory, &committed);
	assert_int_equal(raft_restore(n->raft, &removal), 0);
	membership_start(n->membership, n->raft,
			 progress == REMOVAL_COMMITTED ? &next : &committed);
	assert_null(members_named(membership_now(n->membership), name));
	writer_free(&context);
	writer_free(&next_context);
	writer_free(&bytes);
	return n;
}

/* n1 was the leader, and its log ends with the removal of n3, which no other member has. n3 may be
 * the leader by now. n1 must accept its messages, because only n3 can revert the removal. */
static void a_member_is_linked_until_its_removal_is_committed(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/12, /*nodes=*/3);
	const struct node *n = start_after_removal(w, N1, "n3", REMOVAL_UNCOMMITTED);
	assert_true(is_linked(n, members_initial_id("n2")));
	assert_true(is_linked(n, members_initial_id("n3")));
	free_world(w);
}

/* n1 has received its removal, but no longer hears from a leader that could answer its request. */
static void leaving_succeeds_once_any_member_has_committed_the_removal(void **state)
{
	(void)state;
	const struct member_request leave = {.type = MEMBER_REMOVE, .target = "n1"};
	struct world *w = new_world(/*seed=*/13, /*nodes=*/3);
	struct request_result a;
	start_after_removal(w, N1, "n1", REMOVAL_UNCOMMITTED);
	start_after_removal(w, N2, "n1", REMOVAL_UNCOMMITTED);
	submit_and_wait(w, &a, &leave);
	assert_int_equal(a.error, -ETIMEDOUT); /* The removal could still be reverted. */
	start_after_removal(w, N3, "n1", REMOVAL_COMMITTED);
	submit_and_wait(w, &a, &leave);
	assert_int_equal(a.error, 0);
	submit_and_wait(w, &a, &(struct member_request){.type = MEMBER_REMOVE, .target = "n3"});
	assert_int_equal(a.error, -ETIMEDOUT);
	free_world(w);
}

/* n3 was down when the cluster was restored from a snapshot, and announces the old members. In that
 * configuration, n1 has another id, and the version is high. */
static void hear_survivor(struct world *w, int listener)
{
	const struct identity *me = &w->nodes[listener].memory;
	struct join_answer a = {.asked = me->incarnation,
				.incarnation = 77,
				.cluster_id = 0x999,
				.verdict = JOIN_RUNS,
				.name = "n3",
				.members = {0}};
	struct writer context = {0}, table = {0}, bytes = {0};
	struct members first, old;
	members_initial(me->first, me->first_count, &first);
	assert_int_equal(members_replace(&first, members_initial_id("n1"), 501, "", &old), 0);
	old.version = 9;
	struct raft_members raft = members_raft(&old, &context);
	raft_members_encode(&table, &raft);
	a.members = (struct span){table.data, table.size};
	join_answer_encode(&a, &bytes);
	struct peer_frame f = {.from = 77, .kind = PEER_JOIN, .payload = {bytes.data, bytes.size}};
	membership_frame(w->nodes[listener].membership, &f);
	writer_free(&context);
	writer_free(&table);
	writer_free(&bytes);
}

static void a_joiner_of_a_restored_cluster_ignores_old_members(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct node *joiner = &w->nodes[N2];
	struct request_result a;
	struct member_request q = add_n2();
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, 0);
	set_new_disk(w, N2, /*name=*/2, /*founders=*/3);
	start_node(w, N2);
	for (int i = 0; i < 2000 && joiner->disk.id == 0; i++) {
		if (i % 50 == 0)
			hear_survivor(w, N2);
		step(w);
		run_raft(&w->nodes[N1]);
	}
	assert_int_equal(joiner->disk.cluster_id, LEADERS_CLUSTER);
	assert_true(is_linked(joiner, members_initial_id("n1")));
	assert_false(is_linked(joiner, 501));
	free_world(w);
}

/* A repeated removal is an error, though, and the last member can't be removed. */
static void a_retried_member_add_succeeds_without_a_second_change(void **state)
{
	(void)state;
	struct world *w = new_leader();
	struct request_result a;
	struct member_request q = add_n2();
	submit_and_wait(w, &a, &q);
	uint64_t version = membership_now(w->nodes[N1].membership)->version;
	submit_and_wait(w, &a, &q); /* The same fresh id marks a retry. */
	assert_int_equal(a.error, 0);
	assert_int_equal(membership_now(w->nodes[N1].membership)->version, version);
	q.id = 78; /* Another id makes a new request. */
	submit_and_wait(w, &a, &q);
	assert_int_equal(a.error, -EEXIST);
	assert_non_null(strstr(a.why, "n2 is already a member"));
	struct member_request gone = {.type = MEMBER_REMOVE, .target = "n2"};
	submit_and_wait(w, &a, &gone);
	assert_int_equal(a.error, 0);
	submit_and_wait(w, &a, &gone);
	assert_int_equal(a.error, -ENOENT);
	struct member_request last = {.type = MEMBER_REMOVE, .target = "n1"};
	submit_and_wait(w, &a, &last);
	assert_int_equal(a.error, -EINVAL);
	free_world(w);
}

static void nodes_with_different_cluster_options_do_not_bootstrap(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/9, /*nodes=*/3);
	char text[200];
	w->nodes[N2].disk.origin = w->nodes[N3].disk.origin = 0xdef;
	start_node(w, N1);
	start_node(w, N2);
	run_ms(w, /*ms=*/2000);
	assert_int_equal(count_founders(w), 0);
	membership_health(w->nodes[N1].membership, text, sizeof(text));
	assert_non_null(strstr(text, "n2 was started with another cluster="));
	free_world(w);
}

/* Format 1 did not record which nodes had run before, so n1 and n2 can't confirm that n3 is new. */
static void members_with_format_1_data_do_not_vouch_for_a_new_founder(void **state)
{
	(void)state;
	struct world *w = new_world(/*seed=*/10, /*nodes=*/3);
	for (int i = 0; i < 2; i++) {
		struct identity *d = &w->nodes[i].disk;
		d->id = d->incarnation = members_initial_id(d->name);
		d->cluster_id = d->origin;
		d->notes.lost = true;
		start_node(w, i);
		restart_or_start_raft(w, i);
	}
	start_node(w, N3);
	run_ms(w, /*ms=*/3000);
	assert_false(is_founder(w, N3));
	free_world(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(bootstrap_is_immediate_if_all_initial_members_answer),
		cmocka_unit_test(a_new_node_has_links_to_all_initial_members_until_it_runs_raft),
		cmocka_unit_test(a_majority_bootstraps_after_waiting_for_the_other_members),
		cmocka_unit_test(a_late_initial_member_waits_until_all_founders_answer),
		cmocka_unit_test(a_founder_of_five_waits_until_two_others_have_recorded_it),
		cmocka_unit_test(bootstrap_survives_a_crash_at_each_durable_write),
		cmocka_unit_test(bootstrap_completes_despite_random_message_loss_and_crashes),
		cmocka_unit_test(a_node_that_lost_its_data_never_reuses_its_initial_id),
		cmocka_unit_test(nodes_that_lost_their_data_do_not_bootstrap_again),
		cmocka_unit_test(health_suggests_recover_if_a_majority_lost_its_data),
		cmocka_unit_test(at_most_one_of_two_nodes_with_the_same_name_bootstraps),
		cmocka_unit_test(nodes_with_different_cluster_options_do_not_bootstrap),
		cmocka_unit_test(joining_needs_a_fresh_challenge_for_each_incarnation),
		cmocka_unit_test(member_add_refuses_a_node_of_another_cluster),
		cmocka_unit_test(member_add_refuses_a_node_that_listens_but_never_answers),
		cmocka_unit_test(member_add_does_not_take_a_dead_connection_for_a_node),
		cmocka_unit_test(both_nodes_report_that_they_belong_to_different_clusters),
		cmocka_unit_test(added_nodes_join_instead_of_bootstrapping_with_each_other),
		cmocka_unit_test(a_new_node_at_a_lost_members_address_may_bootstrap),
		cmocka_unit_test(a_joiner_cannot_replace_a_member_that_is_still_alive),
		cmocka_unit_test(a_replayed_member_remove_request_has_no_effect),
		cmocka_unit_test(a_member_is_linked_until_its_removal_is_committed),
		cmocka_unit_test(leaving_succeeds_once_any_member_has_committed_the_removal),
		cmocka_unit_test(a_joiner_of_a_restored_cluster_ignores_old_members),
		cmocka_unit_test(a_retried_member_add_succeeds_without_a_second_change),
		cmocka_unit_test(members_with_format_1_data_do_not_vouch_for_a_new_founder),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
