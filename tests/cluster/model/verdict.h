/* verdict.h: counts broken guarantees, and shows the first example of each. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_VERDICT_H
#define TALLY_TESTS_CLUSTER_MODEL_VERDICT_H

#include "tests/cluster/model/history.h"

/* verdict.c has the sentence of each guarantee. */
enum guarantee {
	DURABLE,
	UP_TO_DATE,
	WHOLE,
	STOP_PUBLISHES_NOTHING,
	RENAME_IS_WHOLE,
	READS_ALL,
	SENT_ONCE,
	EXIT_KEEPS_BYTES,
	KILL_IS_A_STOP,
	TRUNCATION_YIELDS,
	APPENDS_IN_ORDER,
	ONE_CREATOR,
	ONE_LOCK_HOLDER,
	AVAILABLE,
	DIRECTORY_STAYS,
	NEW_FILE_FOLLOWS,
	PATH_UP_TO_DATE,
	GUARANTEES
};

/* Reports that the call `witness` breaks a guarantee. The other two calls explain why, and may be
 * NULL. The first report of each guarantee prints the calls that matter to standard error. */
void verdict_broken(enum guarantee g, const struct call *witness, const struct call *cause,
		    const struct call *other_cause);
/* Returns the number of reports so far. */
int verdict_count(void);
/* Prints how often each guarantee was broken. */
void verdict_print_counts(void);
/* Forgets all broken guarantees. */
void verdict_reset(void);

#endif
