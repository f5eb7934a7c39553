/* Tests conditional commands (checks.conditional), and COMMAND_LEASED_FILE.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/mvcc/leap.h"
#include "store/tables/lease.h"

enum { ALICE = 1000, BOB = 1001 };
enum { LEASE_A = 7, LEASE_B = 8 };
enum { MUST_NOT_EXIST = 0 };

#define APPLY_IF(w, revision, ...)                                                                 \
	APPLY(w, .format = FORMAT_CONDITIONS, .checks.conditional = true,                          \
	      .checks.since = (revision), __VA_ARGS__)

static int swap(struct world *w, const char *from, const char *to, uint64_t since)
{
	return APPLY_IF(w, since, .type = COMMAND_RENAME, .key = text(from), .key2 = text(to));
}

static struct command leased(const struct world *w, const char *key, const char *value,
			     uint64_t lease)
{
	return (struct command){.type = COMMAND_LEASED_FILE,
				.format = FORMAT_CONDITIONS,
				.key = text(key),
				.value = text(value),
				.mode = 0666,
				.checks.rights.caller = {.uid = w->uid, .complete = true},
				.lease = {.id = lease, .ttl_s = 5}};
}

static int hold(struct world *w, const char *key, const char *value, uint64_t lease)
{
	return apply_without_truncate(w, leased(w, key, value, lease));
}

static int revoke_lease(struct world *w, uint64_t lease)
{
	return APPLY(w, .type = COMMAND_LEASE_REVOKE, .lease.id = lease);
}

static void chmod_as_root(struct world *w, const char *key, uint32_t mode)
{
	w->uid = ROOT_UID;
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text(key), .set.mask = SET_MODE,
			       .mode = mode),
			 0);
}

static void a_swap_needs_a_revision_from_the_last_change_to_the_present(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "n", "old"), 0);
	const uint64_t changed = mvcc_revision(w->m);
	assert_int_equal(put_file(w, "new", "new"), 0);
	assert_int_equal(swap(w, "new", "n", MUST_NOT_EXIST), -ECANCELED);
	assert_int_equal(swap(w, "new", "n", changed - 1), -ECANCELED);
	assert_int_equal(swap(w, "new", "n", changed + 2), -ECANCELED);
	assert_int_equal(swap(w, "new", "missing", changed), -ECANCELED);
	assert_content(w, "n", "old");
	assert_int_equal(APPLY(w, .type = COMMAND_COMPACT, .compact.revision = changed + 1), 0);
	assert_int_equal(swap(w, "new", "n", changed), 0);
	assert_content(w, "n", "new");
	assert_int_equal(swap(w, "n", "missing", MUST_NOT_EXIST), 0);
}

static void an_older_file_that_moves_to_the_name_is_a_change(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "older/n", "older"), 0);
	assert_int_equal(put_file(w, "d/n", "read"), 0);
	assert_int_equal(put_file(w, "new", "new"), 0);
	const uint64_t read_at = mvcc_revision(w->m);
	assert_int_equal(rename_with_flags(w, "older", "d", RENAME_EXCHANGE), 0);
	assert_int_equal(swap(w, "new", "d/n", read_at), -ECANCELED);
	const uint64_t read_again_at = mvcc_revision(w->m);
	assert_int_equal(rename_with_flags(w, "older/n", "d/n", NO_FLAGS), 0);
	assert_int_equal(swap(w, "new", "d/n", read_again_at), -ECANCELED);
}

static void a_revision_that_a_restore_has_lost_is_refused(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "n", "old"), 0);
	assert_int_equal(put_file(w, "new", "new"), 0);
	const uint64_t backup = mvcc_revision(w->m);
	assert_int_equal(mvcc_leap(w->m, 1800000000 * SECOND), 0);
	w->index = mvcc_applied(w->m);
	assert_int_equal(swap(w, "new", "n", backup + 1), -ECANCELED);
	assert_int_equal(swap(w, "new", "n", backup), 0);
}

static void a_condition_refuses_directories_and_reserved_names(void **state)
{
	struct world *w = *state;
	assert_int_equal(make_dir(w, "d"), 0);
	assert_int_equal(put_file(w, "new", "new"), 0);
	assert_int_equal(swap(w, "d", "missing", MUST_NOT_EXIST), -EISDIR);
	assert_int_equal(swap(w, "new", "d", mvcc_revision(w->m)), -EISDIR);
	assert_int_equal(APPLY_IF(w, mvcc_revision(w->m), .type = COMMAND_DELETE, .key = text("d")),
			 -EISDIR);
	assert_int_equal(APPLY(w, .type = COMMAND_RESERVE, .key = text("taken")), 0);
	assert_int_equal(swap(w, "new", "taken", MUST_NOT_EXIST), -ECANCELED);
	assert_int_equal(hold(w, "taken", "x", LEASE_A), -EEXIST);
}

static void put_and_delete_take_the_same_condition(void **state)
{
	struct world *w = *state;
	assert_int_equal(APPLY_IF(w, MUST_NOT_EXIST, .type = COMMAND_PUT, .key = text("d/n")), 0);
	assert_int_equal(APPLY_IF(w, MUST_NOT_EXIST, .type = COMMAND_PUT, .key = text("d/n")),
			 -ECANCELED);
	const uint64_t changed = mvcc_revision(w->m);
	assert_int_equal(APPLY_IF(w, changed - 1, .type = COMMAND_DELETE, .key = text("d/n")),
			 -ECANCELED);
	assert_int_equal(APPLY_IF(w, changed, .type = COMMAND_DELETE, .key = text("d/n")), 0);
}

static int decode(const struct command *c)
{
	struct writer bytes = {0};
	command_encode(&bytes, c);
	const int error = command_decode(span_of_writer(&bytes), &(struct command){0});
	writer_free(&bytes);
	return error;
}

static void the_new_commands_are_invalid_in_format_10(void **state)
{
	struct command c = leased(*state, "a", "x", LEASE_A);
	assert_int_equal(decode(&c), 0);
	c.format = MVCC_FORMAT_10;
	assert_int_equal(decode(&c), -EBADMSG);
	c.type = COMMAND_PUT;
	c.checks.conditional = true;
	assert_int_equal(decode(&c), -EBADMSG);
	c.format = FORMAT_CONDITIONS;
	assert_int_equal(decode(&c), 0);
	c.type = COMMAND_MKDIR;
	assert_int_equal(decode(&c), -EBADMSG);
}

static void a_leased_file_comes_and_goes_with_its_lease(void **state)
{
	struct world *w = *state;
	const uint64_t before = mvcc_revision(w->m);
	assert_int_equal(hold(w, "a", "one", LEASE_A), 0);
	assert_int_equal(hold(w, "a", "one", LEASE_A), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_int_equal(record_of(w, "a").lease, LEASE_A);
	assert_int_equal(record_of(w, "a").mode, S_IFREG | 0444);
	assert_int_equal(hold(w, "a", "2", LEASE_A), 0);
	assert_content(w, "a", "2");
	restart_store(w);
	assert_int_equal(revoke_lease(w, LEASE_A), 0);
	assert_false(key_exists(w, "a"));
	assert_int_equal(hold(w, "a", "back", LEASE_A), 0);
	assert_content(w, "a", "back");
}

static void a_leased_file_takes_over_no_other_file(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_file(w, "plain", "keep"), 0);
	assert_int_equal(hold(w, "a", "first", LEASE_A), 0);
	assert_int_equal(hold(w, "plain", "x", LEASE_B), -EEXIST);
	assert_int_equal(hold(w, "a", "x", LEASE_B), -EEXIST);
	assert_int_equal(revoke_lease(w, LEASE_B), -ENOENT);
	assert_int_equal(rename_with_flags(w, "plain", "a", NO_FLAGS), 0);
	assert_int_equal(hold(w, "a", "x", LEASE_A), -EEXIST);
	assert_int_equal(revoke_lease(w, LEASE_A), 0);
	assert_content(w, "a", "keep");
}

static void each_write_of_a_leased_file_needs_the_right_to_create_it(void **state)
{
	struct world *w = *state;
	assert_int_equal(make_dir(w, "d"), 0);
	chmod_as_root(w, "d", 01777);
	w->uid = ALICE;
	assert_int_equal(hold(w, "d/a", "one", LEASE_A), 0);
	assert_int_equal(record_of(w, "d/a").uid, ALICE);
	w->uid = BOB;
	assert_int_equal(put_file(w, "d/new", "new"), 0);
	assert_int_equal(swap(w, "d/new", "d/a", mvcc_revision(w->m)), -EPERM);
	chmod_as_root(w, "d", 0755);
	w->uid = ALICE;
	assert_int_equal(hold(w, "d/a", "two", LEASE_A), -EACCES);
	assert_content(w, "d/a", "one");
}

static void a_refused_leased_file_leaves_no_lease(void **state)
{
	struct world *w = *state;
	struct command over_quota = leased(w, "a", "x", LEASE_A), fenced = over_quota;
	over_quota.checks.budget.live_max = 1;
	fenced.checks.fence = LEASE_B;
	assert_int_equal(apply_without_truncate(w, over_quota), -ENOSPC);
	assert_int_equal(apply_without_truncate(w, fenced), -EIO);
	assert_int_equal(revoke_lease(w, LEASE_A), -ENOENT);
}

static void users_leave_leases_for_root_and_for_locks(void **state)
{
	struct world *w = *state;
	chmod_as_root(w, "", 0777);
	for (uint64_t id = 100; id < 100 + LEASES_MAX - LEASES_MAX / 16; id++)
		assert_int_equal(
			APPLY(w, .type = COMMAND_LEASE_GRANT, .lease = {.id = id, .ttl_s = 5}), 0);
	w->uid = ALICE;
	assert_int_equal(hold(w, "a", "x", LEASE_A), -ENOSPC);
	w->uid = ROOT_UID;
	assert_int_equal(hold(w, "a", "x", LEASE_A), 0);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_swap_needs_a_revision_from_the_last_change_to_the_present),
		STORY(an_older_file_that_moves_to_the_name_is_a_change),
		STORY(a_revision_that_a_restore_has_lost_is_refused),
		STORY(a_condition_refuses_directories_and_reserved_names),
		STORY(put_and_delete_take_the_same_condition),
		STORY(the_new_commands_are_invalid_in_format_10),
		STORY(a_leased_file_comes_and_goes_with_its_lease),
		STORY(a_leased_file_takes_over_no_other_file),
		STORY(each_write_of_a_leased_file_needs_the_right_to_create_it),
		STORY(a_refused_leased_file_leaves_no_lease),
		STORY(users_leave_leases_for_root_and_for_locks),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
