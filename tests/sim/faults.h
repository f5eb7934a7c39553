/* faults.h: the fault schedule. Each run enables a random subset of the fault kinds, so that faults
 * occur both alone and in combination. */
#ifndef TALLY_TESTS_SIM_FAULTS_H
#define TALLY_TESTS_SIM_FAULTS_H

#include "tests/sim/machine.h"

/* Injects faults from now until `until_ns`. */
void faults_begin(int64_t until_ns);
/* Reports that a machine starts Raft now. In some runs, its first frames are then lost. */
void faults_note_start(struct machine *m);
/* Ends all faults for good, and starts every machine that can run. */
void faults_heal(void);
/* Pauses a machine, unless the run must be free of such faults now. */
void faults_pause(struct machine *m, int64_t ns);
/* Fills the disk of a machine that is sweeping, prolongs its sweep, or lets it die soon. */
void faults_strike_sweep(struct machine *m);

#endif
