/* server.h: a member's side of a join. It answers each valid knock in a thread of its own.
 *
 * The owner calls new, start, stop and free in this order, from one thread. A NULL server is
 * allowed in stop and free. */
#ifndef TALLY_STORE_JOIN_SERVER_H
#define TALLY_STORE_JOIN_SERVER_H

#include "store/store.h"

/* The limit on joins in progress. Further knocks are dropped. */
#define JOIN_SERVER_SESSIONS_MAX 16u

/* What a new machine gets. The server borrows all of it until join_server_free. */
struct join_offer {
	const struct secret *key;
	const char *key_file;
	const char *mountpoint; /* The cluster's mount point, or an empty string. */
	const char *options;    /* The mount options that do not depend on the machine. */
};

struct join_server;

struct join_server *join_server_new(const struct join_offer *offer);
/* Begins to answer knocks. Earlier ones were dropped. */
void join_server_start(struct join_server *j, struct store *s);
/* Takes a message from the port for members. Returns false if it is not a knock with a token of
 * this cluster. `server` is the struct join_server. Any thread may call this. It never blocks. */
bool join_server_knock(void *server, struct span message);
/* Ends all joins in progress. Call it before store_stop. It can wait for a few times timeout=. */
void join_server_stop(struct join_server *j);
/* Call this after store_close, when no knock can arrive any more. */
void join_server_free(struct join_server *j);

#endif
