/* Tests how much memory open directories, open files and inodes use, and how users are charged.
 *
 * Each test gets a new store, `struct world` (apply_store.h). put_file() and APPLY() apply commands
 * to it directly, as if another machine had sent them, and text() makes a span of a string. A
 * "budget" is a limit on memory, of which one user may take half of what the others leave. */
#include "tests/unit/fixtures/apply_store.h"

#include "fs/fuse/handle.h"
#include "fs/fuse/part.h"
#include "fs/ops/directory.h"

#include <fcntl.h>
#include <malloc.h>

#define ROOT 0u

#define USER 1000u
#define NAMES 300

/* Makes a mount's state on the store, with a budget of `open_bytes` for open files and
 * directories. */
static struct fs *fs_over(struct world *w, uint64_t open_bytes)
{
	struct fs *fs = calloc(1, sizeof(*fs));
	assert_non_null(fs);
	fs->mvcc = w->m;
	inodes_init(&fs->inodes, UINT64_MAX);
	fs_fuse_init(fs, open_bytes, NULL);
	directories_init(fs);
	return fs;
}

static void fs_end(struct fs *fs)
{
	handles_drop(fs);
	directories_free(fs);
	assert_int_equal(handles_budget(fs)->bytes, 0);
	fs_fuse_free(fs);
	inodes_done(&fs->inodes);
	free(fs);
}

static const char *name_of(int number)
{
	static char name[32];
	snprintf(name, sizeof(name), "d/%03d", number);
	return name;
}

/* Creates d/000 to d/299, and opens d. */
static struct directory *open_dir_of_300_files(struct world *w, struct fs *fs)
{
	for (int i = 0; i < NAMES; i++)
		assert_int_equal(put_file(w, name_of(i), ""), 0);
	struct inode *n = inode_dir(&fs->inodes, &fs->inodes.root, "d", record_of(w, "d").ino,
				    INODE_NO_THREAD);
	struct directory *d = directory_open(fs, n, USER, /*opener=*/0);
	assert_int_equal(directory_fill(fs, d), 0);
	return d;
}

struct taken {
	int room;
	char text[256];
};

static bool take(void *ctx, const char *name, const struct stat *st, off_t next)
{
	struct taken *t = ctx;
	size_t size = strlen(t->text);
	(void)st;
	if (t->room-- <= 0)
		return false;
	snprintf(t->text + size, sizeof(t->text) - size, "%s>%d ", name, (int)next);
	return true;
}

/* Reads up to three entries from the offset `index`. directory_fill() starts a listing, as a rewind
 * does. */
static void assert_entries_at(struct fs *fs, struct directory *d, size_t index,
			      const char *expected)
{
	struct taken t = {.room = 3};
	assert_int_equal(directory_read(fs, d, index, take, &t), 0);
	assert_string_equal(t.text, expected);
}

/* The first listing must keep showing the 200 files that are deleted after it began. Entries are
 * shown as NAME>NEXT_OFFSET. The offsets of a second listing begin at 2^24. */
static void a_listing_has_stable_offsets_without_storing_names(void **state)
{
	struct world *w = *state;
	struct fs *fs = fs_over(w, OPEN_BYTES_MAX);
	struct directory *d = open_dir_of_300_files(w, fs);
	assert_in_range(handles_budget(fs)->bytes, DIRECTORY_COST, 2 * DIRECTORY_COST);
	for (int i = 0; i < 200; i++)
		assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text(name_of(i))), 0);
	put_file(w, "d/0000", "");
	assert_entries_at(fs, d, /*index=*/0, ".>1 ..>2 000>3 ");
	assert_entries_at(fs, d, /*index=*/3, "001>4 002>5 003>6 ");
	assert_true(directory_is_near(d, /*offset=*/4) && directory_is_near(d, /*offset=*/6) &&
		    !directory_is_near(d, /*offset=*/65));
	assert_entries_at(fs, d, /*index=*/4, "002>5 003>6 004>7 ");
	assert_entries_at(fs, d, /*index=*/65, "063>66 064>67 065>68 ");
	assert_entries_at(fs, d, /*index=*/300, "298>301 299>302 ");
	assert_entries_at(fs, d, /*index=*/302, "");
	assert_entries_at(fs, d, /*index=*/10, "008>11 009>12 010>13 ");
	/* A new listing skips whole ranges that contain only deleted names. */
	assert_int_equal(directory_fill(fs, d), 0);
	assert_entries_at(fs, d, /*index=*/0, ".>16777217 ..>16777218 0000>16777219 ");
	assert_entries_at(fs, d, /*index=*/16777219, "200>16777220 201>16777221 202>16777222 ");
	/* The first listing's offsets stay valid. A rewind without changes keeps its offsets. */
	assert_int_equal(directory_fill(fs, d), 0);
	assert_entries_at(fs, d, /*index=*/10, "008>11 009>12 010>13 ");
	assert_entries_at(fs, d, /*index=*/0, ".>16777217 ..>16777218 0000>16777219 ");
	fs_end(fs);
}

/* d is renamed, and a new d gets the file "secret", which must never show. Entries are shown as
 * NAME>NEXT_OFFSET. The offsets of a second listing begin at 2^24. */
static void a_listing_survives_compaction_and_stays_with_its_directory(void **state)
{
	struct world *w = *state;
	struct fs *fs = fs_over(w, OPEN_BYTES_MAX);
	struct directory *d = open_dir_of_300_files(w, fs);
	assert_entries_at(fs, d, /*index=*/2, "000>3 001>4 002>5 ");
	assert_int_equal(APPLY(w, .type = COMMAND_UNLINK, .key = text(name_of(0))), 0);
	assert_int_equal(rename_with_flags(w, "d", "old", NO_FLAGS), 0);
	put_file(w, "d/secret", "");
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
	assert_entries_at(fs, d, /*index=*/5, "003>6 004>7 005>8 ");
	assert_int_equal(directory_fill(fs, d), 0);
	assert_entries_at(fs, d, /*index=*/0, ".>16777217 ..>16777218 001>16777219 ");
	fs_end(fs);
}

static struct inode *inode_of_key(struct world *w, struct fs *fs, const char *key)
{
	struct record r = record_of(w, key);
	return inode_file(&fs->inodes, &r, VERSION_EXACT);
}

/* Opens the inode, and charges the handle to the user. Returns 0 or -ENFILE. */
static int open_as(struct fs *fs, struct inode *n, uint32_t uid)
{
	struct handle *h;
	assert_int_equal(handle_open(fs, n, /*opener=*/0, O_RDONLY, &h), 0);
	return handle_charge(fs, h, uid);
}

/* The budget has space for eight handles, and one user may take half of it. */
static void open_files_are_limited_per_user_but_not_for_root(void **state)
{
	struct world *w = *state;
	struct fs *fs = fs_over(w, 8 * HANDLE_COST);
	put_file(w, "f", "1");
	struct inode *n = inode_of_key(w, fs, "f");
	for (int i = 0; i < 4; i++)
		assert_int_equal(open_as(fs, n, USER), 0);
	assert_int_equal(open_as(fs, n, USER), -ENFILE);
	assert_int_equal(n->open.handles, 4);
	assert_null(directory_open(fs, &fs->inodes.root, USER, /*opener=*/0));
	for (int i = 0; i < 20; i++)
		assert_int_equal(open_as(fs, n, ROOT), 0);
	assert_int_equal(open_as(fs, n, USER + 1), 0);
	fs_end(fs);
}

/* Twenty users each take all that they may, which leaves one byte. Root can always take an eighth
 * of the budget. */
static void users_cannot_exhaust_roots_reserve_of_a_budget(void **state)
{
	(void)state;
	struct budget b;
	struct budget_part parts[20] = {0};
	budget_init(&b, /*bytes_max=*/1024);
	for (uint32_t i = 0; i < 20; i++)
		while (budget_take(&b, &parts[i], USER + i, parts[i].bytes + 1))
			;
	assert_int_equal(b.bytes, 1023);
	assert_true(budget_allows(&b, ROOT, 128));
	assert_false(budget_allows(&b, ROOT, 129));
	budget_done(&b);
}

/* A user is charged HANDLE_COST for an open file, so its record in memory must not include an xattr
 * of 60 kB. */
static void an_open_file_keeps_no_large_attributes(void **state)
{
	static const char large[60000];
	struct world *w = *state;
	struct fs *fs = fs_over(w, OPEN_BYTES_MAX);
	char content[8];
	put_file(w, "f", "text");
	assert_int_equal(APPLY(w, .type = COMMAND_SETXATTR, .ino = record_of(w, "f").ino,
			       .key2 = text("user.a"), .value = {large, sizeof(large)}),
			 0);
	struct inode *n = inode_of_key(w, fs, "f");
	assert_int_equal(open_as(fs, n, USER), 0);
	assert_in_range(malloc_usable_size(n->file.record.memory), 1, HANDLE_COST);
	assert_int_equal(file_read_at(&n->file, w->m, /*offset=*/0, content, sizeof(content)), 4);
	assert_memory_equal(content, "text", 4);
	fs_end(fs);
}

/* USER makes inodes for ever new versions of one file, until the budget refuses. A sweep names only
 * that user's inodes, and forgetting them must free all memory. */
static void inodes_of_one_file_are_limited_per_user_and_can_be_swept(void **state)
{
	struct fs *fs = fs_over(*state, OPEN_BYTES_MAX);
	struct inodes *t = &fs->inodes;
	struct record r = {.ino = 7, .mode = S_IFREG | 0644};
	uint64_t ids[8];
	while (r.modified.main++ < 5000 && budget_allows(&t->budget, USER, 1))
		inode_charge(t, inode_file(t, &r, VERSION_EXACT), USER);
	assert_in_range(t->table.count, 1000, 1200);
	assert_true(budget_allows(&t->budget, USER + 1, 1));
	assert_int_equal(inodes_sweep(t, USER + 1, ids, 8), 0);
	for (size_t found; (found = inodes_sweep(t, USER, ids, 8)) > 0;)
		while (found > 0)
			inode_forget(t, inode_from_id(t, ids[--found]), /*lookups=*/1);
	assert_int_equal(t->bytes + t->budget.bytes, 0);
	fs_end(fs);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_listing_has_stable_offsets_without_storing_names),
		TEST(a_listing_survives_compaction_and_stays_with_its_directory),
		TEST(open_files_are_limited_per_user_but_not_for_root),
		TEST(users_cannot_exhaust_roots_reserve_of_a_budget),
		TEST(an_open_file_keeps_no_large_attributes),
		TEST(inodes_of_one_file_are_limited_per_user_and_can_be_swept),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
