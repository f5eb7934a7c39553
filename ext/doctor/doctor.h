/* doctor.h: `tallyctl doctor`, which finds faults of a node and its cluster. */
#ifndef TALLY_EXT_DOCTOR_DOCTOR_H
#define TALLY_EXT_DOCTOR_DOCTOR_H

#include "cmd/tallyctl/ctl.h"

/*
 * Points o->endpoints at the data directory of a configured node that does not run. This happens
 * if the user has named its mount point, or has named nothing and no node runs. Call it before
 * ctl_locate, which finds only nodes that run.
 */
void doctor_find_stopped_node(struct ctl_options *o);
/* Runs the command. Returns CTL_REFUSED if it has found a fault, and otherwise CTL_DONE. */
int ctl_doctor(struct ctl *ctl);

#endif
