/* load.h: runs random programs on three mounts, and injects faults meanwhile. All calls and faults
 * go into the history (history.h).
 *
 * The seed decides what each process chooses. The scheduler decides how the processes interleave.
 * These functions fail the running test when a wait times out. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_LOAD_H
#define TALLY_TESTS_CLUSTER_MODEL_LOAD_H

#include "tests/cluster/model/history.h"
#include "tests/lib/cluster.h"

/* The mount options of the cluster. No call times out, but a long pause costs a machine its
 * locks. */
#define LOAD_OPTIONS "timeout=60s,lock_ttl=1s"
/* With these options, the mounts and their locks outlive every fault. */
#define LOAD_KEPT_OPTIONS "timeout=60s,lock_ttl=60s,keep_mount=120s"
/* With these, the store can fill. All machines but PATIENT_MACHINE get the second line too. */
#define LOAD_HARSH_OPTIONS LOAD_KEPT_OPTIONS ",quota=64M"
#define LOAD_IMPATIENT_OPTIONS "timeout=1s"

/* Resets the history, makes the round's directories, and starts the programs. */
void load_begin(struct cluster *c, int round, unsigned seed);
/* Waits until the programs have made this many more calls, or have filled the history. */
void load_run(int calls);
/* Injects a fault on a random machine. All daemons run again when the function returns. */
void load_fault(enum op fault);
/* Lets the programs finish, and then reads each file once more. */
void load_end(void);
/* Kills the programs that a failed test has left, and calls cluster_teardown. */
int load_teardown(void **state);

#endif
