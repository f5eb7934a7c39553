/* rights.c: etcd's rules for the rights that keys, leases and transactions need. A step's `number`
 * is the lease of a put, and `reads` means that it returns the previous value. */
#include "ext/etcd/users/rights.h"

#include <errno.h>

/* A root is `closed` if authentication is enabled for a directory above or below it. A token is
 * invalid if it was issued before its user's `generation`, an auth revision. */
int auth_rights_of(const struct auth_view *v, const struct command_client *client,
		   struct auth_rights *out)
{
	if (v->closed)
		return AUTH_ROOT_CLOSED;
	if (!v->enabled) {
		*out = (struct auth_rights){.all = true};
		return 0;
	}
	if (client->name.size == 0)
		return AUTH_USER_REQUIRED;
	const struct auth_user *u = auth_find_user(&v->realm->state, client->name);
	if (client->token_revision != 0 && (!u || client->token_revision < u->generation))
		return AUTH_TOKEN_INVALID;
	if (!u)
		return -EACCES;
	*out = (struct auth_rights){auth_user_has_role(u, AUTH_ROOT), v->realm, u};
	return 0;
}

bool auth_allows(const struct auth_rights *r, enum auth_access access, const struct kv_range *range)
{
	if (r->all)
		return true;
	return (access == AUTH_WRITE || auth_realm_covers(r->realm, r->user, AUTH_READ, range)) &&
	       (access == AUTH_READ || auth_realm_covers(r->realm, r->user, AUTH_WRITE, range));
}

/* Returns true if the client has `access` to every key that is attached to the lease `id`. */
bool auth_allows_lease(const struct auth_rights *r, enum auth_access access, struct leases *leases,
		       uint64_t id)
{
	const struct kv_range all_keys = {{"", 1}, {"", 1}}; /* From "\0" on, without an end. */
	struct writer paths = {0};
	char key[MVCC_KEY_MAX];
	bool allowed = true;
	if (auth_allows(r, access, &all_keys))
		return true;
	leases_get(leases, id, 0, &(uint32_t){0}, &(int64_t){0}, &paths); /* Ignore the times. */
	for (struct reader in = reader_over(paths.data, paths.size);
	     allowed && reader_left(&in) > 0;) {
		size_t size =
			kv_key_below(r->realm->state.root, reader_bytes(&in, MVCC_KEY_MAX), key);
		allowed =
			size == 0 || auth_allows(r, access, &(struct kv_range){.key = {key, size}});
	}
	writer_free(&paths);
	return allowed;
}

/* Returns true if the step is the transaction's first put with its lease. */
static bool names_new_lease(const struct kv_txn *t, uint32_t index)
{
	const struct kv_step *s = &t->steps[index];
	if (s->type != KV_PUT || s->number == 0)
		return false;
	for (uint32_t i = 0; i < index; i++)
		if (t->steps[i].type == KV_PUT && t->steps[i].number == s->number)
			return false;
	return true;
}

bool auth_allows_txn(const struct auth_rights *r, const struct kv_txn *t, struct leases *leases)
{
	for (uint32_t i = 0; i < t->count && !r->all; i++) {
		const struct kv_step *s = &t->steps[i];
		bool writes = s->type == KV_PUT || s->type == KV_DELETE;
		enum auth_access access = !writes    ? AUTH_READ
					  : s->reads ? AUTH_READ_WRITE
						     : AUTH_WRITE;
		if (s->type != KV_IF && !auth_allows(r, access, &s->range))
			return false;
		if (names_new_lease(t, i) &&
		    !auth_allows_lease(r, AUTH_WRITE, leases, (uint64_t)s->number))
			return false;
	}
	return true;
}
