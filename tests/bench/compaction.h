/* compaction.h: measures how compaction slows concurrent writers. */
#ifndef TALLY_TESTS_BENCH_COMPACTION_H
#define TALLY_TESTS_BENCH_COMPACTION_H

/* Fills a store with `versions` versions of a tenth as many keys. Then 8 clients overwrite files,
 * first for `seconds` without compaction, then while nine tenths of the versions are compacted.
 * Returns the number of failed measurements. */
unsigned bench_compaction_run(unsigned versions, double seconds);

#endif
