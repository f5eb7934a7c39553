/* lag.h: applies TEST_LAG_MS to the daemons of a test (tests/cluster/lag.c). cluster.c calls these
 * functions. They do nothing if the variable is unset, empty or 0. */
#ifndef TALLY_TESTS_LIB_LAG_H
#define TALLY_TESTS_LIB_LAG_H

/* Puts the library into this process's LD_PRELOAD, so that it also reaches the daemons that scripts
 * start. Fails the test if the library is missing, or if the variable is not a number. */
void lag_prepare(void);
/* Fails the test unless the running daemon `pid` has loaded the library. */
void lag_check(int pid);

#endif
