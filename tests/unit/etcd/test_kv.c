/* Tests etcd's keys on the store: their spelling, ranges, transactions, rights and events.
 *
 * An etcd client's keys are files below a directory, its `root`. "" is the whole tree. A name that
 * can't be a plain file name is escaped with a leading "%", and the escaped name of a file ends in
 * "=". That is also how both "a" and "a/b" can be keys. A directory that a put has created is
 * "implicit".
 *
 * TXN applies a transaction of these steps, and returns its error. DELETE(k, e) deletes the range
 * [k, e), or only k if e is "". `.number` is the lease of a put, or the revision of a KV_RANGE.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * put_file also creates missing directories. last_outcome has the result of the last command.
 * restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "ext/etcd/keys/events.h"
#include "ext/etcd/keys/floor.h"
#include "ext/etcd/keys/query.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/leap.h"
#include "store/tables/user_share.h"

#define PUT(k, v, ...)                                                                             \
	{                                                                                          \
		.type = KV_PUT, .range.key = text(k), .value = text(v), __VA_ARGS__                \
	}
#define DELETE(k, e)                                                                               \
	{                                                                                          \
		.type = KV_DELETE, .range = { text(k), text(e) }                                   \
	}
#define TXN(w, root, ...)                                                                          \
	run_steps(w, root, (struct kv_step[]){__VA_ARGS__},                                        \
		  sizeof((struct kv_step[]){__VA_ARGS__}) / sizeof(struct kv_step))

static const struct kv_range everything = {{"", 1}, {"", 1}}; /* From "\0", without an end. */

static int run_steps(struct world *w, const char *root, struct kv_step *steps, uint32_t count)
{
	struct writer bytes = {0};
	kv_txn_encode(&bytes, &(struct kv_txn){.steps = steps, .count = count});
	int error =
		APPLY(w, .type = COMMAND_KV, .key = text(root), .value = {bytes.data, bytes.size});
	writer_free(&w->last_outcome.result.reply);
	writer_free(&bytes);
	return error;
}

static void put_key(struct world *w, const char *root, const char *key)
{
	assert_int_equal(TXN(w, root, PUT(key, "v", )), 0);
}

static void set_owner(struct world *w, const char *path, uint32_t uid, uint32_t mode)
{
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text(path),
			       .set.mask = SET_PERMISSIONS, .set.uid = uid, .set.gid = uid + 1,
			       .mode = mode),
			 0);
}

static size_t turns; /* Counts the turns of all queries. Each turn has three steps. */

/* Appends the keys that a request returns, each followed by a blank. Returns the count. */
static uint64_t list_keys(const struct kv_space *space, const struct kv_request *request,
			  struct writer *out)
{
	struct kv_query q;
	size_t budget = SIZE_MAX, steps;
	struct kv_result result = {.budget = &budget};
	int more;
	kv_query_begin(&q, space, request, &result);
	do {
		steps = 3;
		turns++;
	} while ((more = kv_query_run(&q, &steps)) > 0);
	assert_int_equal(more, 0);
	for (size_t i = 0; i < result.items_count; i++) {
		writer_raw(out, result.items[i].pair.key.data, result.items[i].pair.key.size);
		writer_u8(out, ' ');
	}
	writer_u8(out, 0);
	kv_query_done(&q);
	kv_result_done(&result);
	assert_true(budget == SIZE_MAX);
	return result.count;
}

/* Asserts all keys below `root`, each followed by a space. */
static void assert_keys(struct world *w, const char *root, const char *expected)
{
	struct kv_space space = {.root = text(root)};
	struct writer keys = {0};
	mvcc_view_open(w->m, &space.view);
	list_keys(&space,
		  &(struct kv_request){.range = everything, .revision = mvcc_revision(w->m)},
		  &keys);
	mvcc_view_close(&space.view);
	assert_string_equal((char *)keys.data, expected);
	writer_free(&keys);
}

/* Checks the events of the last revision. A put is written as +KEY, and a deletion as -KEY. */
static void assert_events(struct world *w, const char *root, const char *expected)
{
	struct kv_space space = {.root = text(root)};
	struct kv_batch batch;
	struct writer line = {0};
	mvcc_view_open(w->m, &space.view);
	assert_int_equal(kv_batch_read(&space, mvcc_revision(w->m), &batch), 0);
	mvcc_view_close(&space.view);
	for (size_t i = 0; i < batch.count; i++) {
		writer_u8(&line, batch.events[i].deletes ? '-' : '+');
		writer_raw(&line, batch.events[i].key.data, batch.events[i].key.size);
	}
	writer_u8(&line, 0);
	assert_string_equal((char *)line.data, expected);
	kv_batch_done(&batch);
	writer_free(&line);
}

/* Each case is {key, path}. The order matters: "a/b" and "d" are escaped because the plain name is
 * taken. */
static void keys_get_their_documented_paths(void **state)
{
	static const char *const cases[][2] = {{"x/y", "x/y"},
					       {"/s/pg", "%/s/pg"},
					       {"a", "a"},
					       {"a/b", "%a/b"},
					       {"d/e", "d/e"},
					       {"d", "%d="},
					       {"t/", "t/%="},
					       {"u/..", "u/%..="},
					       {"app@3", "%app%403="},
					       {"%x", "%%25x="},
					       {"bob@example.org", "bob@example.org"},
					       {"@status", "%%40status="}};
	char key[MVCC_KEY_MAX];
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		put_key(*state, "", cases[i][0]);
		assert_content(*state, cases[i][1], "v");
		assert_true(span_equal((struct span){key, kv_key_of(text(cases[i][1]), key)},
				       text(cases[i][0])));
	}
	assert_keys(*state, "", "%x /s/pg @status a a/b app@3 bob@example.org d d/e t/ u/.. x/y ");
}

/* kv_key_of returns 0 if a path spells no key. Otherwise one key could have several paths. */
static void non_canonical_escaped_name_is_not_a_key(void **state)
{
	static const char *const paths[] = {"%a",      "%%41=", "%%2f=", "%%2F=", "%a=/b",
					    "%a+/%b=", "%a==",  "%=",    "%%4="};
	char key[MVCC_KEY_MAX];
	(void)state;
	for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++)
		assert_int_equal(kv_key_of(text(paths[i]), key), 0);
}

/* Each byte 0xff takes three bytes when escaped, so 1000 of them fit into a path, and 1999 don't.
 * The deletion must also remove the directories that the long name needed. */
static void a_key_whose_path_is_too_long_is_refused(void **state)
{
	char key[2000] = {0};
	memset(key, 0xff, sizeof(key) - 1);
	assert_int_equal(TXN(*state, "", PUT(key, "v", )), -ENAMETOOLONG);
	key[1000] = 0;
	put_key(*state, "", key);
	assert_int_equal(TXN(*state, "", DELETE(key, "")), 0);
	assert_false(mvcc_has_children(((struct world *)*state)->m, text("")));
}

/* "%a=" is the escaped file name for the key "a", and "%d" is the escaped name of the directory
 * "d". */
static void plain_and_escaped_paths_of_one_key_cannot_coexist(void **state)
{
	struct world *w = *state;
	char plain[101] = {0};
	struct writer escaped = {0};
	assert_int_equal(
		TXN(w, "", PUT("a", "", ), PUT("a/b", "", ), PUT("d/e", "", ), PUT("d", "", )), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_MKNOD, .key = text("%a=")), -EEXIST);
	assert_int_equal(APPLY(w, .type = COMMAND_RESERVE, .key = text("%a=")), -EEXIST);
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("%d")), -EEXIST);
	assert_int_equal(APPLY(w, .type = COMMAND_RENAME, .key = text("d/e"), .key2 = text("%a=")),
			 -EEXIST);
	assert_int_equal(APPLY(w, .type = COMMAND_RENAME, .key = text("a"), .key2 = text("%a=")),
			 0);
	assert_events(w, "", "-a+a");
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("a")), -EEXIST);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("a/c")), -EEXIST);
	memset(plain, 'n', sizeof(plain) - 1);
	put_key(w, "", plain);
	kv_segment_escape(text(plain), S_IFREG, &escaped);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = {escaped.data, escaped.size}),
			 -EEXIST);
	writer_free(&escaped);
}

/* "r/m" stays because of its chmod, and "r/f" because of the symlink. Those two give "r" its 4
 * links. */
static void empty_implicit_directories_are_removed_unless_modified(void **state)
{
	struct world *w = *state;
	assert_int_equal(TXN(w, "r", PUT("a/b/1", "", ), PUT("a/b/2", "", ), PUT("m/1", "", ),
			     PUT("f/1", "", )),
			 0);
	restart_store(w);
	set_owner(w, "r/m", /*uid=*/0, 0750);
	assert_int_equal(APPLY(w, .type = COMMAND_SYMLINK, .key = text("r/f/l"), .key2 = text("1")),
			 0);
	assert_int_equal(TXN(w, "r", DELETE("a/b/1", "")), 0);
	assert_int_equal(TXN(w, "r", DELETE("a/b/2", ""), PUT("a/b/3", "", )), 0);
	assert_true(key_exists(w, "r/a/b/3"));
	assert_int_equal(TXN(w, "r", DELETE("a", "z"), DELETE("a", "g")), 0);
	assert_false(key_exists(w, "r/a"));
	assert_true(key_exists(w, "r/m") && key_exists(w, "r/f/l"));
	assert_int_equal(record_of(w, "r").nlink, 4);
}

/* `fork` says that the success branch begins at step 2, and the failure branch at step 3. The
 * failing transactions put a key twice, put and delete it, keep the value of a missing key, read a
 * future revision, or lack a step. None of them may leave "x" behind. */
static void a_transaction_runs_one_branch_wholly_or_not_at_all(void **state)
{
	struct world *w = *state;
	const struct kv_step fork = {.type = KV_IF, .success = 2, .failure = 3, .end = 4};
	const struct kv_step absent = {
		.type = KV_COMPARE, .target = KV_CREATE, .range.key = text("k")};
	assert_int_equal(TXN(w, "", fork, absent, PUT("k", "new", ), PUT("k", "old", )), 0);
	assert_content(w, "k", "new");
	assert_int_equal(TXN(w, "", fork, absent, PUT("k", "new", ), PUT("k", "old", )), 0);
	assert_content(w, "k", "old");
	assert_int_equal(TXN(w, "", PUT("x", "", ), PUT("x", "", )), -EINVAL);
	assert_int_equal(TXN(w, "", PUT("x", "", ), DELETE("a", "z")), -EINVAL);
	assert_int_equal(TXN(w, "", PUT("x", "", ), PUT("y", "", .flags = KV_KEEP_VALUE)), -ENOKEY);
	assert_int_equal(TXN(w, "", PUT("x", "", ), {.type = KV_RANGE, .number = 99}), -ERANGE);
	assert_int_equal(TXN(w, "", fork, absent, PUT("x", "", )), -EBADMSG);
	assert_keys(w, "", "k ");
}

/* ".." and the symlink's name are escaped, and a put replaces a hard link instead of writing
 * through it. */
static void dot_dot_and_links_cannot_escape_the_etcd_root(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "out/secret", "s") | put_file(w, "r-sibling", "s") |
				 make_dir(w, "r"),
			 0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_SYMLINK, .key = text("r/l"), .key2 = text("../out")), 0);
	assert_keys(w, "r", "");
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .key = text("r/h"),
			       .ino = record_of(w, "out/secret").ino),
			 0);
	assert_int_equal(TXN(w, "r", PUT("../out/secret", "x", ), PUT("l/secret", "x", ),
			     PUT("l", "x", ), PUT("h", "x", )),
			 0);
	assert_keys(w, "r", "../out/secret h l l/secret ");
	assert_content(w, "out/secret", "s");
	assert_content(w, "r/h", "x");
	assert_int_equal(record_of(w, "out/secret").nlink, 1);
	assert_int_equal(TXN(w, "r", {.type = KV_DELETE, .range = everything}), 0);
	assert_keys(w, "", "out/secret r-sibling ");
	assert_int_equal(TXN(w, "r/l", PUT("secret", "x", )), -ENOTDIR);
}

/* set_owner makes the group uid + 1. A put over a file clears its set-ID bits. In a sticky
 * directory, it replaces another user's file by a new one. */
static void put_derives_owner_and_mode_from_the_directory(void **state)
{
	struct world *w = *state;
	put_key(w, "r", "first");
	assert_int_equal(record_of(w, "r").mode, S_IFDIR | 0700);
	set_owner(w, "r", /*uid=*/7, 0750);
	put_key(w, "r", "d/k");
	const struct record file = record_of(w, "r/d/k");
	assert_true(file.uid == 7 && file.gid == 8 && file.mode == (S_IFREG | 0640));
	set_owner(w, "r/d/k", /*uid=*/0, 06755);
	put_key(w, "r", "d/k");
	assert_int_equal(record_of(w, "r/d/k").mode, S_IFREG | 0755);
	set_owner(w, "r/d", /*uid=*/0, 01733);
	set_owner(w, "r/d/k", /*uid=*/9, 0666);
	put_key(w, "r", "d/k");
	assert_true(record_of(w, "r/d/k").uid == 0 && record_of(w, "r/d/k").ino != file.ino);
	assert_int_equal(record_of(w, "r/d/k").mode, S_IFREG | 0622);
}

/* The issuing node chose a uid to charge for an etcd user, while the root existed. An `rm -r` can
 * come before the put in the log, which then has to create the root again. */
static void a_new_root_does_not_belong_to_a_user_of_etcd(void **state)
{
	struct world *w = *state;
	struct writer bytes = {0};
	kv_txn_encode(&bytes,
		      &(struct kv_txn){.steps = (struct kv_step[]){PUT("k", "v", )}, .count = 1});
	w->uid = ETCD_UID_FIRST;
	assert_int_equal(APPLY(w, .type = COMMAND_KV, .key = text("above/r"),
			       .format = MVCC_FORMAT_7, .value = {bytes.data, bytes.size}),
			 0);
	writer_free(&w->last_outcome.result.reply);
	writer_free(&bytes);
	assert_int_equal(record_of(w, "above").uid, 0);
	assert_int_equal(record_of(w, "above/r").uid, 0);
	assert_int_equal(record_of(w, "above/r/k").uid, 0);
}

/* A reserved name is one that a mount is about to create. It keeps the implicit directory alive,
 * and a key below it gets an escaped name. */
static void transactions_respect_reservations_and_the_quota(void **state)
{
	struct world *w = *state;
	struct writer bytes = {0};
	put_key(w, "", "d/k");
	assert_int_equal(APPLY(w, .type = COMMAND_RESERVE, .key = text("d/new")), 0);
	assert_int_equal(TXN(w, "", PUT("d/new", "", )), -EBUSY);
	assert_int_equal(TXN(w, "", DELETE("d/k", "")), 0);
	assert_true(key_exists(w, "d"));
	put_key(w, "", "d/new/below");
	assert_true(key_exists(w, "d/%new/below"));
	kv_txn_encode(&bytes,
		      &(struct kv_txn){.steps = &(struct kv_step)PUT("q", "v", ), .count = 1});
	assert_int_equal(APPLY(w, .type = COMMAND_KV, .value = {bytes.data, bytes.size},
			       .checks.budget.live_max = 1),
			 -ENOSPC);
	writer_free(&bytes);
}

/* A lease's scope stands for its root, and lease 1 has none. A chmod keeps a key's lease, but a
 * write or a rename detaches it. */
static void clients_use_only_the_leases_of_their_root(void **state)
{
	struct world *w = *state;
	uint64_t scope = kv_lease_scope(text("r"));
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_GRANT, .lease.id = 1, .lease.ttl_s = 9), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_GRANT, .lease.id = 2, .lease.ttl_s = 9,
			       .lease.scope = scope),
			 0);
	restart_store(w);
	assert_int_equal(TXN(w, "r", PUT("d/k", "", .number = 1)), -ENOENT);
	assert_int_equal(TXN(w, "other", PUT("d/k", "", .number = 2)), -ENOENT);
	assert_int_equal(
		APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = 1, .lease.scope = scope),
		-ENOENT);
	assert_int_equal(TXN(w, "r", PUT("d/k", "", .number = 2), PUT("written", "", .number = 2),
			     PUT("moved", "", .number = 2)),
			 0);
	set_owner(w, "r/d/k", /*uid=*/0, 0600);
	assert_int_equal(write_at(w, "r/written", NO_FLAGS, /*offset=*/0, "x") |
				 rename_with_flags(w, "r/moved", "r/to", NO_FLAGS),
			 0);
	assert_int_equal(record_of(w, "r/d/k").lease, 2);
	assert_int_equal(record_of(w, "r/written").lease | record_of(w, "r/to").lease, 0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = 2, .lease.scope = scope), 0);
	assert_keys(w, "r", "to written ");
	assert_false(key_exists(w, "r/d"));
}

/* A symlink is no key, so renaming one over a key deletes that key. */
static void file_changes_produce_etcd_events(void **state)
{
	struct world *w = *state;
	assert_int_equal(TXN(w, "r", PUT("d/1", "", ), PUT("d/2", "", )), 0);
	assert_events(w, "r", "+d/1+d/2");
	assert_int_equal(rename_with_flags(w, "r/d", "r/e", NO_FLAGS), 0);
	assert_events(w, "r", "-d/1-d/2+e/1+e/2");
	assert_int_equal(rename_with_flags(w, "r/e/1", "out", NO_FLAGS), 0);
	assert_events(w, "r", "-e/1");
	assert_int_equal(APPLY(w, .type = COMMAND_SYMLINK, .key = text("r/l"), .key2 = text("e")),
			 0);
	assert_events(w, "r", "");
	assert_int_equal(rename_with_flags(w, "r/l", "r/e/2", NO_FLAGS), 0);
	assert_events(w, "r", "-e/2");
	assert_int_equal(put_file(w, "r-sibling", "s"), 0);
	assert_events(w, "r", "");
}

static int put_in_format_8(struct world *w, const char *path)
{
	return APPLY(w, .type = COMMAND_PUT, .key = text(path), .value = text("swap"), .mode = 0644,
		     .format = MVCC_FORMAT_8);
}

/* ".k.swp" and "#k#" are files of editors. Renaming one to a normal name creates a key. */
static void swap_files_are_no_keys_from_format_8_on(void **state)
{
	struct world *w = *state;
	put_key(w, "", "d/k");
	assert_int_equal(put_in_format_8(w, "d/.k.swp"), 0);
	assert_events(w, "", "");
	assert_keys(w, "", "d/k ");
	assert_int_equal(TXN(w, "", PUT("d/.k.swp", "", .flags = KV_KEEP_VALUE)), -ENOKEY);
	assert_int_equal(TXN(w, "", DELETE("d/", "d0")), 0);
	assert_events(w, "", "-d/k");
	assert_content(w, "d/.k.swp", "swap");
	assert_int_equal(rename_with_flags(w, "d/.k.swp", "d/k", NO_FLAGS), 0);
	assert_events(w, "", "+d/k");
	assert_int_equal(rename_with_flags(w, "d/k", "d/#k#", NO_FLAGS), 0);
	assert_events(w, "", "-d/k");
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("d/#k#")), 0);
	assert_events(w, "", "");
}

/* The puts lack the mark of format 8, like those of a member that has not heard of it yet. New keys
 * get escaped names, so that the editor's ".k.swp" stays untouched. ".old.swp" is from before
 * format 8, and stays a key. */
static void etcd_client_can_put_a_key_named_like_a_swap_file(void **state)
{
	struct world *w = *state;
	put_key(w, "", ".old.swp");
	assert_int_equal(put_in_format_8(w, ".k.swp"), 0);
	assert_int_equal(TXN(w, "", PUT(".old.swp", "2", ), PUT(".k.swp", "3", ),
			     PUT(".new.swp", "4", ), PUT(".dir.swp/k", "5", )),
			 0);
	assert_events(w, "", "+.old.swp+.k.swp+.new.swp+.dir.swp/k");
	restart_store(w);
	assert_keys(w, "", ".dir.swp/k .k.swp .new.swp .old.swp ");
	assert_content(w, ".old.swp", "2");
	assert_content(w, "%.k.swp=", "3");
	assert_content(w, "%.new.swp=", "4");
	assert_content(w, ".dir.swp/k", "5");
	assert_int_equal(TXN(w, "", DELETE(".old.swp", ""), DELETE(".k.swp", "")), 0);
	assert_events(w, "", "-.old.swp-.k.swp");
	assert_content(w, ".k.swp", "swap");
}

/* A restore makes the revision leap to the time in units of 100 us, so 500 s gives 5000000. If the
 * clock is behind, it leaps by 10^9. The revisions that a leap skips are "lost". mvcc_without_gaps
 * numbers the remaining ones consecutively. */
static void revision_leap_hides_history_from_etcd_but_not_from_files(void **state)
{
	struct world *w = *state;
	uint64_t found;
	put_key(w, "r", "k");
	const int64_t time_ns = mvcc_last_time(w->m);
	assert_int_equal(mvcc_leap(w->m, 500 * SECOND), 0);
	put_key(w, "r", "k");
	/* This clock is behind the revision. */
	assert_int_equal(mvcc_leap(w->m, SECOND), 0);
	restart_store(w);
	assert_int_equal(kv_oldest_revision(w->m, text("any"), &found), 0);
	assert_int_equal(found, 1005000001);
	assert_int_equal(mvcc_last_stored(w->m, /*revision=*/4999999), 2);
	assert_int_equal(mvcc_revision_at(w->m, time_ns, &found), 0);
	assert_int_equal(found, 2);
	const uint64_t revisions[] = {0, 1, 2, 5000000, 5000001, 1005000001};
	for (uint64_t i = 0; i < 6; i++) {
		assert_int_equal(mvcc_without_gaps(w->m, revisions[i]), i);
		assert_int_equal(mvcc_with_gaps(w->m, i), revisions[i]);
		assert_false(mvcc_is_lost(w->m, revisions[i]));
	}
	const uint64_t lost[] = {3, 100, 4999999, 5000002, 1005000000};
	for (size_t i = 0; i < 5; i++)
		assert_true(mvcc_is_lost(w->m, lost[i]));
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 100), 0);
	assert_false(mvcc_is_lost(w->m, /*revision=*/100));
	assert_int_equal(mvcc_revision_at(w->m, time_ns + 1, &found), 0);
	assert_int_equal(found, 5000000);
}

static void revision_leaps_to_the_time_in_units_of_100_microseconds(void **state)
{
	struct world *w = *state;
	const int64_t now_ns = INT64_C(1800000000) * SECOND;
	assert_int_equal(mvcc_leap(w->m, now_ns), 0);
	assert_int_equal(mvcc_revision(w->m), 18000000000000);
	assert_int_equal(mvcc_leap(w->m, now_ns + SECOND), 0);
	assert_int_equal(mvcc_revision(w->m), 18000000010000);
}

/* Otherwise, two restores of one backup would get the same number. */
static void a_leap_from_16_digits_still_follows_the_clock(void **state)
{
	struct world *w = *state;
	struct record top;
	assert_int_equal(mvcc_get(w->m, text(""), LATEST_REVISION, &top), 0);
	mvcc_begin(w->m, mvcc_applied(w->m), w->m->state.term);
	w->m->writing.main = 1799000000000000; /* As after a restore by 0.7.0. */
	top.flags = RECORD_TOUCH;
	mvcc_put(w->m, &top);
	mvcc_end(w->m, /*time_ns=*/0);
	record_done(&top);
	assert_int_equal(mvcc_leap(w->m, INT64_C(1800000000) * SECOND), 0);
	assert_int_equal(mvcc_revision(w->m), 1800000000000000);
}

static void a_batch_has_the_events_on_disk_and_those_in_memory(void **state)
{
	struct world *w = *state;
	struct kv_space space = {.root = text("")};
	struct kv_batch batch;
	put_key(w, "", "a");
	uint64_t first = mvcc_revision(w->m);
	assert_int_equal(mvcc_flush(w->m), 0);
	put_key(w, "", "b");
	mvcc_view_open(w->m, &space.view);
	assert_int_equal(kv_batch_read(&space, first, &batch), 0);
	mvcc_view_close(&space.view);
	size_t count = batch.count;
	kv_batch_done(&batch);
	assert_int_equal(count, 2);
}

static void events_of_the_compact_revision_are_still_readable(void **state)
{
	struct world *w = *state;
	put_key(w, "", "d/k");
	assert_int_equal(TXN(w, "", DELETE("d/k", "")), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
	restart_store(w);
	assert_events(w, "", "-d/k");
}

static int compact_keys(struct world *w, const char *root, uint64_t revision)
{
	return APPLY(w, .type = COMMAND_KV_COMPACT, .key = text(root),
		     .compact.revision = revision);
}

/* KV_COMPACT raises only the oldest revision that etcd's clients of that root may read. -ENODATA
 * means "compacted", and -ERANGE "in the future". The store's own compaction, at the end, counts
 * for all roots. */
static void compact_hides_history_from_one_root_and_deletes_none(void **state)
{
	struct world *w = *state;
	struct record old = {0};
	for (int i = 0; i < 4; i++)
		put_key(w, "r", "k");
	assert_int_equal(compact_keys(w, "r", /*revision=*/0), 0);
	assert_int_equal(compact_keys(w, "r", /*revision=*/0), -ENODATA);
	assert_int_equal(compact_keys(w, "r", /*revision=*/6), -ERANGE);
	assert_int_equal(compact_keys(w, "r", /*revision=*/4), 0);
	assert_int_equal(mvcc_revision(w->m), 5);
	restart_store(w);
	assert_int_equal(compact_keys(w, "r", /*revision=*/4), -ENODATA);
	assert_int_equal(TXN(w, "r", PUT("x", "", ), {.type = KV_RANGE, .number = 3}), -ENODATA);
	assert_false(key_exists(w, "r/x"));
	assert_int_equal(TXN(w, "r", {.type = KV_RANGE, .number = 4}), 0);
	assert_int_equal(TXN(w, "", {.type = KV_RANGE, .number = 2}), 0);
	assert_int_equal(mvcc_get(w->m, text("r/k"), /*revision=*/2, &old), 0);
	record_done(&old);
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 5), 0);
	assert_int_equal(compact_keys(w, "r", /*revision=*/5), -ENODATA);
	assert_int_equal(TXN(w, "r", {.type = KV_RANGE, .number = 4}), -ENODATA);
}

/* An open view keeps its revision readable. The compaction can finish only after the view is
 * closed. */
static void a_view_outlives_a_compaction(void **state)
{
	struct world *w = *state;
	struct kv_space space = {0};
	struct writer keys = {0};
	struct mvcc_stats stats;
	put_key(w, "", "k");
	mvcc_view_open(w->m, &space.view);
	assert_int_equal(TXN(w, "", DELETE("k", "")), 0);
	put_key(w, "", "k/now-a-directory");
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = mvcc_revision(w->m)),
			 0);
	for (int i = 0; i < 20; i++) {
		mvcc_compact_soon(w->m);
		put_key(w, "", "other");
		assert_int_equal(mvcc_flush(w->m), 0);
	}
	list_keys(&space, &(struct kv_request){.range = everything, .revision = 2}, &keys);
	assert_string_equal((char *)keys.data, "k ");
	mvcc_view_close(&space.view);
	do {
		assert_int_equal(mvcc_flush(w->m), 0);
		mvcc_stats(w->m, &stats);
	} while (stats.compacted == 0);
	writer_free(&keys);
}

/* The characters are those that matter for escaping and for the order around "/". */
static void random_key(unsigned *seed, char key[8])
{
	size_t size = 1 + (size_t)rand_r(seed) % 5;
	for (size_t i = 0; i < size; i++)
		key[i] = "//ab%.!0"[rand_r(seed) % 8];
	key[size] = 0;
}

/* Each random range is compared with a filter over the list of all keys. */
static void a_range_has_exactly_the_keys_between_its_ends(void **state)
{
	struct world *w = *state;
	struct kv_space space = {.root = text("r")};
	struct writer all = {0}, got = {0}, expected = {0};
	char from[8], end[8];
	unsigned seed = 1;
	for (int i = 0; i < 600; i++) {
		random_key(&seed, from);
		put_key(w, "r", from);
	}
	mvcc_view_open(w->m, &space.view);
	struct kv_request request = {.range = everything, .revision = mvcc_revision(w->m)};
	assert_true(list_keys(&space, &request, &all) > 300);
	for (int i = 0; i < 2000; i++) {
		uint64_t count = 0;
		random_key(&seed, from);
		random_key(&seed, end);
		request.range = (struct kv_range){text(from), text(end)};
		request.limit = 1 + (uint64_t)i % 20;
		got.size = expected.size = 0;
		for (char *key = (char *)all.data, *blank; (blank = strchr(key, ' '));
		     key = blank + 1)
			if (kv_range_has(&request.range,
					 (struct span){key, (size_t)(blank - key)}) &&
			    count++ < request.limit)
				writer_raw(&expected, key, (size_t)(blank + 1 - key));
		writer_u8(&expected, 0);
		assert_int_equal(list_keys(&space, &request, &got), count);
		assert_string_equal((char *)got.data, (char *)expected.data);
	}
	mvcc_view_close(&space.view);
	writer_free(&all);
	writer_free(&got);
	writer_free(&expected);
}

/* Appends the events of `range` in a batch, with their revisions. */
static void describe_events(const struct kv_batch *b, const struct kv_range *range,
			    struct writer *out)
{
	char line[64];
	for (const struct kv_event *e = b->events; e < b->events + b->count; e++)
		if (kv_range_has(range, e->key))
			writer_raw(out, line,
				   (size_t)snprintf(line, sizeof(line), "%d.%d%c%.*s ",
						    (int)e->stored.main, (int)e->stored.sub,
						    e->deletes ? '-' : '+', (int)e->key.size,
						    (const char *)e->key.data));
}

/* Requires the same events from the index as from the records. Returns the steps in the index. The
 * end is far in the future, so that the index is always the cheaper way. */
static size_t assert_index_events(struct world *w, struct kv_range range, uint64_t from)
{
	struct kv_space space = {.root = text("r")};
	struct writer got = {0}, expected = {0};
	struct kv_batch b;
	size_t steps = 0;
	mvcc_view_open(w->m, &space.view);
	for (uint64_t next = from; next <= mvcc_revision(w->m); kv_batch_done(&b)) {
		assert_int_equal(kv_batch_read(&space, next, &b), 0);
		describe_events(&b, &range, &expected);
		next = b.end;
	}
	for (uint64_t next = from; next <= mvcc_revision(w->m); kv_batch_done(&b)) {
		assert_true(kv_batch_read_range(&space, range, next, 1000000, &steps, &b));
		describe_events(&b, &everything, &got);
		next = b.end;
	}
	mvcc_view_close(&space.view);
	writer_u8(&got, 0);
	writer_u8(&expected, 0);
	assert_string_equal((char *)got.data, (char *)expected.data);
	writer_free(&got);
	writer_free(&expected);
	return steps;
}

/* Changes files below "r" in a random way, which may fail. Paths change their type and spelling. */
static void change_at_random(struct world *w, unsigned *seed)
{
	static const char *const paths[] = {"r/a",   "r/b",  "r/%",      "r/a/a", "r/a/b",
					    "r/b/a", "r/%a", "r/.a.swp", "r/%a=", "out"};
	const char *one = paths[rand_r(seed) % 10], *other = paths[rand_r(seed) % 10];
	char key[8], end[8];
	random_key(seed, key);
	random_key(seed, end);
	key[3] = 0;
	switch (rand_r(seed) % 12) {
	case 0:
		TXN(w, "r", DELETE(key, end));
		break;
	case 1:
		TXN(w, "r", DELETE(key, ""), PUT(end, "v", ));
		break;
	case 2:
		rename_with_flags(w, one, other, NO_FLAGS);
		break;
	case 3:
		rename_with_flags(w, one, other, RENAME_EXCHANGE);
		break;
	case 4:
		APPLY(w, .type = COMMAND_SYMLINK, .key = text(one), .key2 = text("a"));
		break;
	case 5:
		put_in_format_8(w, one);
		break;
	default:
		TXN(w, "r", PUT(key, "v", ));
	}
}

static void the_index_has_the_same_events_as_the_records(void **state)
{
	struct world *w = *state;
	unsigned seed = 1;
	char key[8], end[8];
	for (int i = 0; i < 1000; i++)
		change_at_random(w, &seed);
	assert_index_events(w, everything, 2);
	for (int i = 0; i < 300; i++) {
		const uint64_t from = 2 + (uint64_t)rand_r(&seed) % (mvcc_revision(w->m) - 1);
		if (i == 150)
			restart_store(w);
		random_key(&seed, key);
		random_key(&seed, end);
		key[1 + i % 3] = 0;
		assert_index_events(w, (struct kv_range){text(key), text(end)}, from);
		assert_index_events(w, (struct kv_range){.key = text(key)}, from);
		memcpy(end, key, sizeof(end));
		end[strlen(end) - 1]++;
		assert_index_events(w, (struct kv_range){text(key), text(end)}, from);
	}
}

/* Each "n7" is a key too, so its directory is escaped. "n1" is a prefix of 111 other names. */
static void reading_the_index_visits_no_escaped_siblings(void **state)
{
	struct world *w = *state;
	char key[16];
	for (int i = 0; i < 800; i++) {
		snprintf(key, sizeof(key), i < 400 ? "n%d" : "n%d/addr", i % 400);
		put_key(w, "r", key);
	}
	assert_in_range(assert_index_events(w, (struct kv_range){text("n1/"), text("n10")}, 2), 2,
			16);
	assert_in_range(assert_index_events(w, (struct kv_range){.key = text("n1")}, 2), 2, 16);
}

static void a_key_with_many_versions_is_read_in_parts(void **state)
{
	struct world *w = *state;
	struct kv_space space = {.root = text("r")};
	struct kv_batch b;
	size_t steps = 0;
	for (int i = 0; i < 4000; i++)
		put_key(w, "r", i % 100 == 0 ? "cold" : i % 3 == 0 ? "hot" : "other");
	assert_index_events(w, (struct kv_range){text("a"), text("i")}, 2);
	/* All revisions are of this range, so shared batches are cheaper. */
	mvcc_view_open(w->m, &space.view);
	assert_false(kv_batch_read_range(&space, everything, 2, mvcc_revision(w->m), &steps, &b));
	kv_batch_done(&b);
	mvcc_view_close(&space.view);
}

/* Each event has a copy of its key, and a round keeps several batches. */
static void long_keys_do_not_make_a_batch_from_the_index_large(void **state)
{
	struct world *w = *state;
	struct kv_space space = {.root = text("r")};
	struct kv_batch b;
	size_t steps = 0;
	char key[1024];
	for (int i = 0; i < 4000; i++) {
		snprintf(key, sizeof(key), "%0250d/%0250d/%0250d/%0250d", 0, 0, 0, i % 100);
		put_key(w, "r", key);
	}
	mvcc_view_open(w->m, &space.view);
	assert_false(kv_batch_read_range(&space, everything, 2, 1000000, &steps, &b));
	assert_in_range(b.keys.size, 1, 5 << 19);
	kv_batch_done(&b);
	mvcc_view_close(&space.view);
}

/* Pages through a range with and without bookmarks, and requires equal keys and counts. Each page
 * begins after the last key, or with `overlaps` at it. Returns the turns with bookmarks. A bookmark
 * remembers a range's count from the previous page, so that it needn't be counted again. */
static size_t assert_pages(const struct kv_space *space, struct kv_request request,
			   struct kv_bookmarks *bookmarks, bool overlaps)
{
	struct writer got = {0}, expected = {0};
	char from[32];
	size_t spent = 0;
	for (uint64_t count = UINT64_MAX; count > request.limit;) {
		got.size = expected.size = 0;
		request.bookmarks = NULL;
		count = list_keys(space, &request, &expected);
		request.bookmarks = bookmarks;
		turns = 0;
		assert_int_equal(list_keys(space, &request, &got), count);
		spent += turns;
		assert_string_equal((char *)got.data, (char *)expected.data);
		for (char *rest = (char *)got.data; *rest;)
			snprintf(from, sizeof(from), "%s", strsep(&rest, " "));
		if (count > 0)
			request.range.key = (struct span){from, strlen(from) + !overlaps};
	}
	writer_free(&got);
	writer_free(&expected);
	return spent;
}

static void paging_returns_the_same_with_and_without_bookmarks(void **state)
{
	struct world *w = *state;
	struct kv_space space = {.root = text("r")};
	struct kv_bookmarks bookmarks = {0};
	char from[8], end[8];
	unsigned seed = 2;
	for (int i = 0; i < 300; i++) {
		random_key(&seed, from);
		put_key(w, "r", from);
	}
	mvcc_view_open(w->m, &space.view);
	for (unsigned i = 0; i < 120; i++) {
		struct kv_request request = {.range = everything,
					     .revision = mvcc_revision(w->m) - i % 3 * 40,
					     .limit = 2 + i % 19,
					     .sorts_page = i % 5 > 1};
		random_key(&seed, from);
		random_key(&seed, end);
		if (i % 4 > 0)
			request.range = (struct kv_range){text(from), text(end)};
		/* This page leaves a bookmark that is wrong for the other revisions. */
		struct kv_request other = request;
		struct writer keys = {0};
		other.bookmarks = &bookmarks;
		other.revision -= 20;
		list_keys(&space, &other, &keys);
		writer_free(&keys);
		assert_pages(&space, request, &bookmarks, i % 7 == 0);
	}
	kv_bookmarks_done(&bookmarks);
	mvcc_view_close(&space.view);
}

static void paging_with_bookmarks_takes_linear_time(void **state)
{
	enum { KEYS = 2000 };
	struct world *w = *state;
	struct kv_space space = {0};
	struct kv_bookmarks bookmarks = {0};
	char key[32];
	for (int i = 0; i < KEYS; i++) {
		/* A few names are escaped, so that the scan meets them out of order. */
		snprintf(key, sizeof(key), i % 400 == 399 ? "/%d/%04d@1" : "/%d/%04d", i / 500, i);
		put_key(w, "", key);
	}
	mvcc_view_open(w->m, &space.view);
	const struct kv_request request = {
		.range = everything, .revision = mvcc_revision(w->m), .limit = 20};
	/* Without bookmarks, the scans alone take KEYS * KEYS / 20 / 2 / 3 = 33,000 turns. */
	for (int overlaps = 0; overlaps < 2; overlaps++)
		assert_in_range(assert_pages(&space, request, &bookmarks, overlaps), KEYS,
				4 * KEYS);
	kv_bookmarks_done(&bookmarks);
	mvcc_view_close(&space.view);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(keys_get_their_documented_paths),
		TEST(non_canonical_escaped_name_is_not_a_key),
		TEST(a_key_whose_path_is_too_long_is_refused),
		TEST(plain_and_escaped_paths_of_one_key_cannot_coexist),
		TEST(empty_implicit_directories_are_removed_unless_modified),
		TEST(a_transaction_runs_one_branch_wholly_or_not_at_all),
		TEST(dot_dot_and_links_cannot_escape_the_etcd_root),
		TEST(put_derives_owner_and_mode_from_the_directory),
		TEST(a_new_root_does_not_belong_to_a_user_of_etcd),
		TEST(transactions_respect_reservations_and_the_quota),
		TEST(clients_use_only_the_leases_of_their_root),
		TEST(file_changes_produce_etcd_events),
		TEST(swap_files_are_no_keys_from_format_8_on),
		TEST(etcd_client_can_put_a_key_named_like_a_swap_file),
		TEST(revision_leap_hides_history_from_etcd_but_not_from_files),
		TEST(revision_leaps_to_the_time_in_units_of_100_microseconds),
		TEST(a_leap_from_16_digits_still_follows_the_clock),
		TEST(a_batch_has_the_events_on_disk_and_those_in_memory),
		TEST(events_of_the_compact_revision_are_still_readable),
		TEST(compact_hides_history_from_one_root_and_deletes_none),
		TEST(a_view_outlives_a_compaction),
		TEST(a_range_has_exactly_the_keys_between_its_ends),
		TEST(the_index_has_the_same_events_as_the_records),
		TEST(reading_the_index_visits_no_escaped_siblings),
		TEST(a_key_with_many_versions_is_read_in_parts),
		TEST(long_keys_do_not_make_a_batch_from_the_index_large),
		TEST(paging_returns_the_same_with_and_without_bookmarks),
		TEST(paging_with_bookmarks_takes_linear_time),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
