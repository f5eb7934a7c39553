/* Tests leases: attached keys, renewal, expiry and restarts.
 *
 * Each renewal through the log raises a lease's count of renewals. The leader proposes an expiry as
 * a revoke with the count that it saw, which fails with -ESTALE if the lease was renewed since.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. last_outcome has the result of the
 * last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "base/clock.h"
#include "ext/etcd/keys/txn.h"
#include "store/replica/lease_expiry.h"
#include "tests/lib/intern.h"
#include "tests/lib/shorthand.h"

#include <inttypes.h>

enum { NO_LEASE = 0, LEASE_A = 7, LEASE_B = 8, LEASE_C = 9 };
enum { UNCONDITIONALLY = 0 }; /* A revocation with this count ignores renewals. */
enum { TERM_1 = 1, TERM_2, TERM_3 };

struct leased {
	struct world w; /* This must be first, for the world's setup and teardown. */
	struct leases *l;
};

static int lease_setup(void **state)
{
	struct leased *x = calloc(1, sizeof(*x));
	assert_non_null(x);
	world_make(&x->w);
	x->l = leases_new();
	assert_int_equal(apply_share_leases(x->w.a, x->l), 0);
	*state = x;
	return 0;
}

static int lease_teardown(void **state)
{
	struct leased *x = *state;
	leases_free(x->l);
	return teardown(state);
}

static int grant(struct leased *x, uint64_t id, uint32_t ttl_s)
{
	return APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = id, .lease.ttl_s = ttl_s);
}

static int renew(struct leased *x, uint64_t id)
{
	return APPLY(&x->w, .type = COMMAND_LEASE_KEEPALIVE, .lease.id = id);
}

static int revoke_lease(struct leased *x, uint64_t id, uint64_t renewals)
{
	return APPLY(&x->w, .type = COMMAND_LEASE_REVOKE, .lease.id = id,
		     .lease.renewals = renewals);
}

static int put_with(struct leased *x, const char *key, uint64_t lease)
{
	return APPLY(&x->w, .type = COMMAND_PUT, .key = text(key), .value = text("v"),
		     .write.flags = lease ? WRITE_LEASED : 0, .lease.id = lease);
}

/* Returns the keys of a lease, each followed by a space. */
static const char *keys_of(struct leased *x, uint64_t id)
{
	char out[1024];
	struct writer keys = {0};
	uint32_t ttl_s;
	int64_t remaining_ns;
	size_t size = 0;
	assert_int_equal(leases_get(x->l, id, /*now_ns=*/0, &ttl_s, &remaining_ns, &keys), 0);
	struct reader in = reader_over(keys.data, keys.size);
	out[0] = '\0';
	while (reader_left(&in) > 0) {
		struct span key = reader_bytes(&in, MVCC_KEY_MAX);
		size += (size_t)snprintf(out + size, sizeof(out) - size, "%.*s ", (int)key.size,
					 (const char *)key.data);
	}
	writer_free(&keys);
	return intern(out);
}

/* A grant makes no revision, and returns the TTL as its count. The revoke returns the number of
 * keys. */
static void revoking_a_lease_deletes_its_keys_in_one_revision(void **state)
{
	struct leased *x = *state;
	struct world *w = &x->w;
	assert_int_equal(grant(x, LEASE_A, /*ttl_s=*/60), 0);
	assert_int_equal(w->last_outcome.result.count, 60);
	assert_int_equal(mvcc_revision(w->m), 1);
	assert_int_equal(put_with(x, "a", LEASE_A), 0);
	assert_int_equal(put_with(x, "d/b", LEASE_A), 0);
	assert_int_equal(put_with(x, "d/stays", NO_LEASE), 0);
	assert_int_equal(put_with(x, "e/c", LEASE_A), 0);
	assert_string_equal(keys_of(x, LEASE_A), "a d/b e/c ");
	uint64_t before = mvcc_revision(w->m);
	assert_int_equal(revoke_lease(x, LEASE_A, UNCONDITIONALLY), 0);
	assert_int_equal(w->last_outcome.result.count, 3);
	assert_int_equal(mvcc_revision(w->m), before + 1);
	assert_false(key_exists(w, "a") || key_exists(w, "d/b") || key_exists(w, "e/c"));
	assert_true(key_exists(w, "d/stays") && key_exists(w, "e"));
	assert_int_equal(revoke_lease(x, LEASE_A, UNCONDITIONALLY), -ENOENT);
	assert_int_equal(renew(x, LEASE_A), -ENOENT);
	assert_int_equal(put_with(x, "a", LEASE_A), -ENOENT);
	assert_false(key_exists(w, "a"));
}

/* Each key is named for what happens to it. Only a put with the same lease, and a chmod, keep it
 * attached. */
static void writing_or_moving_a_key_detaches_it_from_its_lease(void **state)
{
	struct leased *x = *state;
	struct world *w = &x->w;
	grant(x, LEASE_A, /*ttl_s=*/60);
	grant(x, LEASE_B, /*ttl_s=*/60);
	static const char *const keys[] = {"again", "deleted", "moved",   "other",  "prefix/x",
					   "put",   "stays",   "swapped", "written"};
	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		assert_int_equal(put_with(x, keys[i], LEASE_A), 0);
	put_file(w, "plain", "v");
	put_file(w, "over", "v");
	put_with(x, "over", LEASE_B);
	put_with(x, "again", LEASE_A);
	APPLY(w, .type = COMMAND_UNLINK, .key = text("deleted"));
	rename_with_flags(w, "moved", "over", NO_FLAGS);
	put_with(x, "other", LEASE_B);
	APPLY(w, .type = COMMAND_DELETE, .key = text("prefix"), .delete.recursive = true);
	put_file(w, "put", "v");
	APPLY(w, .type = COMMAND_SETATTR, .key = text("stays"), .set.mask = SET_MODE, .mode = 0600);
	rename_with_flags(w, "swapped", "plain", RENAME_EXCHANGE);
	write_at(w, "written", NO_FLAGS, /*offset=*/0, "x");
	assert_string_equal(keys_of(x, LEASE_A), "again stays ");
	assert_string_equal(keys_of(x, LEASE_B), "other ");
	/* A freed slot is reused. */
	put_with(x, "new", LEASE_A);
	assert_string_equal(keys_of(x, LEASE_A), "again new stays ");
	assert_int_equal(revoke_lease(x, LEASE_A, UNCONDITIONALLY), 0);
	assert_false(key_exists(w, "again") || key_exists(w, "stays") || key_exists(w, "new"));
	assert_true(key_exists(w, "put") && key_exists(w, "over") && key_exists(w, "plain") &&
		    key_exists(w, "swapped") && key_exists(w, "written") && key_exists(w, "other"));
}

static void keys_below_a_renamed_directory_keep_their_lease(void **state)
{
	struct leased *x = *state;
	grant(x, LEASE_A, /*ttl_s=*/60);
	put_with(x, "d/k", LEASE_A);
	put_with(x, "d/sub/l", LEASE_A);
	rename_with_flags(&x->w, "d", "c", NO_FLAGS);
	assert_string_equal(keys_of(x, LEASE_A), "c/k c/sub/l ");
	assert_int_equal(revoke_lease(x, LEASE_A, UNCONDITIONALLY), 0);
	assert_false(key_exists(&x->w, "c/k") || key_exists(&x->w, "c/sub/l"));
}

/* The first attempt fails because the lease does not exist. A transaction can use only a lease with
 * the scope of its root directory. `.number` is the lease of a put. */
static void transaction_attaches_and_detaches_leased_keys(void **state)
{
	struct leased *x = *state;
	struct writer bytes = {0};
	struct kv_step ops[] = {
		{.type = KV_PUT, .range.key = text("lock"), .value = text("v"), .number = LEASE_A},
		{.type = KV_PUT, .range.key = text("free"), .value = text("v")},
		{.type = KV_DELETE, .range.key = text("gone")}};
	struct kv_txn t = {.steps = ops, .count = 3};
	kv_txn_encode(&bytes, &t);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_KV, .value = {bytes.data, bytes.size}),
			 -ENOENT);
	assert_false(key_exists(&x->w, "lock"));
	APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = LEASE_A, .lease.ttl_s = 60,
	      .lease.scope = kv_lease_scope(text("")));
	put_with(x, "free", LEASE_A);
	put_with(x, "gone", LEASE_A);
	assert_int_equal(APPLY(&x->w, .type = COMMAND_KV, .value = {bytes.data, bytes.size}), 0);
	writer_free(&x->w.last_outcome.result.reply);
	assert_string_equal(keys_of(x, LEASE_A), "lock ");
	writer_free(&bytes);
}

static void invalid_ttl_duplicate_id_and_unknown_lease_are_refused(void **state)
{
	struct leased *x = *state;
	assert_int_equal(grant(x, LEASE_A, /*ttl_s=*/0), -EINVAL);
	assert_int_equal(grant(x, LEASE_A, LEASE_TTL_S_MAX + 1), -EINVAL);
	assert_int_equal(grant(x, LEASE_A, LEASE_TTL_S_MAX), 0);
	assert_int_equal(grant(x, LEASE_A, /*ttl_s=*/1), -EEXIST);
	assert_int_equal(renew(x, LEASE_B), -ENOENT);
}

/* Two leases remain, with 8 bytes for each id. LEASE_A has the keys "c" and "d", and a count of 4:
 * one for the grant, and three renewals. */
static void leases_and_their_keys_survive_a_restart(void **state)
{
	struct leased *x = *state;
	grant(x, LEASE_A, /*ttl_s=*/60);
	grant(x, UINT64_MAX, /*ttl_s=*/1);
	grant(x, LEASE_C, /*ttl_s=*/5);
	for (int i = 0; i < 3; i++)
		renew(x, LEASE_A);
	put_with(x, "a", LEASE_A);
	put_with(x, "b", UINT64_MAX);
	put_with(x, "c", LEASE_A);
	put_file(&x->w, "a", "out");
	revoke_lease(x, LEASE_C, UNCONDITIONALLY);
	assert_int_equal(mvcc_flush(x->w.m), 0);
	put_with(x, "d", LEASE_A);
	restart_store(&x->w);
	assert_int_equal(apply_share_leases(x->w.a, x->l), 0);
	struct writer ids = {0};
	leases_list(x->l, &ids);
	assert_int_equal(ids.size, 16);
	writer_free(&ids);
	assert_string_equal(keys_of(x, UINT64_MAX), "b ");
	assert_int_equal(strlen(keys_of(x, LEASE_A)), 4);
	assert_int_equal(revoke_lease(x, LEASE_A, /*renewals=*/3), -ESTALE);
	assert_int_equal(revoke_lease(x, LEASE_A, /*renewals=*/4), 0);
	assert_int_equal(x->w.last_outcome.result.count, 2);
	assert_true(key_exists(&x->w, "a"));
}

#define SECONDS(n) ((int64_t)((n)*SECOND))

/* Runs the lease timers at that time. Returns the number of leases that should expire, and lists
 * them in `due`. */
static uint32_t count_due_at_second(struct leased *x, double at, uint64_t term,
				    enum leases_role role, struct lease_due *due)
{
	return leases_tick(x->l, SECONDS(at), term, role, due, /*max=*/8);
}

/* The TTL counts from the first tick after a grant or a renewal. */
static void lease_expires_exactly_after_its_ttl(void **state)
{
	struct leased *x = *state;
	struct lease_due due[8];
	assert_int_equal(count_due_at_second(x, 0, TERM_1, LEASES_AS_LEADER, due), 0);
	grant(x, LEASE_A, /*ttl_s=*/10);
	grant(x, LEASE_B, /*ttl_s=*/3);
	assert_int_equal(count_due_at_second(x, 100, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 102.9, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 103, TERM_1, LEASES_AS_LEADER, due), 1);
	assert_int_equal(due[0].id, LEASE_B);
	assert_int_equal(due[0].renewals, x->w.index); /* The count starts at the grant's index. */
	/* The expiry is proposed once, and again only after a delay. */
	assert_int_equal(count_due_at_second(x, 103.1, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 105, TERM_1, LEASES_AS_LEADER, due), 1);
	assert_int_equal(revoke_lease(x, LEASE_B, due[0].renewals), 0);
	renew(x, LEASE_A);
	assert_int_equal(count_due_at_second(x, 109, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 118.9, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 119, TERM_1, LEASES_AS_LEADER, due), 1);
	/* The lease is renewed while its expiry is in flight, so it survives. */
	renew(x, LEASE_A);
	assert_int_equal(revoke_lease(x, LEASE_A, due[0].renewals), -ESTALE);
	assert_int_equal(count_due_at_second(x, 120, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 130, TERM_1, LEASES_AS_LEADER, due), 1);
	assert_int_equal(revoke_lease(x, LEASE_A, due[0].renewals), 0);
}

static void new_leader_restarts_the_ttl_of_every_lease(void **state)
{
	struct leased *x = *state;
	struct lease_due due[8];
	grant(x, LEASE_A, /*ttl_s=*/10);
	assert_int_equal(count_due_at_second(x, 100, TERM_1, LEASES_AS_FOLLOWER, due), 0);
	/* A node that is not the leader expires no lease. */
	assert_int_equal(count_due_at_second(x, 109, TERM_1, LEASES_AS_FOLLOWER, due), 0);
	assert_int_equal(count_due_at_second(x, 111, TERM_1, LEASES_AS_FOLLOWER, due), 0);
	assert_int_equal(count_due_at_second(x, 112, TERM_2, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 121.9, TERM_2, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 122, TERM_3, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 131.9, TERM_3, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 132, TERM_3, LEASES_AS_LEADER, due), 1);
}

static void the_time_of_a_lease_counts_from_the_end_of_the_election(void **state)
{
	struct leased *x = *state;
	struct lease_due due[8];
	grant(x, LEASE_A, /*ttl_s=*/10);
	assert_int_equal(count_due_at_second(x, 100, TERM_2, LEASES_AS_FOLLOWER, due), 0);
	assert_int_equal(count_due_at_second(x, 105, TERM_2, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 114.9, TERM_2, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 115, TERM_2, LEASES_AS_LEADER, due), 1);
}

static void fail_on_submit(void *ctx, const struct command *c, struct store_op *op)
{
	(void)ctx;
	(void)op;
	fail_msg("lease %" PRIu64 " expires", c->lease.id);
}

/* The leader was paused 4 s after a renewal, for a minute. It could take no renewal meanwhile. */
static void a_pause_of_the_leader_does_not_count_against_a_lease(void **state)
{
	struct leased *x = *state;
	const int64_t paused_ns = clock_mono_ns() - SECONDS(60);
	/* With an expiry in flight, the tick looks for no overdue publishes. */
	struct lease_expiry expiry = {.leases = x->l,
				      .submitter.submit = fail_on_submit,
				      .due_ns = paused_ns,
				      .endings = 1};
	struct lease_due due;
	uint32_t ttl_s;
	int64_t left_ns;

	grant(x, LEASE_A, /*ttl_s=*/10);
	grant(x, LEASE_B, /*ttl_s=*/10);
	leases_tick(x->l, paused_ns - SECONDS(4), TERM_1, LEASES_AS_LEADER, &due, /*max=*/1);
	assert_true(leases_prolong(x->l, LEASE_B, clock_mono_ns()));
	lease_expiry_tick(&expiry, &(struct raft_status){.role = RAFT_LEADER, .term = TERM_1},
			  clock_mono_ns());
	const int64_t now_ns = clock_mono_ns();
	assert_int_equal(leases_get(x->l, LEASE_A, now_ns, &ttl_s, &left_ns, NULL), 0);
	assert_in_range(left_ns, 1, SECONDS(6));
	/* A renewal just after the pause gets only its TTL. */
	assert_int_equal(leases_get(x->l, LEASE_B, now_ns, &ttl_s, &left_ns, NULL), 0);
	assert_in_range(left_ns, 1, SECONDS(10));
}

/* leases_prolong renews only the leader's timer, without a command. */
static void a_lease_is_prolonged_until_its_expiry_is_proposed(void **state)
{
	struct leased *x = *state;
	struct lease_due due[8];
	assert_false(leases_prolong(x->l, LEASE_A, SECONDS(100)));
	grant(x, LEASE_A, /*ttl_s=*/10);
	assert_int_equal(count_due_at_second(x, 100, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_true(leases_prolong(x->l, LEASE_A, SECONDS(109)));
	assert_int_equal(count_due_at_second(x, 118.9, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 119, TERM_1, LEASES_AS_LEADER, due), 1);
	assert_false(leases_prolong(x->l, LEASE_A, SECONDS(119)));
	/* The command that expires the lease was lost when the leader's term ended. */
	assert_int_equal(count_due_at_second(x, 120, TERM_2, LEASES_AS_LEADER, due), 0);
	assert_true(leases_prolong(x->l, LEASE_A, SECONDS(121)));
}

static void a_late_expiry_spares_a_new_lease_with_the_same_id(void **state)
{
	struct leased *x = *state;
	struct lease_due due[8];
	assert_int_equal(
		APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = LEASE_A, .lease.ttl_s = 10),
		0);
	assert_int_equal(count_due_at_second(x, 100, TERM_1, LEASES_AS_LEADER, due), 0);
	assert_int_equal(count_due_at_second(x, 110, TERM_1, LEASES_AS_LEADER, due), 1);
	assert_int_equal(revoke_lease(x, LEASE_A, UNCONDITIONALLY), 0);
	assert_int_equal(
		APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = LEASE_A, .lease.ttl_s = 10),
		0);
	assert_int_equal(revoke_lease(x, LEASE_A, due[0].renewals), -ESTALE);
}

/* The timer starts at the first tick, so the whole TTL remains until then. */
static void leases_get_returns_the_remaining_ttl(void **state)
{
	struct leased *x = *state;
	struct lease_due due[8];
	uint32_t ttl_s = 0;
	int64_t remaining_ns = 0;
	assert_int_equal(
		leases_get(x->l, LEASE_A, /*now_ns=*/0, &ttl_s, &remaining_ns, /*keys=*/NULL),
		-ENOENT);
	grant(x, LEASE_A, /*ttl_s=*/10);
	assert_int_equal(
		leases_get(x->l, LEASE_A, SECONDS(50), &ttl_s, &remaining_ns, /*keys=*/NULL), 0);
	assert_int_equal(ttl_s, 10);
	assert_true(remaining_ns == SECONDS(10));
	count_due_at_second(x, 100, TERM_1, LEASES_AS_FOLLOWER, due);
	assert_int_equal(
		leases_get(x->l, LEASE_A, SECONDS(103), &ttl_s, &remaining_ns, /*keys=*/NULL), 0);
	assert_true(remaining_ns == SECONDS(7));
	assert_int_equal(
		leases_get(x->l, LEASE_A, SECONDS(113), &ttl_s, &remaining_ns, /*keys=*/NULL), 0);
	assert_true(remaining_ns == 0);
}

/* The multiplier scatters the ids, which must be listed in ascending order. */
static void thousands_of_leases_can_be_granted_listed_and_revoked(void **state)
{
	struct leased *x = *state;
	struct writer ids = {0};
	char key[32];
	for (uint64_t i = 1; i <= 3000; i++) {
		assert_int_equal(grant(x, i * 0x9e3779b97f4a7c15u, /*ttl_s=*/60), 0);
		snprintf(key, sizeof(key), "k%" PRIu64, i);
		assert_int_equal(put_with(x, key, i * 0x9e3779b97f4a7c15u), 0);
	}
	leases_list(x->l, &ids);
	assert_int_equal(ids.size, 8 * 3000);
	struct reader in = reader_over(ids.data, ids.size);
	for (uint64_t last = 0, id; reader_left(&in) > 0; last = id) {
		id = reader_u64(&in);
		assert_true(id > last);
		assert_int_equal(revoke_lease(x, id, UNCONDITIONALLY), 0);
		assert_int_equal(x->w.last_outcome.result.count, 1);
	}
	writer_free(&ids);
	uint64_t count;
	assert_int_equal(mvcc_count(x->w.m, text("k"), text("l"), /*revision=*/0, &count), 0);
	assert_int_equal(count, 0);
}

static void lease_with_thousands_of_keys_is_revoked_in_one_revision(void **state)
{
	struct leased *x = *state;
	char(*keys)[32] = calloc(KV_STEPS_MAX, sizeof(*keys));
	struct kv_step *ops = calloc(KV_STEPS_MAX, sizeof(*ops));
	assert_non_null(keys);
	assert_non_null(ops);
	APPLY(&x->w, .type = COMMAND_LEASE_GRANT, .lease.id = LEASE_A, .lease.ttl_s = 60,
	      .lease.scope = kv_lease_scope(text("")));
	for (int round = 0; round < 10; round++) {
		struct writer bytes = {0};
		struct kv_txn t = {.steps = ops, .count = KV_STEPS_MAX};
		for (uint32_t i = 0; i < KV_STEPS_MAX; i++) {
			snprintf(keys[i], sizeof(keys[i]), "d%d/k%u", round, i);
			ops[i] = (struct kv_step){.type = KV_PUT,
						  .range.key = text(keys[i]),
						  .value = text("v"),
						  .number = LEASE_A};
		}
		kv_txn_encode(&bytes, &t);
		assert_int_equal(
			APPLY(&x->w, .type = COMMAND_KV, .value = {bytes.data, bytes.size}), 0);
		writer_free(&x->w.last_outcome.result.reply);
		writer_free(&bytes);
	}
	free(keys);
	free(ops);
	uint64_t before = mvcc_revision(x->w.m);
	assert_int_equal(revoke_lease(x, LEASE_A, UNCONDITIONALLY), 0);
	assert_int_equal(x->w.last_outcome.result.count, 10 * KV_STEPS_MAX);
	assert_int_equal(mvcc_revision(x->w.m), before + 1);
	assert_false(key_exists(&x->w, "d3/k77"));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, lease_setup, lease_teardown)
	const struct CMUnitTest tests[] = {
		STORY(revoking_a_lease_deletes_its_keys_in_one_revision),
		STORY(writing_or_moving_a_key_detaches_it_from_its_lease),
		STORY(keys_below_a_renamed_directory_keep_their_lease),
		STORY(transaction_attaches_and_detaches_leased_keys),
		STORY(invalid_ttl_duplicate_id_and_unknown_lease_are_refused),
		STORY(leases_and_their_keys_survive_a_restart),
		STORY(lease_expires_exactly_after_its_ttl),
		STORY(new_leader_restarts_the_ttl_of_every_lease),
		STORY(leases_get_returns_the_remaining_ttl),
		STORY(the_time_of_a_lease_counts_from_the_end_of_the_election),
		STORY(a_pause_of_the_leader_does_not_count_against_a_lease),
		STORY(a_lease_is_prolonged_until_its_expiry_is_proposed),
		STORY(a_late_expiry_spares_a_new_lease_with_the_same_id),
		STORY(lease_with_thousands_of_keys_is_revoked_in_one_revision),
		STORY(thousands_of_leases_can_be_granted_listed_and_revoked),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
