/* checks.h: the checks of doctor. Each function adds its results to `f`. */
#ifndef TALLY_EXT_DOCTOR_CHECKS_H
#define TALLY_EXT_DOCTOR_CHECKS_H

#include "cmd/tallyctl/ctl.h"
#include "ext/doctor/findings.h"
#include "cmd/tallyctl/service/node_config.h"
#include "store/health/report.h"

/* Checks a local node's key file, disk and mount point. `answers` is true if it runs. A
 * running member reports its own disk space, but a mirror (a read-only node) does not. */
void check_machine(struct findings *f, const struct node_config *c, bool answers);
/* Checks that some member has a recent backup, and that a local timer has not failed. `v` has no
 * members if the node does not answer. */
void check_backups(struct findings *f, const struct node_config *c, const struct overview *v);
/* Warns if a git repository in /etc, such as etckeeper's, includes the mount. */
void check_etckeeper(struct findings *f, const struct node_config *c);
/* Warns of mounts over files of the mount. The local node must answer. */
void check_covered(struct findings *f, struct ctl *ctl, const struct node_config *config);
/* Warns of links into the mount, and of outdated variants, in the copies of a node that answers. */
void check_copy_files(struct findings *f, const struct ctl *ctl, const struct node_config *config);
/* Checks the options and the services of this machine's copies. It needs no running node. */
void check_copies(struct findings *f);
/* Warns of each copy of this member whose built-in recipe has changed since it was defined. */
void check_definitions(struct findings *f, const struct ctl *ctl);
/* Checks that no process watches the mount with inotify(7) while that option is off. The search
 * ends after `timeout_ns` of CPU time. */
void check_inotify(struct findings *f, const struct node_config *c, int64_t timeout_ns);
/* Checks the free space of one disk. `where` names a member or a directory. */
void check_disk(struct findings *f, const char *where, uint64_t free_bytes, uint64_t disk_bytes);

/* Checks each link between the members in both directions, from their reports. */
void check_network(struct findings *f, const struct overview *v);
/* Warns of members that are up, but are slow or lose packets. */
void check_speed(struct findings *f, const struct overview *v);
/* Checks that a running local node accepts connections at its member address. */
void check_listener(struct findings *f, const struct overview *v);
/* Warns of ports that don't listen as configured, from the answer to STATUS_LOSSES. */
void check_port_states(struct findings *f, struct span status);
/* Tries the addresses in DATA/node, for a local node that is down or knows no members yet. */
void check_known_addresses(struct findings *f, const struct node_config *c, bool answers);

/* Warns if the health code of the node `name` says that its keeper has died. That is the process
 * that holds the mount open during a restart (keep_mount=). */
void check_keeper(struct findings *f, const char *name, enum health_code code, const char *health);
/* Checks the majority, and the members' health, clocks, disks, versions and options. */
void check_members(struct findings *f, const struct overview *v);

/* Checks for dropped saves and marked files, from a node's answer to STATUS_LOSSES. `log`
 * says where the daemon's log is. */
void check_saves(struct findings *f, struct span status, const char *log);
/* Warns of each lost lock in a node's status answer to STATUS_LOSSES. */
void check_locks(struct findings *f, struct span status);
/* Checks, through a member, that lack of space does not keep the history shorter than retain=. */
void check_owners(struct findings *f, struct ctl *ctl);
void check_history(struct findings *f, struct ctl *ctl);
/* Checks, through a member, that the mount does not show keys that etcd's roles protect. If etcd's
 * authentication is off, checks instead that no member's etcd port is open to everyone. */
void check_etcd_auth(struct findings *f, struct ctl *ctl, const struct overview *v,
		     const struct node_config *local);

/* Checks a running mirror, from the text of its @status file. */
void check_mirror(struct findings *f, struct span status);
/* Checks, through a member, that no mirror is missing or refused. */
void check_fleet(struct findings *f, struct ctl *ctl);
/* Checks the reports of copies from all machines. Adds no result if there are none. */
void check_copy_reports(struct findings *f, struct ctl *ctl);

#endif
