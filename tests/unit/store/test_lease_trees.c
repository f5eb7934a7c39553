/* Tests that rollbacks, publishes and renames of directories respect the keys that have a lease. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/machine/state/draft.h"

#define LEASE 5u
#define DRAFT 77u

#define MUST(w, ...) assert_int_equal(RUN(w, __VA_ARGS__), 0)

/* The keys that the last step of a draft has left alone, each followed by a blank. */
static char left_alone[256];

static void grant(struct world *w, uint64_t lease)
{
	MUST(w, .type = COMMAND_LEASE_GRANT, .lease.id = lease, .lease.ttl_s = 60);
}

static void end_lease(struct world *w, uint64_t lease)
{
	MUST(w, .type = COMMAND_LEASE_REVOKE, .lease.id = lease);
}

/* Returns the revision of the put. */
static uint64_t put_with(struct world *w, const char *key, const char *value, uint64_t lease)
{
	MUST(w, .type = COMMAND_PUT, .key = text(key), .value = text(value), .lease.id = lease,
	     .write.flags = lease ? WRITE_LEASED : 0);
	return mvcc_revision(w->m);
}

static void delete_tree(struct world *w, const char *key)
{
	MUST(w, .type = COMMAND_DELETE, .key = text(key), .delete.recursive = true);
}

static void step(struct world *w, struct draft_step s)
{
	struct writer value = {0};
	struct draft_outcome outcome;
	draft_step_encode(&value, &s);
	MUST(w, .type = COMMAND_DRAFT, .lease.id = DRAFT, .value = {value.data, value.size},
	     .space.room = UINT64_MAX);
	struct reader reply = reader_over(w->out.result.reply.data, w->out.result.reply.size);
	draft_outcome_decode(&reply, &outcome);
	left_alone[0] = '\0';
	struct reader keys = reader_over(outcome.leased_keys.data, outcome.leased_keys.size);
	for (uint64_t i = 0; i < outcome.leased; i++) {
		const struct span key = reader_bytes(&keys, MVCC_KEY_MAX);
		size_t used = strlen(left_alone);
		snprintf(left_alone + used, sizeof(left_alone) - used, "%.*s ", (int)key.size,
			 (const char *)key.data);
	}
	assert_true(reader_done(&keys));
	writer_free(&w->out.result.reply);
	writer_free(&value);
}

static void roll_back(struct world *w, uint64_t revision)
{
	step(w, (struct draft_step){DRAFT_ROLLBACK, .path = text("t"), .revision = revision});
	step(w, (struct draft_step){.verb = DRAFT_COMMIT});
}

/* Uploads a tree t with one file. Without a value, the file is that of the present revision. */
static void upload(struct world *w, const char *key, const char *value)
{
	struct writer data = {0};
	tree_entry_encode(&data, &(struct tree_entry){.key = text("t"), .mode = S_IFDIR | 0755});
	tree_entry_encode(&data,
			  &(struct tree_entry){.key = text(key),
					       .mode = S_IFREG | 0644,
					       .source = value ? TREE_INLINE : TREE_PAST,
					       .size = value ? strlen(value) : stat_of(w, key).size,
					       .data = text(value ? value : "")});
	step(w, (struct draft_step){DRAFT_PUBLISH, 2, .path = text("t"),
				    .revision = mvcc_revision(w->m)});
	step(w, (struct draft_step){DRAFT_ENTRIES, .data = {data.data, data.size}});
	writer_free(&data);
}

static void publish(struct world *w, const char *key, const char *value, uint32_t confirm_s)
{
	upload(w, key, value);
	step(w, (struct draft_step){DRAFT_COMMIT, .confirm_s = confirm_s});
}

static void a_rollback_revives_no_key_whether_or_not_its_lease_lives(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	grant(w, LEASE + 1);
	put_with(w, "t/expired", "x", LEASE);
	put_with(w, "t/released", "x", LEASE + 1);
	put_with(w, "t/taken", "leased", LEASE);
	uint64_t good = put_with(w, "t/setting", "good", 0);
	put_with(w, "t/setting", "bad", 0);
	put_with(w, "t/taken", "plain", 0);
	delete_tree(w, "t/released");
	end_lease(w, LEASE);
	world_restart(w);
	roll_back(w, good);
	assert_content(w, "t/setting", "good");
	assert_false(is_there(w, "t/expired") || is_there(w, "t/released"));
	assert_content(w, "t/taken", "plain");
	assert_string_equal(left_alone, "t/expired t/released t/taken ");
}

static void a_living_key_stays_whatever_was_in_its_place(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	put_with(w, "t/dir/f", "x", 0);
	put_with(w, "t/file", "x", 0);
	put_with(w, "t/linked", "x", 0);
	MUST(w, .type = COMMAND_LINK, .key = text("t/name"), .ino = stat_of(w, "t/linked").ino);
	uint64_t then = mvcc_revision(w->m);
	delete_tree(w, "t");
	put_with(w, "t/dir", "alive", LEASE);
	put_with(w, "t/file/a/below", "alive", LEASE);
	put_with(w, "t/file/plain", "x", 0);
	put_with(w, "t/linked", "alive", LEASE);
	roll_back(w, then);
	assert_content(w, "t/dir", "alive");
	assert_content(w, "t/file/a/below", "alive");
	assert_content(w, "t/linked", "alive");
	assert_false(is_there(w, "t/file/plain"));
	assert_string_equal(left_alone, "t/file/a/below t/dir t/dir/f t/file t/linked t/name ");
	end_lease(w, LEASE);
	assert_int_equal(w->out.result.count, 3);
}

static void a_new_hard_link_does_not_detach_a_key_in_a_rollback(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	uint64_t then = put_with(w, "t/k", "alive", LEASE);
	MUST(w, .type = COMMAND_LINK, .key = text("t/name"), .ino = stat_of(w, "t/k").ino);
	roll_back(w, then);
	assert_false(is_there(w, "t/name"));
	end_lease(w, LEASE);
	assert_false(is_there(w, "t/k"));
}

static void a_lease_that_ends_during_a_publish_takes_its_key(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	put_with(w, "t/k", "alive", LEASE);
	upload(w, "t/k", NULL);
	end_lease(w, LEASE);
	step(w, (struct draft_step){.verb = DRAFT_COMMIT});
	assert_false(is_there(w, "t/k"));
	assert_string_equal(left_alone, "t/k ");
}

static void a_publish_leaves_out_the_copy_of_a_dead_key(void **state)
{
	struct world *w = *state;
	for (int i = 0; i < 2; i++) {
		grant(w, LEASE);
		put_with(w, "t/leader", i ? "n2" : "n1", LEASE);
		end_lease(w, LEASE);
	}
	publish(w, "t/leader", "n1", 0);
	assert_false(is_there(w, "t/leader"));
	assert_string_equal(left_alone, "t/leader ");
	/* Other content is no copy. */
	publish(w, "t/leader", "n3", 0);
	publish(w, "t/leader", "n1", 0);
	assert_content(w, "t/leader", "n3");
	/* A put makes the old content configuration. */
	put_with(w, "t/leader", "n1", 0);
	delete_tree(w, "t/leader");
	publish(w, "t/leader", "n1", 0);
	assert_content(w, "t/leader", "n1");
	assert_string_equal(left_alone, "");
}

static void the_undo_of_a_publish_keeps_the_living_and_revives_none(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	grant(w, LEASE + 1);
	put_with(w, "t/first", "", LEASE);
	put_with(w, "t/setting", "good", 0);
	publish(w, "t/setting", "bad", 60);
	end_lease(w, LEASE);
	put_with(w, "t/second", "", LEASE + 1);
	end_lease(w, DRAFT);
	assert_int_equal(w->out.result.left_alone, 2);
	assert_content(w, "t/setting", "good");
	assert_false(is_there(w, "t/first"));
	assert_true(is_there(w, "t/second"));
}

static void the_undo_of_a_publish_gives_no_key_a_second_path(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	put_with(w, "t/a", "old", 0);
	put_with(w, "t/%a/k", "old", 0);
	put_with(w, "t/b/k", "old", 0);
	put_with(w, "t/%b=", "old", 0);
	put_with(w, "t/c", "old", 0);
	publish(w, "t/%c=", "new", 60);
	put_with(w, "t/a/k", "new", 0);
	put_with(w, "t/%a=", "alive", LEASE);
	put_with(w, "t/b", "new", 0);
	put_with(w, "t/%b/k", "alive", LEASE);
	end_lease(w, DRAFT);
	assert_content(w, "t/%a=", "alive");
	assert_content(w, "t/%b/k", "alive");
	assert_true(S_ISDIR(stat_of(w, "t/a").mode) && S_ISREG(stat_of(w, "t/b").mode));
	assert_false(is_there(w, "t/%a") || is_there(w, "t/%b=") || is_there(w, "t/%c="));
	assert_content(w, "t/c", "old");
}

static void keys_keep_their_leases_when_a_directory_above_moves(void **state)
{
	struct world *w = *state;
	grant(w, LEASE);
	grant(w, LEASE + 1);
	put_with(w, "d/sub/k", "", LEASE);
	put_with(w, "d/both", "", LEASE);
	put_with(w, "d/mixed", "", 0);
	put_with(w, "t/both", "", LEASE + 1);
	put_with(w, "t/mixed", "", LEASE + 1);
	MUST(w, .type = COMMAND_RENAME, .key = text("d"), .key2 = text("e"));
	MUST(w, .type = COMMAND_RENAME, .key = text("e"), .key2 = text("t"),
	     .rename.flags = RENAME_EXCHANGE);
	uint64_t moved = mvcc_revision(w->m);
	world_restart(w);
	end_lease(w, LEASE);
	assert_false(is_there(w, "t/sub/k") || is_there(w, "t/both"));
	assert_true(is_there(w, "e/both") && is_there(w, "e/mixed"));
	end_lease(w, LEASE + 1);
	assert_false(is_there(w, "e/both") || is_there(w, "e/mixed"));
	assert_true(is_there(w, "t/mixed"));
	roll_back(w, moved);
	assert_string_equal(left_alone, "t/both t/sub/k ");
}

static void no_key_gets_the_lease_of_a_draft(void **state)
{
	struct world *w = *state;
	upload(w, "t/f", "x");
	assert_int_equal(RUN(w, .type = COMMAND_PUT, .key = text("k"), .lease.id = DRAFT,
			     .write.flags = WRITE_LEASED),
			 -ENOENT);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_rollback_revives_no_key_whether_or_not_its_lease_lives),
		STORY(a_living_key_stays_whatever_was_in_its_place),
		STORY(a_new_hard_link_does_not_detach_a_key_in_a_rollback),
		STORY(a_lease_that_ends_during_a_publish_takes_its_key),
		STORY(a_publish_leaves_out_the_copy_of_a_dead_key),
		STORY(the_undo_of_a_publish_keeps_the_living_and_revives_none),
		STORY(the_undo_of_a_publish_gives_no_key_a_second_path),
		STORY(keys_keep_their_leases_when_a_directory_above_moves),
		STORY(no_key_gets_the_lease_of_a_draft),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
