/* Handles the requests that add, promote, move or remove a member, or transfer leadership. */
#include "store/endpoint/handler.h"
#include "store/members/member_request.h"

#include <errno.h>
#include <string.h>

/* Copies a span to a C string. Returns false if it does not fit, or contains a NUL. */
static bool copy_text(struct span from, char *to, size_t to_size)
{
	if (from.size >= to_size || (from.size > 0 && memchr(from.data, 0, from.size)))
		return false;
	span_copy_string(to, from);
	return true;
}

/* Fills *q. `fresh_id` becomes the ID of a new member, or of the probe that tests a new address. */
int handler_member_request(const struct rpc_request *r, uint64_t fresh_id, struct member_request *q,
			   struct answer *out)
{
	static const uint8_t types[REQUEST_TYPES] = {
		[REQUEST_MEMBER_ADD] = MEMBER_ADD,       [REQUEST_MEMBER_PROMOTE] = MEMBER_PROMOTE,
		[REQUEST_MEMBER_REMOVE] = MEMBER_REMOVE, [REQUEST_MEMBER_UPDATE] = MEMBER_UPDATE,
		[REQUEST_MEMBER_DOWN] = MEMBER_DOWN,     [REQUEST_MOVE_LEADER] = MEMBER_MOVE_LEADER,
	};
	*q = (struct member_request){.type = types[r->type]};
	bool fits;
	if (q->type == MEMBER_ADD) {
		q->id = fresh_id;
		q->votes = !r->stays_learner;
		fits = copy_text(r->key, q->who.name, sizeof(q->who.name)) &&
		       copy_text(r->address, q->who.address, sizeof(q->who.address));
	} else if (q->type == MEMBER_UPDATE) {
		q->id = fresh_id;
		fits = copy_text(r->key, q->target, sizeof(q->target)) &&
		       copy_text(r->address, q->who.address, sizeof(q->who.address));
	} else {
		q->force = r->force;
		fits = copy_text(r->key, q->target, sizeof(q->target));
	}
	if (fits && member_request_valid(q))
		return 0;
	answer_refuse(out, -EINVAL,
		      q->id != 0 ? "not a valid node name and HOST:PORT"
				 : "not a valid member name or ID");
	return -EINVAL;
}

void handler_member_done(struct store *s, const struct rpc_request *r,
			 const struct command_result *result, struct answer *out)
{
	(void)s;
	if (result->error)
		answer_refuse(out, result->error, "%s: %.*s", request_type_name(r->type),
			      (int)result->reply.size,
			      result->reply.size > 0 ? (const char *)result->reply.data : "");
}
