/* The methods of etcd's Auth service that list users, roles and permissions (grants). All run after
 * a read barrier, which the dispatcher has already passed for those that only root may call. */
#include "base/alloc.h"
#include "ext/etcd/api/auth.h"

#include <stdlib.h>

/* Returns the users and roles of this etcd_root=, which has no `realm` until they first change. */
static const struct auth_state *state_of(struct etcd_call *call)
{
	static const struct auth_state untouched = {.revision = 1};
	const struct auth_view *view = &((struct etcd_shared *)call->service->methods)->view;

	return view->realm ? &view->realm->state : &untouched;
}

/* Answers AuthStatus. Fails if authentication is on for a directory above or below this etcd_root=
 * ("closed"); sending on the finished call then does nothing. */
static void status_answer(struct etcd_call *call)
{
	Etcd__AuthStatusResponse response = ETCD__AUTH_STATUS_RESPONSE__INIT;
	Etcd__ResponseHeader header = etcd_current_header(call->service);

	if (guard_view(call->service)->closed)
		etcd_call_finish(call, ETCD_ROOT_CLOSED);
	response.header = &header;
	response.enabled = state_of(call)->enabled;
	response.authrevision = state_of(call)->revision;
	etcd_call_send(call, &response.base);
}

void etcd_auth_status(struct etcd_call *call)
{
	etcd_call_barrier(call, status_answer);
}

/* Returns the names of `count` structs of `size` bytes, each of which begins with its name as a
 * span. The result is a NULL-terminated array of C strings, for free_names. */
static char **copy_names(const void *array, size_t count, size_t size)
{
	char **names = xcalloc(count + 1, sizeof(*names));

	for (size_t i = 0; i < count; i++) {
		const struct span *name = (const void *)((const char *)array + i * size);
		names[i] = memcpy(xcalloc(1, name->size + 1), name->data, name->size);
	}
	return names;
}

static void free_names(char **names)
{
	for (size_t i = 0; names[i]; i++)
		free(names[i]);
	free(names);
}

static void send_roles(struct etcd_call *call, const void *array, size_t count, size_t size)
{
	Etcd__AuthRolesResponse response = ETCD__AUTH_ROLES_RESPONSE__INIT;
	Etcd__ResponseHeader header = etcd_current_header(call->service);

	response.header = &header;
	response.roles = copy_names(array, count, size);
	response.n_roles = count;
	etcd_call_send(call, &response.base);
	free_names(response.roles);
}

/* Sends a user's roles. Only root may ask about other users. */
static void user_answer(struct etcd_call *call)
{
	const struct span name =
		span_of_string(((const Etcd__AuthNameRequest *)call->request)->name);
	struct auth_rights rights;

	if (!guard_require_user(call, &rights) ||
	    !guard_require(call, rights.all || span_equal(rights.user->name, name)))
		return;
	const struct auth_user *u = auth_find_user(state_of(call), name);
	if (u)
		send_roles(call, u->roles, u->roles_count, sizeof(*u->roles));
	else
		etcd_call_finish(call, ETCD_USER_NOT_FOUND);
}

void etcd_user_get(struct etcd_call *call)
{
	etcd_call_barrier(call, user_answer);
}

void etcd_user_list(struct etcd_call *call)
{
	Etcd__AuthUsersResponse response = ETCD__AUTH_USERS_RESPONSE__INIT;
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	const struct auth_state *s = state_of(call);

	response.header = &header;
	response.users = copy_names(s->users, s->users_count, sizeof(*s->users));
	response.n_users = s->users_count;
	etcd_call_send(call, &response.base);
	free_names(response.users);
}

static void send_grants(struct etcd_call *call, const struct auth_grant *grants, size_t count)
{
	Etcd__AuthRoleGetResponse response = ETCD__AUTH_ROLE_GET_RESPONSE__INIT;
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	Etcd__Permission *all = xcalloc(count + 1, sizeof(*all));

	response.header = &header;
	response.perm = xcalloc(count + 1, sizeof(Etcd__Permission *));
	response.n_perm = count;
	for (size_t i = 0; i < count; i++) {
		etcd__permission__init(&all[i]);
		all[i].permtype = (Etcd__Permission__Type)grants[i].access;
		all[i].key = etcd_bytes(grants[i].key);
		all[i].range_end = etcd_bytes(grants[i].end);
		response.perm[i] = &all[i];
	}
	etcd_call_send(call, &response.base);
	free(response.perm);
	free(all);
}

/* Sends a role's permissions, to root or to a user who has that role. */
static void role_answer(struct etcd_call *call)
{
	const struct span name =
		span_of_string(((const Etcd__AuthRoleRequest *)call->request)->role);
	/* The role root may do everything. In etcd, the range end "\0" means all keys. */
	const struct auth_grant everything = {AUTH_READ_WRITE, .end = {"", 1}};
	struct auth_rights rights;

	if (!guard_require_user(call, &rights) ||
	    !guard_require(call, rights.all || auth_user_has_role(rights.user, name)))
		return;
	const struct auth_role *r = auth_find_role(state_of(call), name);
	if (!r)
		etcd_call_finish(call, ETCD_ROLE_NOT_FOUND);
	else if (span_equal(name, AUTH_ROOT))
		send_grants(call, &everything, 1);
	else
		send_grants(call, r->grants, r->grants_count);
}

void etcd_role_get(struct etcd_call *call)
{
	etcd_call_barrier(call, role_answer);
}

void etcd_role_list(struct etcd_call *call)
{
	const struct auth_state *s = state_of(call);

	send_roles(call, s->roles, s->roles_count, sizeof(*s->roles));
}
