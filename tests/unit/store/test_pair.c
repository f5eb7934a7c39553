/* Tests the hand-over and `member down` with two membership state machines on an in-memory Raft.
 *
 * In a pair, a member that stops cleanly "hands over": it becomes a learner, and leaves its partner
 * as the only voter. After a crash, `member down --force` does that from the survivor. A restarted
 * only voter waits for its partner's "hello", in case the partner has continued alone.
 * net_member_ids returns the voters' ids as digits, followed by any learners. */
#include "base/clock.h"
#include "store/members/membership.h"
#include "tests/unit/fixtures/raft_net_members.h"

#define STORY(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

static struct net *net;
static struct node {
	struct identity identity;
	struct identity saved; /* The content of DATA/node. */
	struct membership *membership;
	enum greeting greeting; /* What this node's hellos have shown to its partner. */
	bool full;              /* The node's disk is full. */
} nodes[N2 + 1];
static bool answered;
static char reply[MEMBER_WHY_BYTES];

static void port_send(void *ctx, uint64_t to, enum peer_kind kind, struct span payload)
{
	const struct node *from = ctx;
	const struct peer_frame frame = {
		.from = from->identity.id, .kind = kind, .known = true, .payload = payload};
	if (nodes[to].membership)
		membership_frame(nodes[to].membership, &frame);
}

static int port_send_to(void *ctx, const char *address, uint64_t to, struct span payload)
{
	(void)ctx, (void)address, (void)to, (void)payload;
	return -EAGAIN;
}

static void port_links(void *ctx, const struct peer_member *members, uint32_t count)
{
	(void)ctx, (void)members, (void)count;
}

static int port_keep(void *ctx, const struct identity *identity)
{
	struct node *n = ctx;
	if (n->full)
		return -ENOSPC;
	n->saved = *identity;
	return 0;
}

static bool port_is_usable(void *ctx, const struct raft_progress *member, uint64_t commit)
{
	(void)ctx, (void)commit;
	return member->recent && !nodes[member->id].full;
}

static bool port_answers(void *ctx, uint64_t id)
{
	(void)ctx;
	return nodes[id].membership != NULL;
}

static enum greeting port_greeting(void *ctx, uint64_t id)
{
	(void)ctx;
	return nodes[id].greeting;
}

static void start(uint64_t id)
{
	struct node *n = &nodes[id];
	const struct membership_callbacks ports = {.ctx = n,
						   .send = port_send,
						   .send_to = port_send_to,
						   .links = port_links,
						   .keep = port_keep,
						   .is_usable = port_is_usable,
						   .answers = port_answers,
						   .greeting = port_greeting};
	*n = (struct node){.identity.id = id, .greeting = GREETING_KNOWS_PAIRS};
	if (!net_node(net, id)->raft)
		net_start(net, id);
	n->membership = membership_new(&n->identity, ELECTION_MS, /*salt=*/id, &ports);
	membership_start(n->membership, net_raft(net, id), raft_members_now(net_raft(net, id)));
}

static void stop_member(uint64_t id)
{
	membership_free(nodes[id].membership);
	nodes[id] = (struct node){.greeting = GREETING_NONE};
	net_crash(net, id);
}

static void tick(uint64_t id)
{
	struct membership *m = nodes[id].membership;
	if (!m)
		return;
	membership_changed(m, raft_members_now(net_raft(net, id)));
	if (net_status(net, id).commit == net_status(net, id).log_last)
		membership_committed(m, raft_members_now(net_raft(net, id)));
	membership_tick(m, (int64_t)net->now_ms * NS_PER_MS);
}

static void run_ms(int ms)
{
	for (int i = 0; i < ms; i += 10) {
		tick(N1);
		tick(N2);
		net_run_ms(net, 10);
	}
}

static void on_done(struct store_op *op)
{
	writer_u8(&op->result.reply, 0);
	snprintf(reply, sizeof(reply), "%s", (const char *)op->result.reply.data);
	writer_free(&op->result.reply);
	answered = true;
}

/* Submits a request on the member `id`, and runs until it is answered. Returns the error, and
 * leaves the message in `reply`. */
static int request(uint64_t id, struct member_request q)
{
	struct store_op op = {.done = on_done, .submitted_ns = (int64_t)net->now_ms * NS_PER_MS};
	op.deadline_ns = op.submitted_ns + 10 * NS_PER_S;
	member_request_encode(&q, &op.bytes);
	membership_submit(nodes[id].membership, &op);
	for (answered = false; !answered;)
		run_ms(/*ms=*/10);
	return op.result.error;
}

static int hand_over(uint64_t id)
{
	struct member_request q = {.type = MEMBER_HAND_OVER};
	snprintf(q.target, sizeof(q.target), "n%d", (int)id);
	return request(id, q);
}

/* Runs `member down --force NAME` on the member `id`. */
static int force_down(uint64_t id, const char *name)
{
	struct member_request q = {.type = MEMBER_DOWN, .force = true};
	snprintf(q.target, sizeof(q.target), "%s", name);
	return request(id, q);
}

/* Starts a pair that n1 leads. */
static int setup(void **unused)
{
	(void)unused;
	const struct members pair = {.version = 1,
				     .raft = net_members("12"),
				     .table = {{N1, /*added=*/N1, MEMBER_VOTES, {"n1", "h:1"}},
					       {N2, /*added=*/77, MEMBER_VOTES, {"n2", "h:2"}}},
				     .count = 2};
	struct writer context = {0};
	const struct raft_members raft = members_raft(&pair, &context);
	net = net_new_led_by_n1(/*nodes=*/2);
	assert_int_equal(raft_change(net_raft(net, N1), &raft), 0);
	writer_free(&context);
	net_run_ms(net, ELECTION_MS);
	start(N1);
	start(N2);
	return 0;
}

static int teardown(void **unused)
{
	(void)unused;
	membership_free(nodes[N1].membership);
	membership_free(nodes[N2].membership);
	net_free(net);
	return 0;
}

static void leader_hands_over_and_votes_again_after_its_restart(void **unused)
{
	(void)unused;
	assert_int_equal(hand_over(N1), 0);
	stop_member(N1);
	run_ms(/*ms=*/3000);
	assert_int_equal(net_leader(net), N2);
	start(N1);
	run_ms(/*ms=*/1000);
	assert_false(net_status(net, N1).learner);
}

static void member_keeps_its_vote_if_the_partner_is_full_or_silent(void **unused)
{
	(void)unused;
	nodes[N2].full = true;
	assert_int_equal(hand_over(N1), -EHOSTUNREACH);
	stop_member(N2);
	assert_int_equal(hand_over(N1), -EHOSTUNREACH);
	assert_string_equal(net_member_ids(net, N1), "12");
}

/* The full disk keeps n2 a learner until it has announced its exit. */
static void learner_that_has_caught_up_is_not_promoted_as_it_exits(void **unused)
{
	(void)unused;
	nodes[N2].full = true;
	assert_int_equal(force_down(N1, "n2"), 0);
	run_ms(/*ms=*/1000);
	assert_int_equal(hand_over(N2), 0);
	nodes[N2].full = false;
	run_ms(/*ms=*/1000);
	assert_string_equal(net_member_ids(net, N1), "1,learners=2");
}

static void member_down_refuses_a_working_partner_a_wrong_name_and_no_force(void **unused)
{
	(void)unused;
	assert_int_equal(force_down(N1, "n2"), -EPERM);
	assert_string_equal(reply, "n2 still works: stop it first");
	stop_member(N2);
	assert_int_equal(force_down(N1, "n1"), -EPERM);
	assert_string_equal(reply, "this node can only continue without n2");
	assert_int_equal(request(N1, (struct member_request){.type = MEMBER_DOWN, .target = "n2"}),
			 -EPERM);
	assert_non_null(strstr(reply, "add --force"));
	assert_string_equal(net_member_ids(net, N1), "12");
}

/* n1 may have committed entries alone, which n2 lacks. */
static void member_down_is_refused_on_the_member_that_handed_over(void **unused)
{
	(void)unused;
	assert_int_equal(hand_over(N2), 0);
	stop_member(N1);
	assert_int_equal(force_down(N2, "n1"), -EPERM);
	assert_non_null(strstr(reply, "n1 had the only vote"));
}

static void restarted_only_voter_waits_for_member_down_or_a_hello(void **unused)
{
	(void)unused;
	stop_member(N2);
	assert_int_equal(force_down(N1, "n2"), 0);
	stop_member(N1);
	start(N1);
	run_ms(/*ms=*/5000);
	assert_int_equal(net_leader(net), NOBODY);
	assert_int_equal(force_down(N1, "n2"), 0);
	assert_int_equal(net_leader(net), N1);
	stop_member(N1);
	start(N1);
	nodes[N2].greeting = GREETING_KNOWS_PAIRS;
	run_ms(ELECTION_MS);
	assert_int_equal(net_leader(net), N1);
}

static void removal_from_a_pair_leaves_a_single_node_that_starts_by_itself(void **unused)
{
	(void)unused;
	assert_int_equal(
		request(N1, (struct member_request){.type = MEMBER_REMOVE, .target = "n2"}), 0);
	assert_int_equal(membership_now(nodes[N1].membership)->count, 1);
	stop_member(N2);
	stop_member(N1);
	start(N1);
	run_ms(ELECTION_MS);
	assert_int_equal(net_leader(net), N1);
}

/* n1 is still a member, because its removal could not commit. So the restarted n2 must not lead by
 * itself. */
static void only_voter_waits_for_a_recovered_founder_whose_removal_failed(void **unused)
{
	(void)unused;
	const struct member_request move = {.type = MEMBER_MOVE_LEADER, .target = "n2"};
	const struct member_request removal = {.type = MEMBER_REMOVE, .target = "n1"};
	assert_int_equal(request(N2, move), 0);
	stop_member(N1);
	assert_int_equal(request(N2, removal), -ETIMEDOUT);
	assert_int_equal(force_down(N2, "n1"), 0);
	stop_member(N2);
	start(N2);
	run_ms(/*ms=*/5000);
	assert_int_equal(net_leader(net), NOBODY);
}

static void node_file_follows_the_members_and_their_votes(void **unused)
{
	(void)unused;
	const struct identity *saved = &nodes[N1].saved;
	run_ms(/*ms=*/100);
	assert_int_equal(saved->voting, VOTING_SHARED);
	assert_int_equal(saved->peers_count, 1);
	assert_string_equal(saved->peers[0].who.address, "h:2");
	assert_int_equal(hand_over(N2), 0);
	stop_member(N2);
	assert_int_equal(saved->voting, VOTING_ALONE);
	assert_int_equal(saved->peers_count, 1);
	assert_int_equal(
		request(N1, (struct member_request){.type = MEMBER_REMOVE, .target = "n2"}), 0);
	assert_int_equal(saved->peers_count, 0);
}

/* A failed write is repeated after a pause. */
static void node_file_is_written_once_the_disk_has_space_again(void **unused)
{
	(void)unused;
	nodes[N1].full = true;
	run_ms(/*ms=*/100);
	assert_int_equal(nodes[N1].saved.peers_count, 0);
	nodes[N1].full = false;
	run_ms(/*ms=*/11000);
	assert_int_equal(nodes[N1].saved.peers_count, 1);
}

/* The mark records the new term, and the last log index before the force. */
static void force_skips_terms_and_is_marked_until_the_partner_votes(void **unused)
{
	(void)unused;
	const struct raft_status before = net_status(net, N1);
	const struct log_position *mark = &nodes[N1].saved.forced.at[0];
	stop_member(N2);
	assert_int_equal(force_down(N1, "n2"), 0);
	assert_true(mark->term >= before.term + FORCE_SKIP_TERMS_MIN);
	assert_int_equal(mark->index, before.log_last);
	assert_int_equal(membership_forced(nodes[N1].membership).at[0].term, mark->term);
	start(N2);
	run_ms(/*ms=*/1000);
	assert_int_equal(nodes[N1].saved.forced.count, 0);
}

/* Each round restarts n1, and gives it the marks from its disk. */
static void many_forces_keep_the_first_mark_and_the_latest_ones(void **unused)
{
	(void)unused;
	const struct force_marks *marks = &nodes[N1].saved.forced;
	const uint64_t first_index = net_status(net, N1).log_last;
	uint64_t last_index = 0;
	stop_member(N2);
	for (uint32_t i = 0; i < FORCE_MARKS_MAX + 2; i++) {
		last_index = net_status(net, N1).log_last;
		assert_int_equal(force_down(N1, "n2"), 0);
		const struct force_marks on_disk = *marks;
		stop_member(N1);
		start(N1);
		nodes[N1].identity.forced = on_disk;
		run_ms(/*ms=*/1000);
	}
	assert_int_equal(marks->count, FORCE_MARKS_MAX);
	assert_int_equal(marks->at[0].index, first_index);
	assert_int_equal(marks->at[FORCE_MARKS_MAX - 1].index, last_index);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(leader_hands_over_and_votes_again_after_its_restart),
		STORY(member_keeps_its_vote_if_the_partner_is_full_or_silent),
		STORY(learner_that_has_caught_up_is_not_promoted_as_it_exits),
		STORY(member_down_refuses_a_working_partner_a_wrong_name_and_no_force),
		STORY(member_down_is_refused_on_the_member_that_handed_over),
		STORY(restarted_only_voter_waits_for_member_down_or_a_hello),
		STORY(removal_from_a_pair_leaves_a_single_node_that_starts_by_itself),
		STORY(only_voter_waits_for_a_recovered_founder_whose_removal_failed),
		STORY(node_file_follows_the_members_and_their_votes),
		STORY(node_file_is_written_once_the_disk_has_space_again),
		STORY(force_skips_terms_and_is_marked_until_the_partner_votes),
		STORY(many_forces_keep_the_first_mark_and_the_latest_ones),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
