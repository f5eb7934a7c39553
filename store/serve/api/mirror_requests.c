/* Adapts the requests of tallyctl to a mirror, which has only a copy of some files. */
#include "store/serve/api/handler.h"

#include <errno.h>

#define USE_A_MEMBER "run this on a member, or name one with --endpoints"

/* Returns why a mirror can't serve a request, or NULL if it can. */
static const char *mirror_refusal(const struct rpc_request *r)
{
	const uint8_t type = r->type;

	if (type == REQUEST_SNAPSHOT)
		return "a backup of its copy would be partial: " USE_A_MEMBER;
	if (type == REQUEST_HASH)
		return "its hash would match no other: it checks its copy by itself, see `tallyctl "
		       "endpoint health`";
	if (type == REQUEST_TOKEN || (type == REQUEST_MIRROR_KEY && r->limit > 0) ||
	    handler_changes_labels(type) || type == REQUEST_REGISTRY)
		return "it can't make tokens or revoke keys: " USE_A_MEMBER;
	if (handler_changes_members(type) || (type == REQUEST_MEMBER_LIST && r->limit != 1))
		return "it does not know the members: " USE_A_MEMBER;
	if (request_writes(type) || handler_is_lease(type))
		return "it can't write, lock or use leases: " USE_A_MEMBER;
	return NULL;
}

bool handler_mirror_refuses(struct store *s, const struct rpc_request *r, struct answer *out)
{
	const char *why = store_mirror(s) ? mirror_refusal(r) : NULL;

	if (why)
		answer_refuse(out, -EROFS, "this machine is a mirror, so %s", why);
	return why != NULL;
}

void handler_mirror_consistency(struct store *s, struct rpc_request *r)
{
	const struct store_config *config = store_settings(s);
	bool reads = handler_is_history(r->type) || (r->type == REQUEST_GET && r->value.size == 0);

	if (store_mirror(s) && config->serial && reads)
		r->flags |= REQUEST_SERIAL;
}
