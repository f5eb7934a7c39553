/* Tests drafts in apply: rollbacks of random histories, invalid or abandoned uploads, and the
 * undo.
 *
 * A draft begins with DRAFT_PUBLISH or DRAFT_ROLLBACK, and ends with a commit. STEP applies one
 * such step, and returns its error. A draft is identified by a lease, and revoking that abandons
 * the draft (-ESRCH afterwards). A commit with confirm_s leaves a pending "undo": unless the
 * publish is confirmed, the end of the lease rolls it back. Most tests work on the tree "t".
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * put_file also creates missing directories. last_outcome has the result of the last command.
 * restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "base/crc32c.h"
#include "store/command/acl.h"
#include "store/mvcc/dump.h"
#include "store/mvcc/leap.h"
#include "store/tables/draft.h"

enum { NO_QUOTA = 0, KEY_LEASE = 5 };

#define LEASE 77u
#define LARGE (9u << 20) /* This is more than one command copies. */

static char filler[LARGE];
static struct draft_outcome outcome; /* The outcome of the last step. */
static uint32_t format;              /* The format of the next steps. */
static bool other_draft;             /* Steps go to a second draft. */

/* `quota` limits the live data, and `space` is the free disk space, both in bytes. */
static int step_within(struct world *w, uint64_t quota, uint64_t space, struct draft_step s)
{
	struct writer value = {0};
	draft_step_encode(&value, &s);
	int err =
		APPLY(w, .type = COMMAND_DRAFT, .lease.id = LEASE + other_draft, .format = format,
		      .value = {value.data, value.size}, .space.quota = quota, .space.room = space);
	struct reader reply =
		reader_over(w->last_outcome.result.reply.data, w->last_outcome.result.reply.size);
	draft_outcome_decode(&reply, &outcome);
	writer_free(&w->last_outcome.result.reply);
	writer_free(&value);
	return err;
}
#define STEP(w, ...)                                                                               \
	step_within(w, NO_QUOTA, /*space=*/UINT64_MAX, (struct draft_step){.verb = __VA_ARGS__})

/* A commit that has much old content to copy does a part, and must be repeated. */
static void roll_back(struct world *w, const char *path, uint64_t revision)
{
	assert_int_equal(STEP(w, DRAFT_ROLLBACK, .path = text(path), .revision = revision), 0);
	do
		assert_int_equal(STEP(w, DRAFT_COMMIT), 0);
	while (outcome.left_bytes > 0);
}

static void begin_publish(struct world *w, const struct tree_entry *entries, uint32_t count)
{
	struct writer data = {0};
	for (uint32_t i = 0; i < count; i++)
		tree_entry_encode(&data, &entries[i]);
	assert_int_equal(STEP(w, DRAFT_PUBLISH, .path = text("t"), .revision = mvcc_revision(w->m),
			      .count = count),
			 0);
	assert_int_equal(STEP(w, DRAFT_ENTRIES, .data = {data.data, data.size}), 0);
	writer_free(&data);
}

static int send_block(struct world *w, uint32_t entry, uint32_t number)
{
	struct writer data = {0};
	draft_block_encode(&data, &(struct draft_block){entry, number, {filler, MVCC_BLOCK_BYTES}});
	int err = STEP(w, DRAFT_BLOCKS, .data = {data.data, data.size});
	writer_free(&data);
	return err;
}

static int revoke_draft_lease(struct world *w)
{
	return APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = LEASE);
}

/* Asserts how many file blocks, and how many chunks of uploaded entries, are in LMDB. */
static void assert_stored(struct world *w, uint64_t blocks, uint64_t chunks)
{
	struct mvcc_dump *dump;
	struct dump_manifest manifest;
	assert_int_equal(mvcc_flush(w->m), 0);
	assert_int_equal(mvcc_dump_open(w->m, &dump), 0);
	assert_int_equal(dump_manifest_decode(mvcc_dump_manifest(dump), &manifest), 0);
	mvcc_dump_close(dump);
	assert_int_equal(manifest.entries[1], blocks);
	assert_int_equal(manifest.entries[3], chunks);
}

/* --- random histories --- */

static const char *const keys[] = {"t/a",   "t/b",     "t/a/a", "t/a/b", "t/a.b",
				   "t/b/a", "t/a/a/a", "t/c",   "t.x",   "u"};
#define KEYS 10u
#define KEYS_INSIDE 8u

/* Returns 0 if the key does not exist at that revision. */
static uint64_t ino_at(struct world *w, const char *key, uint64_t revision)
{
	struct record r = {0};
	uint64_t ino = mvcc_get(w->m, text(key), revision, &r) == 0 ? r.ino : 0;
	record_done(&r);
	return ino;
}

/* Many of these commands are refused, which is fine. */
static void change_something(struct world *w, unsigned *seed)
{
	static const size_t sizes[] = {0, 5, 4096, 4097, 40000, 70000};
	const char *key = keys[rand_r(seed) % KEYS], *other = keys[rand_r(seed) % KEYS];
	unsigned kind = rand_r(seed) % 10, n = (unsigned)rand_r(seed);
	if (kind < 3)
		APPLY(w, .type = COMMAND_PUT, .key = text(key),
		      .value = {filler + kind, sizes[n % 6]});
	else if (kind == 3)
		APPLY(w, .type = COMMAND_DELETE, .key = text(key), .delete.recursive = true);
	else if (kind == 4)
		rename_with_flags(w, key, other, NO_FLAGS);
	else if (kind == 5)
		APPLY(w, .type = COMMAND_SYMLINK, .key = text(key), .key2 = text(other));
	else if (kind == 6)
		APPLY(w, .type = COMMAND_SETATTR, .key = text(key),
		      .set.mask = n % 2 ? SET_MODE : SET_UID, .mode = n % 0777, .set.uid = n % 3);
	else if (kind == 7)
		APPLY(w, .type = COMMAND_SETXATTR, .key = text(key), .key2 = text("user.x"),
		      .value = text(other));
	else if (ino_at(w, other, LATEST_REVISION))
		APPLY(w, .type = COMMAND_LINK, .key = text(key),
		      .ino = ino_at(w, other, LATEST_REVISION));
}

/* Describes keys[i] at a revision, or writes "" if it is missing. `names` is a mask of its hard
 * links on the same side of the border of "t". The first KEYS_INSIDE keys are inside. */
static void describe(struct world *w, unsigned i, uint64_t revision, char out[128])
{
	struct record r = {0};
	unsigned names = 0;
	size_t size;
	out[0] = '\0';
	if (mvcc_get(w->m, text(keys[i]), revision, &r) != 0)
		return;
	for (unsigned j = 0; j < KEYS; j++)
		names |= (unsigned)((i < KEYS_INSIDE) == (j < KEYS_INSIDE) &&
				    ino_at(w, keys[j], revision) == r.ino)
			 << j;
	char *content = content_at(w, keys[i], revision, &size);
	snprintf(out, 128, "%s mode %o uid %u names %x links %u content %x xattrs %x", keys[i],
		 r.mode, r.uid, names, S_ISDIR(r.mode) ? r.nlink : 0, crc32c(0, content, size),
		 crc32c(0, r.xattrs.data, r.xattrs.size));
	free(content);
	record_done(&r);
}

static int check_link_count(void *ctx, const struct record *r)
{
	struct mvcc_list names;
	assert_int_equal(mvcc_names_of(ctx, r->ino, &names), 0);
	assert_true(S_ISDIR(r->mode) || r->nlink == names.count);
	mvcc_list_done(&names);
	return 0;
}

/* Each round rolls "t" back by up to 18 revisions, in one new revision. Unchanged files keep their
 * inode numbers, and a second rollback changes nothing. */
static void rollback_restores_random_trees_and_touches_nothing_outside(void **state)
{
	struct world *w = *state;
	char is[128], wanted[128], was[128];
	unsigned seed = 1;
	assert_int_equal(make_dir(w, "t"), 0);
	for (int round = 0; round < 120; round++) {
		for (int i = 0; i < 8; i++)
			change_something(w, &seed);
		uint64_t before = mvcc_revision(w->m),
			 then = before - (uint64_t)rand_r(&seed) % (before < 20 ? before - 1 : 19);
		roll_back(w, "t", then);
		assert_in_range(mvcc_revision(w->m), before, before + 1);
		for (unsigned i = 0; i < KEYS; i++) {
			describe(w, i, LATEST_REVISION, is);
			describe(w, i, before, was);
			describe(w, i, i < KEYS_INSIDE ? then : before, wanted);
			assert_string_equal(is, wanted);
			if (strcmp(was, is) == 0)
				assert_int_equal(ino_at(w, keys[i], LATEST_REVISION),
						 ino_at(w, keys[i], before));
		}
		assert_int_equal(mvcc_range(w->m, text(""), text(""), LATEST_REVISION, /*limit=*/0,
					    check_link_count, w->m),
				 0);
		roll_back(w, "t", then);
		assert_false(w->last_outcome.result.changed);
	}
}

/* --- uploads --- */

static const struct tree_entry directory = {.key = {"t", 1}, .mode = S_IFDIR | 0755};
static const struct tree_entry two_blocks = {.key = {"t/f", 3},
					     .mode = S_IFREG | 0644,
					     .source = TREE_BLOCKS,
					     .size = 2 * MVCC_BLOCK_BYTES};

/* One of the two stored blocks belongs to "neighbour", and must stay. The final compaction would be
 * refused if the draft still existed. */
static void an_abandoned_upload_leaves_nothing(void **state)
{
	struct world *w = *state;
	begin_publish(w, (struct tree_entry[]){directory, two_blocks}, /*count=*/2);
	assert_int_equal(send_block(w, /*entry=*/1, /*number=*/0), 0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_PUT, .key = text("neighbour"), .value = {filler, 5000}),
		0);
	restart_store(w);
	assert_stored(w, /*blocks=*/2, /*chunks=*/1);
	assert_int_equal(send_block(w, /*entry=*/1, /*number=*/1), 0);
	assert_int_equal(revoke_draft_lease(w), 0);
	assert_stored(w, /*blocks=*/1, /*chunks=*/0);
	assert_int_equal(STEP(w, DRAFT_COMMIT), -ESRCH);
	assert_false(key_exists(w, "t"));
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 2), 0);
}

static void assert_stale_and_begin_again(struct world *w)
{
	const uint64_t revision = mvcc_revision(w->m);
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), -ESTALE);
	assert_int_equal(mvcc_revision(w->m), revision);
	assert_int_equal(revoke_draft_lease(w), 0);
	begin_publish(w, &directory, /*count=*/1);
}

/* The first commit is malformed, because this kind needs format 7. "t.beside" is outside the
 * tree. */
static void a_conditional_commit_fails_after_any_change_of_its_tree(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "old/d/f", "1"), 0);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), -EBADMSG);
	format = MVCC_FORMAT_7;
	assert_int_equal(put_file(w, "t/d/f", "1"), 0);
	assert_stale_and_begin_again(w);
	assert_int_equal(put_file(w, "t/d/f", "2"), 0);
	assert_stale_and_begin_again(w);
	assert_int_equal(rename_with_flags(w, "old/d/f", "t/d/f", NO_FLAGS), 0);
	assert_stale_and_begin_again(w);
	assert_int_equal(rename_with_flags(w, "t", "away", NO_FLAGS), 0);
	assert_stale_and_begin_again(w);
	assert_int_equal(rename_with_flags(w, "away", "t", NO_FLAGS), 0);
	assert_stale_and_begin_again(w);
	assert_int_equal(put_file(w, "t.beside", "1"), 0);
	assert_int_equal(STEP(w, DRAFT_COMMIT_IF_UNCHANGED), 0);
	assert_false(key_exists(w, "t/d"));
	format = 0;
}

/* mvcc_leap skips revisions, as a restore from a backup does. What a client saw before that may be
 * lost. A rollback across the leap is still allowed. */
static void a_publish_cannot_build_on_a_revision_from_before_a_restore(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "t/f", "1"), 0);
	const uint64_t saved = mvcc_revision(w->m);
	assert_int_equal(mvcc_leap(w->m, INT64_C(1000000000)), 0);
	for (uint64_t seen = saved; seen < saved + 3; seen++)
		assert_int_equal(
			STEP(w, DRAFT_PUBLISH, .path = text("t"), .revision = seen, .count = 1),
			-ESTALE);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT), 0);
	roll_back(w, "t", saved);
	assert_true(key_exists(w, "t/f"));
}

static void commit_new_fails_if_the_tree_has_appeared_or_is_not_empty(void **state)
{
	struct world *w = *state;
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(make_dir(w, "t"), 0);
	assert_int_equal(STEP(w, DRAFT_COMMIT_NEW), -EEXIST);
	assert_int_equal(revoke_draft_lease(w), 0);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT_NEW), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/f"), .value = text("x")), 0);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT_NEW), -EEXIST);
	assert_true(key_exists(w, "t/f"));
}

/* The refused blocks are out of order, of an unknown entry, and repeated. The file takes 64 KiB.
 * The commit replaces the whole tree, including what was put meanwhile. */
static void commit_needs_all_blocks_in_order_and_enough_quota(void **state)
{
	struct world *w = *state;
	begin_publish(w, (struct tree_entry[]){directory, two_blocks}, /*count=*/2);
	assert_int_equal(send_block(w, /*entry=*/1, /*number=*/1), -EINVAL);
	assert_int_equal(send_block(w, /*entry=*/2, /*number=*/0), -EINVAL);
	assert_int_equal(send_block(w, /*entry=*/1, /*number=*/0), 0);
	assert_int_equal(send_block(w, /*entry=*/1, /*number=*/0), -EINVAL);
	assert_int_equal(STEP(w, DRAFT_COMMIT), -EINVAL);
	assert_int_equal(send_block(w, /*entry=*/1, /*number=*/1), 0);
	assert_int_equal(put_file(w, "t/meanwhile", "x"), 0);
	assert_int_equal(step_within(w, /*quota=*/60000, /*space=*/UINT64_MAX,
				     (struct draft_step){.verb = DRAFT_COMMIT}),
			 -ENOSPC);
	assert_int_equal(STEP(w, DRAFT_COMMIT), 0);
	assert_false(key_exists(w, "t/meanwhile"));
	assert_stored(w, /*blocks=*/2, /*chunks=*/0);
}

static void duplicate_unsorted_or_orphaned_entries_are_refused(void **state)
{
	struct world *w = *state;
	static const char *const wrong[] = {"t/b",         "t/a", "t/b/below-a-file",
					    "t/no/parent", "u",   "t/../u"};
	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++) {
		begin_publish(w,
			      (struct tree_entry[]){directory,
						    {.key = text("t/b"), .mode = S_IFREG},
						    {.key = text(wrong[i]), .mode = S_IFREG}},
			      /*count=*/3);
		assert_int_equal(STEP(w, DRAFT_COMMIT), -EINVAL);
		assert_int_equal(revoke_draft_lease(w), 0);
	}
	assert_int_equal(mvcc_revision(w->m), 1);
}

/* --- undoing --- */

/* Revision 2 has the large file, and the publish at revision 3 deletes it. Without a confirmation,
 * revoking the draft's lease undoes the publish. The undo copies the file in three steps, each with
 * its own revoke, and survives restarts between them. */
static void pending_undo_blocks_compaction_and_copies_large_files_in_steps(void **state)
{
	struct world *w = *state;
	size_t size;
	assert_int_equal(
		APPLY(w, .type = COMMAND_PUT, .key = text("t/large"), .value = {filler, LARGE}), 0);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT, .confirm_s = 60), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 3), -EALREADY);
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 2), 0);
	for (int i = 0; i < 3; i++) {
		assert_false(key_exists(w, "t/large"));
		restart_store(w);
		assert_int_equal(revoke_draft_lease(w), 0);
	}
	assert_int_equal(w->last_outcome.result.undone, 3);
	assert_int_equal(STEP(w, DRAFT_CONFIRM, .revision = 3), -ESRCH);
	roll_back(w, "t", /*revision=*/2);
	assert_int_equal(mvcc_revision(w->m), 4);
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 4), 0);
	char *content = content_at(w, "t/large", LATEST_REVISION, &size);
	assert_true(size == LARGE && memcmp(content, filler, LARGE) == 0);
	free(content);
}

/* Revision 3 has the file of 9000 bytes, which fits neither limit of 8000. */
static void rollback_needs_free_space_and_restores_parent_directories(void **state)
{
	struct world *w = *state;
	const struct draft_step commit = {.verb = DRAFT_COMMIT};
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("private"), .mode = 0700), 0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_PUT, .key = text("private/f"), .value = {filler, 9000}),
		0);
	assert_int_equal(
		APPLY(w, .type = COMMAND_DELETE, .key = text("private"), .delete.recursive = true),
		0);
	assert_int_equal(STEP(w, DRAFT_ROLLBACK, .path = text("private/f"), .revision = 3), 0);
	assert_int_equal(step_within(w, /*quota=*/8000, /*space=*/UINT64_MAX, commit), -ENOSPC);
	assert_int_equal(step_within(w, NO_QUOTA, /*space=*/8000, commit), -ENOSPC);
	assert_int_equal(revoke_draft_lease(w), 0);
	roll_back(w, "private/f", /*revision=*/3);
	assert_int_equal(record_of(w, "private").mode, S_IFDIR | 0700);
}

/* Revision 3 has "t/file" and the first "t/alive". Leased keys keep their newer content, and
 * "t/file" stays a directory because a leased key is below it. */
static void rollback_keeps_leased_keys_and_their_directories(void **state)
{
	struct world *w = *state;
	assert_int_equal(
		APPLY(w, .type = COMMAND_LEASE_GRANT, .lease.id = KEY_LEASE, .lease.ttl_s = 60), 0);
	assert_int_equal(put_file(w, "t/file", "x"), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/alive"), .value = text("old"),
			       .write.flags = WRITE_LEASED, .lease.id = KEY_LEASE),
			 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/alive"),
			       .value = text("newer"), .write.flags = WRITE_LEASED,
			       .lease.id = KEY_LEASE),
			 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/a/b/held"),
			       .write.flags = WRITE_LEASED, .lease.id = KEY_LEASE),
			 0);
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("t/file")), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/file/b/held"),
			       .write.flags = WRITE_LEASED, .lease.id = KEY_LEASE),
			 0);
	assert_int_equal(put_file(w, "t/a/c/plain", "x"), 0);
	roll_back(w, "t", /*revision=*/3);
	assert_true(key_exists(w, "t/a/b/held") && key_exists(w, "t/a/b"));
	assert_false(key_exists(w, "t/a/c"));
	assert_true(key_exists(w, "t/file/b/held"));
	assert_false(S_ISREG(record_of(w, "t/file").mode));
	assert_int_equal(record_of(w, "t/a").nlink, 3);
	assert_int_equal(record_of(w, "t/alive").size, 5);
	roll_back(w, "t", /*revision=*/1);
	assert_int_equal(outcome.deleted, 0);
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = KEY_LEASE), 0);
	assert_int_equal(w->last_outcome.result.count, 3);
}

/* The undo has to restore 9000 bytes. -EDQUOT refuses a publish whose undo would not fit. A failed
 * undo can be repeated, and takes two steps here. */
static void undo_needs_free_space_at_publish_and_when_it_runs(void **state)
{
	struct world *w = *state;
	const struct draft_step commit = {.verb = DRAFT_COMMIT, .confirm_s = 60};
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("t/f"), .value = {filler, 9000}),
			 0);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(step_within(w, NO_QUOTA, /*space=*/8000, commit), -EDQUOT);
	assert_int_equal(step_within(w, NO_QUOTA, /*space=*/99000, commit), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = LEASE,
			       .author.known = true, .space.room = 8000),
			 -ENOSPC);
	assert_stored(w, /*blocks=*/1, /*chunks=*/0);
	for (int i = 0; i < 2; i++)
		assert_int_equal(APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = LEASE,
				       .author.known = true, .space.room = 99000),
				 0);
	assert_true(key_exists(w, "t/f"));
}

/* Asserts that the commit fails with `space` bytes free, and abandons the draft. */
static void assert_needs_more_than(struct world *w, uint64_t space)
{
	assert_int_equal(step_within(w, NO_QUOTA, space, (struct draft_step){.verb = DRAFT_COMMIT}),
			 -ENOSPC);
	assert_int_equal(revoke_draft_lease(w), 0);
}

/* Space is needed to restore content, to store a file again with its xattr, and for the default ACL
 * that new directories inherit. The rollback to revision 1 only deletes. */
static void draft_needs_free_space_for_changes_but_not_for_deletions(void **state)
{
	struct world *w = *state;
	static const char acl[] =
		"\2\0\0\0\1\0\7\0\377\377\377\377\4\0\5\0\377\377\377\377\40\0\5\0\377\377\377\377";
	const struct tree_entry file = {.key = text("t/f"), .mode = S_IFREG | 0600},
				below = {.key = text("t/d"), .mode = S_IFDIR};
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = file.key, .value = {filler, 9000}),
			 0);
	assert_int_equal(put_file(w, "t/f", "x"), 0);
	assert_int_equal(STEP(w, DRAFT_ROLLBACK, .path = text("t"), .revision = 2), 0);
	assert_needs_more_than(w, /*space=*/8000);
	assert_int_equal(APPLY(w, .type = COMMAND_SETXATTR, .key = file.key, .key2 = text("user.x"),
			       .value = {filler, 3000}),
			 0);
	begin_publish(w, (struct tree_entry[]){directory, file}, /*count=*/2);
	assert_needs_more_than(w, /*space=*/3000);
	assert_int_equal(STEP(w, DRAFT_ROLLBACK, .path = text("t"), .revision = 1), 0);
	assert_int_equal(
		step_within(w, /*quota=*/1, /*space=*/0, (struct draft_step){.verb = DRAFT_COMMIT}),
		0);
	assert_int_equal(APPLY(w, .type = COMMAND_SETXATTR, .key2 = text(ACL_DEFAULT),
			       .value = {acl, sizeof(acl) - 1}),
			 0);
	begin_publish(w, (struct tree_entry[]){directory, below}, /*count=*/2);
	assert_needs_more_than(w, 2 * (DRAFT_KEY_COST + sizeof(ACL_DEFAULT) + sizeof(acl)));
}

/* Revision 2 is the publish itself, so the undo must still remove "t". */
static void rollback_to_the_published_revision_keeps_the_pending_undo(void **state)
{
	struct world *w = *state;
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT, .confirm_s = 60), 0);
	assert_int_equal(put_file(w, "t/later", "x"), 0);
	other_draft = true;
	roll_back(w, "t", /*revision=*/2);
	other_draft = false;
	assert_int_equal(revoke_draft_lease(w), 0);
	assert_false(key_exists(w, "t"));
}

/* Publishes "t" with an undo and deletes it again. Then rolls `path` back to the revision before
 * the publish, which changes nothing. Returns whether the undo still deletes later work. */
static bool undo_outlasts_rollback(struct world *w, const char *path, int error)
{
	uint64_t before = mvcc_revision(w->m);
	begin_publish(w, &directory, /*count=*/1);
	assert_int_equal(STEP(w, DRAFT_COMMIT, .confirm_s = 60), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("t")), 0);
	other_draft = true;
	int begun = STEP(w, DRAFT_ROLLBACK, .path = text(path), .revision = before);
	int committed = begun ? begun : STEP(w, DRAFT_COMMIT);
	other_draft = false;
	assert_int_equal(committed, error);
	assert_int_equal(mvcc_revision(w->m), before + 2);
	assert_int_equal(put_file(w, "t/later", "x"), 0);
	revoke_draft_lease(w);
	bool undone = !key_exists(w, "t/later");
	APPLY(w, .type = COMMAND_DELETE, .key = text("t"), .delete.recursive = true);
	return undone;
}

/* The rollback must cover the published tree: "" and "t" do, but "u" and "t/part" don't. */
static void a_rollback_with_nothing_to_change_cancels_the_undo(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "u", "x"), 0);
	assert_false(undo_outlasts_rollback(w, "", /*error=*/0));
	assert_false(undo_outlasts_rollback(w, "t", /*error=*/0));
	assert_true(undo_outlasts_rollback(w, "u", /*error=*/0));
	assert_true(undo_outlasts_rollback(w, "t/part", -ENOENT));
}

/* In a small tree, a file of this size takes three steps. */
static void a_tree_of_many_keys_is_copied_in_larger_steps(void **state)
{
	struct world *w = *state;
	char key[16];
	for (int i = 0; i < 1200; i++) {
		snprintf(key, sizeof(key), "t/%d", i);
		assert_int_equal(put_file(w, key, ""), 0);
	}
	assert_int_equal(
		APPLY(w, .type = COMMAND_PUT, .key = text("t/large"), .value = {filler, LARGE}), 0);
	assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("t/large")), 0);
	assert_int_equal(
		STEP(w, DRAFT_ROLLBACK, .path = text("t"), .revision = mvcc_revision(w->m) - 1), 0);
	for (int i = 0; i < 2; i++)
		assert_int_equal(STEP(w, DRAFT_COMMIT), 0);
	assert_true(key_exists(w, "t/large"));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(rollback_restores_random_trees_and_touches_nothing_outside),
		STORY(an_abandoned_upload_leaves_nothing),
		STORY(a_conditional_commit_fails_after_any_change_of_its_tree),
		STORY(a_publish_cannot_build_on_a_revision_from_before_a_restore),
		STORY(commit_new_fails_if_the_tree_has_appeared_or_is_not_empty),
		STORY(commit_needs_all_blocks_in_order_and_enough_quota),
		STORY(duplicate_unsorted_or_orphaned_entries_are_refused),
		STORY(pending_undo_blocks_compaction_and_copies_large_files_in_steps),
		STORY(rollback_needs_free_space_and_restores_parent_directories),
		STORY(rollback_keeps_leased_keys_and_their_directories),
		STORY(undo_needs_free_space_at_publish_and_when_it_runs),
		STORY(draft_needs_free_space_for_changes_but_not_for_deletions),
		STORY(rollback_to_the_published_revision_keeps_the_pending_undo),
		STORY(a_rollback_with_nothing_to_change_cancels_the_undo),
		STORY(a_tree_of_many_keys_is_copied_in_larger_steps),
	};
	for (size_t i = 0; i < LARGE; i++)
		filler[i] = (char)(i % 251);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
