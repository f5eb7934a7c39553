/* gate.h: ensures that a recorded daemon is never killed between a call and its journal record.
 *
 * Otherwise the disk would have a change that the journal lacks. The next start would see that
 * change, and its records would not fit the modelled disk.
 *
 * A gate is a lock in a file that the daemon and the test both map. The daemon (record.c) holds a
 * read lock during each recorded call. The test takes the write lock before it kills the daemon.
 * Each run of a daemon needs a new gate. */
#ifndef TALLY_TESTS_POWER_GATE_H
#define TALLY_TESTS_POWER_GATE_H

#include <pthread.h>

/* Creates a gate in the file, replacing the gate of an earlier run. Aborts on failure. */
pthread_rwlock_t *gate_new(const char *file);
/* Waits until no recorded call is in flight, and kills the process with SIGKILL. */
void gate_kill(pthread_rwlock_t *gate, int pid);
void gate_free(pthread_rwlock_t *gate);

#endif
