/* Tests the table of mirrors, its reports and its relay, and how tallyctl merges several tables. */
#include "cmd/tallyctl/mirror/inventory.h"
#include "store/mirroring/fleet/relay.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define SECOND_NS INT64_C(1000000000)
#define REVISION 100u

/* The table of a member, the table of the mirror "gate" with the label "site", and the time. */
static struct fleet *member, *gate;
static struct labels labels;
static int64_t now_ns;
static uint64_t gate_sequence;

static int tables_open(void **state)
{
	(void)state;
	member = fleet_new(3000);
	gate = fleet_new(FLEET_ROWS_MAX);
	labels = (struct labels){0};
	now_ns = SECOND_NS;
	gate_sequence = 0;
	return 0;
}

static int tables_close(void **state)
{
	(void)state;
	fleet_free(member);
	fleet_free(gate);
	return 0;
}

/* A request of a mirror. Its key opens the path that equals its label. */
struct request {
	const char *name;
	const char *label;
	uint64_t sequence;
	uint64_t revision;
	uint64_t stamp;
	bool old_key;
	bool refused;
	const struct writer *report;
};

static struct mirror_paths paths_of(const char *label)
{
	struct mirror_paths paths = {0};

	assert_int_equal(paths_add(&paths, (struct span){label, strlen(label)}), 0);
	return paths;
}

static void hear(struct fleet *f, struct request q)
{
	struct grant grant = {.label.stamps = {q.stamp}, .paths = paths_of(q.label)};
	struct feed_request r = {.type = q.report ? FEED_REPORT : FEED_FOLLOW,
				 .sender = {7, q.sequence, q.revision, .version = "0.3.0"}};

	snprintf(r.sender.name, sizeof(r.sender.name), "%s", q.name);
	snprintf(grant.label.name, sizeof(grant.label.name), "%s", q.label);
	if (q.report)
		r.report = (struct span){q.report->data, q.report->size};
	fleet_heard(f, &(struct fleet_contact){&r, &grant, q.old_key, q.refused, now_ns});
}

#define HEAR(f, ...) hear(f, (struct request){.name = __VA_ARGS__})

static void note_quiet(struct fleet *f, const char *label, uint64_t after, uint64_t last)
{
	const struct mirror_paths paths = paths_of(label);

	fleet_note_quiet(f, &paths, after, last);
}

/* Sends the table of the gate to the member, and returns the number of bytes. */
static size_t report(bool all)
{
	uint32_t cursor = 0;
	size_t bytes = 0;

	do {
		struct writer rows = {0};
		cursor = fleet_report(gate, &(struct fleet_view){&labels, now_ns}, all, cursor,
				      &rows);
		HEAR(member, "gate", "site", ++gate_sequence, REVISION, .report = &rows);
		bytes += rows.size;
		writer_free(&rows);
	} while (cursor != 0);
	return bytes;
}

static void add_table(struct inventory *c, struct fleet *f)
{
	uint32_t cursor = 0;

	do {
		struct writer rows = {0};
		cursor = fleet_list(f, &(struct fleet_view){&labels, now_ns}, cursor, &rows);
		assert_true(rows.size <= FLEET_PAGE_BYTES_MAX);
		inventory_add(c, (struct span){rows.data, rows.size});
		writer_free(&rows);
	} while (cursor != 0);
}

/* Expects the merged tables to hold these mirrors, each as NAME:LABEL:LAG and its marks. */
static void expect_both(struct fleet *f, struct fleet *other, const char *expected)
{
	struct inventory c = {0};
	char text[512] = "";

	add_table(&c, f);
	if (other)
		add_table(&c, other);
	inventory_merge(&c);
	for (const struct fleet_row *r = c.rows; r < c.rows + c.count; r++)
		snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s%s:%s:%d%s%s%s",
			 r == c.rows ? "" : " ", r->sender.name, r->label.name,
			 (int)fleet_row_lag(r, REVISION), fleet_row_is_silent(r) ? ":silent" : "",
			 r->old_key ? ":old" : "", r->refused ? ":refused" : "");
	inventory_done(&c);
	assert_string_equal(text, expected);
}

static void expect(const char *expected)
{
	expect_both(member, NULL, expected);
}

static size_t count_label(const char *label)
{
	struct inventory c = {0};
	size_t count = 0;

	add_table(&c, member);
	for (size_t i = 0; i < c.count; i++)
		count += strcmp(c.rows[i].label.name, label) == 0;
	inventory_done(&c);
	return count;
}

static void a_mirror_is_listed_then_silent_then_forgotten(void **state)
{
	(void)state;
	HEAR(member, "a", "web", 1, 98);
	HEAR(member, "b", "web", 1, 100, .old_key = true);
	HEAR(member, "c", "db", 1, 500, .refused = true);
	expect("c:db:100:refused a:web:2 b:web:0:old");
	now_ns += FLEET_SILENT_NS;
	HEAR(member, "a", "web", 2, 99);
	expect("c:db:100:silent:refused a:web:1 b:web:0:silent:old");
	const struct fleet_counts n =
		fleet_count(member, &(struct fleet_view){&labels, now_ns}, REVISION);
	assert_true(n.mirrors == 3 && n.behind == 1 && n.silent == 2);
	now_ns += FLEET_FORGET_NS - 1;
	expect("a:web:1:silent");
	now_ns++;
	expect("");
	assert_true(fleet_is_empty(member));
}

static void a_replay_changes_nothing(void **state)
{
	(void)state;
	HEAR(member, "a", "web", 5, 100);
	now_ns += SECOND_NS;
	HEAR(member, "a", "web", 4, 90);
	expect("a:web:0");
	now_ns += FLEET_SILENT_NS;
	HEAR(member, "a", "web", 5, 100);
	expect("a:web:0:silent");
}

static void a_mirror_whose_clock_was_set_back_is_heard_again(void **state)
{
	(void)state;
	HEAR(gate, "a", "site", 5000, 90);
	report(true);
	now_ns += FLEET_SILENT_NS;
	HEAR(member, "a", "site", 1, 100);
	report(true);
	expect("a:site:0 gate:site:0");
	expect_both(gate, member, "a:site:0 gate:site:0");
}

static void a_change_outside_its_paths_puts_no_mirror_behind(void **state)
{
	(void)state;
	HEAR(member, "a", "web", 1, 90);
	HEAR(member, "b", "web", 1, 89);
	HEAR(member, "c", "db", 1, 90);
	HEAR(member, "new", "empty", 1, 0);
	note_quiet(member, "web", 80, 85);
	note_quiet(member, "web", 90, 95);
	note_quiet(member, "web", 95, 100);
	note_quiet(member, "web", 80, 85);
	note_quiet(member, "db", 91, 100);
	note_quiet(member, "empty", 0, 100);
	expect("c:db:10 new:empty:100 a:web:0 b:web:11");
}

static void a_reported_mirror_is_behind_until_its_upstream_says_otherwise(void **state)
{
	(void)state;
	HEAR(gate, "a", "site/web", 1, 90);
	report(false);
	note_quiet(member, "site", 90, 94);
	expect("gate:site:0 a:site/web:6");
	note_quiet(member, "site", 95, 100);
	expect("gate:site:0 a:site/web:10");
	note_quiet(gate, "site/web", 90, 95);
	report(false);
	expect("gate:site:0 a:site/web:0");
}

static void only_changes_are_reported_between_full_reports(void **state)
{
	(void)state;
	assert_int_equal(report(true), 0);
	HEAR(gate, "a", "site", 1, 90);
	HEAR(gate, "b", "site", 1, 90);
	const size_t row_bytes = report(false) / 2;
	assert_true(row_bytes > 0);
	HEAR(gate, "a", "site", 2, 90);
	assert_int_equal(report(false), 0);
	HEAR(gate, "a", "site", 3, 100);
	assert_int_equal(report(false), row_bytes);
	HEAR(gate, "b", "site", 2, 90, .old_key = true);
	assert_int_equal(report(false), row_bytes);
	now_ns += FLEET_SILENT_NS + FLEET_REFRESH_NS;
	assert_int_equal(report(true), 2 * row_bytes);
	expect("a:site:0:silent b:site:10:silent:old gate:site:0");
	HEAR(gate, "a", "site", 4, 100);
	assert_int_equal(report(false), row_bytes);
	expect("a:site:0 b:site:10:silent:old gate:site:0");
}

static void a_report_counts_once_even_if_it_was_overtaken(void **state)
{
	(void)state;
	struct writer first = {0}, second = {0};

	HEAR(gate, "a", "site", 1, 90);
	fleet_list(gate, &(struct fleet_view){&labels, now_ns}, 0, &first);
	HEAR(gate, "a", "site", 2, 100);
	fleet_list(gate, &(struct fleet_view){&labels, now_ns}, 0, &second);
	HEAR(member, "gate", "site", 9, 100);
	HEAR(member, "gate", "site", 7, 100, .report = &first);
	HEAR(member, "gate", "site", 8, 100, .report = &second);
	expect("a:site:0 gate:site:0");
	now_ns += FLEET_SILENT_NS + FLEET_REFRESH_NS;
	HEAR(member, "gate", "site", 10, 100);
	HEAR(member, "gate", "site", 7, 100, .report = &first);
	expect("a:site:0:silent gate:site:0");
	writer_free(&first);
	writer_free(&second);
}

static void a_reporter_speaks_only_for_its_label_and_those_below(void **state)
{
	(void)state;
	HEAR(member, "a", "db", 1, 90);
	HEAR(gate, "a", "db", 2, 100);
	HEAR(gate, "a", "site", 2, 100);
	HEAR(gate, "b", "site2", 1, 100);
	HEAR(gate, "c", "site/web", 1, 100);
	report(true);
	expect("a:db:10 a:site:0 gate:site:0 c:site/web:0");
}

static void a_revoked_key_leaves_the_list_at_once(void **state)
{
	(void)state;
	HEAR(gate, "a", "site/web", 1, 100);
	report(true);
	HEAR(member, "b", "web", 1, 100);
	HEAR(member, "renewed", "site", 1, 100, .stamp = 5);
	labels = (struct labels){.count = 1, .revoked = &(struct revocation){"site", 5}};
	expect("renewed:site:0 b:web:0");
}

static void a_mirror_that_moved_is_listed_once(void **state)
{
	(void)state;
	HEAR(gate, "a", "web", 1, 90);
	HEAR(gate, "relabelled", "db", 1, 90);
	now_ns += SECOND_NS;
	HEAR(member, "a", "web", 2, 100);
	expect_both(gate, member, "relabelled:db:10 a:web:0");
	now_ns += FLEET_SILENT_NS;
	HEAR(member, "relabelled", "web", 2, 100);
	expect_both(member, gate, "a:web:0:silent relabelled:web:0");
}

static void a_flood_of_one_label_drops_only_its_own_rows(void **state)
{
	(void)state;
	char name[32], label[32];

	for (int i = 0; i < 500; i++) {
		snprintf(name, sizeof(name), "m%d", i);
		HEAR(member, name, "web", 1, 100);
		HEAR(member, name, "site", 1, 100);
		HEAR(gate, name, "site/db", 1, 100);
	}
	report(true);
	for (int i = 0; i < 20000; i++) {
		snprintf(name, sizeof(name), "m%d", i);
		snprintf(label, sizeof(label), "site/evil/%d", i);
		HEAR(gate, name, i % 2 ? label : "site/evil", 1, 100);
	}
	report(true);
	HEAR(member, "late", "mail", 1, 100);
	assert_int_equal(count_label("web"), 500);
	assert_int_equal(count_label("site"), 501);
	assert_int_equal(count_label("site/db"), 500);
	assert_int_equal(count_label("mail"), 1);
	assert_int_equal(fleet_count(member, &(struct fleet_view){&labels, now_ns}, 0).mirrors,
			 3000);
}

static void a_malformed_page_is_refused(void **state)
{
	(void)state;
	const struct fleet_row good = {.label.name = "a/b", .level = 1};
	const struct fleet_row bad[] = {{.label.name = "a//b", .level = 1},
					{.label.name = "a/b/c/d/e", .level = 1},
					{.label.name = "a", .level = 0},
					{.label.name = "a", .level = FLEET_LEVEL_MAX + 1},
					{.label.name = "a", .level = 1, .reached = FEED_NUMBER_MAX},
					{.label.name = "a", .level = 1, .sender.name = "\033[2J"}};
	struct writer w = {0};
	struct fleet_page page;

	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
		writer_clear(&w);
		fleet_page_encode(&w, &(struct fleet_page){0});
		fleet_row_encode(&w, &good);
		assert_int_equal(fleet_page_decode((struct span){w.data, w.size}, &page), 0);
		assert_int_equal(fleet_page_decode((struct span){w.data, w.size - 1}, &page),
				 -EBADMSG);
		fleet_row_encode(&w, &bad[i]);
		assert_int_equal(fleet_page_decode((struct span){w.data, w.size}, &page), -EBADMSG);
	}
	writer_free(&w);
}

/* --- the relay: the test carries its last frame back to it, so it answers its own question --- */

static void wire_send(void *ctx, uint64_t to, struct span payload)
{
	assert_int_equal(to, 2);
	writer_clear(ctx);
	writer_raw(ctx, payload.data, payload.size);
}

static void wire_page(void *ctx, uint32_t cursor, struct writer *out)
{
	(void)ctx;
	writer_u8(out, (uint8_t)cursor);
}

static void op_done(struct store_op *op)
{
	op->sequence++;
}

static void a_lost_question_is_repeated_until_it_times_out(void **state)
{
	(void)state;
	struct store_op answered = {.done = op_done}, lost[RELAY_QUESTIONS_MAX + 1];
	struct writer wire = {0};
	struct relay r;

	relay_init(&r, &(struct relay_ports){&wire, wire_send, wire_page}, 40);
	relay_ask(&r, 2, 9, &answered, 0);
	const int64_t again_ns = relay_run(&r, 0);
	writer_clear(&wire);
	relay_run(&r, again_ns);
	relay_frame(&r, 2, (struct span){wire.data, wire.size});
	relay_frame(&r, 3, (struct span){wire.data, wire.size});
	assert_int_equal(answered.sequence, 0);
	for (int copy = 0; copy < 2; copy++)
		relay_frame(&r, 2, (struct span){wire.data, wire.size});
	assert_int_equal(answered.sequence, 1);
	assert_true(answered.result.reply.size == 1 && answered.result.reply.data[0] == 9);

	for (unsigned i = 0; i <= RELAY_QUESTIONS_MAX; i++) {
		lost[i] = (struct store_op){.done = op_done};
		relay_ask(&r, 2, 0, &lost[i], 0);
	}
	assert_int_equal(relay_run(&r, RELAY_TIMEOUT_NS), INT64_MAX);
	for (unsigned i = 0; i <= RELAY_QUESTIONS_MAX; i++)
		assert_int_equal(lost[i].result.error,
				 i < RELAY_QUESTIONS_MAX ? -ETIMEDOUT : -EBUSY);
	relay_done(&r);
	writer_free(&answered.result.reply);
	writer_free(&wire);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, tables_open, tables_close)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_mirror_is_listed_then_silent_then_forgotten),
		TEST(a_replay_changes_nothing),
		TEST(a_mirror_whose_clock_was_set_back_is_heard_again),
		TEST(a_change_outside_its_paths_puts_no_mirror_behind),
		TEST(a_reported_mirror_is_behind_until_its_upstream_says_otherwise),
		TEST(only_changes_are_reported_between_full_reports),
		TEST(a_report_counts_once_even_if_it_was_overtaken),
		TEST(a_reporter_speaks_only_for_its_label_and_those_below),
		TEST(a_revoked_key_leaves_the_list_at_once),
		TEST(a_mirror_that_moved_is_listed_once),
		TEST(a_flood_of_one_label_drops_only_its_own_rows),
		TEST(a_malformed_page_is_refused),
		TEST(a_lost_question_is_repeated_until_it_times_out),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
