/* lease.c: grants, renews and revokes leases, and tracks the keys that are attached to them.
 * leases_renewals() is 0 if a lease does not exist. Only the leases of etcd's clients have a
 * "scope". p->done is the count in the command's result. */
#include "store/apply/commands.h"
#include "store/tables/lease.h"

#include <errno.h>

int apply_lease_grant(struct plan *p, const struct command *c)
{
	uint32_t ttl_s;
	if (c->lease.id == 0 || c->lease.ttl_s == 0 || c->lease.ttl_s > LEASE_TTL_S_MAX)
		return -EINVAL;
	if (leases_renewals(p->leases, c->lease.id, &ttl_s) > 0)
		return -EEXIST;
	/* etcd's leases (with a scope) have their own limit. Others may evict an expired lease. */
	if (c->lease.scope ? leases_full_for_scopes(p->leases) : !expired_lease_find_slot(p))
		return -ENOSPC;
	p->lease = c;
	p->done = c->lease.ttl_s;
	return 0;
}

int apply_lease_keepalive(struct plan *p, const struct command *c)
{
	uint32_t ttl_s;
	if (leases_renewals(p->leases, c->lease.id, &ttl_s) == 0)
		return -ENOENT;
	p->lease = c;
	p->done = ttl_s;
	return 0;
}

/* Plans to delete one key of a revoked lease. The lease table tracks deletes and renames. */
static int delete_attached(void *ctx, struct span key)
{
	struct plan *p = ctx;
	struct change *at;
	struct change *parent;
	int err = plan_at(p, key, &at);
	if (err < 0 || !at->live || change_is_dir(at))
		return err;
	if ((err = plan_parent(p, key, &parent)) < 0)
		return err;
	plan_delete(p, parent, at);
	implicit_count(parent, -1);
	p->done++;
	return 0;
}

/* Plans the revocation or expiry of a lease, which deletes its keys or ends its draft (a prepared
 * publish). An expiry is ignored if the lease was renewed after it was proposed. */
int apply_lease_revoke(struct plan *p, const struct command *c)
{
	uint32_t ttl_s;
	uint64_t renewals = leases_renewals(p->leases, c->lease.id, &ttl_s);
	if (renewals == 0 ||
	    (c->lease.scope && c->lease.scope != leases_scope(p->leases, c->lease.id)))
		return -ENOENT;
	if (c->lease.renewals != 0 && c->lease.renewals != renewals)
		return -ESTALE;
	if (c->type == COMMAND_LEASE_EXPIRE && expired_lease_keeps_locks(p, c->lease.id)) {
		p->expires = c->lease.id;
		return 0;
	}
	int draft = plan_end_draft(p, c);
	if (draft != 0)
		return draft < 0 ? draft : 0;
	p->lease = c;
	int err = leases_each_key(p->leases, c->lease.id, delete_attached, p);
	return err < 0 ? err : implicit_prune(p, (struct span){NULL, 0});
}

int plan_check_lease(struct plan *p, uint64_t id)
{
	uint32_t ttl_s;
	return id == 0 || leases_renewals(p->leases, id, &ttl_s) > 0 ? 0 : -ENOENT;
}

uint64_t plan_recorded_lease(struct plan *p, uint64_t id)
{
	return id != 0 && p->before_format_5 && leases_scope(p->leases, id) == 0 ? 0 : id;
}

uint64_t plan_moved_lease(struct plan *p, struct span from)
{
	return p->before_format_5 ? 0 : leases_of_key(p->leases, from);
}

static void detach_all(struct plan *p, const struct writer *keys)
{
	struct reader in = reader_over(keys->data, keys->size);
	while (reader_left(&in) > 0)
		leases_detach(p->leases, p->m, reader_bytes(&in, MVCC_KEY_MAX));
}

/* Attaches the keys below renamed directories under their new names. In an exchange, a new name can
 * be the old name of another key. So all keys are detached before the first is attached. */
static void move_attached(struct plan *p)
{
	struct writer attached = {0};
	for (struct reader in = reader_over(p->moves.data, p->moves.size); reader_left(&in) > 0;) {
		uint64_t id = plan_moved_lease(p, reader_bytes(&in, MVCC_KEY_MAX));
		const struct span to = reader_bytes(&in, MVCC_KEY_MAX);
		if (id == 0)
			continue;
		writer_u64(&attached, id);
		writer_bytes(&attached, to.data, to.size);
	}
	detach_all(p, &p->moves);
	for (struct reader in = reader_over(attached.data, attached.size); reader_left(&in) > 0;) {
		uint64_t id = reader_u64(&in);
		leases_attach(p->leases, p->m, id, reader_bytes(&in, MVCC_KEY_MAX));
	}
	writer_free(&attached);
}

/* A lease's renewal count starts at the log index of its grant. An expiry command must match that
 * count, so a late expiry of an earlier lease with the same id has no effect. */
static uint64_t first_renewal_count(const struct plan *p)
{
	return p->bare ? 1 : mvcc_applied(p->m) + 1;
}

/* Attaches a changed key to its new lease, or detaches a deleted, new or overwritten one. */
void plan_commit_lease(struct plan *p, const struct change *at)
{
	const struct command *c = p->lease;
	if (c && c->type == COMMAND_LEASED_FILE && at == p->target)
		leases_grant(p->leases, p->m, c->lease.id, c->lease.ttl_s, first_renewal_count(p));
	if (at->action == CHANGE_PUT && at->lease != 0)
		leases_attach(p->leases, p->m, at->lease, at->key);
	else if (at->action == CHANGE_DELETE ||
		 (at->action == CHANGE_PUT && (at->created || at->replaced)))
		leases_detach(p->leases, p->m, at->key);
}

/* Revoking must come last, because it frees key names that the plan still points to. */
void plan_commit_leases(struct plan *p)
{
	const struct command *c = p->lease;
	detach_all(p, &p->to_delete);
	move_attached(p);
	if (c && c->type == COMMAND_LEASE_GRANT)
		leases_grant(p->leases, p->m, c->lease.id, c->lease.ttl_s, first_renewal_count(p));
	else if (c && c->type == COMMAND_LEASE_KEEPALIVE)
		leases_renew(p->leases, p->m, c->lease.id);
	else if (c && command_may_revoke(c->type))
		leases_revoke(p->leases, p->m, c->lease.id);
	if (c && c->type == COMMAND_LEASE_GRANT && c->lease.scope)
		leases_set_scope(p->leases, p->m, c->lease.id, c->lease.scope);
}
