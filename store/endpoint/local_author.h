/*
 * local_author.h: checks the author that a client of the unix socket claims to be.
 *
 * nanomsg does not tell which connection a message came from. So a claim must match the credentials
 * and the login uid of a process that is connected at that moment. Only one thread may use this.
 */
#ifndef TALLY_STORE_ENDPOINT_LOCAL_AUTHOR_H
#define TALLY_STORE_ENDPOINT_LOCAL_AUTHOR_H

#include "store/command/author.h"

/* Checks the user that a request names as its author against the processes connected to
 * `socket_path`. If none matches, *claim becomes the only connected client's user, or AUTHOR_NOBODY
 * if there is not exactly one. The names in *claim are always cleared. *last_fd remembers the
 * matching connection for the next call, and may start as any number. */
void local_author_check(const char *socket_path, int *last_fd, struct author *claim);

#endif
