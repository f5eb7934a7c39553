/* auth.c: checks the rights of etcd clients, and applies changes to their users and roles. A "root"
 * is the directory that holds a client's keys (c->key). Only etcd's leases have a "scope", which
 * identifies their root. For the errors, see users/rights.h and users/change.h. */
#include "ext/etcd/apply/commands.h"
#include "ext/etcd/keys/floor.h"
#include "ext/etcd/users/change.h"

#include <errno.h>

/* Checks a client's lease command. Except for a grant, it needs write access to all leased keys. */
static int check_lease_command(struct plan *p, const struct command *c)
{
	/* Commands older than format 6 do not identify the client or its root. */
	if (!c->client.known)
		return AUTH_USER_REQUIRED;
	auth_view_refresh(&p->ext->etcd->view, &p->ext->etcd->table, c->client.root);
	int err = auth_rights_of(&p->ext->etcd->view, &c->client, &p->ext->etcd->rights);
	if (err < 0 || c->type == COMMAND_LEASE_GRANT)
		return err;
	return auth_allows_lease(&p->ext->etcd->rights, AUTH_WRITE, p->leases, c->lease.id)
		       ? 0
		       : -EACCES;
}

/* Looks up the rights of the command's client, and keeps them in p->ext->etcd->rights. */
static int load_client_rights(struct plan *p, const struct command *c)
{
	auth_view_refresh(&p->ext->etcd->view, &p->ext->etcd->table, c->key);
	return auth_rights_of(&p->ext->etcd->view, &c->client, &p->ext->etcd->rights);
}

static int check_client_has_all_rights(struct plan *p, const struct command *c)
{
	int err = load_client_rights(p, c);
	return err == 0 && !p->ext->etcd->rights.all ? -EACCES : err;
}

/* Sets the rights, and checks all but a transaction, whose steps apply_kv checks later. */
int plan_check_client(struct plan *p, const struct command *c)
{
	p->ext->etcd->rights = (struct auth_rights){.all = true};
	if (!atomic_load_explicit(&p->ext->etcd->table.any_enabled, memory_order_relaxed))
		return 0;
	if (c->type == COMMAND_KV)
		return load_client_rights(p, c);
	if (c->type == COMMAND_KV_COMPACT)
		return check_client_has_all_rights(p, c);
	return c->lease.scope ? check_lease_command(p, c) : 0;
}

/* Plans a change of users or roles. `changed` gets the new state, if that differs. */
int apply_auth(struct plan *p, const struct command *c)
{
	struct auth_change change;
	struct auth_state state;
	int err = auth_change_decode(c->value, &change);
	if (err == 0 && change.action != AUTH_FORCE_DISABLE)
		err = check_client_has_all_rights(p, c);
	if (err < 0 || (err = plan_check_read(p, auth_state_load(p->m, c->key, &state))) < 0)
		return err;
	const uint64_t revision = state.revision;
	const bool enabled = state.enabled;
	err = auth_change_apply(&state, &change);
	if (err == 0 && (state.revision != revision || state.enabled != enabled))
		err = auth_table_has_room(&p->ext->etcd->table, c->key)
			      ? auth_state_encode(&state, &p->ext->etcd->changed)
			      : -ENOSPC;
	auth_state_done(&state);
	return err;
}

void plan_commit_etcd(struct plan *p)
{
	const struct command *compact = p->ext->etcd->compact;
	const struct writer *changed = &p->ext->etcd->changed;
	if (changed->size > 0)
		auth_table_store(&p->ext->etcd->table, p->m,
				 writer_span(changed, 0, changed->size));
	if (compact)
		kv_floor_set(p->m, compact->key, compact->compact.revision);
}

void plan_reset_etcd(struct plan *p)
{
	p->ext->etcd->compact = NULL;
	if (p->ext->etcd->view.version != 0) /* The command has used the view. */
		auth_view_done(&p->ext->etcd->view);
	if (p->ext->etcd->changed.data)
		writer_wipe(&p->ext->etcd->changed); /* It holds the hashes of passwords. */
}
