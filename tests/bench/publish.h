/* publish.h: publish and rollback of 5,000 files on three nodes, beside rsync to the mount. Returns
 * how much could not be measured. */
#ifndef TALLY_TESTS_BENCH_PUBLISH_H
#define TALLY_TESTS_BENCH_PUBLISH_H

unsigned bench_publish_run(void);

#endif
