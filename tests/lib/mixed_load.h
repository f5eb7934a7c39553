/* mixed_load.h: threads that use a cluster through its mounts, as many programs would. The threads
 * record every outcome, and a final check compares the outcomes with the files.
 *
 * Each round has its own directory, with six kinds of files:
 *   c  Counters. One thread writes each counter, and all threads read it. A read is stale if it is
 *      below a value acknowledged before the read began.
 *   u  Exclusively created files with unique names. An acknowledged file that is missing is lost.
 *   a  Logs to which all threads append lines. A line can be lost or duplicated.
 *   w  Files that the nodes overwrite. The nodes also create x files exclusively, rename them to y,
 *      and delete them. Only the linearizability checker judges these files.
 *   s  Files that all threads replace by a rename to NAME@if@REV, and read.
 *   e  Entries (NAME@lease@TTL), which must exist from their write until their close.
 *
 * On the writer's machine, other threads may see a file half written or not yet committed. So each
 * shared file has one node that never writes it, and only that node reads it. All nodes read a
 * counter, but only reads on other nodes than the writer's enter the history. All kinds except u
 * and e also go through lincheck.h.
 *
 * Counters are also read serially, over each node's local endpoint. A serial read must not go back
 * in time within one run of a node. It must also show every write acknowledged through that node's
 * mount. */
#ifndef TALLY_TESTS_LIB_MIXED_LOAD_H
#define TALLY_TESTS_LIB_MIXED_LOAD_H

#include "tests/lib/cluster.h"

struct mixed_load;

struct mixed_config {
	int threads_per_node;
	/* The target rate of all threads together. 0 means as fast as possible. */
	int writes_per_second;
	uint32_t seed;
	/* If true, the last thread of each node only reads, in one burst. The others wait for
	 * mixed_start_writers, because no node takes a read lease beside steady writers. */
	bool bursts;
	int burst_pause_ms; /* Slows those readers down, by this time per recorded read. */
};

struct mixed_result {
	uint64_t writes; /* Acknowledged writes. */
	uint64_t reads;  /* Answered linearizable reads. */
	uint64_t serial_reads;
	uint64_t unknown; /* Writes that may or may not have taken effect. */
	uint64_t failed;  /* Operations that certainly had no effect. */
	uint64_t lost;
	uint64_t stale;
	uint64_t duplicated;
	uint64_t serial_broken;  /* Serial reads that went back in time or missed a write. */
	uint64_t longest_gap_ms; /* The longest time without an acknowledged write on any node. */
	bool linearizable; /* False if the checker failed or gave up. `report` then has details. */
	char report[4096];
	/* Describes the first lost, stale, duplicated or serial_broken case. Empty if there is
	 * none. */
	char first[512];
};

/* Creates the round's directory and starts the threads. The cluster must be healthy. */
struct mixed_load *mixed_begin(struct cluster *c, const struct mixed_config *config, int round);
/* Lets the writers of a load with `bursts` begin, except on one node. On a node that is cut off,
 * a waiting writer would lock the directory, and so keep the reader from using its lease. */
void mixed_start_writers(struct mixed_load *l, int except);
/* Reports that a node has stopped or started, so its serial reads may go back in time once. Any
 * thread may call this. */
void mixed_node_restarted(struct mixed_load *l, int node);
/* Returns the number of writes acknowledged so far. */
uint64_t mixed_acknowledged(const struct mixed_load *l);
/* Returns the number of linearizable reads answered so far. */
uint64_t mixed_reads(const struct mixed_load *l);
/* Stops the threads after their current operations. The cluster need not be healthy. */
void mixed_stop(struct mixed_load *l);
/* Reads the files back through every running mount, checks the results, and frees `l`. The cluster
 * must be healthy. */
void mixed_check(struct mixed_load *l, struct mixed_result *out);

#endif
