#include "store/monitor/disk_space.h"

#include "raft/wal/wal.h"

#include <errno.h>

#define MIB (UINT64_C(1) << 20)
#define SEGMENTS_SHARE 32u /* a segment takes this part of a small disk */
/* the log has more than WAL_KEEP_SEGMENTS: one that is being prepared, and one that LMDB still
 * needs */
#define SEGMENTS_MORE 2u
#define LOG_FREE_TIMES 8u /* a long log does no harm while so many times its room is free */
#define HELD_SHARE 16u    /* held back: this part of the disk, within bounds */
#define HELD_MIN (2 * MIB)
#define HELD_MAX (256 * MIB)
/* history leaves an eighth of the disk to new writes, and no more than this */
#define WRITES_MAX (64 * MIB)
#define HISTORY_SHARE 8u /* history matters to a disk of which the store takes this part */

static uint64_t within(uint64_t value, uint64_t low, uint64_t high)
{
	return value < low ? low : value > high ? high : value;
}

uint32_t room_segment_bytes(uint64_t disk_size)
{
	return (uint32_t)within(disk_size / SEGMENTS_SHARE, MIB, WAL_SEGMENT_BYTES);
}

static uint64_t beyond(uint64_t value, uint64_t held)
{
	return value > held ? value - held : 0;
}

static uint64_t room_for_log(const struct room_disk *d)
{
	return (WAL_KEEP_SEGMENTS + SEGMENTS_MORE) * (uint64_t)room_segment_bytes(d->size);
}

bool room_log_is_long(const struct room_disk *d)
{
	/* The log cannot use free pages in LMDB's file. */
	uint64_t segment = room_segment_bytes(d->size);
	bool cramped = d->free < SEGMENTS_MORE * segment && d->log > (SEGMENTS_MORE + 1) * segment;
	return cramped || (d->log > room_for_log(d) && d->free < LOG_FREE_TIMES * room_for_log(d));
}

struct room_bytes room_of(const struct room_disk *d)
{
	uint64_t log_most = room_for_log(d);
	uint64_t held = within(d->size / HELD_SHARE, HELD_MIN, HELD_MAX);
	uint64_t promised = d->buffered + d->deleting + beyond(log_most, d->log);
	/* A log beyond its share is about to be trimmed, and then has room again. */
	bool full = d->full || (d->log_full && d->log <= log_most);
	uint64_t free = full ? 0 : beyond(d->free + d->reusable, promised);
	return (struct room_bytes){.left = beyond(free, held),
				   .spare = beyond(free, held / 4),
				   .size = d->size,
				   .compacted = d->compacted};
}

static bool is_known(const struct room_member *m, int64_t now_ns)
{
	return m->id != 0 && now_ns - m->heard_ns < ROOM_FORGET_NS;
}

void room_hear(struct room *r, uint64_t id, struct room_bytes bytes, int64_t now_ns)
{
	struct room_member *place = &r->members[0];
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		struct room_member *m = &r->members[i];
		if (m->id == id) {
			place = m;
			break;
		}
		if (m->heard_ns < place->heard_ns)
			place = m;
	}
	*place = (struct room_member){id, bytes, now_ns};
}

void room_keep(struct room *r, const struct raft_members *members, uint64_t own)
{
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++)
		if (r->members[i].id != own && !raft_members_has(members, r->members[i].id))
			r->members[i] = (struct room_member){0};
}

/* A disk that the log waits for has nothing to spare, either. */
static bool has_less(const struct room_member *m, const struct room_member *than)
{
	return m->bytes.left < than->bytes.left ||
	       (m->bytes.left == than->bytes.left && m->bytes.spare < than->bytes.spare);
}

const struct room_member *room_least(const struct room *r, int64_t now_ns)
{
	const struct room_member *least = NULL;
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		const struct room_member *m = &r->members[i];
		if (is_known(m, now_ns) && (!least || has_less(m, least)))
			least = m;
	}
	return least;
}

/* Writes go on while history is being deleted. */
static uint64_t left_for_history(const struct room_bytes *b)
{
	return beyond(b->left, within(b->size / HISTORY_SHARE, 0, WRITES_MAX));
}

uint64_t room_for_history(const struct room *r, uint64_t used, uint64_t floor, int64_t now_ns)
{
	uint64_t left = UINT64_MAX - used;
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		const struct room_member *m = &r->members[i];
		bool matters = used >= m->bytes.size / HISTORY_SHARE && m->bytes.compacted >= floor;
		if (is_known(m, now_ns) && matters && left_for_history(&m->bytes) < left)
			left = left_for_history(&m->bytes);
	}
	return used + left;
}

void room_encode(struct writer *w, struct room_bytes bytes)
{
	writer_u64(w, bytes.left);
	writer_u64(w, bytes.spare);
	writer_u64(w, bytes.size);
	writer_u64(w, bytes.compacted);
}

int room_decode(struct span payload, struct room_bytes *out)
{
	struct reader r = reader_over(payload.data, payload.size);
	struct room_bytes bytes = {.left = reader_u64(&r)};
	bytes.spare = reader_u64(&r);
	bytes.size = reader_u64(&r);
	bytes.compacted = reader_u64(&r);
	if (!reader_done(&r))
		return -EBADMSG;
	*out = bytes;
	return 0;
}
