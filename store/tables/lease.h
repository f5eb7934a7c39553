/* lease.h: leases as in etcd. A lease has a TTL, and a put can attach a key to it. When the lease
 * is revoked or expires, its keys are deleted in one revision.
 *
 * Leases and attached keys are replicated state. Timers are not: only the leader's timers count,
 * and most renewals change nothing else (leases_prolong). A new leader restarts all timers, so no
 * lease expires early. A renewal through the log raises the lease's replicated renewal count. A
 * proposed expiry carries that count, and apply ignores the expiry if the count has changed.
 *
 * A lease with file locks can outlive its TTL. It is then *expired*, which is replicated state too.
 * An expired lease exists and keeps its locks, but has no keys. Only a command revives it.
 * store/apply/expired_lease.c has the rules.
 *
 * A client of etcd's API sees only the leases of its scope, a nonzero number that stands for its
 * etcd_root=. The leases of locks, drafts and tallyctl have the scope 0.
 *
 * Callers pass in the time. Only apply changes the table, between mvcc_begin and mvcc_end. Any
 * thread may read it. */
#ifndef TALLY_STORE_TABLES_LEASE_H
#define TALLY_STORE_TABLES_LEASE_H

#include "store/mvcc/mvcc.h"

#define LEASES_MAX 65536u
#define LEASE_TTL_S_MAX (365u * 86400u)
/* An expired lease is revoked after this time. A new leader restarts the count. */
#define LEASE_GRACE_S 86400u
/* The leader proposes a lease's expiry again if it has not been applied within this time. */
#define LEASE_AGAIN_NS INT64_C(2000000000)

struct leases;

struct leases *leases_new(void);
void leases_free(struct leases *l);
/* Reloads the lease table from the store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int leases_load(struct leases *l, struct mvcc *m);

/* --- For the apply thread only --- */

/* Returns a lease's renewal count, or 0 if the lease does not exist. */
uint64_t leases_renewals(struct leases *l, uint64_t id, uint32_t *ttl_s);
bool leases_full(struct leases *l);
/* Returns true if no further lease with a scope fits. The remaining slots are reserved for
 * locks. */
bool leases_full_for_scopes(struct leases *l);
/* Returns the lowest id of an expired lease, or 0. */
uint64_t leases_first_expired(struct leases *l);
/* Returns true if an existing lease is not expired yet, and has neither keys nor a scope. */
bool leases_may_linger(struct leases *l, uint64_t id);
bool leases_has_key(struct leases *l, struct span key);
/* Returns the id of the lease to which a key is attached, or 0. */
uint64_t leases_of_key(struct leases *l, struct span key);
/* Calls fn for each key of a lease. A key's memory is valid until the key is detached or the
 * lease is revoked. */
int leases_each_key(struct leases *l, uint64_t id, int (*fn)(void *ctx, struct span key),
		    void *ctx);

/* These functions change the table and the store. leases_grant needs an unused id, and the
 * others need an existing lease. `renewals` is the first renewal count, and is not 0. */
void leases_grant(struct leases *l, struct mvcc *m, uint64_t id, uint32_t ttl_s, uint64_t renewals);
void leases_set_scope(struct leases *l, struct mvcc *m, uint64_t id, uint64_t scope);
/* Raises the renewal count, and revives the lease if it is expired. */
void leases_renew(struct leases *l, struct mvcc *m, uint64_t id);
/* Raises the renewal count, and marks the lease as expired. leases_may_linger must be true. */
void leases_expire(struct leases *l, struct mvcc *m, uint64_t id);
/* Deletes a lease and its list of attached keys. The caller deletes the keys themselves. */
void leases_revoke(struct leases *l, struct mvcc *m, uint64_t id);
/* Attaches a key to a lease that is not expired, and detaches it from any other lease. */
void leases_attach(struct leases *l, struct mvcc *m, uint64_t id, struct span key);
void leases_detach(struct leases *l, struct mvcc *m, struct span key);

/* --- Expiry --- */

struct lease_due {
	uint64_t id;
	uint64_t renewals;
};
enum leases_role { LEASES_AS_FOLLOWER, LEASES_AS_LEADER };
/* Restarts the timers of renewed leases, or of all leases if `term` or `role` has changed. Every
 * node must call this often. On the leader, it writes up to `max` leases whose timers have run out
 * to `due`, and returns their number. */
uint32_t leases_tick(struct leases *l, int64_t now_ns, uint64_t term, enum leases_role role,
		     struct lease_due *due, uint32_t max);
/* Adds `by_ns` to each running timer, up to its whole TTL. */
void leases_postpone(struct leases *l, int64_t now_ns, int64_t by_ns);
/* Restarts a lease's timer on the leader. Returns false if the lease does not exist, if it is
 * expired, or if leases_tick has reported it as due. */
bool leases_prolong(struct leases *l, uint64_t id, int64_t now_ns);
/* Sets a lease's timer on a follower to the leader's value. An unknown id is ignored. */
void leases_set_expiry(struct leases *l, uint64_t id, int64_t until_ns);

/* --- For any thread --- */

bool leases_any(struct leases *l);
/* Returns the renewal count of a lease if it is expired, and otherwise 0. A LEASE_REVOKE with that
 * count fails with -ESTALE if the lease was revived in between. */
uint64_t leases_expired(struct leases *l, uint64_t id);
/* Returns the scope of a lease, or 0 if the lease does not exist. */
uint64_t leases_scope(struct leases *l, uint64_t id);

/* Gets a lease's TTL and its remaining time on this node's clock, or returns -ENOENT. Appends
 * the attached keys to `keys` as length-prefixed strings, unless `keys` is NULL. An expired lease
 * exists, and has no time left. */
int leases_get(struct leases *l, uint64_t id, int64_t now_ns, uint32_t *ttl_s,
	       int64_t *remaining_ns, struct writer *keys);
/* Appends the id of each lease to `ids`, as a u64. */
void leases_list(struct leases *l, struct writer *ids);
/* Works like leases_list, but begins with the lease that expires first on this node's clock. */
void leases_list_by_expiry(struct leases *l, int64_t now_ns, struct writer *ids);

#endif
