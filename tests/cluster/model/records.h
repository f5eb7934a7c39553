/* records.h: the bytes that programs write and read.
 *
 * Each write(2) writes one record. A record is a row of cells, and each cell has the number of the
 * call and its own offset in the record. So any part of a file names the call that made it. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_RECORDS_H
#define TALLY_TESTS_CLUSTER_MODEL_RECORDS_H

#include "tests/cluster/model/history.h"

#define CELL_BYTES 8

/* Chooses the size of a record. Most have one cell, and some lie near a size at which tallyfs
 * takes another path. About one in `large_odds` has 384 KiB or more. */
int record_pick_size(int large_odds);
/* Returns the record of this write. It is valid until the next call. */
const char *record_of(const struct call *write);
/* Reads the whole file into the pieces of `read`. Returns 0, or -1 with errno set. */
int records_read(int fd, struct call *read);

#endif
