/* Tests that rollbacks, publishes and renames of directories respect the keys that have a lease.
 *
 * A leased key says that its owner is alive, so restoring or deleting it would be a lie. The tests
 * work on the tree "t". A draft is identified by the lease DRAFT, and revoking that undoes a
 * publish that is still unconfirmed.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. last_outcome has the result of the
 * last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/tables/draft.h"

enum { NO_LEASE = 0, NO_CONFIRM = 0 };

#define KEY_LEASE 5u
#define DRAFT 77u

#define MUST(w, ...) assert_int_equal(APPLY(w, __VA_ARGS__), 0)

/* The keys that the last step of a draft has left alone, each followed by a blank. */
static char left_alone[256];

static void grant(struct world *w, uint64_t lease)
{
	MUST(w, .type = COMMAND_LEASE_GRANT, .lease.id = lease, .lease.ttl_s = 60);
}

static void revoke_lease(struct world *w, uint64_t lease)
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
	struct reader reply =
		reader_over(w->last_outcome.result.reply.data, w->last_outcome.result.reply.size);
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
	writer_free(&w->last_outcome.result.reply);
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
	tree_entry_encode(
		&data, &(struct tree_entry){.key = text(key),
					    .mode = S_IFREG | 0644,
					    .source = value ? TREE_INLINE : TREE_PAST,
					    .size = value ? strlen(value) : record_of(w, key).size,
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

static void rollback_does_not_restore_keys_that_had_a_lease(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	grant(w, KEY_LEASE + 1);
	put_with(w, "t/expired", "x", KEY_LEASE);
	put_with(w, "t/released", "x", KEY_LEASE + 1);
	put_with(w, "t/taken", "leased", KEY_LEASE);
	uint64_t good = put_with(w, "t/setting", "good", NO_LEASE);
	put_with(w, "t/setting", "bad", NO_LEASE);
	put_with(w, "t/taken", "plain", NO_LEASE);
	delete_tree(w, "t/released");
	revoke_lease(w, KEY_LEASE);
	restart_store(w);
	roll_back(w, good);
	assert_content(w, "t/setting", "good");
	assert_false(key_exists(w, "t/expired") || key_exists(w, "t/released"));
	assert_content(w, "t/taken", "plain");
	assert_string_equal(left_alone, "t/expired t/released t/taken ");
}

/* The old tree has other things at the leased names. What would need those names, including a
 * second hard link, is left alone too. */
static void rollback_does_not_replace_a_leased_key(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	put_with(w, "t/dir/f", "x", NO_LEASE);
	put_with(w, "t/file", "x", NO_LEASE);
	put_with(w, "t/linked", "x", NO_LEASE);
	MUST(w, .type = COMMAND_LINK, .key = text("t/name"), .ino = record_of(w, "t/linked").ino);
	uint64_t then = mvcc_revision(w->m);
	delete_tree(w, "t");
	put_with(w, "t/dir", "alive", KEY_LEASE);
	put_with(w, "t/file/a/below", "alive", KEY_LEASE);
	put_with(w, "t/file/plain", "x", NO_LEASE);
	put_with(w, "t/linked", "alive", KEY_LEASE);
	roll_back(w, then);
	assert_content(w, "t/dir", "alive");
	assert_content(w, "t/file/a/below", "alive");
	assert_content(w, "t/linked", "alive");
	assert_false(key_exists(w, "t/file/plain"));
	assert_string_equal(left_alone, "t/file/a/below t/dir t/dir/f t/file t/linked t/name ");
	revoke_lease(w, KEY_LEASE);
	assert_int_equal(w->last_outcome.result.count, 3);
}

static void a_new_hard_link_does_not_detach_a_key_in_a_rollback(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	uint64_t then = put_with(w, "t/k", "alive", KEY_LEASE);
	MUST(w, .type = COMMAND_LINK, .key = text("t/name"), .ino = record_of(w, "t/k").ino);
	roll_back(w, then);
	assert_false(key_exists(w, "t/name"));
	revoke_lease(w, KEY_LEASE);
	assert_false(key_exists(w, "t/k"));
}

/* The draft takes "t/k" from the revision at which it was still leased. */
static void publish_does_not_restore_a_key_whose_lease_was_revoked_meanwhile(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	put_with(w, "t/k", "alive", KEY_LEASE);
	upload(w, "t/k", /*value=*/NULL);
	revoke_lease(w, KEY_LEASE);
	step(w, (struct draft_step){.verb = DRAFT_COMMIT});
	assert_false(key_exists(w, "t/k"));
	assert_string_equal(left_alone, "t/k ");
}

/* A user may have copied the tree while the key was leased, and publishes that copy later. */
static void publish_skips_a_copy_of_a_formerly_leased_key(void **state)
{
	struct world *w = *state;
	for (int i = 0; i < 2; i++) {
		grant(w, KEY_LEASE);
		put_with(w, "t/leader", i ? "n2" : "n1", KEY_LEASE);
		revoke_lease(w, KEY_LEASE);
	}
	publish(w, "t/leader", "n1", NO_CONFIRM);
	assert_false(key_exists(w, "t/leader"));
	assert_string_equal(left_alone, "t/leader ");
	/* Other content is no copy. */
	publish(w, "t/leader", "n3", NO_CONFIRM);
	publish(w, "t/leader", "n1", NO_CONFIRM);
	assert_content(w, "t/leader", "n3");
	/* A put makes the old content configuration. */
	put_with(w, "t/leader", "n1", NO_LEASE);
	delete_tree(w, "t/leader");
	publish(w, "t/leader", "n1", NO_CONFIRM);
	assert_content(w, "t/leader", "n1");
	assert_string_equal(left_alone, "");
}

/* The two keys that it leaves alone are "t/first", which is gone, and "t/second", which is new. */
static void undo_of_a_publish_neither_deletes_nor_restores_leased_keys(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	grant(w, KEY_LEASE + 1);
	put_with(w, "t/first", "", KEY_LEASE);
	put_with(w, "t/setting", "good", NO_LEASE);
	publish(w, "t/setting", "bad", /*confirm_s=*/60);
	revoke_lease(w, KEY_LEASE);
	put_with(w, "t/second", "", KEY_LEASE + 1);
	revoke_lease(w, DRAFT); /* This undoes the unconfirmed publish. */
	assert_int_equal(w->last_outcome.result.left_alone, 2);
	assert_content(w, "t/setting", "good");
	assert_false(key_exists(w, "t/first"));
	assert_true(key_exists(w, "t/second"));
}

/* Names with "%" are escaped spellings of etcd keys: "t/%a=" and the file "t/a" are the same
 * key. */
static void the_undo_of_a_publish_gives_no_key_a_second_path(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	put_with(w, "t/a", "old", NO_LEASE);
	put_with(w, "t/%a/k", "old", NO_LEASE);
	put_with(w, "t/b/k", "old", NO_LEASE);
	put_with(w, "t/%b=", "old", NO_LEASE);
	put_with(w, "t/c", "old", NO_LEASE);
	publish(w, "t/%c=", "new", /*confirm_s=*/60);
	put_with(w, "t/a/k", "new", NO_LEASE);
	put_with(w, "t/%a=", "alive", KEY_LEASE);
	put_with(w, "t/b", "new", NO_LEASE);
	put_with(w, "t/%b/k", "alive", KEY_LEASE);
	revoke_lease(w, DRAFT); /* This undoes the unconfirmed publish. */
	assert_content(w, "t/%a=", "alive");
	assert_content(w, "t/%b/k", "alive");
	assert_true(S_ISDIR(record_of(w, "t/a").mode) && S_ISREG(record_of(w, "t/b").mode));
	assert_false(key_exists(w, "t/%a") || key_exists(w, "t/%b=") || key_exists(w, "t/%c="));
	assert_content(w, "t/c", "old");
}

/* "d" ends up as "t", and "t" as "e". The final rollback shows that the moved records still name
 * their leases. */
static void keys_keep_their_leases_when_a_directory_above_moves(void **state)
{
	struct world *w = *state;
	grant(w, KEY_LEASE);
	grant(w, KEY_LEASE + 1);
	put_with(w, "d/sub/k", "", KEY_LEASE);
	put_with(w, "d/both", "", KEY_LEASE);
	put_with(w, "d/mixed", "", NO_LEASE);
	put_with(w, "t/both", "", KEY_LEASE + 1);
	put_with(w, "t/mixed", "", KEY_LEASE + 1);
	MUST(w, .type = COMMAND_RENAME, .key = text("d"), .key2 = text("e"));
	MUST(w, .type = COMMAND_RENAME, .key = text("e"), .key2 = text("t"),
	     .rename.flags = RENAME_EXCHANGE);
	uint64_t moved = mvcc_revision(w->m);
	restart_store(w);
	revoke_lease(w, KEY_LEASE);
	assert_false(key_exists(w, "t/sub/k") || key_exists(w, "t/both"));
	assert_true(key_exists(w, "e/both") && key_exists(w, "e/mixed"));
	revoke_lease(w, KEY_LEASE + 1);
	assert_false(key_exists(w, "e/both") || key_exists(w, "e/mixed"));
	assert_true(key_exists(w, "t/mixed"));
	roll_back(w, moved);
	assert_string_equal(left_alone, "t/both t/sub/k ");
}

static void no_key_gets_the_lease_of_a_draft(void **state)
{
	struct world *w = *state;
	upload(w, "t/f", "x");
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("k"), .lease.id = DRAFT,
			       .write.flags = WRITE_LEASED),
			 -ENOENT);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(rollback_does_not_restore_keys_that_had_a_lease),
		STORY(rollback_does_not_replace_a_leased_key),
		STORY(a_new_hard_link_does_not_detach_a_key_in_a_rollback),
		STORY(publish_does_not_restore_a_key_whose_lease_was_revoked_meanwhile),
		STORY(publish_skips_a_copy_of_a_formerly_leased_key),
		STORY(undo_of_a_publish_neither_deletes_nor_restores_leased_keys),
		STORY(the_undo_of_a_publish_gives_no_key_a_second_path),
		STORY(keys_keep_their_leases_when_a_directory_above_moves),
		STORY(no_key_gets_the_lease_of_a_draft),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
