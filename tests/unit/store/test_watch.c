/* Tests the watch hub: filters, batches, and watchers that start late or fall behind.
 *
 * A watch is a position and a filter. It reads recent events from the hub's ring in memory, and
 * older ones from the store. An event is the line "REVISION put|delete|rename KEY", with tabs. A
 * batch ends before it exceeds the `soft` limit in bytes, but splits a revision only at the `hard`
 * limit.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. put_file also creates missing
 * directories. */
#include "base/escape.h"
#include "tests/unit/fixtures/apply_store.h"

#include "store/watch/watch.h"
#include "tests/lib/intern.h"

#include <pthread.h>
#include <stdatomic.h>

enum { FROM_NOW };

struct watched {
	struct world w; /* This must be first, for the world's setup and teardown. */
	struct watch_hub *h;
};

static int hub_setup(void **state)
{
	struct watched *x = calloc(1, sizeof(*x));
	assert_non_null(x);
	world_make(&x->w);
	x->h = watch_hub_new(x->w.m);
	*state = x;
	return 0;
}

static int hub_teardown(void **state)
{
	struct watched *x = *state;
	watch_hub_free(x->h);
	return teardown(state);
}

/* Reads until the watcher is no longer ready, and returns the lines. */
static const char *lines_of(struct watched *x, struct watch *w, size_t soft, size_t hard)
{
	char text[1 << 16];
	struct watch_batch b = {
		.format = watch_format_line, .bytes_soft = soft, .bytes_hard = hard};
	size_t size = 0;
	do {
		writer_clear(&b.out);
		b.events = 0;
		assert_int_equal(watch_read(x->h, w, &b), 0);
		assert_true(size + b.out.size < sizeof(text));
		if (b.out.size > 0)
			memcpy(text + size, b.out.data, b.out.size);
		size += b.out.size;
	} while (watch_ready(x->h, w));
	text[size] = '\0';
	writer_free(&b.out);
	return intern(text);
}

static const char *all_lines(struct watched *x, struct watch *w)
{
	return lines_of(x, w, /*soft=*/4096, /*hard=*/65536);
}

/* A rename matches by its old or its new key. */
static void a_watch_reports_only_events_for_its_key_or_prefix(void **state)
{
	struct watched *x = *state;
	struct world *w = &x->w;
	struct watch key, dir, all;
	watch_begin(x->h, &key, text("d/k"), WATCH_EXACT_KEY, FROM_NOW);
	watch_begin(x->h, &dir, text("d/"), WATCH_PREFIX, FROM_NOW);
	watch_begin(x->h, &all, text(""), WATCH_PREFIX, FROM_NOW);
	assert_false(watch_ready(x->h, &key));
	put_file(w, "d/k", "1");
	put_file(w, "d/kk", "1");
	put_file(w, "other", "1");
	rename_with_flags(w, "other", "d/k", /*flags=*/0);
	rename_with_flags(w, "d/k", "away", /*flags=*/0);
	APPLY(w, .type = COMMAND_UNLINK, .key = text("d/kk"));
	assert_string_equal(all_lines(x, &key),
			    "2\tput\td/k\n5\trename\tother\td/k\n6\trename\td/k\taway\n");
	assert_string_equal(all_lines(x, &dir), "2\tput\td/k\n3\tput\td/kk\n5\trename\tother\td/"
						"k\n6\trename\td/k\taway\n7\tdelete\td/kk\n");
	assert_string_equal(
		all_lines(x, &all),
		"2\tput\td\n2\tput\td/k\n3\tput\td/kk\n4\tput\tother\n5\trename\tother\td/"
		"k\n6\trename\td/k\taway\n7\tdelete\td/kk\n");
	assert_string_equal(all_lines(x, &all), "");
	assert_false(watch_ready(x->h, &all));
	watch_end(&key);
	watch_end(&dir);
	watch_end(&all);
}

static void a_watch_can_start_at_a_past_or_future_revision(void **state)
{
	struct watched *x = *state;
	struct watch early, late;
	for (int i = 0; i < 10; i++)
		put_file(&x->w, "k", "x");
	/* The early watch starts before the hub was created, so it reads from the store and later
	 * from the ring. The late watch starts at a future revision. */
	struct watch_hub *newer = watch_hub_new(x->w.m);
	struct watched y = {.w = x->w, .h = newer};
	watch_begin(newer, &early, text("k"), WATCH_EXACT_KEY, /*from=*/9);
	assert_string_equal(all_lines(&y, &early), "9\tput\tk\n10\tput\tk\n11\tput\tk\n");
	watch_begin(newer, &late, text("k"), WATCH_EXACT_KEY, /*from=*/13);
	put_file(&x->w, "k", "x");
	assert_false(watch_ready(newer, &late));
	assert_string_equal(all_lines(&y, &late), "");
	put_file(&x->w, "k", "x");
	assert_string_equal(all_lines(&y, &late), "13\tput\tk\n");
	assert_string_equal(all_lines(&y, &early), "12\tput\tk\n13\tput\tk\n");
	watch_end(&early);
	watch_end(&late);
	watch_hub_free(newer);
}

static void a_batch_is_made_of_whole_revisions(void **state)
{
	struct watched *x = *state;
	struct writer pairs = {0};
	struct watch w;
	watch_begin(x->h, &w, text(""), WATCH_PREFIX, FROM_NOW);
	for (const char *key = "abcdefgh"; *key; key++) {
		writer_u32(&pairs, 1);
		writer_u8(&pairs, (uint8_t)*key);
		writer_string(&pairs, "v");
	}
	for (int i = 0; i < 4; i++)
		assert_int_equal(put_pairs(&x->w, &pairs), 0);
	writer_free(&pairs);
	/* A line is 8 bytes, so a revision is 64. */
	struct watch_batch b = {.format = watch_format_line, .bytes_soft = 130, .bytes_hard = 1000};
	assert_int_equal(watch_read(x->h, &w, &b), 0);
	assert_int_equal(b.events, 16);
	assert_int_equal(w.next.main, 4);
	assert_int_equal(w.next.sub, 0);
	/* A revision that exceeds the soft limit comes alone, and whole. */
	writer_clear(&b.out);
	b.events = 0;
	b.bytes_soft = 10;
	assert_int_equal(watch_read(x->h, &w, &b), 0);
	assert_int_equal(b.events, 8);
	assert_int_equal(w.next.main, 5);
	/* Only a revision that exceeds the hard limit is split. The next batch continues at the
	 * split. */
	writer_clear(&b.out);
	b.events = 0;
	b.bytes_hard = 17;
	assert_int_equal(watch_read(x->h, &w, &b), 0);
	assert_int_equal(b.events, 3);
	assert_int_equal(w.next.main, 5);
	assert_true(w.next.sub > 0);
	assert_string_equal(lines_of(x, &w, /*soft=*/10, /*hard=*/17),
			    "5\tput\td\n5\tput\te\n5\tput\tf\n5\tput\tg\n5\tput\th\n");
	writer_free(&b.out);
	watch_end(&w);
}

/* The test makes more events than the hub's ring holds. Each revision has more events than the hub
 * copies into the ring in one step. */
static void a_slow_watcher_misses_no_event_after_the_ring_overflows(void **state)
{
	struct watched *x = *state;
	struct writer pairs = {0};
	struct watch slow, fast;
	char key[32];
	for (int i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "k%05d", i);
		writer_string(&pairs, key);
		writer_string(&pairs, "");
	}
	watch_begin(x->h, &slow, text("k01999"), WATCH_EXACT_KEY, FROM_NOW);
	watch_begin(x->h, &fast, text("k00000"), WATCH_EXACT_KEY, FROM_NOW);
	char expected[256] = "";
	for (int i = 2; i < 12; i++) {
		assert_int_equal(put_pairs(&x->w, &pairs), 0);
		snprintf(key, sizeof(key), "%d\tput\tk00000\n", i);
		assert_string_equal(all_lines(x, &fast), key);
		snprintf(expected + strlen(expected), sizeof(expected) - strlen(expected),
			 "%d\tput\tk01999\n", i);
	}
	assert_string_equal(all_lines(x, &slow), expected);
	writer_free(&pairs);
	watch_end(&slow);
	watch_end(&fast);
}

static void a_watch_from_a_compacted_revision_fails_with_enodata(void **state)
{
	struct watched *x = *state;
	struct watch behind, ahead;
	struct watch_hub *newer;
	for (int i = 0; i < 6; i++)
		put_file(&x->w, "k", "x");
	assert_int_equal(APPLY(&x->w, .type = COMMAND_COMPACT, .compact.revision = 5), 0);
	newer = watch_hub_new(x->w.m);
	struct watched y = {.w = x->w, .h = newer};
	struct watch_batch b = {.format = watch_format_line, .bytes_soft = 100, .bytes_hard = 1000};
	watch_begin(newer, &behind, text("k"), WATCH_EXACT_KEY, /*from=*/5);
	watch_begin(newer, &ahead, text("k"), WATCH_EXACT_KEY, /*from=*/6);
	assert_int_equal(watch_read(newer, &behind, &b), -ENODATA);
	assert_int_equal(watch_oldest(newer), 6);
	assert_int_equal(b.out.size, 0);
	assert_string_equal(all_lines(&y, &ahead), "6\tput\tk\n7\tput\tk\n");
	watch_end(&behind);
	watch_end(&ahead);
	watch_hub_free(newer);
	writer_free(&b.out);
}

struct counting_listener {
	struct watch_listener listener;
	int count;
};

static void count_wake(struct watch_listener *l)
{
	((struct counting_listener *)l)->count++;
}

/* watch_hub_applied ends a batch of applied commands. */
static void listeners_wake_once_per_batch_with_changes(void **state)
{
	struct watched *x = *state;
	struct counting_listener a = {.listener.wake = count_wake}, b = a;
	watch_listen(x->h, &a.listener);
	watch_listen(x->h, &b.listener);
	watch_hub_applied(x->h);
	assert_int_equal(a.count, 0);
	put_file(&x->w, "k", "1");
	put_file(&x->w, "k", "2");
	watch_hub_applied(x->h);
	watch_hub_applied(x->h);
	assert_int_equal(a.count, 1);
	watch_unlisten(x->h, &a.listener);
	put_file(&x->w, "k", "3");
	watch_hub_applied(x->h);
	assert_int_equal(a.count, 1);
	assert_int_equal(b.count, 2);
	watch_unlisten(x->h, &b.listener);
}

#define WATCHERS 4
#define REVISIONS 3000

struct follower {
	struct watched *x;
	uint64_t from;
	size_t soft;
	uint64_t seen;
	bool wrong;
};

static void check_line(struct writer *out, const struct mvcc_event *e)
{
	writer_u64(out, e->rev.main);
}

/* Reads events until the last revision, and sets `wrong` at any gap or repetition. */
static void *follow(void *arg)
{
	struct follower *f = arg;
	struct watch w;
	struct watch_batch b = {.format = check_line, .bytes_soft = f->soft, .bytes_hard = 1 << 20};
	uint64_t next = f->from;
	watch_begin(f->x->h, &w, text("k"), WATCH_EXACT_KEY, f->from);
	while (next < REVISIONS + 2 && !f->wrong) {
		writer_clear(&b.out);
		b.events = 0;
		f->wrong = watch_read(f->x->h, &w, &b) != 0;
		struct reader in = reader_over(b.out.data, b.out.size);
		while (reader_left(&in) > 0 && !f->wrong)
			f->wrong = reader_u64(&in) != next++;
		f->seen += b.events;
	}
	writer_free(&b.out);
	watch_end(&w);
	return NULL;
}

/* Each thread has its own first revision and batch size. */
static void many_watchers_each_see_every_revision_once_while_it_is_written(void **state)
{
	struct watched *x = *state;
	pthread_t threads[WATCHERS];
	struct follower all[WATCHERS];
	for (int i = 0; i < WATCHERS; i++) {
		all[i] = (struct follower){
			.x = x, .from = 2 + 10 * (uint64_t)i, .soft = (size_t)8 << (3 * i)};
		assert_int_equal(pthread_create(&threads[i], NULL, follow, &all[i]), 0);
	}
	for (int i = 0; i < REVISIONS; i++)
		assert_int_equal(put_file(&x->w, "k", "v"), 0);
	for (int i = 0; i < WATCHERS; i++) {
		pthread_join(threads[i], NULL);
		assert_false(all[i].wrong);
		assert_int_equal(all[i].seen, REVISIONS - 10 * i);
	}
}

/* The model is `ls -b`. UTF-8 stays as it is, except for control characters such as \302\205. */
static void names_are_escaped_as_ls_does(void **state)
{
	(void)state;
	struct writer out = {0};
	escape_name(&out, text("a b\\c\n\t\a\b\f\r\v\033\177\"'\303\251\302\205\377\340\240\200z"));
	writer_u8(&out, 0);
	assert_string_equal(
		(const char *)out.data,
		"a\\ b\\\\c\\n\\t\\a\\b\\f\\r\\v\\033\\177\"'\303\251\\302\\205\\377\340\240\200z");
	writer_free(&out);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, hub_setup, hub_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_watch_reports_only_events_for_its_key_or_prefix),
		STORY(a_watch_can_start_at_a_past_or_future_revision),
		STORY(a_batch_is_made_of_whole_revisions),
		STORY(a_slow_watcher_misses_no_event_after_the_ring_overflows),
		STORY(a_watch_from_a_compacted_revision_fails_with_enodata),
		STORY(listeners_wake_once_per_batch_with_changes),
		STORY(many_watchers_each_see_every_revision_once_while_it_is_written),
		cmocka_unit_test(names_are_escaped_as_ls_does),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
