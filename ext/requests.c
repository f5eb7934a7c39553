/* requests.c: passes the endpoint's calls (store/ext.h) to the features. */
#include "base/alloc.h"
#include "ext/etcd/port_auth.h"
#include "ext/mirror/endpoint/copy_report_thread.h"
#include "ext/mirror/endpoint/feed_thread.h"
#include "ext/mirror/endpoint/fleet_io.h"
#include "ext/setup/token_request.h"
#include "store/endpoint/listener.h"
#include "store/ext.h"

#include <stdlib.h>

struct ext_endpoint {
	struct store *store;
	struct copy_report_thread *copies;
	/* The thread that answers mirrors. It is NULL if the node has no TCP port or no keyring. */
	struct feed_thread *feed;
};

static const struct handler handlers[REQUEST_TYPES] = {
	[REQUEST_TOKEN] = {.read = handler_member_token},
	[REQUEST_MIRROR_KEY] = {.read = handler_mirror_token},
	[REQUEST_MIRROR_RESET] = {.read = handler_mirror_reset},
	[REQUEST_FLEET] = {.read = handler_fleet, .done = handler_fleet_relayed},
	[REQUEST_REGISTRY] = {.read = handler_registry},
	[REQUEST_ETCD_AUTH] = {.read = handler_port_auth},
	[REQUEST_MIRROR_ISSUE] = {NULL, handler_label_command, handler_label_done},
	[REQUEST_MIRROR_REVOKE] = {NULL, handler_label_command, handler_label_done},
	[REQUEST_REGISTER] = {NULL, handler_register_command, handler_label_done},
	[REQUEST_ETCD_AUTH_DISABLE] = {NULL, handler_port_auth_command, handler_port_auth_done},
};

const struct handler *ext_handler(const struct rpc_request *r)
{
	return &handlers[r->type];
}

int ext_endpoint_start(struct store *s, const char *data_dir, struct listener *tcp,
		       struct ext_endpoint **out)
{
	struct ext_endpoint *x = *out = xcalloc(1, sizeof(*x));

	x->store = s;
	if (tcp && store_settings(s)->keyring)
		x->feed = feed_thread_new(s, tcp);
	return copy_report_thread_start(s, data_dir, &x->copies);
}

void ext_endpoint_stop(struct ext_endpoint *x)
{
	if (!x)
		return;
	copy_report_thread_stop(x->copies);
	feed_thread_free(x->feed);
	free(x);
}

/* A mirror lacks the cluster's secret, so it can't decrypt RPCs over TCP. It passes all messages to
 * the feed, which denies those that are not feed requests. */
bool ext_endpoint_takes(struct ext_endpoint *x, const struct listener_route *route,
			struct span message)
{
	if (!x->feed || !(exchange_is_request(message) || store_mirror(x->store)))
		return false;
	feed_thread_add(x->feed, route, message);
	return true;
}

/* Waits for another member's table of mirrors, or for fresh reports of copies. */
bool ext_must_ask(struct store *s, const struct rpc_request *r)
{
	return r->type == REQUEST_FLEET &&
	       (r->member_id != 0 || ((r->cursor & FLEET_CURSOR_FRESH) && !store_mirror(s)));
}

void ext_ask(struct store *s, const struct rpc_request *r, struct store_op *op)
{
	store_fleet_ask(s, r->member_id, (uint32_t)r->cursor, op);
}
