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
 * messages from the endpoint with that for answers (base/secret.h). So an endpoint encodes, and a
 * client decodes, with that `request_nonce`. In the other direction it is NULL.
 */
#include "store/protocol/sealed.h"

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

struct associated_data {
	uint8_t bytes[SEALED_HEAD_BYTES + SECRET_NONCE_BYTES];
	size_t size;
};

/* Returns the authenticated, unencrypted data: the header and, in a reply, the request's nonce. */
static struct associated_data associated_data_of(const struct sealed_wire_header *header,
						 const uint8_t *request_nonce)
{
	struct associated_data ad = {.size = sizeof(*header)};

	memcpy(ad.bytes, header, sizeof(*header));
	if (request_nonce) {
		memcpy(ad.bytes + ad.size, request_nonce, SECRET_NONCE_BYTES);
		ad.size += SECRET_NONCE_BYTES;
	}
	return ad;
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
	struct sealed_wire_header header = {
		.magic = MAGIC, .format = FORMAT, .kind = h->kind, .seq = h->seq};

	secret_random(h->nonce, sizeof(h->nonce));
	memcpy(header.nonce, h->nonce, sizeof(header.nonce));
	memcpy(header.session, h->session, sizeof(header.session));
	writer_clear(out);
	writer_raw(out, &header, sizeof(header));
	writer_raw(out, body.data, body.size);
	writer_raw(out, rest.data, rest.size);
	writer_reserve(out, SECRET_TAG_BYTES);
	const struct associated_data ad = associated_data_of(&header, request_nonce);
	secret_seal(s, is_sent_by_client(h->kind) ? SECRET_REQUEST : SECRET_ANSWER, header.nonce,
		    (struct span){ad.bytes, ad.size}, out->data + sizeof(header),
		    body.size + rest.size);
}

int sealed_decode(const struct secret *s, uint8_t *message, size_t size,
		  const uint8_t *request_nonce, struct sealed_head *out, struct span *body)
{
	struct sealed_wire_header header;

	if (!is_sealed((struct span){message, size}))
		return -EBADMSG;
	memcpy(&header, message, sizeof(header));
	if (header.format != FORMAT || header.kind < SEALED_HELLO || header.kind > SEALED_PART ||
	    header.reserved != 0 || is_sent_by_client(header.kind) != (request_nonce == NULL))
		return -EBADMSG;
	uint8_t *text = message + sizeof(header);
	size_t text_size = size - SEALED_OVERHEAD_BYTES;
	const struct associated_data ad = associated_data_of(&header, request_nonce);
	if (!secret_open(s, request_nonce ? SECRET_ANSWER : SECRET_REQUEST, header.nonce,
			 (struct span){ad.bytes, ad.size}, text, text_size))
		return -EACCES;
	out->kind = header.kind;
	out->seq = header.seq;
	memcpy(out->nonce, header.nonce, sizeof(out->nonce));
	memcpy(out->session, header.session, sizeof(out->session));
	*body = (struct span){text, text_size};
	return 0;
}
