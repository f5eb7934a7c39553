/* change.c: encodes and applies changes to the users and roles of the etcd API, following etcd's
 * rules. UNCOUNTED means success without raising the auth revision.
 *
 *   u8 action, u8 no_password, bytes user, bytes role, bytes secret, u8 access, bytes key,
 *   bytes end
 *
 * A valid change has a known action, and fields within their limits. */
#include "ext/etcd/users/change.h"

#include "store/command/key_spelling.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* A rule returns this if the change has succeeded, but does not count in the auth revision. */
#define UNCOUNTED 1

void auth_change_encode(struct writer *w, const struct auth_change *change)
{
	writer_u8(w, change->action);
	writer_u8(w, change->no_password);
	writer_bytes(w, change->user.data, change->user.size);
	writer_bytes(w, change->role.data, change->role.size);
	writer_bytes(w, change->secret.data, change->secret.size);
	writer_u8(w, change->grant.access);
	writer_bytes(w, change->grant.key.data, change->grant.key.size);
	writer_bytes(w, change->grant.end.data, change->grant.end.size);
}

/* After the action, two u8 fields and five string lengths are all zero. */
struct span auth_change_force_disable(void)
{
	static const uint8_t encoded[3 + 5 * sizeof(uint32_t)] = {AUTH_FORCE_DISABLE};
	return (struct span){encoded, sizeof(encoded)};
}

int auth_change_decode(struct span bytes, struct auth_change *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct auth_change change = {.action = reader_u8(&r)};
	uint8_t no_password = reader_u8(&r);
	change.no_password = no_password;
	change.user = reader_bytes(&r, AUTH_NAME_MAX);
	change.role = reader_bytes(&r, AUTH_NAME_MAX);
	change.secret = reader_bytes(&r, AUTH_HASH_MAX);
	change.grant.access = reader_u8(&r);
	change.grant.key = reader_bytes(&r, AUTH_GRANT_KEY_MAX);
	change.grant.end = reader_bytes(&r, AUTH_GRANT_KEY_MAX);
	if (!reader_done(&r) || change.action < AUTH_ENABLE || change.action > AUTH_ROLE_REVOKE ||
	    no_password > 1 || change.grant.access > AUTH_READ_WRITE ||
	    (change.action == AUTH_ENABLE && change.secret.size != AUTH_SECRET_BYTES))
		return -EBADMSG;
	*out = change;
	return 0;
}

static void remove_element(void *array, uint32_t *count, size_t size, size_t index)
{
	char *place = (char *)array + index * size;
	memmove(place, place + size, (--*count - index) * size);
}

/* Invalidates the tokens that were issued to the user before the current change. */
static void invalidate_tokens(const struct auth_state *s, struct auth_user *u)
{
	u->generation = s->revision + 1;
}

/* The user and the role "root" can't be removed while authentication is enabled. */
static bool is_protected_root(const struct auth_state *s, struct span name)
{
	return s->enabled && span_equal(name, AUTH_ROOT);
}

static int enable(struct auth_state *s, const struct auth_change *change)
{
	const struct auth_user *root = auth_find_user(s, AUTH_ROOT);
	if (s->enabled)
		return UNCOUNTED;
	if (!root || !auth_user_has_role(root, AUTH_ROOT))
		return root ? -ENODATA : -ESRCH; /* The role or the user is missing. */
	s->enabled = true;
	memcpy(s->secret, change->secret.data, sizeof(s->secret));
	return UNCOUNTED; /* As in etcd. */
}

static int disable(struct auth_state *s, const struct auth_change *change)
{
	(void)change;
	if (!s->enabled)
		return UNCOUNTED;
	s->enabled = false;
	memset(s->secret, 0, sizeof(s->secret));
	for (uint32_t i = 0; i < s->users_count; i++)
		invalidate_tokens(s, &s->users[i]);
	return 0;
}

static int user_password(struct auth_state *s, const struct auth_change *change)
{
	struct auth_user *u = auth_find_user(s, change->user);
	if (!u)
		return -ESRCH;
	if (!u->no_password)
		u->hash = auth_state_keep(s, change->secret);
	invalidate_tokens(s, u);
	return 0;
}

static int user_add(struct auth_state *s, const struct auth_change *change)
{
	int error =
		auth_add_user(s, change->user, (struct span){0},
			      change->no_password ? AUTH_LOGIN_NO_PASSWORD : AUTH_LOGIN_PASSWORD);
	if (error)
		return error;
	auth_find_user(s, change->user)->added = s->revision + 1;
	return user_password(s, change);
}

static int user_delete(struct auth_state *s, const struct auth_change *change)
{
	struct auth_user *u = auth_find_user(s, change->user);
	if (is_protected_root(s, change->user))
		return -EINVAL;
	if (!u)
		return -ESRCH;
	free(u->roles);
	remove_element(s->users, &s->users_count, sizeof(*u), (size_t)(u - s->users));
	return 0;
}

static int user_grant(struct auth_state *s, const struct auth_change *change)
{
	if (!auth_find_user(s, change->user))
		return -ESRCH;
	if (!span_equal(change->role, AUTH_ROOT) && !auth_find_role(s, change->role))
		return -ENOENT;
	int error = auth_add_user_role(s, change->user, change->role);
	return error == -EEXIST ? UNCOUNTED : error;
}

static bool remove_user_role(struct auth_user *u, struct span role)
{
	for (uint32_t i = 0; i < u->roles_count; i++) {
		if (span_equal(u->roles[i], role)) {
			remove_element(u->roles, &u->roles_count, sizeof(*u->roles), i);
			return true;
		}
	}
	return false;
}

static int user_revoke(struct auth_state *s, const struct auth_change *change)
{
	struct auth_user *u = auth_find_user(s, change->user);
	if (is_protected_root(s, change->user) && is_protected_root(s, change->role))
		return -EINVAL;
	return !u ? -ESRCH : remove_user_role(u, change->role) ? 0 : -ENODATA;
}

static int role_add(struct auth_state *s, const struct auth_change *change)
{
	return auth_add_role(s, change->role);
}

static int role_delete(struct auth_state *s, const struct auth_change *change)
{
	struct auth_role *r = auth_find_role(s, change->role);
	if (is_protected_root(s, change->role))
		return -EINVAL;
	if (!r)
		return -ENOENT;
	free(r->grants);
	remove_element(s->roles, &s->roles_count, sizeof(*r), (size_t)(r - s->roles));
	for (uint32_t i = 0; i < s->users_count; i++)
		remove_user_role(&s->users[i], change->role);
	return 0;
}

static bool same_range(const struct auth_grant *a, const struct auth_grant *b)
{
	return span_equal(a->key, b->key) && span_equal(a->end, b->end);
}

static int role_grant(struct auth_state *s, const struct auth_change *change)
{
	const struct kv_range range = {change->grant.key, change->grant.end};
	struct auth_role *r = auth_find_role(s, change->role);
	bool replaced = false;
	/* Reject an empty key, and a bounded range that does not end after its start. */
	if (range.key.size == 0 || (range.end.size > 0 && !kv_range_is_open(&range) &&
				    span_compare(range.key, range.end) >= 0))
		return -EINVAL;
	if (!r)
		return -ENOENT;
	for (uint32_t i = 0; i < r->grants_count; i++) {
		if (same_range(&r->grants[i], &change->grant)) {
			r->grants[i].access = change->grant.access;
			replaced = true;
		}
	}
	return replaced ? 0 : auth_add_grant(s, change->role, &change->grant);
}

static int role_revoke(struct auth_state *s, const struct auth_change *change)
{
	struct auth_role *r = auth_find_role(s, change->role);
	if (!r)
		return -ENOENT;
	const uint32_t before = r->grants_count;
	for (uint32_t i = before; i > 0; i--)
		if (same_range(&r->grants[i - 1], &change->grant))
			remove_element(r->grants, &r->grants_count, sizeof(*r->grants), i - 1);
	return r->grants_count < before ? 0 : -ENODATA;
}

int auth_change_apply(struct auth_state *s, const struct auth_change *change)
{
	static int (*const rules[])(struct auth_state * s, const struct auth_change *change) = {
		[AUTH_ENABLE] = enable,           [AUTH_DISABLE] = disable,
		[AUTH_FORCE_DISABLE] = disable,   [AUTH_USER_ADD] = user_add,
		[AUTH_USER_DELETE] = user_delete, [AUTH_USER_PASSWORD] = user_password,
		[AUTH_USER_GRANT] = user_grant,   [AUTH_USER_REVOKE] = user_revoke,
		[AUTH_ROLE_ADD] = role_add,       [AUTH_ROLE_DELETE] = role_delete,
		[AUTH_ROLE_GRANT] = role_grant,   [AUTH_ROLE_REVOKE] = role_revoke,
	};
	int result = rules[change->action](s, change);
	s->revision += result == 0;
	return result < 0 ? result : 0;
}
