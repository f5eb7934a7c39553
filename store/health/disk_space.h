/* disk_space.h: tracks how much more data the members' disks can take.
 *
 * Each node measures its own disk ten times a second, and informs the others. The majority of the
 * voters with the most free space caps quota=, so writes are refused before those disks fill. Any
 * other member that is full counts as down.
 *
 * Each disk keeps a reserve, because even deleting needs log entries and copies of LMDB's pages.
 * Overwrites may use a part of the reserve until compaction has freed their old versions. */
#ifndef TALLY_STORE_HEALTH_DISK_SPACE_H
#define TALLY_STORE_HEALTH_DISK_SPACE_H

#include "base/codec.h"
#include "raft/raft.h"
#include "raft/wal/wal.h"
#include "store/apply/apply.h"
#include "store/command/op.h"
#include "store/config.h"
#include "store/health/liveness.h"
#include "store/health/peers.h"
#include "store/mvcc/mvcc.h"

#include <stdatomic.h>

/* One measurement of this node's disk. Sizes are in bytes. */
struct disk_measurement {
	uint64_t size;
	uint64_t free;
	uint64_t reusable;  /* The size of the free pages in LMDB's file. */
	uint64_t buffered;  /* The size of the data that is applied, but not yet in LMDB. */
	uint64_t deleting;  /* The space that tombstones for all live keys would take. */
	uint64_t log;       /* The size of the Raft log. */
	uint64_t queued;    /* The size of the entries that wait to be written to the log. */
	uint64_t log_room;  /* The space that the log has allocated, and no write has claimed. */
	bool no_segment;    /* The disk lacks the space or the inode for another log segment. */
	bool full;          /* The store is waiting for disk space. */
	bool log_full;      /* The log is waiting for disk space. */
	bool flushed;       /* All applied entries are durable in LMDB. */
	uint64_t compacted; /* See mvcc_stats.reclaimed. */
	uint64_t written;   /* The count of all bytes ever stored (apply_written). */
	/* A snapshot has failed. Only applying something clears this; freeing space does not. */
	bool snapshot_failed;
	bool lags; /* Another member has stored over one log segment more than this one. */
};

struct free_space {
	uint64_t left; /* How many more bytes of data the disk can take. */
	/* The same, plus the usable part of the reserve. */
	uint64_t left_with_reserve;
	uint64_t size; /* The size of the disk in bytes. */
	/* The member has physically deleted the history below this revision. If the cluster's
	 * compact revision is higher, the member will soon free more space. */
	uint64_t compacted;
	/* The member's count of all bytes ever stored (apply_written) at the measurement. Later
	 * writes will still take space on its disk. */
	uint64_t written;
};
/* Returns the space for new data: the free space, minus what buffered writes, deleting all keys and
 * the log's growth may need, and minus the reserve. Overwrites may use 3/4 of the reserve. */
struct free_space disk_space_of(const struct disk_measurement *d);

/* The size of the store in bytes. */
struct store_usage {
	uint64_t used; /* Live data plus history. */
	uint64_t live;
};
/* Returns the limit that one disk sets for live data plus history. It leaves space for a snapshot,
 * unless the live data is too large for that. Returns UINT64_MAX if the store takes less than an
 * eighth of the disk, as compaction would hardly help. */
uint64_t disk_history_limit(struct free_space bytes, struct store_usage usage);
/* Returns whether to trim the Raft log early, because it takes space that the disk needs soon. */
bool disk_log_is_long(const struct disk_measurement *d);
/* Returns how many bytes the Raft log may take until the next measurement. The log can be trimmed
 * only after LMDB has committed its entries. So a log that left no space for that commit would keep
 * the disk full for ever. */
uint64_t disk_log_growth_max(const struct disk_measurement *d);
/* Returns the segment size with which the whole log takes at most a fifth of a small disk. */
uint32_t disk_segment_bytes(uint64_t disk_size);
struct statvfs;
enum disk_user { DISK_AS_USER, DISK_AS_ROOT };
/* Returns whether root, or another user, has the space and the inode for one more log segment. */
bool disk_fits_segment(const struct statvfs *st, enum disk_user user);

/* The free space that a member has last reported. */
struct disk_table_entry {
	uint64_t id; /* The id of the member, or 0 if the slot is free. */
	struct free_space bytes;
	int64_t heard_ns;
};

struct disk_table {
	struct disk_table_entry members[STORE_MEMBERS_MAX];
};

/* A member's disk no longer counts after this time without a message. */
#define DISK_FORGET_NS LIVENESS_SILENT_NS

/* Stores a member's report in its slot, or else in the slot with the oldest report. */
void disk_table_record(struct disk_table *r, uint64_t id, struct free_space bytes, int64_t now_ns);

/* The limits for writes, set by the majority of the voters that has the most free space. */
struct disk_limits {
	struct disk_table_entry fullest; /* The fullest disk of that majority. */
	/* That majority is full when apply_written, the total of bytes stored, reaches this. */
	uint64_t written_max;
};
/* Returns the write limits of the majority with the most free space, or zeros if no voter counts.
 * `written` is the total of bytes ever stored. A voter without a recent report is assumed to have
 * the disk `assumed`, or is left out if that is NULL. */
struct disk_limits disk_table_limits(const struct disk_table *r, const struct raft_members *members,
				     const struct disk_table_entry *assumed, uint64_t written,
				     int64_t now_ns);

/* Returns the highest disk_history_limit that a majority of the voters allows, so that a minority
 * of full disks never shortens the history. A voter sets no limit if it has no recent report, or
 * has not yet deleted the history below `compact_rev`. */
uint64_t disk_table_history_limit(const struct disk_table *r, const struct raft_members *members,
				  struct store_usage usage, uint64_t compact_rev, int64_t now_ns);
/* Returns whether so many voters have reported a full disk that the others are no majority, even if
 * the silent ones have space. Only then do deletions go to full disks. */
bool disk_table_majority_is_full(const struct disk_table *r, const struct raft_members *members,
				 int64_t now_ns);

/* The payload of a PEER_DISK_SPACE frame is u64 left, left_with_reserve, size and compacted, and
 * then u64 written unless that is 0. A longer payload is a status report (PEER_REPORT in
 * report.h). */
void disk_space_encode(struct writer *w, struct free_space bytes);
/* Decodes that payload. Returns -EBADMSG if it is malformed. */
int disk_space_decode(struct span payload, struct free_space *out);

/* The number of disk measurements in one second. */
#define DISK_MEASUREMENTS 10u

/* The disk monitor measures this node's disk, and combines the result with those of the other
 * members. The loop thread calls its functions. Any thread may use the atomic fields. Sizes are in
 * bytes. */
struct disk_monitor {
	const struct peers *peers;
	const struct store_config *config;
	struct mvcc *mvcc;
	struct apply *apply;
	struct disk_table room;
	bool full;          /* The result of disk_is_full for this node. */
	bool log_stands;    /* The log accepts no entries for lack of space. */
	bool unfit_to_lead; /* This node is full, but a majority has free space. */
	int64_t sent_ns;    /* The time at which this node last reported its free space. */
	int64_t heard_ns;   /* The time of the last report from any other member. */
	int64_t contact_ns; /* The time since which such reports have come without a long pause. */
	/* The most that live data plus history could take on the members' disks, for each disk
	 * measurement of the last second. An item is 0 if the disks allowed more than quota=. */
	uint64_t capacities[DISK_MEASUREMENTS];
	uint32_t measurements;
	/* The recent maximum of the live data. If the limit for history followed the live data
	 * down, an accidental `rm -r` would delete the history that undoes it. */
	uint64_t live_peak;
	/* The bytes that the Raft log may still take before the next measurement. */
	uint64_t log_growth_left;

	/* This node's disk is full and a majority continues without it, so it refuses writes. */
	atomic_bool left_out;
	/* The reachable voters with free space are not a quorum, so this node refuses writes. */
	atomic_bool lacks_quorum;
	/* The id of a member with no space for new data (this node if it is one), or 0. */
	atomic_uint_fast64_t full_member;
	atomic_bool known;             /* The disk has been measured at least once. */
	atomic_uint_fast64_t own_size; /* The size of this node's disk. */
	atomic_uint_fast64_t own_free; /* The free space on this node's disk. */
	atomic_bool log_is_long; /* The Raft log takes space that this node's disk needs soon. */
	atomic_uint_fast64_t fullest_member; /* The id in disk_limits.fullest. */
	atomic_uint_fast64_t fullest_size;   /* The size of that member's disk. */
	atomic_uint_fast64_t left;           /* How much new data the fullest disk can take. */
	/* The same, plus the usable part of the reserve. */
	atomic_uint_fast64_t left_with_reserve;
	atomic_uint_fast64_t live; /* The size of the live data at the last measurement. */
	/* The limit for live data plus history, or 0 for no limit. */
	atomic_uint_fast64_t capacity;
	/* A disk is full when apply_written, the total of bytes stored, reaches this value. */
	atomic_uint_fast64_t written_max;
	/* The count of all bytes ever stored (apply_written) at the last disk measurement. */
	atomic_uint_fast64_t written_last;

	/* The following counters hold the bytes of recent writes, which the disk measurements
	 * cannot show yet. The writing threads add to them. */
	/* The bytes of file content that were let into the Raft log since the last disk
	 * measurement. throttle.c delays writes when this grows too fast. */
	atomic_uint_fast64_t log_taken;
	/* The bytes of file content that this node has accepted since the last disk measurement. */
	atomic_uint_fast64_t admitted;
	/* The same for the previous interval between two measurements. */
	atomic_uint_fast64_t admitted_before;
	/* The disk space that large writes in progress, which are sent in chunks, still need. */
	atomic_uint_fast64_t staged;
};

/* Measures the disk, informs the other members, and updates the limits. Call it ten times a second.
 * Fills `stats` with the store's statistics. Returns false if the disk cannot be measured.
 * `snapshot_failed` says that this node needs a snapshot that it could not store. */
bool disk_monitor_tick(struct disk_monitor *m, struct wal_writer *writer, bool snapshot_failed,
		       struct mvcc_stats *stats, int64_t now_ns);
/* Records another member's free space, and notes when such reports resume after a long pause. */
void disk_monitor_receive(struct disk_monitor *m, uint64_t id, struct free_space bytes,
			  int64_t now_ns);
/* Returns the limits set by the disks of a majority. `self` is this node's own measurement. A
 * silent voter counts as down only while other members are still heard. Otherwise this node may be
 * the one that is cut off, so it assumes that the voter's disk is like its own. This keeps a full
 * member from counting towards the majority just because its report arrived first. */
struct disk_limits disk_monitor_limits(const struct disk_monitor *m,
				       const struct raft_members *members,
				       const struct disk_table_entry *self, int64_t now_ns);
/* Returns whether a member has recently reported that even its reserve is used up. */
bool disk_monitor_reports_full(const struct disk_monitor *m, uint64_t id, int64_t now_ns);
/* Counts a frame of this size, whose entries or commands go into the Raft log. */
void disk_monitor_note_received(struct disk_monitor *m, uint64_t bytes);
/* Returns whether this node must accept no new entries until the next measurement. */
bool disk_monitor_log_must_wait(const struct disk_monitor *m);
/* Returns the limit for live data plus history, or 0 for none. The members' disks can lower it
 * below quota=. */
uint64_t disk_monitor_history_limit(const struct disk_monitor *m, const struct mvcc_stats *stats,
				    int64_t now_ns);
/* Returns the size of live data plus history. Chunks of large writes do not count, because they are
 * deleted soon. */
uint64_t disk_used_by_store(const struct mvcc_stats *stats);

#endif
