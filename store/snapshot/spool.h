/* spool.h: a snapshot that costs a bounded amount of disk, however slowly it is read. Private to
 * store/.
 *
 * A dump keeps LMDB from reusing pages, so each write makes the store's file grow. A spool begins
 * as a dump. Once the store has moved on, a thread copies the chunks to a file without a name, and
 * closes the dump. If the disk has no space for that file, the snapshot is dropped when the store's
 * file gets too large. One thread at a time may use a spool. */
#ifndef TALLY_STORE_SNAPSHOT_SPOOL_H
#define TALLY_STORE_SNAPSHOT_SPOOL_H

#include "store/mvcc/dump.h"

struct spool;

/* Opens a snapshot like mvcc_dump_open, and starts a thread that may later move it to a file in
 * `dir`, which is copied. The other functions also work like those of a dump. */
int spool_open(struct mvcc *m, const char *dir, struct spool **out);
struct span spool_manifest(const struct spool *s);
/* Appends the chunk at *at to `out`, and advances *at. Returns 1 if more follow, 0 if not, the
 * cause (usually -ENOSPC) if the snapshot was given up, and -ESTALE if its file cannot be read. *at
 * must be the start of the stream or the end of a chunk; otherwise the result may be -EINVAL. */
int spool_read(struct spool *s, struct dump_position *at, struct writer *out);
/* Releases the store immediately, and the file in the background. `s` may be NULL. */
void spool_close(struct spool *s);

#endif
