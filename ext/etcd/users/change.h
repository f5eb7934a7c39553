/* change.h: one change of users or roles, as the payload of COMMAND_AUTH. The rules are etcd's. */
#ifndef TALLY_EXT_ETCD_USERS_CHANGE_H
#define TALLY_EXT_ETCD_USERS_CHANGE_H

#include "ext/etcd/users/state.h"

/* The longest key and the longest end of a grant that a command may carry, in bytes. */
#define AUTH_GRANT_KEY_MAX (MVCC_KEY_MAX + 1)

/* Each comment names the fields that the action uses. */
enum auth_action {
	AUTH_ENABLE = 1, /* secret */
	AUTH_DISABLE,
	/* The operator turns authentication off through tallyctl. This action needs no user. */
	AUTH_FORCE_DISABLE,
	AUTH_USER_ADD,      /* user, secret (the hash), no_password */
	AUTH_USER_DELETE,   /* user */
	AUTH_USER_PASSWORD, /* user, secret (the hash) */
	AUTH_USER_GRANT,    /* user, role */
	AUTH_USER_REVOKE,   /* user, role */
	AUTH_ROLE_ADD,      /* role */
	AUTH_ROLE_DELETE,   /* role */
	AUTH_ROLE_GRANT,    /* role, grant */
	AUTH_ROLE_REVOKE,   /* role, and the range of grant */
};

struct auth_change {
	uint8_t action; /* enum auth_action */
	bool no_password;
	struct span user;
	struct span role;
	struct span secret;
	struct auth_grant grant;
};

/* Encodes a change. Free `w` with writer_wipe. */
void auth_change_encode(struct writer *w, const struct auth_change *change);
/* Returns an encoded AUTH_FORCE_DISABLE, in static memory. */
struct span auth_change_force_disable(void);
/* Decodes a change, which borrows from `bytes`. Returns -EBADMSG if it is malformed. */
int auth_change_decode(struct span bytes, struct auth_change *out);
/* Makes the change, and raises the auth revision as etcd does. Discard the state after an error:
 *
 *   -ESRCH    The user does not exist. For AUTH_ENABLE, that user is root.
 *   -ENOENT   The role does not exist.
 *   -EEXIST   The new user or role exists.
 *   -ENODATA  The role or the range is not granted. For AUTH_ENABLE, root lacks the role root.
 *   -EINVAL   A name or a range is invalid, or the change would lock root out.
 *   -ENOSPC   The state has no room. */
int auth_change_apply(struct auth_state *s, const struct auth_change *change);

#endif
