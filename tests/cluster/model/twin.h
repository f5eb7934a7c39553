/* twin.h: makes each call on a mount and in a local directory, and compares the results.
 *
 * All calls come from one machine, so the local directory is an exact model. Many descriptors are
 * open at once, on few files. When all are closed, another machine must have the same files. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_TWIN_H
#define TALLY_TESTS_CLUSTER_MODEL_TWIN_H

enum twin_side { TWIN_MOUNT, TWIN_LOCAL, TWIN_OTHER_MOUNT, TWIN_SIDES };

/* Makes up to 50 random calls in a new directory below each of `tops`, and returns their count.
 * After a difference, it prints the calls and returns -1. The process should then exit, because
 * descriptors stay open. */
int twin_run(const char *const tops[TWIN_SIDES], unsigned seed);

#endif
