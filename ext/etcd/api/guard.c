/* Identifies an etcd client by its token or TLS certificate, and checks its permissions. The view
 * is this node's cached state of users and roles. Since it can lag behind the cluster, a call
 * usually waits for a read barrier before it is refused. A view is "closed", and refuses everybody,
 * if authentication is on above or below this etcd_root=. A guard_require* function finishes the
 * call with the error, and returns false, if it refuses. */
#include "ext/etcd/api/guard.h"

#include "base/clock.h"
#include "ext/etcd/api/methods.h"
#include "ext/etcd/apply/commands.h"

#include <string.h>

const struct auth_view *guard_view(struct etcd_service *service)
{
	struct etcd_shared *shared = service->methods;
	struct auth_table *table = store_auth(service->store);
	/* A mirror has no users, and runs this service only for the pages of metrics=. */
	if (table)
		auth_view_refresh(&shared->view, table, service->root);
	else
		shared->view.closed = true;
	return &shared->view;
}

/* Returns the user named by the call's verified token, or by its certificate if it has no token. */
struct command_client guard_client(const struct etcd_call *call)
{
	struct command_client client = {.root = call->service->root};
	if (call->token && call->token_verified) {
		client.name = (struct span){call->token->name, call->token->name_size};
		client.token_revision = call->token->revision;
	} else if (!call->token && call->common_name[0]) {
		/* A longer name must not be cut, because it could then name another user. */
		size_t size = strlen(call->common_name);
		client.name = (struct span){call->common_name, size <= AUTH_NAME_MAX ? size : 0};
	}
	return client;
}

static bool token_is_valid(struct etcd_call *call, const struct auth_state *state)
{
	struct etcd_shared *shared = call->service->methods;
	return auth_token_verify(state, store_ids(call->service->store).cluster, call->token) &&
	       auth_token_use(&shared->token_uses, call->token,
			      (uint64_t)(clock_wall_ns() / NS_PER_S), clock_mono_ns() / NS_PER_S);
}

enum etcd_error guard_identify(struct etcd_call *call, struct auth_rights *out)
{
	const struct auth_view *view = guard_view(call->service);
	if (view->enabled && call->token) {
		/* Verify once per call, but each time for a stream, whose token may expire. */
		bool known = call->token_verified && !call->method->stream;
		if (!known && !token_is_valid(call, &view->realm->state))
			return ETCD_INVALID_TOKEN;
		call->token_verified = true;
	}
	const struct command_client client = guard_client(call);
	return etcd_error_from_errno(auth_rights_of(view, &client, out));
}

bool guard_require_user(struct etcd_call *call, struct auth_rights *out)
{
	enum etcd_error error = guard_identify(call, out);
	if (error)
		etcd_call_finish(call, error);
	return !error;
}

bool guard_require(struct etcd_call *call, bool allowed)
{
	if (!allowed)
		etcd_call_finish(call, ETCD_PERMISSION_DENIED);
	return allowed;
}

/* Returns true if authentication seems off here, but the token may stem from an AuthEnable that
 * this node has not applied yet. Tokens from before an AuthDisable have a lower auth revision,
 * because AuthDisable raises it and AuthEnable does not. */
static bool token_is_ahead(const struct etcd_call *call, const struct auth_view *view)
{
	return call->token && !view->enabled &&
	       call->token->revision >= (view->realm ? view->realm->state.revision : 1);
}

/* Returns true if rights may matter and be stale here, and a quorum exists to refresh them. */
bool guard_wants_barrier(struct etcd_call *call)
{
	const struct auth_view *view = guard_view(call->service);
	return (view->enabled || view->closed || token_is_ahead(call, view)) &&
	       !store_cut_off(call->service->store);
}

static void admit_or_refuse(struct etcd_call *call)
{
	struct auth_rights rights;
	if (guard_require_user(call, &rights))
		call->admitted(call);
}

/* Calls `then` if the client is a valid user, after a read barrier if this node is in doubt. */
void guard_admit(struct etcd_call *call, void (*then)(struct etcd_call *call))
{
	struct auth_rights rights;
	call->admitted = then;
	/* A token is unverified while authentication seems off here, which may be stale. */
	if (guard_identify(call, &rights) == ETCD_OK &&
	    (!call->token || call->token_verified || !guard_wants_barrier(call)))
		then(call);
	else if (guard_wants_barrier(call))
		etcd_call_barrier(call, admit_or_refuse);
	else
		admit_or_refuse(call);
}

/* Checks the current rights of a client that was identified earlier. Its token may have expired. */
enum etcd_error guard_recheck(struct etcd_call *call, enum auth_access access,
			      const struct kv_range *range)
{
	const struct command_client client = guard_client(call);
	struct auth_rights rights;
	int error = auth_rights_of(guard_view(call->service),
				   &(struct command_client){.name = client.name}, &rights);
	if (error)
		return etcd_error_from_errno(error);
	/* A token older than the user belongs to a deleted user of the same name. */
	if (rights.user && client.token_revision != 0 && client.token_revision < rights.user->added)
		return ETCD_PERMISSION_DENIED;
	return auth_allows(&rights, access, range) ? ETCD_OK : ETCD_PERMISSION_DENIED;
}

static void admit_root(struct etcd_call *call)
{
	struct auth_rights rights;
	if (guard_require_user(call, &rights) && guard_require(call, rights.all))
		call->method->request(call);
}

void etcd_methods_request(struct etcd_call *call)
{
	const struct etcd_method *method = call->method;
	if (method->needs == ETCD_NEEDS_NOTHING || !method->request_type)
		method->request(call);
	else if (method->needs == ETCD_NEEDS_USER)
		guard_admit(call, method->request);
	else
		etcd_call_barrier(call, admit_root);
}
