/* fault_run.h: injects one fault after another into a cluster of simulated hosts under a mixed
 * load. All checks run after each fault. The cluster tests and `make faults` use this module. */
#ifndef TALLY_TESTS_LIB_FAULT_RUN_H
#define TALLY_TESTS_LIB_FAULT_RUN_H

#include "tests/lib/faults.h"
#include "tests/lib/mixed_load.h"

#define CONVERGE_MS 10000

struct fault_run {
	struct cluster *cluster;
	struct mixed_config load;
	uint32_t leased; /* One bit for each node with consistency=leased. */
	/* One bit for each node that runs 0.9.0 until a fault restarts it. */
	uint32_t previous;
	bool etcd;     /* If true, the clients of etcd_load.h take part too. */
	int before_ms; /* How long the load runs before the fault, during it, and after healing. */
	int during_ms;
	int after_ms;
	int rounds; /* The number of completed rounds. */
	/* The totals of all rounds. */
	uint64_t writes, reads, serial_reads, unknown, lost, stale, duplicated;
	double load_seconds;
	double longest_convergence; /* In seconds. */
};

/* Sets up hosts and disks, and starts the daemons with a secret. If this machine cannot do that,
 * skips the test and prints the reason. */
void fault_run_up(struct fault_run *r, int nodes);
/* Injects one fault under load. Fails the test on a lost acknowledged write, a stale read, a
 * duplicated line, or a history that is not linearizable. Also fails the test if the nodes do not
 * converge within CONVERGE_MS after healing. */
void fault_run_round(struct fault_run *r, enum fault_kind kind, uint32_t random);
/* Makes the same checks for a round whose faults, described by `what`, the caller has injected and
 * healed. Frees the load, which must have stopped. */
void fault_run_check(struct fault_run *r, struct mixed_load *load, const char *what);

#endif
