/* monitors.h: groups the modules that watch the members' liveness, links, clocks, disks, data
 * hashes, status and versions. It passes each received frame to the right module. */
#ifndef TALLY_STORE_HEALTH_MONITORS_H
#define TALLY_STORE_HEALTH_MONITORS_H

#include "store/health/clock_skew.h"
#include "store/health/cluster_version.h"
#include "store/health/contacts.h"
#include "store/health/delay.h"
#include "store/health/disk_space.h"
#include "store/health/hash_check.h"
#include "store/health/liveness.h"
#include "store/health/report.h"
#include "store/health/stall.h"

struct monitors {
	struct peers peers;
	struct liveness liveness;
	struct stall_monitor stall;
	struct contacts contacts;
	struct clock_monitor clocks;
	struct disk_monitor disks;
	struct hash_monitor hashes;
	struct report_monitor reports;
	struct cluster_version version;
	struct delay timer_delay; /* See struct member_report. */
	struct delay disk_delay;
};

/* Initializes all monitor modules in a zeroed struct. All arguments are borrowed for the lifetime
 * of that struct. The caller fills in `peers` as the network and Raft start. */
void monitors_init(struct monitors *m, const struct store_config *config, struct mvcc *mvcc,
		   struct apply *apply, pthread_mutex_t *status_mutex);
/* Passes a frame from another member to the monitor module that handles its kind, on the loop
 * thread. Returns false if no module handles that kind. */
bool monitors_receive(struct monitors *m, const struct peer_frame *frame);
/*
 * Returns whether a member can store new log entries, as the leader sees it. It can't if it does
 * not answer, if its disk is full, or if it lags and has said that it is unfit to lead, as after a
 * stall of its disk. `commit` is the leader's commit index.
 *
 * A full member still answers heartbeats, so Raft takes it for alive. Whoever counts on a member,
 * for a quorum or as the next leader, must ask here instead.
 */
bool monitors_member_is_usable(struct monitors *m, const struct raft_progress *member,
			       uint64_t commit, int64_t now_ns);

#endif
