/* Handles the requests for pages of a node's table of mirrors (ext/mirror/fleet), which
 * tallyctl lists. */
#include "ext/mirror/endpoint/fleet_io.h"
#include "ext/mirror/endpoint/handlers.h"
#include "ext/mirror/follow/mirror.h"

#include <errno.h>
#include <string.h>

void handler_fleet(struct store *s, const struct rpc_request *r, struct answer *out)
{
	store_fleet_page(s, (uint32_t)r->cursor, &out->text);
}

/* Passes on the page that this node has fetched from another member for the client. */
void handler_fleet_relayed(struct store *s, const struct rpc_request *r,
			   const struct command_result *result, struct answer *out)
{
	(void)s;
	(void)r;
	if (result->error) {
		/* Report a timeout as -EHOSTDOWN, because the client retries after -ETIMEDOUT. */
		answer_refuse(out, result->error == -ETIMEDOUT ? -EHOSTDOWN : result->error,
			      "mirror list: cannot query another member: %s",
			      strerror(-result->error));
		return;
	}
	writer_raw(&out->text, result->reply.data, result->reply.size);
}

/* Lets a mirror accept a different history, from an upstream that answers within r->wait_ms. */
void handler_mirror_reset(struct store *s, const struct rpc_request *r, struct answer *out)
{
	if (store_mirror(s))
		mirror_reset(store_mirror(s), (uint32_t)r->wait_ms);
	else
		answer_refuse(out, -EINVAL,
			      "mirror reset: this node is a member: run this on the mirror");
}
