/* users.h: translates uids to user names without blocking. Any thread may call these functions.
 *
 * A lookup can take long, because the user database may be on the network or on the daemon's own
 * mount. So a background thread does the lookups, and callers get the cached result. */
#ifndef TALLY_STORE_COMMAND_USERS_H
#define TALLY_STORE_COMMAND_USERS_H

#include <stdint.h>

#define USERS_NAME_BYTES 64

/* Starts to fill the name cache from /etc/passwd. Before this call, all names are unknown. Call it
 * after the last fork. */
void users_start(void);
/* Copies the user's cached name, truncated to fit, or an empty string if the name is unknown. A
 * name that is missing or over a minute old is looked up in the background. */
void users_name(uint32_t uid, char name[USERS_NAME_BYTES]);
/* Prefetches a user's name into the cache. Takes no lock if this thread's previous call had the
 * same uid. */
void users_expect(uint32_t uid);
/* Looks the name up in the user database, and blocks until the database answers. */
void users_look_up(uint32_t uid, char name[USERS_NAME_BYTES]);

#endif
