/* Tests raft with random histories. Messages are lost, duplicated and reordered, disks lag, and
 * members crash and lose their unsaved state. In some histories, members also join, become learners
 * or voters, and leave, one or several at a time. There, logs are trimmed beyond what other members
 * have, and snapshots are lost, late or duplicated.
 *
 * The simulated network asserts the invariants at every step. This file checks that reads are never
 * stale, and that the cluster recovers once the faults end. RAFT_SEEDS=FROM-TO picks the seeds. A
 * failure prints its seed.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - Sent messages wait in n->wire, and net_deliver(n, 0) delivers the oldest.
 * - A member's writes become durable at net_sync_disk.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - n->cut[A][B] drops the messages from A to B.
 * - A joiner is a running node that has no configuration yet.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net.h"

#define STEPS 6000
#define READS_MAX 4096

struct pending_read {
	uint64_t read_id;
	uint64_t committed; /* The highest known commit index when the read began. */
};

static uint64_t state;
static uint64_t seed_now;
static bool finished;
static struct pending_read reads[NET_MEMBERS_MAX + 1][READS_MAX];
static uint32_t reads_count[NET_MEMBERS_MAX + 1];
static uint64_t reads_served;
static uint64_t commands;
static bool changing; /* The membership changes, and logs are trimmed at random. */
static uint64_t leaders, changes, joints, promotions, installs, refused_installs, lost_snapshots;
/* The clock of a sleeping member stands still. It keeps leading although the others have given it
 * up. */
static bool asleep[NET_MEMBERS_MAX + 1];

static uint64_t random_below(uint64_t n)
{
	state ^= state << 13;
	state ^= state >> 7;
	state ^= state << 17;
	return (state >> 11) % n;
}

static uint64_t known_commit(struct net *n)
{
	uint64_t commit = n->committed;
	for (uint64_t id = 1; id <= n->count; id++)
		if (net_raft(n, id) && net_status(n, id).commit > commit)
			commit = net_status(n, id).commit;
	return commit;
}

/* Called when a member confirms all its reads up to `read_id`, at `index`. */
static void check_read(struct net *n, struct net_node *node, uint64_t read_id, uint64_t index)
{
	uint32_t kept = 0;
	struct pending_read *r = reads[node->id];
	(void)n;
	for (uint32_t i = 0; i < reads_count[node->id]; i++) {
		if (r[i].read_id > read_id) {
			r[kept++] = r[i];
			continue;
		}
		assert_true(index >= r[i].committed); /* Otherwise the read was stale. */
		reads_served++;
	}
	reads_count[node->id] = kept;
}

/* Begins a read. As in the other actions, its effects are sometimes left for later, so that they
 * are batched. */
static void act_read(struct net *n, uint64_t id)
{
	if (!net_raft(n, id) || reads_count[id] == READS_MAX)
		return;
	struct pending_read *r = &reads[id][reads_count[id]++];
	r->committed = known_commit(n);
	r->read_id = raft_read(net_raft(n, id));
	if (random_below(4) > 0)
		net_handle_ready(n, net_node(n, id));
}

static void act_propose(struct net *n, uint64_t id)
{
	static char command[20000];
	if (!net_raft(n, id))
		return;
	uint32_t size = random_below(8) == 0 ? (uint32_t)random_below(sizeof(command))
					     : (uint32_t)random_below(40);
	if (raft_propose(net_raft(n, id), command, size) == 0)
		commands++;
	if (random_below(2))
		raft_forwarded(net_raft(n, id), 1 + random_below(n->count));
	if (random_below(4) > 0)
		net_handle_ready(n, net_node(n, id));
}

/* Takes a message, usually the oldest. 5 percent are lost, and 5 percent duplicated. */
static void act_wire(struct net *n)
{
	if (n->wire.count == 0)
		return;
	uint32_t at = random_below(4) > 0 ? 0 : (uint32_t)random_below(n->wire.count);
	uint64_t luck = random_below(100);
	struct net_frame *f = n->wire.head;
	for (uint32_t i = 0; i < at; i++)
		f = f->next;
	if (luck < 5) {
		net_frame_free(net_take(&n->wire, at));
		return;
	}
	if (luck < 10) {
		struct net_frame *again = calloc(1, sizeof(*again));
		again->from = f->from;
		again->to = f->to;
		writer_raw(&again->bytes, f->bytes.data, f->bytes.size);
		net_push(&n->wire, again);
	}
	net_deliver(n, at);
}

/* Crashes a running member, or starts one that is down. */
static void act_crash(struct net *n, uint64_t id)
{
	if (net_raft(n, id)) {
		net_crash(n, id);
		reads_count[id] = 0;
	} else {
		/* The applied index may be behind the stored log. */
		struct net_node *node = net_node(n, id);
		node->applied -= random_below(node->applied - (node->log_first - 1) + 1);
		net_start(n, id);
	}
}

/* With changing members, the trim may pass what others have stored, which forces snapshots. */
static void act_trim(struct net *n, uint64_t id)
{
	uint64_t back = random_below(30), applied = net_node(n, id)->applied;
	if (net_raft(n, id))
		net_trim(n, id,
			 changing ? applied - (back < applied ? back : applied)
				  : net_status(n, id).everywhere);
}

/* --- membership --- */

/* Removes `id` from the list. */
static void set_out(uint64_t *ids, uint32_t *count, uint64_t id)
{
	for (uint32_t i = 0; i < *count; i++)
		if (ids[i] == id)
			ids[i--] = ids[--*count];
}

/* Makes a member a voter or a learner, or removes it. A member without a configuration must become
 * a learner first, because it cannot vote yet. */
static void put_member(struct net *n, struct raft_members *m, uint64_t id)
{
	bool informed = net_raft(n, id) && raft_members_now(net_raft(n, id))->voters_count > 0;
	uint64_t what = random_below(5);
	set_out(m->voters, &m->voters_count, id);
	set_out(m->learners, &m->learners_count, id);
	if (what < 3 && informed)
		m->voters[m->voters_count++] = id;
	else if (what < 4)
		m->learners[m->learners_count++] = id;
}

static void act_change(struct net *n, uint64_t id)
{
	if (!net_raft(n, id))
		return;
	struct raft_members next = *raft_members_now(net_raft(n, id));
	const struct raft_members now = next;
	next.outgoing_count = 0;
	for (uint64_t many = random_below(2) ? 1 : 2 + random_below(n->count); many > 0; many--)
		put_member(n, &next, 1 + random_below(n->count));
	if (raft_change(net_raft(n, id), &next) < 0)
		return;
	changes++;
	joints += net_status(n, id).joint;
	for (uint32_t i = 0; i < next.voters_count; i++)
		for (uint32_t k = 0; k < now.learners_count; k++)
			promotions += next.voters[i] == now.learners[k];
	if (random_below(4) > 0)
		net_handle_ready(n, net_node(n, id));
}

static void act_snapshot(struct net *n)
{
	struct net_snapshot *s = n->snapshots;
	for (uint64_t skip = random_below(4); s && s->next && skip > 0; skip--)
		s = s->next;
	if (!s)
		return;
	if (random_below(5) == 0) {
		/* Queues a delayed copy of the snapshot, which arrives when no member waits for it
		 * any more. */
		struct net_snapshot *late = calloc(1, sizeof(*late));
		*late = *s;
		late->from = 0;
		late->next = n->snapshots;
		n->snapshots = late;
	}
	if (random_below(4) == 0) {
		net_lose_snapshot(n, s);
		lost_snapshots++;
		return;
	}
	int rc = net_deliver_snapshot(n, s);
	installs += rc == 0;
	refused_installs += rc < 0;
}

/* Partitions the members into two random sides. */
static void split(struct net *n)
{
	uint64_t sides = random_below(1u << n->count);
	for (uint64_t a = 1; a <= n->count; a++)
		for (uint64_t b = 1; b <= n->count; b++)
			n->cut[a][b] = (sides >> (a - 1) & 1) != (sides >> (b - 1) & 1);
}

static void act_rare(struct net *n, uint64_t id)
{
	uint64_t other = 1 + random_below(n->count);
	switch (random_below(10)) {
	case 0:
		act_crash(n, id);
		break;
	case 1:
		n->cut[id][other] = id != other && random_below(2);
		break;
	case 2:
		if (random_below(2))
			net_isolate(n, id);
		else
			net_reconnect(n, id);
		break;
	case 3:
		if (net_raft(n, id))
			raft_transfer(net_raft(n, id), random_below(2) ? other : 0);
		break;
	case 4:
		act_trim(n, id);
		break;
	case 5:
		asleep[id] = !asleep[id] && random_below(2);
		break;
	case 6:
	case 7:
		split(n);
		break;
	default:
		memset(n->cut, 0, sizeof(n->cut));
		memset(asleep, 0, sizeof(asleep));
		break;
	}
}

/* Takes one random step. Of 1,000 steps, 550 deliver messages, 150 complete a save, 100 let time
 * pass, 100 propose, and 50 read. The rest are changes and faults. */
static void act(struct net *n)
{
	uint64_t id = 1 + random_below(n->count), what = random_below(1000);
	if (what < 550) {
		for (uint64_t many = 1 + random_below(n->count); many > 0; many--)
			act_wire(n);
	} else if (what < 700) {
		if (net_raft(n, id) && net_node(n, id)->saves) {
			net_sync_one_save(n, net_node(n, id));
			if (random_below(4) > 0)
				net_handle_ready(n, net_node(n, id));
		}
	} else if (what < 800) {
		n->now_ms += random_below(30);
		for (uint64_t i = 1; i <= n->count; i++)
			if (!asleep[i])
				net_tick_node(n, i);
	} else if (what < 900) {
		act_propose(n, net_leader(n) && random_below(4) ? net_leader(n) : id);
	} else if (what < 950) {
		act_read(n, id);
	} else if (changing && what < 970) {
		act_change(n, net_leader(n) && random_below(4) ? net_leader(n) : id);
	} else if (changing && what < 980) {
		act_snapshot(n);
	} else if (what < 985) {
		if (!net_raft(n, id))
			act_crash(n, id);
	} else {
		act_rare(n, id);
	}
}

/* Ends all faults. A leader must emerge, all logs must agree, and each member's reads must
 * complete. */
static void heal_and_agree(struct net *n)
{
	memset(n->cut, 0, sizeof(n->cut));
	memset(asleep, 0, sizeof(asleep));
	for (uint64_t id = 1; id <= n->count; id++)
		if (!net_raft(n, id))
			net_start(n, id);
	net_run_until_idle(n);
	net_run_ms(n, 4000);
	uint64_t leader = net_leader(n);
	assert_int_not_equal(leader, 0);
	struct raft_members members = *raft_members_now(net_raft(n, leader));
	assert_int_equal(members.outgoing_count, 0);
	assert_false(net_status(n, leader).learner);
	for (uint64_t id = 1; id <= n->count; id++)
		if (raft_members_has(&members, id))
			act_read(n, id);
	net_run_ms(n, 500);
	assert_all_logs_agree(n, net_status(n, leader).log_last);
	assert_int_equal(net_status(n, leader).commit, net_status(n, leader).log_last);
	for (uint64_t id = 1; id <= n->count; id++)
		assert_true(reads_count[id] == 0 || !raft_members_has(&members, id));
}

static void assert_history_is_safe(uint64_t seed, uint32_t members, uint32_t joiners)
{
	seed_now = seed;
	finished = false;
	state = seed * 0x9e3779b97f4a7c15u + members;
	struct net *n = net_new_seeded(members, seed);
	n->on_read = check_read;
	n->cache_bytes_max = 1u << (8 + random_below(10));
	n->inflight_max = 1 + (uint32_t)random_below(8);
	memset(reads_count, 0, sizeof(reads_count));
	memset(asleep, 0, sizeof(asleep));
	changing = joiners > 0;
	while (joiners-- > 0)
		net_start_joiner(n);
	net_restart_all(n);
	for (int i = 0; i < STEPS; i++)
		act(n);
	heal_and_agree(n);
	for (uint64_t term = 1; term < NET_TERMS_MAX; term++)
		leaders += n->leader_of[term] != 0;
	net_free(n);
	finished = true;
}

/* --- deposed leaders --- */

/* Members in this set get no entries, but all other messages. */
static uint64_t lagging;

/* Runs a network that loses little, while members read between any two messages. */
static void run_reading(struct net *n, uint64_t ms)
{
	for (uint64_t end = n->now_ms + ms; n->now_ms < end; n->now_ms += 50) {
		for (uint64_t id = 1; id <= n->count; id++)
			if (!asleep[id])
				net_tick_node(n, id);
		act_read(n, 1 + random_below(n->count));
		if (net_leader(n) && random_below(4) == 0)
			act_propose(n, net_leader(n));
		for (int left = 200; left > 0 && n->wire.count > 0; left--) {
			const uint64_t to = n->wire.head->to;
			if (lagging >> to & 1 && n->wire.head->bytes.data[0] == RAFT_APPEND)
				net_frame_free(net_take(&n->wire, 0));
			else
				act_wire(n);
			net_sync_disk(n, to);
			if (random_below(16) == 0)
				act_read(n, 1 + random_below(n->count));
		}
	}
}

/* Cuts the leader off with some followers, and lets the others continue. The clocks on its side
 * stand still, so it keeps its followers. They read before and after they reach the others
 * again. */
static void depose(struct net *n, uint64_t leader)
{
	for (uint64_t id = 1; id <= n->count; id++)
		asleep[id] = id == leader || random_below(4) < (lagging >> id & 1 ? 3 : 1);
	for (uint64_t a = 1; a <= n->count; a++)
		for (uint64_t b = 1; b <= n->count; b++)
			n->cut[a][b] = asleep[a] != asleep[b];
	run_reading(n, 1000);
	for (int links = 0; links < 6; links++) {
		uint64_t a = 1 + random_below(n->count), b = 1 + random_below(n->count);
		n->cut[a][b] = n->cut[b][a] = false;
		run_reading(n, 50);
	}
	memset(n->cut, 0, sizeof(n->cut));
	memset(asleep, 0, sizeof(asleep));
}

/* Makes all members voters but the lagging ones, which don't learn that they lost their votes. */
static void demote_lagging(struct net *n, uint64_t leader)
{
	struct raft_members next = {0};
	for (uint64_t id = 1; id <= n->count; id++)
		if (lagging >> id & 1 && id != leader)
			next.learners[next.learners_count++] = id;
		else
			next.voters[next.voters_count++] = id;
	raft_change(net_raft(n, leader), &next);
	run_reading(n, 200);
}

/* Deposes the leader of five to seven members six times. Depending on the seed, members are first
 * changed at random, or the lagging ones demoted. */
static void assert_fresh_reads_while_deposing(uint64_t seed)
{
	seed_now = seed;
	finished = false;
	state = seed * 0x9e3779b97f4a7c15u;
	struct net *n = net_new_seeded(5 + (uint32_t)random_below(3), seed);
	n->on_read = check_read;
	memset(reads_count, 0, sizeof(reads_count));
	memset(asleep, 0, sizeof(asleep));
	net_elect(n, 1);
	for (int i = 0; i < 6; i++) {
		lagging = 0;
		run_reading(n, 300);
		lagging = random_below(256);
		lagging &= random_below(256);
		for (int k = 0; k < 3 && seed % 3 == 1 && net_leader(n); k++) {
			act_change(n, net_leader(n));
			run_reading(n, 100);
		}
		if (seed % 3 == 2 && net_leader(n))
			demote_lagging(n, net_leader(n));
		if (net_leader(n))
			depose(n, net_leader(n));
	}
	heal_and_agree(n);
	net_free(n);
	finished = true;
}

static void seeds(unsigned long long *from, unsigned long long *to)
{
	const char *env = getenv("RAFT_SEEDS");
	*from = 1, *to = 150;
	if (env && sscanf(env, "%llu-%llu", from, to) != 2)
		fail_msg("RAFT_SEEDS=FROM-TO");
}

static void assert_random_histories_are_safe(uint32_t members)
{
	unsigned long long from, to;
	seeds(&from, &to);
	reads_served = commands = leaders = 0;
	for (uint64_t seed = from; seed <= to; seed++)
		assert_history_is_safe(seed, members, /*joiners=*/0);
	fprintf(stderr, "%u members: %llu leaders, %llu commands proposed, %llu reads served\n",
		members, (unsigned long long)leaders, (unsigned long long)commands,
		(unsigned long long)reads_served);
	/* Checks that the histories made progress. */
	assert_true(commands >= to - from && reads_served >= to - from);
}

static void raft_invariants_hold_under_random_faults_with_three_members(void **unused)
{
	(void)unused;
	assert_random_histories_are_safe(/*members=*/3);
}

static void raft_invariants_hold_under_random_faults_with_five_members(void **unused)
{
	(void)unused;
	assert_random_histories_are_safe(/*members=*/5);
}

static void raft_invariants_hold_under_random_faults_with_one_member(void **unused)
{
	(void)unused;
	for (uint64_t seed = 1; seed <= 10; seed++)
		assert_history_is_safe(seed, /*members=*/1, /*joiners=*/0);
}

static void raft_invariants_hold_under_random_membership_changes(void **unused)
{
	unsigned long long from, to;
	(void)unused;
	seeds(&from, &to);
	leaders = changes = joints = promotions = installs = refused_installs = lost_snapshots =
		reads_served = commands = 0;
	for (uint64_t seed = from; seed <= to; seed++)
		assert_history_is_safe(seed, 1 + (uint32_t)(seed % 5),
				       1 + (uint32_t)(seed / 5 % 2));
	fprintf(stderr,
		"changing members: %llu leaders, %llu commands, %llu reads, %llu changes (%llu "
		"joint, %llu promotions), %llu installs, "
		"%llu not needed, %llu lost\n",
		(unsigned long long)leaders, (unsigned long long)commands,
		(unsigned long long)reads_served, (unsigned long long)changes,
		(unsigned long long)joints, (unsigned long long)promotions,
		(unsigned long long)installs, (unsigned long long)refused_installs,
		(unsigned long long)lost_snapshots);
	/* Checks that the histories made progress. */
	uint64_t rounds = to - from;
	assert_true(commands >= rounds && reads_served >= rounds && changes >= rounds);
	assert_true(joints >= rounds / 10 && promotions >= rounds / 10 && installs >= rounds / 10);
}

static void followers_of_deposed_leaders_read_nothing_stale(void **unused)
{
	unsigned long long from, to;
	(void)unused;
	seeds(&from, &to);
	reads_served = 0;
	for (uint64_t seed = from; seed <= to; seed++)
		assert_fresh_reads_while_deposing(seed);
	assert_true(reads_served >= 100 * (to - from));
}

static int name_the_seed(void **unused)
{
	(void)unused;
	if (!finished)
		fprintf(stderr, "failed with seed %llu: RAFT_SEEDS=%llu-%llu repeats it\n",
			(unsigned long long)seed_now, (unsigned long long)seed_now,
			(unsigned long long)seed_now);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(followers_of_deposed_leaders_read_nothing_stale,
					  name_the_seed),
		cmocka_unit_test_teardown(raft_invariants_hold_under_random_faults_with_one_member,
					  name_the_seed),
		cmocka_unit_test_teardown(
			raft_invariants_hold_under_random_faults_with_three_members, name_the_seed),
		cmocka_unit_test_teardown(
			raft_invariants_hold_under_random_faults_with_five_members, name_the_seed),
		cmocka_unit_test_teardown(raft_invariants_hold_under_random_membership_changes,
					  name_the_seed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
