/* compactor.h: proposes compactions and cuts when history is too old or too large. Only the
 * leader's loop calls these functions.
 *
 * retain= deletes the history of all paths by age or by count. Size is limited by cuts instead
 * (store/mvcc/cut.h), so that the paths which take the space pay for it. */
#ifndef TALLY_STORE_RETENTION_COMPACTOR_H
#define TALLY_STORE_RETENTION_COMPACTOR_H

#include "store/mvcc/cut.h"
#include "store/health/clock_skew.h"
#include "store/health/disk_space.h"
#include "store/health/report.h"
#include "store/retention/retention.h"
#include "store/retention/submitter.h"

#include <pthread.h>

/* A search for costly paths. It reads all old history, so it has a thread of its own. */
struct cut_search {
	pthread_t thread;
	bool running; /* The thread has not been joined yet. */
	atomic_bool done, cancelled;
	struct cut_goal goal;
	/* Unless this is 0, the thread lowers goal.horizon to the revision of this time. */
	int64_t horizon_ns;
	struct cut_goal met; /* The last goal, if it was met without a cut. */
	struct writer cuts;  /* The result. */
	int error;
	int64_t took_ns;
};

struct compactor {
	/* This must be the first field, because its callback casts it to struct compactor. */
	struct store_op op;
	atomic_bool compacting; /* A command is in flight. */
	struct retention retention;
	struct cut_search search;
	/* The earliest times for the next search: for the budget, and for lack of space. */
	int64_t budget_search_ns, space_search_ns;
	/* The searches for space that have found nothing, since the store has had an excess. */
	unsigned empty_searches;
	bool warned_of_table;
	int64_t started_ns; /* When this node started. */
	const struct store_config *config;
	struct mvcc *mvcc;
	struct apply *apply;
	struct clock_monitor *clocks;
	const struct disk_monitor *disks;
	struct report_monitor *reports;
	struct submitter submitter;
};

struct compactor_input {
	int64_t now_ns;    /* The monotonic time. */
	int64_t agreed_ns; /* A time that a majority's wall clocks have reached, or 0. */
	struct mvcc_stats stats;
	/* The longest retain= of all members. */
	struct retain_option retain;
	uint64_t limit;     /* The limit for live data plus history, or 0 for none. */
	uint64_t disk_size; /* The size of the disk that limits writes, or 0 if unknown. */
};

/* Proposes a command or starts a search if one is due. No command may be in flight. */
void compactor_step(struct compactor *compactor, const struct compactor_input *in);
/* Takes a step with the real clocks and disks. The leader's loop calls it ten times a second. */
void compactor_tick(struct compactor *compactor);
/* Ends a running search, and frees its result. Call it when the node does not lead, and before the
 * store is closed. */
void compactor_stop(struct compactor *compactor);

#endif
