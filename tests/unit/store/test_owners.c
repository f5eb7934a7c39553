/* Tests the attribute with a copy's owner: its codecs, its format gate, and its inheritance.
 *
 * A "copy" is a local directory that `tallyctl adopt` keeps in sync. Numeric ids differ between
 * machines, so from format 10 on, each file has an xattr with "USER:GROUP" as names. A publish with
 * an empty owner keeps the old one. TREE_OWNER_NONE marks a file that has no owner, although its
 * name had one. Version 0.8.0 lists the owners in a file instead, the "record".
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. put_file also creates missing
 * directories. last_outcome has the result of the last command. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/history/change.h"
#include "store/mvcc/cut.h"
#include "store/tables/draft.h"

#define RECORD "t/" COPY_OWNERS
#define DIRECTORY(who)                                                                             \
	{                                                                                          \
		.key = text("t"), .mode = S_IFDIR | 0755, .owner = text(who)                       \
	}
#define FILE_OF(name, who)                                                                         \
	{                                                                                          \
		.key = text(name), .mode = S_IFREG | 0644, .owner = text(who)                      \
	}

static int step(struct world *w, uint32_t format, struct draft_step s)
{
	struct writer value = {0};
	draft_step_encode(&value, &s);
	const int err = APPLY(w, .type = COMMAND_DRAFT, .lease.id = 77, .format = format,
			      .value = span_of_writer(&value), .space.room = UINT64_MAX);
	writer_free(&w->last_outcome.result.reply);
	writer_free(&value);
	return err;
}

/* Replaces the tree "t", and returns the result of the commit. The last entry has no mode. */
static int publish(struct world *w, uint32_t format, const struct tree_entry *entries)
{
	struct draft_step begin = {
		.verb = DRAFT_PUBLISH, .path = text("t"), .revision = mvcc_revision(w->m)};
	struct writer data = {0};
	while (entries[begin.count].mode)
		tree_entry_encode(&data, &entries[begin.count++]);
	const struct draft_step fill = {.verb = DRAFT_ENTRIES, .data = span_of_writer(&data)};
	assert_int_equal(step(w, format, begin), 0);
	assert_int_equal(step(w, format, fill), 0);
	writer_free(&data);
	return step(w, format, (struct draft_step){.verb = DRAFT_COMMIT});
}
#define PUBLISH(w, format, ...) publish(w, format, (struct tree_entry[]){__VA_ARGS__, {.mode = 0}})

static void publish_file_of_ann(struct world *w)
{
	assert_int_equal(
		PUBLISH(w, MVCC_FORMAT_10, DIRECTORY("ann:ann"), FILE_OF("t/f", "ann:staff")), 0);
}

static void delete_key(struct world *w, const char *key)
{
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text(key)), 0);
}

static const char *owner_of(struct world *w, const char *key)
{
	static char name[TREE_OWNER_BYTES];
	struct record r = {0};
	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	memset(name, 0, sizeof(name));
	span_copy(name, tree_owner(r.xattrs));
	record_done(&r);
	return name;
}

/* Once the store has format 10, a command of format 9 may carry owners too. */
static void format_9_refuses_owners_until_the_store_has_format_10(void **state)
{
	struct world *w = *state;
	assert_int_equal(PUBLISH(w, MVCC_FORMAT_9, DIRECTORY("ann:ann")), -EINVAL);
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = 77), 0);
	publish_file_of_ann(w);
	assert_int_equal(PUBLISH(w, MVCC_FORMAT_9, DIRECTORY("bob:bob"), FILE_OF("t/f", "")), 0);
	assert_string_equal(owner_of(w, "t"), "bob:bob");
	assert_string_equal(owner_of(w, "t/f"), "ann:staff");
}

/* A machine of 0.8.0 publishes owners only in the record. If it rewrites that, the attribute of a
 * file that it has edited may be outdated. TREE_PAST leaves the record unchanged. */
static void rewriting_the_record_removes_the_attribute_of_edited_files(void **state)
{
	struct world *w = *state;
	struct tree_entry record = FILE_OF(RECORD, ""), edited = FILE_OF("t/f", "");
	assert_int_equal(PUBLISH(w, MVCC_FORMAT_10, DIRECTORY(""), record, FILE_OF("t/f", "a:a"),
				 FILE_OF("t/g", "b:b")),
			 0);
	edited.mtime_ns = 1;
	record.source = TREE_PAST;
	assert_int_equal(
		PUBLISH(w, MVCC_FORMAT_10, DIRECTORY(""), record, edited, FILE_OF("t/g", "")), 0);
	assert_string_equal(owner_of(w, "t/f"), "a:a");
	record.source = TREE_INLINE;
	assert_int_equal(
		PUBLISH(w, MVCC_FORMAT_10, DIRECTORY(""), record, edited, FILE_OF("t/g", "")), 0);
	assert_string_equal(owner_of(w, "t/f"), "");
	assert_string_equal(owner_of(w, "t/g"), "b:b");
}

/* The ways are a rename over it, a move to a backup name, a deletion followed by a rename, and a
 * publish. */
static void each_way_to_replace_a_file_keeps_its_owner(void **state)
{
	struct world *w = *state;
	publish_file_of_ann(w);
	assert_int_equal(put_file(w, "t/new", "renamed over it"), 0);
	assert_int_equal(rename_with_flags(w, "t/new", "t/f", NO_FLAGS), 0);
	assert_string_equal(owner_of(w, "t/f"), "ann:staff");
	assert_int_equal(rename_with_flags(w, "t/f", "t/f~", NO_FLAGS), 0);
	assert_int_equal(put_file(w, "t/f", "created"), 0);
	assert_string_equal(owner_of(w, "t/f"), "ann:staff");
	delete_key(w, "t/f");
	assert_int_equal(put_file(w, "t/new", "renamed to the vacant name"), 0);
	assert_int_equal(rename_with_flags(w, "t/new", "t/f", NO_FLAGS), 0);
	assert_string_equal(owner_of(w, "t/f"), "ann:staff");
	delete_key(w, "t/f");
	assert_int_equal(PUBLISH(w, MVCC_FORMAT_10, DIRECTORY(""), FILE_OF("t/f", "")), 0);
	assert_string_equal(owner_of(w, "t/f"), "ann:staff");
}

static void a_renamed_file_keeps_its_own_owner(void **state)
{
	struct world *w = *state;
	assert_int_equal(PUBLISH(w, MVCC_FORMAT_10, DIRECTORY(""), FILE_OF("t/f", "ann:ann"),
				 FILE_OF("t/secret", "root:root")),
			 0);
	assert_int_equal(rename_with_flags(w, "t/secret", "t/f", NO_FLAGS), 0);
	assert_string_equal(owner_of(w, "t/f"), "root:root");
}

static void a_name_has_no_owner_a_minute_after_its_deletion(void **state)
{
	struct world *w = *state;
	publish_file_of_ann(w);
	delete_key(w, "t/f");
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/f"),
			       .time_ns = mvcc_last_time(w->m) + 60 * SECOND),
			 0);
	assert_string_equal(owner_of(w, "t/f"), TREE_OWNER_NONE);
}

static void a_name_of_root_stays_roots_in_a_users_directory(void **state)
{
	struct world *w = *state;
	assert_int_equal(
		PUBLISH(w, MVCC_FORMAT_10, DIRECTORY("ann:ann"), FILE_OF("t/f", "root:root")), 0);
	delete_key(w, "t/f");
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/f"),
			       .time_ns = mvcc_last_time(w->m) + 60 * SECOND),
			 0);
	assert_string_equal(owner_of(w, "t/f"), "root:root");
}

static void a_directory_that_is_removed_and_copied_back_keeps_its_owners(void **state)
{
	struct world *w = *state;
	publish_file_of_ann(w);
	delete_key(w, "t/f");
	assert_int_equal(APPLY(w, .type = COMMAND_RMDIR, .key = text("t")), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("t")), 0);
	assert_int_equal(put_file(w, "t/f", "back"), 0);
	assert_string_equal(owner_of(w, "t"), "ann:ann");
	assert_string_equal(owner_of(w, "t/f"), "ann:staff");
}

static void nothing_is_inherited_after_the_directory_has_changed_hands(void **state)
{
	struct world *w = *state;
	publish_file_of_ann(w);
	assert_int_equal(PUBLISH(w, MVCC_FORMAT_10, DIRECTORY("root:root")), 0);
	assert_int_equal(put_file(w, "t/f", "secret"), 0);
	assert_string_equal(owner_of(w, "t/f"), TREE_OWNER_NONE);
}

/* Cuts or compacts up to `until` revisions after the deletion of "t/f", and creates it again.
 * Returns its owner. */
static const char *owner_after_losing_history(struct world *w, uint8_t type, int until)
{
	struct writer cuts = {0};
	publish_file_of_ann(w);
	delete_key(w, "t/f");
	const uint64_t end = mvcc_revision(w->m) + (uint64_t)until;
	assert_int_equal(put_file(w, "other", ""), 0);
	cut_encode(&cuts, &(struct cut){text("t/f"), text("t/g"), 2, end, CUT_BUDGET});
	assert_int_equal(type == COMMAND_CUT ? APPLY(w, .type = type, .format = MVCC_FORMAT_10,
						     .value = span_of_writer(&cuts))
					     : APPLY(w, .type = type, .compact.revision = end),
			 0);
	writer_free(&cuts);
	assert_int_equal(put_file(w, "t/f", "new"), 0);
	return owner_of(w, "t/f");
}

/* The deleted version stays readable only if the loss of history ends before the deletion. */
static void only_a_version_that_is_still_readable_passes_its_owner_on(void **state)
{
	struct world *w = *state;
	assert_string_equal(owner_after_losing_history(w, COMMAND_CUT, /*until=*/-1), "ann:staff");
	assert_string_equal(owner_after_losing_history(w, COMMAND_CUT, /*until=*/0), "");
	assert_string_equal(owner_after_losing_history(w, COMMAND_CUT, /*until=*/1), "");
	assert_string_equal(owner_after_losing_history(w, COMMAND_COMPACT, /*until=*/-1),
			    "ann:staff");
	assert_string_equal(owner_after_losing_history(w, COMMAND_COMPACT, /*until=*/0), "");
}

static void an_entry_that_announces_an_empty_owner_is_malformed(void **state)
{
	(void)state;
	struct writer bytes = {0};
	struct tree_entry e = DIRECTORY("x");
	tree_entry_encode(&bytes, &e);
	struct reader r = reader_over(bytes.data, bytes.size);
	tree_entry_decode(&r, &e);
	assert_true(reader_done(&r) && span_is(e.owner, "x"));
	bytes.data[bytes.size - 5] = 0; /* The owner's length. */
	r = reader_over(bytes.data, bytes.size - 1);
	tree_entry_decode(&r, &e);
	assert_true(r.failed);
	writer_free(&bytes);
}

/* A name_change is one line of `tallyctl log`. Its two owners take a length each. */
static void a_change_encodes_owners_only_if_it_has_one(void **state)
{
	(void)state;
	struct writer plain = {0}, owned = {0};
	struct name_change c = {.key = text("f"), .role = ROLE_CONFLICT};
	change_encode(&plain, &c);
	memcpy(c.owner[NEW], "a:b", sizeof("a:b"));
	change_encode(&owned, &c);
	assert_int_equal(owned.size, plain.size + 2 * sizeof(uint32_t) + strlen("a:b"));
	assert_int_equal(change_decode(span_of_writer(&plain), &c), 0);
	assert_string_equal(c.owner[NEW], "");
	assert_int_equal(change_decode(span_of_writer(&owned), &c), 0);
	assert_string_equal(c.owner[NEW], "a:b");
	assert_int_equal(c.role, ROLE_CONFLICT);
	writer_free(&plain);
	writer_free(&owned);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(format_9_refuses_owners_until_the_store_has_format_10),
		STORY(rewriting_the_record_removes_the_attribute_of_edited_files),
		STORY(each_way_to_replace_a_file_keeps_its_owner),
		STORY(a_renamed_file_keeps_its_own_owner),
		STORY(a_name_has_no_owner_a_minute_after_its_deletion),
		STORY(a_name_of_root_stays_roots_in_a_users_directory),
		STORY(a_directory_that_is_removed_and_copied_back_keeps_its_owners),
		STORY(nothing_is_inherited_after_the_directory_has_changed_hands),
		STORY(only_a_version_that_is_still_readable_passes_its_owner_on),
		cmocka_unit_test(an_entry_that_announces_an_empty_owner_is_malformed),
		cmocka_unit_test(a_change_encodes_owners_only_if_it_has_one),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
