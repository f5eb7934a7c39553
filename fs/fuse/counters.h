/* counters.h: request counters, updated by metrics.c and printed by fs/virtual/metrics_text.c. */
#ifndef TALLY_FS_FUSE_COUNTERS_H
#define TALLY_FS_FUSE_COUNTERS_H

#include "base/histogram.h"
#include "fs/fuse/metrics.h"

#include <stdalign.h>

#define METRICS_LINE 64 /* The size of a CPU cache line, in bytes. */

struct metrics_operation_counts {
	alignas(METRICS_LINE) _Atomic uint64_t requests;
	_Atomic uint64_t errors;
	struct histogram durations;
};

struct metrics {
	struct metrics_operation_counts operations[METRICS_COUNT];
};

#endif
