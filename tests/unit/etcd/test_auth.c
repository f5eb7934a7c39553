/* Tests the users and roles of etcd's clients: state, checks in apply, tokens and passwords.
 *
 * CHANGE applies a change of users or roles, and STEP a transaction of one step. Both act for the
 * client `by`, on the keys below the directory ROOT, and return the error. `.reads` marks a step
 * that returns values. -EKEYREJECTED means that a user is required, -EKEYEXPIRED that the token is
 * outdated, and -EACCES that the user lacks the right. A client with NO_TOKEN has logged in with a
 * certificate.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields, and returns its error. last_outcome has the result of the
 * last command. restart_store closes and reopens the store. */
#include "tests/unit/fixtures/apply_store.h"

#include "ext/etcd/users/change.h"
#include "ext/etcd/users/rights.h"
#include "store/mvcc/dump.h"
#include "ext/etcd/login/passwords.h"
#include "ext/etcd/login/token.h"

#include <semaphore.h>

/* The auth revision in a client's token. */
enum { NO_TOKEN = 0, FIRST_TOKEN = 8, NEWER_TOKEN = 9 };
enum { OUR_CLUSTER = 9, OTHER_CLUSTER = 10, LEASE_ID = 7 };

#define ROOT "keys"
#define CHANGE(w, by, ...) run_change(w, ROOT, by, (struct auth_change){__VA_ARGS__})
#define STEP(w, by, ...) run_step(w, ROOT, by, (struct kv_step){__VA_ARGS__})

static const struct command_client nobody; /* A client that has not logged in. */

static struct command_client client(const char *name, uint64_t token_revision)
{
	return (struct command_client){.known = true,
				       .root = text(ROOT),
				       .name = text(name),
				       .token_revision = token_revision};
}

static int run_payload(struct world *w, struct command c, struct writer *payload)
{
	c.format = MVCC_FORMAT_6;
	c.value = writer_span(payload, /*offset=*/0, payload->size);
	int error = apply_without_truncate(w, c);
	writer_free(&w->last_outcome.result.reply);
	writer_free(payload);
	return error;
}

static int run_change(struct world *w, const char *root, struct command_client by,
		      struct auth_change change)
{
	struct writer bytes = {0};
	auth_change_encode(&bytes, &change);
	return run_payload(w, (struct command){COMMAND_AUTH, .key = text(root), .client = by},
			   &bytes);
}

static int run_step(struct world *w, const char *root, struct command_client by,
		    struct kv_step step)
{
	struct writer bytes = {0};
	kv_txn_encode(&bytes, &(struct kv_txn){.steps = &step, .count = 1});
	return run_payload(w, (struct command){COMMAND_KV, .key = text(root), .client = by},
			   &bytes);
}

/* Grants or revokes LEASE_ID, with a TTL of 60 s. */
static int run_lease(struct world *w, uint8_t type, struct command_client by)
{
	return APPLY(w, .type = type, .format = MVCC_FORMAT_6, .client = by,
		     .lease = {LEASE_ID, kv_lease_scope(text(ROOT)), 60});
}

/* Turns authentication on at the auth revision 8. The user "app" may read and write from "a" to
 * "c", and write "w". */
static void enable_auth(struct world *w)
{
	const struct span app = text("app");
	assert_int_equal(CHANGE(w, nobody, AUTH_USER_ADD, .user = AUTH_ROOT), 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_USER_GRANT, .user = AUTH_ROOT, .role = AUTH_ROOT),
			 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_USER_ADD, .user = app), 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_ROLE_ADD, .role = app), 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_USER_GRANT, .user = app, .role = app), 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_ROLE_GRANT, .role = app,
				.grant = {AUTH_READ_WRITE, text("a"), text("c")}),
			 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_ROLE_GRANT, .role = app,
				.grant = {AUTH_WRITE, .key = text("w")}),
			 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_ENABLE, .secret = text("0123456789abcdef")), 0);
}

/* The user "app" may read and write the range ["a", "c"), and may only write "w". Changes of users
 * make no revision. Writes through a mount are not checked against these rights. */
static void apply_checks_the_rights_of_writes_also_after_a_restart(void **state)
{
	struct world *w = *state;
	const struct command_client app = client("app", FIRST_TOKEN);
	const uint64_t revision = mvcc_revision(w->m);
	enable_auth(w);
	assert_int_equal(mvcc_revision(w->m), revision);
	assert_int_equal(mvcc_format(w->m), MVCC_FORMAT_AUTH);
	restart_store(w);
	assert_int_equal(STEP(w, nobody, KV_PUT, .range.key = text("a")), -EKEYREJECTED);
	assert_int_equal(STEP(w, client("stranger", NO_TOKEN), KV_PUT, .range.key = text("a")),
			 -EACCES);
	assert_int_equal(STEP(w, app, KV_PUT, .range.key = text("c")), -EACCES);
	assert_int_equal(STEP(w, app, KV_PUT, .range.key = text("w"), .reads = true), -EACCES);
	assert_int_equal(STEP(w, app, KV_RANGE, .range.key = text("w"), .reads = true), -EACCES);
	assert_int_equal(STEP(w, app, KV_DELETE, .range = {text("a"), text("d")}), -EACCES);
	assert_int_equal(mvcc_revision(w->m), revision);
	assert_int_equal(STEP(w, app, KV_PUT, .range.key = text("w")), 0);
	assert_int_equal(STEP(w, app, KV_DELETE, .range = {text("a"), text("c")}, .reads = true),
			 0);
	assert_int_equal(CHANGE(w, app, .action = AUTH_DISABLE), -EACCES);
	assert_int_equal(APPLY(w, .type = COMMAND_KV_COMPACT, .format = MVCC_FORMAT_6,
			       .key = text(ROOT), .client = app),
			 -EACCES);
	assert_int_equal(put_file(w, ROOT "/file", "of a mount"), 0);
}

/* Once root has attached "/z", which "app" may not write, "app" can neither use nor revoke the
 * lease. */
static void a_lease_needs_the_right_to_write_all_its_keys(void **state)
{
	struct world *w = *state;
	const struct command_client app = client("app", FIRST_TOKEN),
				    root = client("root", FIRST_TOKEN);
	enable_auth(w);
	assert_int_equal(run_lease(w, COMMAND_LEASE_GRANT, nobody), -EKEYREJECTED);
	assert_int_equal(run_lease(w, COMMAND_LEASE_GRANT, app), 0);
	assert_int_equal(STEP(w, app, KV_PUT, .range.key = text("a"), .number = LEASE_ID), 0);
	assert_int_equal(STEP(w, root, KV_PUT, .range.key = text("/z"), .number = LEASE_ID), 0);
	assert_int_equal(STEP(w, app, KV_PUT, .range.key = text("b"), .number = LEASE_ID), -EACCES);
	assert_int_equal(run_lease(w, COMMAND_LEASE_REVOKE, app), -EACCES);
	assert_int_equal(STEP(w, root, KV_DELETE, .range.key = text("/z")), 0);
	assert_int_equal(run_lease(w, COMMAND_LEASE_REVOKE, app), 0);
}

/* A node that lags can accept an expired token, so apply checks it again. */
static void password_change_or_reenabling_auth_expires_tokens(void **state)
{
	struct world *w = *state;
	struct writer bytes = {0};
	enable_auth(w);
	assert_int_equal(
		CHANGE(w, client("root", FIRST_TOKEN), AUTH_USER_PASSWORD, .user = text("app")), 0);
	assert_int_equal(STEP(w, client("app", FIRST_TOKEN), KV_PUT, .range.key = text("a")),
			 -EKEYEXPIRED);
	assert_int_equal(STEP(w, client("app", NEWER_TOKEN), KV_PUT, .range.key = text("a")), 0);
	const struct span disable = auth_change_force_disable();
	writer_raw(&bytes, disable.data, disable.size);
	assert_int_equal(run_payload(w, (struct command){COMMAND_AUTH, .key = text(ROOT)}, &bytes),
			 0);
	assert_int_equal(CHANGE(w, nobody, AUTH_ENABLE, .secret = text("fedcba9876543210")), 0);
	assert_int_equal(STEP(w, client("app", NEWER_TOKEN), KV_PUT, .range.key = text("a")),
			 -EKEYEXPIRED);
	assert_int_equal(STEP(w, client("app", NO_TOKEN), KV_PUT, .range.key = text("a")), 0);
}

/* Another root above or below ROOT would reach the same files without a check, so it fails with
 * -EKEYREVOKED. A sibling is fine. At most AUTH_REALMS_MAX roots can have users, and ROOT is one of
 * them. */
static void auth_on_one_etcd_root_blocks_overlapping_roots(void **state)
{
	struct world *w = *state;
	const struct kv_step step = {KV_PUT, .range.key = text("a")};
	const struct auth_change add = {AUTH_ROLE_ADD, .role = text("r")};
	enable_auth(w);
	assert_int_equal(run_step(w, "", nobody, step), -EKEYREVOKED);
	assert_int_equal(run_step(w, ROOT "/sub", client("root", NO_TOKEN), step), -EKEYREVOKED);
	assert_int_equal(run_change(w, ROOT "/sub", nobody, add), -EKEYREVOKED);
	assert_int_equal(run_step(w, ROOT "2", nobody, step), 0);
	for (unsigned i = 1; i <= AUTH_REALMS_MAX; i++) {
		char root[16];
		snprintf(root, sizeof(root), "r%u", i);
		assert_int_equal(run_change(w, root, nobody, add),
				 i < AUTH_REALMS_MAX ? 0 : -ENOSPC);
	}
}

/* The state is one value, so it must fit into one chunk of a snapshot, with some space to spare. */
static void largest_auth_state_fits_a_snapshot_and_can_be_disabled(void **state)
{
	struct world *w = *state;
	const struct command_client root = client("root", NO_TOKEN);
	char key[AUTH_GRANT_KEY_MAX] = {0};
	int error = 0;
	unsigned count = 0;
	enable_auth(w);
	for (; !error && count < 1000; count++) {
		memcpy(key, &count, sizeof(count));
		error = CHANGE(w, root, AUTH_ROLE_GRANT, .role = text("app"),
			       .grant.key = {key, sizeof(key)});
	}
	assert_int_equal(error, -ENOSPC);
	assert_int_equal(count, AUTH_STATE_BYTES_MAX / sizeof(key));
	assert_true(AUTH_STATE_BYTES_MAX + 8192 <= DUMP_CHUNK_BYTES_MAX);
	restart_store(w);
	assert_int_equal(CHANGE(w, root, .action = AUTH_DISABLE), 0);
	assert_int_equal(STEP(w, nobody, KV_PUT, .range.key = text("z")), 0);
}

static void truncated_auth_state_is_refused(void **state)
{
	struct world *w = *state;
	struct auth_state s;
	struct writer bytes = {0};
	enable_auth(w);
	assert_int_equal(auth_state_load(w->m, text(ROOT), &s), 0);
	assert_int_equal(auth_state_encode(&s, &bytes), 0);
	auth_state_done(&s);
	for (size_t size = 0; size < bytes.size; size++)
		assert_int_equal(auth_state_decode((struct span){bytes.data, size}, &s), -EBADMSG);
	writer_free(&bytes);
}

/* The keys in order. Each gap between the first six has a key that is no bound. */
static const struct span keys[] = {{"a", 1}, {"a", 2},  {"b", 1},  {"b", 2},  {"c", 1},
				   {"d", 1}, {"aa", 2}, {"ba", 2}, {"ca", 2}, {"da", 2}};
#define BOUNDS 6

/* Returns a single key, a range between two keys, or one without an end (the end "\0"). */
static struct kv_range random_range(unsigned *seed)
{
	unsigned from = (unsigned)rand_r(seed) % BOUNDS, to = (unsigned)rand_r(seed) % (BOUNDS + 1);
	return (struct kv_range){keys[from], to == BOUNDS ? (struct span){"", 1}
					     : to > from  ? keys[to]
							  : (struct span){0}};
}

static bool grants_have(const struct auth_grant *grants, size_t count, uint8_t access,
			struct span key)
{
	for (const struct auth_grant *g = grants; g < grants + count; g++)
		if ((g->access == access || g->access == AUTH_READ_WRITE) &&
		    kv_range_has(&(struct kv_range){g->key, g->end}, key))
			return true;
	return false;
}

/* Compares auth_realm_covers with a check of each key, for six random grants in three roles. Reads
 * and writes alternate (round % 2). */
static void a_range_is_covered_if_each_of_its_keys_is(void **state)
{
	static const struct span roles[] = {{"1", 1}, {"2", 1}, {"3", 1}};
	(void)state;
	for (unsigned seed = 1, round = 0; round < 3000; round++) {
		struct auth_grant grants[6];
		struct auth_state s;
		struct auth_realm *realm;
		struct writer bytes = {0};
		auth_state_init(&s, text(""));
		auth_add_user(&s, text("u"), text(""), AUTH_LOGIN_PASSWORD);
		for (size_t i = 0; i < 6; i++) {
			const struct kv_range r = random_range(&seed);
			grants[i] = (struct auth_grant){(uint8_t)(rand_r(&seed) % 3), r.key, r.end};
			auth_add_role(&s, roles[i % 3]);
			auth_add_user_role(&s, text("u"), roles[i % 3]);
			assert_int_equal(auth_add_grant(&s, roles[i % 3], &grants[i]), 0);
		}
		assert_int_equal(auth_state_encode(&s, &bytes), 0);
		assert_int_equal(
			auth_realm_new(writer_span(&bytes, /*offset=*/0, bytes.size), &realm), 0);
		const struct kv_range range = random_range(&seed);
		bool covered = true;
		for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++)
			covered &= !kv_range_has(&range, keys[i]) ||
				   grants_have(grants, 6, round % 2, keys[i]);
		assert_int_equal(auth_realm_covers(realm, realm->state.users, round % 2, &range),
				 covered);
		auth_realm_release(realm);
		auth_state_done(&s);
		writer_free(&bytes);
	}
}

/* The user may read from "b" to "e". Both ranges end before they start, and so have no keys. */
static void a_reversed_range_is_denied_across_the_start_of_a_grant(void **state)
{
	struct auth_state s;
	struct auth_realm *realm;
	struct writer bytes = {0};
	(void)state;
	auth_state_init(&s, text(""));
	auth_add_user(&s, text("u"), text(""), AUTH_LOGIN_NO_PASSWORD);
	auth_add_role(&s, text("r"));
	auth_add_user_role(&s, text("u"), text("r"));
	auth_add_grant(&s, text("r"), &(struct auth_grant){AUTH_READ, text("b"), text("e")});
	assert_int_equal(auth_state_encode(&s, &bytes), 0);
	assert_int_equal(auth_realm_new(writer_span(&bytes, /*offset=*/0, bytes.size), &realm), 0);
	const struct kv_range inside = {text("d"), text("c")}, across = {text("d"), text("a")};
	assert_true(auth_realm_covers(realm, realm->state.users, AUTH_READ, &inside));
	assert_false(auth_realm_covers(realm, realm->state.users, AUTH_READ, &across));
	auth_realm_release(realm);
	auth_state_done(&s);
	writer_free(&bytes);
}

static bool verifies(const struct auth_state *s, uint64_t cluster_id, const char *token)
{
	struct auth_token t;
	auth_token_parse(text(token), &t);
	return auth_token_verify(s, cluster_id, &t);
}

/* The token is valid with and without the prefix "Bearer ". Each character is changed in turn, and
 * the token is cut off there. At the end the cluster's signing secret changes. */
static void token_is_invalid_if_altered_or_from_another_cluster(void **state)
{
	struct auth_state s = {.revision = 5, .secret = {1}};
	char token[AUTH_TOKEN_TEXT_BYTES + 7] = "Bearer ";
	(void)state;
	auth_token_issue(&s, OUR_CLUSTER, text("app"), /*now_s=*/1000, token + 7);
	assert_true(verifies(&s, OUR_CLUSTER, token) && verifies(&s, OUR_CLUSTER, token + 7));
	assert_false(verifies(&s, OTHER_CLUSTER, token));
	for (char *at = token + 7; *at; at++) {
		const char old = *at;
		*at = old == 'A' ? 'Q' : 'A';
		assert_false(verifies(&s, OUR_CLUSTER, token));
		*at = '\0';
		assert_false(verifies(&s, OUR_CLUSTER, token));
		*at = old;
	}
	s.secret[15] = 1;
	assert_false(verifies(&s, OUR_CLUSTER, token));
}

/* Each node counts the uses by itself. The token is used `here` every 300 s, and never `there`. */
static void token_expires_after_five_minutes_without_use(void **state)
{
	struct auth_token_uses here = {0}, there = {0};
	const struct auth_token t = {.revision = 1, .issued_s = 1000, .mac = {1, [8] = 1}};
	(void)state;
	for (int64_t s = 300; s <= 3000; s += 300)
		assert_true(auth_token_use(&here, &t, (uint64_t)(1000 + s), s));
	assert_false(auth_token_use(&there, &t, /*now_s=*/4000, /*mono_s=*/3000));
	assert_false(auth_token_use(&here, &t, /*now_s=*/4301, /*mono_s=*/3301));
	assert_false(auth_token_use(&here, &t, /*now_s=*/4302, /*mono_s=*/3302));
	auth_token_uses_done(&here);
	auth_token_uses_done(&there);
}

static void wake(void *ended)
{
	sem_post(ended);
}

/* Waits for the next finished job. */
static struct password_result next_result(struct passwords *p, sem_t *ended)
{
	struct password_result result;
	while (!passwords_take(p, &result))
		sem_wait(ended);
	return result;
}

/* A job without a hash makes one, with cost 10. The last argument of passwords_submit is only a tag
 * for the result. */
static void password_check_needs_the_right_password_and_a_bcrypt_hash(void **state)
{
	/* The first hash is a test vector for "U*U". The others are too costly, or no bcrypt. */
	static const char *const hashes[] = {
		"$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
		"$2a$31$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW", "*0", ""};
	sem_t ended;
	(void)state;
	sem_init(&ended, 0, 0);
	struct passwords *p = passwords_new(wake, &ended);
	for (size_t i = 0; i < 4; i++) {
		passwords_submit(p, /*party=*/0, "U*U", text(hashes[i]), p);
		assert_int_equal(next_result(p, &ended).error, i == 0 ? 0 : -EACCES);
	}
	passwords_submit(p, /*party=*/0, "word", (struct span){0}, p);
	const struct password_result made = next_result(p, &ended);
	assert_memory_equal(made.hash, "$2a$10$", 7);
	passwords_submit(p, /*party=*/0, "word", text(made.hash), p);
	assert_int_equal(next_result(p, &ended).error, 0);
	passwords_submit(p, /*party=*/0, "wore", text(made.hash), p);
	assert_int_equal(next_result(p, &ended).error, -EACCES);
	passwords_free(p);
}

/* Party 1 submits twice as many logins as the queue holds. By the time that party 2 gets its
 * answer, most of those have been refused, and few have been checked. */
static void login_flood_is_bounded_and_does_not_starve_other_clients(void **state)
{
	const struct span hash =
		text("$2a$10$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW");
	unsigned refused = 0, checked = 0;
	int flood, other;
	sem_t ended;
	(void)state;
	sem_init(&ended, 0, 0);
	struct passwords *p = passwords_new(wake, &ended);
	for (unsigned i = 0; i < 2 * PASSWORD_JOBS_MAX; i++)
		passwords_submit(p, /*party=*/1, "guess", hash, &flood);
	passwords_submit(p, /*party=*/2, "word", hash, &other);
	struct password_result r;
	while ((r = next_result(p, &ended)).owner == &flood)
		++*(r.error == -EBUSY ? &refused : &checked);
	assert_int_equal(r.error, -EACCES);
	assert_true(refused > PASSWORD_JOBS_MAX / 2 && checked < PASSWORD_JOBS_MAX / 8);
	passwords_free(p);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(apply_checks_the_rights_of_writes_also_after_a_restart),
		TEST(a_lease_needs_the_right_to_write_all_its_keys),
		TEST(password_change_or_reenabling_auth_expires_tokens),
		TEST(auth_on_one_etcd_root_blocks_overlapping_roots),
		TEST(largest_auth_state_fits_a_snapshot_and_can_be_disabled),
		TEST(truncated_auth_state_is_refused),
		cmocka_unit_test(a_range_is_covered_if_each_of_its_keys_is),
		cmocka_unit_test(a_reversed_range_is_denied_across_the_start_of_a_grant),
		cmocka_unit_test(token_is_invalid_if_altered_or_from_another_cluster),
		cmocka_unit_test(token_expires_after_five_minutes_without_use),
		cmocka_unit_test(password_check_needs_the_right_password_and_a_bcrypt_hash),
		cmocka_unit_test(login_flood_is_bounded_and_does_not_starve_other_clients),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
