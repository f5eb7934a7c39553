/* Tests join tokens and the handshake, also against an attacker with a recording and the token.
 *
 * A token has a pre-shared key (psk) that is derived from the cluster's key and the token's expiry.
 * The joining machine sends a "knock", the member checks it and answers with a "hello", and both
 * derive session keys. The member's reply in that session contains the cluster's key. */
#include "ext/setup/join/handshake.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <setjmp.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define EXPIRES_S 2000000000u
#define BEFORE_EXPIRY_NS ((int64_t)EXPIRES_S * 1000000000 - 1)
#define AT_EXPIRY_NS (BEFORE_EXPIRY_NS + 1)
#define KEY "the key of the cluster"

static struct secret *key, *other_key;

/* One join, as both sides and an eavesdropper have seen it. */
struct recording {
	struct token token;
	struct writer knock;
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	struct writer request;
	struct writer reply;
	struct session machine;
	struct session member;
};

static struct span span_of(const struct writer *w)
{
	return (struct span){w->data, w->size};
}

static struct token issue(const struct secret *under)
{
	struct token t;

	token_issue(under, EXPIRES_S, &t);
	snprintf(t.addresses[t.addresses_count++], TOKEN_ADDRESS_BYTES, "10.0.0.1:7701");
	return t;
}

/* Returns true if the session decrypts the message. Changes neither of them. */
static bool decrypts(struct session s, const struct writer *message)
{
	uint8_t copy[128];
	struct span plain;

	memcpy(copy, message->data, message->size);
	return session_open(&s, copy, message->size, &plain) == 0;
}

static void record_join(struct recording *r)
{
	struct handshake h;
	struct knock k;

	*r = (struct recording){.token = issue(key)};
	handshake_knock(&h, &r->token, "10.0.0.2:7701", &r->knock);
	assert_int_equal(handshake_check(key, span_of(&r->knock), BEFORE_EXPIRY_NS, &k), 0);
	assert_int_equal(handshake_answer(&k, r->hello, &r->member), 0);
	assert_int_equal(handshake_finish(&h, r->hello, &r->machine), 0);
	assert_true(sodium_is_zero(h.secret_key, sizeof(h.secret_key)));
	session_seal(&r->machine, (struct span){"n2", 2}, &r->request);
	session_seal(&r->member, (struct span){KEY, strlen(KEY)}, &r->reply);
	assert_true(decrypts(r->member, &r->request) && decrypts(r->machine, &r->reply));
}

static void recording_free(struct recording *r)
{
	writer_free(&r->knock);
	writer_free(&r->request);
	writer_free(&r->reply);
}

/* Returns the error with which a member answers the token at that time. */
static int try_token(const struct token *t, int64_t wall_ns)
{
	struct writer w = {0};
	struct handshake h;
	struct knock k;

	handshake_knock(&h, t, "10.0.0.9:7701", &w);
	int error = handshake_check(key, span_of(&w), wall_ns, &k);
	writer_free(&w);
	return error;
}

static void a_token_keeps_each_form_of_address(void **state)
{
	(void)state;
	struct token t = issue(key), parsed;
	char text[TOKEN_TEXT_BYTES];

	snprintf(t.addresses[t.addresses_count++], TOKEN_ADDRESS_BYTES, "[fd00::1]:1");
	snprintf(t.addresses[t.addresses_count++], TOKEN_ADDRESS_BYTES, "n3.example.org:65535");
	token_format(&t, text);
	assert_int_equal(token_parse(text, &parsed), 0);
	assert_memory_equal(parsed.addresses, t.addresses, sizeof(t.addresses));
	assert_true(token_is_of(&parsed, key) && !token_is_of(&parsed, other_key));
}

static void token_with_any_typo_or_truncation_is_refused(void **state)
{
	(void)state;
	struct token t = issue(key);
	char text[TOKEN_TEXT_BYTES];

	token_format(&t, text);
	for (size_t i = 0; text[i]; i++) {
		char right = text[i];
		for (int c = 0; c < 128; c++) {
			text[i] = (char)c;
			assert_int_equal(token_parse(text, &t), text[i] == right ? 0 : -EBADMSG);
		}
		text[i] = right;
	}
}

/* Changing the expiry invalidates the token's psk. */
static void a_member_refuses_expired_foreign_and_prolonged_tokens(void **state)
{
	(void)state;
	struct token t = issue(key), foreign = issue(other_key);

	assert_int_equal(try_token(&t, BEFORE_EXPIRY_NS), 0);
	assert_int_equal(try_token(&t, AT_EXPIRY_NS), -EKEYEXPIRED);
	assert_int_equal(try_token(&foreign, BEFORE_EXPIRY_NS), -EACCES);
	t.terms.expires_s++;
	assert_int_equal(try_token(&t, AT_EXPIRY_NS), -EACCES);
}

static void first_handshake_message_with_any_flipped_bit_is_refused(void **state)
{
	(void)state;
	struct recording r;
	struct knock k;

	record_join(&r);
	for (size_t bit = 0; bit < r.knock.size * 8; bit++) {
		r.knock.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
		assert_int_not_equal(handshake_check(key, span_of(&r.knock), BEFORE_EXPIRY_NS, &k),
				     0);
		r.knock.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
	}
	recording_free(&r);
}

/* The server answers with a psk that is wrong in one bit. */
static void a_server_without_the_token_is_refused(void **state)
{
	(void)state;
	const struct token t = issue(key);
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	struct writer w = {0};
	struct handshake h;
	struct session s;

	handshake_knock(&h, &t, "10.0.0.2:7701", &w);
	struct knock guessed = h.knock;
	guessed.psk[0] ^= 1;
	assert_int_equal(handshake_answer(&guessed, hello, &s), 0);
	assert_int_equal(handshake_finish(&h, hello, &s), -EACCES);
	writer_free(&w);
}

/* The replayed knock is accepted until the token expires, but leads to other session keys. */
static void replayed_handshake_cannot_replay_the_join_request(void **state)
{
	(void)state;
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	struct recording r;
	struct session s;
	struct knock k;

	record_join(&r);
	assert_int_equal(handshake_check(key, span_of(&r.knock), AT_EXPIRY_NS, &k), -EKEYEXPIRED);
	assert_int_equal(handshake_check(key, span_of(&r.knock), BEFORE_EXPIRY_NS, &k), 0);
	assert_int_equal(handshake_answer(&k, hello, &s), 0);
	assert_false(decrypts(s, &r.request));
	recording_free(&r);
}

/* The attacker has the token and every recorded byte, and plays each side of the handshake. */
static void leaked_token_cannot_decrypt_a_recorded_join(void **state)
{
	(void)state;
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	struct handshake h = {0};
	struct recording r;
	struct session s;

	record_join(&r);
	assert_null(memmem(r.reply.data, r.reply.size, KEY, 8));
	assert_null(memmem(r.knock.data, r.knock.size, r.token.psk, 8));
	assert_int_equal(handshake_check(key, span_of(&r.knock), BEFORE_EXPIRY_NS, &h.knock), 0);
	assert_int_equal(handshake_answer(&h.knock, hello, &s), 0);
	assert_memory_not_equal(s.send_key, r.member.send_key, HANDSHAKE_KEY_BYTES);
	assert_false(decrypts(s, &r.request));
	assert_int_equal(handshake_finish(&h, r.hello, &s), -EACCES);
	s.received = r.machine.received;
	assert_false(decrypts(s, &r.reply));
	recording_free(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_token_keeps_each_form_of_address),
		cmocka_unit_test(token_with_any_typo_or_truncation_is_refused),
		cmocka_unit_test(a_member_refuses_expired_foreign_and_prolonged_tokens),
		cmocka_unit_test(first_handshake_message_with_any_flipped_bit_is_refused),
		cmocka_unit_test(a_server_without_the_token_is_refused),
		cmocka_unit_test(replayed_handshake_cannot_replay_the_join_request),
		cmocka_unit_test(leaked_token_cannot_decrypt_a_recorded_join),
	};
	if (secret_new((struct span){KEY, strlen(KEY)}, &key) != 0 ||
	    secret_new((struct span){"the key of another cluster", 26}, &other_key) != 0)
		return 1;
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	secret_free(key);
	secret_free(other_key);
	return failed;
}
