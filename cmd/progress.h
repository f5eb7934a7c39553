/* progress.h: a progress bar on stderr, if that is a terminal. There is one bar at a time. Main thread only. */
#ifndef TALLY_CMD_PROGRESS_H
#define TALLY_CMD_PROGRESS_H

#include <stdint.h>

/* Draws the bar, at most ten times a second. `total_bytes` may be an estimate: the bar stays below 100%. `label` must outlive the bar. */
void progress_show(const char *label, uint64_t done_bytes, uint64_t total_bytes);
/* The work has succeeded: leaves the bar at 100%. */
void progress_finish(void);
/* Ends the line of the bar, if there is one, so that a message can follow. Any thread may call it while there is no bar. */
void progress_break(void);

#endif
