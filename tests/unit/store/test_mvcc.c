/* Tests that written data can be read: at every revision, before and after a commit, and after a
 * restart.
 *
 * Many tests have their assertions in a check_ function above them, which runs three times.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. touch_dir
 * updates a directory's link count, as a new entry does. */
#include "tests/lib/intern.h"
#include "tests/unit/fixtures/mvcc.h"
#include "tests/lib/shorthand.h"

/* A command that changes no key makes no revision, but advances the applied index. */
static void a_new_store_has_a_root_and_nothing_else(void **state)
{
	struct fixture *f = *state;
	struct record root = {0};
	char key[MVCC_KEY_MAX];
	assert_int_equal(mvcc_revision(f->m), 1);
	assert_int_equal(mvcc_applied(f->m), 0);
	assert_int_equal(mvcc_compact_revision(f->m), 0);
	assert_int_equal(mvcc_get(f->m, text(""), LATEST_REVISION, &root), 0);
	assert_int_equal(root.ino, MVCC_ROOT_INO);
	assert_int_equal(root.mode, S_IFDIR | 0755);
	assert_int_equal(root.nlink, 2);
	assert_int_equal(root.version, 1);
	assert_int_equal(root.stored.main, 1);
	assert_int_equal(mvcc_key_of(f->m, MVCC_ROOT_INO, key), 0);
	assert_string_equal(names_in_dir(f, "", LATEST_REVISION), "");
	begin_command(f);
	assert_int_equal(mvcc_next_ino(f->m), 2);
	assert_int_equal(mvcc_next_revision(f->m), 2);
	assert_int_equal(end_command(f), 1);
	assert_int_equal(mvcc_applied(f->m), 1);
	record_done(&root);
}

/* Runs `check` three times: against the write buffer, against LMDB, and after a restart. */
static void assert_buffered_flushed_and_reopened(struct fixture *f,
						 void (*check)(struct fixture *f))
{
	check(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	check(f);
	store_restart(f);
	check(f);
}

static void check_revisions(struct fixture *f)
{
	assert_string_equal(content_or_error(f, "k", LATEST_REVISION), "three");
	assert_string_equal(content_or_error(f, "k", /*rev=*/1), "ENOENT");
	assert_string_equal(content_or_error(f, "k", /*rev=*/2), "one");
	assert_string_equal(content_or_error(f, "k", /*rev=*/3), "two");
	/* Revision 4 changed another key. */
	assert_string_equal(content_or_error(f, "k", /*rev=*/4), "two");
	assert_string_equal(content_or_error(f, "k", /*rev=*/5), "ENOENT");
	assert_string_equal(content_or_error(f, "k", /*rev=*/6), "three");
	/* Revision 7 is in the future. */
	assert_string_equal(content_or_error(f, "k", /*rev=*/7), "ENOENT");
	assert_string_equal(content_or_error(f, "other", LATEST_REVISION), "x");
}

static void every_revision_of_a_key_can_be_read_and_a_tombstone_hides_it(void **state)
{
	struct fixture *f = *state;
	assert_int_equal(put_file(f, "k", "one"), 2);
	assert_int_equal(put_file(f, "k", "two"), 3);
	assert_int_equal(put_file(f, "other", "x"), 4);
	assert_int_equal(delete_key(f, "k"), 5);
	assert_string_equal(content_or_error(f, "k", LATEST_REVISION), "ENOENT");
	assert_int_equal(put_file(f, "k", "three"), 6);
	assert_buffered_flushed_and_reopened(f, check_revisions);
}

static void check_record(struct fixture *f)
{
	struct record r = {0};
	assert_int_equal(mvcc_get(f->m, text("dir/file"), LATEST_REVISION, &r), 0);
	assert_int_equal(r.ino, 9);
	assert_int_equal(r.mode, S_IFREG | 0640);
	assert_int_equal(r.uid, 1);
	assert_int_equal(r.gid, 2);
	assert_int_equal(r.nlink, 3);
	assert_int_equal(r.rewritten, 4);
	assert_int_equal(r.version, 5);
	assert_int_equal(r.atime_ns, -6);
	assert_int_equal(r.mtime_ns, 7);
	assert_int_equal(r.ctime_ns, 8);
	assert_int_equal(r.size, 3);
	assert_int_equal(r.stored.main, 2);
	assert_int_equal(r.stored.sub, 1);
	assert_int_equal(r.modified.main, 2);
	assert_int_equal(r.modified.sub, 1);
	assert_int_equal(r.created.main, 1);
	assert_int_equal(r.flags, 0);
	assert_int_equal(r.key.size, 8);
	assert_memory_equal(r.key.data, "dir/file", 8);
	assert_int_equal(r.xattrs.size, 2);
	assert_memory_equal(r.xattrs.data, "xa", 2);
	assert_memory_equal(r.data.data, "abc", 3);
	record_done(&r);
}

/* The file is the second record of revision 2, so it gets the sub-revision 1. */
static void mvcc_get_returns_every_field_that_was_put(void **state)
{
	struct fixture *f = *state;
	struct record r = {.ino = 9,
			   .mode = S_IFREG | 0640,
			   .uid = 1,
			   .gid = 2,
			   .nlink = 3,
			   .rewritten = 4,
			   .version = 5,
			   .atime_ns = -6,
			   .mtime_ns = 7,
			   .ctime_ns = 8,
			   .size = 3,
			   .modified = {2, 0},
			   .created = {1, 0},
			   .key = text("dir/file"),
			   .xattrs = text("xa"),
			   .data = text("abc")};
	begin_command(f);
	put_key(f, "dir", S_IFDIR | 0755, NULL, 0);
	mvcc_put(f->m, &r);
	assert_int_equal(r.stored.main, 2);
	assert_int_equal(r.stored.sub, 1);
	assert_int_equal(end_command(f), 2);
	assert_buffered_flushed_and_reopened(f, check_record);
}

static void check_touch(struct fixture *f)
{
	struct record touched = {0}, before = {0}, now = {0};
	struct mvcc_version *versions;
	size_t count;
	assert_int_equal(mvcc_get(f->m, text("d"), /*rev=*/4, &touched), 0);
	assert_int_equal(mvcc_get(f->m, text("d"), /*rev=*/2, &before), 0);
	assert_int_equal(mvcc_get(f->m, text("d"), LATEST_REVISION, &now), -ENOENT);
	assert_int_equal(touched.nlink, 3);
	assert_int_equal(before.nlink, 1);
	assert_int_equal(touched.stored.main, 4);
	assert_int_equal(touched.modified.main, 2);
	assert_int_equal(touched.version, 1);
	assert_int_equal(touched.flags, RECORD_TOUCH);
	record_done(&touched);
	record_done(&before);
	assert_int_equal(mvcc_history(f->m, text("d"), &versions, &count), 0);
	assert_int_equal(count, 2);
	assert_int_equal(versions[0].rev.main, 2);
	assert_false(versions[0].tombstone);
	assert_int_equal(versions[1].rev.main, 5);
	assert_true(versions[1].tombstone);
	free(versions);
	assert_int_equal(mvcc_history(f->m, text("never"), &versions, &count), -ENOENT);
}

/* The directory is created at revision 2, and touched at 3 and 4. `stored` follows the touches, but
 * `modified` and the history don't. */
static void touching_a_directory_updates_it_without_adding_a_version(void **state)
{
	struct fixture *f = *state;
	put_dir(f, "d");
	touch_dir(f, "d", /*nlink=*/2);
	touch_dir(f, "d", /*nlink=*/3);
	assert_int_equal(delete_key(f, "d"), 5);
	assert_buffered_flushed_and_reopened(f, check_touch);
}

static void check_list(struct fixture *f)
{
	struct mvcc_list l;
	assert_string_equal(names_in_dir(f, "", LATEST_REVISION), "a a!b a-b a.txt a0 b ");
	assert_string_equal(names_in_dir(f, "a", LATEST_REVISION), "deep x y ");
	assert_string_equal(names_in_dir(f, "a/deep", LATEST_REVISION), "er ");
	assert_string_equal(names_in_dir(f, "a/deep/er", LATEST_REVISION), "est ");
	assert_string_equal(names_in_dir(f, "a!b", LATEST_REVISION), "z ");
	assert_string_equal(names_in_dir(f, "b", LATEST_REVISION), "ENOTDIR");
	assert_string_equal(names_in_dir(f, "nothing", LATEST_REVISION), "ENOENT");
	assert_string_equal(names_in_dir(f, "nothing", /*rev=*/10000), "ENOENT");
	assert_int_equal(mvcc_list(f->m, text(""), LATEST_REVISION, &l), 0);
	assert_true(S_ISDIR(l.names[0].mode));
	assert_true(S_ISREG(l.names[3].mode));
	assert_true(S_ISLNK(l.names[4].mode));
	assert_int_equal(l.names[0].ino, 2);
	mvcc_list_done(&l);
}

/* Siblings such as "a!b" and "a0" sort immediately before and after the keys under "a/". */
static void mvcc_list_returns_only_direct_children(void **state)
{
	struct fixture *f = *state;
	const char *dirs[] = {"a", "a/deep", "a/deep/er", "a!b"};
	const char *files[] = {"a/x", "a/y", "a!b/z", "a-b", "a.txt", "b", "a/deep/er/est"};
	for (size_t i = 0; i < 4; i++)
		put_dir(f, dirs[i]);
	for (size_t i = 0; i < 7; i++)
		put_file(f, files[i], "v");
	put_file(f, "a/gone", "v");
	delete_key(f, "a/gone");
	begin_command(f);
	put_key(f, "a0", S_IFLNK | 0777, "a/x", 3);
	end_command(f);
	assert_buffered_flushed_and_reopened(f, check_list);
	assert_true(mvcc_has_children(f->m, text("a!b")));
	delete_key(f, "a!b/z");
	assert_false(mvcc_has_children(f->m, text("a!b")));
	assert_false(mvcc_has_children(f->m, text("b")));
	assert_true(mvcc_has_children(f->m, text("")));
}

static void check_old_list(struct fixture *f)
{
	struct mvcc_list l;
	assert_string_equal(names_in_dir(f, "d", /*rev=*/1), "ENOENT");
	assert_string_equal(names_in_dir(f, "d", /*rev=*/2), "");
	assert_string_equal(names_in_dir(f, "d", /*rev=*/4), "a b ");
	assert_string_equal(names_in_dir(f, "d", /*rev=*/5), "b ");
	assert_string_equal(names_in_dir(f, "d", /*rev=*/6), "a b ");
	/* "a" was a file with inode 3, and is now a directory with inode 5. */
	assert_int_equal(mvcc_list(f->m, text("d"), /*rev=*/4, &l), 0);
	assert_int_equal(l.names[0].ino, 3);
	assert_true(S_ISREG(l.names[0].mode));
	mvcc_list_done(&l);
	assert_int_equal(mvcc_list(f->m, text("d"), LATEST_REVISION, &l), 0);
	assert_int_equal(l.names[0].ino, 5);
	assert_true(S_ISDIR(l.names[0].mode));
	mvcc_list_done(&l);
	assert_string_equal(names_in_dir(f, "d/a", /*rev=*/4), "ENOTDIR");
	assert_string_equal(names_in_dir(f, "d/a", LATEST_REVISION), "");
}

static void mvcc_list_at_an_old_revision_returns_the_old_entries(void **state)
{
	struct fixture *f = *state;
	put_dir(f, "d");        /* revision 2, inode 2 */
	put_file(f, "d/a", ""); /* revision 3, inode 3 */
	put_file(f, "d/b", ""); /* revision 4, inode 4 */
	delete_key(f, "d/a");   /* revision 5 */
	put_dir(f, "d/a");      /* revision 6, inode 5 */
	assert_buffered_flushed_and_reopened(f, check_old_list);
}

struct seen {
	char text[512];
	size_t size;
	size_t stop_after;
	size_t count;
};

static int see(void *ctx, const struct record *r)
{
	struct seen *s = ctx;
	s->size += (size_t)snprintf(s->text + s->size, sizeof s->text - s->size, "%.*s=%.*s ",
				    (int)r->key.size, (const char *)r->key.data, (int)r->data.size,
				    (const char *)r->data.data);
	return ++s->count == s->stop_after;
}

/* Returns "KEY=VALUE " for the keys in [start, stop). The callback ends the scan after `stop_after`
 * keys. An empty `stop`, and 0 for either number, mean no limit. */
static const char *range(struct fixture *f, const char *start, const char *stop, uint64_t rev,
			 uint64_t limit, size_t stop_after)
{
	struct seen s;
	s = (struct seen){.stop_after = stop_after};
	assert_int_equal(mvcc_range(f->m, text(start), text(stop), rev, limit, see, &s), 0);
	return intern(s.text);
}

static uint64_t count_of(struct fixture *f, const char *start, const char *stop, uint64_t rev)
{
	uint64_t count = 999;
	assert_int_equal(mvcc_count(f->m, text(start), text(stop), rev, &count), 0);
	return count;
}

static void check_ranges(struct fixture *f)
{
	uint64_t count;
	assert_string_equal(range(f, "", "", LATEST_REVISION, /*limit=*/0, /*stop_after=*/0),
			    "a=1 b=5 c/d=3 e=6 ");
	assert_string_equal(range(f, "b", "e", LATEST_REVISION, /*limit=*/0, /*stop_after=*/0),
			    "b=5 c/d=3 ");
	assert_string_equal(range(f, "b", "", LATEST_REVISION, /*limit=*/2, /*stop_after=*/0),
			    "b=5 c/d=3 ");
	assert_string_equal(range(f, "bb", "", LATEST_REVISION, /*limit=*/0, /*stop_after=*/0),
			    "c/d=3 e=6 ");
	assert_string_equal(range(f, "", "", LATEST_REVISION, /*limit=*/0, /*stop_after=*/1),
			    "a=1 ");
	assert_string_equal(range(f, "", "", /*rev=*/5, /*limit=*/0, /*stop_after=*/0),
			    "a=1 b=2 c/d=3 e=4 ");
	assert_string_equal(range(f, "x", "", LATEST_REVISION, /*limit=*/0, /*stop_after=*/0), "");
	assert_string_equal(range(f, "", "", /*rev=*/1, /*limit=*/0, /*stop_after=*/0), "");
	assert_int_equal(count_of(f, "", "", LATEST_REVISION), 4);
	assert_int_equal(count_of(f, "", "c", LATEST_REVISION), 2);
	assert_int_equal(count_of(f, "", "", /*rev=*/3), 2);
	assert_int_equal(mvcc_count(f->m, text(""), text(""), /*rev=*/99, &count), -ENOENT);
}

static void mvcc_range_honours_its_bounds_revision_and_limit(void **state)
{
	struct fixture *f = *state;
	put_file(f, "a", "1");
	put_file(f, "b", "2");
	put_file(f, "c/d", "3");
	put_file(f, "e", "4");
	put_file(f, "b", "5");
	delete_key(f, "e");
	put_file(f, "e", "6");
	assert_buffered_flushed_and_reopened(f, check_ranges);
}

static int count_up(void *ctx, const struct record *r)
{
	(void)r;
	++*(int *)ctx;
	return 0;
}

/* Every second key is deleted, but is still visible at the revision `all`. */
static void mvcc_range_visits_all_keys_of_a_large_range(void **state)
{
	struct fixture *f = *state;
	char key[32];
	begin_command(f);
	for (int i = 0; i < 20000; i++) {
		snprintf(key, sizeof key, "k%05d", i);
		put_key(f, key, S_IFREG | 0644, "v", 1);
	}
	uint64_t all = end_command(f);
	begin_command(f);
	for (int i = 0; i < 20000; i += 2) {
		snprintf(key, sizeof key, "k%05d", i);
		mvcc_tombstone(f->m, text(key));
	}
	end_command(f);
	int count = 0;
	assert_int_equal(mvcc_range(f->m, text("k"), text("l"), LATEST_REVISION, /*limit=*/0,
				    count_up, &count),
			 0);
	assert_int_equal(count, 10000);
	assert_int_equal(count_of(f, "", "", LATEST_REVISION), 10000);
	assert_int_equal(count_of(f, "", "", all), 20000);
	count = 0;
	assert_int_equal(mvcc_range(f->m, text(""), text(""), all, /*limit=*/777, count_up, &count),
			 0);
	assert_int_equal(count, 777);
}

/* One name in a hundred remains, so that existing and deleted names share the index's leaves. If
 * deleted names counted against the limit of 101, the listing would have to be resumed. */
static void a_listing_does_not_visit_deleted_names(void **state)
{
	struct fixture *f = *state;
	struct mvcc_list list;
	struct writer resume_after = {0};
	char key[32];
	put_dir(f, "d");
	for (int i = 0; i < 10000; i++) {
		snprintf(key, sizeof key, "d/%05d", i);
		put_file(f, key, "v");
		if (i % 100 != 0)
			delete_key(f, key);
	}
	store_restart(f);
	assert_int_equal(mvcc_list_part(f->m, text("d"), LATEST_REVISION, (struct span){0},
					/*limit=*/101, &list, &resume_after),
			 0);
	assert_int_equal(list.count, 100);
	assert_int_equal(resume_after.size, 0);
	mvcc_list_done(&list);
}

/* Returns "KEY=VALUE " for the keys at `rev` that may differ from the revision `other`. */
static const char *changed_keys(struct fixture *f, uint64_t rev, uint64_t other)
{
	struct seen s = {0};
	assert_int_equal(mvcc_range_changed(f->m, text(""), text(""), rev, other, see, &s), 0);
	return intern(s.text);
}

static void mvcc_range_changed_omits_unchanged_keys_except_hard_links(void **state)
{
	struct fixture *f = *state;
	put_file(f, "changed", "1");
	put_file(f, "deleted", "2");
	put_file(f, "same", "3");
	begin_command(f);
	mvcc_put(f->m, &(struct record){.key = text("linked"),
					.ino = mvcc_next_ino(f->m),
					.mode = S_IFREG | 0644,
					.nlink = 2,
					.size = 1,
					.data = text("4")});
	const uint64_t old = end_command(f);
	put_file(f, "added", "5");
	put_file(f, "changed", "6");
	const uint64_t new = delete_key(f, "deleted");
	store_restart(f);
	assert_string_equal(changed_keys(f, new, old), "added=5 changed=6 linked=4 ");
	assert_string_equal(changed_keys(f, old, new), "changed=1 deleted=2 linked=4 ");
	/* A revision that can't be read proves nothing. */
	assert_string_equal(changed_keys(f, new, new + 1), "added=5 changed=6 linked=4 same=3 ");
}

/* The command's revision 4 can be read by its own thread, although the store is still at 3. */
static void an_open_transaction_reads_its_own_changes(void **state)
{
	struct fixture *f = *state;
	put_dir(f, "d");
	put_file(f, "d/a", "old");
	begin_command(f);
	put_key(f, "d/a", S_IFREG | 0644, "new", 3);
	put_key(f, "d/b", S_IFREG | 0644, "b", 1);
	mvcc_put_meta(f->m, text("m"), text("v"));
	assert_string_equal(content_or_error(f, "d/a", LATEST_REVISION), "new");
	assert_string_equal(content_or_error(f, "d/a", /*rev=*/4), "new");
	assert_string_equal(content_or_error(f, "d/a", /*rev=*/3), "old");
	assert_string_equal(names_in_dir(f, "d", LATEST_REVISION), "a b ");
	assert_string_equal(range(f, "", "", LATEST_REVISION, /*limit=*/0, /*stop_after=*/0),
			    "d= d/a=new d/b=b ");
	assert_true(mvcc_has_children(f->m, text("d")));
	assert_int_equal(mvcc_revision(f->m), 3);
	void *value;
	size_t size;
	assert_int_equal(mvcc_get_meta(f->m, text("m"), &value, &size), 0);
	free(value);
	mvcc_tombstone(f->m, text("d/b"));
	assert_string_equal(content_or_error(f, "d/b", LATEST_REVISION), "ENOENT");
	assert_int_equal(end_command(f), 4);
}

static void check_inodes(struct fixture *f)
{
	char key[MVCC_KEY_MAX];
	assert_int_equal(mvcc_key_of(f->m, /*ino=*/2, key), 3);
	assert_memory_equal(key, "new", 3);
	assert_int_equal(mvcc_key_of(f->m, /*ino=*/3, key), -ENOENT);
	assert_int_equal(mvcc_key_of(f->m, /*ino=*/4, key), -ENOENT);
}

/* "old" has inode 2 and "dead" inode 3. Inode 4 was never used. */
static void the_key_of_an_inode_follows_a_rename(void **state)
{
	struct fixture *f = *state;
	struct record r = {0};
	put_file(f, "old", "v");
	put_file(f, "dead", "v");
	delete_key(f, "dead");
	begin_command(f);
	assert_int_equal(mvcc_get(f->m, text("old"), LATEST_REVISION, &r), 0);
	mvcc_tombstone(f->m, text("old"));
	r.key = text("new");
	r.modified.main = r.created.main = mvcc_next_revision(f->m);
	mvcc_put(f->m, &r);
	end_command(f);
	record_done(&r);
	assert_buffered_flushed_and_reopened(f, check_inodes);
}

static void check_stats(struct fixture *f)
{
	struct mvcc_stats s;
	mvcc_stats(f->m, &s);
	assert_int_equal(s.keys, 2);
	assert_int_equal(s.nominal_bytes, 2 * 256 + 6);
	assert_int_equal(s.live_bytes, 2 * 256);
	assert_int_equal(s.error, 0);
	assert_in_range(s.db_bytes, 4096, 1 << 20);
}

/* Only "a" and "d" remain. Each counts 256 bytes (MVCC_KEY_COST), and nominal_bytes adds the 6
 * bytes of "a". */
static void mvcc_stats_counts_only_live_keys(void **state)
{
	struct fixture *f = *state;
	put_file(f, "a", "1");
	put_file(f, "a", "123456");
	put_file(f, "b", "12345");
	put_dir(f, "d");
	touch_dir(f, "d", /*nlink=*/3);
	delete_key(f, "b");
	assert_buffered_flushed_and_reopened(f, check_stats);
}

static int join(void *ctx, struct span name, struct span value)
{
	struct seen *s = ctx;
	s->size += (size_t)snprintf(s->text + s->size, sizeof s->text - s->size, "%.*s=%.*s ",
				    (int)name.size, (const char *)name.data, (int)value.size,
				    (const char *)value.data);
	return 0;
}

static void check_meta(struct fixture *f)
{
	void *value = NULL;
	size_t size = 0;
	struct seen s = {0};
	assert_int_equal(mvcc_get_meta(f->m, text("a"), &value, &size), 0);
	assert_int_equal(size, 3);
	assert_memory_equal(value, "two", 3);
	free(value);
	assert_int_equal(mvcc_get_meta(f->m, text("b"), &value, &size), -ENOENT);
	assert_int_equal(mvcc_get_meta(f->m, text("state"), &value, &size), -ENOENT);
	assert_int_equal(mvcc_each_meta(f->m, join, &s), 0);
	assert_string_equal(s.text, "a=two ");
}

/* An empty value deletes the entry. Metadata creates no revision. The store's own value "state" is
 * not visible among them. */
static void metadata_can_be_stored_replaced_and_deleted(void **state)
{
	struct fixture *f = *state;
	begin_command(f);
	mvcc_put_meta(f->m, text("a"), text("one"));
	mvcc_put_meta(f->m, text("b"), text("x"));
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	begin_command(f);
	mvcc_put_meta(f->m, text("a"), text("two"));
	mvcc_put_meta(f->m, text("b"), text(""));
	assert_int_equal(end_command(f), 1);
	assert_buffered_flushed_and_reopened(f, check_meta);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_new_store_has_a_root_and_nothing_else),
		STORY(every_revision_of_a_key_can_be_read_and_a_tombstone_hides_it),
		STORY(mvcc_get_returns_every_field_that_was_put),
		STORY(touching_a_directory_updates_it_without_adding_a_version),
		STORY(mvcc_list_returns_only_direct_children),
		STORY(mvcc_list_at_an_old_revision_returns_the_old_entries),
		STORY(mvcc_range_honours_its_bounds_revision_and_limit),
		STORY(mvcc_range_visits_all_keys_of_a_large_range),
		STORY(a_listing_does_not_visit_deleted_names),
		STORY(mvcc_range_changed_omits_unchanged_keys_except_hard_links),
		STORY(an_open_transaction_reads_its_own_changes),
		STORY(the_key_of_an_inode_follows_a_rename),
		STORY(mvcc_stats_counts_only_live_keys),
		STORY(metadata_can_be_stored_replaced_and_deleted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
