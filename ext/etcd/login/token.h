/* token.h: the tokens that etcd clients receive when they log in.
 *
 * A token is signed with a replicated secret (one per etcd_root=), so it is valid on all members. A
 * node accepts a token that was issued, or that the node has seen, within AUTH_TOKEN_IDLE_S. */
#ifndef TALLY_EXT_ETCD_LOGIN_TOKEN_H
#define TALLY_EXT_ETCD_LOGIN_TOKEN_H

#include "ext/etcd/users/state.h"

#define AUTH_TOKEN_IDLE_S 300
/* The text of a token fits into this many bytes, with a NUL or with "Bearer " before it. */
#define AUTH_TOKEN_TEXT_BYTES 416u

/* A token as the client has sent it. Trust none of its fields before auth_token_verify. */
struct auth_token {
	uint64_t revision; /* The auth revision at the login. It is 0 in a malformed token. */
	uint64_t issued_s; /* The time of the login, in seconds since 1970. */
	uint8_t mac[16];
	uint8_t name_size;
	char name[AUTH_NAME_MAX];
};

/* Writes the text of a new token for a user of the state. */
void auth_token_issue(const struct auth_state *s, uint64_t cluster_id, struct span user,
		      uint64_t now_s, char text[AUTH_TOKEN_TEXT_BYTES]);
/* Decodes a token, with or without "Bearer ", but does not verify it. Revision 0 means
 * malformed. */
void auth_token_parse(struct span text, struct auth_token *out);
/* Returns true if this cluster has signed the token, with the secret that the state has now. */
bool auth_token_verify(const struct auth_state *s, uint64_t cluster_id, const struct auth_token *t);

/* The tokens that one node has seen lately. A zeroed struct is empty. One thread may use it. */
struct auth_token_uses {
	struct auth_token_use *slots;
};
/* Notes a use of a verified token, or returns false if the token has expired. `now_s` is the time
 * since 1970, and `mono_s` the monotonic time. If the table is full, the idlest tokens expire. */
bool auth_token_use(struct auth_token_uses *uses, const struct auth_token *t, uint64_t now_s,
		    int64_t mono_s);
void auth_token_uses_done(struct auth_token_uses *uses);

#endif
