/* leased_reads.h: lets a test prove that its readers use a read lease. */
#ifndef TALLY_TESTS_LIB_LEASED_READS_H
#define TALLY_TESTS_LIB_LEASED_READS_H

#include "tests/lib/cluster.h"

/* Waits until node i has answered a read of another thread under a lease. Returns false after
 * CLUSTER_WAIT_MS. Any thread may call this. */
bool leased_reads_await(const struct cluster *c, int i);

#endif
