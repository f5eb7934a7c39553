/* copy_service.h: starts and ends the on-change that keeps an adopted copy in step. A function that
 * returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_COPY_SERVICE_H
#define TALLY_CMD_TALLYCTL_SETUP_COPY_SERVICE_H

#include "cmd/tallyctl/ctl.h"

/* Stops the unit that copy_service_start will start. The caller holds the copy's lock, so no pass
 * is cut short, and none records the unit's old options again. */
int copy_service_stop(const struct ctl *ctl, const char *local);
/* Enables and restarts the unit of the recorded copy `local`, or else prints the command to run.
 * The caller must not hold the copy's lock. */
int copy_service_start(const struct ctl *ctl, const char *local);
/* Ends each copy of the node with this data directory. The files stay. */
void copy_service_end_all(const struct ctl *ctl, const char *data);
/* Runs `adopt` with --end, --repair or --follow. These need no node. */
int copy_service_run(const struct ctl_options *o);

#endif
