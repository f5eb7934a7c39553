/* Tests COMMAND_LABEL, and the table of revoked labels.
 *
 * A label names a group of mirrors that share a key, and "site/web" is below "site". A key carries
 * a "stamp" for its label and each one above: the time of that label's last revocation. A later
 * revocation invalidates the key. The "birth number" tells a cluster from a wiped and recreated
 * one.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. restart_store closes and reopens the
 * store. */
#include "base/crc32c.h"
#include "ext/mirror/tables/labels.h"
#include "ext/mirror/fleet/roster.h"
#include "tests/unit/fixtures/apply_store.h"

static int issue(struct world *w, const char *label)
{
	return APPLY(w, .type = COMMAND_LABEL, .label.action = LABEL_ISSUE, .key2 = text(label),
		     .value = text("paths"));
}

static int revoke_label(struct world *w, const char *label)
{
	/* Commands are applied with the space limits of a full disk. */
	return APPLY(w, .type = COMMAND_LABEL, .label.action = LABEL_REVOKE, .key2 = text(label),
		     .checks.budget = {.live_max = 1, .written_max = 1});
}

/* Returns the label of a key that is made now. */
static struct label new_key(struct world *w, const char *name)
{
	struct label label = {0};
	char above[LABEL_BYTES];
	struct labels l;

	assert_int_equal(labels_load(w->m, &l), 0);
	snprintf(label.name, sizeof(label.name), "%s", name);
	for (unsigned i = 0; i < label_depth(name); i++) {
		label_prefix(name, i + 1, above);
		label.stamps[i] = labels_stamp(&l, above);
	}
	labels_done(&l);
	return label;
}

static bool is_revoked(struct world *w, struct label label)
{
	struct labels l;

	assert_int_equal(labels_load(w->m, &l), 0);
	const bool revoked = labels_revoked(&l, &label);
	labels_done(&l);
	return revoked;
}

static void only_the_first_birth_command_sets_the_clusters_birth_number(void **state)
{
	struct world *w = *state;
	const uint64_t revision = mvcc_revision(w->m);
	struct command c;
	struct labels l;

	for (uint64_t random = 5; random <= 6; random++) {
		label_command_birth(&c, random);
		assert_int_equal(apply_command(w, c), 0);
	}
	restart_store(w);
	assert_int_equal(labels_load(w->m, &l), 0);
	assert_true(l.birth == 5 && l.version == 1 && l.count == 0);
	assert_int_equal(mvcc_revision(w->m), revision);
}

/* A label can be revoked only if it, or one above it, was issued. */
static void revoking_a_label_invalidates_earlier_keys_at_and_below_it(void **state)
{
	struct world *w = *state;
	const struct label site = new_key(w, "site"), web = new_key(w, "site/web");
	const struct label db = new_key(w, "site/db"), other = new_key(w, "site2");

	assert_int_equal(revoke_label(w, "site"), -ENOENT);
	assert_int_equal(issue(w, "site"), 0);
	assert_int_equal(revoke_label(w, "site2/web"), -ENOENT);
	assert_int_equal(revoke_label(w, "site/web"), 0);
	assert_true(is_revoked(w, web) && !is_revoked(w, site) && !is_revoked(w, db));
	assert_int_equal(revoke_label(w, "site"), 0);
	restart_store(w);
	assert_true(is_revoked(w, site) && is_revoked(w, db) && !is_revoked(w, other));
	const struct label renewed = new_key(w, "site/web");
	assert_false(is_revoked(w, renewed));
	assert_int_equal(revoke_label(w, "site"), 0);
	assert_true(is_revoked(w, renewed));
}

static void revocation_stamp_increases_even_if_the_clock_goes_back(void **state)
{
	(void)state;
	struct labels l = {0};

	labels_revoke(&l, "web", /*time_ns=*/100);
	labels_revoke(&l, "web", /*time_ns=*/50);
	assert_true(labels_stamp(&l, "web") == 101 && l.version == 2);
	labels_done(&l);
}

/* Both tables are filled directly. The table of revocations keeps a slot for each issued label, so
 * only new sublabels are refused. */
static void an_issued_label_can_be_revoked_when_the_table_is_full(void **state)
{
	struct world *w = *state;
	struct labels l = {0};
	char name[LABEL_BYTES];

	mvcc_begin(w->m, ++w->index, /*term=*/1);
	for (unsigned i = 0; i < LABELS_ISSUED_MAX; i++) {
		snprintf(name, sizeof(name), "l%u", i);
		label_issued_store(w->m, name, text("paths"));
	}
	for (unsigned i = 0; i < LABELS_REVOKED_MAX - LABELS_ISSUED_MAX; i++) {
		snprintf(name, sizeof(name), "l0/m%04u", i);
		labels_revoke(&l, name, /*time_ns=*/1);
	}
	labels_store(w->m, &l);
	mvcc_end(w->m, mvcc_last_time(w->m));
	labels_done(&l);
	assert_int_equal(issue(w, "one-more"), -ENOSPC);
	assert_int_equal(issue(w, "l1"), 0);
	assert_int_equal(revoke_label(w, "l0/one-more"), -ENOSPC);
	assert_int_equal(revoke_label(w, "l0/m0001"), 0);
	assert_int_equal(revoke_label(w, "l1"), 0);
}

/* A mirror is concerned by its own label, and by the labels above and below it. */
static void a_mirror_learns_only_the_revocations_that_concern_it(void **state)
{
	(void)state;
	const char *const names[] = {"a/b/c", "a", "a/bb", "a/b", "z", "a/c"};
	struct labels l = {.birth = 9}, part;
	struct writer w = {0};

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		labels_revoke(&l, names[i], /*time_ns=*/1);
	labels_encode_for(&w, &l, "a/b");
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(labels_decode((struct span){w.data, size}, &part), -EBADMSG);
	assert_int_equal(labels_decode((struct span){w.data, w.size}, &part), 0);
	assert_true(part.birth == 9 && part.version == 6 && part.count == 3);
	assert_true(labels_stamp(&part, "a") && labels_stamp(&part, "a/b") &&
		    labels_stamp(&part, "a/b/c"));
	labels_done(&l);
	labels_done(&part);
	writer_free(&w);
}

static void malformed_labels_are_refused(void **state)
{
	const char *const wrong[] = {"",    "/a", "a/",   "a//b",     "a b",
				     "a:b", "-a", "a/..", "a/b/c/d/e"};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++)
		assert_int_equal(issue(*state, wrong[i]), -EINVAL);
	assert_int_equal(issue(*state, "eu-1/web_2.example/c/d"), 0);
}

/* Records a mirror, as the member that hears of it does. All such records lie in one page. */
static int record_mirror(struct world *w, struct label label, unsigned *number)
{
	struct fleet_row row = {.label = label};
	struct registry_record record;
	struct writer bytes = {0};
	struct command c;

	do {
		writer_clear(&bytes);
		snprintf(row.sender.name, sizeof(row.sender.name), "%060u", ++*number);
		record = roster_record(&row, &bytes);
	} while (crc32c(0, record.name.data, record.name.size) % (REGISTRY_PAGES - 1) != 0);
	registry_command(&c, &record);
	const int error = apply_command(w, c);
	writer_free(&bytes);
	return error;
}

/* The hostile label fills the page. Three records remain: two of "db", and one with a new key of
 * "web/x". */
static void revoking_a_label_frees_its_mirrors_registry_space(void **state)
{
	struct world *w = *state;
	const struct label honest = new_key(w, "db"), hostile = new_key(w, "web/x");
	struct registry_record record;
	struct writer page = {0};
	unsigned number = 0, kept = 0;
	int error;

	assert_int_equal(issue(w, "web"), 0);
	assert_int_equal(record_mirror(w, honest, &number), 0);
	while ((error = record_mirror(w, hostile, &number)) == 0)
		;
	assert_int_equal(error, -ENOSPC);
	assert_int_equal(revoke_label(w, "web"), 0);
	assert_int_equal(record_mirror(w, new_key(w, "web/x"), &number), 0);
	assert_int_equal(record_mirror(w, honest, &number), 0);
	assert_int_equal(registry_load(w->m, /*page=*/1, &page), 0);
	for (struct reader r = reader_over(page.data, page.size); registry_next(&r, &record);)
		kept++;
	assert_int_equal(kept, 3);
	writer_free(&page);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_first_birth_command_sets_the_clusters_birth_number),
		TEST(revoking_a_label_invalidates_earlier_keys_at_and_below_it),
		TEST(revocation_stamp_increases_even_if_the_clock_goes_back),
		TEST(an_issued_label_can_be_revoked_when_the_table_is_full),
		TEST(a_mirror_learns_only_the_revocations_that_concern_it),
		TEST(revoking_a_label_frees_its_mirrors_registry_space),
		TEST(malformed_labels_are_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
