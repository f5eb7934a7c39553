/* Handles the requests that grant, revoke, renew and list leases. */
#include "store/endpoint/handler.h"

#include "base/random.h"
#include "store/tables/lease.h"

#include <errno.h>
#include <string.h>

int handler_grant_command(struct store *s, const struct rpc_request *r, struct command *c,
			  struct answer *out)
{
	(void)s;
	if (r->ttl_s == 0 || r->ttl_s > LEASE_TTL_S_MAX) {
		answer_refuse(out, -EINVAL, "a lease's TTL must be from 1 s to %u s",
			      LEASE_TTL_S_MAX);
		return -EINVAL;
	}
	c->type = COMMAND_LEASE_GRANT;
	/* The proposer picks the random ID, so that applying the command stays deterministic. */
	c->lease.id = r->lease_id ? r->lease_id : random_nonzero();
	c->lease.ttl_s = (uint32_t)r->ttl_s;
	return 0;
}

int handler_lease_command(struct store *s, const struct rpc_request *r, struct command *c,
			  struct answer *out)
{
	(void)s;
	if (r->lease_id == 0) {
		answer_refuse(out, -EINVAL, "0 is not a valid lease ID");
		return -EINVAL;
	}
	c->type = r->type == REQUEST_LEASE_REVOKE ? COMMAND_LEASE_REVOKE : COMMAND_LEASE_KEEPALIVE;
	c->lease.id = r->lease_id;
	return 0;
}

static void refuse_lease(struct answer *out, int error, uint64_t id)
{
	if (error == -ENOENT)
		answer_refuse(out, error,
			      "lease %016llx: not found (it may have expired, or been revoked)",
			      (unsigned long long)id);
	else if (error == -EEXIST)
		answer_refuse(out, error, "lease %016llx already exists", (unsigned long long)id);
	else if (error == -ENOSPC)
		answer_refuse(out, error, "the limit of %u leases is reached", LEASES_MAX);
	else
		answer_refuse(out, error, "lease: %s", handler_error_text(error));
}

/* Answers a grant, renewal or revocation. Revoking the lease of an unconfirmed `tallyctl publish`
 * also undoes that publish, which can fail. */
void handler_lease_done(struct store *s, const struct rpc_request *r,
			const struct command_result *result, struct answer *out)
{
	const int error = result->error;

	(void)s;
	if (error == -ENOSPC && r->type == REQUEST_LEASE_REVOKE)
		answer_refuse(out, error,
			      "the undo of this publish does not fit the disk of a member: free "
			      "space, or confirm the publish");
	else if (error)
		refuse_lease(out, error, r->lease_id);
	else if (result->abandoned) /* The revision of a publish that could not be undone. */
		answer_refuse(out, -ENOTDIR,
			      "the lease is revoked, but revision %llu cannot be undone: a parent "
			      "of its path is now a file, or history is damaged",
			      (unsigned long long)result->abandoned);
	if (error || result->abandoned)
		return;
	out->head.revision = result->revision;
	if (r->type == REQUEST_LEASE_REVOKE)
		out->head.count = result->count;
	else
		out->head.ttl_s = result->count;
	if (r->type == REQUEST_LEASE_GRANT)
		writer_u64(&out->text, result->lease);
}

/* Returns all lease IDs (8 bytes each) in `text`, and as many expired ones as fit. */
void handler_lease_list(struct store *s, const struct rpc_request *r, struct answer *out)
{
	(void)r;
	out->head.revision = mvcc_revision(store_mvcc(s));
	leases_list(store_leases(s), &out->text);
	out->head.count = out->text.size / 8;
	size_t size = 0;
	for (size_t at = 0; at < out->text.size && size + 8 <= sizeof(out->extra); at += 8) {
		struct reader id = reader_over(out->text.data + at, 8);
		if (!leases_expired(store_leases(s), reader_u64(&id)))
			continue;
		memcpy(out->extra + size, out->text.data + at, 8);
		size += 8;
	}
	out->head.expired_leases = (struct span){out->extra, size};
}
