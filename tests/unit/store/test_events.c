/* Tests the change events that the store derives from its history.
 *
 * mvcc_events reads one batch from the position `at`, which is {revision, record within it}, and
 * advances that position. A new store has revision 1, so the first command makes revision 2.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. put_file also creates missing
 * directories. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include <inttypes.h>

/* Collects events as lines: "REV p KEY" (put), "REV d KEY" (delete), "REV r OLD NEW" (rename). */
struct event_log {
	char text[65536];
	size_t size;
	uint32_t count;
};

static void record_event(void *ctx, const struct mvcc_event *e)
{
	struct event_log *t = ctx;
	char kind = e->type == MVCC_EVENT_PUT ? 'p' : e->type == MVCC_EVENT_DELETE ? 'd' : 'r';
	t->count++;
	if (t->size < sizeof(t->text))
		t->size += (size_t)snprintf(t->text + t->size, sizeof(t->text) - t->size,
					    "%" PRIu64 " %c %.*s%s%.*s\n", e->rev.main, kind,
					    (int)e->key.size, (const char *)e->key.data,
					    e->to.size ? " " : "", (int)e->to.size,
					    e->to.size ? (const char *)e->to.data : "");
}

/* Asserts all events from revision `from` on, read in batches of `records_max` records. */
static void assert_events(struct world *w, uint64_t from, uint32_t records_max,
			  const char *expected)
{
	struct event_log *t = calloc(1, sizeof(*t));
	assert_non_null(t);
	struct rev at = {from, 0}, before;
	do {
		before = at;
		assert_int_equal(mvcc_events(w->m, &at, records_max, record_event, t), 0);
		assert_true(at.main > before.main ||
			    (at.main == before.main && at.sub >= before.sub));
	} while (at.main != before.main || at.sub != before.sub);
	assert_string_equal(t->text, expected);
	assert_int_equal(at.main, mvcc_revision(w->m) + 1);
	assert_int_equal(at.sub, 0);
	free(t);
}

/* Each line has a revision, then p (put), d (delete) or r (rename), and the keys. A "touch" is the
 * change of a directory's times when it gains or loses an entry. Every batch size must give the
 * same events. */
static void events_report_every_change_in_order_except_directory_touches(void **state)
{
	struct world *w = *state;
	put_file(w, "d/f", "1");
	put_file(w, "d/f", "2");
	make_dir(w, "e");
	APPLY(w, .type = COMMAND_SETATTR, .key = text("d/f"), .set.mask = SET_MODE, .mode = 0600);
	APPLY(w, .type = COMMAND_SYMLINK, .key = text("l"), .key2 = text("d/f"));
	rename_with_flags(w, "d/f", "e/g", NO_FLAGS);
	rename_with_flags(w, "l", "e/g", RENAME_EXCHANGE);
	APPLY(w, .type = COMMAND_UNLINK, .key = text("l"));
	put_file(w, "k", "x");
	rename_with_flags(w, "k", "e/g", NO_FLAGS);
	APPLY(w, .type = COMMAND_DELETE, .key = text("e"), .delete.recursive = true);
	static const char all[] = "2 p d\n2 p d/f\n3 p d/f\n4 p e\n5 p d/f\n6 p l\n7 r d/f e/g\n8 "
				  "p e/g\n8 p l\n9 d l\n10 p k\n11 r k e/g\n"
				  "12 d e\n12 d e/g\n";
	static const uint32_t batches[] = {1, 2, 3, 5, 1000};
	for (size_t i = 0; i < sizeof(batches) / sizeof(batches[0]); i++)
		assert_events(w, /*from=*/1, batches[i], all);
	assert_events(w, /*from=*/11, /*records_max=*/1000, "11 r k e/g\n12 d e\n12 d e/g\n");
	assert_events(w, /*from=*/13, /*records_max=*/1000, "");
}

static void directory_rename_has_an_event_for_every_key_below_it(void **state)
{
	struct world *w = *state;
	put_file(w, "a/x/1", "1");
	put_file(w, "a/y", "1");
	rename_with_flags(w, "a", "b", NO_FLAGS);
	for (uint32_t records_max = 1; records_max < 12; records_max++)
		assert_events(w, /*from=*/4, records_max,
			      "4 r a b\n4 r a/x b/x\n4 r a/x/1 b/x/1\n4 r a/y b/y\n");
}

/* The events are the same from the write buffer, from LMDB, and from a mix of both. */
static void events_are_the_same_before_and_after_a_flush(void **state)
{
	struct world *w = *state;
	char expected[4096];
	size_t size = 0;
	for (uint64_t i = 2; i < 60; i++) {
		assert_int_equal(put_file(w, "k", "x"), 0);
		size += (size_t)snprintf(expected + size, sizeof(expected) - size,
					 "%" PRIu64 " p k\n", i);
		if (i % 13 == 0)
			assert_int_equal(mvcc_flush(w->m), 0);
	}
	assert_events(w, /*from=*/1, /*records_max=*/7, expected);
	assert_events(w, /*from=*/1, /*records_max=*/1000, expected);
	restart_store(w);
	assert_events(w, /*from=*/1, /*records_max=*/7, expected);
	put_file(w, "k", "y");
	snprintf(expected + size, sizeof(expected) - size, "60 p k\n");
	assert_events(w, /*from=*/1, /*records_max=*/7, expected);
	assert_events(w, /*from=*/60, /*records_max=*/7, "60 p k\n");
}

/* A batch of 4 records has space for revision 2 (three records), but not also for revision 3. */
static void event_batch_stops_at_a_revision_boundary(void **state)
{
	struct world *w = *state;
	struct writer pairs = {0};
	struct event_log t = {.size = 0};
	writer_string(&pairs, "a");
	writer_string(&pairs, "");
	writer_string(&pairs, "b");
	writer_string(&pairs, "");
	/* The transaction writes three records: two keys, and the updated root directory. */
	for (int i = 0; i < 3; i++) {
		assert_int_equal(put_pairs(w, &pairs), 0);
		assert_int_equal(APPLY(w, .type = COMMAND_DELETE, .key = text("a")), 0);
	}
	writer_free(&pairs);
	struct rev at = {2, 0};
	assert_int_equal(mvcc_events(w->m, &at, /*records_max=*/4, record_event, &t), 0);
	assert_string_equal(t.text, "2 p a\n2 p b\n");
	assert_int_equal(at.main, 3);
	assert_int_equal(at.sub, 0);
	assert_int_equal(mvcc_events(w->m, &at, /*records_max=*/4, record_event, &t), 0);
	assert_int_equal(at.main, 4);
	/* A revision that is larger than a batch comes in parts. */
	at = (struct rev){2, 0};
	assert_int_equal(mvcc_events(w->m, &at, /*records_max=*/1, record_event, &t), 0);
	assert_int_equal(at.main, 2);
	assert_int_equal(at.sub, 1);
}

static void events_from_a_future_revision_start_when_it_exists(void **state)
{
	struct world *w = *state;
	struct event_log t = {.size = 0};
	struct rev at = {5, 0};
	assert_int_equal(mvcc_events(w->m, &at, /*records_max=*/10, record_event, &t), 0);
	assert_int_equal(at.main, 5);
	for (int i = 0; i < 4; i++)
		put_file(w, "k", "x");
	assert_int_equal(mvcc_events(w->m, &at, /*records_max=*/10, record_event, &t), 0);
	assert_int_equal(at.main, 6);
	assert_string_equal(t.text, "5 p k\n");
}

/* One revision deletes 9000 files and their directory. It is read from the write buffer, and then
 * from LMDB. */
static void huge_revision_reports_each_key_once(void **state)
{
	struct world *w = *state;
	struct writer pairs = {0};
	char key[32];
	for (int i = 0; i < 9000; i++) {
		snprintf(key, sizeof(key), "many/%05d", i);
		writer_string(&pairs, key);
		writer_string(&pairs, "");
		if (i % 1500 < 1499)
			continue;
		assert_int_equal(put_pairs(w, &pairs), 0);
		writer_clear(&pairs);
	}
	assert_int_equal(
		APPLY(w, .type = COMMAND_DELETE, .key = text("many"), .delete.recursive = true), 0);
	uint64_t deleted = mvcc_revision(w->m);
	writer_free(&pairs);
	struct event_log *t = calloc(1, sizeof(*t));
	assert_non_null(t);
	for (int disk = 0; disk < 2; disk++) {
		struct rev at = {deleted, 0};
		t->count = 0;
		for (int calls = 0; calls < 100 && at.main <= deleted; calls++)
			assert_int_equal(
				mvcc_events(w->m, &at, /*records_max=*/1024, record_event, t), 0);
		assert_int_equal(t->count, 9001);
		assert_int_equal(mvcc_flush(w->m), 0);
	}
	free(t);
}

static void events_are_available_only_after_the_compact_revision(void **state)
{
	struct world *w = *state;
	struct event_log t = {.size = 0};
	for (int i = 0; i < 6; i++)
		put_file(w, "k", "x");
	APPLY(w, .type = COMMAND_UNLINK, .key = text("k"));
	put_file(w, "k", "y");
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 5), 0);
	for (uint64_t from = 1; from <= 5; from++) {
		struct rev at = {from, 0};
		assert_int_equal(mvcc_events(w->m, &at, /*records_max=*/100, record_event, &t),
				 -ENODATA);
		assert_int_equal(at.main, from);
	}
	assert_int_equal(t.count, 0);
	assert_events(w, /*from=*/6, /*records_max=*/100, "6 p k\n7 p k\n8 d k\n9 p k\n");
	assert_int_equal(mvcc_flush(w->m), 0);
	assert_events(w, /*from=*/6, /*records_max=*/2, "6 p k\n7 p k\n8 d k\n9 p k\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(events_report_every_change_in_order_except_directory_touches),
		STORY(directory_rename_has_an_event_for_every_key_below_it),
		STORY(events_are_the_same_before_and_after_a_flush),
		STORY(event_batch_stops_at_a_revision_boundary),
		STORY(events_from_a_future_revision_start_when_it_exists),
		STORY(events_are_available_only_after_the_compact_revision),
		STORY(huge_revision_reports_each_key_once),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
