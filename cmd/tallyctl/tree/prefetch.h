/* prefetch.h: reads old versions of files in batches (REQUEST_VERSIONS). The caller announces what
 * it may need, and then asks in the same order, skipping what it likes. A version never changes, so
 * this only saves round trips. What a batch lacks, the caller reads with a GET. */
#ifndef TALLY_CMD_TALLYCTL_TREE_PREFETCH_H
#define TALLY_CMD_TALLYCTL_TREE_PREFETCH_H

#include "cmd/tallyctl/ctl.h"

/* A zeroed struct fetches contents. All fields but `text` are private. */
struct prefetch {
	struct span text; /* Unless this is empty, the node only counts it in each version. */
	struct prefetch_item *items;
	size_t count, capacity;
	size_t next;  /* The item after the last one that was asked for. */
	size_t first; /* The item with which the batch in `call` begins. */
	size_t used;  /* How many items of that batch were asked for. */
	struct client_call call;
	bool refused; /* True if the node has refused a batch, as 0.9.0 does. */
};

/* Announces a version. `key` is borrowed until prefetch_clear. */
void prefetch_add(struct prefetch *p, struct span key, uint64_t revision);
/* Sets *out to the node's answer for a version, which is valid until the next call, or to NULL if
 * there is none. Returns an enum ctl_exit, and has printed any error. `p` may be NULL. */
int prefetch_get(struct ctl *ctl, struct prefetch *p, struct span key, uint64_t revision,
		 const struct kv **out);
/* Forgets all announcements, and frees the memory. The struct can be used again. */
void prefetch_clear(struct prefetch *p);

#endif
