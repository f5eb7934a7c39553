/* world.h: simulated time, randomness and the event trace.
 *
 * A process has one world at a time, and the seed determines everything in it. Time stands still
 * while any thread runs, and jumps to the next event when none can run. */
#ifndef TALLY_TESTS_SIM_WORLD_H
#define TALLY_TESTS_SIM_WORLD_H

#include <stdbool.h>
#include <stdint.h>

#define MS 1000000ll
#define SECOND 1000000000ll
#define NEVER INT64_MAX

enum trace { TRACE_OFF, TRACE_EVERY_EVENT };

/* Starts a new world at time 0. */
void world_begin(uint64_t seed, enum trace trace);
uint64_t world_seed(void);
/* Returns true if every event is printed. */
bool world_prints(void);
int64_t world_now(void);
/* Runs events and threads up to `until_ns`. Returns false if a check has failed. */
bool world_run(int64_t until_ns);

/* Schedules a call of fn(arg, tag) at `time_ns`, outside all simulated threads. */
void at(int64_t time_ns, void (*fn)(void *arg, uint64_t tag), void *arg, uint64_t tag);

uint64_t draw(void);
/* Returns a random number from 0 to below - 1. */
uint64_t draw_below(uint64_t below);
/* Returns a random number between `from` and `to`, inclusive. */
int64_t draw_between(int64_t from, int64_t to);
/* Returns true with probability 1 / `in`, and never if `in` is 0. */
bool one_in(uint64_t in);

/* --- the trace --- */

enum happening {
#define HAPPENING(name, text, report) HAPPENED_##name,
#include "tests/sim/happenings.h"
#undef HAPPENING
	HAPPENINGS_COUNT
};

/* Records a trace event. Counts it, and adds it to the run's hash and to the recent events. Prints
 * it if tracing is on. `machine` counts from 1, and 0 means no machine. */
void happened(enum happening what, uint32_t machine, uint64_t a, uint64_t b);
uint64_t world_hash(void);
uint64_t world_count(enum happening what);
/* Returns the name of an event kind, or NULL if the summary omits that kind. */
const char *happening_name(enum happening what);

/* Reports a violated invariant, with the seed and the recent events. This ends the run. */
void violated(const char *format, ...) __attribute__((format(printf, 1, 2)));
bool world_is_violated(void);
/* Between these two calls, violated() does nothing. This is for a deliberate split brain. */
void world_ignore_violations(void);
void world_report_violations(void);

#endif
