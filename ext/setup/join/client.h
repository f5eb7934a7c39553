/* client.h: the new machine's side of a join. One thread uses it. */
#ifndef TALLY_EXT_SETUP_JOIN_CLIENT_H
#define TALLY_EXT_SETUP_JOIN_CLIENT_H

#include "base/error.h"
#include "ext/setup/join/message.h"
#include "ext/setup/join/connection.h"

/* Asks the members that the token names to connect back, and waits until one does and proves that
 * it knows the token. `address` is this machine's HOST:PORT, and `listen` is the local address to
 * bind for it. The caller has set c->fd to -1, and may have set c->cancelled. The port is free
 * again afterwards. On failure, returns a negative errno and writes one line into `why`. */
int join_connect(struct join_conn *c, const struct token *t, const char *address,
		 const char *listen, int64_t timeout_ns, struct error *why);
/* Asks the member to add this machine as a learner. The secret in out->secret is valid until the
 * next call on `c`. Returns -EPERM if the member refuses. Fails like join_connect otherwise. */
int join_admit(struct join_conn *c, const struct admit_request *q, struct admit_reply *out,
	       struct error *why);
/* Tells the admitting member that this machine's node has started, so that it stays a learner.
 * Without this message, the member removes the learner when the connection ends. */
int join_keep(struct join_conn *c);
/* Asks the member to remove the learner, and waits for the answer even after a cancellation.
 * Returns false if the learner may still be there. */
bool join_undo(struct join_conn *c);

#endif
