/* Tests the inode table: what the kernel's node ids stand for, and how paths are built from
 * them.
 *
 * inode_file() and inode_dir() act as a LOOKUP: they find or create an inode, and count one lookup,
 * which inode_forget() takes back. inode_hold() and the functions that search take a reference,
 * which inode_put() releases. An inode is freed when it has neither. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/clock.h"
#include "fs/cache/part.h"
#include "fs/fuse/handle.h"
#include "fs/fuse/part.h"
#include "fs/inode/inode.h"
#include "fs/writeback/part.h"
#include "fs/writeback/writeback.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

enum { PLAIN_RENAME, EXCHANGE };
#define THREAD 100 /* The id of a calling thread. */

#define MANY 5000

static int setup(void **state)
{
	struct inodes *t = malloc(sizeof(*t));
	assert_non_null(t);
	inodes_init(t, /*dirty_max=*/UINT64_MAX);
	*state = t;
	return 0;
}

static int teardown(void **state)
{
	inodes_done(*state);
	free(*state);
	return 0;
}

static struct record version_of(uint64_t ino, uint64_t revision)
{
	return (struct record){
		.ino = ino, .mode = S_IFREG | 0644, .nlink = 1, .modified = {.main = revision}};
}

/* Makes the inode of a new file that is not in the store yet. */
static struct inode *create(struct inodes *t, struct inode *parent, const char *name, uint64_t ino)
{
	struct record r = version_of(ino, 0);
	struct inode *n = inode_create(t, parent, name, &r);
	inode_mark_changed(t, n);
	return n;
}

static struct inode *look_up_dir(struct inodes *t, struct inode *parent, const char *name,
				 uint64_t ino)
{
	return inode_dir(t, parent, name, ino, INODE_NO_THREAD);
}

/* `dir` is the inode number of the expected parent. */
static void assert_parent_and_name(struct inodes *t, struct inode *n, uint64_t dir,
				   const char *name)
{
	struct inode_place place;
	inode_place(t, n, &place);
	assert_int_equal(place.dir, dir);
	assert_string_equal(place.name, name);
}

static void assert_dir_of_ino(struct inodes *t, uint64_t ino, const struct inode *expected)
{
	struct inode *n = inode_find_dir(t, ino);
	assert_ptr_equal(n, expected);
	inode_put(t, n);
}

static size_t count_named(struct inodes *t, const char *name)
{
	struct inode **found;
	size_t count = inodes_named(t, inode_name_hash(&t->root, name), &found);

	for (size_t i = 0; i < count; i++)
		inode_put(t, found[i]);
	free(found);
	return count;
}

/* Lets a directory with a cached name leave it. Returns whether that name must expire. */
static bool leave_cached_name(struct inodes *t, struct inode *n)
{
	struct inode_place place;
	inode_place(t, n, &place);
	struct inode *parent = inode_note_moved_away(t, n, &place);
	inode_put(t, parent);
	return parent != NULL;
}

static void each_version_of_a_file_has_an_inode_of_its_own(void **state)
{
	struct inodes *t = *state;
	struct record one = version_of(/* ino */ 7, /* revision */ 100),
		      two = version_of(/* ino */ 7, /* revision */ 101);
	struct inode *a = inode_file(t, &one, VERSION_EXACT),
		     *b = inode_file(t, &two, VERSION_EXACT), **all;
	assert_ptr_not_equal(a, b);
	assert_ptr_equal(inode_file(t, &one, VERSION_EXACT), a);
	assert_ptr_equal(inode_from_id(t, inode_id(t, b)), b);
	assert_int_equal(inodes_of(t, /*ino=*/7, &all), 2);
	for (int i = 0; i < 2; i++)
		inode_put(t, all[i]);
	free(all);
	assert_int_equal(inodes_of(t, /*ino=*/8, &all), 0);
	/* `a` was looked up twice, and `b` once. */
	inode_forget(t, a, /*lookups=*/2);
	assert_int_equal(t->table.count, 1);
	inode_hold(t, b);
	inode_forget(t, b, /*lookups=*/1);
	assert_int_equal(t->table.count, 1);
	inode_put(t, b);
	assert_int_equal(t->table.count, 0);
}

static void an_old_version_has_one_inode_per_path_and_revision(void **state)
{
	struct inodes *t = *state;
	struct record one = version_of(/* ino */ 7, /* revision */ 100),
		      other = version_of(/* ino */ 7, /* revision */ 100);
	one.key = (struct span){"a/f", 3};
	other.key = (struct span){"a/g", 3};
	struct inode *n = inode_past(t, &t->root, &one, /*revision=*/120);
	assert_ptr_equal(inode_past(t, &t->root, &one, /*revision=*/120), n);
	assert_ptr_not_equal(inode_past(t, &t->root, &one, /*revision=*/121), n);
	/* Two names of one file can have parent directories with different permissions. */
	assert_ptr_not_equal(inode_past(t, &t->root, &other, /*revision=*/120), n);
	assert_int_equal(t->table.count, 3);
	inode_forget(t, n, /*lookups=*/2);
	assert_int_equal(t->table.count, 2);
}

static void inode_walk_follows_the_rename_of_a_parent(void **state)
{
	struct inodes *t = *state;
	struct inode *a = look_up_dir(t, &t->root, "a", /*ino=*/2),
		     *b = look_up_dir(t, a, "b", /*ino=*/3);
	inode_rename(t, &t->root, "a", &t->root, "c", PLAIN_RENAME);
	struct inode *found = inode_walk(t, "c/b", 3);
	assert_ptr_equal(found, b);
	inode_put(t, found);
	assert_null(inode_walk(t, "a/b", 3));
	/* A directory's inode stays as long as any inode below it does. */
	inode_forget(t, a, /*lookups=*/1);
	assert_parent_and_name(t, b, 2, "b");
	inode_forget(t, b, /*lookups=*/1);
	assert_int_equal(t->table.count, 0);
}

static void an_exchange_swaps_the_names_of_two_directories(void **state)
{
	struct inodes *t = *state;
	struct inode *a = look_up_dir(t, &t->root, "a", /*ino=*/2),
		     *b = look_up_dir(t, &t->root, "b", /*ino=*/3),
		     *in = look_up_dir(t, a, "in", /*ino=*/4);
	inode_rename(t, &t->root, "a", &t->root, "b", EXCHANGE);
	assert_parent_and_name(t, a, t->root.ino, "b");
	assert_parent_and_name(t, b, t->root.ino, "a");
	assert_parent_and_name(t, in, 2, "in");
}

/* The directory b has the inode number 3, and is found under other names. A thread repeats a lookup
 * only if the kernel could not move the dentry, and then gets a second inode. */
static void a_directory_keeps_its_inode_unless_the_kernel_cannot_move_it(void **state)
{
	struct inodes *t = *state;
	struct inode *a = look_up_dir(t, &t->root, "a", /*ino=*/2),
		     *b = look_up_dir(t, a, "b", /*ino=*/3),
		     *c = look_up_dir(t, &t->root, "c", /*ino=*/4);
	assert_ptr_equal(inode_dir(t, c, "moved", /*ino=*/3, THREAD), b);
	inode_note_reached(b, THREAD);
	assert_ptr_equal(inode_dir(t, c, "moved", /*ino=*/3, THREAD), b);
	assert_parent_and_name(t, b, 4, "moved");
	/* The thread asks twice, and does not reach the directory in between. */
	assert_ptr_equal(inode_dir(t, a, "b", /*ino=*/3, THREAD), b);
	struct inode *second = inode_dir(t, a, "b", /*ino=*/3, THREAD);
	assert_ptr_not_equal(second, b);
	assert_dir_of_ino(t, 3, second);
	/* Both inodes have the directory's new files. */
	create(t, b, "f", /*ino=*/9);
	assert_true(inode_has_created(t, second));
	/* No directory gets below itself. */
	assert_ptr_not_equal(look_up_dir(t, second, "a", /*ino=*/2), a);
}

/* leave_cached_name() returns true if the kernel's dentry must expire. Setting named_ns marks the
 * name as cached. The directory "a" is then found as "b", and the path of its child by the old name
 * is still known. */
static void a_moved_directory_expires_its_name_once_and_keeps_its_old_path(void **state)
{
	struct inodes *t = *state;
	char path[INODE_KEY_SIZE];
	struct inode *a = look_up_dir(t, &t->root, "a", /*ino=*/2),
		     *in = look_up_dir(t, a, "in", /*ino=*/3);
	assert_false(leave_cached_name(t, a));
	a->dentry.named_ns = clock_mono_ns();
	assert_true(leave_cached_name(t, a));
	assert_false(leave_cached_name(t, a));
	assert_int_equal(count_named(t, "a"), 1);
	assert_ptr_equal(look_up_dir(t, &t->root, "b", /*ino=*/2), a);
	assert_int_equal(count_named(t, "a"), 0);
	assert_int_equal(inode_former_path(t, in, a, path), 5);
	assert_string_equal(path, "/a/in");
}

static void a_directory_that_was_replaced_elsewhere_keeps_its_inode(void **state)
{
	struct inodes *t = *state;
	struct inode *old = look_up_dir(t, &t->root, "d", /*ino=*/2),
		     *new = look_up_dir(t, &t->root, "d", /*ino=*/3);
	assert_ptr_not_equal(old, new);
	assert_ptr_equal(look_up_dir(t, &t->root, "d", /*ino=*/3), new);
	assert_dir_of_ino(t, 2, old);
	assert_dir_of_ino(t, 3, new);
}

static void a_directory_that_was_removed_here_has_no_path(void **state)
{
	struct inodes *t = *state;
	struct inode *d = look_up_dir(t, &t->root, "d", /*ino=*/2);
	inode_remove(t, d);
	assert_dir_of_ino(t, 2, NULL);
	assert_null(inode_at(t, &t->root, "d"));
	assert_ptr_not_equal(look_up_dir(t, &t->root, "d", /*ino=*/2), d);
}

static void a_new_file_is_found_by_name_until_it_is_published(void **state)
{
	struct inodes *t = *state;
	struct writer names = {0};
	struct inode *d = look_up_dir(t, &t->root, "d", /*ino=*/2),
		     *f = create(t, d, "f", /*ino=*/9);
	assert_parent_and_name(t, f, 2, "f");
	struct inode *found = inode_at(t, d, "f");
	assert_ptr_equal(found, f);
	inode_put(t, found);
	assert_true(inode_has_created(t, d));
	assert_false(inode_has_created(t, &t->root));
	/* A listing gets the inode number in 8 bytes, and then the name with its NUL. */
	inode_created_name(t, f, d, &names);
	assert_int_equal(names.size, 8 + 2);
	assert_string_equal((const char *)names.data + 8, "f");
	writer_free(&names);
	inode_rename(t, d, "f", &t->root, "g", PLAIN_RENAME);
	assert_parent_and_name(t, f, t->root.ino, "g");
	/* The file is written back, and gets a different inode number than was planned. */
	inode_set_ino(t, f, 10);
	inode_remove(t, f);
	inode_clear_changed(t, f);
	assert_null(inode_at(t, &t->root, "g"));
	struct record r = version_of(/* ino */ 10, /* revision */ 0);
	assert_ptr_equal(inode_file(t, &r, VERSION_EXACT), f);
}

/* A lookup during a writeback must return the same inode that the writer uses. */
static void a_lookup_during_a_writeback_returns_the_writers_inode(void **state)
{
	struct inodes *t = *state;
	struct record before = version_of(/* ino */ 9, /* revision */ 5),
		      after = version_of(/* ino */ 9, /* revision */ 6);
	struct inode *n = inode_file(t, &before, VERSION_MAY_BE_IN_FLIGHT);
	writeback_move(t, n, WRITEBACK_DIRTY);
	writeback_move(t, n, WRITEBACK_SENDING);
	assert_ptr_equal(inode_file(t, &after, VERSION_MAY_BE_IN_FLIGHT), n);
	assert_ptr_not_equal(inode_file(t, &after, VERSION_EXACT), n);
}

/* Below the moved directory "top", 15 names of 255 bytes still fit into a key, and a 16th does
 * not. */
static void an_overlong_former_path_gives_enametoolong(void **state)
{
	struct inodes *t = *state;
	char key[INODE_KEY_SIZE], name[NAME_MAX + 1];
	struct inode *n = &t->root;
	memset(name, 'n', NAME_MAX);
	name[NAME_MAX] = '\0';
	struct inode *top = n = look_up_dir(t, n, "top", /*ino=*/2);
	top->dentry.named_ns = clock_mono_ns();
	assert_true(leave_cached_name(t, top));
	for (uint64_t i = 1; i < (MVCC_KEY_MAX + 1) / (NAME_MAX + 1); i++)
		n = look_up_dir(t, n, name, 2 + i);
	int size = inode_former_path(t, n, top, key);
	assert_int_equal(size, strlen("/top") + MVCC_KEY_MAX - NAME_MAX);
	assert_int_equal(strlen(key), size);
	assert_int_equal(inode_former_path(t, look_up_dir(t, n, name, /*ino=*/99), top, key),
			 -ENAMETOOLONG);
}

static void the_table_finds_and_frees_thousands_of_inodes(void **state)
{
	struct inodes *t = *state;
	struct inode **all = calloc(MANY, sizeof(*all));
	for (uint64_t i = 0; i < MANY; i++) {
		struct record r = version_of(/* ino */ i + 2, /* revision */ 5);
		all[i] = inode_file(t, &r, VERSION_EXACT);
	}
	for (uint64_t i = 0; i < MANY; i++) {
		struct record r = version_of(/* ino */ i + 2, /* revision */ 5);
		assert_ptr_equal(inode_file(t, &r, VERSION_EXACT), all[i]);
		inode_forget(t, all[i], /*lookups=*/2);
	}
	assert_int_equal(t->table.count, 0);
	free(all);
}

/* Another machine has deleted the file, so this kernel still has a dentry for it. */
static void the_last_close_of_a_deleted_file_frees_its_buffer(void **state)
{
	(void)state;
	struct fs *fs = calloc(1, sizeof(*fs));
	struct handle *one, *two;
	uint64_t at = 0;
	assert_non_null(fs);
	inodes_init(&fs->inodes, UINT64_MAX);
	fs_fuse_init(fs, 0, writeback_file_closed);
	fs_cache_init(fs);
	fs_sync_init(fs);
	struct inode *n = create(&fs->inodes, &fs->inodes.root, "f", /*ino=*/7);
	assert_int_equal(handle_open(fs, n, /*opener=*/0, O_WRONLY, &one), 0);
	assert_int_equal(handle_open(fs, n, /*opener=*/0, O_RDONLY, &two), 0);
	assert_int_equal(file_write_at(&n->file, "text", 4, &at, AT_OFFSET, /*uid=*/1000), 0);
	n->file.unlinked = true;
	handle_close(fs, one);
	assert_int_equal(fs->inodes.dirty_budget.bytes, 4);
	handle_close(fs, two);
	assert_int_equal(fs->inodes.dirty_budget.bytes, 0);
	fs_sync_free(fs);
	fs_cache_free(fs);
	fs_fuse_free(fs);
	inodes_done(&fs->inodes);
	free(fs);
}

/* A node id is a slot's use counter in the high 32 bits, and the slot's index in the low ones. */
static void a_node_id_is_never_given_twice(void **state)
{
	struct inodes *t = *state;
	struct record r = version_of(/* ino */ 7, /* revision */ 100);
	uint64_t ids[100];
	for (size_t i = 0; i < 100; i++) {
		struct inode *n = inode_file(t, &r, VERSION_EXACT);
		ids[i] = inode_id(t, n);
		for (size_t earlier = 0; earlier < i; earlier++)
			assert_int_not_equal(ids[earlier], ids[i]);
		inode_forget(t, n, /*lookups=*/1);
	}
	assert_int_equal(t->ids.count, 1);
	/* A slot is retired when its use counter reaches the maximum. */
	t->ids.slots[0].uses = UINT32_MAX - 1;
	inode_forget(t, inode_file(t, &r, VERSION_EXACT), /*lookups=*/1);
	assert_int_equal(inode_id(t, inode_file(t, &r, VERSION_EXACT)), UINT64_C(1) << 32 | 1);
}

/* Returns the number of listed names of `n`, and writes the oldest. */
static size_t count_names(struct inodes *t, const struct inode *n, struct inode_place *oldest)
{
	struct writer list = {0};
	size_t count = 0;

	inode_copy_names(t, n, &list);
	assert_true(list.size <= INODE_NAMES_BYTES_MAX);
	struct reader names = reader_over(list.data, list.size);
	for (struct inode_place place; inode_next_name(&names, &place); count++)
		if (count == 0)
			*oldest = place;
	writer_free(&list);
	return count;
}

static void a_file_lists_each_name_once_and_drops_the_oldest(void **state)
{
	struct inodes *t = *state;
	const struct record r = version_of(/*ino=*/7, /*revision=*/1);
	struct inode *n = inode_file(t, &r, VERSION_EXACT);
	struct inode_place oldest = {0};

	inode_add_name(t, n, /*dir=*/1, "name");
	assert_int_equal(count_names(t, n, &oldest), 0);
	t->lists_names = true;
	inode_add_name(t, n, /*dir=*/1, "name");
	inode_add_name(t, n, /*dir=*/1, "next");
	inode_add_name(t, n, /*dir=*/1, "name");
	assert_int_equal(count_names(t, n, &oldest), 2);
	assert_string_equal(oldest.name, "name");
	for (uint64_t dir = 2; dir <= MANY; dir++)
		inode_add_name(t, n, dir, "name");
	const size_t fitting = INODE_NAMES_BYTES_MAX / (12 + strlen("name"));
	assert_int_equal(count_names(t, n, &oldest), fitting);
	assert_int_equal(oldest.dir, MANY - fitting + 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(each_version_of_a_file_has_an_inode_of_its_own),
		TEST(an_old_version_has_one_inode_per_path_and_revision),
		TEST(inode_walk_follows_the_rename_of_a_parent),
		TEST(an_exchange_swaps_the_names_of_two_directories),
		TEST(a_directory_keeps_its_inode_unless_the_kernel_cannot_move_it),
		TEST(a_moved_directory_expires_its_name_once_and_keeps_its_old_path),
		TEST(a_directory_that_was_replaced_elsewhere_keeps_its_inode),
		TEST(a_directory_that_was_removed_here_has_no_path),
		TEST(a_new_file_is_found_by_name_until_it_is_published),
		TEST(a_lookup_during_a_writeback_returns_the_writers_inode),
		TEST(an_overlong_former_path_gives_enametoolong),
		TEST(the_table_finds_and_frees_thousands_of_inodes),
		TEST(a_node_id_is_never_given_twice),
		TEST(a_file_lists_each_name_once_and_drops_the_oldest),
		cmocka_unit_test(the_last_close_of_a_deleted_file_frees_its_buffer),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
