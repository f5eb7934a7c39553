/* id_map.h: translates between one machine's user and group IDs and the cluster's (accounts.h).
 *
 * A map is one-to-one, so code that only compares IDs need not know of it. Where the numbers agree,
 * it changes nothing. `kind` is ACCOUNT_USER or ACCOUNT_GROUP. */
#ifndef TALLY_STORE_OWNERS_ID_MAP_H
#define TALLY_STORE_OWNERS_ID_MAP_H

#include "store/owners/accounts.h"

struct id_map;

/* Makes the map of a machine with the accounts `local`. Before the start of the table, it
 * translates nothing. */
struct id_map *id_map_new(const struct accounts *table, const struct accounts *local,
			  enum owners_mode mode);
void id_map_free(struct id_map *m); /* `m` may be NULL. */
uint32_t id_map_to_cluster(const struct id_map *m, enum account_kind kind, uint32_t id);
uint32_t id_map_to_local(const struct id_map *m, enum account_kind kind, uint32_t id);
bool id_map_has_name(const struct id_map *m, enum account_kind kind, uint32_t local_id);

/* --- This process's map, which any thread may use. At first, it translates nothing. --- */

/* Replaces the map by `m`, which it takes over. Returns whether a translation has changed. */
bool ids_install(struct id_map *m);
/* Names the eventfd that makes a mount's thread follow the table, or -1 for none, and the stamp of
 * the table from which that thread has made the map. */
void ids_set_follower(int wake_fd, uint64_t stamp);
/* Wakes that thread, and waits up to a second until it has followed the table with this stamp. */
void ids_await_follower(uint64_t stamp);
bool ids_differ(void);
bool ids_has_user(uint32_t local_uid);
uint32_t uid_to_cluster(uint32_t uid);
uint32_t gid_to_cluster(uint32_t gid);
uint32_t uid_to_local(uint32_t uid);
uint32_t gid_to_local(uint32_t gid);
/* These translate the entries of an ACL in place. */
void acl_to_cluster(struct writer *acl);
void acl_to_local(struct writer *acl);
/* Returns whether `r` has an old number that may now stand for another account (legacy.h). */
bool ids_are_ambiguous(struct mvcc *m, const struct record *r);

#endif
