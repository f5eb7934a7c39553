/* Derives each mirror's secret from its parent's secret and a ticket. The ticket holds the grant: a
 * label such as site/web, a stamp by which the label can be revoked, and the permitted paths. A
 * ticket has this format:
 *
 *   u16  the size of the rest
 *   24   nonce: BLAKE2b of the plain text, keyed by the parent, so equal grants give equal tickets
 *   ..   encrypted with XChaCha20-Poly1305: bytes label component, u64 stamp, paths
 *   16   tag
 *
 * The child's secret is BLAKE2b of the nonce, the encrypted text and the tag, keyed by the parent.
 *
 * The text of a secret key is "tallyfs-mirror:LABEL:" and then base64url, without padding, of:
 *
 *   32    the secret
 *   u64   a stamp for each component of the label
 *   bytes paths
 *   bytes tickets
 *   u32   CRC32C of the label and of all bytes before */
#include "ext/mirror/feed/mirror_secret.h"

#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/secret.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define CRC_BYTES 4u
#define TICKET_OVERHEAD (SECRET_NONCE_BYTES + SECRET_TAG_BYTES)
#define TICKET_TEXT_BYTES (4 + LABEL_COMPONENT_MAX + 8 + 4 + MIRROR_PATHS_BYTES)

_Static_assert((2 + TICKET_OVERHEAD + TICKET_TEXT_BYTES) * LABEL_DEPTH_MAX <= MIRROR_TICKETS_BYTES,
	       "the largest tickets fit");

/* Each use of a secret has its own BLAKE2b personalization, so a hash for one use is never valid
 * for another. */
static const uint8_t for_nonce[16] = "tallyfs 1 nonce", for_ticket[16] = "tallyfs 1 seal",
		     for_child[16] = "tallyfs 1 child";

static void key_hash(const struct mirror_secret *k, const uint8_t use[16], struct span input,
		     uint8_t *out, size_t size)
{
	crypto_generichash_blake2b_salt_personal(out, size, input.data, input.size, k->secret,
						 sizeof(k->secret), NULL, use);
}

/* Makes *g a child's grant: appends `component` to the label, and restricts the paths. */
static int grant_narrow(struct grant *g, const char *component, uint64_t stamp,
			const struct mirror_paths *paths)
{
	char name[2 * LABEL_BYTES];
	const unsigned depth = label_depth(g->label.name);

	snprintf(name, sizeof(name), "%s%s%s", g->label.name, depth > 0 ? "/" : "", component);
	if (strchr(component, '/') || !label_valid(name))
		return -EINVAL;
	if (!paths_cover(&g->paths, paths))
		return -EACCES;
	memcpy(g->label.name, name, strlen(name) + 1);
	ASSERT(depth < LABEL_DEPTH_MAX);
	g->label.stamps[depth] = stamp;
	g->paths = *paths;
	return 0;
}

/* Appends a ticket to the chain, and replaces the secret by that of the child. */
static void key_add_ticket(struct mirror_secret *k, struct span ticket)
{
	uint8_t child[MIRROR_SECRET_BYTES];

	ASSERT(k->tickets_size + 2 + ticket.size <= sizeof(k->tickets));
	key_hash(k, for_child, ticket, child, sizeof(child));
	memcpy(k->secret, child, sizeof(child));
	sodium_memzero(child, sizeof(child));
	k->tickets[k->tickets_size++] = (uint8_t)ticket.size;
	k->tickets[k->tickets_size++] = (uint8_t)(ticket.size >> 8);
	memcpy(k->tickets + k->tickets_size, ticket.data, ticket.size);
	k->tickets_size += ticket.size;
}

/* Replaces *k by its child, whose label ends in `component` and which may read only `paths`. */
int mirror_secret_derive(struct mirror_secret *k, const char *component, uint64_t stamp,
			 const struct mirror_paths *paths)
{
	uint8_t ticket[TICKET_OVERHEAD + TICKET_TEXT_BYTES], key[MIRROR_SECRET_BYTES];
	struct writer text = {0};

	if (sizeof(k->tickets) - k->tickets_size < 2 + sizeof(ticket))
		return -EINVAL;
	int error = grant_narrow(&k->grant, component, stamp, paths);
	if (error)
		return error;
	writer_string(&text, component);
	writer_u64(&text, stamp);
	paths_encode(&text, paths);
	key_hash(k, for_nonce, span_of_writer(&text), ticket, SECRET_NONCE_BYTES);
	key_hash(k, for_ticket, (struct span){0}, key, sizeof(key));
	crypto_aead_xchacha20poly1305_ietf_encrypt(ticket + SECRET_NONCE_BYTES, NULL, text.data,
						   text.size, NULL, 0, NULL, ticket, key);
	sodium_memzero(key, sizeof(key));
	key_add_ticket(k, (struct span){ticket, TICKET_OVERHEAD + text.size});
	writer_free(&text);
	return 0;
}

/* Replaces *k by the child that the ticket describes. `twin`, unless NULL, is the second secret
 * during a rotation, and is replaced by its own child with the same label and paths. */
static bool key_open_ticket(struct mirror_secret *k, struct mirror_secret *twin, struct span ticket)
{
	uint8_t text[TICKET_TEXT_BYTES], key[MIRROR_SECRET_BYTES];
	char component[LABEL_COMPONENT_MAX + 1];
	const uint8_t *nonce = ticket.data;
	struct mirror_paths paths;

	if (ticket.size < TICKET_OVERHEAD || ticket.size - TICKET_OVERHEAD > sizeof(text))
		return false;
	key_hash(k, for_ticket, (struct span){0}, key, sizeof(key));
	int forged = crypto_aead_xchacha20poly1305_ietf_decrypt(
		text, NULL, NULL, nonce + SECRET_NONCE_BYTES, ticket.size - SECRET_NONCE_BYTES,
		NULL, 0, nonce, key);
	sodium_memzero(key, sizeof(key));
	if (forged)
		return false;
	struct reader r = reader_over(text, ticket.size - TICKET_OVERHEAD);
	reader_text(&r, component, sizeof(component));
	const uint64_t stamp = reader_u64(&r);
	paths_decode(&r, &paths);
	if (!reader_done(&r) || grant_narrow(&k->grant, component, stamp, &paths) != 0)
		return false;
	key_add_ticket(k, ticket);
	return !twin || mirror_secret_derive(twin, component, stamp, &paths) == 0;
}

/* Replaces *k by the descendant that `tickets` lead to. They must begin with those of *k. */
int mirror_secret_descend_twin(struct mirror_secret *k, struct mirror_secret *twin,
			       struct span tickets)
{
	struct reader r = reader_over(tickets.data, tickets.size);

	if (tickets.size == 0 || tickets.size > sizeof(k->tickets) ||
	    !span_equal(reader_raw(&r, k->tickets_size),
			(struct span){k->tickets, k->tickets_size}))
		return -EACCES;
	while (reader_left(&r) > 0)
		if (!key_open_ticket(k, twin, reader_raw(&r, reader_u16(&r))))
			return -EACCES;
	return 0;
}

int mirror_secret_descend(struct mirror_secret *k, struct span tickets)
{
	return mirror_secret_descend_twin(k, NULL, tickets);
}

void mirror_secret_wipe(struct mirror_secret *k)
{
	sodium_memzero(k->secret, sizeof(k->secret));
}

static uint32_t text_checksum(const char *label, const uint8_t *bytes, size_t size)
{
	return crc32c(crc32c(0, label, strlen(label)), bytes, size);
}

void mirror_secret_format(const struct mirror_secret *k, struct writer *out)
{
	const struct label *label = &k->grant.label;
	struct writer w = {0};

	writer_raw(&w, k->secret, sizeof(k->secret));
	for (unsigned i = 0; i < label_depth(label->name); i++)
		writer_u64(&w, label->stamps[i]);
	paths_encode(&w, &k->grant.paths);
	writer_bytes(&w, k->tickets, k->tickets_size);
	writer_u32(&w, text_checksum(label->name, w.data, w.size));
	writer_raw(out, SECRET_MIRROR_PREFIX, strlen(SECRET_MIRROR_PREFIX));
	writer_raw(out, label->name, strlen(label->name));
	writer_u8(out, ':');
	const size_t size = sodium_base64_encoded_len(w.size, BASE64);
	char *text = sodium_bin2base64(writer_reserve(out, size), size, w.data, w.size, BASE64);
	text[size - 1] = '\n';
	writer_wipe(&w);
}

/* Decodes and verifies the binary part of a secret key's text. Its label is already in *k. */
static bool key_decode(const uint8_t *bytes, size_t size, struct mirror_secret *k)
{
	struct reader r = reader_over(bytes, size);
	struct label *label = &k->grant.label;

	const struct span secret = reader_raw(&r, sizeof(k->secret));
	for (unsigned i = 0; i < label_depth(label->name); i++)
		label->stamps[i] = reader_u64(&r);
	paths_decode(&r, &k->grant.paths);
	const struct span tickets = reader_bytes(&r, sizeof(k->tickets));
	const uint32_t checksum = reader_u32(&r);
	if (!reader_done(&r) || tickets.size == 0 ||
	    checksum != text_checksum(label->name, bytes, size - CRC_BYTES))
		return false;
	memcpy(k->secret, secret.data, secret.size);
	memcpy(k->tickets, tickets.data, k->tickets_size = tickets.size);
	return true;
}

int mirror_secret_parse(struct span line, struct mirror_secret *out)
{
	const size_t prefix = strlen(SECRET_MIRROR_PREFIX);
	uint8_t bytes[sizeof(struct mirror_secret)];
	size_t size = 0;

	if (line.size < prefix || memcmp(line.data, SECRET_MIRROR_PREFIX, prefix) != 0)
		return -ENOKEY;
	const char *label = (const char *)line.data + prefix, *end = label + line.size - prefix;
	const char *colon = memchr(label, ':', (size_t)(end - label));
	if (!colon || colon - label >= LABEL_BYTES)
		return -EBADMSG;
	out->grant = (struct grant){0};
	memcpy(out->grant.label.name, label, (size_t)(colon - label));
	bool valid = label_valid(out->grant.label.name) &&
		     sodium_base642bin(bytes, sizeof(bytes), colon + 1, (size_t)(end - colon - 1),
				       NULL, &size, NULL, BASE64) == 0 &&
		     key_decode(bytes, size, out);
	sodium_memzero(bytes, sizeof(bytes));
	return valid ? 0 : -EBADMSG;
}
