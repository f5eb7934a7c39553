/* The key exchange of `tallyctl join`, with libsodium's crypto_kx. The new machine sends the knock,
 * and a member replies with the hello. The PSK is the token's pre-shared key, and the terms are its
 * role, expiry and salt. Integers are little-endian.
 *
 *   knock   "tlyJ", terms (token.c), bytes address, 32 public key, 16 MAC
 *   hello   "tlyJ", 32 public key, 16 tag
 *
 * The MAC is BLAKE2b of the bytes before it, keyed with the PSK. Each session key is BLAKE2b of a
 * key from crypto_kx, keyed with the PSK. The tag is that of an empty first message of the session.
 * Messages are encrypted with ChaCha20-Poly1305, and their number is the nonce. */
#include "ext/setup/join/handshake.h"

#include "base/assertion.h"
#include "base/host_port.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MAC_BYTES 16u
#define HELLO_TAG_AT (HANDSHAKE_MAGIC_BYTES + HANDSHAKE_KEY_BYTES)

_Static_assert(HANDSHAKE_KEY_BYTES == crypto_kx_PUBLICKEYBYTES &&
		       HANDSHAKE_KEY_BYTES == crypto_kx_SECRETKEYBYTES &&
		       HANDSHAKE_KEY_BYTES == crypto_kx_SESSIONKEYBYTES,
	       "the keys of crypto_kx");
_Static_assert(HANDSHAKE_TAG_BYTES == crypto_aead_chacha20poly1305_ABYTES, "the tag of Poly1305");
_Static_assert(HANDSHAKE_HELLO_BYTES == HELLO_TAG_AT + HANDSHAKE_TAG_BYTES, "the hello's format");

void session_seal(struct session *s, struct span plain, struct writer *out)
{
	uint64_t nonce = s->sent++;

	crypto_aead_chacha20poly1305_encrypt(writer_reserve(out, plain.size + HANDSHAKE_TAG_BYTES),
					     NULL, plain.data, plain.size, NULL, 0, NULL,
					     (const uint8_t *)&nonce, s->send_key);
}

int session_open(struct session *s, uint8_t *message, size_t size, struct span *plain)
{
	if (crypto_aead_chacha20poly1305_decrypt(message, NULL, NULL, message, size, NULL, 0,
						 (const uint8_t *)&s->received, s->receive_key))
		return -EACCES;
	s->received++;
	*plain = (struct span){message, size - HANDSHAKE_TAG_BYTES};
	return 0;
}

/* Makes both session keys depend on the PSK, so that only a holder of the token can derive them. */
static void session_mix_psk(struct session *s, const uint8_t psk[TOKEN_PSK_BYTES])
{
	struct session raw = *s;

	crypto_generichash(s->receive_key, HANDSHAKE_KEY_BYTES, raw.receive_key,
			   HANDSHAKE_KEY_BYTES, psk, TOKEN_PSK_BYTES);
	crypto_generichash(s->send_key, HANDSHAKE_KEY_BYTES, raw.send_key, HANDSHAKE_KEY_BYTES, psk,
			   TOKEN_PSK_BYTES);
	sodium_memzero(&raw, sizeof(raw));
}

void handshake_knock(struct handshake *h, const struct token *t, const char *address,
		     struct writer *out)
{
	uint8_t mac[MAC_BYTES];
	size_t begin = out->size;

	if (sodium_init() < 0)
		abort_because("cannot initialize libsodium");
	*h = (struct handshake){.knock.terms = t->terms};
	snprintf(h->knock.address, sizeof(h->knock.address), "%s", address);
	memcpy(h->knock.psk, t->psk, TOKEN_PSK_BYTES);
	crypto_kx_keypair(h->knock.public_key, h->secret_key);
	writer_raw(out, HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES);
	token_terms_encode(out, &t->terms);
	writer_string(out, h->knock.address);
	writer_raw(out, h->knock.public_key, HANDSHAKE_KEY_BYTES);
	crypto_generichash(mac, MAC_BYTES, out->data + begin, out->size - begin, t->psk,
			   TOKEN_PSK_BYTES);
	writer_raw(out, mac, MAC_BYTES);
}

/* Decodes a knock, and verifies its MAC with the PSK derived from the cluster's secret and the
 * knock's terms. Its token must have the role `role`. */
static int knock_open(const struct secret *secret, struct span message, enum token_role role,
		      struct knock *out)
{
	const struct span magic = {HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES};
	struct reader r = reader_over(message.data, message.size);
	struct knock k = {0};
	uint8_t expected[MAC_BYTES];

	if (!span_equal(reader_raw(&r, magic.size), magic))
		return -EBADMSG;
	token_terms_decode(&r, &k.terms);
	reader_text(&r, k.address, sizeof(k.address));
	struct span public_key = reader_raw(&r, HANDSHAKE_KEY_BYTES);
	struct span mac = reader_raw(&r, MAC_BYTES);
	if (!reader_done(&r) || k.terms.role != role)
		return -EBADMSG;
	token_derive_psk(secret, &k.terms, k.psk);
	crypto_generichash(expected, MAC_BYTES, message.data, message.size - MAC_BYTES, k.psk,
			   TOKEN_PSK_BYTES);
	if (!secret_equal(expected, mac.data, MAC_BYTES))
		return -EACCES;
	memcpy(k.public_key, public_key.data, HANDSHAKE_KEY_BYTES);
	*out = k;
	return 0;
}

int handshake_check(const struct secret *secret, struct span message, int64_t wall_ns,
		    struct knock *out)
{
	struct knock k;
	int error = knock_open(secret, message, TOKEN_MEMBER, &k);

	if (error)
		return error;
	if (token_expired(&k.terms, wall_ns))
		return -EKEYEXPIRED;
	if (!host_port_is_numeric(k.address)) /* The member connects back without DNS. */
		return -EBADMSG;
	*out = k;
	return 0;
}

int handshake_check_mirror(const struct secret *secret, struct span message, struct knock *out)
{
	return knock_open(secret, message, TOKEN_MIRROR, out);
}

int handshake_answer(const struct knock *k, uint8_t hello[HANDSHAKE_HELLO_BYTES],
		     struct session *out)
{
	uint8_t public_key[HANDSHAKE_KEY_BYTES], secret_key[HANDSHAKE_KEY_BYTES];
	struct writer w = {0};

	*out = (struct session){0};
	crypto_kx_keypair(public_key, secret_key);
	int failed = crypto_kx_server_session_keys(out->receive_key, out->send_key, public_key,
						   secret_key, k->public_key);
	sodium_memzero(secret_key, sizeof(secret_key));
	if (failed)
		return -EACCES;
	session_mix_psk(out, k->psk);
	writer_raw(&w, HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES);
	writer_raw(&w, public_key, sizeof(public_key));
	session_seal(out, (struct span){"", 0}, &w); /* Its tag proves that we know the PSK. */
	memcpy(hello, w.data, HANDSHAKE_HELLO_BYTES);
	writer_free(&w);
	return 0;
}

int handshake_finish(struct handshake *h, const uint8_t hello[HANDSHAKE_HELLO_BYTES],
		     struct session *out)
{
	uint8_t tag[HANDSHAKE_TAG_BYTES];
	struct span empty;

	*out = (struct session){0};
	if (memcmp(hello, HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES) != 0 ||
	    crypto_kx_client_session_keys(out->receive_key, out->send_key, h->knock.public_key,
					  h->secret_key, hello + HANDSHAKE_MAGIC_BYTES) != 0)
		return -EACCES;
	session_mix_psk(out, h->knock.psk);
	memcpy(tag, hello + HELLO_TAG_AT, sizeof(tag));
	int error = session_open(out, tag, sizeof(tag), &empty);
	if (!error)
		sodium_memzero(h, sizeof(*h));
	return error;
}
