/* Derives, formats and parses join tokens. A token's terms (the first fields below) and the
 * cluster's secret determine its pre-shared key (PSK). Its record in the replicated registry lets
 * it be revoked. The text is base64url, without padding, of:
 *
 *   u8   role        enum token_role; the role decides what follows
 *   u32  expires_s
 *   u32  salt
 *   u16  the size of the tickets, and then the tickets; only for TOKEN_MIRROR
 *   16   PSK
 *   1 to 3 addresses, each:
 *     u8   form      0: IPv4, 4 bytes follow; 1: IPv6, 16 bytes; else the length of a name + 1
 *     ..   host
 *     u16  port
 *   u32  CRC32C of all bytes before
 *
 * Integers are little-endian. A member's token with one IPv4 address has 48 characters. */
#include "ext/setup/join/token.h"

#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/host_port.h"
#include "ext/mirror/tables/registry.h"

#include <arpa/inet.h>
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define CRC_BYTES 4u
/* A token needs a record if its salt begins with these 16 bits. The tokens that version 0.3.0
 * has made have no record, and stay valid until they expire. */
#define SALT_MARK 0x7a11u
#define SALT_MARK_SHIFT 16

enum host_form { FORM_IPV4 = 0, FORM_IPV6 = 1 };

void token_terms_encode(struct writer *w, const struct token_terms *terms)
{
	writer_u8(w, terms->role);
	writer_u32(w, terms->expires_s);
	writer_u32(w, terms->salt);
	if (terms->role != TOKEN_MIRROR)
		return;
	writer_u16(w, (uint16_t)terms->tickets_size);
	writer_raw(w, terms->tickets, terms->tickets_size);
}

void token_terms_decode(struct reader *r, struct token_terms *out)
{
	out->role = reader_u8(r);
	out->expires_s = reader_u32(r);
	out->salt = reader_u32(r);
	if (out->role == TOKEN_MEMBER)
		return;
	const struct span tickets = reader_raw(r, reader_u16(r));
	if (out->role != TOKEN_MIRROR || tickets.size == 0 || tickets.size > sizeof(out->tickets))
		reader_fail(r);
	else
		memcpy(out->tickets, tickets.data, out->tickets_size = tickets.size);
}

void token_derive_psk(const struct secret *secret, const struct token_terms *terms,
		      uint8_t psk[TOKEN_PSK_BYTES])
{
	struct writer w = {0};

	token_terms_encode(&w, terms);
	secret_derive(secret, SECRET_TOKEN, span_of_writer(&w), psk, TOKEN_PSK_BYTES);
	writer_free(&w);
}

void token_issue(const struct secret *secret, uint32_t expires_s, struct token *out)
{
	*out = (struct token){.terms = {.role = TOKEN_MEMBER, .expires_s = expires_s}};
	secret_random(&out->terms.salt, sizeof(out->terms.salt));
	token_derive_psk(secret, &out->terms, out->psk);
}

void token_issue_mirror(const struct secret *secret, uint32_t expires_s,
			const struct mirror_secret *mirror, struct token *out)
{
	*out = (struct token){.terms = {.role = TOKEN_MIRROR, .expires_s = expires_s}};
	secret_random(&out->terms.salt, sizeof(out->terms.salt));
	/* The tickets are the steps that derive the mirror's secret from the cluster's. */
	memcpy(out->terms.tickets, mirror->tickets, out->terms.tickets_size = mirror->tickets_size);
	token_derive_psk(secret, &out->terms, out->psk);
}

bool token_needs_record(const struct token_terms *terms)
{
	return terms->salt >> SALT_MARK_SHIFT == SALT_MARK;
}

void token_set_needs_record(const struct secret *secret, enum token_record record, struct token *t)
{
	if (record == TOKEN_NEEDS_RECORD)
		t->terms.salt = SALT_MARK << SALT_MARK_SHIFT | (uint16_t)t->terms.salt;
	else if (token_needs_record(&t->terms)) /* The random salt has the mark by chance. */
		t->terms.salt = ~t->terms.salt;
	token_derive_psk(secret, &t->terms, t->psk);
}

struct span token_record_name(const struct token_terms *terms, char out[TOKEN_RECORD_NAME_BYTES])
{
	snprintf(out, TOKEN_RECORD_NAME_BYTES, REGISTRY_TOKEN_PREFIX "%08x%04x", terms->expires_s,
		 (uint16_t)terms->salt);
	return span_of_string(out);
}

/* Returns -ENOENT for a revoked or used token. Sets *once if its record begins with a 1. */
int token_check_record(struct mvcc *m, const struct token_terms *terms, bool *once)
{
	char name[TOKEN_RECORD_NAME_BYTES];
	struct registry_record record;
	struct writer page = {0};

	*once = false;
	if (!token_needs_record(terms))
		return 0;
	int error = registry_find(m, token_record_name(terms, name), &page, &record);
	*once = !error && record.value.size > 0 && *(const uint8_t *)record.value.data == 1;
	writer_free(&page);
	return error;
}

bool token_is_of(const struct token *t, const struct secret *secret)
{
	uint8_t psk[TOKEN_PSK_BYTES];

	token_derive_psk(secret, &t->terms, psk);
	return secret_equal(psk, t->psk, sizeof(psk));
}

bool token_expired(const struct token_terms *terms, int64_t wall_ns)
{
	return wall_ns / 1000000000 >= terms->expires_s;
}

static void address_encode(struct writer *w, const char *address)
{
	char host[HOST_BYTES] = "";
	uint8_t bytes[16];
	uint16_t port = 0;
	bool valid = host_port_split(address, host, &port);

	ASSERT(valid);
	(void)valid;
	if (inet_pton(AF_INET, host, bytes) == 1) {
		writer_u8(w, FORM_IPV4);
		writer_raw(w, bytes, 4);
	} else if (inet_pton(AF_INET6, host, bytes) == 1) {
		writer_u8(w, FORM_IPV6);
		writer_raw(w, bytes, 16);
	} else {
		writer_u8(w, (uint8_t)(strlen(host) + 1));
		writer_raw(w, host, strlen(host));
	}
	writer_u16(w, port);
}

static void address_decode(struct reader *r, char out[TOKEN_ADDRESS_BYTES])
{
	char host[HOST_BYTES] = "", text[HOST_BYTES + 16];
	uint8_t form = reader_u8(r);
	struct span bytes = reader_raw(r, form == FORM_IPV4   ? 4
					  : form == FORM_IPV6 ? 16
							      : form - 1u);
	unsigned port = reader_u16(r);

	if (r->failed)
		return;
	if (form <= FORM_IPV6)
		inet_ntop(form == FORM_IPV4 ? AF_INET : AF_INET6, bytes.data, host, sizeof(host));
	else
		memcpy(host, bytes.data, bytes.size);
	snprintf(text, sizeof(text), strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
	if (host_port_parse(text, 0, out, TOKEN_ADDRESS_BYTES) != 0)
		reader_fail(r);
}

void token_format(const struct token *t, char text[TOKEN_TEXT_BYTES])
{
	struct writer w = {0};

	token_terms_encode(&w, &t->terms);
	writer_raw(&w, t->psk, sizeof(t->psk));
	for (unsigned i = 0; i < t->addresses_count; i++)
		address_encode(&w, t->addresses[i]);
	writer_u32(&w, crc32c(0, w.data, w.size));
	sodium_bin2base64(text, TOKEN_TEXT_BYTES, w.data, w.size, BASE64);
	writer_free(&w);
}

int token_parse(const char *text, struct token *out)
{
	uint8_t bytes[TOKEN_TEXT_BYTES];
	struct token t = {0};
	size_t size = 0;

	if (sodium_base642bin(bytes, sizeof(bytes), text, strlen(text), NULL, &size, NULL,
			      BASE64) ||
	    size <= CRC_BYTES)
		return -EBADMSG;
	size -= CRC_BYTES;
	struct reader crc = reader_over(bytes + size, CRC_BYTES), r = reader_over(bytes, size);
	if (reader_u32(&crc) != crc32c(0, bytes, size))
		return -EBADMSG;
	token_terms_decode(&r, &t.terms);
	struct span psk = reader_raw(&r, sizeof(t.psk));
	do
		address_decode(&r, t.addresses[t.addresses_count++]);
	while (reader_left(&r) > 0 && t.addresses_count < TOKEN_ADDRESSES_MAX);
	if (!reader_done(&r)) /* The CRC matched, so the format must be another version's. */
		return -EPROTONOSUPPORT;
	memcpy(t.psk, psk.data, sizeof(t.psk));
	*out = t;
	return 0;
}
