/* export.h: snapshots that clients fetch page by page (`tallyctl snapshot save`). Private to
 * store/.
 *
 * Each such download (an export) holds disk space (spool.h). So the number of exports is
 * limited, and idle exports expire. A client may request the last page again, because the answer
 * may get lost. Any thread may call these functions. One mutex guards all exports, also while a
 * page is read. */
#ifndef TALLY_STORE_SNAPSHOT_EXPORT_H
#define TALLY_STORE_SNAPSHOT_EXPORT_H

#include "store/mvcc/dump.h"

#define EXPORT_MAX 4
#define EXPORT_IDLE_NS INT64_C(60000000000)
#define EXPORT_LIFE_NS INT64_C(3600000000000)

struct exports;

/* Creates the table of snapshot downloads (exports). `seed` must differ for each start of the node,
 * so that export ids are not reused. `dir` is borrowed, and takes temporary files. */
struct exports *export_new(struct mvcc *m, const char *dir, uint64_t seed);
/* Ends all exports, and frees the table. `d` may be NULL. */
void export_free(struct exports *d);

/* Opens a snapshot of the applied state for a client to download. Appends the snapshot's
 * description (its manifest) to `manifest`. Waits for an LMDB commit. Returns -EBUSY if EXPORT_MAX
 * exports are open, and -EINPROGRESS while the snapshot could still have erased content. */
int export_begin(struct exports *d, int64_t now_ns, uint64_t *id, struct writer *manifest);
/* Reads page `number` (from 0) of a snapshot. The page begins at *at, and advances *at. *sum is the
 * checksum of all pages so far. Returns 1 if more pages follow, and 0 for the last page. Returns
 * -ENOENT if the export has ended, and -EINVAL unless the page is the next or the previous one. */
int export_page(struct exports *d, int64_t now_ns, uint64_t id, uint64_t number,
		struct dump_position *at, struct writer *chunk, uint32_t *sum);
void export_end(struct exports *d, uint64_t id);
/* Closes the downloads that are idle or too old. Does nothing if another thread holds the mutex, so
 * that the caller never waits for that thread's disk I/O. */
void export_expire(struct exports *d, int64_t now_ns);

#endif
