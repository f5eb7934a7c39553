/* save_io.h: tells the mount what has become of a save of this node. The answers hold as far as
 * this node has applied the log. Any thread may call these functions. */
#ifndef TALLY_STORE_REPLICA_SAVE_IO_H
#define TALLY_STORE_REPLICA_SAVE_IO_H

#include "store/history/save_outcome.h"
#include "store/store.h"

/* Returns whether the cluster has data of the held save `number` of this run of the node. */
bool store_holds_save(struct store *s, uint64_t number);
/* Returns SAVE_STILL_HELD if that is so for trace->hold, and else works like save_outcome_find. */
enum save_outcome store_save_outcome(struct store *s, const struct save_trace *trace,
				     struct record *version);

#endif
