/* Tests hard links: a change through one name shows under all names of the file, in one
 * revision.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. put_file also creates missing
 * directories. last_outcome has the result of the last command. restart_store closes and reopens
 * the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "tests/lib/intern.h"

#include <inttypes.h>
#include <sys/xattr.h>

static int link_to(struct world *w, const char *from, const char *to)
{
	return APPLY(w, .type = COMMAND_LINK, .ino = record_of(w, from).ino, .key = text(to));
}

static int unlink_of(struct world *w, const char *key)
{
	return APPLY(w, .type = COMMAND_UNLINK, .key = text(key));
}

/* Returns all names of the file at `key`, each followed by a space. Asserts that they agree on all
 * attributes of the file. */
static const char *names_of(struct world *w, const char *key)
{
	char out[1024];
	struct record file = record_of(w, key);
	struct mvcc_list names;
	size_t size = 0;
	char first[MVCC_KEY_MAX];
	assert_int_equal(mvcc_names_of(w->m, file.ino, &names), 0);
	assert_int_equal(mvcc_key_of(w->m, file.ino, first), (int)strlen(names.names[0].name));
	assert_memory_equal(first, names.names[0].name, strlen(names.names[0].name));
	for (size_t i = 0; i < names.count; i++) {
		struct record one = record_of(w, names.names[i].name);
		assert_int_equal(names.names[i].ino, file.ino);
		assert_int_equal(names.names[i].mode, file.mode & S_IFMT);
		assert_int_equal(one.ino, file.ino);
		assert_int_equal(one.nlink, names.count);
		assert_int_equal(one.modified.main, file.modified.main);
		assert_int_equal(one.mode, file.mode);
		assert_int_equal(one.uid, file.uid);
		assert_int_equal(one.size, file.size);
		assert_int_equal(one.mtime_ns, file.mtime_ns);
		assert_int_equal(one.ctime_ns, file.ctime_ns);
		size += (size_t)snprintf(out + size, sizeof(out) - size, "%s ",
					 names.names[i].name);
	}
	mvcc_list_done(&names);
	return intern(out);
}

/* Collects events as text, such as "create KEY, " or "rename OLD NEW, ". */
struct event_log {
	char text[4096];
	size_t size;
};

static void record_event(void *ctx, const struct mvcc_event *e)
{
	struct event_log *t = ctx;
	const char *kind = e->type == MVCC_EVENT_DELETE   ? "delete"
			   : e->type == MVCC_EVENT_RENAME ? "rename"
			   : e->created                   ? "create"
			   : e->attributes                ? "attrib"
							  : "modify";
	t->size += (size_t)snprintf(t->text + t->size, sizeof(t->text) - t->size, "%s %.*s%s%.*s, ",
				    kind, (int)e->key.size, (const char *)e->key.data,
				    e->to.size ? " " : "", (int)e->to.size,
				    e->to.size ? (const char *)e->to.data : "");
}

/* Returns the events of the last revision. */
static const char *last_events(struct world *w)
{
	struct event_log t;
	struct rev from = {mvcc_revision(w->m), 0};
	t = (struct event_log){.size = 0};
	assert_int_equal(mvcc_events(w->m, &from, /*records_max=*/1000, record_event, &t), 0);
	return intern(t.text);
}

/* Versions count per name, and the new link count is a change of "f". */
static void hard_link_shares_the_inode_and_content(void **state)
{
	struct world *w = *state;
	make_dir(w, "d");
	put_file(w, "f", "one");
	assert_int_equal(link_to(w, "f", "d/g"), 0);
	assert_string_equal(last_events(w), "create d/g, attrib f, ");
	assert_int_equal(w->last_outcome.result.attr.ino, record_of(w, "f").ino);
	assert_int_equal(w->last_outcome.result.attr.nlink, 2);
	assert_string_equal(names_of(w, "f"), "d/g f ");
	assert_content(w, "d/g", "one");
	assert_int_equal(record_of(w, "d/g").version, 1);
	assert_int_equal(record_of(w, "f").version, 2);
	assert_int_equal(record_of(w, "d").mtime_ns, record_of(w, "f").ctime_ns);
	assert_int_equal(link_to(w, "d/g", "a"), 0);
	assert_string_equal(names_of(w, "f"), "a d/g f ");
	restart_store(w);
	assert_string_equal(names_of(w, "f"), "a d/g f ");
}

/* The first two name a file or a directory that is gone. A reserved name counts as taken. The end
 * checks that a file with the maximum number of links can still be written. */
static void invalid_links_fail_with_the_posix_errors(void **state)
{
	struct world *w = *state;
	char name[32];
	make_dir(w, "d");
	put_file(w, "f", "x");
	put_file(w, "gone", "x");
	uint64_t gone = record_of(w, "gone").ino;
	unlink_of(w, "gone");
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .ino = gone, .key = text("g")), -ESTALE);
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .ino = record_of(w, "f").ino,
			       .key = text("d/g"), .dir_ino = gone),
			 -ESTALE);
	assert_int_equal(link_to(w, "f", "f"), -EEXIST);
	assert_int_equal(link_to(w, "f", "d"), -EEXIST);
	assert_int_equal(link_to(w, "f", "no/g"), -ENOENT);
	assert_int_equal(link_to(w, "f", "f/g"), -ENOTDIR);
	assert_int_equal(link_to(w, "d", "g"), -EPERM);
	assert_int_equal(APPLY(w, .type = COMMAND_RESERVE, .key = text("taken")), 0);
	assert_int_equal(link_to(w, "f", "taken"), -EEXIST);
	assert_false(key_exists(w, "g"));
	for (uint32_t i = 1; i < COMMAND_LINKS_MAX; i++) {
		snprintf(name, sizeof(name), "d/%u", i);
		assert_int_equal(link_to(w, "f", name), 0);
	}
	assert_int_equal(link_to(w, "f", "g"), -EMLINK);
	assert_int_equal(record_of(w, "d/500").nlink, COMMAND_LINKS_MAX);
	assert_int_equal(put_file(w, "d/1", "new"), 0);
	assert_content(w, "d/999", "new");
}

static void changes_to_a_file_show_under_every_hard_link(void **state)
{
	struct world *w = *state;
	struct record before, after;
	put_file(w, "a", "one");
	link_to(w, "a", "b");
	uint64_t ino = record_of(w, "a").ino;
	assert_int_equal(write_at(w, "b", WRITE_APPEND, /*offset=*/0, " two"), 0);
	assert_string_equal(last_events(w), "modify b, modify a, ");
	assert_content(w, "a", "one two");
	const struct command_range range = {0, text("ONE")};
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .ino = ino, .write.ranges = &range,
			       .write.ranges_count = 1),
			 0);
	assert_content(w, "b", "ONE two");
	assert_int_equal(put_file(w, "b", "whole"), 0);
	assert_content(w, "a", "whole");
	before = record_of(w, "b");
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("a"),
			       .set.mask = SET_MODE | SET_UID, .mode = 0600, .set.uid = 7),
			 0);
	assert_string_equal(last_events(w), "attrib a, attrib b, ");
	after = record_of(w, "b");
	assert_int_equal(after.mode, S_IFREG | 0600);
	assert_int_equal(after.uid, 7);
	assert_int_equal(after.version, before.version + 1);
	assert_int_equal(after.created.main, before.created.main);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("a"), .set.mask = SET_SIZE,
			       .set.size = 2),
			 0);
	assert_string_equal(last_events(w), "modify a, modify b, ");
	assert_content(w, "b", "wh");
	assert_string_equal(names_of(w, "a"), "a b ");
}

/* Rewrites the file at `key`, as a writer that started from the version `base`. */
static int rewrite_from(struct world *w, const char *key, const char *data, struct record base)
{
	const struct command_range range = {0, text(data)};
	return apply_command(w, (struct command){.type = COMMAND_WRITE,
						 .key = text(key),
						 .write.ranges = &range,
						 .write.ranges_count = 1,
						 .write.base = base.modified.main,
						 .write.base_size = base.size});
}

/* Bytes that were only appended since the writer's version are kept. After a rewrite, nothing
 * is. */
static void truncation_keeps_a_concurrent_append_through_another_link(void **state)
{
	struct world *w = *state;
	put_file(w, "a", "one");
	struct record base = record_of(w, "a");
	link_to(w, "a", "b");
	write_at(w, "b", WRITE_APPEND, /*offset=*/0, " two");
	assert_int_equal(rewrite_from(w, "a", "ONE", base), 0);
	assert_content(w, "b", "ONE two");
	base = record_of(w, "a");
	put_file(w, "b", "whole");
	assert_int_equal(rewrite_from(w, "a", "new", base), 0);
	assert_content(w, "b", "new");
}

static void xattrs_are_shared_by_hard_links(void **state)
{
	struct world *w = *state;
	struct record r;
	struct span value;
	put_file(w, "a", "one");
	link_to(w, "a", "b");
	assert_int_equal(APPLY(w, .type = COMMAND_SETXATTR, .key = text("b"),
			       .key2 = text("user.x"), .value = text("1")),
			 0);
	assert_int_equal(mvcc_get(w->m, text("a"), LATEST_REVISION, &r), 0);
	assert_int_equal(xattrs_find(r.xattrs, text("user.x"), &value), 0);
	record_done(&r);
	assert_int_equal(
		APPLY(w, .type = COMMAND_REMOVEXATTR, .key = text("a"), .key2 = text("user.x")), 0);
	assert_int_equal(mvcc_get(w->m, text("b"), LATEST_REVISION, &r), 0);
	assert_int_equal(r.xattrs.size, 0);
	record_done(&r);
	assert_string_equal(names_of(w, "a"), "a b ");
}

static void file_exists_until_its_last_link_is_removed(void **state)
{
	struct world *w = *state;
	put_file(w, "a", "x");
	link_to(w, "a", "b");
	link_to(w, "a", "c");
	uint64_t ino = record_of(w, "a").ino;
	assert_int_equal(unlink_of(w, "a"), 0);
	assert_string_equal(last_events(w), "delete a, attrib b, attrib c, ");
	assert_string_equal(names_of(w, "b"), "b c ");
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("c")), 0);
	assert_string_equal(last_events(w), "delete c, attrib b, ");
	assert_int_equal(record_of(w, "b").nlink, 1);
	assert_int_equal(record_of(w, "b").ctime_ns, mvcc_last_time(w->m));
	assert_int_equal(put_file(w, "b", "y"), 0);
	assert_string_equal(last_events(w), "modify b, ");
	assert_int_equal(unlink_of(w, "b"), 0);
	struct mvcc_list names;
	assert_int_equal(mvcc_names_of(w->m, ino, &names), -ENOENT);
}

static void a_rename_moves_one_name(void **state)
{
	struct world *w = *state;
	put_file(w, "a", "x");
	link_to(w, "a", "b");
	assert_int_equal(rename_with_flags(w, "a", "z", NO_FLAGS), 0);
	assert_string_equal(last_events(w), "rename a z, attrib b, ");
	assert_string_equal(names_of(w, "b"), "b z ");
	/* The rename replaces one of the two names of another file, which loses that name. */
	put_file(w, "m", "y");
	link_to(w, "m", "n");
	assert_int_equal(rename_with_flags(w, "z", "m", NO_FLAGS), 0);
	assert_string_equal(names_of(w, "m"), "b m ");
	assert_int_equal(record_of(w, "n").nlink, 1);
	assert_content(w, "m", "x");
	assert_content(w, "n", "y");
	/* A file with a single name replaces a name of the linked file. */
	put_file(w, "k", "k");
	assert_int_equal(rename_with_flags(w, "k", "b", NO_FLAGS), 0);
	assert_string_equal(last_events(w), "rename k b, attrib m, ");
	assert_int_equal(record_of(w, "m").nlink, 1);
	assert_int_equal(record_of(w, "b").nlink, 1);
}

static void a_rename_between_names_of_one_file_does_nothing(void **state)
{
	struct world *w = *state;
	put_file(w, "a", "x");
	link_to(w, "a", "b");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(rename_with_flags(w, "a", "b", NO_FLAGS), 0);
	assert_int_equal(w->last_outcome.result.attr.nlink, 2);
	assert_int_equal(rename_with_flags(w, "a", "b", RENAME_EXCHANGE), 0);
	assert_int_equal(rename_with_flags(w, "a", "b", RENAME_NOREPLACE), -EEXIST);
	assert_int_equal(mvcc_revision(w->m), before);
	assert_string_equal(names_of(w, "a"), "a b ");
}

static void an_exchange_keeps_the_number_of_names(void **state)
{
	struct world *w = *state;
	put_file(w, "a1", "a");
	put_file(w, "b1", "b");
	link_to(w, "a1", "a2");
	link_to(w, "b1", "b2");
	assert_int_equal(rename_with_flags(w, "a1", "b1", RENAME_EXCHANGE), 0);
	assert_string_equal(last_events(w), "create b1, create a1, attrib a2, attrib b2, ");
	assert_string_equal(names_of(w, "a2"), "a2 b1 ");
	assert_string_equal(names_of(w, "b2"), "a1 b2 ");
	assert_content(w, "a1", "b");
}

static void names_below_a_renamed_directory_move_with_it(void **state)
{
	struct world *w = *state;
	put_file(w, "d/in", "x");
	link_to(w, "d/in", "out");
	put_file(w, "d/1", "y");
	link_to(w, "d/1", "d/2");
	assert_int_equal(rename_with_flags(w, "d", "e", NO_FLAGS), 0);
	assert_string_equal(
		last_events(w),
		"rename d e, attrib out, rename d/1 e/1, rename d/2 e/2, rename d/in e/in, ");
	assert_string_equal(names_of(w, "out"), "e/in out ");
	assert_string_equal(names_of(w, "e/1"), "e/1 e/2 ");
	/* Two directories are exchanged. Each holds a name of the same file. */
	make_dir(w, "f");
	link_to(w, "out", "f/in");
	link_to(w, "out", "f/only");
	assert_int_equal(rename_with_flags(w, "e", "f", RENAME_EXCHANGE), 0);
	assert_string_equal(names_of(w, "out"), "e/in e/only f/in out ");
	assert_string_equal(names_of(w, "f/1"), "f/1 f/2 ");
	restart_store(w);
	assert_string_equal(names_of(w, "out"), "e/in e/only f/in out ");
}

static void deleting_a_prefix_keeps_hard_links_outside_it(void **state)
{
	struct world *w = *state;
	put_file(w, "d/1", "x");
	link_to(w, "d/1", "d/2");
	link_to(w, "d/1", "out");
	link_to(w, "d/1", "out2");
	put_file(w, "d/3", "y");
	link_to(w, "d/3", "d/4");
	assert_int_equal(delete_prefix(w, "d/"), 0);
	assert_string_equal(
		last_events(w),
		"delete d/1, delete d/2, delete d/3, delete d/4, attrib out, attrib out2, ");
	assert_string_equal(names_of(w, "out"), "out out2 ");
	assert_content(w, "out", "x");
}

static void revoking_a_lease_deletes_only_the_leased_link(void **state)
{
	struct world *w = *state;
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_GRANT, .lease.id = 5, .lease.ttl_s = 60),
			 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("a"), .value = text("x"),
			       .write.flags = WRITE_LEASED, .lease.id = 5),
			 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("k"), .value = text("x"),
			       .write.flags = WRITE_LEASED, .lease.id = 5),
			 0);
	link_to(w, "a", "b");
	link_to(w, "k", "l");
	/* A put without the lease detaches the file from the lease, through any of its names. */
	put_file(w, "l", "y");
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = 5), 0);
	assert_int_equal(w->last_outcome.result.count, 1);
	assert_string_equal(last_events(w), "delete a, attrib b, ");
	assert_int_equal(record_of(w, "b").nlink, 1);
	assert_string_equal(names_of(w, "k"), "k l ");
}

/* Each change of the file is a version of all names that it has then. "a" has its creation, the
 * link, the put and its deletion. */
static void each_name_has_its_history(void **state)
{
	struct world *w = *state;
	struct mvcc_version *versions;
	size_t count;
	put_file(w, "a", "1");
	uint64_t made = mvcc_revision(w->m);
	link_to(w, "a", "b");
	put_file(w, "b", "2");
	unlink_of(w, "a");
	assert_int_equal(mvcc_history(w->m, text("a"), &versions, &count), 0);
	assert_int_equal(count, 4);
	assert_int_equal(versions[2].rev.main, made + 2);
	assert_true(versions[3].tombstone);
	free(versions);
	assert_int_equal(mvcc_history(w->m, text("b"), &versions, &count), 0);
	assert_int_equal(count, 3);
	free(versions);
	size_t size;
	char *old = content_at(w, "a", made + 1, &size), *new = content_at(w, "a", made + 2, &size);
	assert_string_equal(old, "1");
	assert_string_equal(new, "2");
	free(old);
	free(new);
}

/* nominal_bytes counts MVCC_KEY_COST for each name, and the content once for the file. */
static void the_quota_of_format_3_counts_content_once(void **state)
{
	struct world *w = *state;
	struct mvcc_stats s;
	put_file(w, "b", "12345");
	link_to(w, "b", "a");
	link_to(w, "b", "c");
	mvcc_stats(w->m, &s);
	assert_int_equal(s.nominal_bytes, 3 * MVCC_KEY_COST + 5);
	put_file(w, "b", "1234567");
	unlink_of(w, "a");
	mvcc_stats(w->m, &s);
	assert_int_equal(s.nominal_bytes, 2 * MVCC_KEY_COST + 7);
	restart_store(w);
	mvcc_stats(w->m, &s);
	assert_int_equal(s.nominal_bytes, 2 * MVCC_KEY_COST + 7);
}

/* mvcc_extends returns 1 if the newer version has only been appended to. */
static void mvcc_extends_recognizes_an_append_through_another_link(void **state)
{
	struct world *w = *state;
	struct record open, now;
	put_file(w, "a", "one");
	link_to(w, "a", "b");
	assert_int_equal(mvcc_get(w->m, text("a"), LATEST_REVISION, &open), 0);
	write_at(w, "b", WRITE_APPEND, /*offset=*/0, " two");
	assert_int_equal(mvcc_get(w->m, text("b"), LATEST_REVISION, &now), 0);
	assert_int_equal(mvcc_extends(w->m, &open, &now), 1);
	record_done(&now);
	put_file(w, "b", "another");
	assert_int_equal(mvcc_get(w->m, text("b"), LATEST_REVISION, &now), 0);
	assert_int_equal(mvcc_extends(w->m, &open, &now), 0);
	record_done(&now);
	record_done(&open);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(hard_link_shares_the_inode_and_content),
		STORY(invalid_links_fail_with_the_posix_errors),
		STORY(changes_to_a_file_show_under_every_hard_link),
		STORY(truncation_keeps_a_concurrent_append_through_another_link),
		STORY(xattrs_are_shared_by_hard_links),
		STORY(file_exists_until_its_last_link_is_removed),
		STORY(a_rename_moves_one_name),
		STORY(a_rename_between_names_of_one_file_does_nothing),
		STORY(an_exchange_keeps_the_number_of_names),
		STORY(names_below_a_renamed_directory_move_with_it),
		STORY(deleting_a_prefix_keeps_hard_links_outside_it),
		STORY(revoking_a_lease_deletes_only_the_leased_link),
		STORY(each_name_has_its_history),
		STORY(the_quota_of_format_3_counts_content_once),
		STORY(mvcc_extends_recognizes_an_append_through_another_link),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
