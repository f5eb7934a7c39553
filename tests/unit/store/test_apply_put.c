/* Tests COMMAND_PUT, transactions of many puts, and staged writes.
 *
 * A staged write sends its data ahead in STAGE commands. Their stage id is the sequence number that
 * is set aside for the final command, so that command comes last in the log but has the lowest
 * number. `low_water` says that the node has finished all commands with lower numbers.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * put_file also creates missing directories. last_outcome has the result of the last command.
 * restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include <stdint.h>

static void add_pair(struct writer *w, const char *key, const char *value)
{
	writer_string(w, key);
	writer_string(w, value);
}

static int commit_pairs(struct world *w, struct writer *pairs)
{
	int err = put_pairs(w, pairs);
	writer_clear(pairs);
	return err;
}

/* The file and its parents make one revision. The new directories belong to the caller, and are
 * numbered from the top down. */
static void a_put_makes_the_directories_that_are_missing(void **state)
{
	struct world *w = *state;
	uint64_t before = mvcc_revision(w->m);
	w->uid = 3;
	assert_int_equal(put_file(w, "a/b/c/f", "value"), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_content(w, "a/b/c/f", "value");
	assert_int_equal(record_of(w, "a/b").mode, S_IFDIR | 0755);
	assert_int_equal(record_of(w, "a/b").uid, 3);
	assert_int_equal(record_of(w, "a/b").nlink, 3);
	assert_int_equal(record_of(w, "a/b").version, 1);
	assert_int_equal(record_of(w, "a/b").flags, 0);
	assert_int_equal(record_of(w, "a/b/c").nlink, 2);
	assert_int_equal(record_of(w, "").nlink, 3);
	assert_int_equal(record_of(w, "a/b/c/f").mode, S_IFREG | 0644);
	assert_int_equal(w->last_outcome.result.attr.size, 5);
	assert_true(record_of(w, "a").ino < record_of(w, "a/b").ino);
}

/* Each put counts as a version, even if the content is the same. */
static void a_put_replaces_the_content_and_nothing_else(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "a long first value");
	APPLY(w, .type = COMMAND_SETATTR, .key = text("f"), .set.mask = SET_MODE, .mode = 0600);
	assert_int_equal(put_file(w, "f", "short"), 0);
	assert_content(w, "f", "short");
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 0600);
	assert_int_equal(record_of(w, "f").version, 3);
	assert_int_equal(put_file(w, "f", "short"), 0);
	assert_int_equal(record_of(w, "f").version, 4);
	assert_int_equal(put_file(w, "f", ""), 0);
	assert_int_equal(put_file(w, "f", ""), 0);
	assert_int_equal(record_of(w, "f").version, 6);
}

static void a_file_and_a_directory_cannot_share_a_name(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "x");
	make_dir(w, "d");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(put_file(w, "f/x", "x"), -ENOTDIR);
	assert_int_equal(put_file(w, "f/x/y", "x"), -ENOTDIR);
	assert_int_equal(put_file(w, "d", "x"), -EISDIR);
	assert_int_equal(mvcc_revision(w->m), before);
}

static void transaction_of_several_puts_makes_one_revision(void **state)
{
	struct world *w = *state;
	struct writer pairs = {0};
	char *big = malloc(50001);
	size_t size;
	memset(big, 'b', 50000);
	big[50000] = 0;
	put_file(w, "was/large", big);
	uint64_t before = mvcc_revision(w->m);
	add_pair(&pairs, "was/large", "small");
	add_pair(&pairs, "x/f", "last");
	add_pair(&pairs, "x/large", big);
	assert_int_equal(commit_pairs(w, &pairs), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_content(w, "was/large", "small");
	assert_content(w, "x/f", "last");
	assert_content(w, "x/large", big);
	assert_int_equal(record_of(w, "x/f").version, 1);
	assert_int_equal(record_of(w, "was/large").version, 2);
	char *old = content_at(w, "was/large", before, &size);
	assert_string_equal(old, big);
	free(old);
	free(big);
	writer_free(&pairs);
}

/* Counts a record. Each record of a revision has its own `sub` number. These would reach 2000 if
 * each put also stored its directory. */
static int count_one(void *ctx, const struct record *r)
{
	uint64_t *subs = ctx;
	assert_true(r->stored.sub < 2000);
	*subs += 1;
	return 0;
}

/* The keys go into ten subdirectories, five each of "d" and "e". "d" exists already, and so is only
 * touched. "e" is new. */
static void transaction_of_1000_puts_updates_each_directory_once(void **state)
{
	struct world *w = *state;
	struct writer pairs = {0};
	char key[64];
	uint64_t count = 0;
	make_dir(w, "d");
	for (int i = 0; i < 1000; i++) {
		snprintf(key, sizeof(key), "%s/s%d/k%d", i % 2 ? "d" : "e", i % 10, i);
		add_pair(&pairs, key, key);
	}
	assert_int_equal(commit_pairs(w, &pairs), 0);
	assert_int_equal(mvcc_range(w->m, text(""), text(""), LATEST_REVISION, /*limit=*/0,
				    count_one, &count),
			 0);
	assert_int_equal(count, 1000 + 2 + 10);
	assert_int_equal(record_of(w, "d").nlink, 7);
	assert_int_equal(record_of(w, "e").nlink, 7);
	assert_int_equal(record_of(w, "d").flags, RECORD_TOUCH);
	assert_int_equal(record_of(w, "e").flags, 0);
	assert_int_equal(record_of(w, "").nlink, 4);
	assert_content(w, "d/s7/k357", "d/s7/k357");
	writer_free(&pairs);
}

/* --- staged writes --- */

/* Applies a command with this sequence number and low-water mark, and returns its error. */
static int apply_as(struct world *w, uint64_t sequence, uint64_t low_water, struct command c)
{
	struct writer bytes = {0};
	c.id = (struct command_id){
		.origin = ORIGIN, .epoch = w->epoch, .sequence = sequence, .low_water = low_water};
	command_encode(&bytes, &c);
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	return w->last_outcome.result.error;
}

static void stage_chunk(struct world *w, uint64_t sequence, uint64_t id, uint32_t chunk,
			struct span data)
{
	assert_int_equal(apply_as(w, sequence, id,
				  (struct command){.type = COMMAND_STAGE,
						   .stage.id = id,
						   .stage.chunk = chunk,
						   .value = data}),
			 0);
	assert_true(w->last_outcome.fresh);
}

static int count_chunk(void *ctx, struct span data)
{
	*(size_t *)ctx += data.size;
	return 0;
}

/* Returns the size of the chunks that the store has for the stage id `number`. */
static size_t staged_bytes(struct world *w, uint64_t epoch, uint64_t number)
{
	struct stage_id id = {ORIGIN, epoch, number};
	size_t bytes = 0;
	mvcc_begin(w->m, mvcc_applied(w->m), /*term=*/1);
	int err = mvcc_stage_read(w->m, &id, count_chunk, &bytes);
	mvcc_end(w->m, mvcc_last_time(w->m));
	assert_true(err == 0 || err == -ENOENT);
	return bytes;
}

/* The encoded ranges are split at an arbitrary byte. The write deletes the chunks. */
static void a_staged_write_takes_its_ranges_from_the_chunks(void **state)
{
	struct world *w = *state;
	struct writer ranges = {0};
	const struct command_range two[] = {{0, text("hello")}, {10, text("world")}};
	size_t size;
	command_ranges_encode(&ranges, two, /*count=*/2);
	uint64_t before = mvcc_revision(w->m);
	stage_chunk(w, /*sequence=*/2, /*id=*/1, /*chunk=*/0, (struct span){ranges.data, 7});
	stage_chunk(w, /*sequence=*/3, /*id=*/1, /*chunk=*/1,
		    (struct span){ranges.data + 7, ranges.size - 7});
	assert_int_equal(mvcc_revision(w->m), before);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/1), ranges.size);
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("f"),
			    .mode = 0644,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .stage.id = 1,
			    .stage.chunk = 2};
	c.write.flags = WRITE_CREATE | WRITE_STAGED;
	assert_int_equal(apply_as(w, /*sequence=*/1, /*low_water=*/1, c), 0);
	char *bytes = content_at(w, "f", LATEST_REVISION, &size);
	assert_int_equal(size, 15);
	assert_memory_equal(bytes, "hello\0\0\0\0\0world", 15);
	free(bytes);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/1), 0);
	writer_free(&ranges);
}

/* The first write has no chunks, the second has a truncated list of ranges, and the put has one of
 * its two chunks. That is the issuer's fault, so apply does not stop. */
static void staged_write_with_missing_chunks_fails(void **state)
{
	struct world *w = *state;
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("f"),
			    .write.flags = WRITE_CREATE | WRITE_STAGED,
			    .stage.id = 1};
	assert_int_equal(apply_as(w, /*sequence=*/1, /*low_water=*/1, c), -EIO);
	stage_chunk(w, /*sequence=*/3, /*id=*/2, /*chunk=*/0, text("\x01\0\0"));
	c.stage.id = 2;
	assert_int_equal(apply_as(w, /*sequence=*/2, /*low_water=*/2, c), -EIO);
	stage_chunk(w, /*sequence=*/5, /*id=*/4, /*chunk=*/0, text("part"));
	c = (struct command){.type = COMMAND_PUT,
			     .key = text("f"),
			     .write.flags = WRITE_STAGED,
			     .stage.id = 4,
			     .stage.chunk = 2};
	assert_int_equal(apply_as(w, /*sequence=*/4, /*low_water=*/4, c), -EIO);
	assert_false(key_exists(w, "f"));
	assert_false(w->last_outcome.stopped);
}

/* Each chunk uses its own sequence number in the window of operations in flight. */
static void chunk_number_beyond_the_window_is_refused(void **state)
{
	struct world *w = *state;
	struct command c = {.type = COMMAND_STAGE,
			    .stage.id = 1,
			    .stage.chunk = UINT32_MAX,
			    .value = text("x")};
	assert_int_equal(apply_as(w, /*sequence=*/2, /*low_water=*/1, c), -EINVAL);
	c.stage.chunk = COMMAND_WINDOW;
	assert_int_equal(apply_as(w, /*sequence=*/3, /*low_water=*/1, c), -EINVAL);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/1), 0);
}

static void a_staged_put_joins_the_chunks(void **state)
{
	struct world *w = *state;
	stage_chunk(w, /*sequence=*/2, /*id=*/1, /*chunk=*/0, text("first "));
	stage_chunk(w, /*sequence=*/3, /*id=*/1, /*chunk=*/1, text("second"));
	assert_int_equal(apply_as(w, /*sequence=*/1, /*low_water=*/1,
				  (struct command){.type = COMMAND_PUT,
						   .key = text("a/f"),
						   .write.flags = WRITE_STAGED,
						   .stage.id = 1}),
			 0);
	assert_content(w, "a/f", "first second");
}

/* A stage is abandoned once the low-water mark passes its id. Staging a chunk raises the mark to
 * the chunk's stage id. */
static void abandoned_chunks_are_dropped_even_after_a_restart(void **state)
{
	struct world *w = *state;
	stage_chunk(w, /*sequence=*/2, /*id=*/1, /*chunk=*/0, text("abandoned"));
	stage_chunk(w, /*sequence=*/4, /*id=*/3, /*chunk=*/0, text("in flight"));
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/1), 0);
	restart_store(w);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/3), 9);
	assert_int_equal(apply_as(w, /*sequence=*/5, /*low_water=*/3,
				  (struct command){.type = COMMAND_STAGE,
						   .stage.id = 1,
						   .value = text("late")}),
			 -EINVAL);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/1), 0);
	assert_int_equal(apply_as(w, /*sequence=*/6, /*low_water=*/5,
				  (struct command){.type = COMMAND_MKDIR, .key = text("d")}),
			 0);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/3), 0);
}

static void new_boot_drops_the_chunks_staged_by_the_previous_boot(void **state)
{
	struct world *w = *state;
	stage_chunk(w, /*sequence=*/2, /*id=*/1, /*chunk=*/0, text("before"));
	w->epoch = 2;
	assert_int_equal(apply_as(w, /*sequence=*/1, /*low_water=*/1,
				  (struct command){.type = COMMAND_MKDIR, .key = text("d")}),
			 0);
	assert_int_equal(staged_bytes(w, /*epoch=*/1, /*id=*/1), 0);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_put_makes_the_directories_that_are_missing),
		STORY(a_put_replaces_the_content_and_nothing_else),
		STORY(a_file_and_a_directory_cannot_share_a_name),
		STORY(transaction_of_several_puts_makes_one_revision),
		STORY(transaction_of_1000_puts_updates_each_directory_once),
		STORY(a_staged_write_takes_its_ranges_from_the_chunks),
		STORY(staged_write_with_missing_chunks_fails),
		STORY(chunk_number_beyond_the_window_is_refused),
		STORY(a_staged_put_joins_the_chunks),
		STORY(abandoned_chunks_are_dropped_even_after_a_restart),
		STORY(new_boot_drops_the_chunks_staged_by_the_previous_boot),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
