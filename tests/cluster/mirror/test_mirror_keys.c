/* Attacks running nodes as the holder of a mirror's key, on each of their ports: with other
 * requests, and with forged tickets, positions and cursors.
 *
 * The feed is the protocol by which a mirror follows (FEED_FOLLOW) or asks for a snapshot
 * (FEED_JUMP). A position is the revision and cluster that the mirror claims to have, and a cursor
 * its place within a long answer. Loops over i < 2 attack both the member and the mirror.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write. */
#include "base/clock.h"
#include "base/error.h"
#include "ext/mirror/feed/feed.h"
#include "ext/mirror/follow/upstream.h"
#include "store/protocol/protocol.h"
#include "store/protocol/sealed.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { N1, N2 }; /* Node indexes. */

#define TIMEOUT_NS (CLUSTER_WAIT_MS * INT64_C(1000000))

/* The attacker's connection. An answer stays valid until the next request. */
static struct upstream attacker;

static int teardown(void **state)
{
	link_close(&attacker.link);
	return cluster_teardown(state);
}

static struct span text(const char *s)
{
	return (struct span){s, strlen(s)};
}

static struct span bytes_of(const struct writer *w)
{
	return (struct span){w->data, w->size};
}

static struct mirror_secret load_key(const char *file)
{
	struct mirror_secret keys[SECRET_KEYS_MAX];
	struct keyring *keyring;
	struct error why;

	assert_int_equal(keyring_load(file, &keyring, &why), 0);
	keyring_secrets(keyring, keys);
	keyring_free(keyring);
	return keys[0];
}

static void connect_to(int port)
{
	link_close(&attacker.link);
	assert_int_equal(link_open(&attacker.link, formatted("127.0.0.1:%d", port)), 0);
}

/* Queues any bytes as the body of a mirror's request. */
static void send_body(const struct mirror_secret *key, struct span body)
{
	struct writer sealed = {0};

	exchange_seal_request_with(key, body, &attacker.exchange, &sealed);
	link_send(&attacker.link, bytes_of(&sealed), TIMEOUT_NS);
	writer_free(&sealed);
}

static void send_request(const struct mirror_secret *key, struct feed_request r)
{
	struct writer body = {0};

	r.sender = (struct feed_sender){.id = 1, .name = "attacker", .version = "0"};
	feed_request_encode(&body, &r);
	send_body(key, bytes_of(&body));
	writer_free(&body);
}

/* Returns the status of the answer, or a negative errno. */
static int receive(struct feed_answer *a)
{
	int error = upstream_receive(&attacker, -1, INT64_MAX, a);

	return error ? error : a->status;
}

/* Sends a request with this key, and returns the result of receive(). */
static int ask(const struct mirror_secret *key, struct feed_request r, struct feed_answer *a)
{
	send_request(key, r);
	return receive(a);
}

static int request_snapshot(const struct mirror_secret *key, struct feed_answer *a)
{
	return ask(key, (struct feed_request){.type = FEED_JUMP}, a);
}

struct served {
	const struct mirror_secret *key;
	struct feed_answer answer;
};

static bool is_served(void *ctx)
{
	struct served *s = ctx;

	return request_snapshot(s->key, &s->answer) == FEED_OK;
}

/* Returns the position of the connected node, once that node serves the key. */
static struct feed_position await_served_position(const struct mirror_secret *key)
{
	struct served s = {.key = key};

	assert_true(wait_until(is_served, &s, CLUSTER_WAIT_MS));
	return s.answer.position;
}

/* Starts the member n1, and n2 as the mirror `site`, which has `web` and `db`. Gets the key of
 * `site/web`, which opens only `web` and `tls/web`. Each other name or content has the word HIDDEN.
 */
static struct cluster *member_and_mirror(struct mirror_secret *key)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	assert_script_prints(c, "mkdir -p $m1/web $m1/db $m1/tls/web", "");
	mirror_up(c, mirror_key_file(c, N1, "site --only web --only db --only tls"),
		  /*upstreams=*/"1", DEFAULT_OPTIONS);
	assert_script_prints(c, "create_hidden_and_shown_files", "");
	mirror_sync(c, N2);
	*key = load_key(mirror_key_file(c, N1, "site/web --only web --only tls/web"));
	return c;
}

/* Sends a message that is no request of the feed, and waits for the node's reply. */
static void send_message(struct span message)
{
	uint8_t *reply;
	size_t size;

	link_send(&attacker.link, message, TIMEOUT_NS);
	assert_int_equal(link_receive(&attacker.link, -1, INT64_MAX, &reply, &size), 0);
	assert_null(memmem(reply, size, "HIDDEN", 6));
}

/* Sends a request of tallyctl plain, encrypted with `secret`, and as the body of a mirror's
 * request. A node counts the first two as refused. */
static void assert_rpc_is_refused(const struct mirror_secret *key, const struct secret *secret,
				  uint8_t type)
{
	struct writer body = {0}, sealed = {0};
	struct feed_answer a;

	request_encode(&body, &(struct rpc_request){.type = type, .key = text("tls/HIDDEN")});
	send_message(bytes_of(&body));
	sealed_encode(secret, &(struct sealed_head){.kind = SEALED_REQUEST, .seq = type}, NULL,
		      bytes_of(&body), (struct span){0}, &sealed);
	send_message(bytes_of(&sealed));
	send_body(key, bytes_of(&body));
	assert_int_equal(receive(&a), FEED_OTHER_FORMAT);
	writer_free(&body);
	writer_free(&sealed);
}

struct counted {
	const struct cluster *c;
	int i;
	const char *field;
	uint64_t least;
};

static bool has_counted(void *ctx)
{
	const struct counted *n = ctx;

	return node_status_number(n->c, n->i, n->field) >= n->least;
}

static void await_count(const struct cluster *c, int i, const char *field, uint64_t least)
{
	if (!wait_until(has_counted, &(struct counted){c, i, field, least}, CLUSTER_WAIT_MS))
		cluster_fail("%s of %s stays below %d", field, c->nodes[i].name, (int)least);
}

/* The attacker uses the key's secret as if it were the cluster's, for every type of tallyctl's
 * requests, and tries every unknown type of feed request. No revision may result. */
static void a_mirror_key_authorizes_no_client_request(void **state)
{
	struct mirror_secret key;
	struct cluster *c = member_and_mirror(&key);
	const uint64_t revision = node_status_number(c, N1, "revision");
	struct writer hello = {0};
	struct secret *secret;
	struct feed_answer a;

	(void)state;
	assert_int_equal(secret_new((struct span){key.secret, sizeof(key.secret)}, &secret), 0);
	sealed_encode(secret, &(struct sealed_head){.kind = SEALED_HELLO}, NULL, (struct span){0},
		      (struct span){0}, &hello);
	for (int i = 0; i < 2; i++) {
		connect_to(c->nodes[i].client_port);
		send_message(bytes_of(&hello));
		for (uint8_t type = 1; type < REQUEST_TYPES; type++)
			assert_rpc_is_refused(&key, secret, type);
		/* The hello, and each request type in plain and in encrypted form. */
		await_count(c, i, "requests_refused", 1 + 2 * (REQUEST_TYPES - 1));
		for (unsigned type = FEED_REPORT + 1; type <= UINT8_MAX + 1; type++)
			assert_int_equal(
				ask(&key, (struct feed_request){.type = (uint8_t)type}, &a),
				FEED_OTHER_FORMAT);
	}
	assert_int_equal(node_status_number(c, N1, "revision"), revision);
	writer_free(&hello);
	secret_free(secret);
}

/* A key's tickets prove its label and paths. Both the member and the mirror must check them. */
static void a_mirror_key_with_forged_tickets_gets_eacces(void **state)
{
	struct mirror_secret key;
	struct cluster *c = member_and_mirror(&key);
	const struct mirror_secret db = load_key(mirror_key_file(c, N1, "site/db --only db"));
	const struct mirror_paths none = {0};
	struct mirror_paths wider = key.grant.paths;
	struct mirror_secret forged[] = {key, key, key, key, key};
	struct feed_answer a;

	(void)state;
	/* The attacker derives keys for more paths, and for all paths (an empty list). */
	assert_int_equal(paths_add(&wider, text("db")), 0);
	forged[0].grant.paths = forged[1].grant.paths = none;
	assert_int_equal(mirror_secret_derive(&forged[0], "x", /*stamp=*/0, &wider), 0);
	assert_int_equal(mirror_secret_derive(&forged[1], "x", /*stamp=*/0, &none), 0);
	/* The attacker sends the overheard tickets of another label, or only some of its own
	 * tickets. */
	memcpy(forged[2].tickets, db.tickets, forged[2].tickets_size = db.tickets_size);
	forged[3].tickets_size = 2u + key.tickets[0] + 256u * key.tickets[1];
	forged[4].tickets_size = 0;
	for (int i = 0; i < 2; i++) {
		connect_to(c->nodes[i].client_port);
		await_served_position(&key);
		for (size_t k = 0; k < sizeof(forged) / sizeof(*forged); k++)
			assert_int_equal(request_snapshot(&forged[k], &a), -EACCES);
	}
}

/* Fails if the answer has anything from outside the paths. Returns true if it has a file. */
static bool shows_own_file(const struct mirror_secret *key, struct feed_request r)
{
	struct feed_answer a = {0};

	assert_in_range(ask(key, r, &a), FEED_OK, FEED_STATUSES);
	if (a.cursor.key.size > 0)
		assert_null(memmem(a.cursor.key.data, a.cursor.key.size, "HIDDEN", 6));
	assert_null(memmem(a.items.data, a.items.size, "HIDDEN", 6));
	return memmem(a.items.data, a.items.size, "SHOWN", 5) != NULL;
}

/* Tries cursors at each record of a revision, and at keys in, between and outside the paths. */
static void assert_cursors_leak_nothing(const struct mirror_secret *key, struct feed_position from,
					uint64_t revision, unsigned shown[FEED_JUMP + 1])
{
	static const char *const keys[] = {
		"",          "db",         "db/HIDDEN",   "tls",      "tls/", "tls/HIDDEN",
		"web/../db", "web-HIDDEN", "tls/HIDDEN2", "tls/web.", "\xff"};
	static const uint32_t parts[] = {0, 1, 2, UINT32_MAX};
	const unsigned count = sizeof(keys) / sizeof(*keys);

	for (unsigned k = 0; k < count; k++)
		for (unsigned p = 0; p < sizeof(parts) / sizeof(*parts); p++)
			for (uint8_t type = FEED_FOLLOW; type <= FEED_JUMP; type++) {
				const struct rev at = {revision, k + 1 < count ? k : UINT32_MAX};
				const struct feed_request r = {
					.type = type,
					.position = from,
					.everything = true,
					.cursor = {at, text(keys[k]), parts[p]}};
				shown[type] += shows_own_file(key, r);
			}
}

/* The cursors cover every revision, and must reveal the key's own files (SHOWN) but no others. Then
 * come four false positions, each with its own refusal. */
static void forged_feed_cursors_reveal_no_file_outside_the_keys_paths(void **state)
{
	struct mirror_secret key;
	struct cluster *c = member_and_mirror(&key);
	struct feed_answer a;

	(void)state;
	for (int i = 0; i < 2; i++) {
		unsigned shown[FEED_JUMP + 1] = {0};
		connect_to(c->nodes[i].client_port);
		const struct feed_position head = await_served_position(&key);
		struct feed_request r = {.type = FEED_FOLLOW, .position = head};
		/* An upstream can't verify the time of a revision from before its history. */
		r.position.revision = 1;
		for (uint64_t revision = 0; revision <= head.revision + 1; revision++)
			assert_cursors_leak_nothing(&key, r.position, revision, shown);
		assert_cursors_leak_nothing(&key, r.position, FEED_NUMBER_MAX - 1, shown);
		assert_true(shown[FEED_FOLLOW] > 0 && shown[FEED_JUMP] > 0);
		r.position.revision = FEED_NUMBER_MAX - 1;
		assert_int_equal(ask(&key, r, &a), FEED_BEHIND);
		r.position.revision = UINT64_MAX;
		assert_int_equal(ask(&key, r, &a), FEED_OTHER_FORMAT);
		r.position.revision = head.revision - 1;
		assert_int_equal(ask(&key, r, &a), FEED_OTHER_HISTORY);
		r.position.birth++;
		assert_int_equal(ask(&key, r, &a), FEED_OTHER_CLUSTER);
	}
}

static void a_revoked_key_and_keys_derived_from_it_are_refused(void **state)
{
	struct mirror_secret keys[2];
	struct cluster *c = member_and_mirror(&keys[0]);
	struct feed_answer a;

	(void)state;
	keys[1] = keys[0];
	assert_int_equal(mirror_secret_derive(&keys[1], "x", UINT64_MAX, &keys[0].grant.paths), 0);
	connect_to(c->nodes[N1].client_port);
	struct feed_request r = {.position = await_served_position(&keys[1])};
	assert_script_succeeds(c, "ctl1 mirror revoke site/web; echo later >$m1/web/f");
	mirror_sync(c, N2);
	/* Try both keys on both nodes, with every request type. */
	for (int i = 0; i < 4; i++) {
		connect_to(c->nodes[i / 2].client_port);
		for (r.type = FEED_FOLLOW; r.type <= FEED_REPORT; r.type++) {
			assert_int_equal(ask(&keys[i % 2], r, &a), FEED_REVOKED);
			assert_int_equal(a.items.size + a.position.revision, 0);
		}
	}
}

/* The two labels have equally many revocations, in the same version of the table. So the mirror
 * can't tell by those numbers that its list is that of its old label. It must still refuse
 * site/web. */
static void a_mirror_with_a_new_label_learns_its_revocations(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");
	const char *old = mirror_key_file(c, N1, "old"), *site = mirror_key_file(c, N1, "site");
	const struct mirror_secret key = load_key(mirror_key_file(c, N1, "site/web"));
	struct feed_answer a;

	(void)state;
	assert_script_succeeds(c, "ctl1 mirror revoke old/web; ctl1 mirror revoke site/web");
	const int mirror = mirror_up(c, old, /*upstreams=*/"1", DEFAULT_OPTIONS);
	node_terminate(c, mirror);
	mirror_configure(c, mirror, site, /*upstreams=*/"1", DEFAULT_OPTIONS);
	node_start(c, mirror);
	assert_script_prints(c, "echo later >$m1/f", "");
	mirror_sync(c, mirror);
	connect_to(c->nodes[mirror].client_port);
	assert_int_equal(request_snapshot(&key, &a), FEED_REVOKED);
}

static bool has_reloaded(void *log)
{
	char *lines = file_load(log, &(size_t){0});
	const bool found = lines && strstr(lines, "reloaded");

	free(lines);
	return found;
}

/* A barrier under the new key says nothing about the files that only the old key opens. After the
 * key has lost db, a read of db/f may fail, but must not return "old". */
static void a_mirror_serves_no_stale_read_of_a_path_removed_from_its_key(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");
	char seen[16];

	(void)state;
	assert_script_prints(c, "mkdir $m1/web $m1/db; echo old >$m1/db/f", "");
	const char *key = mirror_key_file(c, N1, "web --only web --only db");
	const int mirror = mirror_up(c, key, /*upstreams=*/"1", "consistency=linearizable");
	assert_script_prints(c, formatted("ctl1 mirror key web --only web >%s; cat $m2/db/f", key),
			     "old\n");
	kill(c->nodes[mirror].pid, SIGHUP);
	assert_true(wait_until(has_reloaded, c->nodes[mirror].log, CLUSTER_WAIT_MS));
	/* The upstream pauses after the first change, so the barrier overtakes the long poll. */
	assert_int_equal(file_write(path("%s/outside", c->nodes[N1].mount), ""), 0);
	assert_int_equal(file_write(path("%s/db/f", c->nodes[N1].mount), "new"), 0);
	if (file_read(path("%s/db/f", c->nodes[mirror].mount), seen, sizeof(seen)) >= 0)
		assert_memory_equal(seen, "new", 3);
}

/* Keys derived from "web" open more long polls than the node has slots for. The label "db" must
 * still be served. */
static void a_flood_of_polls_from_one_label_does_not_block_other_labels(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");
	const struct mirror_secret key = load_key(mirror_key_file(c, N1, "web"));
	const struct mirror_secret other = load_key(mirror_key_file(c, N1, "db"));
	struct feed_answer a;
	uint8_t *reply;

	(void)state;
	connect_to(c->nodes[N1].client_port);
	const struct feed_request poll = {.type = FEED_FOLLOW,
					  .position = await_served_position(&key),
					  .labels_version = UINT64_MAX,
					  .wait_ms = UINT32_MAX};
	for (unsigned i = 0; i <= FEED_REQUESTS_MAX; i++) {
		struct mirror_secret child = key;
		assert_int_equal(mirror_secret_derive(&child, formatted("%u", i % 64), /*stamp=*/0,
						      &key.grant.paths),
				 0);
		send_request(&child, poll);
	}
	/* The node counts this last message once it has taken all the polls. */
	link_send(&attacker.link, text("\xf1TMq"), TIMEOUT_NS);
	while (attacker.link.out_sent < attacker.link.out.size) {
		writer_clear(&attacker.link.in);
		link_receive(&attacker.link, -1, clock_mono_ns(), &reply, &(size_t){0});
	}
	await_count(c, N1, "requests_refused", 1);
	connect_to(c->nodes[N1].client_port);
	assert_int_equal(request_snapshot(&other, &a), FEED_OK);
}

/* The new mirror has the label site/web, and may feed only that label and those below it. */
static void a_mirror_refuses_keys_of_parent_sibling_and_unrelated_labels(void **state)
{
	struct mirror_secret key;
	struct cluster *c = member_and_mirror(&key);
	const char *const others[] = {"site --only web", "site/db --only web", "web --only web"};
	struct feed_answer a;

	(void)state;
	const int web = mirror_up(c, mirror_key_file(c, N1, "site/web --only web --only tls/web"),
				  /*upstreams=*/"2", DEFAULT_OPTIONS);
	connect_to(c->nodes[web].client_port);
	await_served_position(&key);
	for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++) {
		const struct mirror_secret other = load_key(mirror_key_file(c, N1, others[i]));
		assert_int_equal(request_snapshot(&other, &a), -EACCES);
	}
}

/* Returns a file with the secret bytes of a mirror's key, which passes for a cluster's secret. */
static const char *as_cluster_secret(const struct cluster *c, const struct mirror_secret *key)
{
	const char *file = path("%s/stolen", c->dir);

	assert_int_equal(file_put(file, 0, key->secret, sizeof(key->secret)), 0);
	assert_int_equal(chmod(file, 0600), 0);
	return file;
}

/* The attacker tries the Raft port directly, then starts n2 with the key file, and then with the
 * key's bytes as the cluster's secret. */
static void a_mirror_key_cannot_be_used_to_act_as_a_member(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/2, /*options=*/"");
	const char *file = mirror_key_file(c, N1, "web");
	const struct mirror_secret key = load_key(file);
	struct feed_answer a;

	(void)state;
	connect_to(c->nodes[N1].port);
	assert_true(request_snapshot(&key, &a) < 0);
	node_terminate(c, N2);
	assert_script_fails(c, formatted("%s $d2 $m2 -o secret=%s", tallyfs_binary(), file),
			    /*status=*/1, "mirror");
	/* The attacker even has the data directory of a member. */
	snprintf(c->options, sizeof(c->options), "secret=%s", as_cluster_secret(c, &key));
	node_spawn(c, N2);
	await_count(c, N1, "frames_forged", 1);
	/* The impostor does not count toward the quorum, so a write times out. */
	assert_script_prints(c, "ctl1 put f x --timeout 500ms 2>/dev/null || echo $?", "3\n");
}

static void a_mirror_key_gives_no_access_to_the_etcd_port(void **state)
{
	const int port = free_port();
	char script[PATH_MAX];
	struct feed_answer a;

	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");
	cluster_secret(c);
	assert_non_null(realpath("tests/cluster/etcd/certificates.sh", script));
	assert_script_prints(c, formatted("sh %s", script), "");
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options),
		 "etcd=127.0.0.1:%d,etcd_tls=%s", port, c->dir);
	cluster_start(c);
	const char *file = mirror_key_file(c, N1, "web");
	const struct mirror_secret key = load_key(file);
	connect_to(port);
	assert_true(request_snapshot(&key, &a) < 0);
	assert_script_prints(
		c, formatted("assert_only_a_certificate_is_accepted %d %s", port, file), "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, teardown)
		TEST(a_mirror_key_authorizes_no_client_request),
		TEST(a_mirror_key_with_forged_tickets_gets_eacces),
		TEST(forged_feed_cursors_reveal_no_file_outside_the_keys_paths),
		TEST(a_revoked_key_and_keys_derived_from_it_are_refused),
		TEST(a_mirror_with_a_new_label_learns_its_revocations),
		TEST(a_mirror_serves_no_stale_read_of_a_path_removed_from_its_key),
		TEST(a_flood_of_polls_from_one_label_does_not_block_other_labels),
		TEST(a_mirror_refuses_keys_of_parent_sibling_and_unrelated_labels),
		TEST(a_mirror_key_cannot_be_used_to_act_as_a_member),
		TEST(a_mirror_key_gives_no_access_to_the_etcd_port),
	};
	script_use("tests/cluster/mirror/mirror_keys.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
