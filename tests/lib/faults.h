/* faults.h: injects real faults into a cluster of simulated hosts (netns.h), and heals them. Only
 * the main thread may call these functions. */
#ifndef TALLY_TESTS_LIB_FAULTS_H
#define TALLY_TESTS_LIB_FAULTS_H

#include "tests/lib/cluster.h"

enum fault_kind {
	FAULT_CUT_FOLLOWER, /* All packets to and from a follower are dropped. */
	FAULT_CUT_LEADER,
	FAULT_LEADER_DEAF,   /* The leader can send, but receives nothing. */
	FAULT_LEADER_MUTE,   /* The leader can receive, but its packets are dropped. */
	FAULT_LINK_DOWN,     /* One node's network interface goes down. */
	FAULT_LOSS,          /* Every node loses a fifth of its incoming packets. */
	FAULT_DISORDER,      /* netem delays, duplicates and reorders packets. */
	FAULT_STOP_FOLLOWER, /* The node gets SIGSTOP. */
	FAULT_STOP_LEADER,
	FAULT_KILL_FOLLOWER, /* The node gets SIGKILL. Healing restarts it. */
	FAULT_KILL_LEADER,
	FAULT_KILL_ALL,
	FAULT_TWO_LOST,  /* Of five nodes, a follower is cut off and the leader is killed. */
	FAULT_MINORITY,  /* Of five nodes, the leader and a follower reach only each other. */
	FAULT_ONE_WAY,   /* A follower's packets reach only the leader. */
	FAULT_DISK_LOST, /* A follower is killed, and restarts with an empty disk. */
	FAULT_FOLLOWER_ROLLED_BACK, /* Healing restarts the node from an older copy of its disk. */
	FAULT_LEADER_ROLLED_BACK,
	/* One node's disk fills up. The node reports this, and resumes when space is free. */
	FAULT_DISK_FULL,
	FAULT_DISKS_FULL, /* The disks of all nodes but one fill up. */
	/* One node's wall clock jumps ahead or back by a minute to a month. Healing resets it. */
	FAULT_WRONG_CLOCK,
	FAULT_KINDS
};

const char *fault_name(enum fault_kind kind);

/* Returns true if reads must keep working during this fault. */
bool fault_lets_read(enum fault_kind kind);

/* Mounts an ext4 loop device of `megabytes` on each node's data directory. Call this before
 * starting the nodes. Returns NULL, or the reason for the failure. */
const char *faults_disks(struct cluster *c, int megabytes);
/* Discards what such a disk has not synced, as a power cut does, and mounts it again. The node's
 * daemon and keeper must have ended. */
void faults_lose_unsynced(struct cluster *c, int node);
/* Returns NULL, or the reason why this fault cannot be injected here. Call this after netns_up and
 * faults_disks. */
const char *fault_missing(const struct cluster *c, enum fault_kind kind);

struct mixed_load;
struct fault {
	enum fault_kind kind;
	int victim;     /* The affected node, or -1 for all nodes. */
	long ahead_s;   /* The clock offset for FAULT_WRONG_CLOCK. */
	bool fills_log; /* With full disks, the log's preallocated space is used up too. */
	bool reboots;   /* The node starts once more between its snapshot and the rollback. */
	char what[96];  /* A description for reports. */
};

/* Injects the fault into a healthy cluster. `random` chooses the victim where there is a choice.
 * For full disks, waits until the nodes report the condition. */
struct fault fault_begin(struct cluster *c, enum fault_kind kind, uint32_t random);
/* Undoes the fault. Returns as soon as the links are restored and the killed nodes are mounted
 * again. Reports each restart to `load`, which may be NULL. */
void fault_heal(struct cluster *c, const struct fault *f, struct mixed_load *load);

#endif
