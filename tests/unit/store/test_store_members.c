/* Tests the table of members, and the changes that are allowed to it.
 *
 * The table travels in the "context" of Raft's configuration. Each change makes a new table with
 * the next version, and leaves the old one as it is. MEMBER_VOTES marks a member that is meant to
 * vote once it has caught up. `added` is the id under which a member was first added. */
#include "store/health/liveness.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { UNKNOWN_ID = 5, NEW_ID = 77 };

#define SECOND INT64_C(1000000000)

static const struct store_member abc[] = {{"c", "h:3"}, {"a", "h:1"}, {"b", "h:2"}};

static struct members voters_abc(void)
{
	struct members m;
	members_initial(abc, 3, &m);
	return m;
}

static uint64_t id_of(const struct members *m, const char *name)
{
	const struct member *one = members_named(m, name);
	assert_non_null(one);
	return one->id;
}

/* Returns a copy of the table that was encoded as a raft configuration and decoded again. */
static struct members encode_and_decode(const struct members *m)
{
	struct writer context = {0}, bytes = {0};
	struct raft_members raft = members_raft(m, &context), got;
	struct members out;
	raft_members_encode(&bytes, &raft);
	assert_int_equal(raft_members_decode((struct span){bytes.data, bytes.size}, &got), 0);
	assert_int_equal(members_decode(&got, &out), 0);
	writer_free(&context);
	writer_free(&bytes);
	return out;
}

static void the_first_configuration_is_the_same_whatever_the_order_of_its_list(void **state)
{
	(void)state;
	const struct store_member other[] = {{"b", "h:2"}, {"c", "h:3"}, {"a", "h:1"}};
	struct members x = voters_abc(), y;
	members_initial(other, 3, &y);
	struct writer a = {0}, b = {0};
	members_raft(&x, &a);
	members_raft(&y, &b);
	assert_int_equal(a.size, b.size);
	assert_memory_equal(a.data, b.data, a.size);
	assert_memory_equal(x.raft.voters, y.raft.voters, sizeof(x.raft.voters));
	assert_int_equal(x.version, 0);
	writer_free(&a);
	writer_free(&b);
}

static void the_member_table_survives_encoding_and_decoding(void **state)
{
	(void)state;
	struct members m = voters_abc(), next;
	assert_int_equal(members_add(&m, NEW_ID, &(struct store_member){"d", "h:4"},
				     MEMBER_STAYS_LEARNER, &next),
			 0);
	struct members got = encode_and_decode(&next);
	assert_int_equal(got.version, 1);
	assert_int_equal(got.count, 4);
	const struct member *d = members_find(&got, NEW_ID);
	assert_string_equal(d->who.name, "d");
	assert_string_equal(d->who.address, "h:4");
	assert_int_equal(d->flags, 0);
	assert_int_equal(d->added, NEW_ID);
	assert_false(members_is_voter(&got, NEW_ID));
}

/* The bad contexts are truncated, name an unknown member, or have an extra byte. An empty
 * configuration is valid. */
static void malformed_contexts_are_refused(void **state)
{
	(void)state;
	struct members m = voters_abc(), out = {.version = 9};
	struct writer w = {0};
	struct raft_members raft = members_raft(&m, &w);
	for (uint32_t size = 0; size < raft.context_size; size++) {
		struct raft_members cut = raft;
		cut.context_size = size;
		assert_int_equal(members_decode(&cut, &out), -EBADMSG);
	}
	struct raft_members stranger = raft;
	stranger.learners[stranger.learners_count++] = 99; /* This id is not in the table. */
	assert_int_equal(members_decode(&stranger, &out), -EBADMSG);
	writer_u8(&w, 0);
	raft.context = w.data;
	raft.context_size++;
	assert_int_equal(members_decode(&raft, &out), -EBADMSG);
	assert_int_equal(out.version, 9);
	writer_free(&w);
	struct raft_members none = {0};
	assert_int_equal(members_decode(&none, &out), 0);
	assert_int_equal(out.count, 0);
}

/* The refused members repeat the name, the address and the id. */
static void a_new_member_starts_as_a_learner_and_must_be_unique(void **state)
{
	(void)state;
	struct members m = voters_abc(), next, after;
	assert_int_equal(
		members_add(&m, NEW_ID, &(struct store_member){"d", "h:4"}, MEMBER_VOTES, &next),
		0);
	assert_false(members_is_voter(&next, NEW_ID));
	assert_int_equal(members_add(&next, /*id=*/78, &(struct store_member){"d", "h:5"},
				     MEMBER_VOTES, &after),
			 -EEXIST);
	assert_int_equal(members_add(&next, /*id=*/78, &(struct store_member){"e", "h:4"},
				     MEMBER_VOTES, &after),
			 -EEXIST);
	assert_int_equal(members_add(&next, NEW_ID, &(struct store_member){"e", "h:5"},
				     MEMBER_VOTES, &after),
			 -EEXIST);
	assert_int_equal(members_promote(&next, NEW_ID, &after), 0);
	assert_true(members_is_voter(&after, NEW_ID));
	assert_int_equal(after.raft.learners_count, 0);
	assert_int_equal(after.version, 2);
	assert_int_equal(members_promote(&after, NEW_ID, &next), -EEXIST);
	assert_int_equal(members_promote(&after, UNKNOWN_ID, &next), -ENOENT);
}

static void members_add_fails_when_the_table_is_full(void **state)
{
	(void)state;
	struct members m = voters_abc(), next;
	for (uint64_t id = 100; m.count < STORE_MEMBERS_MAX; id++) {
		struct store_member who;
		snprintf(who.name, sizeof(who.name), "m%d", (int)id);
		snprintf(who.address, sizeof(who.address), "h:%d", (int)id);
		assert_int_equal(members_add(&m, id, &who, MEMBER_VOTES, &next), 0);
		m = next;
	}
	assert_int_equal(
		members_add(&m, /*id=*/1, &(struct store_member){"z", "h:9"}, MEMBER_VOTES, &next),
		-ENOSPC);
	encode_and_decode(&m); /* The full table can still be encoded. */
}

static void members_remove_refuses_the_last_voter(void **state)
{
	(void)state;
	struct members m = voters_abc(), next;
	const char *const names[] = {"a", "b"};
	for (int i = 0; i < 2; i++) {
		assert_int_equal(members_remove(&m, id_of(&m, names[i]), &next), 0);
		assert_null(members_named(&next, names[i]));
		m = next;
	}
	assert_int_equal(m.count, 1);
	assert_int_equal(members_remove(&m, id_of(&m, "c"), &next), -EINVAL);
	assert_int_equal(members_remove(&m, UNKNOWN_ID, &next), -ENOENT);
}

/* A replacement readmits a member that has lost its data, as a learner. An empty address keeps the
 * old one. */
static void members_replace_changes_the_id_and_keeps_name_and_flags(void **state)
{
	(void)state;
	struct members m = voters_abc(), next, again;
	uint64_t old = id_of(&m, "b");
	assert_int_equal(members_replace(&m, old, /*new_id=*/500, /*address=*/"", &next), 0);
	assert_null(members_find(&next, old));
	assert_int_equal(next.version, m.version + 1);
	const struct member *b = members_find(&next, /*id=*/500);
	assert_string_equal(b->who.name, "b");
	assert_string_equal(b->who.address, "h:2");
	assert_int_equal(b->added, old);
	assert_int_equal(b->flags, MEMBER_VOTES);
	assert_int_equal(next.raft.voters_count, 2);
	assert_int_equal(next.raft.learners_count, 1);
	assert_int_equal(members_replace(&next, /*id=*/500, /*new_id=*/501, "h:22", &again), 0);
	assert_string_equal(members_find(&again, /*id=*/501)->who.address, "h:22");
	assert_int_equal(members_find(&again, /*id=*/501)->added, old);
}

static void a_joint_configuration_refuses_further_member_changes(void **state)
{
	(void)state;
	struct members m = voters_abc(), next;
	m.raft.outgoing[0] = m.raft.voters[0];
	m.raft.outgoing_count = 1;
	assert_int_equal(
		members_add(&m, NEW_ID, &(struct store_member){"d", "h:4"}, MEMBER_VOTES, &next),
		-EBUSY);
	assert_int_equal(members_remove(&m, m.raft.voters[0], &next), -EBUSY);
	assert_int_equal(members_promote(&m, m.raft.voters[0], &next), -EBUSY);
}

static void members_are_found_by_name_or_by_full_hex_id(void **state)
{
	(void)state;
	struct members m = voters_abc();
	char hex[20];
	snprintf(hex, sizeof(hex), "%016llx", (unsigned long long)id_of(&m, "b"));
	assert_ptr_equal(members_by_name_or_id(&m, "b"), members_by_name_or_id(&m, hex));
	assert_null(members_by_name_or_id(&m, "x"));
	assert_null(members_by_name_or_id(&m, hex + 1));
	assert_null(members_by_name_or_id(&m, "0000000000000001"));
}

/* Returns a leader's status in which all members answer, and have the log up to `last`. */
static struct raft_status leader_status(const struct members *m, uint64_t last)
{
	struct raft_status s = {.role = RAFT_LEADER, .log_last = last};
	for (uint32_t i = 0; i < m->count; i++)
		s.members[s.members_count++] =
			(struct raft_progress){.id = m->table[i].id, .match = last, .recent = true};
	return s;
}

/* The learner must also have answered recently, and not be receiving a snapshot. */
static void a_learner_is_promoted_once_it_has_caught_up_and_only_if_it_is_to_vote(void **state)
{
	(void)state;
	struct members m = voters_abc(), next, due;
	assert_int_equal(
		members_add(&m, NEW_ID, &(struct store_member){"d", "h:4"}, MEMBER_VOTES, &next),
		0);
	struct raft_status s = leader_status(&next, /*last=*/5000);
	struct raft_progress *p = &s.members[3];
	assert_int_equal(p->id, NEW_ID);
	assert_false(members_next_promotion(&next, &s, &due));
	p->caught_up = true;
	assert_true(members_next_promotion(&next, &s, &due));
	assert_true(members_is_voter(&due, NEW_ID));
	p->recent = false;
	assert_false(members_next_promotion(&next, &s, &due));
	p->recent = true;
	p->snapshot = true;
	assert_false(members_next_promotion(&next, &s, &due));
	assert_int_equal(members_add(&m, NEW_ID, &(struct store_member){"d", "h:4"},
				     MEMBER_STAYS_LEARNER, &next),
			 0);
	s = leader_status(&next, /*last=*/5000);
	p->caught_up = true;
	assert_false(members_next_promotion(&next, &s, &due));
}

static void removing_a_voter_needs_a_live_majority_without_it(void **state)
{
	(void)state;
	struct members m = voters_abc();
	struct raft_status s = leader_status(&m, /*last=*/10);
	uint64_t a = id_of(&m, "a"), b = id_of(&m, "b");
	assert_true(members_quorum_without(&m, a, &s));
	for (uint32_t i = 0; i < s.members_count; i++)
		s.members[i].recent = s.members[i].id != b;
	assert_true(members_quorum_without(&m, b, &s));  /* Member b is down. */
	assert_false(members_quorum_without(&m, a, &s)); /* Member a is up. */
}

/* This node is "a". The id 4711 is no member's. */
static void liveness_lists_members_that_have_been_silent_too_long(void **state)
{
	(void)state;
	struct members m = voters_abc(), next;
	struct liveness_table heard = {.count = 0};
	char silent[100];
	liveness_set_members(&heard, &m, id_of(&m, "a"), SECOND);
	liveness_silent(&heard, &m, SECOND + LIVENESS_SILENT_NS - 1, silent, sizeof(silent));
	assert_string_equal(silent, "none");
	liveness_silent(&heard, &m, SECOND + LIVENESS_SILENT_NS, silent, sizeof(silent));
	assert_string_equal(silent, "b c");
	liveness_record(&heard, id_of(&m, "b"), 2 * SECOND);
	liveness_record(&heard, /*id=*/4711, 2 * SECOND);
	liveness_silent(&heard, &m, SECOND + LIVENESS_SILENT_NS, silent, sizeof(silent));
	assert_string_equal(silent, "c");
	/* A removed member is not reported as silent. */
	assert_int_equal(members_remove(&m, id_of(&m, "c"), &next), 0);
	liveness_set_members(&heard, &next, id_of(&m, "a"), 3 * SECOND);
	liveness_silent(&heard, &next, SECOND + LIVENESS_SILENT_NS, silent, sizeof(silent));
	assert_string_equal(silent, "none");
}

/* The last two columns are the seconds of silence and the match index. */
static void the_member_list_is_sorted_and_shows_progress_on_the_leader(void **state)
{
	(void)state;
	struct members m = voters_abc();
	struct raft_status s = leader_status(&m, /*last=*/10);
	struct writer w = {0};
	char expected[300];
	struct liveness_table heard = {.count = 0};
	liveness_set_members(&heard, &m, id_of(&m, "a"), SECOND);
	liveness_record(&heard, id_of(&m, "c"), 3 * SECOND);
	liveness_members_text(&m, &s, &heard, 9 * SECOND, &w);
	snprintf(expected, sizeof(expected),
		 "%016llx a h:1 voter 0 10\n%016llx b h:2 voter 8 10\n%016llx c h:3 voter 6 10\n",
		 (unsigned long long)id_of(&m, "a"), (unsigned long long)id_of(&m, "b"),
		 (unsigned long long)id_of(&m, "c"));
	assert_int_equal(w.size, strlen(expected));
	assert_memory_equal(w.data, expected, w.size);
	writer_clear(&w);
	s.role = RAFT_FOLLOWER;
	liveness_members_text(&m, &s, &heard, 9 * SECOND, &w);
	assert_null(memmem(w.data, w.size, "8 10", 4));
	writer_free(&w);
}

/* A single node has no address until another one is to join it. */
static void members_locate_sets_an_address_only_if_there_is_none(void **state)
{
	(void)state;
	struct members m, next;
	members_initial(&(struct store_member){"solo", ""}, 1, &m);
	assert_int_equal(members_locate(&m, id_of(&m, "solo"), "h:1", &next), 0);
	assert_string_equal(members_named(&next, "solo")->who.address, "h:1");
	assert_int_equal(members_locate(&next, id_of(&m, "solo"), "h:2", &m), -EEXIST);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			the_first_configuration_is_the_same_whatever_the_order_of_its_list),
		cmocka_unit_test(the_member_table_survives_encoding_and_decoding),
		cmocka_unit_test(malformed_contexts_are_refused),
		cmocka_unit_test(a_new_member_starts_as_a_learner_and_must_be_unique),
		cmocka_unit_test(members_add_fails_when_the_table_is_full),
		cmocka_unit_test(members_remove_refuses_the_last_voter),
		cmocka_unit_test(members_replace_changes_the_id_and_keeps_name_and_flags),
		cmocka_unit_test(a_joint_configuration_refuses_further_member_changes),
		cmocka_unit_test(members_are_found_by_name_or_by_full_hex_id),
		cmocka_unit_test(
			a_learner_is_promoted_once_it_has_caught_up_and_only_if_it_is_to_vote),
		cmocka_unit_test(removing_a_voter_needs_a_live_majority_without_it),
		cmocka_unit_test(liveness_lists_members_that_have_been_silent_too_long),
		cmocka_unit_test(the_member_list_is_sorted_and_shows_progress_on_the_leader),
		cmocka_unit_test(members_locate_sets_an_address_only_if_there_is_none),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
