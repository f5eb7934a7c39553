/* clients.h: the simulated clients of every machine's store. Their operations and results form a
 * history, which must be linearizable. */
#ifndef TALLY_TESTS_SIM_CLIENTS_H
#define TALLY_TESTS_SIM_CLIENTS_H

#include "store/command/paths.h"
#include "tests/sim/machine.h"

struct client_habits {
	uint32_t per_machine;
	uint32_t keys;
	int64_t pause_ns_max; /* The longest pause between operations. */
	uint32_t read_percent;
	uint32_t large_permille; /* The share of writes that are large enough to need staging. */
	/* Also use transactions, leases, compaction and watches (uses.h). */
	bool uses_more;
};

void clients_begin(const struct client_habits *habits);
/* Starts the machine's clients, once its daemon is up. */
void clients_start(struct machine *m);
/* Waits until all clients of the machine have ended. Call it on a thread of the machine. */
void clients_await_end(struct machine *m);
void clients_machine_died(struct machine *m);
/* Submits a command and waits for its result. Call it on a thread of the machine. The caller must
 * free result->reply. If `sequence` is not NULL, it receives the command's sequence number. */
int clients_submit(struct machine *m, const struct command *command, struct command_result *result,
		   uint64_t *sequence);
/* Waits for the barrier of a linearizable read. Call it on a thread of the machine. Returns 0 or
 * the barrier's error. */
int clients_read(struct machine *m);
/* Reads a random key, if it is inside the paths, and adds the read to the history. Call it on a
 * thread of a mirror. */
void clients_read_key(struct machine *m, const struct mirror_paths *paths);
/* Ends the workload. One client on each machine makes a final write, and retries until it
 * succeeds. */
void clients_finish(void);
/* Checks that the final write succeeded on each running machine. */
void clients_check_finished(void);
/* Checks that the history is linearizable. */
void clients_check_history(void);

#endif
