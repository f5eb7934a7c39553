/*
 * progress.h: a progress bar on stderr, shown only on a terminal. There is one bar at a time, and
 * only the main thread may draw it.
 */
#ifndef TALLY_CMD_TALLYCTL_PROGRESS_H
#define TALLY_CMD_TALLYCTL_PROGRESS_H

#include <stdint.h>

/* Draws the bar, at most ten times a second. `total_bytes` may be an estimate, so the bar stays
 * below 100%. If it is 0, only the amount and the rate are shown. `label` must outlive the bar. */
void progress_show(const char *label, uint64_t done_bytes, uint64_t total_bytes);
/* Shows a line of printable text in place of the bar. An empty text erases it. */
void progress_line(const char *text);
/* Shows "Waiting for WHAT (3 s)" once a wait that began at the monotonic time `since_ns` has lasted
 * for a second, unless a bar or a progress_line is shown. Call it in each round of the wait. On any
 * thread but the main one, this function and the next do nothing. */
void progress_wait(const char *what, int64_t since_ns);
/* Erases the line of progress_wait, if it is shown. */
void progress_wait_end(void);
/* Draws the bar at 100% and ends its line. Call this when the work has succeeded. */
void progress_finish(void);
/* Ends the line of the progress bar, or erases a progress_line, so that a message can follow. While
 * neither is shown, this does nothing, and any thread may call it. */
void progress_break(void);

#endif
