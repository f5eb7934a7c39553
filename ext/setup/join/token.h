/* token.h: the token with which a new machine joins a cluster.
 *
 * A token holds a pre-shared key (PSK), its terms, and the addresses of some members. The PSK is a
 * one-way function of the cluster's secret and the terms, so it is not stored anywhere, and every
 * member can check a token. A token with altered terms fails that check. A token is valid only
 * while the registry (ext/mirror/tables/registry.h) has a record for it. Any thread may call
 * these functions. */
#ifndef TALLY_EXT_SETUP_JOIN_TOKEN_H
#define TALLY_EXT_SETUP_JOIN_TOKEN_H

#include "base/secret.h"
#include "store/config.h"
#include "ext/mirror/feed/mirror_secret.h"

#define TOKEN_PSK_BYTES 16u
#define TOKEN_ADDRESSES_MAX 3u
#define TOKEN_ADDRESS_BYTES 128u
#define TOKEN_TEXT_BYTES (600u + MIRROR_TICKETS_BYTES / 3 * 4)
#define TOKEN_RECORD_NAME_BYTES 32u
#define TOKEN_TTL_S_DEFAULT 86400u
#define TOKEN_TTL_S_MAX (366u * 86400u)

/* What the holder of a token may become. */
enum token_role { TOKEN_MEMBER = 1, TOKEN_MIRROR = 2 };

/* The public part of a join token: its role, expiry and salt. A member derives the token's
 * pre-shared key from these and the cluster's secret. */
struct token_terms {
	/* What the token's holder may become, as an enum token_role. */
	uint8_t role;
	uint32_t expires_s; /* The token expires at this time, in seconds since 1970. */
	uint32_t salt;      /* A random number, which makes each token different. */
	/* For TOKEN_MIRROR, the tickets from which a member derives the mirror's secret. */
	size_t tickets_size;
	uint8_t tickets[MIRROR_TICKETS_BYTES];
};

struct token {
	struct token_terms terms;
	uint8_t psk[TOKEN_PSK_BYTES];
	/* The number of member addresses in the token, at least 1. */
	unsigned addresses_count;
	/* The HOST:PORT of each member that a joining machine may contact. For TOKEN_MIRROR, these
	 * are addresses of client=. */
	char addresses[TOKEN_ADDRESSES_MAX][TOKEN_ADDRESS_BYTES];
};

/* Makes a join token without addresses. The caller must add that of at least one member. */
void token_issue(const struct secret *secret, uint32_t expires_s, struct token *out);
/* Works like token_issue, for a machine that is to become a mirror with the secret `mirror`. */
void token_issue_mirror(const struct secret *secret, uint32_t expires_s,
			const struct mirror_secret *mirror, struct token *out);
void token_derive_psk(const struct secret *secret, const struct token_terms *terms,
		      uint8_t psk[TOKEN_PSK_BYTES]);
/* Returns true if the token was issued under this cluster secret, even if it has expired. */
bool token_is_of(const struct token *t, const struct secret *secret);
bool token_expired(const struct token_terms *terms, int64_t wall_ns);

enum token_record { TOKEN_NEEDS_NO_RECORD, TOKEN_NEEDS_RECORD };
/* Sets whether a newly issued token is valid only while it has a record in the registry. The flag
 * is SALT_MARK in the salt's upper half, so a random salt that has it by chance is inverted. */
void token_set_needs_record(const struct secret *secret, enum token_record record, struct token *t);
bool token_needs_record(const struct token_terms *terms);
/* Writes the name of the token's record. Its part after the prefix is the ID that users see. The
 * record's value is one byte that is 1 for a single-use token, and then the label of any
 * mirrors. */
struct span token_record_name(const struct token_terms *terms, char out[TOKEN_RECORD_NAME_BYTES]);
/* Returns 0 if the token needs no record or has one, and sets *once if the record's first byte
 * marks it as single-use. Returns -ENOENT if it was revoked or used, or an error of mvcc.h. It
 * reads local state, without a read barrier. */
struct mvcc;
int token_check_record(struct mvcc *m, const struct token_terms *terms, bool *once);

void token_terms_encode(struct writer *w, const struct token_terms *terms);
/* Decodes a token's role, expiry and salt, and for a mirror the data that derives its secret
 * (tickets). An unknown role puts the reader into its error state. */
void token_terms_decode(struct reader *r, struct token_terms *out);

/* Writes the token as one word of letters, digits, `-` and `_`. It never begins with `-`. */
void token_format(const struct token *t, char text[TOKEN_TEXT_BYTES]);
/* Returns -EBADMSG for a mistyped or truncated token, and -EPROTONOSUPPORT for an intact token that
 * this version does not understand. */
int token_parse(const char *text, struct token *out);

#endif
