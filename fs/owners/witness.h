/* witness.h: the thread `owners` on a node without a mount. tallyctl stores IDs through such a node
 * too, so it binds its names and takes part in the conversion like any other. */
#ifndef TALLY_FS_OWNERS_WITNESS_H
#define TALLY_FS_OWNERS_WITNESS_H

struct fs;
struct store;

/* Starts the thread. Returns 0 or a negative errno, and sets *out in both cases. */
int owners_witness_start(struct store *s, struct fs **out);
/* Stops the thread and frees its state. Call it before store_stop. */
void owners_witness_stop(struct fs *fs);

#endif
