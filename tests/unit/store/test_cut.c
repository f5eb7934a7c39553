/* Tests what cuts hide and delete, and how a path's history is erased.
 *
 * A cut has the keys in [start, end), and the revisions in [from, until). Reading there gives
 * -ENODATA, except for the version of a file that is still current at `until`. An "erasure" is a
 * cut that also removes the bytes from LMDB's file. erase_path starts one for a path, and
 * await_reclaimed waits for the sweep.
 *
 * The fixture `l` is a leader with its own store, l->world.m, and a simulated clock. LEADER_APPLY
 * applies a command that must succeed. It returns the store's revision, as do save_text and
 * save_noise, which saves bytes that do not compress. error_of_get and has_content read a key at a
 * revision. */
#include "store/mvcc/cut/messages.h"
#include "tests/unit/fixtures/history.h"

#include "base/clock.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/dump.h"
#include "store/mvcc/view.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/sendfile.h>

#define LARGE (3 * MVCC_BLOCK_BYTES)
#define SECRET "hunter2-hunter2-hunter2"

static int try_cut(struct leader *l, struct cut c)
{
	struct writer list = {0};
	c.reason = c.reason ? c.reason : CUT_BUDGET;
	cut_encode(&list, &c);
	const int error = APPLY(&l->world, .type = COMMAND_CUT, .format = MVCC_FORMAT_10,
				.value = span_of_writer(&list));
	writer_free(&list);
	return error;
}

static void cut(struct leader *l, const char *start, const char *end, uint64_t from, uint64_t until)
{
	assert_int_equal(try_cut(l, (struct cut){text(start), text(end), from, until, 0}), 0);
}

/* Returns the table of cuts, with each cut as "START-END:FROM-UNTIL ". */
static const char *table_text(struct leader *l)
{
	static char out[512];
	struct writer list = {0};
	int size = 0;
	mvcc_cuts_below(l->world.m, (struct span){0}, &list);
	struct reader r = reader_over(list.data, list.size);
	out[0] = '\0';
	for (struct cut c; cut_next(&r, &c);)
		size += snprintf(out + size, sizeof(out) - (size_t)size, "%.*s-%.*s:%d-%d ",
				 (int)c.start.size, (const char *)c.start.data, (int)c.end.size,
				 (const char *)c.end.data, (int)c.from, (int)c.until);
	writer_free(&list);
	return out;
}

/* Returns whether the bytes are anywhere in LMDB's file, even in free pages. */
static bool file_has(struct leader *l, struct span bytes)
{
	char path[512];
	struct stat st;
	snprintf(path, sizeof(path), "%s/data.mdb", l->world.dir);
	const int fd = open(path, O_RDONLY);
	assert_int_equal(fstat(fd, &st), 0);
	void *map = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	const bool found = memmem(map, (size_t)st.st_size, bytes.data, bytes.size);
	munmap(map, (size_t)st.st_size);
	close(fd);
	return found;
}

/* Returns whether a snapshot of the store would contain the bytes. */
static bool dump_has(struct leader *l, struct span bytes)
{
	struct mvcc_dump *d;
	struct dump_position at = {0};
	struct writer all = {0};
	int more;
	assert_int_equal(mvcc_dump_open(l->world.m, &d), 0);
	while ((more = mvcc_dump_read(d, &at, &all)) > 0)
		continue;
	assert_int_equal(more, 0);
	const bool found = memmem(all.data, all.size, bytes.data, bytes.size);
	mvcc_dump_close(d);
	writer_free(&all);
	return found;
}

static void await_erasure(struct leader *l, enum erasure_state state)
{
	const int64_t end_ns = clock_mono_ns() + 60 * SECOND;
	while (mvcc_erasure(l->world.m).state != state) {
		assert_true(clock_mono_ns() < end_ns);
		poll(NULL, 0, 1);
	}
}

static void rename_key(struct leader *l, const char *from, const char *to)
{
	LEADER_APPLY(l, .type = COMMAND_RENAME, .key = text(from), .key2 = text(to));
}

/* The checks run before the sweep, after it, and after a restart. "d/file" never existed, but lies
 * in the range. "d" can't be listed at revisions where the cut may hide one of its entries. */
static void a_cut_hides_the_same_before_and_after_its_sweep(void **state)
{
	struct leader *l = *state;
	struct mvcc_view view;
	LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("d"), .mode = 0755);
	const uint64_t before = save_text(l, "d/other", "stays");
	const uint64_t first = save_text(l, "d/f", "one"), second = save_text(l, "d/f", "two");
	const uint64_t end = save_text(l, "d/other", "new");
	mvcc_view_open(l->world.m, &view); /* It holds the sweep back. */
	cut(l, "d/f", "d/g", first, end);
	for (int swept = 0; swept < 3; swept++) {
		assert_int_equal(mvcc_sweep_is_pending(l->world.m), swept == 0);
		assert_int_equal(error_of_get(l, "d/f", before), -ENOENT);
		assert_int_equal(error_of_get(l, "d/f", first), -ENODATA);
		assert_int_equal(error_of_get(l, "d/file", first), -ENODATA);
		assert_true(has_content(l, "d/f", second, text("two")));
		assert_true(has_content(l, "d/other", first, text("stays")));
		assert_int_equal(error_of_list(l, "d", before), 0);
		assert_int_equal(error_of_list(l, "d", second), -ENODATA);
		assert_int_equal(error_of_list(l, "d", end), 0);
		assert_int_equal(error_of_list(l, "", second), 0);
		mvcc_view_close(&view);
		await_reclaimed(l->world.m);
		if (swept == 1)
			leader_restart(l);
	}
}

/* The first cut stays below "a". The second could hide an entry of the root, such as "c". */
static void a_cut_across_two_subdirectories_hides_their_parent(void **state)
{
	struct leader *l = *state;
	const uint64_t first = save_text(l, "f", "one"), second = save_text(l, "f", "two");
	cut(l, "a/x", "a0", first, second);
	assert_int_equal(error_of_list(l, "", first), 0);
	cut(l, "b/x", "c/y", first, second);
	assert_int_equal(error_of_list(l, "", first), -ENODATA);
}

/* The last cut follows a compaction, which has made the cut of "b" unnecessary. */
static void overlapping_cuts_are_joined_and_compacted_ones_forgotten(void **state)
{
	struct leader *l = *state;
	for (int i = 0; i < 9; i++)
		save_text(l, "z", "x");
	cut(l, "b", "d", /*from=*/3, /*until=*/5);
	cut(l, "f", "h", /*from=*/2, /*until=*/9);
	cut(l, "c", "g", /*from=*/4, /*until=*/7);
	assert_string_equal(table_text(l), "b-c:3-5 c-f:2-7 f-h:2-9 ");
	LEADER_APPLY(l, .type = COMMAND_COMPACT, .compact.revision = 5);
	cut(l, "c", "f", /*from=*/8, /*until=*/9);
	assert_string_equal(table_text(l), "c-h:2-9 ");
}

/* The cases are: reversed keys, the root, reversed revisions, a future revision, and an unknown
 * reason. */
static void malformed_cuts_are_refused(void **state)
{
	struct leader *l = *state;
	const uint64_t now = save_text(l, "f", "one");
	assert_int_equal(try_cut(l, (struct cut){text("b"), text("a"), 1, now, 0}), -EINVAL);
	assert_int_equal(try_cut(l, (struct cut){text(""), text("a"), 1, now, 0}), -EINVAL);
	assert_int_equal(try_cut(l, (struct cut){text("a"), text("b"), now, 1, 0}), -EINVAL);
	assert_int_equal(try_cut(l, (struct cut){text("a"), text("b"), 1, now + 1, 0}), -EINVAL);
	assert_int_equal(try_cut(l, (struct cut){text("a"), text("b"), 1, now, 9}), -EINVAL);
	assert_string_equal(table_text(l), "");
}

/* Cuts with long keys are added until the table refuses them. */
static void automatic_cuts_leave_room_for_erasures(void **state)
{
	struct leader *l = *state;
	const uint64_t now = save_text(l, "f", "one");
	char start[4000] = "", end[4000] = "";
	struct cut c = {{start, sizeof(start)}, {end, sizeof(end)}, 1, now, CUT_BUDGET};
	int error = 0;
	for (end[1] = 1; error == 0; error = try_cut(l, c))
		end[0] = ++start[0];
	assert_int_equal(error, -E2BIG);
	c.reason = CUT_ERASE;
	assert_int_equal(try_cut(l, c), 0);
}

/* All revisions of the temporary files are swept away. A time among them still finds a revision, in
 * which the other files can be read. */
static void temporary_files_leave_no_revisions_behind(void **state)
{
	struct leader *l = *state;
	char name[32];
	const uint64_t first = save_text(l, "conf", "one") + 1;
	for (int i = 0; i < 100; i++) {
		snprintf(name, sizeof(name), "tmp%d", i);
		save_text(l, name, "x");
		LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(name));
	}
	const int64_t deleted_ns = l->in.agreed_ns - 50000000;
	const uint64_t end = save_text(l, "last", "x");
	uint64_t by_time;
	cut(l, "tmp", "tmq", first, end);
	await_reclaimed(l->world.m);
	assert_int_equal(mvcc_last_stored(l->world.m, end - 1), first);
	assert_int_equal(mvcc_revision_at(l->world.m, deleted_ns, &by_time), 0);
	assert_int_equal(error_of_list(l, "", by_time), -ENODATA);
	assert_true(has_content(l, "conf", by_time, text("one")));
}

/* After the first sweep, only the name that has the longer cut is left of the revision. */
static void a_directory_keeps_its_times_wherever_it_can_be_listed(void **state)
{
	struct leader *l = *state;
	struct record before, after;
	LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("a"), .mode = 0755);
	LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("b"), .mode = 0755);
	const uint64_t first = save_text(l, "a/f", "x");
	rename_key(l, "a/f", "b/f");
	const uint64_t short_end = save_text(l, "b/f", "y");
	save_text(l, "a/g", "x");
	const uint64_t long_end = save_text(l, "b/g", "x");
	assert_int_equal(mvcc_get(l->world.m, text("b"), short_end, &before), 0);
	cut(l, "a/f", "a/g", first, long_end);
	for (int i = 0; i < 2; i++) {
		cut(l, "b/f", "b/g", first, short_end);
		await_reclaimed(l->world.m);
	}
	assert_int_equal(mvcc_get(l->world.m, text("b"), short_end, &after), 0);
	assert_int_equal(after.mtime_ns, before.mtime_ns);
	record_done(&before);
	record_done(&after);
}

static void note_rename(void *ctx, const struct mvcc_event *e)
{
	*(bool *)ctx |= e->type == MVCC_EVENT_RENAME && span_is(e->key, "sedA");
}

/* Only the temporary name is cut. mvcc_events refuses revisions before the end of a cut, but
 * mvcc_past_events does not. */
static void a_renamed_file_keeps_its_blocks_and_its_rename(void **state)
{
	struct leader *l = *state;
	bool renamed = false;
	const uint64_t first = save_noise(l, "sedA", LARGE, /*seed=*/1);
	rename_key(l, "sedA", "f");
	const uint64_t end = save_noise(l, "f", LARGE, /*seed=*/2);
	cut(l, "sed", "see", first, end);
	await_reclaimed(l->world.m);
	leader_restart(l);
	assert_true(has_content(l, "f", first + 1, (struct span){noise(LARGE, /*seed=*/1), LARGE}));
	struct rev from = {first + 1, 0};
	assert_int_equal(mvcc_events(l->world.m, &from, /*records_max=*/9, note_rename, &renamed),
			 -ENODATA);
	assert_int_equal(
		mvcc_past_events(l->world.m, &from, /*records_max=*/9, note_rename, &renamed), 0);
	assert_true(renamed);
}

/* The first version belongs to the name "old", which is not cut. It is stored as a difference from
 * a version that is. */
static void a_delta_is_unpacked_before_its_base_goes(void **state)
{
	struct leader *l = *state;
	uint8_t *bytes = noise(LARGE, /*seed=*/1);
	const uint64_t first = save_noise(l, "old", LARGE, /*seed=*/1);
	rename_key(l, "old", "f");
	for (int i = 0; i < 2; i++) { /* Each version becomes a delta against the next. */
		assert_int_equal(mvcc_flush(l->world.m), 0);
		bytes[i]++;
		LEADER_APPLY(l, .type = COMMAND_PUT, .key = text("f"), .value = {bytes, LARGE});
	}
	cut(l, "f", "g", first + 1, mvcc_revision(l->world.m));
	await_reclaimed(l->world.m);
	assert_true(has_content(l, "old", first, (struct span){noise(LARGE, /*seed=*/1), LARGE}));
}

/* The old blocks stay for the name "old", so the cut must keep the holes that hide them from
 * "f". */
static void a_truncated_file_grows_with_zeros_after_a_cut(void **state)
{
	static const uint8_t zeros[LARGE];
	struct leader *l = *state;
	const uint64_t first = save_noise(l, "old", LARGE, /*seed=*/1);
	rename_key(l, "old", "f");
	save_text(l, "f", "");
	cut(l, "f", "g", first + 1, save_text(l, "other", "x"));
	await_reclaimed(l->world.m);
	LEADER_APPLY(l, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_SIZE,
		     .set.size = LARGE);
	assert_true(has_content(l, "f", MVCC_NEWEST, (struct span){zeros, LARGE}));
}

/* Appends "KEY:VERSIONS " to a string. A "+" says that a current version of that name remains. */
static void note_name(void *ctx, const struct cut_name *n)
{
	snprintf(strchr(ctx, '\0'), 64, "%.*s:%d%s ", (int)n->key.size, (const char *)n->key.data,
		 (int)n->versions, n->remains ? "+" : "");
}

/* "envy" only begins like the path, so it keeps its history. */
static void erasing_covers_earlier_names_and_editors_copies(void **state)
{
	struct leader *l = *state;
	struct writer cuts = {0};
	char names[256] = "";
	const uint64_t first = save_text(l, "envy", "neighbour");
	save_text(l, "envy", "new");
	save_text(l, "sedX", SECRET);
	rename_key(l, "sedX", "env");
	save_text(l, ".env.swp", SECRET);
	LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(".env.swp"));
	save_text(l, "env~", "harmless");
	const uint64_t now = save_text(l, "env", "fixed");
	assert_int_equal(cuts_for_path(l->world.m,
				       &(struct cut_target){.path = text("env"), .revision = now},
				       &cuts, note_name, names),
			 0);
	assert_string_equal(names, ".env.swp:1 env:1 env~:0+ sedX:1 ");
	assert_int_equal(cuts_for_path(l->world.m,
				       &(struct cut_target){.path = text("en"), .revision = now},
				       &cuts, NULL, NULL),
			 -ENOENT);
	assert_int_equal(mvcc_flush(l->world.m), 0);
	assert_true(file_has(l, text(SECRET)));
	erase_path(l, "env");
	await_erasure(l, ERASURE_DONE);
	assert_false(file_has(l, text(SECRET)));
	assert_true(has_content(l, "envy", first, text("neighbour")));
	writer_free(&cuts);
}

/* The name "tmp" was also used to save "other", which must keep its history. */
static void erasing_covers_the_saves_and_swap_files_of_an_earlier_name(void **state)
{
	struct leader *l = *state;
	const uint64_t other = save_text(l, "tmp", "unrelated") + 1;
	rename_key(l, "tmp", "other");
	save_text(l, "other", "new");
	save_text(l, "sedX", SECRET);
	rename_key(l, "sedX", "env");
	save_text(l, ".env.swp", SECRET);
	LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(".env.swp"));
	save_text(l, "tmp", "fixed");
	rename_key(l, "tmp", "env");
	rename_key(l, "env", "env.conf");
	erase_path(l, "env.conf");
	await_erasure(l, ERASURE_DONE);
	assert_false(file_has(l, text(SECRET)));
	assert_true(has_content(l, "other", other, text("unrelated")));
}

static void erasing_covers_the_swap_file_of_a_name_with_a_dot(void **state)
{
	struct leader *l = *state;
	save_text(l, ".env.swp", SECRET);
	LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text(".env.swp"));
	save_text(l, ".env", "fixed");
	erase_path(l, ".env");
	await_erasure(l, ERASURE_DONE);
	assert_false(file_has(l, text(SECRET)));
}

/* Both "g" and "f" were saved through "tmp". Erasing "f" must not take the later history of "g". */
static void an_earlier_erasure_does_not_link_two_files_with_one_temporary_name(void **state)
{
	struct leader *l = *state;
	save_text(l, "g", "g0");
	save_text(l, "tmp", "g1");
	rename_key(l, "tmp", "g");
	save_text(l, "other", "");
	save_text(l, "g", "g2");
	erase_path(l, "g");
	await_reclaimed(l->world.m);
	const uint64_t kept = save_text(l, "g", "g3");
	save_text(l, "g", "g4");
	save_text(l, "tmp", "f1");
	rename_key(l, "tmp", "f");
	save_text(l, "f", "f2");
	erase_path(l, "f");
	assert_true(has_content(l, "g", kept, text("g3")));
}

static void count_event(void *ctx, const struct mvcc_event *e)
{
	(void)e;
	++*(int *)ctx;
}

/* The first rename stores about 200 records, and the cut covers all but that of "a". A "hollow"
 * record is one that a cut has emptied, and that only says who changed which name. */
static void one_remaining_record_keeps_few_hollow_ones(void **state)
{
	struct leader *l = *state;
	char name[32];
	int events = 0;
	LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("a"), .mode = 0755);
	const uint64_t first =
		LEADER_APPLY(l, .type = COMMAND_MKDIR, .key = text("a/d"), .mode = 0755);
	for (int i = 0; i < 100; i++) {
		snprintf(name, sizeof(name), "a/d/%d", i);
		save_text(l, name, "");
	}
	rename_key(l, "a/d", "b"); /* This stays the last change of the directory a. */
	const uint64_t moved = mvcc_revision(l->world.m);
	rename_key(l, "b", "c");
	cut(l, "a/", "c", first, moved + 1);
	await_reclaimed(l->world.m);
	assert_int_equal(mvcc_past_events(l->world.m, &(struct rev){moved, 0}, /*records_max=*/9,
					  count_event, &events),
			 0);
	assert_in_range(events, 1, 2);
}

/* "z" is not cut, and its blocks were written under another name before the compact revision. */
static void a_file_that_an_exchange_moved_to_a_cut_name_keeps_its_blocks(void **state)
{
	struct leader *l = *state;
	const uint64_t first = save_text(l, "cut/a", "");
	save_text(l, "cut/x", "");
	save_text(l, "keep/a", "");
	save_noise(l, "keep/x", LARGE, /*seed=*/2);
	const uint64_t exchanged =
		LEADER_APPLY(l, .type = COMMAND_RENAME, .key = text("cut"), .key2 = text("keep"),
			     .rename.flags = RENAME_EXCHANGE);
	save_text(l, "cut/a", "new");
	rename_key(l, "cut/x", "z");
	const uint64_t end = LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text("z"));
	cut(l, "cut", "cuu", first, end);
	await_reclaimed(l->world.m);
	LEADER_APPLY(l, .type = COMMAND_COMPACT, .compact.revision = exchanged);
	await_reclaimed(l->world.m);
	assert_true(has_content(l, "z", end - 1, (struct span){noise(LARGE, /*seed=*/2), LARGE}));
}

/* The reader can still read its version, until record_done. */
static void an_open_file_delays_the_erasure_but_stays_out_of_snapshots(void **state)
{
	struct leader *l = *state;
	uint8_t secret[64], read[64];
	struct record open;
	memcpy(secret, noise(LARGE, /*seed=*/1), sizeof(secret));
	const struct span bytes = {secret, sizeof(secret)};
	save_noise(l, "key", LARGE, /*seed=*/1);
	assert_int_equal(mvcc_get(l->world.m, text("key"), MVCC_NEWEST, &open), 0);
	save_noise(l, "key", LARGE, /*seed=*/2);
	assert_int_equal(mvcc_flush(l->world.m), 0);
	assert_true(dump_has(l, bytes));
	erase_path(l, "key");
	await_erasure(l, ERASURE_PINNED);
	assert_int_equal(mvcc_read(l->world.m, &open, /*offset=*/0, read, sizeof(read)),
			 sizeof(read));
	assert_memory_equal(read, secret, sizeof(read));
	assert_false(dump_has(l, bytes));
	record_done(&open);
	await_erasure(l, ERASURE_DONE);
	assert_false(file_has(l, bytes));
}

static void copy_file(const struct world *from, const struct world *to)
{
	char path[512];
	snprintf(path, sizeof(path), "%s/data.mdb", from->dir);
	const int in = open(path, O_RDONLY);
	snprintf(path, sizeof(path), "%s/data.mdb", to->dir);
	const int out = open(path, O_WRONLY | O_TRUNC);
	assert_in_range(sendfile(out, in, NULL, 64 * MIB), 1, 64 * MIB - 1);
	close(in);
	close(out);
}

/* The copy of the file is what a crash would leave. */
static void a_crash_while_an_erased_file_is_open_repeats_the_sweep(void **state)
{
	struct leader *l = *state, *after;
	struct record open;
	save_noise(l, "key", LARGE, /*seed=*/1);
	assert_int_equal(mvcc_get(l->world.m, text("key"), MVCC_NEWEST, &open), 0);
	save_noise(l, "key", LARGE, /*seed=*/2);
	erase_path(l, "key");
	await_reclaimed(l->world.m);
	assert_int_equal(mvcc_erasure(l->world.m).state, ERASURE_PINNED);
	leader_setup((void **)&after);
	apply_close(after->world.a);
	mvcc_close(after->world.m);
	copy_file(&l->world, &after->world);
	record_done(&open);
	world_open(&after->world);
	await_erasure(after, ERASURE_DONE);
	assert_false(file_has(after, (struct span){noise(LARGE, /*seed=*/1), 64}));
	leader_teardown((void **)&after);
}

static void an_erasure_continues_after_a_restart(void **state)
{
	struct leader *l = *state;
	struct mvcc_view view;
	save_text(l, "env", SECRET);
	save_text(l, "env", "fixed");
	mvcc_view_open(l->world.m, &view); /* It holds the sweep back. */
	erase_path(l, "env");
	assert_int_equal(mvcc_flush(l->world.m), 0);
	assert_int_equal(mvcc_erasure(l->world.m).state, ERASURE_SWEEPING);
	assert_true(file_has(l, text(SECRET)));
	leader_restart(l);
	await_erasure(l, ERASURE_DONE);
	assert_false(file_has(l, text(SECRET)));
}

/* Stores the record of `key` again, in a revision with a message. */
static uint64_t save_with_message(struct leader *l, const char *key, const char *message)
{
	struct mvcc *m = l->world.m;
	struct record r = {0};
	save_text(l, key, "content");
	assert_int_equal(mvcc_get(m, text(key), MVCC_NEWEST, &r), 0);
	mvcc_begin(m, ++l->world.index, /*term=*/1);
	mvcc_set_message(m, text(message));
	mvcc_put(m, &r);
	mvcc_end(m, mvcc_last_time(m));
	record_done(&r);
	return mvcc_revision(m);
}

static const char *message_of(struct leader *l, uint64_t revision)
{
	static struct mvcc_commit commit;
	assert_int_equal(mvcc_commit_of(l->world.m, revision, &commit), 0);
	return commit.message;
}

static void a_message_goes_with_an_erasure_but_not_with_an_automatic_cut(void **state)
{
	struct leader *l = *state;
	const uint64_t other = save_with_message(l, "log", "harmless");
	const uint64_t leak = save_with_message(l, "env", SECRET);
	cut(l, "env", "log0", 1, leak);
	await_reclaimed(l->world.m);
	assert_string_equal(message_of(l, leak), SECRET);
	erase_path(l, "env");
	assert_string_equal(message_of(l, leak), "");
	assert_int_equal(mvcc_flush(l->world.m), 0);
	leader_restart(l);
	await_erasure(l, ERASURE_DONE);
	assert_false(file_has(l, text(SECRET)));
	assert_string_equal(message_of(l, other), "harmless");
	assert_true(has_content(l, "env", leak, text("content")));
}

/* Version 0.9.0 refuses such a list, so its log must replay alike. */
static void a_command_of_format_10_erases_no_message(void **state)
{
	struct leader *l = *state;
	struct writer list = {0};
	const struct cut_target env = {.path = text("env"),
				       .revision = save_with_message(l, "env", SECRET)};
	assert_int_equal(cuts_for_path(l->world.m, &env, &list, NULL, NULL), 0);
	const struct span all = span_of_writer(&list);
	assert_int_equal(
		APPLY(&l->world, .type = COMMAND_CUT, .format = MVCC_FORMAT_10, .value = all),
		-EINVAL);
	assert_int_equal(APPLY(&l->world, .type = COMMAND_CUT, .format = MVCC_FORMAT_10,
			       .value = cuts_without_messages(all)),
			 0);
	await_erasure(l, ERASURE_DONE);
	assert_string_equal(message_of(l, env.revision), SECRET);
	writer_free(&list);
}

static void a_full_set_of_erased_messages_raises_its_floor(void **state)
{
	struct writer even = {0}, one = {0}, both = {0};
	(void)state;
	for (uint64_t i = 1; i <= MESSAGES_LISTED_MAX + 1; i++)
		messages_add(&even, 2 * i);
	messages_add(&one, 101);
	messages_unite(span_of_writer(&even), span_of_writer(&one), /*floor=*/0, &both);
	const struct span set = span_of_writer(&both);
	assert_true(messages_are_valid(set));
	assert_true(messages_have(set, 3) && messages_have(set, 6) && messages_have(set, 101));
	assert_false(messages_have(set, 5) || messages_have(set, messages_last(set) + 1));
	assert_false(messages_are_valid((struct span){set.data, set.size - 1}));
	writer_free(&even);
	writer_free(&one);
	writer_free(&both);
}

/* The blocks must survive the cut, because "f" was not cut. They go with the history of "f". */
static void compaction_frees_the_blocks_of_a_file_whose_last_name_was_cut(void **state)
{
	struct leader *l = *state;
	const int64_t end_ns = clock_mono_ns() + 60 * SECOND;
	struct mvcc_stats stats;
	const uint64_t first = save_noise(l, "f", MIB, /*seed=*/1);
	rename_key(l, "f", "trash");
	LEADER_APPLY(l, .type = COMMAND_UNLINK, .key = text("trash"));
	const uint64_t end = save_text(l, "other", "x");
	cut(l, "trash", "trasi", first + 1, end);
	await_reclaimed(l->world.m);
	assert_true(has_content(l, "f", first, (struct span){noise(MIB, /*seed=*/1), MIB}));
	LEADER_APPLY(l, .type = COMMAND_COMPACT, .compact.revision = end);
	do {
		assert_true(clock_mono_ns() < end_ns);
		poll(NULL, 0, 1);
		mvcc_stats(l->world.m, &stats);
	} while (stats.used_bytes > MIB / 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, leader_setup, leader_teardown)

/* Bounds are shortened, but never so far that they would include the neighbour. */
static void no_cut_reaches_over_a_name_that_the_plan_has_left_out(void **state)
{
	struct leader *l = *state;
	char keys[5][160];
	uint64_t revisions[5];
	for (int i = 0; i < 5; i++) {
		snprintf(keys[i], sizeof(keys[i]), "%0150d", i);
		revisions[i] = save_text(l, keys[i], i % 2 ? SECRET : "neighbour");
		save_text(l, keys[i], "newer");
	}
	rename_key(l, keys[1], keys[3]);
	erase_path(l, keys[3]);
	for (int i = 0; i < 5; i++)
		assert_int_equal(error_of_get(l, keys[i], revisions[i]), i % 2 ? -ENODATA : 0);
}

/* Each name has replaced a file of the next one, so the names are found one after another. */
static void erasing_follows_a_chain_of_names_of_any_length(void **state)
{
	struct leader *l = *state;
	struct writer cuts = {0};
	char names[256] = "";
	for (char name = 'a'; name < 'i'; name++) {
		const char from[] = {name, 0}, to[] = {(char)(name + 1), 0};
		save_text(l, from, SECRET);
		rename_key(l, from, to);
		save_text(l, "new", "other");
		rename_key(l, "new", to);
	}
	save_text(l, "ee", "neighbour");
	save_text(l, "ee", "of e and f");
	const struct cut_target last = {.path = text("i"), .revision = save_text(l, "i", "fixed")};
	assert_int_equal(cuts_for_path(l->world.m, &last, &cuts, note_name, names), 0);
	assert_string_equal(names, "a:1 b:3 c:3 d:3 e:3 f:3 g:3 h:3 i:2 new:8 ");
	writer_free(&cuts);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_cut_hides_the_same_before_and_after_its_sweep),
		TEST(a_cut_across_two_subdirectories_hides_their_parent),
		TEST(overlapping_cuts_are_joined_and_compacted_ones_forgotten),
		TEST(malformed_cuts_are_refused),
		TEST(automatic_cuts_leave_room_for_erasures),
		TEST(temporary_files_leave_no_revisions_behind),
		TEST(a_directory_keeps_its_times_wherever_it_can_be_listed),
		TEST(a_renamed_file_keeps_its_blocks_and_its_rename),
		TEST(a_delta_is_unpacked_before_its_base_goes),
		TEST(a_truncated_file_grows_with_zeros_after_a_cut),
		TEST(erasing_covers_earlier_names_and_editors_copies),
		TEST(erasing_covers_the_saves_and_swap_files_of_an_earlier_name),
		TEST(erasing_covers_the_swap_file_of_a_name_with_a_dot),
		TEST(an_earlier_erasure_does_not_link_two_files_with_one_temporary_name),
		TEST(no_cut_reaches_over_a_name_that_the_plan_has_left_out),
		TEST(erasing_follows_a_chain_of_names_of_any_length),
		TEST(one_remaining_record_keeps_few_hollow_ones),
		TEST(a_file_that_an_exchange_moved_to_a_cut_name_keeps_its_blocks),
		TEST(an_open_file_delays_the_erasure_but_stays_out_of_snapshots),
		TEST(a_crash_while_an_erased_file_is_open_repeats_the_sweep),
		TEST(an_erasure_continues_after_a_restart),
		TEST(a_message_goes_with_an_erasure_but_not_with_an_automatic_cut),
		TEST(a_command_of_format_10_erases_no_message),
		TEST(a_full_set_of_erased_messages_raises_its_floor),
		TEST(compaction_frees_the_blocks_of_a_file_whose_last_name_was_cut),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
