/* disk_space.h: how much more data the disks of the members take.
 *
 * Each node looks at its own disk ten times a second, and tells the others. The smallest answer
 * caps quota=, so that writes are refused before a disk is full. What is held back keeps the node
 * at work: deleting, too, takes entries in the log and copies of LMDB's pages. Files that are
 * written anew may use a part of it, until their history has made room.
 *
 * Pure logic; the loop's side is in room_watch.c. Private to store/. */
#ifndef TALLY_STORE_MONITOR_DISK_SPACE_H
#define TALLY_STORE_MONITOR_DISK_SPACE_H

#include "base/codec.h"
#include "raft/raft.h"
#include "raft/wal/wal.h"
#include "store/apply/apply.h"
#include "store/command/op.h"
#include "store/config.h"
#include "store/monitor/peers.h"
#include "store/mvcc/mvcc.h"

#include <stdatomic.h>

/* A disk as its node sees it. Bytes. */
struct room_disk {
	uint64_t size;
	uint64_t free;
	uint64_t reusable;  /* free pages in LMDB's file */
	uint64_t buffered;  /* applied, and not in LMDB yet */
	uint64_t deleting;  /* the tombstones of all live keys would take this */
	uint64_t log;       /* taken by the log */
	bool full;          /* the store waits for room */
	bool log_full;      /* the log waits for room */
	uint64_t compacted; /* the revision up to which history is deleted */
};

struct room_bytes {
	uint64_t left;  /* how much more data the disk takes */
	uint64_t spare; /* ... and with what may be used of the part that is held back */
	uint64_t size;  /* of the disk */
	/* The revision up to which the member has deleted history. What it gives up beyond that
	 * makes room later. */
	uint64_t compacted;
};
struct room_bytes room_of(const struct room_disk *d);
/* Does the log take room that the disk is about to need? */
bool room_log_is_long(const struct room_disk *d);
/* The size of the log's segments, so that the whole log takes a fifth of a small disk at most. */
uint32_t room_segment_bytes(uint64_t disk_size);

/* What a member has told. */
struct room_member {
	uint64_t id; /* 0: nobody */
	struct room_bytes bytes;
	int64_t heard_ns;
};

struct room {
	struct room_member members[STORE_MEMBERS_MAX];
};

/* A member that has told nothing for so long does not count any more. */
#define ROOM_FORGET_NS INT64_C(10000000000)

void room_hear(struct room *r, uint64_t id, struct room_bytes bytes, int64_t now_ns);
/* Forgets all but this node and the members. */
void room_keep(struct room *r, const struct raft_members *members, uint64_t own);
/* The member with the least room; NULL if none is known. */
const struct room_member *room_least(const struct room *r, int64_t now_ns);

/* What live data and history may take together, now that they take `used` and history is given up
 * to revision `floor`. UINT64_MAX: any size. The disk with the least room decides, of those on
 * which the store takes an eighth or more: on others, history makes no room. */
uint64_t room_for_history(const struct room *r, uint64_t used, uint64_t floor, int64_t now_ns);

/* The payload of a PEER_ROOM frame: u64 left, spare, size, compacted. A longer payload is a report
 * (reporting.c). */
void room_encode(struct writer *w, struct room_bytes bytes);
int room_decode(struct span payload, struct room_bytes *out); /* -EBADMSG */

/* The number of disk measurements in one second. */
#define ROOM_LOOKS 10u

/* The monitor measures this node's disk, and combines the result with those of the other members.
 * The loop thread calls its functions. Any thread may use the atomic fields. Sizes are in bytes. */
struct disk_monitor {
	const struct peers *peers;
	const struct store_config *config;
	struct mvcc *mvcc;
	struct apply *apply;
	struct room room;
	struct room_bytes sent; /* The free space that this node last sent to the other members. */
	int64_t sent_ns;
	/* The capacities from the last second's measurements; 0 where only quota= was the limit. */
	uint64_t capacities[ROOM_LOOKS];
	uint32_t measurements;

	atomic_bool known;             /* The disk has been measured at least once. */
	atomic_uint_fast64_t own_size; /* The size of this node's disk. */
	atomic_uint_fast64_t own_free; /* The free space on this node's disk. */
	atomic_bool log_is_long; /* The Raft log takes space that this node's disk needs soon. */
	atomic_uint_fast64_t fullest_member; /* The id of the member with the least free space. */
	atomic_uint_fast64_t fullest_size;   /* The size of the disk with the least free space. */
	atomic_uint_fast64_t left;           /* How much new data the fullest disk can take. */
	atomic_uint_fast64_t spare; /* What the fullest disk can take if its reserve is used too. */
	atomic_uint_fast64_t live;  /* The size of the live data at the last measurement. */
	atomic_uint_fast64_t
		capacity; /* The limit for live data plus history, or 0 for no limit. */
	atomic_uint_fast64_t
		written_max; /* A disk is full for root when apply_written reaches this. */
	atomic_uint_fast64_t written_last; /* The value of apply_written at the last measurement. */

	/* Writers add to the following counters what the measurements cannot show yet. */
	atomic_uint_fast64_t
		log_taken; /* The content that passed the throttle since the last measurement. */
	atomic_uint_fast64_t
		admitted; /* The content that was admitted since the last measurement. */
	atomic_uint_fast64_t
		admitted_before;     /* The content admitted between the last two measurements. */
	atomic_uint_fast64_t staged; /* The space that chunked writes in flight still need. */
};

/* Measures the disk, informs the other members, and updates the limits. Call it ten times a second.
 * Fills `stats` with the store's statistics. Returns false if the disk cannot be measured. */
bool room_watch(struct disk_monitor *m, struct wal_writer *writer, struct mvcc_stats *stats,
		int64_t now_ns);
/* Returns the limit for live data plus history, or 0 for none. The members' disks can lower it
 * below quota=. */
uint64_t room_history(const struct disk_monitor *m, const struct mvcc_stats *stats, int64_t now_ns);
/* Returns the size of live data plus history. Chunks of large writes do not count, because they are
 * deleted soon. */
uint64_t room_used(const struct mvcc_stats *stats);

#endif
