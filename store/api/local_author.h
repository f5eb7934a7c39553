/*
 * local_author.h: checks the author that a client of the unix socket claims to be.
 *
 * nanomsg does not tell which connection a message came from. So a claim must match the credentials
 * and the login uid of a process that is connected at that moment. Only one thread may use this.
 */
#ifndef TALLY_STORE_API_LOCAL_AUTHOR_H
#define TALLY_STORE_API_LOCAL_AUTHOR_H

#include "store/command/author.h"

/*
 * Replaces a claim that no client of `socket_path` backs: by the only client, or else by
 * AUTHOR_NOBODY. Always clears the claimed names. *last_fd remembers the matching connection for
 * the next call, and may start as any number.
 */
void local_author_check(const char *socket_path, int *last_fd, struct author *claim);

#endif
