/* Tests the table of accounts, the map of IDs, and the conversion of old numbers.
 *
 * A machine is written as its accounts, such as "ann=1000 bob=1001". Each has a group of the same
 * name and number. A `struct world` is a new store (w->m) with the state machine. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/command/acl.h"
#include "store/owners/convert.h"
#include "store/owners/id_map.h"
#include "store/owners/legacy.h"
#include "store/owners/passwd.h"
#include "store/tables/draft.h"

#include <linux/posix_acl.h>

#define N1 "ann=1000 bob=1001"
#define N2 "bob=1000 ann=1001 eve=1005"
#define ANN 1000u /* The cluster IDs, because n1 binds first. */
#define BOB 1001u

static struct accounts *machine(const char *accounts)
{
	struct writer list = {0};

	for (char *at = (char *)accounts; *at; at += strspn(at, " ")) {
		const struct span name = {at, strcspn(at, "=")};
		const uint64_t id = strtoull(at + name.size + 1, &at, 10);
		accounts_add(&list, ACCOUNT_USER, id, name);
		accounts_add(&list, ACCOUNT_GROUP, id, name);
	}
	struct accounts *decoded = accounts_decode(span_of_writer(&list));
	writer_free(&list);
	return decoded;
}

static int submit(void *w, struct command *c)
{
	c->format = FORMAT_OWNER_NAMES;
	return apply_without_truncate(w, *c);
}

static int send_list(struct world *w, const char *member, const char *accounts)
{
	struct accounts *list = machine(accounts);
	const int error = submit(w, &(struct command){.type = COMMAND_ACCOUNTS,
						      .key2 = text(member),
						      .value = span_of_writer(&list->bytes)});
	accounts_free(list);
	return error;
}

/* Submits a step of n1, or of n1 and n2. */
static int send_steps(struct world *w, enum account_kind step, int members)
{
	struct writer list = {0};

	for (int i = 0; i < members; i++)
		accounts_add(&list, step, 0, text(i ? "n2" : "n1"));
	const int error = submit(
		w, &(struct command){.type = COMMAND_ACCOUNTS, .value = span_of_writer(&list)});
	writer_free(&list);
	return error;
}

static void record_and_start(struct world *w, const char *n2)
{
	assert_int_equal(send_list(w, "n1", N1), 0);
	assert_int_equal(send_list(w, "n2", n2), 0);
	assert_int_equal(send_steps(w, ACCOUNT_MEMBER, /*members=*/2), 0);
}

static void switch_members(struct world *w)
{
	record_and_start(w, N2);
	assert_int_equal(send_steps(w, ACCOUNT_SWITCHED, /*members=*/2), 0);
}

static struct id_map *map_of(struct world *w, const char *accounts, enum owners_mode mode)
{
	struct accounts *table, *local = machine(accounts);

	assert_int_equal(accounts_load(w->m, &table), 0);
	struct id_map *map = id_map_new(table, local, mode);
	accounts_free(table);
	accounts_free(local);
	return map;
}

static void assert_pair(const struct id_map *map, uint32_t local, uint32_t cluster)
{
	for (int kind = ACCOUNT_USER; kind <= ACCOUNT_GROUP; kind++) {
		assert_int_equal(id_map_to_cluster(map, kind, local), cluster);
		assert_int_equal(id_map_to_local(map, kind, cluster), local);
	}
}

static uint64_t convert_with(struct world *w, convert_submit *fn)
{
	struct convert_counts counts;
	struct accounts *table;

	assert_int_equal(accounts_load(w->m, &table), 0);
	assert_int_equal(convert_files(w->m, table, fn, w, &counts), 0);
	accounts_free(table);
	return counts.files;
}

static void change_on(struct world *w, const char *node, struct command c)
{
	c.author.known = true;
	snprintf(c.author.node, sizeof(c.author.node), "%s", node);
	c.format = MVCC_FORMAT_10;
	assert_int_equal(apply_without_truncate(w, c), 0);
}
#define ON(w, node, ...) change_on(w, node, (struct command){__VA_ARGS__})

static void chown_on(struct world *w, const char *node, const char *key, uint32_t uid)
{
	ON(w, node, .type = COMMAND_SETATTR, .key = text(key), .mode = 04700,
	   .set = {.mask = SET_UID | SET_MODE, .uid = uid});
}

static void create_on(struct world *w, const char *node, const char *key, uint32_t uid)
{
	ON(w, node, .type = COMMAND_PUT, .key = text(key), .value = text(node), .mode = 0600);
	chown_on(w, node, key, uid);
}

static void add_acl_entry(struct writer *acl, uint16_t tag, uint32_t id)
{
	writer_u16(acl, tag);
	writer_u16(acl, ACL_READ);
	writer_u32(acl, id);
}

/* The list of users ends with 0. */
static void setfacl_on(struct world *w, const char *node, const uint32_t *users)
{
	struct writer acl = {0};

	writer_u32(&acl, 2);
	add_acl_entry(&acl, ACL_USER_OBJ, UINT32_MAX);
	while (*users)
		add_acl_entry(&acl, ACL_USER, *users++);
	add_acl_entry(&acl, ACL_GROUP_OBJ, UINT32_MAX);
	add_acl_entry(&acl, ACL_MASK, UINT32_MAX);
	add_acl_entry(&acl, ACL_OTHER, UINT32_MAX);
	ON(w, node, .type = COMMAND_SETXATTR, .key = text("f"), .xattr_name = text(ACL_ACCESS),
	   .value = span_of_writer(&acl));
	writer_free(&acl);
}

static void assert_acl_users(struct world *w, uint32_t first, uint32_t second)
{
	struct record r = {0};
	struct id_place at = {0};

	assert_int_equal(mvcc_get(w->m, text("f"), LATEST_REVISION, &r), 0);
	assert_true(id_place_next_in_acl(acl_access(r.xattrs), &at));
	assert_int_equal(at.id, first);
	assert_true(id_place_next_in_acl(acl_access(r.xattrs), &at));
	assert_int_equal(at.id, second);
	record_done(&r);
}

static int send_draft_step(struct world *w, uint64_t lease, struct draft_step step)
{
	struct writer value = {0};

	draft_step_encode(&value, &step);
	const int error = submit(w, &(struct command){.type = COMMAND_DRAFT,
						      .lease.id = lease,
						      .value = span_of_writer(&value),
						      .space.room = UINT64_MAX});
	writer_free(&w->last_outcome.result.reply);
	writer_free(&value);
	return error;
}

static int roll_back(struct world *w, const char *key, uint64_t revision)
{
	const struct draft_step begin = {
		.verb = DRAFT_ROLLBACK, .path = text(key), .revision = revision};
	const uint64_t lease = w->index + 1;
	const int error = send_draft_step(w, lease, begin);

	return error ? error : send_draft_step(w, lease, (struct draft_step){.verb = DRAFT_COMMIT});
}

/* The draft may get numbers, which would count as cluster IDs at its commit. */
static void a_draft_that_overtakes_the_start_holds_it_back(void **state)
{
	struct world *w = *state;

	create_on(w, "n1", "f", 0);
	const struct draft_step begin = {
		.verb = DRAFT_ROLLBACK, .path = text("f"), .revision = mvcc_revision(w->m)};
	assert_int_equal(send_draft_step(w, /*lease=*/7, begin), 0);
	assert_int_equal(send_steps(w, ACCOUNT_MEMBER, /*members=*/2), -EINPROGRESS);
	assert_int_equal(send_draft_step(w, /*lease=*/7, (struct draft_step){.verb = DRAFT_COMMIT}),
			 0);
	assert_int_equal(send_steps(w, ACCOUNT_MEMBER, /*members=*/2), 0);
}

/* Half of the history is in LMDB, and half in the write buffer. */
static void the_search_for_numbers_covers_stored_and_buffered_records(void **state)
{
	struct world *w = *state;

	create_on(w, "n1", "stored", 0);
	assert_int_equal(mvcc_flush(w->m), 0);
	create_on(w, "n1", "buffered", 0);
	assert_true(legacy_is_absent(w->m));
	chown_on(w, "n1", "buffered", 1000);
	assert_false(legacy_is_absent(w->m));
}

static void binding_makes_no_revision_and_survives_a_restart(void **state)
{
	struct world *w = *state;

	switch_members(w);
	assert_int_equal(mvcc_revision(w->m), 1);
	restart_store(w);
	struct id_map *map = map_of(w, N2, OWNERS_BY_NAME);
	assert_pair(map, 1001, ANN);
	assert_pair(map, 1000, BOB);
	assert_pair(map, 1005, 1005);
	id_map_free(map);
}

static void names_with_taken_numbers_get_distinct_spare_ids(void **state)
{
	struct world *w = *state;

	switch_members(w);
	assert_int_equal(send_list(w, "", "c=1000 d=1001"), 0);
	struct id_map *map = map_of(w, "c=1000 d=1001", OWNERS_BY_NAME);
	const uint32_t c = id_map_to_cluster(map, ACCOUNT_USER, 1000);
	assert_in_range(c, ID_SPARE, ID_NAMELESS - 1);
	assert_in_range(id_map_to_cluster(map, ACCOUNT_USER, 1001), c + 1, ID_NAMELESS - 1);
	assert_pair(map, ID_STAND_IN + ANN, ANN);
	id_map_free(map);
}

static void invalid_lists_are_refused(void **state)
{
	struct world *w = *state;

	assert_int_equal(send_list(w, "", N1), -EINVAL); /* The table has not started. */
	switch_members(w);
	assert_int_equal(send_list(w, "", "toor=0"), -EINVAL);
	assert_int_equal(send_list(w, "", "big=65534"), -EINVAL);
	assert_int_equal(send_list(w, "n3", N1), -EINVAL);
	assert_int_equal(
		submit(w, &(struct command){.type = COMMAND_ACCOUNTS, .value = {"\0\1\7a", 4}}),
		-EINVAL);
}

static void nameless_and_unbound_ids_get_no_named_files(void **state)
{
	struct world *w = *state;

	switch_members(w);
	struct id_map *map = map_of(w, "ann=1200 carl=1001", OWNERS_BY_NAME); /* As on a mirror. */
	assert_pair(map, 1200, ANN);
	assert_pair(map, 1000, ID_NAMELESS + 1000);
	assert_pair(map, 1001, ID_NAMELESS + 1001);
	assert_pair(map, ID_STAND_IN + BOB, BOB);
	for (uint32_t id = 65534; id < 65600; id++)
		assert_pair(map, id, id);
	assert_pair(map, 0, 0);
	assert_pair(map, 5000, 5000);
	id_map_free(map);
}

static void numbers_are_kept_apart_once_names_are_bound(void **state)
{
	struct world *w = *state;
	struct id_map *before = map_of(w, N2, OWNERS_BY_NUMBER);

	switch_members(w);
	struct id_map *after = map_of(w, N2, OWNERS_BY_NUMBER);
	assert_pair(before, 1000, 1000);
	assert_pair(after, 1000, ID_NUMBERED + 1000);
	assert_pair(after, ID_STAND_IN + ANN, ANN);
	assert_pair(after, 0, 0);
	id_map_free(before);
	id_map_free(after);
}

static void random_maps_are_one_to_one(void **state)
{
	struct world *w = *state;
	unsigned seed = 1;

	switch_members(w);
	for (int round = 0; round < 300; round++) {
		char accounts[100] = "";
		for (unsigned id = 1000; id < 1008; id++)
			if (rand_r(&seed) % 2)
				snprintf(accounts + strlen(accounts), 12, "u%d=%u ",
					 rand_r(&seed) % (4 + round / 10), id);
		if (accounts[0] && rand_r(&seed) % 2)
			assert_int_equal(send_list(w, "", accounts), 0);
		struct id_map *map = map_of(w, accounts, OWNERS_BY_NAME);
		for (uint32_t id = 1000; id < 1008; id++) {
			const uint32_t stored = id_map_to_cluster(map, ACCOUNT_USER, id);
			const uint32_t shown = id_map_to_local(map, ACCOUNT_USER, id);
			assert_int_equal(id_map_to_local(map, ACCOUNT_USER, stored), id);
			assert_int_equal(id_map_to_cluster(map, ACCOUNT_USER, shown), id);
		}
		id_map_free(map);
	}
}

static void passwd_has_the_first_line_of_each_name_and_id(void **state)
{
	struct world *w = *state;
	char path[300];
	bool whole;

	snprintf(path, sizeof(path), "%s/passwd", w->dir);
	FILE *file = fopen(path, "we");
	fputs("root:x:0:\n#c:x:7:\n+:x:8:\nbroken\n ann:x:1000:\nalias:x:1000:\nann:x:9:\n", file);
	fclose(file);
	struct accounts *local = passwd_read((const char *[]){path, "/nonexistent"}, &whole);
	assert_true(whole);
	assert_int_equal(local->count, 1);
	assert_int_equal(accounts_find(local, ACCOUNT_USER, text("ann"))->number, 1000);
	accounts_free(local);
	assert_int_equal(truncate(path, 0), 0);
	accounts_free(passwd_read((const char *[]){path, path}, &whole));
	assert_false(whole);
	unlink(path);
}

static void conversion_follows_renames_and_links_and_happens_once(void **state)
{
	struct world *w = *state;
	struct mvcc_commit commit;

	create_on(w, "n1", "ann", 1000);
	create_on(w, "n2", "d/bob", 1000);
	ON(w, "n1", .type = COMMAND_RENAME, .key = text("d"), .key2 = text("e"));
	ON(w, "n1", .type = COMMAND_LINK, .key = text("b"), .ino = record_of(w, "e/bob").ino);
	switch_members(w);
	create_on(w, "n2", "later", ANN);
	assert_int_equal(convert_with(w, submit), 1);
	assert_int_equal(convert_with(w, submit), 0);
	assert_int_equal(record_of(w, "ann").uid, ANN);
	assert_int_equal(record_of(w, "later").uid, ANN);
	assert_int_equal(record_of(w, "b").uid, BOB);
	assert_int_equal(record_of(w, "e/bob").uid, BOB);
	assert_int_equal(record_of(w, "e/bob").mode, S_IFREG | 04700);
	assert_int_equal(mvcc_commit_of(w->m, mvcc_revision(w->m), &commit), 0);
	assert_string_equal(commit.message, LEGACY_MESSAGE);
}

static void each_acl_entry_goes_by_the_member_that_added_it(void **state)
{
	struct world *w = *state;

	create_on(w, "n1", "f", 0);
	setfacl_on(w, "n2", (uint32_t[]){1000, 0});
	setfacl_on(w, "n1", (uint32_t[]){1000, 1001, 0});
	switch_members(w);
	convert_with(w, submit);
	assert_acl_users(w, BOB, BOB);
}

static void swapped_acl_entries_are_not_swapped_back(void **state)
{
	struct world *w = *state;

	create_on(w, "n1", "f", 0);
	setfacl_on(w, "n2", (uint32_t[]){1000, 1001, 0});
	switch_members(w);
	assert_int_equal(convert_with(w, submit), 1);
	assert_int_equal(convert_with(w, submit), 0);
	assert_acl_users(w, BOB, ANN);
}

static int submit_after_a_chown(void *w, struct command *c)
{
	chown_on(w, "n1", "f", 5000);
	return submit(w, c);
}

static void conversion_yields_to_a_simultaneous_chown(void **state)
{
	struct world *w = *state;

	create_on(w, "n2", "f", 1000);
	switch_members(w);
	assert_int_equal(convert_with(w, submit_after_a_chown), 1);
	assert_int_equal(record_of(w, "f").uid, 5000);
}

static void unknown_writer_leaves_a_disputed_number_to_root(void **state)
{
	struct world *w = *state;

	create_on(w, "n2", "compacted", 1000);
	create_on(w, "n2", "eve", 1005);
	ON(w, "n1", .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m));
	ON(w, "n1", .type = COMMAND_PUT, .key = text("compacted"), .value = text("new"));
	create_on(w, "gone", "left", 1001);
	switch_members(w);
	convert_with(w, submit);
	assert_int_equal(record_of(w, "compacted").uid, ID_UNDECIDED + 1000);
	assert_int_equal(record_of(w, "left").uid, ID_UNDECIDED + 1001);
	assert_int_equal(record_of(w, "eve").uid, 1005);
}

static void conversion_covers_more_files_than_one_batch(void **state)
{
	struct world *w = *state;
	char key[16];

	for (int i = 0; i < 600; i++) {
		snprintf(key, sizeof(key), "d/%d", i);
		create_on(w, "n2", key, 1000);
	}
	switch_members(w);
	assert_int_equal(convert_with(w, submit), 600);
	assert_int_equal(convert_with(w, submit), 0);
}

static void rollback_refuses_only_ambiguous_numbers(void **state)
{
	struct world *w = *state;

	create_on(w, "n1", "ann", 1000);
	create_on(w, "n2", "bob", 1000);
	create_on(w, "n2", "deleted", 1000);
	const uint64_t before = mvcc_revision(w->m);
	ON(w, "n2", .type = COMMAND_DELETE, .key = text("deleted"));
	switch_members(w);
	convert_with(w, submit);
	const uint64_t after = mvcc_revision(w->m);
	ON(w, "n1", .type = COMMAND_DELETE, .key = text("ann"));
	assert_int_equal(roll_back(w, "bob", before), DRAFT_HAS_OLD_NUMBERS);
	assert_int_equal(roll_back(w, "deleted", before), DRAFT_HAS_OLD_NUMBERS);
	assert_int_equal(roll_back(w, "ann", before), 0);
	assert_int_equal(roll_back(w, "", after), 0);
	assert_int_equal(record_of(w, "ann").uid, ANN);
	assert_int_equal(record_of(w, "bob").uid, BOB);
}

/* The size of the table makes the spare IDs, and a conversion changes an entry. */
static void spare_ids_stay_distinct_across_a_conversion(void **state)
{
	struct world *w = *state;

	create_on(w, "n2", "f", 1000);
	switch_members(w);
	assert_int_equal(send_list(w, "", "c=1000"), 0);
	assert_int_equal(convert_with(w, submit), 1);
	assert_int_equal(send_list(w, "", "d=1001"), 0);
	struct id_map *map = map_of(w, "c=1000 d=1001", OWNERS_BY_NAME);
	assert_true(id_map_to_cluster(map, ACCOUNT_USER, 1001) >
		    id_map_to_cluster(map, ACCOUNT_USER, 1000));
	id_map_free(map);
}

static void files_of_a_member_that_has_not_switched_go_by_its_record(void **state)
{
	struct world *w = *state;

	create_on(w, "n2", "before", 1000);
	record_and_start(w, N2);
	assert_int_equal(send_steps(w, ACCOUNT_SWITCHED, /*members=*/1), 0);
	create_on(w, "n2", "after", 1000);
	assert_int_equal(send_list(w, "n2", N1), 0); /* This comes too late to count. */
	assert_int_equal(convert_with(w, submit), 2);
	assert_int_equal(record_of(w, "before").uid, BOB);
	assert_int_equal(record_of(w, "after").uid, BOB);
}

static void the_last_record_before_the_start_counts(void **state)
{
	struct world *w = *state;
	struct command numbers = {
		.type = COMMAND_ACCOUNTS, .key2 = text("n2"), .mode = OWNERS_BY_NUMBER};

	create_on(w, "n2", "f", 1000);
	assert_int_equal(submit(w, &numbers), 0);
	record_and_start(w, N2);
	assert_int_equal(convert_with(w, submit), 1);
	assert_int_equal(record_of(w, "f").uid, BOB);
}

static bool is_mixed(struct world *w, const char *node, uint64_t revision)
{
	struct accounts *table;

	assert_int_equal(accounts_load(w->m, &table), 0);
	const bool mixed = accounts_are_mixed(table, text(node), revision);
	accounts_free(table);
	return mixed;
}

static void a_mirror_waits_for_the_last_converted_revision(void **state)
{
	struct world *w = *state;

	create_on(w, "n2", "f", 1000);
	const uint64_t before = mvcc_revision(w->m);
	assert_false(is_mixed(w, "", before));
	switch_members(w);
	assert_true(is_mixed(w, "", before));
	convert_with(w, submit);
	assert_true(is_mixed(w, "", before + 1));
	assert_int_equal(send_steps(w, ACCOUNT_CONVERTED, /*members=*/1), 0);
	assert_true(is_mixed(w, "", before));
	assert_false(is_mixed(w, "", before + 1));
	assert_false(is_mixed(w, "n1", before + 1));
	assert_true(is_mixed(w, "n2", before + 1));
}

static void equal_numbers_make_no_revision_and_no_mirror_wait(void **state)
{
	struct world *w = *state;

	create_on(w, "n2", "f", 1000);
	record_and_start(w, N1);
	assert_false(is_mixed(w, "", 1));
	assert_int_equal(convert_with(w, submit), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(binding_makes_no_revision_and_survives_a_restart),
		TEST(names_with_taken_numbers_get_distinct_spare_ids),
		TEST(spare_ids_stay_distinct_across_a_conversion),
		TEST(files_of_a_member_that_has_not_switched_go_by_its_record),
		TEST(the_last_record_before_the_start_counts),
		TEST(a_mirror_waits_for_the_last_converted_revision),
		TEST(equal_numbers_make_no_revision_and_no_mirror_wait),
		TEST(a_draft_that_overtakes_the_start_holds_it_back),
		TEST(the_search_for_numbers_covers_stored_and_buffered_records),
		TEST(invalid_lists_are_refused),
		TEST(nameless_and_unbound_ids_get_no_named_files),
		TEST(numbers_are_kept_apart_once_names_are_bound),
		TEST(random_maps_are_one_to_one),
		TEST(passwd_has_the_first_line_of_each_name_and_id),
		TEST(conversion_follows_renames_and_links_and_happens_once),
		TEST(each_acl_entry_goes_by_the_member_that_added_it),
		TEST(swapped_acl_entries_are_not_swapped_back),
		TEST(conversion_yields_to_a_simultaneous_chown),
		TEST(unknown_writer_leaves_a_disputed_number_to_root),
		TEST(conversion_covers_more_files_than_one_batch),
		TEST(rollback_refuses_only_ambiguous_numbers),
	};
	return cmocka_run_group_tests_name("accounts", tests, NULL, NULL);
}
