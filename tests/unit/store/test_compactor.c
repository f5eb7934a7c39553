/* Tests which history the leader deletes, on a real store with a simulated clock.
 *
 * History that is older than a week has a budget of a sixteenth of the quota. Beyond that, or when
 * the store is nearly full, the leader cuts the history of the names that cost most. Only as a last
 * resort does it compact all paths. Many tests check that a small edit of "conf" survives.
 *
 * The fixture `l` is a leader with its own store, l->world.m, and a simulated clock. LEADER_APPLY
 * applies a command that must succeed. It returns the store's revision, as do save_text and
 * save_noise, which saves bytes that do not compress. leader_settle runs the compactor until it has
 * nothing more to do. l->cuts and l->compactions count its commands. error_of_get and has_content
 * read a key at a revision. */
#include "tests/unit/fixtures/history.h"

#include "base/clock.h"
#include "store/tables/draft.h"
#include "tests/lib/features.h"
#include "tests/lib/shorthand.h"

#include <malloc.h>
#include <sys/param.h>

#define USER 1000
#define LONG_NAME_BYTES 100 /* The bounds of a cut are not yet shortened at this length. */

/* Saves "conf" twice, and returns the revision of the version "spring". */
static uint64_t edit_conf(struct leader *l)
{
	const uint64_t spring = save_text(l, "conf", "spring");
	leader_advance_clock(l, DAY);
	save_text(l, "conf", "summer");
	return spring;
}

/* Saves a file once a day, and returns the first revision. */
static uint64_t save_daily(struct leader *l, const char *key, int days, size_t bytes)
{
	const uint64_t first = mvcc_revision(l->world.m) + 1;
	for (int i = 0; i < days; i++) {
		save_noise(l, key, bytes, first + (uint64_t)i);
		leader_advance_clock(l, DAY);
	}
	return first;
}

static void nothing_is_deleted_for_its_age(void **state)
{
	struct leader *l = *state;
	const uint64_t spring = edit_conf(l);
	leader_advance_clock(l, 9000 * DAY);
	leader_settle(l);
	assert_true(has_content(l, "conf", spring, text("spring")));
}

/* With retain_extra off, the fixture's retention of 7 days applies to all paths. */
static void explicit_retain_deletes_for_age(void **state)
{
	struct leader *l = *state;
	l->config.retain_extra = false;
	const uint64_t first = save_daily(l, "f", /*days=*/20, /*bytes=*/8);
	leader_settle(l);
	assert_int_equal(mvcc_compact_revision(l->world.m), first + 13);
}

/* The budget is 1 MiB. mvcc_key_floor is the revision at which the history of a key begins. */
static void a_large_file_pays_for_itself_but_keeps_its_week(void **state)
{
	struct leader *l = *state;
	leader_set_quota(l, 16 * MIB);
	const uint64_t spring = edit_conf(l),
		       first = save_daily(l, "conf.gz", /*days=*/30, /*bytes=*/256 * KIB);
	leader_settle(l);
	assert_true(has_content(l, "conf", spring, text("spring")));
	/* 7/8 of the budget has room for three versions. The week has seven more. */
	assert_int_equal(mvcc_key_floor(l->world.m, text("conf.gz")), first + 20);
	assert_in_range(l->in.stats.used_bytes, 10 * 256 * KIB, 11 * 256 * KIB);
	assert_int_equal(l->cuts, 1);
}

/* Each version has another temporary name, as with `sed -i`. */
static void a_file_that_is_renamed_into_place_needs_one_cut(void **state)
{
	struct leader *l = *state;
	char name[32];
	leader_set_quota(l, 16 * MIB);
	for (uint64_t i = 0; i < 30; i++) {
		snprintf(name, sizeof(name), "sed%u", (unsigned)(i * 7 % 30));
		save_noise(l, name, /*bytes=*/256 * KIB, i);
		LEADER_APPLY(l, .type = COMMAND_RENAME, .key = text(name), .key2 = text("list"));
		leader_advance_clock(l, DAY);
	}
	leader_settle(l);
	assert_in_range(l->in.stats.used_bytes, 10 * 256 * KIB, 11 * 256 * KIB);
	assert_int_equal(l->cuts, 1);
}

/* The 52 costly files sort on both sides of "conf". */
static void cheap_names_among_costly_ones_are_spared(void **state)
{
	struct leader *l = *state;
	char name[32];
	leader_set_quota(l, 16 * MIB);
	const uint64_t spring = edit_conf(l);
	for (int i = 0; i < 52; i++) { /* No prefix takes a sixteenth of the budget. */
		snprintf(name, sizeof(name), "%c.gz", (i < 26 ? 'A' : 'a') + i % 26);
		save_daily(l, name, /*days=*/2, /*bytes=*/40 * KIB);
	}
	leader_settle(l);
	assert_int_equal(error_of_get(l, "A.gz", spring + 2), -ENODATA);
	assert_true(has_content(l, "conf", spring, text("spring")));
}

/* The old versions of conf0 to conf9 take 300 KiB together, and those of each log only 160 KiB. */
static void costly_files_go_before_a_costlier_group_of_cheap_ones(void **state)
{
	struct leader *l = *state;
	char name[32];
	leader_set_quota(l, 16 * MIB);
	const uint64_t first = mvcc_revision(l->world.m) + 1;
	for (int i = 0; i < 10; i++) {
		snprintf(name, sizeof(name), "conf%d", i);
		save_daily(l, name, /*days=*/3, /*bytes=*/15 * KIB);
	}
	for (int i = 0; i < 5; i++) {
		snprintf(name, sizeof(name), "log%d", i);
		save_daily(l, name, /*days=*/3, /*bytes=*/80 * KIB);
	}
	leader_advance_clock(l, 7 * DAY);
	leader_settle(l);
	assert_int_equal(l->cuts, 1);
	assert_int_equal(error_of_get(l, "conf0", first), 0);
}

/* Each dump is deleted after three days, so most of these cheap names are gone. They count as the
 * versions of the few that exist, and so go before "zone", which costs more than any of them. */
static void rotated_files_go_before_a_large_file_that_costs_less(void **state)
{
	struct leader *l = *state;
	char name[32];
	leader_set_quota(l, 16 * MIB);
	const uint64_t first = save_daily(l, "zone", /*days=*/2, /*bytes=*/80 * KIB);
	for (int day = 0; day < 80; day++) {
		snprintf(name, sizeof(name), "dump%02d", day);
		save_daily(l, name, /*days=*/1, /*bytes=*/15 * KIB);
		snprintf(name, sizeof(name), "dump%02d", day - 3);
		if (day >= 3)
			LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(name));
	}
	leader_settle(l);
	assert_int_equal(l->cuts, 1);
	assert_int_equal(error_of_get(l, "zone", first), 0);
}

static void open_root_to_users(struct leader *l)
{
	LEADER_APPLY(l, .type = COMMAND_SETATTR, .key = text(""), .set.mask = SET_MODE,
		     .mode = 01777);
}

/* The user's large files have names on both sides of root's "note50", so one wide cut would cover
 * it. */
static void a_user_cannot_steer_a_cut_onto_a_short_lived_file_of_root(void **state)
{
	struct leader *l = *state;
	char name[32];
	leader_set_quota(l, 16 * MIB);
	open_root_to_users(l);
	const uint64_t note = save_text(l, "note50", "root's");
	LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text("note50"));
	l->world.uid = USER;
	for (uint64_t i = 0; i < 10; i++) {
		snprintf(name, sizeof(name), "note%c1", (char)('0' + i));
		save_noise(l, name, /*bytes=*/256 * KIB, i);
		LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(name));
	}
	l->world.uid = ROOT_UID;
	leader_advance_clock(l, 8 * DAY);
	leader_settle(l);
	assert_int_equal(error_of_get(l, "note01", note + 2), -ENODATA);
	assert_true(has_content(l, "note50", note, text("root's")));
}

/* Each rename stores the file again. That history must count as the user's, or root's "zone" would
 * be cut for it. */
static void a_user_who_renames_a_file_of_root_pays_for_that(void **state)
{
	struct leader *l = *state;
	char from[32] = "home/a", to[32];
	leader_set_quota(l, 16 * MIB);
	const uint64_t zone = save_daily(l, "zone", /*days=*/3, /*bytes=*/100 * KIB);
	LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("home"), .mode = 0777);
	save_noise(l, from, /*bytes=*/1500, /*seed=*/1);
	l->world.uid = USER;
	for (int i = 0; i < 600; i++) { /* Each prefix costs less than the zone. */
		snprintf(to, sizeof(to), "home/%c%d", 'a' + i % 12, i);
		LEADER_APPLY(l, .type = COMMAND_RENAME, .key = text(from), .key2 = text(to));
		memcpy(from, to, sizeof(from));
	}
	l->world.uid = ROOT_UID;
	leader_advance_clock(l, 8 * DAY);
	leader_settle(l);
	assert_int_not_equal(l->cuts, 0);
	assert_int_equal(error_of_get(l, "zone", zone), 0);
}

/* The user puts a cheap name between each two costly ones, all with a long common prefix. The table
 * of cuts is limited to CUTS_BYTES_MAX, and must not get an entry for each name. */
static void a_user_cannot_fill_the_table_with_long_names(void **state)
{
	struct leader *l = *state;
	struct writer table = {0};
	char name[256];
	leader_set_quota(l, 64 * MIB);
	l->config.quota = 64 * KIB; /* This makes the budget small. */
	open_root_to_users(l);
	const uint64_t spring = edit_conf(l);
	for (int round = 0; round < 16; round++) {
		l->world.uid = USER;
		for (int i = 0; i < 120; i++) {
			snprintf(name, sizeof(name), "u%0250d", round * 1000 + i);
			save_text(l, name, "x");
			if (i % 2)
				LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(name));
		}
		l->world.uid = ROOT_UID;
		leader_advance_clock(l, 8 * DAY);
		save_text(l, "tick", "");
		leader_settle(l);
		assert_int_equal(l->compactor.search.error, 0);
	}
	mvcc_cuts_below(l->world.m, (struct span){0}, &table);
	assert_in_range(table.size, 1, CUTS_BYTES_MAX / 2);
	assert_true(has_content(l, "conf", spring, text("spring")));
	writer_free(&table);
}

/* The user moves a deep tree from one new directory to the next. */
static void a_user_cannot_fill_the_table_by_moving_a_tree(void **state)
{
	struct leader *l = *state;
	char key[MVCC_KEY_MAX] = "p0", from[16], to[16];
	leader_set_quota(l, 8 * MIB);
	open_root_to_users(l);
	const uint64_t spring = edit_conf(l);
	l->world.uid = USER;
	for (int depth = 0; depth < 14; depth++) {
		LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text(key), .mode = 0755);
		snprintf(strchr(key, '\0'), 256, depth ? "/%0250d" : "/%d", 0);
	}
	for (int i = 1; i <= 400; i++) {
		l->world.uid = USER;
		snprintf(to, sizeof(to), "p%d", i);
		LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text(to), .mode = 0755);
		snprintf(from, sizeof(from), "p%d/0", i - 1);
		snprintf(to, sizeof(to), "p%d/0", i);
		LEADER_APPLY(l, .type = COMMAND_RENAME, .key = text(from), .key2 = text(to));
		l->world.uid = ROOT_UID;
		if (i % 10 == 0)
			leader_settle(l);
	}
	assert_int_not_equal(l->cuts, 0);
	assert_true(has_content(l, "conf", spring, text("spring")));
}

/* Cuts as many of the names "u00...01", "u00...02", ... as automatic cuts have room for. */
static void fill_table_of_cuts(struct leader *l)
{
	struct mvcc *m = l->world.m;
	struct writer list = {0};
	char name[LONG_NAME_BYTES + 1];
	size_t count = 0;
	while (list.size < CUTS_BYTES_MAX / 4 * 3) {
		snprintf(name, sizeof(name), "u%0*zu", LONG_NAME_BYTES - 1, ++count);
		cut_encode(&list, &(struct cut){.start = {name, LONG_NAME_BYTES},
						.end = {name, LONG_NAME_BYTES + 1},
						.from = 1,
						.until = mvcc_revision(m),
						.reason = CUT_BUDGET});
	}
	struct span cuts = span_of_writer(&list);
	assert_int_equal(mvcc_cut_check(m, cuts), -E2BIG);
	while (mvcc_cut_check(m, cuts) == -E2BIG)
		cuts.size -= list.size / count;
	LEADER_APPLY(l, .type = COMMAND_CUT, .value = cuts);
	writer_free(&list);
}

/* The user's file fills the quota, and the table has no room for a cut of that name alone. A wide
 * cut replaces the earlier ones. Without it, the leader would have to compact all paths. */
static void a_full_table_of_cuts_is_absorbed_by_a_wide_cut(void **state)
{
	struct leader *l = *state;
	struct writer table = {0};
	char name[LONG_NAME_BYTES + 1] = {0};
	memset(name, 'u', LONG_NAME_BYTES);
	leader_set_quota(l, 8 * MIB);
	open_root_to_users(l);
	const uint64_t spring = edit_conf(l);
	fill_table_of_cuts(l);
	l->world.uid = USER;
	for (uint64_t i = 0; i < 30; i++)
		save_noise(l, name, /*bytes=*/256 * KIB, i);
	l->world.uid = ROOT_UID;
	leader_settle(l);
	assert_int_equal(l->compactions, 0);
	assert_true(has_content(l, "conf", spring, text("spring")));
	mvcc_cuts_below(l->world.m, (struct span){0}, &table);
	assert_in_range(table.size, 1, KIB);
	writer_free(&table);
}

/* The 7.5 MiB of "dump" are less than a week old, but fill the quota. They are cut, without a
 * compaction. */
static void a_full_quota_takes_young_history_of_its_cause(void **state)
{
	struct leader *l = *state;
	leader_set_quota(l, 8 * MIB);
	const uint64_t spring = edit_conf(l);
	for (uint64_t i = 0; i < 30; i++)
		save_noise(l, "dump", /*bytes=*/256 * KIB, i);
	leader_settle(l);
	assert_in_range(l->in.stats.used_bytes, 5 * MIB, 6 * MIB);
	assert_true(has_content(l, "conf", spring, text("spring")));
	assert_int_equal(l->compactions, 0);
}

static void a_store_that_is_full_of_current_files_keeps_its_small_history(void **state)
{
	struct leader *l = *state;
	leader_set_quota(l, 4 * MIB);
	const uint64_t spring = edit_conf(l);
	save_noise(l, "large", 4 * MIB - 128 * KIB, /*seed=*/1);
	leader_settle(l);
	assert_true(has_content(l, "conf", spring, text("spring")));
	/* The searches so far have found nothing, but now there is something. */
	LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text("large"));
	leader_settle(l);
	assert_true(has_content(l, "conf", spring, text("spring")));
	assert_in_range(l->in.stats.used_bytes, 0, MIB);
}

static void run_draft_step(struct leader *l, struct draft_step step)
{
	struct writer value = {0};
	draft_step_encode(&value, &step);
	LEADER_APPLY(l, .type = COMMAND_DRAFT, .lease.id = 77, .value = span_of_writer(&value),
		     .space.room = UINT64_MAX);
	writer_free(&value);
}

/* A draft needs the history from its revision on, so nothing can be cut until its lease ends. */
static void history_that_a_draft_holds_does_not_cost_all_paths_theirs(void **state)
{
	struct leader *l = *state;
	leader_set_quota(l, 8 * MIB);
	const uint64_t spring = edit_conf(l), now = save_text(l, "other", "");
	run_draft_step(
		l, (struct draft_step){
			   .verb = DRAFT_PUBLISH, .path = text("t"), .revision = now, .count = 1});
	for (uint64_t i = 0; i < 30; i++)
		save_noise(l, "dump", /*bytes=*/256 * KIB, i);
	leader_settle(l);
	assert_int_equal(l->cuts, 0);
	LEADER_APPLY(l, .type = COMMAND_LEASE_REVOKE, .lease.id = 77);
	leader_settle(l);
	assert_int_equal(l->cuts, 1);
	assert_true(has_content(l, "conf", spring, text("spring")));
}

/* No cut frees the records that have updated a directory for files that still exist. The xattr
 * makes each of those records large. */
static void all_paths_lose_history_if_no_cut_helps(void **state)
{
	struct leader *l = *state;
	char name[32];
	leader_set_quota(l, 2 * MIB);
	LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("d"), .mode = 0755);
	LEADER_APPLY(l, .type = COMMAND_SETXATTR, .key = text("d"), .key2 = text("user.x"),
		     .value = {noise(400, /*seed=*/1), 400});
	for (int i = 0; i < 2900; i++) {
		snprintf(name, sizeof(name), "d/%d", i);
		save_text(l, name, "");
	}
	leader_settle(l);
	assert_int_equal(l->cuts, 0);
	assert_int_not_equal(l->compactions, 0);
	assert_in_range(l->in.stats.used_bytes, MIB, 2 * MIB / 8 * 7);
}

/* --- Three years --- */

#define YEARS 3
#define DAYS (YEARS * 365)
#define PERSONS_FILES 20u

struct years {
	struct leader *l;
	unsigned scale;
	uint64_t saved[DAYS];  /* The revision of the person's save on each day. */
	int64_t slowest_ns[2]; /* The slowest command, without and with a search or sweep. */
};

/* Applies a command, and records its duration if it is the slowest so far. */
static void timed(struct years *y, struct command c)
{
	struct leader *l = y->l;
	const bool cutting = l->compactor.search.running || mvcc_sweep_is_pending(l->world.m);
	const int64_t began_ns = clock_mono_ns();
	leader_apply(l, c);
	y->slowest_ns[cutting] = MAX(y->slowest_ns[cutting], clock_mono_ns() - began_ns);
}

#define TIMED(y, ...) timed((y), (struct command){__VA_ARGS__})

/* Saves as `sed -i` does. */
static void save_by_rename(struct years *y, const char *key, struct span content)
{
	char name[32];
	snprintf(name, sizeof(name), "etc/sed%06x",
		 (unsigned)(y->l->world.index * 40503 % 0xffffff));
	TIMED(y, .type = COMMAND_PUT, .key = text(name), .value = content);
	TIMED(y, .type = COMMAND_RENAME, .key = text(name), .key2 = text(key));
}

/* Returns what a person saves on this day, and writes the file's name to `key`. */
static struct span persons_version(unsigned day, char key[32])
{
	const size_t size = day % 4 == 0 ? 6000 : 150;
	uint8_t *bytes = noise(size, day % PERSONS_FILES);
	snprintf(key, 32, "etc/conf%u", day % PERSONS_FILES);
	memcpy(bytes, &day, sizeof(day));
	return (struct span){bytes, size};
}

static void put_as_etcd_client(struct years *y, unsigned number)
{
	struct writer pair = {0};
	char key[32];
	snprintf(key, sizeof(key), "service/member%u", number % 3);
	writer_string(&pair, key);
	writer_bytes(&pair, noise(200, number), 200);
	struct writer txn = txn_of_pairs(&pair);
	TIMED(y, .type = COMMAND_KV, .value = span_of_writer(&txn));
	writer_free(&txn);
	writer_free(&pair);
}

/* Simulates a day: one edit by a person, and many writes of a blocklist, a log and an etcd
 * client. */
static void pass_day(struct years *y, unsigned day)
{
	const size_t list_bytes = y->scale * 8 * KIB;
	char key[32];
	const struct span version = persons_version(day, key);
	save_by_rename(y, key, version);
	y->saved[day] = mvcc_revision(y->l->world.m);
	for (unsigned i = 0; i < y->scale * 4; i++) {
		const unsigned number = day * y->scale * 4 + i;
		if (i % 64 == 0)
			save_by_rename(y, "etc/blocklist",
				       (struct span){noise(list_bytes, number), list_bytes});
		TIMED(y, .type = COMMAND_PUT, .key = text("etc/cron.log"),
		      .value = {noise(number % 50 * 30, day), number % 50 * 30});
		put_as_etcd_client(y, number);
		leader_advance_clock(y->l, DAY / y->scale / 4);
		leader_step(y->l);
	}
}

/* Restarts the store, prints its figures, and returns the bytes that it uses. */
static uint64_t measure(struct years *y, unsigned day)
{
	struct leader *l = y->l;
	leader_settle(l);
	const uint64_t running_heap = mallinfo2().uordblks + mallinfo2().hblkhd;
	const int64_t began_ns = clock_mono_ns();
	leader_restart(l);
	print_message("day %4u: revision %7u, %3u cuts, file %6u KiB, used %6u KiB, heap %6u KiB, "
		      "restart %3u ms\n",
		      day, (unsigned)mvcc_revision(l->world.m), l->cuts,
		      (unsigned)(l->in.stats.db_bytes / KIB),
		      (unsigned)(l->in.stats.used_bytes / KIB), (unsigned)(running_heap / KIB),
		      (unsigned)((clock_mono_ns() - began_ns) / 1000000));
	return l->in.stats.used_bytes;
}

/* Every edit by the person must stay readable, while the machines' writes are cut. The store may
 * grow by only a third after the first year. With FULL_SCALE=1, the list has 2 MiB and changes 16
 * times a day, and the log and etcd's client write 1,024 times a day each. That takes minutes. */
static void three_years_keep_every_edit_and_level_off(void **state)
{
	struct years y = {.l = *state, .scale = getenv("FULL_SCALE") ? 256 : 1};
	uint64_t used[YEARS];
	char key[32];
	leader_set_quota(y.l, y.scale > 1 ? 512 * MIB : 32 * MIB);
	LEADER_APPLY(y.l, .type = COMMAND_MKDIR, .key = text("etc"), .mode = 0755);
	for (unsigned day = 0; day < DAYS; day++) {
		pass_day(&y, day);
		if (day % 365 == 364 || (y.scale > 1 && day % 73 == 72))
			used[day / 365] = measure(&y, day + 1);
		else if (day % 7 == 0) /* The simulated writers would outrun the sweep. */
			leader_settle(y.l);
	}
	print_message("slowest command: %u us, and %u us during a search or sweep\n",
		      (unsigned)(y.slowest_ns[0] / 1000), (unsigned)(y.slowest_ns[1] / 1000));
	for (unsigned day = 0; day < DAYS; day++) {
		const struct span version = persons_version(day, key);
		assert_true(has_content(y.l, key, y.saved[day], version));
	}
	assert_in_range(used[YEARS - 1], 0, used[0] + used[0] / 3);
	assert_int_equal(y.l->compactions, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, leader_setup, leader_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(nothing_is_deleted_for_its_age),
		TEST(explicit_retain_deletes_for_age),
		TEST(a_large_file_pays_for_itself_but_keeps_its_week),
		TEST(a_file_that_is_renamed_into_place_needs_one_cut),
		TEST(cheap_names_among_costly_ones_are_spared),
		TEST(costly_files_go_before_a_costlier_group_of_cheap_ones),
		TEST(rotated_files_go_before_a_large_file_that_costs_less),
		TEST(a_user_cannot_steer_a_cut_onto_a_short_lived_file_of_root),
		TEST(a_user_who_renames_a_file_of_root_pays_for_that),
		TEST(a_user_cannot_fill_the_table_with_long_names),
		TEST(a_user_cannot_fill_the_table_by_moving_a_tree),
		TEST(a_full_table_of_cuts_is_absorbed_by_a_wide_cut),
		TEST(a_full_quota_takes_young_history_of_its_cause),
		TEST(a_store_that_is_full_of_current_files_keeps_its_small_history),
		TEST(history_that_a_draft_holds_does_not_cost_all_paths_theirs),
		TEST(all_paths_lose_history_if_no_cut_helps),
		TEST(three_years_keep_every_edit_and_level_off),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
