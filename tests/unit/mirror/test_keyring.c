/* Tests the keys of mirrors: their derivation, their file, and the messages that they encrypt.
 *
 * A mirror's key is derived from its parent's key and a "ticket", which has one component of its
 * label, a revocation stamp, and the paths that it may read. Each request carries the chain of
 * tickets, so any holder of an ancestor's key can derive the mirror's. A "grant" is the label and
 * paths that result. `member` has the cluster's key, `stranger` that of another cluster, and
 * `rotating_member` a new key followed by the old one. */
#include "base/error.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/setup/join/handshake.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

enum port_kind { MEMBER_PORT, CLIENT_PORT };

#define OLD "the key of the cluster"
#define NEW "the next key of the cluster"

static struct secret *secret, *rotating, *foreign;
static struct keyring *member, *rotating_member, *stranger;
static struct error why;

static struct span text(const char *s)
{
	return (struct span){s, strlen(s)};
}

static struct span bytes_of(const struct writer *w)
{
	return (struct span){w->data, w->size};
}

/* Makes a set from paths with blanks between them. */
static struct mirror_paths paths(const char *list)
{
	struct mirror_paths p = {0};

	for (const char *at = list; *at; at += strspn(at, " ")) {
		assert_int_equal(paths_add(&p, (struct span){at, strcspn(at, " ")}), 0);
		at += strcspn(at, " ");
	}
	return p;
}

static struct mirror_secret first_key(struct keyring *k)
{
	struct mirror_secret keys[SECRET_KEYS_MAX];

	keyring_secrets(k, keys);
	return keys[0];
}

/* Derives the key of a sublabel for the paths in `list`, or for all paths if that is "". */
static struct mirror_secret derive_key(struct mirror_secret parent, const char *component,
				       const char *list)
{
	const struct mirror_paths p = paths(list);

	assert_int_equal(mirror_secret_derive(&parent, component, /*stamp=*/7, &p), 0);
	return parent;
}

/* Loads a key file with this content. It is read as a mirror's key, or as the cluster's if `out` is
 * NULL. */
static int load_key_file(struct span content, struct keyring **out)
{
	char file[] = "/tmp/tallyfs-key-XXXXXX";
	int fd = mkstemp(file);
	struct secret *s = NULL;

	assert_int_equal(write(fd, content.data, content.size), content.size);
	close(fd);
	int error = out ? keyring_load(file, out, &why) : secret_load(file, &s, &why);
	secret_free(s);
	unlink(file);
	return error;
}

/* Returns the keyring of a mirror with one or two keys. */
static struct keyring *mirror_with(const struct mirror_secret *first,
				   const struct mirror_secret *second)
{
	struct writer w = {0};
	struct keyring *k;

	mirror_secret_format(first, &w);
	if (second)
		mirror_secret_format(second, &w);
	assert_int_equal(load_key_file(bytes_of(&w), &k), 0);
	writer_free(&w);
	return k;
}

/* Sends a request with the key, and returns the server's error. `grant` may be NULL. */
static int authenticate(struct keyring *server, struct mirror_secret key, struct grant *grant)
{
	struct exchange sent, received;
	struct writer w = {0};
	struct span body;

	exchange_seal_request_with(&key, text("question"), &sent, &w);
	int error = exchange_open_request(server, w.data, w.size, &received,
					  grant ? grant : &(struct grant){0}, &body);
	assert_true(error || span_equal(body, text("question")));
	writer_free(&w);
	return error;
}

/* The cluster's key itself is no mirror's key. */
static void a_member_learns_label_and_paths_from_the_request(void **state)
{
	(void)state;
	const struct mirror_secret web =
		derive_key(derive_key(first_key(member), "site", "a b"), "web", "a/x");
	const struct mirror_paths expected = paths("a/x");
	struct grant g;

	assert_int_equal(authenticate(member, web, &g), 0);
	assert_string_equal(g.label.name, "site/web");
	assert_true(g.label.stamps[0] == 7 && g.label.stamps[1] == 7);
	assert_true(paths_equal(&g.paths, &expected));
	assert_int_equal(authenticate(stranger, web, /*grant=*/NULL), -EACCES);
	assert_int_equal(authenticate(member, first_key(member), /*grant=*/NULL), -EACCES);
}

/* The last key has the mirror's label but other paths, and so is a different key. */
static void a_mirror_serves_only_its_own_key_and_keys_below(void **state)
{
	(void)state;
	const struct mirror_secret root = first_key(member), site = derive_key(root, "site", "a b");
	const struct mirror_secret web = derive_key(site, "web", "a");
	struct keyring *at_site = mirror_with(&site, /*second=*/NULL),
		       *at_web = mirror_with(&web, /*second=*/NULL);

	assert_int_equal(authenticate(at_site, site, /*grant=*/NULL), 0);
	assert_int_equal(authenticate(at_site, web, /*grant=*/NULL), 0);
	assert_int_equal(authenticate(at_web, site, /*grant=*/NULL), -EACCES);
	assert_int_equal(authenticate(at_web, derive_key(site, "db", "a"), /*grant=*/NULL),
			 -EACCES);
	assert_int_equal(authenticate(at_site, derive_key(root, "other", "a"), /*grant=*/NULL),
			 -EACCES);
	assert_int_equal(authenticate(at_site, derive_key(root, "site", "a"), /*grant=*/NULL),
			 -EACCES);
	keyring_free(at_site);
	keyring_free(at_web);
}

static void compromised_mirror_cannot_derive_a_key_for_more_paths(void **state)
{
	(void)state;
	struct mirror_secret web = derive_key(first_key(member), "web", "a");
	const struct mirror_secret all = derive_key(first_key(member), "all", "");
	const struct mirror_paths wider = paths("a b");

	assert_int_equal(mirror_secret_derive(&web, "x", /*stamp=*/0, &wider), -EACCES);
	/* The attacker ignores the limits of its grant. */
	web.grant = (struct grant){0};
	assert_int_equal(authenticate(member, derive_key(web, "x", "a/b"), /*grant=*/NULL), 0);
	assert_int_equal(authenticate(member, derive_key(web, "x", "a b"), /*grant=*/NULL),
			 -EACCES);
	assert_int_equal(authenticate(member, derive_key(web, "x", ""), /*grant=*/NULL), -EACCES);
	struct mirror_secret deep = web;
	for (unsigned i = 0; i < LABEL_DEPTH_MAX; i++)
		deep = derive_key(deep, "x", "a");
	assert_int_equal(authenticate(member, deep, /*grant=*/NULL), -EACCES);
	/* The attacker has overheard the tickets of another key. */
	memcpy(web.tickets, all.tickets, web.tickets_size = all.tickets_size);
	assert_int_equal(authenticate(member, web, /*grant=*/NULL), -EACCES);
}

static void key_derivation_is_deterministic_and_tickets_are_encrypted(void **state)
{
	(void)state;
	const struct mirror_paths p = paths("passwords");
	const struct mirror_secret one = derive_key(first_key(member), "database", "passwords");
	const struct mirror_secret again = derive_key(first_key(member), "database", "passwords");
	struct mirror_secret later = first_key(member);

	assert_int_equal(mirror_secret_derive(&later, "database", /*stamp=*/8, &p), 0);
	assert_memory_equal(one.secret, again.secret, sizeof(one.secret));
	assert_memory_not_equal(one.secret, later.secret, sizeof(one.secret));
	assert_null(memmem(one.tickets, one.tickets_size, "passwords", 9));
	assert_null(memmem(one.tickets, one.tickets_size, "database", 8));
}

static void each_changed_or_truncated_request_is_refused(void **state)
{
	(void)state;
	const struct mirror_secret key =
		derive_key(derive_key(first_key(member), "site", ""), "web", "a");
	struct exchange x;
	struct writer w = {0};
	struct grant g;
	struct span body;
	uint8_t copy[512];

	exchange_seal_request_with(&key, text("question"), &x, &w);
	for (size_t i = 0; i < w.size; i++) {
		memcpy(copy, w.data, w.size);
		assert_true(exchange_open_request(member, copy, i, &x, &g, &body) < 0);
		memcpy(copy, w.data, w.size);
		copy[i] ^= 1;
		assert_true(exchange_open_request(member, copy, w.size, &x, &g, &body) < 0);
	}
	writer_free(&w);
}

/* Neither the request itself nor the answer to another request is accepted. An unencrypted denial
 * gives -EACCES. */
static void feed_answer_decrypts_only_for_its_own_request(void **state)
{
	(void)state;
	const struct mirror_secret key = derive_key(first_key(member), "web", "");
	struct exchange first, second, served;
	struct writer request = {0}, answer = {0};
	struct grant g;
	struct span body;

	exchange_seal_request_with(&key, text("two"), &second, &request);
	exchange_seal_request_with(&key, text("one"), &first, &request);
	assert_int_equal(exchange_open_answer(&first, request.data, request.size, &body), -EBADMSG);
	assert_int_equal(
		exchange_open_request(member, request.data, request.size, &served, &g, &body), 0);
	exchange_seal_answer(&served, text("head "), text("rest"), &answer);
	assert_int_equal(exchange_open_answer(&second, answer.data, answer.size, &body), -EBADMSG);
	exchange_seal_answer(&served, text("head "), text("rest"), &answer);
	assert_int_equal(exchange_open_answer(&first, answer.data, answer.size, &body), 0);
	assert_true(span_equal(body, text("head rest")));
	exchange_deny(&answer);
	assert_int_equal(exchange_open_answer(&first, answer.data, answer.size, &body), -EACCES);
	writer_free(&request);
	writer_free(&answer);
}

/* `twin` is the same mirror's key under the new cluster key. The server reports which of its two
 * keys was used. */
static void both_keys_work_while_the_cluster_key_changes(void **state)
{
	(void)state;
	const struct mirror_secret old =
		derive_key(derive_key(first_key(member), "site", "a"), "web", "a/b");
	struct mirror_secret walked = first_key(member), twin = first_key(rotating_member);
	struct exchange sent, received;
	struct writer w = {0};
	struct grant g;
	struct span body;

	assert_int_equal(mirror_secret_descend_twin(&walked, &twin,
						    (struct span){old.tickets, old.tickets_size}),
			 0);
	assert_int_equal(authenticate(member, twin, /*grant=*/NULL), -EACCES);
	struct keyring *mirror = mirror_with(&twin, &old);
	for (int second = 0; second <= 1; second++) {
		exchange_seal_request(mirror, second, text(""), &sent, &w);
		assert_int_equal(exchange_open_request(rotating_member, w.data, w.size, &received,
						       &g, &body),
				 0);
		assert_int_equal(received.second_secret, second);
		assert_string_equal(g.label.name, "site/web");
	}
	keyring_free(mirror);
	writer_free(&w);
}

/* The cases are a mirror's key in place of the cluster's, the reverse, and any truncation or
 * typo. */
static void a_wrong_key_file_is_explained(void **state)
{
	(void)state;
	const struct mirror_secret key = derive_key(first_key(member), "web", "a");
	struct mirror_secret parsed;
	struct writer w = {0};
	struct keyring *k;

	mirror_secret_format(&key, &w);
	assert_memory_equal(w.data, "tallyfs-mirror:web:", 19);
	assert_int_equal(load_key_file(bytes_of(&w), /*out=*/NULL), -EINVAL);
	assert_non_null(strstr(why.text, "this is a mirror's key"));
	assert_int_equal(load_key_file(text(OLD), &k), -EINVAL);
	assert_non_null(strstr(why.text, "does not take the cluster's key"));
	assert_int_equal(load_key_file((struct span){w.data, w.size - 9}, &k), -EINVAL);
	assert_non_null(strstr(why.text, "truncated or mistyped"));
	const struct span line = {w.data, w.size - 1};
	assert_int_equal(mirror_secret_parse(line, &parsed), 0);
	for (size_t i = 0; i < line.size; i++) {
		assert_true(mirror_secret_parse((struct span){w.data, i}, &parsed) < 0);
		w.data[i] ^= 1;
		assert_true(mirror_secret_parse(line, &parsed) < 0);
		w.data[i] ^= 1;
	}
	writer_free(&w);
}

static void the_largest_key_fits_its_file_and_its_token(void **state)
{
	(void)state;
	char component[32] = "", list[MIRROR_PATHS_BYTES] = "", printed[TOKEN_TEXT_BYTES];
	struct mirror_secret key = first_key(member);
	struct token t, parsed;

	memset(component, 'c', sizeof(component) - 1);
	for (size_t i = 0; i + 1 < sizeof(list); i++)
		list[i] = i % 100 == 99 ? '/' : 'p';
	for (unsigned i = 0; i < LABEL_DEPTH_MAX; i++)
		key = derive_key(key, component, list);
	struct keyring *mirror = mirror_with(&key, &key);
	assert_int_equal(authenticate(member, first_key(mirror), /*grant=*/NULL), 0);
	keyring_free(mirror);
	token_issue_mirror(secret, /*expires_s=*/1, &key, &t);
	while (t.addresses_count < TOKEN_ADDRESSES_MAX)
		snprintf(t.addresses[t.addresses_count++], TOKEN_ADDRESS_BYTES, "h%0120d:7800", 0);
	token_format(&t, printed);
	assert_int_equal(token_parse(printed, &parsed), 0);
	assert_true(token_is_of(&parsed, secret));
}

/* Returns the error with which the members' port or the clients' port answers the token. */
static int try_token(const struct token *t, enum port_kind port)
{
	struct writer w = {0};
	struct handshake h;
	struct knock k;

	handshake_knock(&h, t, "10.0.0.9:7701", &w);
	int error = port == CLIENT_PORT ? handshake_check_mirror(secret, bytes_of(&w), &k)
					: handshake_check(secret, bytes_of(&w), /*wall_ns=*/0, &k);
	writer_free(&w);
	return error;
}

/* Mirrors join through the clients' port, and members through the members' port. */
static void join_token_with_a_changed_role_or_ticket_is_refused(void **state)
{
	(void)state;
	const struct mirror_secret web = derive_key(first_key(member), "web", "a");
	const struct mirror_secret all = derive_key(first_key(member), "all", "");
	struct token mirror, changed;

	token_issue_mirror(secret, /*expires_s=*/100, &web, &mirror);
	assert_int_equal(try_token(&mirror, CLIENT_PORT), 0);
	assert_int_equal(try_token(&mirror, MEMBER_PORT), -EBADMSG);
	changed = mirror;
	changed.terms.role = TOKEN_MEMBER;
	assert_int_equal(try_token(&changed, MEMBER_PORT), -EACCES);
	changed = mirror;
	memcpy(changed.terms.tickets, all.tickets, changed.terms.tickets_size = all.tickets_size);
	assert_int_equal(try_token(&changed, CLIENT_PORT), -EACCES);
	token_issue(secret, /*expires_s=*/100, &changed);
	assert_int_equal(try_token(&changed, CLIENT_PORT), -EBADMSG);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_member_learns_label_and_paths_from_the_request),
		cmocka_unit_test(a_mirror_serves_only_its_own_key_and_keys_below),
		cmocka_unit_test(compromised_mirror_cannot_derive_a_key_for_more_paths),
		cmocka_unit_test(key_derivation_is_deterministic_and_tickets_are_encrypted),
		cmocka_unit_test(each_changed_or_truncated_request_is_refused),
		cmocka_unit_test(feed_answer_decrypts_only_for_its_own_request),
		cmocka_unit_test(both_keys_work_while_the_cluster_key_changes),
		cmocka_unit_test(a_wrong_key_file_is_explained),
		cmocka_unit_test(the_largest_key_fits_its_file_and_its_token),
		cmocka_unit_test(join_token_with_a_changed_role_or_ticket_is_refused),
	};
	if (secret_new(text(OLD), &secret) || secret_new(text(NEW "\n" OLD), &rotating) ||
	    secret_new(text("the key of another cluster"), &foreign))
		return 1;
	member = keyring_of_member(secret);
	rotating_member = keyring_of_member(rotating);
	stranger = keyring_of_member(foreign);
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	keyring_free(member);
	keyring_free(rotating_member);
	keyring_free(stranger);
	secret_free(secret);
	secret_free(rotating);
	secret_free(foreign);
	return failed;
}
