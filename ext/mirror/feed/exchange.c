/* Encrypts ("seals") the requests of mirrors, and their answers. Each request carries tickets, from
 * which the server derives the mirror's secret and its grant: its label and permitted paths.
 *
 *   request  4 "\xf1" "TMq", bytes tickets, 24 nonce, encrypted body, 16 tag
 *   answer   4 "\xf1" "TMa", 24 nonce, encrypted body, 16 tag
 *   denial   4 "\xf1" "TMd"
 *
 * The cipher is XChaCha20-Poly1305, with one secret key per direction. The tag of a request also
 * covers all bytes before the body. The tag of an answer also covers the request's nonce. An answer
 * has a nonce of its own, because a replayed request may get a different answer. */
#include "ext/mirror/feed/keyring.h"

#include <errno.h>
#include <sodium.h>
#include <string.h>

#define MAGIC_BYTES 4u

static const struct span request_magic = {"\xf1TMq", MAGIC_BYTES},
			 answer_magic = {"\xf1TMa", MAGIC_BYTES}, denial = {"\xf1TMd", MAGIC_BYTES};

/* Derives the secret key for the request, and stores the one for its answer in *x. */
static void exchange_keys(const struct mirror_secret *key, uint8_t request_key[MIRROR_SECRET_BYTES],
			  struct exchange *x)
{
	static const uint8_t use[16] = "tallyfs 1 feed";
	uint8_t both[MIRROR_SECRET_BYTES + sizeof(x->answer_key)];

	crypto_generichash_blake2b_salt_personal(both, sizeof(both), NULL, 0, key->secret,
						 sizeof(key->secret), NULL, use);
	memcpy(request_key, both, MIRROR_SECRET_BYTES);
	memcpy(x->answer_key, both + MIRROR_SECRET_BYTES, sizeof(x->answer_key));
	sodium_memzero(both, sizeof(both));
}

bool exchange_is_request(struct span message)
{
	return message.size >= MAGIC_BYTES &&
	       memcmp(message.data, request_magic.data, MAGIC_BYTES) == 0;
}

void exchange_seal_request_with(const struct mirror_secret *key, struct span body,
				struct exchange *x, struct writer *out)
{
	uint8_t request_key[MIRROR_SECRET_BYTES];

	exchange_keys(key, request_key, x);
	secret_random(x->nonce, sizeof(x->nonce));
	x->second_secret = false;
	writer_clear(out);
	writer_raw(out, request_magic.data, MAGIC_BYTES);
	writer_bytes(out, key->tickets, key->tickets_size);
	writer_raw(out, x->nonce, sizeof(x->nonce));
	const size_t head_size = out->size;
	uint8_t *text = writer_reserve(out, body.size + SECRET_TAG_BYTES);
	crypto_aead_xchacha20poly1305_ietf_encrypt(text, NULL, body.data, body.size, out->data,
						   head_size, NULL, x->nonce, request_key);
	sodium_memzero(request_key, sizeof(request_key));
}

/* Encrypts a request into `out`. During a rotation, `second` selects the other secret, if that
 * grants the same paths. */
void exchange_seal_request(struct keyring *k, bool second, struct span body, struct exchange *x,
			   struct writer *out)
{
	struct mirror_secret keys[SECRET_KEYS_MAX];
	const unsigned count = keyring_secrets(k, keys);

	second = second && count > 1 && paths_equal(&keys[0].grant.paths, &keys[1].grant.paths);
	exchange_seal_request_with(&keys[second], body, x, out);
	keyring_secrets_wipe(keys);
}

/* Derives an exchange's keys and grant from the request's tickets, trying both secrets during a
 * rotation. Returns false if the tickets were not issued under either. */
static bool exchange_admit(struct keyring *k, struct span tickets,
			   uint8_t request_key[MIRROR_SECRET_BYTES], struct exchange *x,
			   struct grant *grant)
{
	struct mirror_secret keys[SECRET_KEYS_MAX];
	const unsigned count = keyring_secrets(k, keys);
	unsigned i = 0;

	while (i < count && mirror_secret_descend(&keys[i], tickets) != 0)
		i++;
	if (i < count) {
		exchange_keys(&keys[i], request_key, x);
		x->second_secret = i > 0;
		*grant = keys[i].grant;
	}
	keyring_secrets_wipe(keys);
	return i < count;
}

/* Decrypts a request in place into *body, and sets *grant to what its secret allows. */
int exchange_open_request(struct keyring *k, uint8_t *message, size_t size, struct exchange *x,
			  struct grant *grant, struct span *body)
{
	struct reader r = reader_over(message, size);
	uint8_t request_key[MIRROR_SECRET_BYTES];

	const struct span magic = reader_raw(&r, MAGIC_BYTES);
	const struct span tickets = reader_bytes(&r, MIRROR_TICKETS_BYTES);
	const struct span nonce = reader_raw(&r, sizeof(x->nonce));
	if (r.failed || !exchange_is_request(magic) || reader_left(&r) < SECRET_TAG_BYTES)
		return -EBADMSG;
	if (!exchange_admit(k, tickets, request_key, x, grant))
		return -EACCES;
	memcpy(x->nonce, nonce.data, nonce.size);
	uint8_t *text = message + r.offset;
	int forged = crypto_aead_xchacha20poly1305_ietf_decrypt(
		text, NULL, NULL, text, reader_left(&r), message, r.offset, x->nonce, request_key);
	sodium_memzero(request_key, sizeof(request_key));
	if (forged)
		return -EACCES;
	*body = (struct span){text, reader_left(&r) - SECRET_TAG_BYTES};
	return 0;
}

void exchange_seal_answer(const struct exchange *x, struct span head, struct span rest,
			  struct writer *out)
{
	writer_clear(out);
	writer_raw(out, answer_magic.data, MAGIC_BYTES);
	secret_random(writer_reserve(out, SECRET_NONCE_BYTES), SECRET_NONCE_BYTES);
	writer_raw(out, head.data, head.size);
	writer_raw(out, rest.data, rest.size);
	writer_reserve(out, SECRET_TAG_BYTES);
	uint8_t *nonce = out->data + MAGIC_BYTES, *text = nonce + SECRET_NONCE_BYTES;
	crypto_aead_xchacha20poly1305_ietf_encrypt(text, NULL, text, head.size + rest.size,
						   x->nonce, sizeof(x->nonce), NULL, nonce,
						   x->answer_key);
}

void exchange_deny(struct writer *out)
{
	writer_set(out, denial.data, denial.size);
}

int exchange_open_answer(const struct exchange *x, uint8_t *message, size_t size, struct span *body)
{
	struct reader r = reader_over(message, size);

	if (span_equal((struct span){message, size}, denial))
		return -EACCES;
	const struct span magic = reader_raw(&r, MAGIC_BYTES);
	const struct span nonce = reader_raw(&r, SECRET_NONCE_BYTES);
	if (r.failed || !span_equal(magic, answer_magic) || reader_left(&r) < SECRET_TAG_BYTES)
		return -EBADMSG;
	uint8_t *text = message + r.offset;
	if (crypto_aead_xchacha20poly1305_ietf_decrypt(text, NULL, NULL, text, reader_left(&r),
						       x->nonce, sizeof(x->nonce), nonce.data,
						       x->answer_key) != 0)
		return -EBADMSG;
	*body = (struct span){text, reader_left(&r) - SECRET_TAG_BYTES};
	return 0;
}
