/* share.h: how much of something limited one user may hold, so that no user can take all of it from the others. */
#ifndef TALLY_BASE_SHARE_H
#define TALLY_BASE_SHARE_H

#include <stdbool.h>
#include <stdint.h>

/* Of `total`, all users together hold `used`, and the user `uid` holds `own` of that. May this user have `more`?
 *
 * Root may have all that is free. Any other user may hold at most as much as is free afterwards: the first one half, the next one half of what that leaves. So
 * something remains for a user who has nothing yet, and for root. Nothing more is always allowed. */
static inline bool share_allows(uint32_t uid, uint64_t own, uint64_t used, uint64_t total,
				uint64_t more)
{
	uint64_t available = used < total ? total - used : 0;
	return more == 0 || (more <= available && (uid == 0 || own + more <= available - more));
}

#endif
