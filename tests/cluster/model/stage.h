/* stage.h: what the processes of the load share, besides the history. Only the load uses it. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_STAGE_H
#define TALLY_TESTS_CLUSTER_MODEL_STAGE_H

#include "tests/cluster/model/history.h"

#include <stdatomic.h>

struct stage {
	char top[MACHINES][160]; /* The round's directory on each mount. */
	atomic_bool over;        /* True once the programs shall finish. */
	/* Counts up before a mount is told to end, and again when the next one answers. */
	atomic_int epoch[MACHINES];

	/* True while a fault is about to hit this machine. Programs can wait for it in the middle
	 * of a save, and `waiting` counts them. */
	atomic_bool fault_is_near[MACHINES];
	atomic_int waiting;
	/* True while a machine is away for long. Programs of the others leave its mount alone, or
	 * they would soon all wait for it. */
	atomic_bool away[MACHINES];
	atomic_int timeouts[MACHINES]; /* Counts the calls that got ETIMEDOUT. */

	/* Two programs of one machine that write to one file would mix their saves. So a machine
	 * has one writer at a time for each kind of file in a directory. */
	atomic_bool writing[MACHINES][DIRECTORIES][KINDS];
	atomic_int writers[DIRECTORIES][KINDS]; /* Counts the writers, which decides their file. */

	/* One program at a time renames. After a rename has failed, no other one follows. */
	atomic_bool renaming;
	atomic_int slot_of[DIRECTORIES];
};

extern struct stage *stage;

/* Replaces the stage with an empty one. */
void stage_reset(void);
/* Seeds `pick` in this process. */
void pick_seed(unsigned seed);
/* Returns a random number from 0 to count - 1. */
int pick(int count);
void nap_ms(int ms);

#endif
