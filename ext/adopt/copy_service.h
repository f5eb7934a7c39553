/* copy_service.h: starts and stops the service that keeps an adopted copy in sync. */
#ifndef TALLY_EXT_ADOPT_COPY_SERVICE_CTL_H
#define TALLY_EXT_ADOPT_COPY_SERVICE_CTL_H

#include "ext/adopt/copy/options.h"

/* Refuses a copy whose units systemd could not name. Returns an enum ctl_exit. */
int copy_service_check(const struct ctl *ctl, const struct copy_options *o);
/* Enables and starts the unit of a recorded copy, or else prints the command to run. The caller
 * must not hold the copy's lock. Returns an enum ctl_exit, and has printed any error. */
int copy_service_start(struct ctl *ctl, const struct copy_options *o);
/* Waits a few seconds at most until the other members have noticed a new definition of the copy
 * `name`, so that the next `status` does not call them in sync. */
void copy_service_await_others(struct ctl *ctl, const char *name);
/* Tells a node with a new data directory of its copies, so that `status` lists stopped ones. */
void copy_service_register_all(const char *data);
/* Unadopts each copy of the node with this data directory. The files stay. */
void copy_service_unadopt_all(const struct ctl *ctl, const char *data);
/* Returns true if a process keeps the copy in sync, with or without systemd. */
bool copy_service_is_reporting(const struct copy_options *o);

#endif
