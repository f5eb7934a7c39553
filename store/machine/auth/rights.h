/* rights.h: decides what a client of etcd's API may do. Apply and the methods both use this.
 *
 * The errors are:
 *   -EKEYREJECTED  Authentication is on, and the client has named no user.
 *   -EKEYEXPIRED   The client's token is void.
 *   -EKEYREVOKED   The root is closed (auth_view.closed).
 *   -EACCES        The user lacks a right, or a certificate names no user. */
#ifndef TALLY_STORE_MACHINE_AUTH_RIGHTS_H
#define TALLY_STORE_MACHINE_AUTH_RIGHTS_H

#include "store/machine/auth/table.h"
#include "store/machine/command/command.h"
#include "store/machine/kv/txn.h"
#include "store/machine/state/lease.h"

/* The rights of one client. The pointers are valid until the view is refreshed. */
struct auth_rights {
	bool all; /* True if authentication is off, or if the user has the role root. */
	const struct auth_realm *realm; /* Both pointers are NULL if authentication is off. */
	const struct auth_user *user;
};

/* Looks up the rights of a client. The caller vouches for the client's name. */
int auth_rights_of(const struct auth_view *v, const struct command_client *client,
		   struct auth_rights *out);
bool auth_allows(const struct auth_rights *r, enum auth_access access,
		 const struct kv_range *range);
/* Checks all keys of a lease. A lease that does not exist has none. */
bool auth_allows_lease(const struct auth_rights *r, enum auth_access access, struct leases *leases,
		       uint64_t id);
/* Checks all steps of a transaction, whichever branches it takes. */
bool auth_allows_txn(const struct auth_rights *r, const struct kv_txn *t, struct leases *leases);

#endif
