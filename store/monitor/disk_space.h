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
#include "store/command/op.h"
#include "store/config.h"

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

#endif
