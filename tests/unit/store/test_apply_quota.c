/* Tests what commands cost in space, and how apply enforces their budget.
 *
 * A command carries its limits in bytes, as a "budget" in which 0 means no limit. live_max limits
 * the current files, revision_max the records of one command, and written_max the running total of
 * all bytes ever stored (apply_written). `capacity` is the space for current files plus history.
 * Each user gets only a share of that history once the running total exceeds written_free.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/tables/ledger.h"
#include "tests/lib/shorthand.h"

#include <time.h>

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)
#define USER 1000u

static const uint8_t zeros[2 * MIB];

/* Returns `size` zeros. */
static struct span bytes_of(size_t size)
{
	return (struct span){zeros, size};
}

static struct mvcc_stats stats_of(struct world *w)
{
	struct mvcc_stats stats;
	mvcc_stats(w->m, &stats);
	return stats;
}

/* Returns the size of LMDB's pages in use, after all commits and deletions are done. It restarts
 * the store, because a flush counts pages only occasionally. */
static uint64_t used_bytes(struct world *w)
{
	for (int i = 0; stats_of(w).compacted < mvcc_compact_revision(w->m); i++) {
		assert_in_range(i, 0, 30000);
		assert_int_equal(mvcc_flush(w->m), 0);
		nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
	}
	restart_store(w);
	return stats_of(w).used_bytes;
}

static int put_within(struct world *w, const char *key, size_t size, struct command_budget budget)
{
	return APPLY(w, .type = COMMAND_PUT, .key = text(key), .value = bytes_of(size),
		     .checks.budget = budget);
}

static void put_size(struct world *w, const char *key, size_t size)
{
	assert_int_equal(put_within(w, key, size, (struct command_budget){0}), 0);
}

static void set_attribute(struct world *w, const char *key, const char *name, struct span value)
{
	assert_int_equal(APPLY(w, .type = COMMAND_SETXATTR, .key = text(key), .key2 = text(name),
			       .value = value),
			 0);
}

static void add_links(struct world *w, const char *key, int count)
{
	char name[64];
	uint64_t ino = record_of(w, key).ino;
	for (int i = 0; i < count; i++) {
		snprintf(name, sizeof(name), "%s.%d", key, i);
		assert_int_equal(APPLY(w, .type = COMMAND_LINK, .ino = ino, .key = text(name)), 0);
	}
}

static void fill_directory(struct world *w, const char *dir, int count, size_t size)
{
	char name[64];
	for (int i = 0; i < count; i++) {
		snprintf(name, sizeof(name), "%s/%d", dir, i);
		put_size(w, name, size);
	}
}

static void compact_all(struct world *w)
{
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
}

/* --- what is charged --- */

/* For each file size, about 2 MiB of files are put, in transactions that fit into a log entry. The
 * sizes lie around those at which LMDB or the store changes its layout. */
static void live_bytes_approximate_the_space_used_in_lmdb(void **state)
{
	static const size_t sizes[] = {100, 1300, 2100, 4096, 4097, 40000};
	struct world *w = *state;
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct writer pairs = {0};
		char name[16];
		uint64_t used = used_bytes(w), live = stats_of(w).live_bytes;
		size_t count = 2 * MIB / (sizes[i] + 100);
		for (size_t k = 0; k < count; k++) {
			snprintf(name, sizeof(name), "%zu/%zu", i, k);
			writer_string(&pairs, name);
			writer_bytes(&pairs, zeros, sizes[i]);
			if (pairs.size < 192 * KIB && k + 1 < count)
				continue;
			assert_int_equal(put_pairs(w, &pairs), 0);
			writer_clear(&pairs);
		}
		writer_free(&pairs);
		live = stats_of(w).live_bytes - live;
		assert_in_range(used_bytes(w) - used, live * 8 / 10, live * 11 / 10);
	}
}

/* Each of the ten names takes a page of 4 KiB. The xattr adds 60 KiB, not 600. */
static void owner_is_charged_per_hard_link_but_once_for_large_xattrs(void **state)
{
	struct world *w = *state;
	w->uid = USER;
	put_size(w, "f", /*size=*/3000);
	add_links(w, "f", /*count=*/9);
	assert_in_range(mvcc_owned_bytes(w->m, USER), 40 * KIB, 41 * KIB);
	set_attribute(w, "f", "user.a", bytes_of(60000));
	uint64_t owned = mvcc_owned_bytes(w->m, USER);
	assert_in_range(owned, 100 * KIB, 101 * KIB);
	restart_store(w);
	assert_int_equal(mvcc_owned_bytes(w->m, USER), owned);
}

/* --- budgets --- */

static void create_sample_tree(struct world *w)
{
	put_size(w, "small", /*size=*/10);
	put_size(w, "large", /*size=*/100000);
	put_size(w, "linked", /*size=*/10);
	add_links(w, "linked", /*count=*/20);
	fill_directory(w, "d", /*count=*/20, /*size=*/1800);
	fill_directory(w, "e", /*count=*/1, /*size=*/10);
	set_attribute(w, "d/0", "user.a", bytes_of(20000));
}

/* Runs the command without limits on `twin`. On `w`, a budget of one byte less than it used must
 * refuse the command. */
static void assert_exact_budget(struct world *w, struct world *twin, struct command c)
{
	uint64_t revision = mvcc_revision(w->m), live = stats_of(w).live_bytes;
	assert_int_equal(apply_without_truncate(twin, c), 0);
	const struct command_budget took = {.live_max = stats_of(twin).live_bytes,
					    .written_max = apply_written(twin->a)};
	assert_true(took.live_max > live);
	assert_true(took.written_max - apply_written(w->a) >= took.live_max - live);
	c.checks.budget = (struct command_budget){.live_max = took.live_max - 1};
	assert_int_equal(apply_without_truncate(w, c), -ENOSPC);
	c.checks.budget = (struct command_budget){.written_max = took.written_max - 1};
	assert_int_equal(apply_without_truncate(w, c), -ENOSPC);
	assert_int_equal(mvcc_revision(w->m), revision);
	c.checks.budget = took;
	assert_int_equal(apply_without_truncate(w, c), 0);
}

#define ASSERT_EXACT_BUDGET(...) assert_exact_budget(w, &twin, (struct command){__VA_ARGS__})

static void command_one_byte_over_its_budget_is_refused(void **state)
{
	struct world *w = *state, twin;
	char name[251] = "", target[3001] = "";
	memset(name, 'n', sizeof(name) - 1);
	memset(target, 't', sizeof(target) - 1);
	world_make(&twin);
	create_sample_tree(w);
	create_sample_tree(&twin);
	ASSERT_EXACT_BUDGET(.type = COMMAND_PUT, .key = text("new/dirs/file"),
			    .value = bytes_of(50000));
	ASSERT_EXACT_BUDGET(.type = COMMAND_PUT, .key = text("linked.3"), .value = bytes_of(4000));
	ASSERT_EXACT_BUDGET(.type = COMMAND_SETXATTR, .key = text("linked"), .key2 = text("user.a"),
			    .value = bytes_of(9000));
	ASSERT_EXACT_BUDGET(.type = COMMAND_SETXATTR, .key = text("e"), .key2 = text("user.a"),
			    .value = bytes_of(400));
	ASSERT_EXACT_BUDGET(.type = COMMAND_LINK, .key = text("link"),
			    .ino = record_of(w, "large").ino);
	ASSERT_EXACT_BUDGET(.type = COMMAND_SYMLINK, .key = text("symlink"), .key2 = text(target));
	ASSERT_EXACT_BUDGET(.type = COMMAND_MKDIR, .key = text("e/dir"), .mode = 0755);
	ASSERT_EXACT_BUDGET(.type = COMMAND_RENAME, .key = text("d"), .key2 = text(name));
	world_end(&twin);
}

/* Commands that were issued together carry the same limit. It has space for two of these puts, and
 * a restart must not reset the total. */
static void commands_in_flight_share_one_budget(void **state)
{
	struct world *w = *state;
	const struct command_budget same = {.written_max = 250000};
	assert_int_equal(put_within(w, "a", /*size=*/100000, same), 0);
	assert_int_equal(put_within(w, "a", /*size=*/100000, same), 0);
	restart_store(w);
	assert_int_equal(put_within(w, "a", /*size=*/100000, same), -ENOSPC);
}

/* One user may take half of the shared space. */
static void xattrs_count_against_a_users_share(void **state)
{
	struct world *w = *state;
	struct command c = {.type = COMMAND_SETXATTR, .key = text("f"), .key2 = text("user.a")};
	c.checks.budget.shared = 100000;
	w->uid = USER;
	put_size(w, "f", /*size=*/1);
	c.value = bytes_of(60000);
	assert_int_equal(apply_without_truncate(w, c), -ENOSPC);
	c.value = bytes_of(40000);
	assert_int_equal(apply_without_truncate(w, c), 0);
}

/* Each command rewrites 100 records of a little more than 4 KiB. */
static void command_larger_than_revision_max_is_refused(void **state)
{
	struct world *w = *state;
	struct command rename = {.type = COMMAND_RENAME, .key = text("d"), .key2 = text("e")};
	struct command chmod = {.type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_MODE};
	fill_directory(w, "d", /*count=*/100, /*size=*/3000);
	put_size(w, "f", /*size=*/3000);
	add_links(w, "f", /*count=*/99);
	rename.checks.budget.revision_max = chmod.checks.budget.revision_max = 400 * KIB;
	assert_int_equal(apply_without_truncate(w, rename), -ENOSPC);
	assert_int_equal(apply_without_truncate(w, chmod), -ENOSPC);
	assert_true(key_exists(w, "d/99"));
	rename.checks.budget.revision_max = chmod.checks.budget.revision_max = 450 * KIB;
	assert_int_equal(apply_without_truncate(w, rename), 0);
	assert_int_equal(apply_without_truncate(w, chmod), 0);
}

/* `none` has limits of one byte. The unlink of "linked.0" must store the new link count in the 20
 * other records of that file. */
static void delete_needs_no_budget_unless_it_rewrites_many_hard_links(void **state)
{
	struct world *w = *state;
	const struct command_budget none = {1, 1, 0, 1, 1, 0};
	create_sample_tree(w);
	put_size(w, "linked", /*size=*/4000);
	assert_int_equal(
		APPLY(w, .type = COMMAND_UNLINK, .key = text("small"), .checks.budget = none), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("large"),
			       .set.mask = SET_SIZE, .checks.budget = none),
			 0);
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("d"),
			       .delete.recursive = true, .checks.budget = none),
			 0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_UNLINK, .key = text("linked.0"), .checks.budget = none),
		-ENOSPC);
}

/* --- history --- */

/* Returns how many versions of 100,000 bytes the user could write, up to 50. */
static int count_allowed_saves(struct world *w, uint32_t uid, const char *key,
			       uint64_t written_free)
{
	const struct command_budget b = {.capacity = 2 * MIB, .written_free = written_free};
	int count = 0, err = 0;
	w->uid = uid;
	while (count < 50 && (err = put_within(w, key, /*size=*/100000, b)) == 0)
		count++;
	assert_int_equal(err, count < 50 ? -ENOSPC : 0);
	return count;
}

/* Gives root an old version, which other users' history could push out. */
static void root_makes_history(struct world *w)
{
	w->uid = 0;
	put_size(w, "app", /*size=*/1);
	put_size(w, "app", /*size=*/2);
}

/* The history has space for 20 versions. The first user gets half of that, also across a restart,
 * and the next user half of the rest. */
static void user_can_fill_only_half_of_the_free_history_space(void **state)
{
	struct world *w = *state;
	root_makes_history(w);
	assert_int_equal(count_allowed_saves(w, USER, "a", /*written_free=*/0), 10);
	restart_store(w);
	assert_int_equal(count_allowed_saves(w, USER, "a", /*written_free=*/0), 0);
	assert_int_equal(count_allowed_saves(w, USER + 1, "b", /*written_free=*/0), 5);
}

/* The command carries the user only for the check of the user's right to set the time. */
static void write_by_root_is_not_charged_to_the_user_who_set_its_mtime(void **state)
{
	struct world *w = *state;
	struct command touch = {.type = COMMAND_WRITE, .key = text("a"), .set.mask = SET_MTIME};
	root_makes_history(w);
	count_allowed_saves(w, USER, "a", /*written_free=*/0);
	touch.ino = record_of(w, "a").ino;
	touch.checks.rights.caller.uid = USER;
	touch.checks.budget.capacity = MIB;
	assert_int_equal(apply_without_truncate(w, touch), -ENOSPC);
	w->uid = 0;
	assert_int_equal(apply_without_truncate(w, touch), 0);
}

/* The user first uses up a share of 10 versions. Half a period gives back about half of it, and a
 * compaction nearly all. */
static void history_share_recovers_with_time_and_after_compaction(void **state)
{
	struct world *w = *state;
	root_makes_history(w);
	count_allowed_saves(w, USER, "a", /*written_free=*/0);
	/* In these tests, the log index is the clock. So each empty entry takes a second. */
	for (unsigned i = 0; i < LEDGER_PERIOD_S / 2; i++)
		apply_bytes(w, (struct span){NULL, 0});
	assert_in_range(count_allowed_saves(w, USER, "a", /*written_free=*/0), 4, 5);
	compact_all(w);
	root_makes_history(w);
	assert_int_equal(count_allowed_saves(w, USER, "a", /*written_free=*/0), 9);
}

/* At first nobody else has an old version. Later the limit is off while written_free is not
 * reached. */
static void history_share_applies_only_if_others_could_lose_history(void **state)
{
	struct world *w = *state;
	put_size(w, "app", /*size=*/1);
	assert_int_equal(count_allowed_saves(w, USER, "a", /*written_free=*/0), 50);
	root_makes_history(w);
	assert_int_equal(count_allowed_saves(w, USER, "a", /*written_free=*/UINT64_MAX), 50);
	assert_int_equal(count_allowed_saves(w, USER, "a", /*written_free=*/0), 0);
	assert_true(count_allowed_saves(w, USER + 1, "b", /*written_free=*/0) > 0);
}

/* --- large attributes --- */

static void assert_attribute(struct world *w, const char *key, uint64_t revision,
			     struct span wanted)
{
	struct record r = {0};
	struct span value = {0};
	assert_int_equal(mvcc_get(w->m, text(key), revision, &r), 0);
	assert_int_equal(xattrs_find(r.xattrs, text("user.a"), &value), 0);
	assert_true(span_equal(value, wanted));
	record_done(&r);
}

/* Changes of the directory, a chmod and a rename rewrite many records, but must not copy the 65 KB
 * xattrs. Each xattr stays readable in its own revision, and after a compaction. */
static void large_attributes_are_stored_once_and_have_their_history(void **state)
{
	struct world *w = *state;
	static char first[65000], second[65000];
	memset(first, 1, sizeof(first));
	memset(second, 2, sizeof(second));
	put_size(w, "d/f", /*size=*/1);
	add_links(w, "d/f", /*count=*/20);
	set_attribute(w, "d", "user.a", (struct span){first, sizeof(first)});
	set_attribute(w, "d/f", "user.a", (struct span){first, sizeof(first)});
	uint64_t before = mvcc_revision(w->m), used = used_bytes(w);
	fill_directory(w, "d", /*count=*/20, /*size=*/1);
	assert_int_equal(
		APPLY(w, .type = COMMAND_SETATTR, .key = text("d/f"), .set.mask = SET_MODE), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_RENAME, .key = text("d"), .key2 = text("e")), 0);
	assert_in_range(used_bytes(w), used, used + 60 * KIB);
	set_attribute(w, "e/f.3", "user.a", (struct span){second, sizeof(second)});
	assert_attribute(w, "e/f.7", LATEST_REVISION, (struct span){second, sizeof(second)});
	assert_attribute(w, "d/f.7", before, (struct span){first, sizeof(first)});
	compact_all(w);
	/* This call only waits for the compaction. */
	used_bytes(w);
	assert_attribute(w, "e", LATEST_REVISION, (struct span){first, sizeof(first)});
	assert_attribute(w, "e/f", LATEST_REVISION, (struct span){second, sizeof(second)});
}

/* Each file gets a large xattr, which is then replaced or deleted with the file. */
static void compaction_frees_the_blocks_of_unused_xattrs(void **state)
{
	struct world *w = *state;
	char name[16];
	fill_directory(w, "d", /*count=*/40, /*size=*/1);
	uint64_t used = used_bytes(w);
	for (int i = 0; i < 40; i++) {
		snprintf(name, sizeof(name), "d/%d", i);
		set_attribute(w, name, "user.a", bytes_of(60000));
		if (i % 2 == 0)
			set_attribute(w, name, "user.a", bytes_of(1));
		else
			assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text(name)), 0);
	}
	assert_true(used_bytes(w) > used + 2 * MIB);
	compact_all(w);
	assert_in_range(used_bytes(w), 1, used + 100 * KIB);
}

/* --- open files --- */

/* Returns the record of a file as if `uid` had opened it. That pins its blocks until
 * record_done. */
static struct record open_as(struct world *w, const char *key, uint64_t revision, uint32_t uid)
{
	struct record r = {0};
	assert_int_equal(mvcc_get(w->m, text(key), revision, &r), 0);
	record_pin_for(&r, uid);
	return r;
}

/* A rename supersedes nothing, an append only the last block (32 KiB), and an unlink or a rewrite
 * the whole file. A version that is opened in the past is charged immediately. */
static void open_version_is_charged_to_its_reader_once_superseded(void **state)
{
	struct world *w = *state;
	put_size(w, "a", MIB);
	put_size(w, "b", MIB);
	uint64_t revision = mvcc_revision(w->m);
	struct record a = open_as(w, "a", LATEST_REVISION, USER),
		      b = open_as(w, "b", LATEST_REVISION, USER);
	assert_int_equal(rename_with_flags(w, "a", "c", NO_FLAGS), 0);
	assert_int_equal(stats_of(w).pinned_bytes, 0);
	assert_int_equal(write_at(w, "c", WRITE_APPEND, /*offset=*/0, "more"), 0);
	assert_in_range(mvcc_pinned_bytes(w->m, USER), 1, 33 * KIB);
	assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text("c")), 0);
	put_size(w, "b", MIB);
	assert_in_range(mvcc_pinned_bytes(w->m, USER), 2 * MIB, 2 * MIB + 16 * KIB);
	record_done(&a);
	record_done(&b);
	assert_int_equal(stats_of(w).pinned_bytes, 0);
	b = open_as(w, "b", revision, USER);
	assert_in_range(mvcc_pinned_bytes(w->m, USER), MIB, MIB + 8 * KIB);
	record_done(&b);
}

/* The 16 xattrs would take 960 KB, far more than the limit here. The content is just large enough
 * to be stored in a block, so that there is something to pin. */
static void open_deleted_file_does_not_pin_its_xattrs(void **state)
{
	struct world *w = *state;
	struct record held[16];
	for (size_t i = 0; i < 16; i++) {
		put_size(w, "f", MVCC_INLINE_MAX + 1);
		set_attribute(w, "f", "user.a", bytes_of(60000));
		held[i] = open_as(w, "f", LATEST_REVISION, USER);
		assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text("f")), 0);
	}
	put_size(w, "last", /*size=*/1);
	compact_all(w);
	for (int i = 0; i < 10000 && (stats_of(w).compacted < mvcc_compact_revision(w->m) ||
				      stats_of(w).used_bytes > 400 * KIB);
	     i++) {
		assert_int_equal(mvcc_flush(w->m), 0);
		nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
	}
	uint64_t used = stats_of(w).used_bytes;
	for (size_t i = 0; i < 16; i++)
		record_done(&held[i]);
	assert_in_range(used, 1, 400 * KIB);
}

/* A truncation to any other size has to store something. */
static void without_budget_only_truncation_to_zero_succeeds(void **state)
{
	struct world *w = *state;
	const struct command_budget none = {.written_max = 1};
	put_size(w, "f", /*size=*/4 * MVCC_BLOCK_BYTES);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_SIZE,
			       .set.size = 3 * MVCC_BLOCK_BYTES, .checks.budget = none),
			 -ENOSPC);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_SIZE,
			       .set.size = 0, .checks.budget = none),
			 0);
}

/* A user gets 2048 slots, and a key of 4000 bytes takes about 16. */
static void long_reserved_name_takes_several_slots(void **state)
{
	struct world *w = *state;
	char key[MVCC_KEY_MAX + 1];
	int count = 0;
	for (size_t i = 0; i < 4000; i++)
		key[i] = i % 200 == 199 ? '/' : 'x';
	snprintf(key + 4000, 16, "first");
	put_size(w, key, /*size=*/1);
	w->uid = USER;
	do
		snprintf(key + 4000, 16, "%d", count++);
	while (APPLY(w, .type = COMMAND_RESERVE, .key = text(key), .time_ns = SECOND) == 0);
	assert_int_equal(w->last_outcome.result.error, -EBUSY);
	assert_in_range(count, 120, 130);
}

/* Root, USER and a third user keep deleted files open. Only USER's deleted file becomes unreadable.
 * The current file that USER has open does not. */
static void revoke_pins_picks_the_non_root_user_who_pins_the_most(void **state)
{
	static const char *const names[] = {"d/root", "d/most", "d/less"};
	static const size_t sizes[] = {2 * MIB, MIB, MIB / 2};
	struct world *w = *state;
	struct record open[3];
	char byte;
	for (uint32_t i = 0; i < 3; i++) {
		put_size(w, names[i], sizes[i]);
		open[i] = open_as(w, names[i], LATEST_REVISION, i * USER);
	}
	put_size(w, "live", MIB);
	struct record live = open_as(w, "live", LATEST_REVISION, USER);
	assert_int_equal(
		APPLY(w, .type = COMMAND_DELETE, .key = text("d"), .delete.recursive = true), 0);
	assert_int_equal(mvcc_revoke_pins(w->m), USER);
	assert_int_equal(mvcc_pinned_bytes(w->m, USER), 0);
	assert_int_equal(mvcc_read(w->m, &live, /*offset=*/0, &byte, 1), 1);
	record_done(&live);
	for (uint32_t i = 0; i < 3; i++) {
		assert_int_equal(mvcc_read(w->m, &open[i], /*offset=*/0, &byte, 1),
				 i == 1 ? -ESTALE : 1);
		record_done(&open[i]);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(live_bytes_approximate_the_space_used_in_lmdb),
		STORY(owner_is_charged_per_hard_link_but_once_for_large_xattrs),
		STORY(command_one_byte_over_its_budget_is_refused),
		STORY(commands_in_flight_share_one_budget),
		STORY(xattrs_count_against_a_users_share),
		STORY(command_larger_than_revision_max_is_refused),
		STORY(delete_needs_no_budget_unless_it_rewrites_many_hard_links),
		STORY(user_can_fill_only_half_of_the_free_history_space),
		STORY(write_by_root_is_not_charged_to_the_user_who_set_its_mtime),
		STORY(history_share_recovers_with_time_and_after_compaction),
		STORY(history_share_applies_only_if_others_could_lose_history),
		STORY(large_attributes_are_stored_once_and_have_their_history),
		STORY(compaction_frees_the_blocks_of_unused_xattrs),
		STORY(open_version_is_charged_to_its_reader_once_superseded),
		STORY(open_deleted_file_does_not_pin_its_xattrs),
		STORY(without_budget_only_truncation_to_zero_succeeds),
		STORY(long_reserved_name_takes_several_slots),
		STORY(revoke_pins_picks_the_non_root_user_who_pins_the_most),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
