/* admission.h: decides whether a command may be proposed, and how much it may store.
 *
 * Sizes are in bytes. Any thread may call these functions, unless a comment names a thread. */
#ifndef TALLY_STORE_SPACE_ADMISSION_H
#define TALLY_STORE_SPACE_ADMISSION_H

#include "store/command/op.h"
#include "store/health/clock_skew.h"
#include "store/health/disk_space.h"
#include "store/health/stall.h"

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

/* What each range adds to a write's content: at least its encoded offset and length. */
#define ADMISSION_RANGE_BYTES 16u

/* The space that a write needs, in bytes. */
struct space_need {
	uint64_t content; /* File content takes space in both the log and the store. */
	uint64_t records; /* Rewritten records take space only in the store. */
	uint32_t uid;
	/* The write is a step in the upload of a directory tree (a draft). Even a small step waits
	 * for log space. */
	bool draft;
};

struct admission_verdict {
	int error; /* 0, or the negative errno that refuses the command. The rest is then zero. */
	bool changes_files;     /* The command may make a revision, and so needs an author. */
	bool needs_chunks;      /* The command is a write that is too large for one log entry. */
	bool may_use_chunks;    /* It fits into one entry, but chunks are better on a slow link. */
	bool must_wait;         /* The command must wait in the throttle until there is space. */
	struct space_need need; /* It is set for each command that stores something. */
};

/* Decides what becomes of a command that is about to be proposed, and writes its space limits into
 * it. A command that is admitted counts against the free space from now on, so call this once. One
 * that needs chunks may wait long for its turn, and must call admission_claim_space then. */
struct admission_verdict admission_decide(struct admission *a, struct command *c);
/* Returns false if a write must wait for space. Otherwise counts its content against the log's free
 * space. `disk_limit` comes from admission_disk_limit. */
bool admission_claim_space(struct admission *a, const struct space_need *need, uint64_t disk_limit);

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
int admission_check_save(struct admission *a, const struct store_save *save);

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
/* Returns whether the store is short of space that compaction can free. */
bool quota_needs_compaction(struct admission *a, const struct mvcc_stats *stats);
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
