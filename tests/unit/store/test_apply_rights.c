/* Tests the permission checks in apply, for commands whose issuer had not seen the latest
 * permissions.
 *
 * A command's `rights` have the caller's credentials, and the permissions that the caller's kernel
 * had cached when it allowed the call. If the file still has those, apply trusts the kernel.
 * Otherwise it checks the credentials itself. caller.complete says that the list of groups is
 * complete.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. */
#include "tests/unit/fixtures/apply_store.h"

#define ALICE 1000u
#define BOB 1001u
#define STAFF 50u

/* Does so as root. */
static void set_owner_and_mode(struct world *w, const char *key, uint32_t uid, uint32_t gid,
			       uint32_t mode)
{
	const uint32_t mask = SET_UID | SET_GID | SET_MODE;

	w->uid = 0;
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text(key), .set.mask = mask,
			       .set.uid = uid, .set.gid = gid, .mode = mode),
			 0);
}

/* Returns Alice's rights if her kernel has seen the key's current permissions. Her groups are
 * unknown. */
static struct rights rights_cached_for(struct world *w, const char *key)
{
	const struct record r = record_of(w, key);

	return (struct rights){.caller = {.uid = ALICE, .acl = true},
			       .cached_count = 1,
			       .cached = {permissions_of(&r)}};
}

static int as_alice(struct world *w, const struct rights *rights, struct command c)
{
	c.checks.rights = *rights;
	w->uid = w->gid = ALICE;
	return apply_without_truncate(w, c);
}

#define AS_ALICE(w, rights, ...) as_alice(w, rights, (struct command){__VA_ARGS__})

static void apply_rechecks_permissions_only_if_they_have_changed(void **state)
{
	struct world *w = *state;

	assert_int_equal(make_dir(w, "d"), 0);
	const struct rights rights = rights_cached_for(w, "d");
	/* Alice may have CAP_DAC_OVERRIDE. */
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_MKDIR, .key = text("d/a")), 0);
	set_owner_and_mode(w, "d", ROOT_UID, /*gid=*/0, 0711);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_MKDIR, .key = text("d/b")), -EACCES);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_RMDIR, .key = text("d/a")), -EACCES);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_RESERVE, .key = text("d/b")),
			 -EACCES);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_RENAME, .key = text("d/a"),
				  .key2 = text("d/b")),
			 -EACCES);
}

/* Under both modes the answer depends on whether Alice is in STAFF, which her command doesn't say
 * at first. */
static void command_is_stale_if_it_lacks_groups_that_the_check_needs(void **state)
{
	struct world *w = *state;
	const struct command make = {.type = COMMAND_MKDIR, .key = text("d/a")};

	assert_int_equal(make_dir(w, "d"), 0);
	struct rights rights = rights_cached_for(w, "d");
	set_owner_and_mode(w, "d", ROOT_UID, STAFF, 0707);
	assert_int_equal(as_alice(w, &rights, make), -ESTALE);
	set_owner_and_mode(w, "d", ROOT_UID, STAFF, 0770);
	assert_int_equal(as_alice(w, &rights, make), -ESTALE);
	rights.caller.complete = true;
	assert_int_equal(as_alice(w, &rights, make), -EACCES);
	rights.caller.groups[rights.caller.groups_count++] = STAFF;
	assert_int_equal(as_alice(w, &rights, make), 0);
}

/* As in Linux, where such a move changes the directory's "..". Alice owns both parents, and root
 * owns "a/d". */
static void moving_a_directory_to_another_parent_needs_write_access_to_it(void **state)
{
	struct world *w = *state;
	const struct rights rights = {.caller = {.uid = ALICE, .complete = true}};

	assert_int_equal(make_dir(w, "a") + make_dir(w, "a/d") + make_dir(w, "b"), 0);
	set_owner_and_mode(w, "a", ALICE, ALICE, 0755);
	set_owner_and_mode(w, "b", ALICE, ALICE, 0755);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_RENAME, .key = text("a/d"),
				  .key2 = text("b/d")),
			 -EACCES);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_RENAME, .key = text("a/d"),
				  .key2 = text("a/e")),
			 0);
}

static void user_cannot_set_setuid_on_a_file_of_root(void **state)
{
	struct world *w = *state;

	assert_int_equal(put_file(w, "f", "1"), 0);
	const struct rights rights = rights_cached_for(w, "f");
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_SETATTR, .key = text("f"),
				  .set.mask = SET_MODE, .mode = 04755),
			 -EPERM);
}

/* Alice is not known to be in the new group. */
static void chmod_drops_setgid_if_the_files_group_has_changed(void **state)
{
	struct world *w = *state;

	assert_int_equal(put_file(w, "f", "1"), 0);
	set_owner_and_mode(w, "f", ALICE, ALICE, 0755);
	const struct rights rights = rights_cached_for(w, "f");
	set_owner_and_mode(w, "f", ALICE, STAFF, 0755);
	assert_int_equal(AS_ALICE(w, &rights, .type = COMMAND_SETATTR, .key = text("f"),
				  .set.mask = SET_MODE, .mode = 02750),
			 0);
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 0750);
}

/* From format 10 on, a chmod that changes nothing makes no revision. That shortcut must not bypass
 * the check. */
static void chmod_to_the_same_mode_is_still_checked(void **state)
{
	struct world *w = *state;
	const struct command chmod = {.type = COMMAND_SETATTR,
				      .format = MVCC_FORMAT_10,
				      .key = text("f"),
				      .set.mask = SET_MODE,
				      .mode = 02750};

	assert_int_equal(put_file(w, "f", "1"), 0);
	set_owner_and_mode(w, "f", ALICE, ALICE, 0755);
	const struct rights rights = rights_cached_for(w, "f");
	set_owner_and_mode(w, "f", BOB, STAFF, 02750);
	assert_int_equal(as_alice(w, &rights, chmod), -EPERM);
	set_owner_and_mode(w, "f", ALICE, STAFF, 02750);
	assert_int_equal(as_alice(w, &rights, chmod), 0);
	assert_int_equal(record_of(w, "f").mode, S_IFREG | 0750); /* She is not in the group. */
}

/* Alice's mount has created "f" locally, while another node created it in the cluster. Her write
 * then either goes into the existing file, or fails with -EEXIST. `shared` says that other users
 * have already used her file. All files and directories have her group. */
static void racing_create_merges_unless_that_would_expose_its_content(void **state)
{
	static const struct {
		uint32_t dir;       /* The mode of the directory. */
		uint32_t uid, mode; /* The owner and mode of the existing file. */
		uint32_t made;      /* The mode of Alice's new file. */
		bool shared;
		uint32_t merged; /* The mode afterwards, or 0 if the write is refused. */
	} cases[] = {
		{.dir = 0777,
		 .uid = ALICE,
		 .mode = 0644,
		 .made = 0644,
		 .shared = true,
		 .merged = 0644},
		{.dir = 0777, .uid = ALICE, .mode = 0600, .made = 0644, .merged = 0600},
		{.dir = 0777,
		 .uid = ALICE,
		 .mode = 0600,
		 .made = 0644,
		 .shared = true,
		 .merged = 0},
		{.dir = 0777, .uid = ALICE, .mode = 0644, .made = 0640, .merged = 0640},
		{.dir = 0777, .uid = 0, .mode = 0644, .made = 0644, .merged = 0},
		{.dir = 0777, .uid = 0, .mode = 0666, .made = 0666, .merged = 0666},
		{.dir = 0777, .uid = 0, .mode = 0666, .made = 0660, .merged = 0},
		{.dir = 0777, .uid = BOB, .mode = 0664, .made = 0644, .merged = 0664},
		{.dir = 01777, .uid = BOB, .mode = 0664, .made = 0644, .merged = 0},
		{.dir = 01777, .uid = BOB, .mode = 0666, .made = 0666, .merged = 0666},
		{.dir = 02770,
		 .uid = BOB,
		 .mode = 0660,
		 .made = 0660,
		 .shared = true,
		 .merged = 0660},
		{.dir = 02777, .uid = BOB, .mode = 0660, .made = 0660, .merged = 0},
		{.dir = 02770, .uid = BOB, .mode = 0660, .made = 0600, .merged = 0},
	};
	struct world *w = *state;

	assert_int_equal(put_file(w, "f", "1"), 0);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		set_owner_and_mode(w, "", ROOT_UID, ALICE, cases[i].dir);
		set_owner_and_mode(w, "f", cases[i].uid, ALICE, cases[i].mode);
		struct rights rights = rights_cached_for(w, "");
		rights.caller.groups[rights.caller.groups_count++] = ALICE;
		rights.caller.complete = true;
		int error =
			AS_ALICE(w, &rights, .type = COMMAND_WRITE, .key = text("f"), .ino = 999,
				 .mode = cases[i].made, .write.shared = cases[i].shared,
				 .write.flags = WRITE_CREATE | WRITE_NUMBERED);
		uint32_t mode = record_of(w, "f").mode & 07777;
		if (cases[i].merged ? error || mode != cases[i].merged : error != -EEXIST)
			fail_msg("case %zu: error %d, mode %o", i, error, mode);
	}
}

/* Other members may have applied a `tallyctl txn`, so skipping it would make this node diverge. */
static void a_command_of_a_removed_kind_stops_apply(void **state)
{
	enum { TYPE_TXN = 17 };
	struct world *w = *state;
	struct writer bytes = {0};

	command_encode(&bytes, &(struct command){.type = COMMAND_MKDIR,
						 .id = {ORIGIN, 1, 1, 1},
						 .key = text("d"),
						 .bare = true});
	bytes.data[1] = TYPE_TXN;
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_true(w->last_outcome.stopped);
	assert_int_equal(w->last_outcome.result.error, -EPROTONOSUPPORT);
	apply_bytes(w, (struct span){0});
	assert_true(w->last_outcome.stopped);
	assert_int_equal(mvcc_applied(w->m), 0);
}

static void rights_are_decoded_as_they_were_encoded(void **state)
{
	static struct rights in = {
		.caller = {.uid = ALICE,
			   .complete = true,
			   .groups_count = RIGHTS_GROUPS_MAX,
			   .groups = {1, 2}},
		.cached_count = RIGHTS_CACHED_MAX,
		.cached = {{1, 2, 3, 4, 5}, [RIGHTS_CACHED_MAX - 1] = {6, 7, 8, 9, 10}}};
	static struct rights out;
	struct writer bytes = {0};

	(void)state;
	rights_encode(&bytes, &in);
	struct reader r = reader_over(bytes.data, bytes.size);
	rights_decode(&r, &out);
	assert_true(reader_done(&r));
	assert_memory_equal(&in, &out, sizeof(in));
	bytes.data[5]++; /* This byte is in the group count. */
	r = reader_over(bytes.data, bytes.size);
	rights_decode(&r, &out);
	assert_true(r.failed);
	writer_free(&bytes);
}

#define STORY(body) cmocka_unit_test_setup_teardown(body, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(apply_rechecks_permissions_only_if_they_have_changed),
		STORY(command_is_stale_if_it_lacks_groups_that_the_check_needs),
		STORY(moving_a_directory_to_another_parent_needs_write_access_to_it),
		STORY(user_cannot_set_setuid_on_a_file_of_root),
		STORY(chmod_drops_setgid_if_the_files_group_has_changed),
		STORY(chmod_to_the_same_mode_is_still_checked),
		STORY(racing_create_merges_unless_that_would_expose_its_content),
		STORY(a_command_of_a_removed_kind_stops_apply),
		STORY(rights_are_decoded_as_they_were_encoded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
