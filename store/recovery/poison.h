/* poison.h: names the log entry that a process was applying when it crashed.
 *
 * All members apply the same entries, so one entry can crash them all at each start. The operator
 * then needs its index for `tallyctl recover --before`. */
#ifndef TALLY_STORE_RECOVERY_POISON_H
#define TALLY_STORE_RECOVERY_POISON_H

#include <stdint.h>

/* Installs handlers for abort(3) and the signals of faults. They log one line if the crashing
 * thread applies an entry, and then pass the signal on. Call it once, before any thread starts.
 * Only one thread at a time may then apply entries. */
void poison_watch(void);
/* The calling thread applies the entry `index` between these two calls. */
void poison_begin_entry(uint64_t index);
void poison_end_entry(void);

#endif
