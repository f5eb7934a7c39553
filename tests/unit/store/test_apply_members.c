/* Tests cluster configurations as replicated state: what apply stores of them, and what it forgets
 * about removed members.
 *
 * The metadata value "session/N" is the dedup window of node N: the record of which of its commands
 * were applied. `origin` is the node that issued a command.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "raft/raft.h"

/* Applies a configuration whose voters are the first `count` of `voters`. */
static void set_voters(struct world *w, const uint64_t *voters, uint32_t count)
{
	struct raft_members m = {.voters_count = count, .context = "table", .context_size = 5};
	struct writer bytes = {0};
	memcpy(m.voters, voters, count * sizeof(*voters));
	raft_members_encode(&bytes, &m);
	assert_true(
		apply_members(w->a, ++w->index, /*term=*/1, (struct span){bytes.data, bytes.size}));
	assert_int_equal(mvcc_applied(w->m), w->index);
	writer_free(&bytes);
}

/* Sends a put from this origin. Returns true if the put was applied. */
static bool try_put(struct world *w, uint64_t origin, uint64_t sequence, const char *value)
{
	struct writer bytes = {0};
	struct command c = {.type = COMMAND_PUT,
			    .key = text("f"),
			    .value = text(value),
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	c.id = (struct command_id){origin, 1, sequence, 1};
	command_encode(&bytes, &c);
	uint64_t before = mvcc_revision(w->m);
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_int_equal(mvcc_applied(w->m), w->index);
	return mvcc_revision(w->m) > before;
}

static bool has_meta(struct world *w, const char *name)
{
	void *value = NULL;
	size_t size = 0;
	int rc = mvcc_get_meta(w->m, text(name), &value, &size);
	free(value);
	return rc == 0;
}

static void configuration_survives_a_restart(void **state)
{
	struct world *w = *state;
	const uint64_t ids[] = {1, 2, 3};
	struct raft_members got;
	void *value;
	size_t size;
	assert_false(has_meta(w, APPLY_MEMBERS));
	set_voters(w, ids, /*count=*/3);
	assert_int_equal(mvcc_revision(w->m), 1); /* A configuration changes no key. */
	restart_store(w);
	assert_int_equal(mvcc_get_meta(w->m, text(APPLY_MEMBERS), &value, &size), 0);
	assert_int_equal(raft_members_decode((struct span){value, size}, &got), 0);
	assert_int_equal(got.voters_count, 3);
	assert_int_equal(got.context_size, 5);
	free(value);
}

/* Without its window, node 2's duplicates could not be recognized, so all its commands are
 * ignored. */
static void removed_member_loses_its_session_and_its_commands_are_ignored(void **state)
{
	struct world *w = *state;
	const uint64_t ids[] = {1, 2};
	set_voters(w, ids, /*count=*/2);
	assert_true(try_put(w, /*origin=*/1, /*sequence=*/1, "one"));
	assert_true(try_put(w, /*origin=*/2, /*sequence=*/1, "two"));
	assert_true(has_meta(w, "session/2"));
	set_voters(w, ids, /*count=*/1);
	assert_false(has_meta(w, "session/2"));
	assert_true(has_meta(w, "session/1"));
	assert_false(try_put(w, /*origin=*/2, /*sequence=*/1, "again"));
	assert_false(w->last_outcome.fresh);
	assert_false(try_put(w, /*origin=*/2, /*sequence=*/2, "late"));
	assert_false(has_meta(w, "session/2"));
	restart_store(w);
	assert_false(try_put(w, /*origin=*/2, /*sequence=*/1, "after a restart"));
	assert_false(try_put(w, /*origin=*/1, /*sequence=*/1, "a copy"));
	assert_true(try_put(w, /*origin=*/1, /*sequence=*/2, "goes on"));
}

/* Only a node that has installed a snapshot makes this query, about its own operations. If the
 * query created a window for node 7, the removal would delete that window, and the hash would
 * differ from that of a second store which was never asked. */
static void apply_has_seen_does_not_change_the_state_hash(void **state)
{
	struct world *w = *state;
	const uint64_t ids[] = {1, 2};
	struct mvcc_hash asked, other;
	set_voters(w, ids, /*count=*/2);
	assert_false(apply_has_seen(w->a, /*origin=*/7, /*epoch=*/1, /*sequence=*/1));
	set_voters(w, ids, /*count=*/1);
	mvcc_hash_now(w->m, &asked);
	teardown(state);
	setup(state);
	w = *state;
	set_voters(w, ids, /*count=*/2);
	set_voters(w, ids, /*count=*/1);
	mvcc_hash_now(w->m, &other);
	assert_int_equal(asked.hash, other.hash);
}

enum restart { WITHOUT_RESTART, RESTART_BEFORE_REMOVAL };

/* Leaving a joint configuration removes two members at once. A restarted node has loaded them in a
 * different order from the one in which other nodes first saw them. */
static uint64_t hash_after_removing_two(void **state, enum restart restart)
{
	struct world *w = *state;
	const uint64_t ids[] = {1, 2, 3};
	struct mvcc_hash now;
	set_voters(w, ids, /*count=*/3);
	assert_true(try_put(w, /*origin=*/3, /*sequence=*/1, "three"));
	assert_true(try_put(w, /*origin=*/2, /*sequence=*/1, "two"));
	if (restart == RESTART_BEFORE_REMOVAL)
		restart_store(w);
	set_voters(w, ids, /*count=*/1);
	mvcc_hash_now(w->m, &now);
	return now.hash;
}

static void removing_two_members_gives_the_same_hash_after_a_restart(void **state)
{
	uint64_t hash = hash_after_removing_two(state, WITHOUT_RESTART);
	teardown(state);
	setup(state);
	assert_int_equal(hash_after_removing_two(state, RESTART_BEFORE_REMOVAL), hash);
}

/* Without its dedup windows, the store would apply duplicate commands again. */
static void a_store_whose_dedup_windows_cannot_be_read_applies_nothing(void **state)
{
	struct world *w = *state;
	const uint64_t ids[] = {1};
	set_voters(w, ids, /*count=*/1);
	assert_true(try_put(w, /*origin=*/1, /*sequence=*/1, "one"));
	mvcc_begin(w->m, ++w->index, /*term=*/1);
	mvcc_put_meta(w->m, text("session/1"), text("rubbish"));
	mvcc_end(w->m, /*time_ns=*/1);
	uint64_t applied = w->index;
	uint64_t revision = mvcc_revision(w->m);
	assert_int_equal(apply_reload(w->a), -EBADMSG);
	assert_int_equal(put_file(w, "f", "again"), -EIO);
	assert_true(w->last_outcome.stopped);
	assert_int_equal(mvcc_revision(w->m), revision);
	assert_int_equal(mvcc_applied(w->m), applied);
}

static void store_without_a_configuration_accepts_any_origin(void **state)
{
	struct world *w = *state;
	assert_true(try_put(w, /*origin=*/9, /*sequence=*/1, "x"));
}

static void malformed_configuration_is_ignored(void **state)
{
	struct world *w = *state;
	assert_true(apply_members(w->a, ++w->index, /*term=*/1, text("rubbish")));
	assert_int_equal(mvcc_applied(w->m), w->index);
	assert_false(has_meta(w, APPLY_MEMBERS));
	assert_true(try_put(w, /*origin=*/9, /*sequence=*/1, "x"));
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(configuration_survives_a_restart),
		STORY(removed_member_loses_its_session_and_its_commands_are_ignored),
		STORY(apply_has_seen_does_not_change_the_state_hash),
		STORY(removing_two_members_gives_the_same_hash_after_a_restart),
		STORY(a_store_whose_dedup_windows_cannot_be_read_applies_nothing),
		STORY(store_without_a_configuration_accepts_any_origin),
		STORY(malformed_configuration_is_ignored),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
