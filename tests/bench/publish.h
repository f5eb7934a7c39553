/* publish.h: compares `tallyctl publish` and `rollback` of 5,000 files on three nodes with rsync to
 * the mount. It also compares a local copy of 10,000 files with rsync from the mount.
 * Each function returns the number of failed measurements. */
#ifndef TALLY_TESTS_BENCH_PUBLISH_H
#define TALLY_TESTS_BENCH_PUBLISH_H

unsigned bench_publish_run(void);
unsigned bench_copy_run(void);

#endif
