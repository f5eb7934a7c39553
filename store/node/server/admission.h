/* admission.h: decides whether a command may be proposed, and how much it may store.
 *
 * Sizes are in bytes. Any thread may call these functions, unless a comment names a thread. */
#ifndef TALLY_STORE_NODE_SERVER_ADMISSION_H
#define TALLY_STORE_NODE_SERVER_ADMISSION_H

#include "store/node/monitor/clock_skew.h"
#include "store/node/monitor/disk_space.h"
#include "store/node/monitor/stall.h"

struct admission {
	const struct store_config *config;
	struct mvcc *mvcc;
	struct apply *apply;
	struct disk_monitor *disks;
	const struct clock_monitor *clocks;
	const struct stall_monitor *stall;
	uint32_t own_uid;                   /* The user who runs this node. */
	atomic_uint_fast64_t refused_bytes; /* The space that the last refused write needed. */
	atomic_uint replacements; /* How many files root has deleted, and not replaced yet. */
};

/* Returns 0 if a command may be proposed, or the negative errno for its caller. The command's space
 * limits must be filled in (quota_stamp_budget). */
int admission_check(struct admission *a, const struct command *c);
/* Returns -ENOSPC if this node's disk is full while a majority continues without it, or if the
 * members that have free space and answer are no majority. Returns -ETIMEDOUT if commits have
 * stalled for any other reason. */
int admission_check_quorum(const struct admission *a);
/* These functions check this node's clock, return the quota, and check a write against the limits.
 * store.h has their contracts: store_check_clock, store_quota, store_admit, store_admit_value and
 * store_admit_save. */
int admission_check_clock(const struct admission *a);
uint64_t admission_quota(const struct admission *a, uint32_t uid);
int admission_check_bytes(struct admission *a, uint64_t bytes, uint32_t uid);
int admission_check_value(struct admission *a, struct span key, uint64_t size, uint32_t uid);
struct store_save;
int admission_check_save(struct admission *a, const struct store_save *save);

/* Returns whether the command sets file timestamps from the clock of the node that issues it. */
bool admission_sets_times(const struct command *c);
/* Returns the encoded size of the command's ranges and value. */
size_t admission_content_bytes(const struct command *c);
/* Returns whether the command is a write that is too large for one log entry. */
bool admission_needs_chunks(const struct command *c);

/* Returns the count of all bytes ever stored (apply_written) at which a member's disk is full for
 * this user. Each measurement of the disks changes it. A write must use one reading both for its
 * wait and for its budget. Otherwise it could skip the wait, and then be refused. */
uint64_t admission_disk_limit(const struct admission *a, uint32_t uid);
/* Writes into the command the space limits that apply enforces (c->checks.budget and
 * c->space). */
void quota_stamp_budget(struct admission *a, struct command *c, uint64_t disk_limit);
/* Returns whether the user has space for a chunked write of this size, besides those in flight. It
 * counts twice, as chunks and as the file. */
bool quota_allows_stage(struct admission *a, uint64_t bytes, uint32_t uid);
/* Returns whether a write of this size should wait until compaction has freed space. */
bool quota_awaits_compaction(struct admission *a, uint64_t bytes, uint32_t uid,
			     uint64_t disk_limit);
/* Returns whether the store is short of space that compaction can free. */
bool quota_needs_compaction(struct admission *a, const struct mvcc_stats *stats);
/* Estimates the size of the records that a command rewrites, from this node's index of keys. The
 * command's space limits must be filled in. */
uint64_t quota_estimate(struct admission *a, const struct command *c);
/* Returns whether the store counts as full under quota=, because the last write that was refused
 * for lack of space would still not fit. */
bool quota_is_reached(struct admission *a, const struct mvcc_stats *stats);
/* Frees space if the store is full of deleted or replaced files that users keep open, by revoking
 * one user's access to such files. Root's are exempt. The loop thread calls it. */
void quota_limit_holds(struct admission *a, const struct mvcc_stats *stats);

/* Reserves `bytes` of disk space for a chunked write, or returns -ENOSPC. *counted holds the
 * write's current reservation, and starts at 0. */
int admission_reserve_disk(struct admission *a, uint64_t bytes, uint64_t *counted, uint32_t uid);
/* Releases the reservation of a chunked write that has ended. */
void admission_release_disk(struct admission *a, uint64_t counted);
/* Returns whether a member's disk is full, or has no space for the last refused write. */
bool admission_disk_is_full(const struct admission *a);

#endif
