/* node.h: what a running node tells about owners. store/replica/owners_io.c implements it. Any
 * thread may call these functions. */
#ifndef TALLY_STORE_OWNERS_NODE_H
#define TALLY_STORE_OWNERS_NODE_H

#include "store/owners/id_map.h"

struct store;

#define OWNERS_OBSTACLE_BYTES 160u

/* Returns the name under which the history records this node's changes. */
const char *store_node_name(const struct store *s);
enum owners_mode store_owners_mode(const struct store *s);
/* Returns accounts_are_mixed for this node and its table. */
bool store_owners_are_mixed(struct store *s, const struct accounts *table);
/* Appends an ACCOUNT_MEMBER for each member. */
void store_list_members(struct store *s, struct writer *list);
/* Returns the number of members, or 0 unless all have recorded their accounts. */
unsigned store_recorded_members(struct store *s, const struct accounts *table);
/* Returns true if the cluster can't start to go by names yet, and describes what it waits for. */
bool store_owners_must_wait(struct store *s, const struct accounts *table,
			    char obstacle[OWNERS_OBSTACLE_BYTES]);
/* Returns true if this node is about to make a cluster without numbers go by names. */
bool store_owners_start_soon(struct store *s, const struct accounts *table);
/* Appends the line "owners" of @status. */
void store_owners_status(struct store *s, struct writer *out);

#endif
