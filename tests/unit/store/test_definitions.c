/* Tests that only adopt's commit changes the definitions of copies, and that etcd omits them.
 *
 * A definition is a file in the directory "@copies" that records the options of `tallyctl adopt`.
 * The store protects that directory from format 10 on. `root` is the directory that an etcd client
 * uses for its keys, and "" is the whole tree.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. last_outcome has the result of the
 * last command. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/command/definitions.h"
#include "ext/etcd/keys/events.h"
#include "ext/etcd/keys/txn.h"
#include "store/tables/draft.h"

#define APP "@copies/app"
#define OWNER "root:root"

static uint32_t format; /* The format of the next commands. */
static uint64_t lease;  /* Identifies the current draft. */

#define APPLY_IN_FORMAT(w, ...) APPLY(w, .format = format, __VA_ARGS__)
#define PUT(w, k, v) APPLY_IN_FORMAT(w, .type = COMMAND_PUT, .key = text(k), .value = text(v))
#define STEP(w, ...) step(w, (struct draft_step){.verb = __VA_ARGS__})

static int step(struct world *w, struct draft_step s)
{
	struct writer value = {0};
	draft_step_encode(&value, &s);
	int error = APPLY_IN_FORMAT(w, .type = COMMAND_DRAFT, .lease.id = lease,
				    .value = span_of_writer(&value), .space.room = UINT64_MAX);
	writer_free(&w->last_outcome.result.reply);
	writer_free(&value);
	return error;
}

/* Begins a draft of the tree `top`, which is "" or "@copies", with APP as its only file. */
static void upload(struct world *w, const char *top, const char *owner, const char *content)
{
	const struct tree_entry entries[] = {
		{.key = text(""), .mode = S_IFDIR | 0755, .owner = text(owner)},
		{.key = text("@copies"), .mode = S_IFDIR | 0700, .owner = text(owner)},
		{.key = text(APP),
		 .mode = S_IFREG | 0600,
		 .source = TREE_INLINE,
		 .size = strlen(content),
		 .data = text(content),
		 .owner = text(owner)}};
	const uint32_t first = top[0] ? 1 : 0;
	struct writer data = {0};

	for (uint32_t i = first; i < 3; i++)
		tree_entry_encode(&data, &entries[i]);
	lease++;
	assert_int_equal(STEP(w, DRAFT_PUBLISH, .path = text(top), .count = 3 - first,
			      .revision = mvcc_revision(w->m)),
			 0);
	assert_int_equal(STEP(w, DRAFT_ENTRIES, .data = span_of_writer(&data)), 0);
	writer_free(&data);
}

/* Stores APP as `tallyctl adopt` does, and leaves `format` at 10. */
static void define(struct world *w, const char *content)
{
	format = MVCC_FORMAT_10;
	upload(w, "@copies", OWNER, content);
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), 0);
	assert_content(w, APP, content);
}

static int roll_back(struct world *w, const char *path, uint64_t revision, enum draft_verb commit)
{
	lease++;
	int error = STEP(w, DRAFT_ROLLBACK, .path = text(path), .revision = revision);
	return error ? error : STEP(w, commit);
}

/* Applies an etcd transaction of one step, and returns its error. */
static int transact(struct world *w, const char *root, struct kv_step s)
{
	struct writer bytes = {0};
	kv_txn_encode(&bytes, &(struct kv_txn){.steps = &s, .count = 1});
	int error = APPLY_IN_FORMAT(w, .type = COMMAND_KV, .key = text(root),
				    .value = span_of_writer(&bytes));
	writer_free(&w->last_outcome.result.reply);
	writer_free(&bytes);
	return error;
}

static const struct kv_range everything = {{"", 1}, {"", 1}};
#define ETCD_PUT(w, root, k)                                                                       \
	transact(w, root,                                                                          \
		 (struct kv_step){.type = KV_PUT, .range.key = text(k), .value = text("v")})
#define ETCD_DELETE_ALL(w, root)                                                                   \
	transact(w, root, (struct kv_step){.type = KV_DELETE, .range = everything})

static int count_keys(struct world *w, const char *root, struct kv_range range)
{
	struct kv_space space = {.root = text(root)};
	struct kv_scan scan;
	int count = 0;

	mvcc_view_open(w->m, &space.view);
	kv_scan_begin(&scan, &space, &range, mvcc_revision(w->m));
	for (int found; (found = kv_scan_next(&scan)) != KV_SCAN_OVER;
	     count += found == KV_SCAN_KEY)
		assert_true(found > 0);
	kv_scan_done(&scan);
	mvcc_view_close(&space.view);
	return count;
}

/* Returns the number of events that an etcd watch would see in the last revision. */
static size_t count_last_events(struct world *w, const char *root)
{
	struct kv_space space = {.root = text(root)};
	struct kv_batch batch;

	mvcc_view_open(w->m, &space.view);
	assert_int_equal(kv_batch_read(&space, mvcc_revision(w->m), &batch), 0);
	mvcc_view_close(&space.view);
	const size_t count = batch.count;
	kv_batch_done(&batch);
	return count;
}

/* Once the store has format 10, even a command that was issued in format 9 is refused. */
static void no_file_command_touches_definitions(void **state)
{
	struct world *w = *state;
	const struct command_range range = {.data = text("evil")};

	define(w, "good");
	assert_int_equal(PUT(w, "dir/file", "evil"), 0);
	const uint64_t ino = record_of(w, APP).ino, other = record_of(w, "dir/file").ino;
	const struct command commands[] = {
		{.type = COMMAND_PUT, .key = text(APP)},
		{.type = COMMAND_PUT, .key = text("@copies/new/file")},
		{.type = COMMAND_WRITE, .ino = ino, .write = {.ranges = &range, .ranges_count = 1}},
		{.type = COMMAND_WRITE, .key = text("@copies/new"), .write.flags = WRITE_CREATE},
		{.type = COMMAND_DELETE, .key = text("@copies"), .delete.recursive = true},
		{.type = COMMAND_UNLINK, .key = text(APP)},
		{.type = COMMAND_MKDIR, .key = text("@copies/new")},
		{.type = COMMAND_SYMLINK, .key = text("@copies/new"), .key2 = text("x")},
		{.type = COMMAND_RENAME, .key = text("@copies"), .key2 = text("away")},
		{.type = COMMAND_RENAME, .key = text("dir/file"), .key2 = text(APP)},
		{.type = COMMAND_RENAME,
		 .key = text("dir"),
		 .key2 = text("@copies"),
		 .rename.flags = RENAME_EXCHANGE},
		{.type = COMMAND_LINK, .ino = ino, .key = text("second")},
		{.type = COMMAND_LINK, .ino = other, .key = text("@copies/new")},
		{.type = COMMAND_SETATTR,
		 .key = text("@copies"),
		 .set.mask = SET_MODE,
		 .mode = 0777},
		{.type = COMMAND_SETATTR, .ino = ino, .set = {.mask = SET_UID, .uid = 7}},
		{.type = COMMAND_SETXATTR, .key = text(APP), .key2 = text("user.x")},
		{.type = COMMAND_REMOVEXATTR, .key = text(APP), .key2 = text(TREE_OWNER)},
	};
	for (format = MVCC_FORMAT_9; format <= MVCC_FORMAT_10; format++)
		for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
			struct command c = commands[i];
			c.format = format;
			if (apply_without_truncate(w, c) != -EPERM)
				fail_msg("command %zu gives %d", i, w->last_outcome.result.error);
		}
	assert_content(w, APP, "good");
}

/* The store is still in an older format when the put arrives. Similar names are not protected. */
static void the_first_command_of_format_10_cannot_overwrite_a_definition(void **state)
{
	struct world *w = *state;

	format = MVCC_FORMAT_10;
	assert_int_equal(PUT(w, APP, "evil"), -EPERM);
	assert_int_equal(PUT(w, "@copies2/app", "fine"), 0);
	assert_int_equal(PUT(w, "dir/@copies/app", "fine"), 0);
}

/* The refused cases are: a plain commit, one that can be undone by a timer, a tree without owner
 * names, a publish of the whole tree, and rollbacks. */
static void only_a_conditional_commit_with_an_owner_stores_definitions(void **state)
{
	struct world *w = *state;

	define(w, "old");
	const uint64_t old = mvcc_revision(w->m);
	define(w, "good");
	upload(w, "@copies", OWNER, "evil");
	assert_int_equal(STEP(w, DRAFT_COMMIT), -EPERM);
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED, .confirm_s = 9), -EPERM);
	upload(w, "@copies", "", "evil");
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), -EPERM);
	upload(w, "", OWNER, "evil");
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), -EPERM);
	assert_int_equal(roll_back(w, "@copies", old, DRAFT_COMMIT), -EPERM);
	assert_int_equal(roll_back(w, APP, old, DRAFT_COMMIT), -EPERM);
	assert_content(w, APP, "good");
}

static void a_rollback_of_everything_keeps_definitions(void **state)
{
	struct world *w = *state;

	define(w, "old");
	const uint64_t old = mvcc_revision(w->m);
	define(w, "good");
	assert_int_equal(PUT(w, "file", "x"), 0);
	assert_int_equal(roll_back(w, "", old, DRAFT_COMMIT), 0);
	assert_false(key_exists(w, "file"));
	assert_content(w, APP, "good");
	assert_int_equal(roll_back(w, "", /*revision=*/1, DRAFT_COMMIT), 0);
	assert_content(w, APP, "good");
}

/* "%%40copies" is the escaped name under which etcd's keys in "@copies" are stored from format 10
 * on. */
static void format_9_treats_the_directory_like_any_other(void **state)
{
	struct world *w = *state;

	format = MVCC_FORMAT_9;
	assert_int_equal(ETCD_PUT(w, "", APP), 0);
	assert_content(w, APP, "v");
	assert_int_equal(count_last_events(w, ""), 1);
	const uint64_t planted = mvcc_revision(w->m);
	assert_int_equal(ETCD_DELETE_ALL(w, ""), 0);
	assert_false(key_exists(w, APP));
	assert_int_equal(roll_back(w, "", planted, DRAFT_COMMIT), 0);
	assert_content(w, APP, "v");
	assert_int_equal(APPLY_IN_FORMAT(w, .type = COMMAND_MKDIR, .key = text("%%40copies")),
			 -EEXIST);
}

/* The file is "planted" in format 9, when anybody could write there. A hard link from that time
 * must not reach the real definition. */
static void a_planted_file_is_no_definition_and_keeps_no_link_to_one(void **state)
{
	struct world *w = *state;
	struct record r = {0};

	format = MVCC_FORMAT_9;
	assert_int_equal(PUT(w, APP, "good"), 0);
	const uint64_t ino = record_of(w, APP).ino;
	assert_int_equal(APPLY_IN_FORMAT(w, .type = COMMAND_LINK, .ino = ino, .key = text("link")),
			 0);
	assert_int_equal(mvcc_get(w->m, text(APP), LATEST_REVISION, &r), 0);
	assert_null(definition_read(w->m, &r));
	record_done(&r);
	define(w, "good");
	assert_int_equal(PUT(w, "link", "evil"), 0);
	assert_int_equal(mvcc_get(w->m, text(APP), LATEST_REVISION, &r), 0);
	char *definition = definition_read(w->m, &r);
	assert_string_equal(definition, "good");
	free(definition);
	record_done(&r);
}

static int rename_away(struct world *w, uint32_t flags)
{
	return APPLY_IN_FORMAT(w, .type = COMMAND_RENAME, .key = text("@copies"),
			       .key2 = text("new"), .rename.flags = flags);
}

/* A member of 0.9.0 refuses the rename, so format 10 must refuse it too. */
static void a_users_older_directory_is_renamed_only_from_format_11_on(void **state)
{
	struct world *w = *state;

	format = MVCC_FORMAT_9;
	assert_int_equal(PUT(w, APP, "mine"), 0);
	format = MVCC_FORMAT_10;
	assert_int_equal(rename_away(w, RENAME_NOREPLACE), -EPERM);
	format = FORMAT_RENAMES_OLD_COPIES;
	assert_int_equal(rename_away(w, RENAME_NOREPLACE), 0);
	assert_content(w, "new/app", "mine");
}

static void a_users_older_file_is_renamed_but_not_exchanged(void **state)
{
	struct world *w = *state;

	format = MVCC_FORMAT_9;
	assert_int_equal(PUT(w, "@copies", "mine"), 0);
	assert_int_equal(PUT(w, "new", "other"), 0);
	format = FORMAT_RENAMES_OLD_COPIES;
	assert_int_equal(rename_away(w, RENAME_EXCHANGE), -EPERM);
	assert_int_equal(rename_away(w, RENAME_NOREPLACE), -EEXIST);
	assert_int_equal(APPLY_IN_FORMAT(w, .type = COMMAND_UNLINK, .key = text("new")), 0);
	assert_int_equal(rename_away(w, RENAME_NOREPLACE), 0);
	assert_content(w, "new", "mine");
}

static void real_definitions_cannot_be_renamed(void **state)
{
	struct world *w = *state;

	define(w, "good");
	format = FORMAT_RENAMES_OLD_COPIES;
	assert_int_equal(rename_away(w, RENAME_NOREPLACE), -EPERM);
}

static void adopt_does_not_replace_a_users_older_directory(void **state)
{
	struct world *w = *state;

	format = MVCC_FORMAT_9;
	assert_int_equal(PUT(w, APP, "mine"), 0);
	format = FORMAT_RENAMES_OLD_COPIES;
	upload(w, "@copies", OWNER, "good");
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), -EPERM);
	assert_content(w, APP, "mine");
}

static void etcd_neither_sees_nor_changes_definitions(void **state)
{
	struct world *w = *state;

	define(w, "good");
	assert_int_equal(count_last_events(w, ""), 0);
	assert_int_equal(count_last_events(w, "@copies"), 0);
	assert_int_equal(count_keys(w, "", everything), 0);
	assert_int_equal(count_keys(w, "@copies", everything), 0);
	assert_int_equal(count_keys(w, "", (struct kv_range){.key = text(APP)}), 0);
	assert_int_equal(count_keys(w, "@copies", (struct kv_range){.key = text("app")}), 0);
	assert_int_equal(ETCD_PUT(w, "@copies", "app"), -EPERM);
	assert_int_equal(ETCD_DELETE_ALL(w, ""), 0);
	assert_content(w, APP, "good");
}

/* etcd's key is stored under an escaped name. */
static void an_etcd_key_with_the_same_name_is_a_separate_file(void **state)
{
	struct world *w = *state;

	format = MVCC_FORMAT_10;
	assert_int_equal(ETCD_PUT(w, "", APP), 0);
	assert_content(w, "%%40copies/app", "v");
	define(w, "good");
	assert_int_equal(count_keys(w, "", (struct kv_range){.key = text(APP)}), 1);
	assert_int_equal(count_keys(w, "", (struct kv_range){text("@copies/"), text("@copies0")}),
			 1);
	assert_int_equal(ETCD_DELETE_ALL(w, ""), 0);
	assert_int_equal(count_last_events(w, ""), 1);
	assert_content(w, APP, "good");
}

/* A line that begins with a tab continues a value. The first match wins, and must fit with its
 * NUL. */
static void a_value_is_found_only_at_the_start_of_a_line(void **state)
{
	const struct span lines =
		text("test = a\n\tname = forged\nnames = b\nname = app\nname = c\n");
	char value[4];

	(void)state;
	assert_true(definition_value(lines, "name", value, sizeof(value)));
	assert_string_equal(value, "app");
	assert_false(definition_value(lines, "name", value, strlen("app")));
	assert_false(definition_value(lines, "path", value, sizeof(value)));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(no_file_command_touches_definitions),
		STORY(the_first_command_of_format_10_cannot_overwrite_a_definition),
		STORY(only_a_conditional_commit_with_an_owner_stores_definitions),
		STORY(a_rollback_of_everything_keeps_definitions),
		STORY(format_9_treats_the_directory_like_any_other),
		STORY(a_planted_file_is_no_definition_and_keeps_no_link_to_one),
		STORY(a_users_older_directory_is_renamed_only_from_format_11_on),
		STORY(a_users_older_file_is_renamed_but_not_exchanged),
		STORY(real_definitions_cannot_be_renamed),
		STORY(adopt_does_not_replace_a_users_older_directory),
		STORY(etcd_neither_sees_nor_changes_definitions),
		STORY(an_etcd_key_with_the_same_name_is_a_separate_file),
		cmocka_unit_test(a_value_is_found_only_at_the_start_of_a_line),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
