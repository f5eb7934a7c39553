/* compactor.h: proposes compactions when history is too old or too large. */
#ifndef TALLY_STORE_NODE_SERVER_COMPACTOR_H
#define TALLY_STORE_NODE_SERVER_COMPACTOR_H

#include "store/node/monitor/clock_skew.h"
#include "store/node/monitor/disk_space.h"
#include "store/node/server/retention.h"
#include "store/node/server/submitter.h"

struct compactor {
	/* This must be the first field, because its callback casts it to struct compactor. */
	struct store_op op;
	atomic_bool compacting; /* A compaction command is in flight. */
	struct retention retention;
	const struct store_config *config;
	struct mvcc *mvcc;
	struct apply *apply;
	struct clock_monitor *clocks;
	const struct disk_monitor *disks;
	struct submitter submitter;
};

struct compactor_input {
	int64_t now_ns;    /* The monotonic time. */
	int64_t agreed_ns; /* A time that a majority's wall clocks have reached, or 0. */
	struct mvcc_stats stats;
	uint64_t limit; /* The limit for live data plus history, or 0 for none. */
	bool disk_is_short;
};

/* Proposes a compaction if one is due. None may be in flight. */
void compactor_step(struct compactor *compactor, const struct compactor_input *in);
/* Takes a step with the real clocks and disks. The leader's loop calls it ten times a second. */
void compactor_tick(struct compactor *compactor);

#endif
