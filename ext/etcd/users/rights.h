/* rights.h: decides what a client of etcd's API may do. Apply and the methods both use this.
 *
 * -EACCES means that the user lacks a right, or that a certificate names no user. */
#ifndef TALLY_EXT_ETCD_USERS_RIGHTS_H
#define TALLY_EXT_ETCD_USERS_RIGHTS_H

#include "ext/etcd/users/table.h"
#include "store/command/command.h"
#include "ext/etcd/keys/txn.h"
#include "store/tables/lease.h"

/* The other errors, while authentication is on. For a closed root, see auth_view.closed. */
#define AUTH_USER_REQUIRED (-EKEYREJECTED)
#define AUTH_TOKEN_INVALID (-EKEYEXPIRED)
#define AUTH_ROOT_CLOSED (-EKEYREVOKED)

/* The rights of one client. The pointers are valid until the view is refreshed. */
struct auth_rights {
	bool all; /* True if authentication is off, or if the user has the role root. */
	const struct auth_realm *realm; /* Both pointers are NULL if authentication is off. */
	const struct auth_user *user;
};

/* Looks up the rights of an authenticated client. A token from before the user's `generation`,
 * which a new password raises, has expired. token_revision is 0 for a TLS certificate. */
int auth_rights_of(const struct auth_view *v, const struct command_client *client,
		   struct auth_rights *out);
bool auth_allows(const struct auth_rights *r, enum auth_access access,
		 const struct kv_range *range);
/* Returns true if the client has `access` to all keys of a lease that are within its root
 * directory. A lease that does not exist has no keys. */
bool auth_allows_lease(const struct auth_rights *r, enum auth_access access, struct leases *leases,
		       uint64_t id);
/* Returns true if all steps of all branches are allowed. A put needs write access to its lease. */
bool auth_allows_txn(const struct auth_rights *r, const struct kv_txn *t, struct leases *leases);

#endif
