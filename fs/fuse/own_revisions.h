/* own_revisions.h: which revisions the commands of this mount made, for one thread that follows the
 * store's events. The kernel knows of those changes. */
#ifndef TALLY_FS_FUSE_OWN_REVISIONS_H
#define TALLY_FS_FUSE_OWN_REVISIONS_H

#include <stdbool.h>
#include <stdint.h>

struct own_revisions;

struct own_revisions *own_revisions_new(void);
/* NULL is fine for these two. */
void own_revisions_free(struct own_revisions *o);
/* In order. Any thread. */
void own_revisions_add(struct own_revisions *o, uint64_t revision);
/* Was it made here? Asked in order, too; what lies before is forgotten. A thread that is very far
 * behind hears yes for all that it missed. */
bool own_revisions_has(struct own_revisions *o, uint64_t revision);

#endif
