/* failover.h: measures how long a three-node cluster accepts no writes after its leader is
 * killed. */
#ifndef TALLY_TESTS_BENCH_FAILOVER_H
#define TALLY_TESTS_BENCH_FAILOVER_H

/* Kills the leader of an idle three-node cluster several times. Prints the times and records the
 * target (see report.h). Returns the number of failed rounds. */
unsigned bench_failover_run(void);

#endif
