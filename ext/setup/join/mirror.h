/* mirror.h: how a machine with a mirror's token gets its secret, in one round trip.
 *
 * The machine sends the first message of the handshake (the knock) to a member's client= port. The
 * answer is the handshake's second message (the hello), followed by one encrypted struct
 * admit_reply. The membership does not change. A single-use token takes more round trips. */
#ifndef TALLY_EXT_SETUP_JOIN_MIRROR_H
#define TALLY_EXT_SETUP_JOIN_MIRROR_H

#include "base/error.h"
#include "ext/setup/join/connection.h"
#include "ext/setup/join/message.h"
#include "ext/setup/join/server.h"

/* The error for a token whose record is gone. Secrets already fetched with it stay valid. */
#define JOIN_MIRROR_TOKEN_GONE                                                                     \
	"the token was revoked or used: run tallyctl token --mirror LABEL on a member"

/* Decides whether a valid token may be used. `pass` must not block. It returns 0, -ENOENT if the
 * token was revoked or used, or another error if the machine should knock again. */
struct join_gate {
	void *ctx;
	int (*pass)(void *ctx, const struct knock *k);
};

/* The member's side. Replaces the content of `out` by the answer to a knock, without waiting. */
void join_mirror_answer(const struct join_offer *offer, const struct join_gate *gate,
			struct store *s, struct span message, struct writer *out);

/* The new machine's side. Asks the members that the token names, in turn. out->secret is valid
 * until join_conn_close, and out->voters has the members' client addresses in the form of mirror=.
 * The caller has set c->fd to -1, and may have set c->cancelled.
 *
 * On failure, writes one line into `why`. Returns -EPERM if a member refuses a token of its
 * cluster, -EACCES if the token is of another cluster, and -ETIMEDOUT if no member answers. */
int join_mirror_ask(struct join_conn *c, const struct token *t, int64_t timeout_ns,
		    struct admit_reply *out, struct error *why);

#endif
