/*
 * mutex.h: a distributed mutex, built as in etcd. Each waiter creates the key NAME/LEASE-ID,
 * attached to its own lease. The key with the lowest create revision owns the mutex. Each other
 * waiter watches only its predecessor, so a release wakes one waiter.
 */
#ifndef TALLY_CMD_TALLYCTL_MUTEX_H
#define TALLY_CMD_TALLYCTL_MUTEX_H

#include "cmd/tallyctl/keepalive.h"

struct ctl_mutex {
	struct keepalive *keepalive;
	char key[PROTOCOL_KEY_MAX + 32];
	/*
	 * The create revision of this process's waiter key. It orders the waiters, and serves as a
	 * fencing token.
	 */
	uint64_t revision;
};

/*
 * Joins the queue of the mutex `name` with a key that holds `value`, and waits for ownership. After
 * CTL_DONE, the caller owns the mutex until its lease is lost. Any other result has printed an
 * error, and leaves nothing to release.
 */
int ctl_mutex_lock(struct ctl *ctl, const char *name, const char *value, uint64_t ttl_s,
		   struct ctl_mutex *out);
/* Releases the mutex by revoking its lease. */
void ctl_mutex_unlock(struct ctl_mutex *c);

#endif
