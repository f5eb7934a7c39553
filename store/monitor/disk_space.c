#include "store/monitor/disk_space.h"

#include "raft/wal/wal.h"
#include "store/datadir.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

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

/* --- the monitor --- */

#define TELL_NS INT64_C(1000000000)
#define PLENTY (UINT64_C(1) << 30) /* above this, the others need not be told of each change */

/* What LMDB's file takes on the disk. During a commit it has grown, and LMDB does not say so
 * yet. */
static uint64_t store_bytes(const struct disk_monitor *m)
{
	char path[FOLDER_PATH_BYTES];
	struct stat st;
	folder_path(m->config->data, FOLDER_STORE "/data.mdb", path);
	return stat(path, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

static bool disk_measure(struct disk_monitor *m, struct wal_writer *writer,
			 const struct mvcc_stats *stats, struct room_disk *out)
{
	struct wal_writer_stats log;
	struct statvfs st;
	uint64_t bytes = store_bytes(m);
	if (statvfs(m->config->data, &st) != 0)
		return false;
	wal_writer_stats(writer, &log);
	*out = (struct room_disk){.size = st.f_blocks * st.f_frsize,
				  .free = st.f_bavail * st.f_frsize,
				  .reusable =
					  bytes > stats->used_bytes ? bytes - stats->used_bytes : 0,
				  .buffered = stats->buffered_bytes,
				  .deleting = stats->delete_bytes,
				  .log = log.bytes,
				  .full = stats->full,
				  .log_full = log.full,
				  .compacted = stats->compacted};
	return true;
}

static bool is_news(const struct room_bytes *told, const struct room_bytes *now)
{
	return now->left <= PLENTY &&
	       (now->spare != told->spare || now->compacted != told->compacted);
}

static void tell(struct disk_monitor *m, struct room_bytes bytes, int64_t now_ns)
{
	struct writer w = {0};
	if (!m->peers->net || (now_ns - m->sent_ns < TELL_NS && !is_news(&m->sent, &bytes)))
		return;
	m->sent = bytes;
	m->sent_ns = now_ns;
	room_encode(&w, bytes);
	peers_broadcast(m->peers, PEER_ROOM, (struct span){w.data, w.size});
	writer_free(&w);
}

uint64_t room_used(const struct mvcc_stats *stats)
{
	return stats->used_bytes - MIN(stats->staged_bytes, stats->used_bytes);
}

/* quota=, or less if a disk takes less. Disks count once their history is deleted up to `floor`. */
static uint64_t room_capacity(const struct disk_monitor *m, const struct mvcc_stats *stats,
			      uint64_t floor, int64_t now_ns)
{
	uint64_t quota = m->config->quota;
	uint64_t most = room_for_history(&m->room, stats->used_bytes + stats->buffered_bytes, floor,
					 now_ns);
	return most != UINT64_MAX && (quota == 0 || most < quota) ? most : quota;
}

bool room_watch(struct disk_monitor *m, struct wal_writer *writer, struct mvcc_stats *stats,
		int64_t now_ns)
{
	struct room_disk disk;
	uint64_t written = apply_written(m->apply);
	mvcc_stats(m->mvcc, stats);
	if (!disk_measure(m, writer, stats, &disk))
		return false;
	atomic_store(&m->own_free, disk.free);
	atomic_store(&m->own_size, disk.size);
	atomic_store(&m->log_taken, 0);
	atomic_store(&m->log_is_long, room_log_is_long(&disk));
	struct room_bytes bytes = room_of(&disk);
	room_keep(&m->room, peers_members(m->peers), m->peers->self);
	room_hear(&m->room, m->peers->self, bytes, now_ns);
	tell(m, bytes, now_ns);
	const struct room_member *least = room_least(&m->room, now_ns);
	atomic_store(&m->fullest_member, least->id);
	atomic_store(&m->fullest_size, least->bytes.size);
	atomic_store(&m->left, least->bytes.left);
	atomic_store(&m->spare, least->bytes.spare);
	atomic_store(&m->live, stats->live_bytes);
	atomic_store(&m->admitted_before, atomic_exchange(&m->admitted, 0));
	uint64_t capacity = room_capacity(m, stats, 0, now_ns);
	atomic_store(&m->capacity, capacity);
	m->capacities[m->measurements++ % ROOM_LOOKS] = capacity == m->config->quota ? 0 : capacity;
	/* The other members have looked at their disks up to one period earlier. */
	bool late = least->id != m->peers->self && atomic_load(&m->known);
	uint64_t seen = late ? m->written_last : written;
	atomic_store(&m->written_max, seen + least->bytes.spare);
	m->written_last = written;
	atomic_store(&m->known, true);
	return true;
}

uint64_t room_history(const struct disk_monitor *m, const struct mvcc_stats *stats, int64_t now_ns)
{
	uint64_t capacity = room_capacity(m, stats, mvcc_compact_revision(m->mvcc), now_ns);
	/* A burst of writes makes the log long for a moment, which must not cost history. */
	for (uint32_t i = 0; capacity > 0 && i < ROOM_LOOKS; i++)
		capacity = MAX(capacity, m->capacities[i]);
	return capacity;
}
