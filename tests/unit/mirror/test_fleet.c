/* Tests the table of mirrors, its reports and its relay, and how tallyctl merges several tables.
 *
 * A node keeps a row for each mirror that it hears from. A mirror that feeds others, such as
 * "gate", reports its rows upstream. REQUEST(table, name, label, ...) records a request of a mirror
 * that has the revision `.revision`. `.sequence` orders a mirror's requests. A label names a group
 * of mirrors that share a key, and "site/web" is a sublabel of "site".
 *
 * Rows are asserted as NAME:LABEL:LAG, where LAG is the distance from REVISION. The marks are
 * "silent" (no request for FLEET_SILENT_NS), "old" (uses the previous key) and "refused" (has
 * another history). */
#include "ext/mirror/inventory/inventory.h"
#include "ext/mirror/fleet/relay.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

/* The argument of gate_reports(). */
enum reported_rows { ONLY_CHANGES, ALL_ROWS };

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
	member = fleet_new(/*rows_max=*/3000);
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

#define REQUEST(f, ...) hear(f, (struct request){.name = __VA_ARGS__})

/* Records that no revision above `after`, up to `last`, changes the label's path. */
static void note_no_changes(struct fleet *f, const char *label, uint64_t after, uint64_t last)
{
	const struct mirror_paths paths = paths_of(label);

	fleet_note_quiet(f, &paths, after, last);
}

/* Sends the table of the gate to the member, and returns the number of bytes. */
static size_t gate_reports(enum reported_rows which)
{
	uint32_t cursor = 0;
	size_t bytes = 0;

	do {
		struct writer rows = {0};
		cursor = fleet_report(gate, &(struct fleet_view){&labels, now_ns},
				      which == ALL_ROWS, cursor, &rows);
		REQUEST(member, "gate", "site", ++gate_sequence, REVISION, .report = &rows);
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
static void assert_merged_rows(struct fleet *f, struct fleet *other, const char *expected)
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

static void assert_name_label_lag(const char *expected)
{
	assert_merged_rows(member, /*other=*/NULL, expected);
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

/* The revision of a refused mirror means nothing, so its lag is the maximum. */
static void a_mirror_is_listed_then_silent_then_forgotten(void **state)
{
	(void)state;
	REQUEST(member, "a", "web", .sequence = 1, .revision = 98);
	REQUEST(member, "b", "web", .sequence = 1, .revision = 100, .old_key = true);
	REQUEST(member, "c", "db", .sequence = 1, .revision = 500, .refused = true);
	assert_name_label_lag("c:db:100:refused a:web:2 b:web:0:old");
	now_ns += FLEET_SILENT_NS;
	REQUEST(member, "a", "web", .sequence = 2, .revision = 99);
	assert_name_label_lag("c:db:100:silent:refused a:web:1 b:web:0:silent:old");
	const struct fleet_counts n =
		fleet_count(member, &(struct fleet_view){&labels, now_ns}, REVISION);
	assert_true(n.mirrors == 3 && n.behind == 1 && n.silent == 2);
	now_ns += FLEET_FORGET_NS - 1;
	assert_name_label_lag("a:web:1:silent");
	now_ns++;
	assert_name_label_lag("");
	assert_true(fleet_is_empty(member));
}

static void replayed_mirror_request_does_not_update_its_row(void **state)
{
	(void)state;
	REQUEST(member, "a", "web", .sequence = 5, .revision = 100);
	now_ns += SECOND_NS;
	REQUEST(member, "a", "web", .sequence = 4, .revision = 90);
	assert_name_label_lag("a:web:0");
	now_ns += FLEET_SILENT_NS;
	REQUEST(member, "a", "web", .sequence = 5, .revision = 100);
	assert_name_label_lag("a:web:0:silent");
}

/* A mirror's sequence numbers start from its clock. A lower one is accepted once the row has gone
 * silent. */
static void a_mirror_whose_clock_was_set_back_is_heard_again(void **state)
{
	(void)state;
	REQUEST(gate, "a", "site", .sequence = 5000, .revision = 90);
	gate_reports(ALL_ROWS);
	now_ns += FLEET_SILENT_NS;
	REQUEST(member, "a", "site", .sequence = 1, .revision = 100);
	gate_reports(ALL_ROWS);
	assert_name_label_lag("a:site:0 gate:site:0");
	assert_merged_rows(gate, member, "a:site:0 gate:site:0");
}

/* A mirror advances only if it has the revision at which a quiet range begins. So "a" reaches 100,
 * but "b" and "c" are one short. A mirror with no revision at all never advances. */
static void changes_outside_a_mirrors_paths_do_not_count_as_lag(void **state)
{
	(void)state;
	REQUEST(member, "a", "web", .sequence = 1, .revision = 90);
	REQUEST(member, "b", "web", .sequence = 1, .revision = 89);
	REQUEST(member, "c", "db", .sequence = 1, .revision = 90);
	REQUEST(member, "new", "empty", .sequence = 1, .revision = 0);
	note_no_changes(member, "web", /*after=*/80, /*last=*/85);
	note_no_changes(member, "web", /*after=*/90, /*last=*/95);
	note_no_changes(member, "web", /*after=*/95, /*last=*/100);
	note_no_changes(member, "web", /*after=*/80, /*last=*/85);
	note_no_changes(member, "db", /*after=*/91, /*last=*/100);
	note_no_changes(member, "empty", /*after=*/0, /*last=*/100);
	assert_name_label_lag("c:db:10 new:empty:100 a:web:0 b:web:11");
}

/* A quiet range of the member for the gate's path also counts for the mirrors below it, but only if
 * it leaves no gap. */
static void relayed_mirror_lags_until_its_upstream_reports_no_changes(void **state)
{
	(void)state;
	REQUEST(gate, "a", "site/web", .sequence = 1, .revision = 90);
	gate_reports(ONLY_CHANGES);
	note_no_changes(member, "site", /*after=*/90, /*last=*/94);
	assert_name_label_lag("gate:site:0 a:site/web:6");
	note_no_changes(member, "site", /*after=*/95, /*last=*/100);
	assert_name_label_lag("gate:site:0 a:site/web:10");
	note_no_changes(gate, "site/web", /*after=*/90, /*last=*/95);
	gate_reports(ONLY_CHANGES);
	assert_name_label_lag("gate:site:0 a:site/web:0");
}

/* A new revision, a change of key and the return from silence are changes. A mere later request is
 * not. */
static void only_changes_are_reported_between_full_reports(void **state)
{
	(void)state;
	assert_int_equal(gate_reports(ALL_ROWS), 0);
	REQUEST(gate, "a", "site", .sequence = 1, .revision = 90);
	REQUEST(gate, "b", "site", .sequence = 1, .revision = 90);
	const size_t row_bytes = gate_reports(ONLY_CHANGES) / 2;
	assert_true(row_bytes > 0);
	REQUEST(gate, "a", "site", .sequence = 2, .revision = 90);
	assert_int_equal(gate_reports(ONLY_CHANGES), 0);
	REQUEST(gate, "a", "site", .sequence = 3, .revision = 100);
	assert_int_equal(gate_reports(ONLY_CHANGES), row_bytes);
	REQUEST(gate, "b", "site", .sequence = 2, .revision = 90, .old_key = true);
	assert_int_equal(gate_reports(ONLY_CHANGES), row_bytes);
	now_ns += FLEET_SILENT_NS + FLEET_REFRESH_NS;
	assert_int_equal(gate_reports(ALL_ROWS), 2 * row_bytes);
	assert_name_label_lag("a:site:0:silent b:site:10:silent:old gate:site:0");
	REQUEST(gate, "a", "site", .sequence = 4, .revision = 100);
	assert_int_equal(gate_reports(ONLY_CHANGES), row_bytes);
	assert_name_label_lag("a:site:0 b:site:10:silent:old gate:site:0");
}

/* The reports 7 and 8 arrive after request 9. Replaying report 7 later must not make "a" look
 * alive. */
static void reordered_report_is_accepted_once(void **state)
{
	(void)state;
	struct writer first = {0}, second = {0};

	REQUEST(gate, "a", "site", .sequence = 1, .revision = 90);
	fleet_list(gate, &(struct fleet_view){&labels, now_ns}, /*cursor=*/0, &first);
	REQUEST(gate, "a", "site", .sequence = 2, .revision = 100);
	fleet_list(gate, &(struct fleet_view){&labels, now_ns}, /*cursor=*/0, &second);
	REQUEST(member, "gate", "site", .sequence = 9, .revision = 100);
	REQUEST(member, "gate", "site", .sequence = 7, .revision = 100, .report = &first);
	REQUEST(member, "gate", "site", .sequence = 8, .revision = 100, .report = &second);
	assert_name_label_lag("a:site:0 gate:site:0");
	now_ns += FLEET_SILENT_NS + FLEET_REFRESH_NS;
	REQUEST(member, "gate", "site", .sequence = 10, .revision = 100);
	REQUEST(member, "gate", "site", .sequence = 7, .revision = 100, .report = &first);
	assert_name_label_lag("a:site:0:silent gate:site:0");
	writer_free(&first);
	writer_free(&second);
}

/* The gate has the label "site", so its rows for "db" and "site2" are ignored. */
static void mirror_may_report_only_its_own_label_and_sublabels(void **state)
{
	(void)state;
	REQUEST(member, "a", "db", .sequence = 1, .revision = 90);
	REQUEST(gate, "a", "db", .sequence = 2, .revision = 100);
	REQUEST(gate, "a", "site", .sequence = 2, .revision = 100);
	REQUEST(gate, "b", "site2", .sequence = 1, .revision = 100);
	REQUEST(gate, "c", "site/web", .sequence = 1, .revision = 100);
	gate_reports(ALL_ROWS);
	assert_name_label_lag("a:db:10 a:site:0 gate:site:0 c:site/web:0");
}

/* "site" is revoked with the stamp 5. That hides the gate and the mirror below it, but not the
 * mirror whose key was made afterwards. */
static void mirror_with_a_revoked_key_is_unlisted_immediately(void **state)
{
	(void)state;
	REQUEST(gate, "a", "site/web", .sequence = 1, .revision = 100);
	gate_reports(ALL_ROWS);
	REQUEST(member, "b", "web", .sequence = 1, .revision = 100);
	REQUEST(member, "renewed", "site", .sequence = 1, .revision = 100, .stamp = 5);
	labels = (struct labels){.count = 1, .revoked = &(struct revocation){"site", 5}};
	assert_name_label_lag("renewed:site:0 b:web:0");
}

/* "a" changes its upstream, and "relabelled" its label too. The newest row of each wins. */
static void a_mirror_that_moved_is_listed_once(void **state)
{
	(void)state;
	REQUEST(gate, "a", "web", .sequence = 1, .revision = 90);
	REQUEST(gate, "relabelled", "db", .sequence = 1, .revision = 90);
	now_ns += SECOND_NS;
	REQUEST(member, "a", "web", .sequence = 2, .revision = 100);
	assert_merged_rows(gate, member, "relabelled:db:10 a:web:0");
	now_ns += FLEET_SILENT_NS;
	REQUEST(member, "relabelled", "web", .sequence = 2, .revision = 100);
	assert_merged_rows(member, gate, "a:web:0:silent relabelled:web:0");
}

/* The member's table has 3000 rows. The 501st row of "site" is the gate itself. */
static void a_flood_of_one_label_drops_only_its_own_rows(void **state)
{
	(void)state;
	char name[32], label[32];

	for (int i = 0; i < 500; i++) {
		snprintf(name, sizeof(name), "m%d", i);
		REQUEST(member, name, "web", .sequence = 1, .revision = 100);
		REQUEST(member, name, "site", .sequence = 1, .revision = 100);
		REQUEST(gate, name, "site/db", .sequence = 1, .revision = 100);
	}
	gate_reports(ALL_ROWS);
	for (int i = 0; i < 20000; i++) {
		snprintf(name, sizeof(name), "m%d", i);
		snprintf(label, sizeof(label), "site/evil/%d", i);
		REQUEST(gate, name, i % 2 ? label : "site/evil", .sequence = 1, .revision = 100);
	}
	gate_reports(ALL_ROWS);
	REQUEST(member, "late", "mail", .sequence = 1, .revision = 100);
	assert_int_equal(count_label("web"), 500);
	assert_int_equal(count_label("site"), 501);
	assert_int_equal(count_label("site/db"), 500);
	assert_int_equal(count_label("mail"), 1);
	assert_int_equal(
		fleet_count(member, &(struct fleet_view){&labels, now_ns}, /*revision=*/0).mirrors,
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

static void wire_page(void *ctx, uint32_t cursor, int64_t asked_ns, struct writer *out)
{
	(void)ctx;
	(void)asked_ns;
	writer_u8(out, (uint8_t)cursor);
}

/* Counts the completions in op->sequence. */
static void op_done(struct store_op *op)
{
	op->sequence++;
}

/* The relay asks member 2 for a page of its table. The first question is lost. An answer from
 * another member is ignored, and a repeated one counts once. Then the table of questions overflows
 * by one, and all others time out. */
static void relay_resends_a_lost_query_until_it_times_out(void **state)
{
	(void)state;
	struct store_op answered = {.done = op_done}, lost[RELAY_QUESTIONS_MAX + 1];
	struct writer wire = {0};
	struct relay r;

	relay_init(&r, &(struct relay_ports){&wire, wire_send, wire_page}, 40);
	relay_ask(&r, /*to=*/2, /*cursor=*/9, &answered, /*now_ns=*/0);
	const int64_t again_ns = relay_run(&r, /*now_ns=*/0);
	writer_clear(&wire);
	relay_run(&r, again_ns);
	relay_frame(&r, /*from=*/2, (struct span){wire.data, wire.size}, /*now_ns=*/0);
	relay_frame(&r, /*from=*/3, (struct span){wire.data, wire.size}, /*now_ns=*/0);
	assert_int_equal(answered.sequence, 0);
	for (int copy = 0; copy < 2; copy++)
		relay_frame(&r, /*from=*/2, (struct span){wire.data, wire.size}, /*now_ns=*/0);
	assert_int_equal(answered.sequence, 1);
	assert_true(answered.result.reply.size == 1 && answered.result.reply.data[0] == 9);

	for (unsigned i = 0; i <= RELAY_QUESTIONS_MAX; i++) {
		lost[i] = (struct store_op){.done = op_done};
		relay_ask(&r, /*to=*/2, /*cursor=*/0, &lost[i], /*now_ns=*/0);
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
		TEST(replayed_mirror_request_does_not_update_its_row),
		TEST(a_mirror_whose_clock_was_set_back_is_heard_again),
		TEST(changes_outside_a_mirrors_paths_do_not_count_as_lag),
		TEST(relayed_mirror_lags_until_its_upstream_reports_no_changes),
		TEST(only_changes_are_reported_between_full_reports),
		TEST(reordered_report_is_accepted_once),
		TEST(mirror_may_report_only_its_own_label_and_sublabels),
		TEST(mirror_with_a_revoked_key_is_unlisted_immediately),
		TEST(a_mirror_that_moved_is_listed_once),
		TEST(a_flood_of_one_label_drops_only_its_own_rows),
		TEST(a_malformed_page_is_refused),
		TEST(relay_resends_a_lost_query_until_it_times_out),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
