/* Tests reservations, which claim a name for an O_EXCL create until the file is written back.
 *
 * A reservation is identified by its "token", the sequence number of the command that made it. It
 * lasts for RESERVATION_NS (60 s), and takes a slot in a table of RESERVATIONS_MAX (4096). To
 * "publish" is to write the file back with that token. ISSUE applies a command from a node, and
 * returns its error.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. put_file also creates missing
 * directories. last_outcome has the result of the last command. restart_store closes and reopens
 * the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/tables/reservation.h"

enum { NODE_A = 11, NODE_B = 12 };
enum { ALICE = 7, BOB = 8 };
enum { RESERVED_INO = 999 };

/* Issues the operations of one boot of one node. */
struct node {
	struct world *w;
	uint64_t origin;
	uint64_t epoch;
	uint64_t sequence;
};

static struct node node_of(struct world *w, uint64_t origin)
{
	return (struct node){.w = w, .origin = origin, .epoch = 1};
}

static void submit(struct node *n, struct command c)
{
	struct writer bytes = {0};
	c.id = (struct command_id){n->origin, n->epoch, ++n->sequence, n->sequence};
	if (c.time_ns == 0)
		c.time_ns = (int64_t)n->w->index * SECOND / 1000;
	command_encode(&bytes, &c);
	apply_bytes(n->w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
}

static int issue(struct node *n, struct command c)
{
	submit(n, c);
	assert_true(n->w->last_outcome.fresh);
	return n->w->last_outcome.result.error;
}

#define ISSUE(n, ...)                                                                              \
	issue((n), (struct command){.write.truncate_to = COMMAND_NO_TRUNCATE, __VA_ARGS__})

static int reserve_at(struct node *n, const char *key, int64_t time_ns)
{
	return ISSUE(n, .type = COMMAND_RESERVE, .key = text(key), .time_ns = time_ns);
}

static int reserve(struct node *n, const char *key)
{
	return reserve_at(n, key, /*time_ns=*/0);
}

/* Makes a reservation that must succeed, and returns its token. */
static uint64_t must_reserve(struct node *n, const char *key)
{
	assert_int_equal(reserve(n, key), 0);
	return n->sequence;
}

static int cancel(struct node *n, uint64_t reservation)
{
	return ISSUE(n, .type = COMMAND_RESERVE, .reserve.id = reservation);
}

static int publish(struct node *n, const char *key, uint64_t reservation, const char *data)
{
	struct command_range range = {0, text(data)};
	return ISSUE(n, .type = COMMAND_WRITE, .key = text(key), .mode = 0644,
		     .write.flags = WRITE_CREATE, .reserve.id = reservation, .write.ranges = &range,
		     .write.ranges_count = 1);
}

static int create_exclusively(struct node *n, const char *key)
{
	return ISSUE(n, .type = COMMAND_WRITE, .key = text(key), .mode = 0644,
		     .write.flags = WRITE_CREATE | WRITE_EXCL);
}

static int rename_by(struct node *n, const char *from, const char *to, uint32_t flags)
{
	return ISSUE(n, .type = COMMAND_RENAME, .key = text(from), .key2 = text(to),
		     .rename.flags = flags);
}

static void reserving_creates_neither_a_file_nor_a_revision(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(reserve(&a, "f"), 0);
	assert_int_equal(w->last_outcome.result.revision, before);
	assert_int_equal(w->last_outcome.result.attr.ino, 0);
	assert_int_equal(mvcc_revision(w->m), before);
	assert_false(key_exists(w, "f"));
	assert_int_equal(ISSUE(&a, .type = COMMAND_UNLINK, .key = text("f")), -ENOENT);
}

static int renew_at(struct node *n, uint64_t reservation, int64_t time_ns)
{
	return ISSUE(n, .type = COMMAND_RESERVE, .reserve.id = reservation,
		     .reserve.flags = RESERVE_RENEWS, .time_ns = time_ns);
}

/* The reservation is made near time 0. The renewal extends it to 110 s. */
static void a_reservation_is_renewed_until_it_has_expired(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A), b = node_of(w, NODE_B);
	uint64_t id = must_reserve(&a, "f");
	assert_int_equal(renew_at(&a, id, /*time_ns=*/50 * SECOND), 0);
	restart_store(w);
	assert_int_equal(reserve_at(&b, "f", /*time_ns=*/100 * SECOND), -EEXIST);
	assert_int_equal(renew_at(&a, id, /*time_ns=*/111 * SECOND), -ENOENT);
	assert_int_equal(reserve_at(&b, "f", /*time_ns=*/112 * SECOND), 0);
}

/* Reserves a name for an open(O_CREAT) without O_EXCL, by this user and with this mode. */
static int reserve_file(struct node *n, const char *key, uint32_t uid, uint32_t mode)
{
	return ISSUE(n, .type = COMMAND_RESERVE, .key = text(key), .uid = uid, .mode = mode,
		     .checks.rights.caller = {.uid = uid, .complete = true},
		     .reserve.ino = RESERVED_INO, .reserve.flags = RESERVE_MERGES);
}

/* The next boot refers to the reservation by inode number, because the old token is no longer
 * valid. */
static void reservation_can_be_handed_over_to_the_nodes_next_boot(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A), b = node_of(w, NODE_B);
	assert_int_equal(reserve_file(&a, "f", ROOT_UID, 0644), 0);
	assert_int_equal(ISSUE(&a, .type = COMMAND_RESERVE, .reserve.id = a.sequence,
			       .reserve.flags = RESERVE_RENEWS | RESERVE_BEQUEATHS),
			 0);
	restart_store(w);
	a.epoch++;
	assert_int_equal(cancel(&a, /*reservation=*/1), -ENOENT);
	assert_int_equal(cancel(&b, RESERVED_INO | RESERVE_INHERITED_BIT), -ENOENT);
	assert_int_equal(reserve(&b, "f"), -EEXIST);
	assert_int_equal(cancel(&a, RESERVED_INO | RESERVE_INHERITED_BIT), 0);
	assert_int_equal(reserve(&b, "f"), 0);
}

/* COMMAND_NUMBERS allocates inode numbers to the node, and returns the first as its count. A "bare"
 * command is encoded without checks or format. Version 0.8.0 drops the numbers after such a
 * command, and all versions must agree. */
static void inode_numbers_outlast_a_boot_unless_it_begins_with_a_bare_command(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	for (int bare = 0; bare <= 1; bare++) {
		assert_int_equal(
			ISSUE(&a, .type = COMMAND_NUMBERS, .numbers.count = COMMAND_NUMBERS_COUNT),
			0);
		uint64_t ino = w->last_outcome.result.count;
		a.epoch++;
		if (bare)
			ISSUE(&a, .type = COMMAND_RESERVE, .reserve.id = UINT64_MAX, .bare = true);
		assert_int_equal(ISSUE(&a, .type = COMMAND_WRITE, .key = text(bare ? "new" : "old"),
				       .ino = ino, .mode = S_IFREG,
				       .write.flags = WRITE_CREATE | WRITE_NUMBERED),
				 0);
		assert_int_equal(w->last_outcome.result.attr.ino == ino, !bare);
	}
}

/* -EEXIST tells the second creator that it may write into the reserved file, and -EACCES that it
 * may not. */
static void second_creator_is_checked_against_the_reserved_files_mode(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A), b = node_of(w, NODE_B);
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("t"), .mode = 0777), 0);
	assert_int_equal(reserve_file(&a, "t/closed", ALICE, 0644), 0);
	assert_int_equal(reserve_file(&a, "t/open", ALICE, 0666), 0);
	restart_store(w);
	assert_int_equal(reserve_file(&b, "t/closed", BOB, 0644), -EACCES);
	assert_int_equal(reserve_file(&b, "t/closed", ALICE, 0644), -EEXIST);
	assert_int_equal(reserve_file(&b, "t/open", BOB, 0644), -EEXIST);
	/* The content of a private file must not get into one that all users can read. */
	assert_int_equal(reserve_file(&b, "t/open", BOB, 0600), -EACCES);
}

static void only_an_absent_key_in_a_directory_can_be_reserved(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	put_file(w, "f", "x");
	make_dir(w, "d");
	assert_int_equal(reserve(&a, "f"), -EEXIST);
	assert_int_equal(reserve(&a, "d"), -EEXIST);
	assert_int_equal(reserve(&a, "none/f"), -ENOENT);
	assert_int_equal(reserve(&a, "f/x"), -ENOTDIR);
	assert_int_equal(reserve(&a, "d/x"), 0);
}

static void reserving_a_reserved_key_fails_with_eexist(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	assert_int_equal(reserve(&a, "f"), 0);
	assert_int_equal(reserve(&b, "f"), -EEXIST);
	assert_int_equal(reserve(&a, "f"), -EEXIST);
	assert_int_equal(reserve(&b, "g"), 0);
}

/* Even the holder is refused, unless it names the reservation. An exchange finds no file to swap
 * with. */
static void exclusive_create_of_a_reserved_key_fails(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	uint64_t token = must_reserve(&a, "f");
	put_file(w, "other", "x");
	make_dir(w, "dir");
	struct node *const both[] = {&a, &b};
	for (size_t i = 0; i < 2; i++) {
		struct node *n = both[i];
		assert_int_equal(create_exclusively(n, "f"), -EEXIST);
		assert_int_equal(ISSUE(n, .type = COMMAND_MKDIR, .key = text("f"), .mode = 0755),
				 -EEXIST);
		assert_int_equal(
			ISSUE(n, .type = COMMAND_MKNOD, .key = text("f"), .mode = S_IFIFO | 0600),
			-EEXIST);
		assert_int_equal(
			ISSUE(n, .type = COMMAND_SYMLINK, .key = text("f"), .key2 = text("t")),
			-EEXIST);
		assert_int_equal(rename_by(n, "other", "f", RENAME_NOREPLACE), -EEXIST);
		assert_int_equal(rename_by(n, "other", "f", RENAME_EXCHANGE), -ENOENT);
	}
	assert_int_equal(publish(&a, "f", token, "mine"), 0);
	assert_content(w, "f", "mine");
}

static void reserved_key_cannot_become_a_directory(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	make_dir(w, "dir");
	assert_int_equal(reserve(&a, "f"), 0);
	assert_int_equal(rename_by(&a, "dir", "f", NO_FLAGS), -ENOTDIR);
	assert_int_equal(put_file(w, "f/below", "x"), -ENOTDIR);
	assert_int_equal(put_file(w, "f/deep/below", "x"), -ENOTDIR);
	assert_int_equal(reserve(&a, "f"), -EEXIST);
}

/* The cancel fails because the reservation is gone, so the name is free again after the unlink. */
static void publishing_creates_the_file_and_releases_the_reservation(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	uint64_t token = must_reserve(&a, "f");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(publish(&a, "f", token, "content"), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_int_equal(record_of(w, "f").version, 1);
	assert_content(w, "f", "content");
	assert_int_equal(cancel(&a, token), -ENOENT);
	assert_int_equal(ISSUE(&b, .type = COMMAND_UNLINK, .key = text("f")), 0);
	assert_int_equal(reserve(&b, "f"), 0);
}

static void publication_of_nothing_makes_an_empty_file_once(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	uint64_t token = must_reserve(&a, "f");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(publish(&a, "f", token, ""), 0);
	assert_content(w, "f", "");
	assert_int_equal(publish(&a, "f", token, ""), 0);
	assert_int_equal(mvcc_revision(w->m), before + 1);
}

/* The holder's later write goes into the file that the other writer has created. */
static void non_exclusive_create_overrides_a_reservation(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	uint64_t written = must_reserve(&a, "written");
	uint64_t was_put = must_reserve(&a, "was-put");
	uint64_t renamed = must_reserve(&a, "renamed");
	put_file(w, "src", "theirs-r");
	assert_int_equal(write_at(w, "written", WRITE_CREATE, /*offset=*/0, "theirs-w"), 0);
	assert_int_equal(put_file(w, "was-put", "theirs-p"), 0);
	assert_int_equal(rename_by(&b, "src", "renamed", NO_FLAGS), 0);
	const uint64_t tokens[] = {written, was_put, renamed};
	static const char *const keys[] = {"written", "was-put", "renamed"};
	static const char *const merged[] = {"MINErs-w", "MINErs-p", "MINErs-r"};
	for (size_t i = 0; i < 3; i++) {
		assert_int_equal(cancel(&a, tokens[i]), -ENOENT);
		assert_int_equal(publish(&a, keys[i], tokens[i], "MINE"), 0);
		assert_content(w, keys[i], merged[i]);
		assert_int_equal(record_of(w, keys[i]).version, 2);
	}
}

static void only_the_holder_can_cancel_a_reservation(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	uint64_t token = must_reserve(&a, "f");
	uint64_t before = mvcc_revision(w->m);
	b.sequence = 50;
	assert_int_equal(cancel(&b, token), -ENOENT); /* The token belongs to another node. */
	assert_int_equal(cancel(&a, token + 7), -ENOENT);
	assert_int_equal(reserve(&b, "f"), -EEXIST);
	assert_int_equal(cancel(&a, token), 0);
	assert_int_equal(cancel(&a, token), -ENOENT);
	assert_int_equal(reserve(&b, "f"), 0);
	assert_int_equal(mvcc_revision(w->m), before);
}

static void reservation_expires_after_its_timeout(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	int64_t then = 1000 * SECOND;
	assert_int_equal(reserve_at(&a, "f", then), 0);
	uint64_t token = a.sequence;
	assert_int_equal(reserve_at(&b, "f", then + RESERVATION_NS - 1), -EEXIST);
	/* The clock of this command is behind. */
	assert_int_equal(reserve_at(&b, "f", then - RESERVATION_NS), -EEXIST);
	assert_int_equal(reserve_at(&b, "f", then + RESERVATION_NS), 0);
	uint64_t second = b.sequence;
	assert_int_equal(cancel(&a, token), -ENOENT);
	/* The first write creates the file, and the second writes into it. */
	assert_int_equal(publish(&a, "f", token, "first"), 0);
	assert_int_equal(publish(&b, "f", second, "SE"), 0);
	assert_content(w, "f", "SErst");
}

static void expired_reservation_can_still_be_published(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	assert_int_equal(reserve_at(&a, "f", /*time_ns=*/1000 * SECOND), 0);
	uint64_t token = a.sequence;
	assert_int_equal(APPLY(w, .type = COMMAND_MKDIR, .key = text("d"), .mode = 0755,
			       .time_ns = 2000 * SECOND),
			 0);
	assert_int_equal(publish(&a, "f", token, "late"), 0);
	assert_content(w, "f", "late");
}

/* The cluster learns of the reboot only from the node's first command in the new epoch. */
static void reboot_of_a_node_releases_its_reservations(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	assert_int_equal(reserve(&a, "f"), 0);
	assert_int_equal(reserve(&a, "g"), 0);
	assert_int_equal(reserve(&b, "h"), 0);
	struct node rebooted = node_of(w, NODE_A);
	rebooted.epoch = 2;
	assert_int_equal(reserve(&b, "f"), -EEXIST);
	assert_int_equal(reserve(&rebooted, "g"), 0);
	assert_int_equal(reserve(&b, "f"), 0);
	assert_int_equal(reserve(&b, "g"), -EEXIST);
	assert_int_equal(reserve(&rebooted, "h"), -EEXIST);
}

/* This is a restart of the store that applies the commands. The holder's epoch stays the same. */
static void reservations_outlive_a_restart(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	uint64_t kept = must_reserve(&a, "kept");
	uint64_t ended = must_reserve(&a, "ended");
	uint64_t last = must_reserve(&a, "last");
	assert_int_equal(cancel(&a, ended), 0);
	restart_store(w);
	assert_int_equal(reserve(&b, "kept"), -EEXIST);
	assert_int_equal(reserve(&b, "last"), -EEXIST);
	assert_int_equal(reserve(&b, "ended"), 0);
	assert_int_equal(publish(&a, "kept", kept, "x"), 0);
	assert_int_equal(cancel(&a, last), 0);
	restart_store(w);
	assert_int_equal(cancel(&a, kept), -ENOENT);
	assert_int_equal(reserve(&b, "last"), 0);
	assert_int_equal(reserve_at(&a, "ended", /*time_ns=*/3600 * SECOND), 0);
}

/* This happens when a snapshot replaces a store that has reservations. */
static void apply_reload_restores_reservations_from_the_store(void **state)
{
	struct world *w = *state;
	struct node one = node_of(w, /*origin=*/1), two = node_of(w, /*origin=*/2);
	uint64_t token = must_reserve(&one, "kept");
	uint64_t gone = must_reserve(&one, "given back");
	assert_int_equal(cancel(&one, gone), 0);
	for (int i = 0; i < 2; i++)
		assert_int_equal(apply_reload(w->a), 0);
	assert_int_equal(reserve(&two, "kept"), -EEXIST);
	assert_int_equal(reserve(&two, "given back"), 0);
	assert_int_equal(publish(&one, "kept", token, "mine"), 0);
	assert_content(w, "kept", "mine");
}

/* The duplicate arrives after the cancel, and must not bring the reservation back. */
static void an_operation_that_is_sent_twice_reserves_once(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	uint64_t token = must_reserve(&a, "f");
	assert_int_equal(cancel(&a, token), 0);
	struct writer bytes = {0};
	const struct command again = {
		.type = COMMAND_RESERVE, .id = {11, 1, token, token}, .key = text("f")};
	command_encode(&bytes, &again);
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_false(w->last_outcome.fresh);
	assert_int_equal(reserve(&a, "f"), 0);
}

/* The exchange swaps the two reservations along with their directories. */
static void reservations_follow_a_renamed_directory(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	struct node b = node_of(w, NODE_B);
	make_dir(w, "d");
	make_dir(w, "d/sub");
	make_dir(w, "e");
	uint64_t token = must_reserve(&a, "d/sub/f");
	uint64_t other = must_reserve(&a, "e/f");
	assert_int_equal(rename_by(&b, "d", "moved", NO_FLAGS), 0);
	assert_int_equal(reserve(&b, "moved/sub/f"), -EEXIST);
	restart_store(w);
	assert_int_equal(reserve(&b, "moved/sub/f"), -EEXIST);
	assert_int_equal(rename_by(&b, "moved/sub", "e", RENAME_EXCHANGE), 0);
	assert_int_equal(reserve(&b, "e/f"), -EEXIST);
	assert_int_equal(reserve(&b, "moved/sub/f"), -EEXIST);
	assert_int_equal(publish(&a, "e/f", token, "x"), 0);
	assert_int_equal(cancel(&a, other), 0);
	assert_int_equal(reserve(&b, "moved/sub/f"), 0);
}

/* Reserves names in a new directory, and gives it a long name. Returns how many stay reserved. */
static int kept_by_long_rename(struct node *n, int count)
{
	char name[256], key[300];
	int kept = 0;
	make_dir(n->w, "d");
	for (int i = 0; i < count; i++) {
		snprintf(key, sizeof(key), "d/%d", i);
		must_reserve(n, key);
	}
	uint64_t last = n->sequence;
	snprintf(name, sizeof(name), "%0255d", count);
	assert_int_equal(ISSUE(n, .type = COMMAND_RENAME, .key = text("d"), .key2 = text(name)), 0);
	snprintf(key, sizeof(key), "%s/0", name);
	assert_int_equal(reserve(n, key), -EEXIST);
	for (int i = 0; i < count; i++)
		kept += cancel(n, last - (uint64_t)i) == 0;
	return kept;
}

/* A long path takes two slots. The rename drops the reservations that would not fit in half the
 * table. */
static void a_longer_path_stays_reserved_while_half_the_table_is_free(void **state)
{
	struct node a = node_of(*state, NODE_A);
	assert_int_equal(kept_by_long_rename(&a, /*count=*/2), 2);
	assert_int_equal(kept_by_long_rename(&a, /*count=*/1100), RESERVATIONS_MAX / 2 - 1100);
}

/* Such a directory can be removed, or replaced by a rename. The reserved file then has no
 * parent. */
static void a_directory_with_nothing_but_reservations_is_empty(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	make_dir(w, "d");
	make_dir(w, "e");
	uint64_t token = must_reserve(&a, "d/f");
	uint64_t replaced = must_reserve(&a, "e/f");
	assert_int_equal(ISSUE(&a, .type = COMMAND_RMDIR, .key = text("d")), 0);
	assert_int_equal(publish(&a, "d/f", token, "x"), -ENOENT);
	assert_int_equal(cancel(&a, token), 0);
	make_dir(w, "d");
	assert_int_equal(rename_by(&a, "d", "e", NO_FLAGS), 0);
	assert_int_equal(cancel(&a, replaced), -ENOENT);
}

/* The reservation of "f77" is 30 s older than the rest, so it expires first. "fN" has the token N +
 * 1. */
static void full_reservation_table_reuses_cancelled_and_expired_slots(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	char key[32];
	int64_t then = 1000 * SECOND;
	for (unsigned i = 0; i < RESERVATIONS_MAX; i++) {
		snprintf(key, sizeof(key), "f%u", i);
		assert_int_equal(reserve_at(&a, key, i == 77 ? then - 30 * SECOND : then), 0);
	}
	assert_int_equal(reserve_at(&a, "one-more", then), -EBUSY);
	restart_store(w);
	assert_int_equal(reserve_at(&a, "one-more", then), -EBUSY);
	assert_int_equal(cancel(&a, /*reservation=*/5), 0);
	assert_int_equal(reserve_at(&a, "one-more", then), 0);
	assert_int_equal(reserve_at(&a, "another", then), -EBUSY);
	assert_int_equal(reserve_at(&a, "another", then + RESERVATION_NS - 30 * SECOND), 0);
	assert_int_equal(cancel(&a, /*reservation=*/78), -ENOENT);
	assert_int_equal(reserve_at(&a, "f4", then + RESERVATION_NS - 1), -EBUSY);
	assert_int_equal(reserve_at(&a, "f4", then + 2 * RESERVATION_NS), 0);
	assert_int_equal(cancel(&a, /*reservation=*/100), -ENOENT);
}

/* Reserves keys as this user until one is refused. Returns the number granted. */
static unsigned reserve_all(struct node *n, uint32_t uid)
{
	char key[32];
	unsigned count = 0;
	int err;
	do
		snprintf(key, sizeof(key), "%u-%u", uid, count);
	while ((err = ISSUE(n, .type = COMMAND_RESERVE, .uid = uid, .key = text(key),
			    .time_ns = SECOND)) == 0 &&
	       ++count);
	assert_int_equal(err, -EBUSY);
	return count;
}

static void user_can_reserve_half_of_the_free_slots_and_root_all(void **state)
{
	struct world *w = *state;
	struct node a = node_of(w, NODE_A);
	assert_int_equal(reserve_all(&a, /*uid=*/1), RESERVATIONS_MAX / 2);
	restart_store(w);
	assert_int_equal(ISSUE(&a, .type = COMMAND_RESERVE, .uid = 1, .key = text("more"),
			       .time_ns = SECOND),
			 -EBUSY);
	assert_int_equal(reserve_all(&a, /*uid=*/2), RESERVATIONS_MAX / 4);
	assert_int_equal(reserve_all(&a, ROOT_UID), RESERVATIONS_MAX / 4);
}

/* The first three have a bad slot number in their name, and get a well-formed value. The last has a
 * truncated value. */
static void malformed_reservation_record_fails_apply_open(void **state)
{
	(void)state;
	static const struct {
		const char *name;
		const char *value;
		size_t size;
	} bad[] = {
		{"reserve/", "", 0},
		{"reserve/x", "", 0},
		{"reserve/4096", "", 0},
		{"reserve/1", "short", 5},
	};
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		struct world w;
		struct writer value = {0};
		struct apply *a = NULL;
		world_make(&w);
		for (int word = 0; word < 4 && bad[i].size == 0; word++)
			writer_u64(&value, 1);
		writer_bytes(&value, bad[i].size ? bad[i].value : "key",
			     bad[i].size ? bad[i].size : 3);
		mvcc_begin(w.m, ++w.index, /*term=*/1);
		mvcc_put_meta(w.m, text(bad[i].name), (struct span){value.data, value.size});
		mvcc_end(w.m, mvcc_last_time(w.m));
		assert_int_equal(apply_open(w.m, &a), -EBADMSG);
		writer_free(&value);
		world_end(&w);
	}
}

/* Stores the record of a delegation of the directory "d", as version 0.3.0 did. */
static void leave_delegation(struct node *holder, int64_t time_ns)
{
	struct world *w = holder->w;
	struct writer record = {0};
	assert_int_equal(ISSUE(holder, .type = COMMAND_MKDIR, .key = text("d")), 0);
	writer_u64(&record, holder->origin);
	writer_u64(&record, holder->epoch);
	writer_u64(&record, holder->sequence);
	writer_u64(&record, (uint64_t)time_ns);
	writer_bytes(&record, "d", 1);
	writer_u32(&record, 0);
	writer_u8(&record, 1);
	mvcc_begin(w->m, ++w->index, /*term=*/1);
	mvcc_put_meta(w->m, text("reserve/0"), (struct span){record.data, record.size});
	mvcc_end(w->m, mvcc_last_time(w->m));
	writer_free(&record);
	restart_store(w);
}

/* A delegation is a leftover of version 0.3.0. It must not block names in its directory, even for a
 * command whose clock is from before the delegation. */
static void an_expired_delegation_reserves_nothing(void **state)
{
	struct world *w = *state;
	struct node holder = node_of(w, /*origin=*/2), other = node_of(w, /*origin=*/3);
	leave_delegation(&holder, 100 * SECOND);
	assert_int_equal(reserve_at(&other, "d/x", /*time_ns=*/103 * SECOND), 0);
	assert_int_equal(reserve_at(&other, "d/y", /*time_ns=*/50 * SECOND), 0);
}

int main(void)
{
#define RULE(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		RULE(reserving_creates_neither_a_file_nor_a_revision),
		RULE(reservation_can_be_handed_over_to_the_nodes_next_boot),
		RULE(inode_numbers_outlast_a_boot_unless_it_begins_with_a_bare_command),
		RULE(a_reservation_is_renewed_until_it_has_expired),
		RULE(second_creator_is_checked_against_the_reserved_files_mode),
		RULE(only_an_absent_key_in_a_directory_can_be_reserved),
		RULE(reserving_a_reserved_key_fails_with_eexist),
		RULE(exclusive_create_of_a_reserved_key_fails),
		RULE(reserved_key_cannot_become_a_directory),
		RULE(publishing_creates_the_file_and_releases_the_reservation),
		RULE(publication_of_nothing_makes_an_empty_file_once),
		RULE(non_exclusive_create_overrides_a_reservation),
		RULE(only_the_holder_can_cancel_a_reservation),
		RULE(reservation_expires_after_its_timeout),
		RULE(expired_reservation_can_still_be_published),
		RULE(reboot_of_a_node_releases_its_reservations),
		RULE(reservations_outlive_a_restart),
		RULE(apply_reload_restores_reservations_from_the_store),
		RULE(an_operation_that_is_sent_twice_reserves_once),
		RULE(reservations_follow_a_renamed_directory),
		RULE(a_longer_path_stays_reserved_while_half_the_table_is_free),
		RULE(a_directory_with_nothing_but_reservations_is_empty),
		RULE(full_reservation_table_reuses_cancelled_and_expired_slots),
		RULE(user_can_reserve_half_of_the_free_slots_and_root_all),
		RULE(an_expired_delegation_reserves_nothing),
		cmocka_unit_test(malformed_reservation_record_fails_apply_open),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
