/* realm.h: the users and roles of one root, prepared for fast checks.
 *
 * A realm never changes. A change makes a new realm, so any thread may read one without a lock, as
 * long as it holds a reference. */
#ifndef TALLY_EXT_ETCD_USERS_REALM_H
#define TALLY_EXT_ETCD_USERS_REALM_H

#include "ext/etcd/users/state.h"
#include "store/command/key_spelling.h"

#include <stdatomic.h>

/* The intervals are sorted, and neither overlap nor touch. */
struct auth_key_set {
	struct auth_interval *intervals;
	uint32_t count;
};

struct auth_realm {
	atomic_uint references;
	struct auth_state state;
	/* For each role of `state`, the keys with AUTH_READ and those with AUTH_WRITE. */
	struct auth_key_set (*keys)[2];
};

/* Decodes stored users and roles into a realm with one reference. Returns 0 or -EBADMSG. */
int auth_realm_new(struct span encoded, struct auth_realm **out);
/* These two functions take and drop a reference. Both accept NULL. */
struct auth_realm *auth_realm_hold(struct auth_realm *r);
void auth_realm_release(struct auth_realm *r);
/* Returns true if the grants of the user's roles together cover the range. `access` is AUTH_READ or
 * AUTH_WRITE. The role root counts like any other role here. */
bool auth_realm_covers(const struct auth_realm *r, const struct auth_user *u,
		       enum auth_access access, const struct kv_range *range);

#endif
