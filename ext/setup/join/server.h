/* server.h: a member's side of a join. A joining machine sends a message (a knock) that asks the
 * member to connect back, and a new thread serves each valid one. The owner calls new, start, stop
 * and free in this order, from one thread. A NULL server is allowed in stop and free. */
#ifndef TALLY_EXT_SETUP_JOIN_SERVER_H
#define TALLY_EXT_SETUP_JOIN_SERVER_H

#include "store/store.h"

/* The limit on joins in progress at one member. Further requests to join are dropped. */
#define JOIN_SERVER_SESSIONS_MAX 16u

/* The cluster's secret and settings, which a member hands to each joining machine. The server
 * borrows all of them until join_server_free. */
struct join_offer {
	const struct secret *secret;
	const char *secret_file;
	const char *mountpoint; /* The cluster's mount point, or an empty string. */
	const char *options;    /* The mount options that do not depend on the machine. */
};

struct join_server;

struct join_server *join_server_new(const struct join_offer *offer);
/* Begins to serve machines that ask to join. Requests that arrived before this call were
 * dropped. */
void join_server_start(struct join_server *j, struct store *s);
/* Handles a message from the Raft port that may be a joining machine's first message. Returns false
 * if it is not, or if its token is not of this cluster. `server` is the struct join_server. Any
 * thread may call this. It never blocks. */
bool join_server_knock(void *server, struct span message);
/* Handles a message from the port of client=, which may be the first message of a machine with a
 * mirror's token (mirror.h). Returns true if `answer` holds the reply. Call it only after
 * join_server_start, and while the store runs. It never blocks. */
bool join_server_knock_mirror(void *server, struct span message, struct writer *answer);
/* Aborts all joins in progress. Call it before store_stop. It can block for several timeout=
 * periods. */
void join_server_stop(struct join_server *j);
/* Frees the server. Call this after store_close, when no request to join can arrive any more. */
void join_server_free(struct join_server *j);

#endif
