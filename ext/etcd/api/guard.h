/* guard.h: identifies the user of a call, and checks that user's rights on this node. This header
 * is private to ext/etcd/api/.
 *
 * These checks authorize only reads. Writes are authorized when they are applied, against the
 * client that etcd_command puts into the command. */
#ifndef TALLY_EXT_ETCD_API_GUARD_H
#define TALLY_EXT_ETCD_API_GUARD_H

#include "ext/etcd/users/rights.h"
#include "ext/etcd/api/service.h"

/* Returns this node's newest users and roles for the etcd_root=, valid until the next guard_* call.
 * A view that is `closed` refuses all clients. */
const struct auth_view *guard_view(struct etcd_service *service);
/* Verifies the client's token, and gets its newest rights. They are valid as long as the view. */
enum etcd_error guard_identify(struct etcd_call *call, struct auth_rights *out);
/* Works like guard_identify, but finishes the call with the error. Returns true on success. */
bool guard_require_user(struct etcd_call *call, struct auth_rights *out);
/* Finishes the call with "permission denied" unless `allowed` is true. Returns `allowed`. */
bool guard_require(struct etcd_call *call, bool allowed);
/* Calls `then` once this node knows the client. A node that lags would refuse a new token, so it
 * passes a read barrier before refusing. Without a valid user, the call is finished. */
void guard_admit(struct etcd_call *call, void (*then)(struct etcd_call *call));
/* Returns true if a barrier should come before the rights are checked. That holds unless
 * authentication is off, or the node has no quorum. */
bool guard_wants_barrier(struct etcd_call *call);
/* Checks a range for a client that guard_identify has accepted earlier. The token may have expired
 * since, so that a watch or a wait for a lock can outlive it, but the user must still exist and
 * have the permission. */
enum etcd_error guard_recheck(struct etcd_call *call, enum auth_access access,
			      const struct kv_range *range);
/* Returns the user named by the call's verified token, or by its certificate if it has no token. */
struct command_client guard_client(const struct etcd_call *call);

#endif
