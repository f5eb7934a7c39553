/* Tests the handshake of store/members/rollback_guard.h between simulated processes.
 *
 * Each member remembers what the others had made durable, and tells them in "hello" messages. A
 * process that learns that it has lost something gets a verdict other than GUARD_OK. An epoch names
 * one boot, by a count and a random number. Each test starts with three members in term 2, whose
 * logs end at index 10 and are committed up to 5. A position in a log is {term, index}.
 *
 * To "force" a member (`member down --force`) makes it the only voter. It skips many terms, and
 * records that position as a force mark. A "split" is a split brain: both sides may have data of
 * their own, so they ignore each other, and neither discards anything. */
#include "store/members/rollback_guard.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { NODE_1 = 1, NODE_2, NODE_3 };

#define MS INT64_C(1000000)
#define ELECTION_MS 500
#define EPOCH(count, random) ((uint64_t)(count) << 32 | (random))
#define INITIAL_EPOCH EPOCH(5, 50)
#define NEXT_EPOCH EPOCH(6, 1)
#define QUEUE_MAX 256u

/* Process i, from 1 to 3, listens at the address of member i. Process CLONE listens elsewhere. */
enum { CLONE = 4, PROCESSES };

struct process {
	struct rollback_guard *boots;
	struct rollback_guard_state state;
	const struct raft_members *members; /* The configuration in the process's log. */
	bool cut;                           /* The process can neither send nor receive. */
};

static struct process processes[PROCESSES];
static struct {
	size_t to;
	struct writer bytes;
} queue[QUEUE_MAX];
static size_t queued;
static int64_t now_ns;
/* Each hello between processes 1 and 3 shifts one bit out of this mask, and is lost if that bit is
 * set. */
static uint64_t losses;
static struct writer recorded; /* This is the last hello that process 3 has received. */
static const struct raft_members members = {.voters = {1, 2, 3}, .voters_count = 3};

static void guard_send(void *ctx, uint64_t to, const char *address, struct span payload)
{
	const struct process *p = ctx;
	if (p->cut)
		return;
	if (p != &processes[2] && to != 2) {
		bool lost = losses & 1;
		losses >>= 1;
		if (lost)
			return;
	}
	assert_true(queued < QUEUE_MAX);
	queue[queued].to = address && strcmp(address, "elsewhere") == 0 ? CLONE : to;
	writer_raw(&queue[queued++].bytes, payload.data, payload.size);
}

static void guard_state(void *ctx, struct rollback_guard_state *out)
{
	*out = ((struct process *)ctx)->state;
}

static const char *guard_address(void *ctx)
{
	return ctx == &processes[CLONE] ? "elsewhere" : "member";
}

static bool guard_lacks(void *ctx, struct log_position entry)
{
	return entry.index > ((struct process *)ctx)->state.last.index;
}

static bool guard_works_without(void *ctx, uint64_t id)
{
	(void)id;
	return ((struct process *)ctx)->state.only_voter;
}

/* Starts or restarts a process as the member `id`. */
static void boot(size_t process, uint64_t id, uint64_t epoch)
{
	struct process *p = &processes[process];
	const struct rollback_guard_config config = {.cluster_id = 7,
						     .self = id,
						     .epoch = epoch,
						     .election_ms = ELECTION_MS,
						     .ctx = p,
						     .send = guard_send,
						     .state = guard_state,
						     .address = guard_address,
						     .lacks = guard_lacks,
						     .works_without = guard_works_without};
	rollback_guard_free(p->boots);
	p->members = &members;
	p->boots = rollback_guard_new(&config, now_ns);
}

static void deliver(void)
{
	for (size_t i = 0; i < queued; i++) {
		struct process *p = &processes[queue[i].to];
		struct span bytes = {queue[i].bytes.data, queue[i].bytes.size};
		if (p->boots && !p->cut)
			assert_true(rollback_guard_receive(p->boots, bytes, now_ns));
		if (queue[i].to == 3) {
			writer_clear(&recorded);
			writer_raw(&recorded, bytes.data, bytes.size);
		}
		writer_free(&queue[i].bytes);
	}
	queued = 0;
}

static void advance_ms(int ms)
{
	for (int i = 0; i < ms; i++) {
		now_ns += MS;
		for (size_t n = 1; n < PROCESSES; n++)
			if (processes[n].boots)
				rollback_guard_tick(processes[n].boots, processes[n].members,
						    now_ns);
		deliver();
	}
}

static enum rollback_guard_verdict verdict(size_t process)
{
	uint64_t witness;
	return rollback_guard_verdict(processes[process].boots, &witness);
}

/* Returns whether `process` accepts messages from the boot `epoch` of the member `id`. */
static bool accepts(size_t process, uint64_t id, uint64_t epoch)
{
	return rollback_guard_accepts(processes[process].boots, id, epoch);
}

/* Lets node 1 see that node 3 has stored the log up to `index`. */
static void acknowledge(uint64_t term, uint64_t index)
{
	rollback_guard_note(processes[1].boots, &(struct raft_message){.type = RAFT_APPEND_REPLY,
								       .from = 3,
								       .term = term,
								       .log_index = index});
}

static int setup(void **state)
{
	(void)state;
	now_ns = 1000 * MS;
	losses = 0;
	for (size_t i = 1; i <= 3; i++) {
		processes[i].state = (struct rollback_guard_state){
			.term = 2, .applied = 5, .last = {2, 10}, .commit = {2, 5}};
		boot(i, i, INITIAL_EPOCH);
	}
	advance_ms(2);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	for (size_t i = 0; i < PROCESSES; i++)
		rollback_guard_free(processes[i].boots);
	memset(processes, 0, sizeof(processes));
	writer_free(&recorded);
	return 0;
}

static void restart_node_3_as_only_voter(void)
{
	processes[NODE_3].state.only_voter = true;
	boot(NODE_3, NODE_3, NEXT_EPOCH);
	advance_ms(2);
}

/* Extra bytes at the end are accepted. Version 0.9.0 requires FLAG_KNOWS_PAIRS. */
static void hello_can_grow_and_has_the_flag_that_0_9_0_requires(void **state)
{
	enum { FLAGS_AT = 1, FLAG_KNOWS_PAIRS = 8 };
	struct writer hello = {0};
	(void)state;
	writer_raw(&hello, recorded.data, recorded.size);
	writer_u64(&hello, 99);
	assert_true(
		rollback_guard_receive(processes[NODE_3].boots, span_of_writer(&hello), now_ns));
	assert_true(hello.data[FLAGS_AT] & FLAG_KNOWS_PAIRS);
	writer_free(&hello);
}

/* GREETING_KNOWS_PAIRS is the state after a normal hello. */
static void only_voter_is_greeted_by_a_partner_with_nothing_newer(void **state)
{
	(void)state;
	restart_node_3_as_only_voter();
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	assert_int_equal(rollback_guard_greeting(processes[NODE_3].boots, NODE_1),
			 GREETING_KNOWS_PAIRS);
}

static void only_voter_that_lacks_a_committed_entry_was_rolled_back(void **state)
{
	(void)state;
	processes[NODE_1].state.commit.index = 11;
	restart_node_3_as_only_voter();
	assert_int_equal(verdict(NODE_3), GUARD_FORGOTTEN);
	assert_int_equal(rollback_guard_greeting(processes[NODE_3].boots, NODE_1), GREETING_NONE);
}

static void only_voter_that_lacks_a_later_term_was_rolled_back(void **state)
{
	(void)state;
	processes[NODE_1].state.last.term = 3;
	restart_node_3_as_only_voter();
	assert_int_equal(verdict(NODE_3), GUARD_FORGOTTEN);
}

/* Node 1 has a newer entry. But it voted alone too, so that does not prove a rollback of node 3. */
static void two_only_voters_report_a_split_and_keep_their_data(void **state)
{
	(void)state;
	processes[NODE_1].state.only_voter = true;
	processes[NODE_1].state.commit.index = 11;
	restart_node_3_as_only_voter();
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	advance_ms(5000);
	assert_int_equal(rollback_guard_greeting(processes[NODE_3].boots, NODE_1), GREETING_NONE);
	assert_true(rollback_guard_is_split(processes[NODE_1].boots, now_ns));
	assert_true(rollback_guard_is_split(processes[NODE_3].boots, now_ns));
	assert_false(accepts(NODE_1, NODE_3, NEXT_EPOCH));
	assert_false(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
}

#define FORCED_TERM 500

/* Node 3 was forced after entry 10, and has written up to entry 20 since. */
static void restart_node_3_after_a_force(void)
{
	processes[NODE_2].cut = true;
	processes[NODE_3].state = (struct rollback_guard_state){
		.term = FORCED_TERM,
		.last = {FORCED_TERM, 20},
		.commit = {FORCED_TERM, 20},
		.forced = {.count = 1, .at = {{.term = FORCED_TERM, .index = 10}}}};
	restart_node_3_as_only_voter();
	advance_ms(1000);
}

static void forced_member_accepts_a_partner_with_nothing_newer(void **state)
{
	(void)state;
	processes[NODE_1].state.commit.index = 10;
	restart_node_3_after_a_force();
	assert_true(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
	assert_false(rollback_guard_is_split(processes[NODE_3].boots, now_ns));
}

/* Node 1 has entry 11, and does not know that it was committed. Node 3 had heard from it before the
 * force, so its disk is no old copy, and the entry was never acknowledged. */
static void forced_member_accepts_uncommitted_entries_if_its_disk_was_checked(void **state)
{
	(void)state;
	processes[NODE_1].state.commit.index = 10;
	processes[NODE_1].state.last.index = 11;
	restart_node_3_after_a_force();
	assert_true(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
	assert_int_equal(verdict(NODE_1), GUARD_OK);
}

static void partner_keeps_uncommitted_entries_if_the_forced_disk_may_be_old(void **state)
{
	(void)state;
	processes[NODE_1].state.commit.index = 10;
	processes[NODE_1].state.last.index = 11;
	processes[NODE_2].cut = true;
	processes[NODE_3].state = (struct rollback_guard_state){
		.term = FORCED_TERM,
		.last = {FORCED_TERM, 20},
		.commit = {FORCED_TERM, 20},
		.forced = {
			.count = 1, .at = {{.term = FORCED_TERM, .index = 10}}, .unheard = true}};
	restart_node_3_as_only_voter();
	advance_ms(1000);
	assert_false(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
	assert_int_equal(verdict(NODE_1), GUARD_OVERRULED);
	assert_int_equal(verdict(NODE_3), GUARD_OK);
}

/* guard_lacks does not notice entry 11, as if the log were trimmed. */
static void commit_beyond_the_force_mark_is_a_split_on_both_members(void **state)
{
	(void)state;
	processes[NODE_1].state.last.index = processes[NODE_1].state.commit.index = 11;
	restart_node_3_after_a_force();
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	assert_true(rollback_guard_is_split(processes[NODE_1].boots, now_ns));
	assert_true(rollback_guard_is_split(processes[NODE_3].boots, now_ns));
	assert_false(accepts(NODE_1, NODE_3, NEXT_EPOCH));
	assert_false(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
}

/* The copy of the disk was taken after an earlier force, at entry 2. A third member votes by
 * now. */
static void commit_beyond_a_later_force_mark_is_a_split_even_with_other_voters(void **state)
{
	const struct log_position newer = {.term = 300, .index = 11};
	(void)state;
	processes[NODE_1].state.last = processes[NODE_1].state.commit = newer;
	processes[NODE_2].cut = true;
	processes[NODE_3].state = (struct rollback_guard_state){
		.term = FORCED_TERM,
		.last = {FORCED_TERM, 20},
		.commit = {FORCED_TERM, 20},
		.forced = {.count = 2,
			   .at = {{.term = 300, .index = 2}, {.term = FORCED_TERM, .index = 10}}}};
	advance_ms(5000);
	assert_false(processes[NODE_3].state.only_voter);
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	assert_true(rollback_guard_is_split(processes[NODE_1].boots, now_ns));
	assert_true(rollback_guard_is_split(processes[NODE_3].boots, now_ns));
}

/* A term that is so much later means that the partner was forced as well. */
static void forced_member_keeps_its_data_if_the_partner_has_a_much_later_term(void **state)
{
	(void)state;
	processes[NODE_1].state.last.term = FORCED_TERM + FORCE_SKIP_TERMS_MIN;
	restart_node_3_after_a_force();
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	assert_true(rollback_guard_is_split(processes[NODE_3].boots, now_ns));
}

static void split_is_still_reported_after_the_log_is_trimmed(void **state)
{
	(void)state;
	processes[NODE_1].state.last = (struct log_position){FORCED_TERM + 500, 21};
	processes[NODE_1].state.commit = processes[NODE_1].state.last;
	restart_node_3_after_a_force();
	/* A second force, and entries enough that guard_lacks no longer notices entry 21. */
	processes[NODE_3].state.term = FORCED_TERM + 1000;
	processes[NODE_3].state.last = (struct log_position){FORCED_TERM + 1000, 30};
	advance_ms(5000);
	assert_true(rollback_guard_is_split(processes[NODE_3].boots, now_ns));
}

/* Node 1 has an entry of the forced term, which only node 3 can have written, and has since
 * lost. */
static void return_to_a_time_after_a_force_is_a_rollback(void **state)
{
	(void)state;
	processes[NODE_1].state.last = (struct log_position){FORCED_TERM, 21};
	processes[NODE_1].state.commit = processes[NODE_1].state.last;
	restart_node_3_after_a_force();
	assert_int_equal(verdict(NODE_3), GUARD_FORGOTTEN);
}

/* Node 1 stops being the only voter, and node 3 takes that role. Then an old hello of node 1
 * arrives again. */
static void late_hello_of_the_former_only_voter_reports_no_split(void **state)
{
	(void)state;
	processes[NODE_2].cut = true;
	processes[NODE_1].state.only_voter = true;
	advance_ms(1000);
	processes[NODE_1].state.only_voter = false;
	processes[NODE_3].state.only_voter = true;
	struct rollback_guard *guard = processes[NODE_3].boots;
	assert_true(rollback_guard_receive(guard, span_of_writer(&recorded), now_ns));
	assert_false(rollback_guard_is_split(guard, now_ns));
	advance_ms(1000);
	assert_true(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
}

static void restart_is_accepted_after_one_handshake_and_replaces_the_old_boot(void **state)
{
	(void)state;
	assert_true(accepts(NODE_1, NODE_3, INITIAL_EPOCH));
	acknowledge(/*term=*/2, /*index=*/10);
	boot(NODE_3, NODE_3, NEXT_EPOCH);
	assert_false(accepts(NODE_1, NODE_3, NEXT_EPOCH));
	assert_false(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
	advance_ms(2);
	assert_true(accepts(NODE_1, NODE_3, NEXT_EPOCH));
	assert_true(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
	assert_false(accepts(NODE_1, NODE_3, INITIAL_EPOCH));
	advance_ms(2000);
	assert_int_equal(verdict(NODE_3), GUARD_OK);
}

/* Restarts process 3 with the configuration `known`, and loses the hellos that `lost` names. */
static void assert_handshake_despite_losses(const struct raft_members *known, uint64_t lost)
{
	static uint32_t count = 6;
	const uint64_t epoch = EPOCH(count++, 1);
	boot(NODE_3, NODE_3, epoch);
	processes[3].members = known;
	losses = lost;
	for (int ms = 0; !accepts(NODE_1, NODE_3, epoch) || !accepts(NODE_3, NODE_1, INITIAL_EPOCH);
	     ms++) {
		if (ms == 30000)
			fail_msg("no handshake after the losses %llx", (unsigned long long)lost);
		advance_ms(1);
	}
}

/* A member that has just joined has an empty log, and knows no members. A member that was down for
 * long may not know the members that have joined since. Each is tried with every pattern of losses
 * among the first 8 hellos, and with the first 32 lost. */
static void the_handshake_survives_the_loss_of_any_hellos(void **state)
{
	(void)state;
	static const struct raft_members none, outdated = {.voters = {2, 3}, .voters_count = 2};
	const struct raft_members *const known[] = {&members, &none, &outdated};
	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		for (uint64_t lost = 0; lost < 1 << 8; lost++)
			assert_handshake_despite_losses(known[i], lost);
		assert_handshake_despite_losses(known[i], UINT32_MAX);
	}
}

/* All nodes are in their fifth boot, so the next boot must have a count of at least 6. */
static void a_boot_with_a_repeated_count_is_refused(void **state)
{
	(void)state;
	static const uint64_t epochs[] = {EPOCH(5, 51), EPOCH(5, 49), EPOCH(3, 99)};
	for (size_t i = 0; i < sizeof(epochs) / sizeof(epochs[0]); i++) {
		boot(NODE_3, NODE_3, epochs[i]);
		advance_ms(1000);
		assert_int_equal(verdict(NODE_3), GUARD_REPEATED);
		assert_false(accepts(NODE_1, NODE_3, epochs[i]));
		assert_false(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
	}
}

/* Restarts node 3 with this term and last log index, and returns its verdict. */
static enum rollback_guard_verdict restart_with(uint64_t term, uint64_t last)
{
	static uint32_t count = 6;
	processes[3].state = (struct rollback_guard_state){.term = term, .last = {2, last}};
	boot(NODE_3, NODE_3, EPOCH(count++, 1));
	advance_ms(2);
	return verdict(NODE_3);
}

/* Node 3 had term 2, and had applied the entries up to index 5. */
static void restart_that_lost_its_term_or_acknowledged_entries_is_detected(void **state)
{
	(void)state;
	acknowledge(/*term=*/2, /*index=*/10);
	assert_int_equal(restart_with(/*term=*/2, /*last=*/9), GUARD_FORGOTTEN);
	assert_int_equal(restart_with(/*term=*/1, /*last=*/10), GUARD_FORGOTTEN);
	assert_int_equal(restart_with(/*term=*/3, /*last=*/4), GUARD_FORGOTTEN);
	/* The leader of a later term may have truncated uncommitted entries. */
	assert_int_equal(restart_with(/*term=*/3, /*last=*/5), GUARD_OK);
}

/* Until the timeout, node 3 accepts nobody, because the silent voter might know of a rollback. */
static void a_new_boot_waits_for_a_silent_voter_for_one_election_timeout(void **state)
{
	(void)state;
	processes[1].cut = true;
	boot(NODE_3, NODE_3, NEXT_EPOCH);
	advance_ms(ELECTION_MS - 1);
	assert_false(accepts(NODE_3, NODE_2, INITIAL_EPOCH));
	advance_ms(1);
	assert_true(accepts(NODE_3, NODE_2, INITIAL_EPOCH));
	assert_false(accepts(NODE_3, NODE_1, INITIAL_EPOCH));
}

static void process_detects_that_its_memory_was_rolled_back(void **state)
{
	(void)state;
	advance_ms(60000);
	/* The process has the same epoch, and the serial of a minute ago. */
	boot(NODE_3, NODE_3, INITIAL_EPOCH);
	advance_ms(500);
	assert_int_equal(verdict(NODE_3), GUARD_REWOUND);
}

/* The clone has node 3's id and data. While the original is cut off, it looks like a restart. */
static void clone_is_detected_only_while_the_original_is_reachable(void **state)
{
	(void)state;
	processes[CLONE].state = processes[3].state;
	processes[3].cut = true;
	boot(CLONE, NODE_3, NEXT_EPOCH);
	advance_ms(3000);
	assert_int_equal(verdict(CLONE), GUARD_OK);
	processes[3].cut = false;
	advance_ms(1500);
	assert_int_equal(verdict(CLONE), GUARD_CLONE);
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	assert_true(accepts(NODE_1, NODE_3, INITIAL_EPOCH));
	assert_false(accepts(NODE_1, NODE_3, NEXT_EPOCH));
}

/* The epoch is so old that a current hello would reveal a rollback. But the recorded hello was
 * meant for an earlier boot. */
static void replayed_or_truncated_hello_is_ignored(void **state)
{
	(void)state;
	advance_ms(1000);
	boot(NODE_3, NODE_3, EPOCH(1, 1));
	assert_true(rollback_guard_receive(processes[3].boots,
					   (struct span){recorded.data, recorded.size}, now_ns));
	for (size_t size = 0; size < recorded.size; size++)
		assert_false(rollback_guard_receive(processes[3].boots,
						    (struct span){recorded.data, size}, now_ns));
	assert_int_equal(verdict(NODE_3), GUARD_OK);
	deliver();
}

static bool may_win_with_last_index(uint64_t last)
{
	return rollback_guard_allows_vote(
		processes[3].boots,
		&(struct raft_message){.type = RAFT_VOTE, .log_term = 2, .log_index = last},
		now_ns);
}

/* The members have reported the last index 10 and the commit index 5. After a while, only the
 * commit index is required. */
static void a_candidate_needs_the_entries_that_members_have_reported(void **state)
{
	(void)state;
	assert_false(may_win_with_last_index(9));
	assert_true(may_win_with_last_index(10));
	advance_ms(4 * ELECTION_MS);
	assert_false(may_win_with_last_index(4));
	assert_true(may_win_with_last_index(5));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(restart_is_accepted_after_one_handshake_and_replaces_the_old_boot),
		STORY(the_handshake_survives_the_loss_of_any_hellos),
		STORY(a_boot_with_a_repeated_count_is_refused),
		STORY(restart_that_lost_its_term_or_acknowledged_entries_is_detected),
		STORY(a_new_boot_waits_for_a_silent_voter_for_one_election_timeout),
		STORY(process_detects_that_its_memory_was_rolled_back),
		STORY(clone_is_detected_only_while_the_original_is_reachable),
		STORY(replayed_or_truncated_hello_is_ignored),
		STORY(hello_can_grow_and_has_the_flag_that_0_9_0_requires),
		STORY(a_candidate_needs_the_entries_that_members_have_reported),
		STORY(only_voter_is_greeted_by_a_partner_with_nothing_newer),
		STORY(only_voter_that_lacks_a_committed_entry_was_rolled_back),
		STORY(only_voter_that_lacks_a_later_term_was_rolled_back),
		STORY(two_only_voters_report_a_split_and_keep_their_data),
		STORY(forced_member_accepts_a_partner_with_nothing_newer),
		STORY(forced_member_accepts_uncommitted_entries_if_its_disk_was_checked),
		STORY(partner_keeps_uncommitted_entries_if_the_forced_disk_may_be_old),
		STORY(commit_beyond_the_force_mark_is_a_split_on_both_members),
		STORY(commit_beyond_a_later_force_mark_is_a_split_even_with_other_voters),
		STORY(forced_member_keeps_its_data_if_the_partner_has_a_much_later_term),
		STORY(split_is_still_reported_after_the_log_is_trimmed),
		STORY(return_to_a_time_after_a_force_is_a_rollback),
		STORY(late_hello_of_the_former_only_voter_reports_no_split),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
