/* Tests COMMAND_COMPACT, and how other commands behave when history is gone.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

static int put_value(struct world *w, const char *key, const char *value)
{
	return apply_command(
		w, (struct command){.type = COMMAND_PUT, .key = text(key), .value = text(value)});
}

static int compact(struct world *w, uint64_t revision)
{
	return apply_command(
		w, (struct command){.type = COMMAND_COMPACT, .compact.revision = revision});
}

/* An empty store has revision 1, so the three puts make the revisions 2 to 4. */
static void compact_drops_older_revisions_without_creating_one(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_value(w, "k", "one"), 0);
	assert_int_equal(put_value(w, "k", "two"), 0);
	assert_int_equal(put_value(w, "k", "three"), 0);
	assert_int_equal(mvcc_revision(w->m), 4);
	assert_int_equal(compact(w, /*revision=*/3), 0);
	assert_int_equal(w->last_outcome.result.revision, 4);
	assert_int_equal(mvcc_compact_revision(w->m), 3);
	struct record r = {0};
	assert_int_equal(mvcc_get(w->m, text("k"), /*revision=*/2, &r), -ENODATA);
	assert_int_equal(mvcc_get(w->m, text("k"), /*revision=*/3, &r), 0);
	assert_memory_equal(r.data.data, "two", 3);
	record_done(&r);
}

/* The puts make the revisions 2 and 3. -ENODATA means "already compacted", and -ENOENT "in the
 * future". */
static void compact_refuses_compacted_and_future_revisions(void **state)
{
	struct world *w = *state;
	put_value(w, "k", "one");
	put_value(w, "k", "two");
	assert_int_equal(compact(w, /*revision=*/2), 0);
	assert_int_equal(compact(w, /*revision=*/2), -ENODATA);
	assert_int_equal(compact(w, /*revision=*/1), -ENODATA);
	assert_int_equal(compact(w, /*revision=*/4), -ENOENT);
	assert_int_equal(compact(w, UINT64_MAX), -ENOENT);
	assert_int_equal(mvcc_compact_revision(w->m), 2);
	assert_int_equal(compact(w, /*revision=*/3), 0);
	restart_store(w);
	assert_int_equal(mvcc_compact_revision(w->m), 3);
}

static void compact_without_a_revision_is_malformed(void **state)
{
	struct world *w = *state;
	struct writer bytes = {0};
	struct command c = {.type = COMMAND_COMPACT, .id = {ORIGIN, 1, 1, 1}, .time_ns = 1};
	command_encode(&bytes, &c);
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	assert_int_equal(w->last_outcome.result.error, -EBADMSG);
	writer_free(&bytes);
}

/* A write after a compaction of all history builds on the current version of the file. Each round
 * changes only the first half of the file, so the blocks at its end stay those of the first
 * version. */
static void writes_after_full_compaction_keep_the_files_content(void **state)
{
	struct world *w = *state;
	char *large = malloc(100000);
	memset(large, 'a', 100000);
	const struct command_range range = {.offset = 0, .data = {large, 100000}};
	const struct command_range tail = {.data = text("tail")};
	struct command write = {.type = COMMAND_WRITE,
				.key = text("f"),
				.mode = 0644,
				.write.flags = WRITE_CREATE,
				.write.ranges = &range,
				.write.ranges_count = 1};
	assert_int_equal(apply_without_truncate(w, write), 0);
	for (int i = 0; i < 30; i++) {
		memset(large, 'b' + i % 20, 50000);
		assert_int_equal(apply_without_truncate(w, write), 0);
		assert_int_equal(compact(w, mvcc_revision(w->m)), 0);
		assert_int_equal(mvcc_flush(w->m), 0);
	}
	write.write.ranges = &tail;
	write.write.flags = WRITE_APPEND;
	assert_int_equal(apply_without_truncate(w, write), 0);
	assert_int_equal(compact(w, mvcc_revision(w->m)), 0);
	restart_store(w);
	struct record r = {0};
	char got[100004];
	assert_int_equal(mvcc_get(w->m, text("f"), LATEST_REVISION, &r), 0);
	assert_int_equal(r.size, sizeof(got));
	assert_int_equal(mvcc_read(w->m, &r, /*offset=*/0, got, sizeof(got)), sizeof(got));
	assert_memory_equal(got, large, 100000);
	assert_memory_equal(got + 100000, "tail", 4);
	record_done(&r);
	free(large);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(compact_drops_older_revisions_without_creating_one,
						setup, teardown),
		cmocka_unit_test_setup_teardown(compact_refuses_compacted_and_future_revisions,
						setup, teardown),
		cmocka_unit_test_setup_teardown(compact_without_a_revision_is_malformed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(writes_after_full_compaction_keep_the_files_content,
						setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
