/* user_share.h: limits each user's share of a resource, so that no user can exhaust it for the
 * others. */
#ifndef TALLY_STORE_TABLES_USER_SHARE_H
#define TALLY_STORE_TABLES_USER_SHARE_H

#include <stdbool.h>
#include <stdint.h>

/* Writes by users of etcd's API are charged to a uid in this range, chosen by a hash of the user
 * name. The range is far above the uids that systems assign, and ends before (uid_t)-2. */
#define ETCD_UID_FIRST 0xff000000u
#define ETCD_UID_COUNT 0x00fffffeu

static inline bool user_is_of_etcd(uint32_t uid)
{
	return uid >= ETCD_UID_FIRST && uid - ETCD_UID_FIRST < ETCD_UID_COUNT;
}

/* Returns true if the user `uid` may take `more` units of a resource of size `total`. All users
 * together have taken `used` units, and this user has `own` of them.
 *
 * Root may take all that is free. Any other user may have at most as much as remains free
 * afterwards. So the first user can get half, the next user a quarter, and something remains for
 * newcomers and root. A request for 0 units always succeeds. */
static inline bool user_share_allows(uint32_t uid, uint64_t own, uint64_t used, uint64_t total,
				     uint64_t more)
{
	uint64_t available = used < total ? total - used : 0;
	return more == 0 || (more <= available && (uid == 0 || own + more <= available - more));
}

#endif
