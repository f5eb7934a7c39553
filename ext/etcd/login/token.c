/* Signs and verifies the login tokens of etcd's clients, and expires those that are not used.
 *
 * The text of a token is these fields in URL-safe base64 without padding:
 *
 *   16 bytes MAC, u64 revision, u64 issued_s, the user's name
 *
 * The MAC is SipHash-2-4 with 128 bits, of the cluster's id and the other fields. The revision
 * counts changes of users and roles. A restored backup repeats revisions, but has another id. */
#include "ext/etcd/login/token.h"

#include "base/alloc.h"

#include <endian.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#define MAC_BYTES crypto_shorthash_siphashx24_BYTES
#define HEAD_BYTES (MAC_BYTES + 2 * sizeof(uint64_t))
#define VARIANT sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define BEARER "Bearer "
/* The table of uses is set-associative: a token can be in any slot of one set. */
#define SETS 4096u
#define SET_SLOTS 16u

_Static_assert(AUTH_SECRET_BYTES == crypto_shorthash_siphashx24_KEYBYTES, "the secret is the key");
_Static_assert(sizeof(((struct auth_token *)0)->mac) == MAC_BYTES, "a token holds the whole MAC");
_Static_assert(sodium_base64_ENCODED_LEN(HEAD_BYTES + AUTH_NAME_MAX, VARIANT) + sizeof(BEARER) <=
		       AUTH_TOKEN_TEXT_BYTES,
	       "each token fits");

struct auth_token_use {
	uint64_t tag;    /* A half of the token's MAC. */
	int64_t until_s; /* The monotonic time at which the token lapses. */
};

/* Writes the fields after the MAC, and returns their size. */
static size_t write_fields(const struct auth_token *t, uint8_t *out)
{
	const uint64_t numbers[] = {htole64(t->revision), htole64(t->issued_s)};
	memcpy(mempcpy(out, numbers, sizeof(numbers)), t->name, t->name_size);
	return sizeof(numbers) + t->name_size;
}

static void sign(const struct auth_state *s, uint64_t cluster_id, const struct auth_token *t,
		 uint8_t mac[MAC_BYTES])
{
	uint8_t input[HEAD_BYTES + AUTH_NAME_MAX];
	const uint64_t id = htole64(cluster_id);
	size_t size = sizeof(id) + write_fields(t, mempcpy(input, &id, sizeof(id)));
	crypto_shorthash_siphashx24(mac, input, size, s->secret);
}

void auth_token_issue(const struct auth_state *s, uint64_t cluster_id, struct span user,
		      uint64_t now_s, char text[AUTH_TOKEN_TEXT_BYTES])
{
	struct auth_token t = {s->revision, now_s, .name_size = (uint8_t)user.size};
	uint8_t bytes[HEAD_BYTES + AUTH_NAME_MAX];
	memcpy(t.name, user.data, t.name_size);
	sign(s, cluster_id, &t, bytes);
	size_t size = MAC_BYTES + write_fields(&t, bytes + MAC_BYTES);
	sodium_bin2base64(text, AUTH_TOKEN_TEXT_BYTES, bytes, size, VARIANT);
}

void auth_token_parse(struct span text, struct auth_token *out)
{
	uint8_t bytes[HEAD_BYTES + AUTH_NAME_MAX];
	size_t size, skip = strlen(BEARER);
	if (text.size < skip || memcmp(text.data, BEARER, skip) != 0)
		skip = 0;
	out->revision = 0; /* Marks a malformed token. */
	if (sodium_base642bin(bytes, sizeof(bytes), (const char *)text.data + skip,
			      text.size - skip, NULL, &size, NULL, VARIANT) != 0 ||
	    size <= HEAD_BYTES)
		return;
	struct reader r = reader_over(bytes + MAC_BYTES, size - MAC_BYTES);
	memcpy(out->mac, bytes, MAC_BYTES);
	out->revision = reader_u64(&r);
	out->issued_s = reader_u64(&r);
	out->name_size = (uint8_t)(size - HEAD_BYTES);
	memcpy(out->name, bytes + HEAD_BYTES, out->name_size);
}

bool auth_token_verify(const struct auth_state *s, uint64_t cluster_id, const struct auth_token *t)
{
	uint8_t mac[MAC_BYTES];
	if (t->revision == 0 || t->revision > s->revision)
		return false;
	sign(s, cluster_id, t, mac);
	return crypto_verify_16(mac, t->mac) == 0;
}

/* Records a use of a token. Returns false if it was neither issued (by the wall clock `now_s`) nor
 * used here (by the monotonic `mono_s`) within AUTH_TOKEN_IDLE_S. */
bool auth_token_use(struct auth_token_uses *uses, const struct auth_token *t, uint64_t now_s,
		    int64_t mono_s)
{
	uint64_t halves[2];
	memcpy(halves, t->mac, sizeof(halves));
	if (!uses->slots)
		uses->slots = xcalloc(SETS * SET_SLOTS, sizeof(*uses->slots));
	/* Half of the MAC selects a set of slots. Find the other half there, or the oldest slot. */
	struct auth_token_use *set = &uses->slots[halves[0] % SETS * SET_SLOTS], *slot = set;
	for (unsigned i = 0; i < SET_SLOTS && slot->tag != halves[1]; i++)
		if (set[i].tag == halves[1] || set[i].until_s < slot->until_s)
			slot = &set[i];
	/* The clock of the node that has issued the token may be ahead. */
	uint64_t age_s = now_s > t->issued_s ? now_s - t->issued_s : t->issued_s - now_s;
	if (age_s > AUTH_TOKEN_IDLE_S && (slot->tag != halves[1] || slot->until_s < mono_s))
		return false;
	*slot = (struct auth_token_use){halves[1], mono_s + AUTH_TOKEN_IDLE_S};
	return true;
}

void auth_token_uses_done(struct auth_token_uses *uses)
{
	free(uses->slots);
	uses->slots = NULL;
}
