/* table.h: the realms of all roots, as this node has applied them.
 *
 * Only the apply thread changes the table. It does so before any later revision becomes visible. So
 * a reader that takes a revision, and then looks here, gets rights that are at least as new. */
#ifndef TALLY_EXT_ETCD_USERS_TABLE_H
#define TALLY_EXT_ETCD_USERS_TABLE_H

#include "ext/etcd/users/realm.h"

#include <pthread.h>

#define AUTH_REALMS_MAX 64u

struct auth_table {
	pthread_mutex_t mutex; /* Guards `realms` and `count` against other threads. */
	struct auth_realm *realms[AUTH_REALMS_MAX];
	uint32_t count;
	_Atomic uint64_t version; /* This number rises with each change. It is never 0. */
	atomic_bool any_enabled;  /* True if authentication is on for any root. */
};

/* What the table says about one root. A zeroed view is ready for auth_view_refresh. */
struct auth_view {
	uint64_t version;
	struct auth_realm *realm; /* The root's realm, or NULL if it has never had one. */
	bool enabled;
	/* True if authentication is on for a root above or below this one. Clients of this root
	 * could get around that, so all are refused. */
	bool closed;
};

/* --- For the apply thread only --- */

void auth_table_init(struct auth_table *t);
void auth_table_done(struct auth_table *t);
/* Replaces all realms by those of a store. Returns -EBADMSG or an error of mvcc.h, and then leaves
 * the table as it is. */
int auth_table_load(struct auth_table *t, struct mvcc *m);
/* Returns true if the root has a realm, or if there is room for one more. */
bool auth_table_has_room(const struct auth_table *t, struct span root);
/* Stores an encoded state, and replaces the realm of its root. Call it between mvcc_begin and
 * mvcc_end. */
void auth_table_store(struct auth_table *t, struct mvcc *m, struct span encoded);

/* --- For any thread --- */

/* Updates the cached view of a root, taking the mutex only if the table has changed. v->closed
 * refuses all clients if a root above or below has authentication on, which they could bypass. */
void auth_view_refresh(struct auth_view *v, struct auth_table *t, struct span root);
void auth_view_done(struct auth_view *v);
/* Appends the roots with authentication on to `out`, each with a length prefix. */
void auth_table_enabled_roots(struct auth_table *t, struct writer *out);

#endif
