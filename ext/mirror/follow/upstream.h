/* upstream.h: sends a feed request over a link, and authenticates and decodes the answer.
 *
 * One thread owns a struct upstream. A zeroed struct is not connected. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_UPSTREAM_H
#define TALLY_EXT_MIRROR_FOLLOW_UPSTREAM_H

#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/feed/message.h"
#include "ext/mirror/follow/link.h"

struct upstream {
	struct link link;
	bool second_secret; /* True if requests use the keyring's second secret. */
	struct exchange exchange;
};

/* Queues a request on the open link, like link_send. */
void upstream_send(struct upstream *u, struct keyring *keyring, const struct feed_request *r,
		   int64_t patience_ns);
/* Waits for the answer, like link_receive. Returns -EACCES if the upstream does not know the
 * secret, -EPROTONOSUPPORT if it has another format, and -EBADMSG for a forged or malformed
 * answer. */
int upstream_receive(struct upstream *u, int wake_fd, int64_t until_ns, struct feed_answer *out);

#endif
