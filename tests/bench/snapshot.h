/* snapshot.h: measures the snapshot transfer to a follower that was down while `mib` MiB were
 * written.
 *
 * The benchmark reports the duration, and the effect on small writes on the leader. It also reports
 * where the transfer resumes after the follower is killed halfway. bench_snapshot_run returns the
 * number of failed measurements. */
#ifndef TALLY_TESTS_BENCH_SNAPSHOT_H
#define TALLY_TESTS_BENCH_SNAPSHOT_H

unsigned bench_snapshot_run(unsigned mib);

#endif
