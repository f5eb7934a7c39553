/*
 * Encrypts and authenticates ("seals") the messages between a client and an endpoint over TCP.
 * Integers are little-endian.
 *
 *    0  u32 magic    "tlyS"
 *    4  u8  format   1
 *    5  u8  kind     enum sealed_kind
 *    6  u16 zero
 *    8  nonce        24 random bytes
 *   32  session      16 bytes: zeros in a HELLO, the new session in a SESSION
 *   48  u64 seq      from 1 in a REQUEST or PART, repeated in its ANSWER; else 0
 *   56  body         an encrypted request or response (protocol.c); empty in HELLO and SESSION
 *   ..  tag          16 bytes
 *
 * The tag covers the header and the body. In a SESSION or ANSWER, it also covers the nonce of the
 * client's message. Messages from the client are encrypted with the secret key for requests, and
 * messages from the endpoint with that for answers (base/secret.h).
 */
#include "store/wire/rpc/sealed.h"

#include <errno.h>
#include <string.h>

#define MAGIC 0x53796c74u /* The bytes "tlyS" as a little-endian integer. */
#define FORMAT 1u

struct sealed_wire_header {
	uint32_t magic;
	uint8_t format;
	uint8_t kind;
	uint16_t reserved;
	uint8_t nonce[SECRET_NONCE_BYTES];
	uint8_t session[SEALED_SESSION_BYTES];
	uint64_t seq;
};
_Static_assert(sizeof(struct sealed_wire_header) == SEALED_HEAD_BYTES,
	       "the header is sent as it lies in memory");

/* The associated data of a message: the bytes that are authenticated, but not encrypted. */
struct associated_data {
	uint8_t bytes[SEALED_HEAD_BYTES + SECRET_NONCE_BYTES];
	size_t size;
};

/* Returns the authenticated, unencrypted data: the header and, in a reply, the request's nonce. */
static struct associated_data associated_data_of(const struct sealed_wire_header *i,
						 const uint8_t *request_nonce)
{
	struct associated_data c = {.size = sizeof(*i)};

	memcpy(c.bytes, i, sizeof(*i));
	if (request_nonce) {
		memcpy(c.bytes + c.size, request_nonce, SECRET_NONCE_BYTES);
		c.size += SECRET_NONCE_BYTES;
	}
	return c;
}

static bool is_sent_by_client(uint8_t kind)
{
	return kind == SEALED_HELLO || kind == SEALED_REQUEST || kind == SEALED_PART;
}

bool is_sealed(struct span message)
{
	uint32_t magic;

	if (message.size < SEALED_OVERHEAD_BYTES)
		return false;
	memcpy(&magic, message.data, sizeof(magic));
	return magic == MAGIC;
}

void sealed_encode(const struct secret *s, struct sealed_head *h, const uint8_t *request_nonce,
		   struct span body, struct span rest, struct writer *out)
{
	struct sealed_wire_header i = {
		.magic = MAGIC, .format = FORMAT, .kind = h->kind, .seq = h->seq};

	secret_random(h->nonce, sizeof(h->nonce));
	memcpy(i.nonce, h->nonce, sizeof(i.nonce));
	memcpy(i.session, h->session, sizeof(i.session));
	writer_clear(out);
	writer_raw(out, &i, sizeof(i));
	writer_raw(out, body.data, body.size);
	writer_raw(out, rest.data, rest.size);
	writer_reserve(out, SECRET_TAG_BYTES);
	const struct associated_data c = associated_data_of(&i, request_nonce);
	secret_seal(s, is_sent_by_client(h->kind) ? SECRET_REQUEST : SECRET_ANSWER, i.nonce,
		    (struct span){c.bytes, c.size}, out->data + sizeof(i), body.size + rest.size);
}

int sealed_decode(const struct secret *s, uint8_t *message, size_t size,
		  const uint8_t *request_nonce, struct sealed_head *out, struct span *body)
{
	struct sealed_wire_header i;

	if (!is_sealed((struct span){message, size}))
		return -EBADMSG;
	memcpy(&i, message, sizeof(i));
	if (i.format != FORMAT || i.kind < SEALED_HELLO || i.kind > SEALED_PART ||
	    i.reserved != 0 || is_sent_by_client(i.kind) != (request_nonce == NULL))
		return -EBADMSG;
	uint8_t *text = message + sizeof(i);
	size_t text_size = size - SEALED_OVERHEAD_BYTES;
	const struct associated_data c = associated_data_of(&i, request_nonce);
	if (!secret_open(s, request_nonce ? SECRET_ANSWER : SECRET_REQUEST, i.nonce,
			 (struct span){c.bytes, c.size}, text, text_size))
		return -EACCES;
	out->kind = i.kind;
	out->seq = i.seq;
	memcpy(out->nonce, i.nonce, sizeof(out->nonce));
	memcpy(out->session, i.session, sizeof(out->session));
	*body = (struct span){text, text_size};
	return 0;
}
