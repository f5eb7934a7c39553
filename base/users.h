/* users.h: the names of this machine's users, for threads that must not wait. Any thread.
 *
 * A look-up can take long: the user database may be on a network, or on the daemon's own mount. So
 * a thread of its own looks names up, and callers get what is known by now. */
#ifndef TALLY_BASE_USERS_H
#define TALLY_BASE_USERS_H

#include <stdint.h>

#define USERS_NAME_BYTES 64

/* Begins with the users of /etc/passwd. Until this call no name is known. Call it after the last fork. */
void users_start(void);
/* The user's name, cut to fit; empty if it is not known yet. A name that is missing, or a minute old, is looked up for later calls. */
void users_name(uint32_t uid, char name[USERS_NAME_BYTES]);
/* The name may be needed soon. Takes no lock if this thread asked for the same user last time. */
void users_expect(uint32_t uid);
/* Asks the user database, and waits for it. */
void users_look_up(uint32_t uid, char name[USERS_NAME_BYTES]);

#endif
