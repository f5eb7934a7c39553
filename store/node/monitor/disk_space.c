/* disk_space.c: measures this node's disk, and derives limits from all members' disks. */
#include "store/node/monitor/disk_space.h"

#include "raft/wal/wal.h"
#include "store/datadir.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#define MIB (UINT64_C(1) << 20)
#define SEGMENTS_SHARE 32u /* A log segment takes 1/32 of a small disk. */
/* The Raft log needs this many segment files on top of the WAL_KEEP_SEGMENTS that it retains. One
 * is being prepared, and one holds entries that are not durable in LMDB yet. */
#define SEGMENTS_MORE 2u
/* A Raft log that outgrows the space set aside for it (log_allowance) is trimmed early. That is
 * unnecessary while the disk has at least 8 times that space free. */
#define LOG_FREE_TIMES 8u
/* Between two measurements, the Raft log may take 1/4 of the space that the store can still use.
 * The store needs as much again to commit those entries, and the entries before them. */
#define LOG_GROWTH_SHARE 4u
/* The space that a disk keeps in reserve is 1/16 of its size, between HELD_MIN and HELD_MAX. */
#define HELD_SHARE 16u
#define HELD_MIN (2 * MIB)
#define HELD_MAX (256 * MIB)
/* Retained history must leave an eighth of the disk free for new writes, but no more than this many
 * bytes. */
#define WRITES_MAX (64 * MIB)
/* History is compacted early on a nearly full disk only if the store takes at least 1/8 of that
 * disk. Otherwise compaction would hardly help. */
#define HISTORY_SHARE 8u

static uint64_t within(uint64_t value, uint64_t low, uint64_t high)
{
	return value < low ? low : value > high ? high : value;
}

uint32_t disk_segment_bytes(uint64_t disk_size)
{
	return (uint32_t)within(disk_size / SEGMENTS_SHARE, MIB, WAL_SEGMENT_BYTES);
}

static uint64_t beyond(uint64_t value, uint64_t held)
{
	return value > held ? value - held : 0;
}

static uint64_t log_allowance(const struct disk_measurement *d)
{
	return (WAL_KEEP_SEGMENTS + SEGMENTS_MORE) * (uint64_t)disk_segment_bytes(d->size);
}

bool disk_log_is_long(const struct disk_measurement *d)
{
	/* Only the file system's free space counts here, because the Raft log cannot use the free
	 * pages inside LMDB's file. */
	uint64_t segment = disk_segment_bytes(d->size);
	bool cramped = d->free < SEGMENTS_MORE * segment && d->log > (SEGMENTS_MORE + 1) * segment;
	return cramped ||
	       (d->log > log_allowance(d) && d->free < LOG_FREE_TIMES * log_allowance(d));
}

uint64_t disk_log_growth_max(const struct disk_measurement *d)
{
	uint64_t segment = disk_segment_bytes(d->size);
	/* A shorter log would not help a store that is waiting for disk space already. */
	if (d->full)
		return UINT64_MAX;
	uint64_t room = beyond(d->free + d->reusable, d->buffered + SEGMENTS_MORE * segment);
	uint64_t most = MAX(beyond(log_allowance(d) + segment, d->log), room / LOG_GROWTH_SHARE);
	/* If all applied entries are durable, waiting frees nothing. The log must then accept
	 * entries, because Raft may need a new entry to commit the earlier ones. */
	return d->flushed ? MAX(most, segment) : most;
}

struct free_space disk_space_of(const struct disk_measurement *d)
{
	uint64_t log_most = log_allowance(d);
	uint64_t held = within(d->size / HELD_SHARE, HELD_MIN, HELD_MAX);
	uint64_t promised = d->buffered + d->deleting + beyond(log_most, d->log);
	/* A Raft log that is larger than the space set aside for it is about to be trimmed. So it
	 * does not make the disk count as full. */
	bool full = d->full || (d->log_full && d->log <= log_most);
	uint64_t free = full ? 0 : beyond(d->free + d->reusable, promised);
	return (struct free_space){.left = beyond(free, held),
				   .spare = beyond(free, held / 4),
				   .size = d->size,
				   .compacted = d->compacted,
				   .written = d->written};
}

static bool is_known(const struct disk_table_entry *m, int64_t now_ns)
{
	return m->id != 0 && now_ns - m->heard_ns < DISK_FORGET_NS;
}

void disk_table_record(struct disk_table *r, uint64_t id, struct free_space bytes, int64_t now_ns)
{
	struct disk_table_entry *place = &r->members[0];
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		struct disk_table_entry *m = &r->members[i];
		if (m->id == id) {
			place = m;
			break;
		}
		if (m->heard_ns < place->heard_ns)
			place = m;
	}
	*place = (struct disk_table_entry){id, bytes, now_ns};
}

void disk_table_retain(struct disk_table *r, const struct raft_members *members, uint64_t own)
{
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++)
		if (r->members[i].id != own && !raft_members_has(members, r->members[i].id))
			r->members[i] = (struct disk_table_entry){0};
}

/* Returns true if the disk `m` has less free space than the disk `than`. On a tie, as when both are
 * full, the disk with less of its emergency reserve left counts as fuller. */
static bool has_less(const struct disk_table_entry *m, const struct disk_table_entry *than)
{
	return m->bytes.left < than->bytes.left ||
	       (m->bytes.left == than->bytes.left && m->bytes.spare < than->bytes.spare);
}

const struct disk_table_entry *disk_table_fullest(const struct disk_table *r, int64_t now_ns)
{
	const struct disk_table_entry *least = NULL;
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		const struct disk_table_entry *m = &r->members[i];
		if (is_known(m, now_ns) && (!least || has_less(m, least)))
			least = m;
	}
	return least;
}

uint64_t disk_table_written_max(const struct disk_table *r, uint64_t written, uint64_t written_min,
				int64_t silence_ns, int64_t now_ns)
{
	uint64_t most = UINT64_MAX;
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		const struct disk_table_entry *m = &r->members[i];
		bool silent = now_ns - m->heard_ns >= silence_ns;
		uint64_t seen = MAX(m->bytes.written, silent ? written : written_min);
		/* The bytes that the member has yet to store pass through its log first. */
		if (is_known(m, now_ns))
			most = MIN(most, seen + beyond(m->bytes.spare, beyond(written, seen)));
	}
	return most;
}

/* Returns the free space that history may use. The rest is for writes that arrive during
 * compaction. */
static uint64_t left_for_history(const struct free_space *b)
{
	return beyond(b->left, within(b->size / HISTORY_SHARE, 0, WRITES_MAX));
}

uint64_t disk_table_history_limit(const struct disk_table *r, uint64_t used, uint64_t compact_rev,
				  int64_t now_ns)
{
	uint64_t left = UINT64_MAX - used;
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		const struct disk_table_entry *m = &r->members[i];
		bool matters =
			used >= m->bytes.size / HISTORY_SHARE && m->bytes.compacted >= compact_rev;
		if (is_known(m, now_ns) && matters && left_for_history(&m->bytes) < left)
			left = left_for_history(&m->bytes);
	}
	return used + left;
}

void disk_space_encode(struct writer *w, struct free_space bytes)
{
	writer_u64(w, bytes.left);
	writer_u64(w, bytes.spare);
	writer_u64(w, bytes.size);
	writer_u64(w, bytes.compacted);
	if (bytes.written > 0)
		writer_u64(w, bytes.written);
}

int disk_space_decode(struct span payload, struct free_space *out)
{
	struct reader r = reader_over(payload.data, payload.size);
	struct free_space bytes = {.left = reader_u64(&r)};
	bytes.spare = reader_u64(&r);
	bytes.size = reader_u64(&r);
	bytes.compacted = reader_u64(&r);
	if (!reader_done(&r))
		bytes.written = reader_u64(&r);
	if (!reader_done(&r))
		return -EBADMSG;
	*out = bytes;
	return 0;
}

/* --- the disk monitor --- */

#define TELL_NS INT64_C(1000000000)
/* With more free disk space than this, a node reports to the other members only once a second. */
#define PLENTY (UINT64_C(1) << 30)
/* The free space that a node reports if its disk must not limit writes. Sums must not overflow. */
#define NO_LIMIT (UINT64_C(1) << 60)
/* Root's writes wait this long for a silent member. The time is longer than TELL_NS, and shorter
 * than the longest wait in throttle.c. */
#define ROOT_SILENCE_NS INT64_C(1500000000)

/* Returns the size of LMDB's file on disk. LMDB's own statistics lag behind during a commit. */
static uint64_t store_bytes(const struct disk_monitor *m)
{
	char path[DATADIR_PATH_BYTES];
	struct stat st;
	datadir_path(m->config->data, DATADIR_STORE "/data.mdb", path);
	return stat(path, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

static bool disk_measure(struct disk_monitor *m, struct wal_writer *writer,
			 const struct mvcc_stats *stats, struct disk_measurement *out)
{
	struct wal_writer_stats log;
	struct statvfs st;
	uint64_t bytes = store_bytes(m);
	if (statvfs(m->config->data, &st) != 0)
		return false;
	wal_writer_stats(writer, &log);
	*out = (struct disk_measurement){
		.size = st.f_blocks * st.f_frsize,
		.free = st.f_bavail * st.f_frsize,
		.reusable = bytes > stats->used_bytes ? bytes - stats->used_bytes : 0,
		.buffered = stats->buffered_bytes,
		.deleting = stats->delete_bytes,
		.log = log.bytes,
		.full = stats->full,
		.log_full = log.full,
		.flushed = mvcc_durable(m->mvcc) >= mvcc_applied(m->mvcc),
		.compacted = stats->compacted};
	return true;
}

static void broadcast_free_space(struct disk_monitor *m, struct free_space bytes, int64_t now_ns)
{
	struct writer w = {0};
	if (!m->peers->net || (bytes.left > PLENTY && now_ns - m->sent_ns < TELL_NS))
		return;
	if (m->receives_snapshot && !m->stuck)
		return;
	m->sent_ns = now_ns;
	if (m->stuck)
		bytes.left = bytes.spare = NO_LIMIT;
	disk_space_encode(&w, bytes);
	peers_broadcast(m->peers, PEER_DISK_SPACE, (struct span){w.data, w.size});
	writer_free(&w);
}

uint64_t disk_used_by_store(const struct mvcc_stats *stats)
{
	return stats->used_bytes - MIN(stats->staged_bytes, stats->used_bytes);
}

/* Returns the limit for live data plus history: the option quota=, or less if a member's disk is
 * too small. A member's disk counts only once that member has deleted history up to `compact_rev`,
 * because until then it is about to free space. */
static uint64_t disk_capacity(const struct disk_monitor *m, const struct mvcc_stats *stats,
			      uint64_t compact_rev, int64_t now_ns)
{
	uint64_t quota = m->config->quota;
	uint64_t most = disk_table_history_limit(
		&m->room, stats->used_bytes + stats->buffered_bytes, compact_rev, now_ns);
	return most != UINT64_MAX && (quota == 0 || most < quota) ? most : quota;
}

/* Returns what the count of all bytes ever stored (apply_written) was one to two DISK_FORGET_NS
 * ago. A member is not charged for older writes, or a member that never catches up would stop all
 * writes. */
static uint64_t written_long_ago(struct disk_monitor *m, uint64_t written, int64_t now_ns)
{
	if (m->marked_ns == 0 || now_ns - m->marked_ns >= DISK_FORGET_NS) {
		m->written_marks[0] = m->marked_ns == 0 ? written : m->written_marks[1];
		m->written_marks[1] = written;
		m->marked_ns = now_ns;
	}
	return m->written_marks[0];
}

bool disk_monitor_tick(struct disk_monitor *m, struct wal_writer *writer, struct mvcc_stats *stats,
		       int64_t now_ns)
{
	struct disk_measurement disk;
	uint64_t written = apply_written(m->apply);
	mvcc_stats(m->mvcc, stats);
	m->log_growth_left = UINT64_MAX; /* Without a measurement, the log has no limit. */
	if (!disk_measure(m, writer, stats, &disk))
		return false;
	disk.written = written;
	m->log_growth_left = disk_log_growth_max(&disk);
	atomic_store(&m->own_free, disk.free);
	atomic_store(&m->own_size, disk.size);
	atomic_store(&m->log_taken, 0);
	atomic_store(&m->log_is_long, disk_log_is_long(&disk));
	struct free_space bytes = disk_space_of(&disk);
	disk_table_retain(&m->room, peers_members(m->peers), m->peers->self);
	disk_table_record(&m->room, m->peers->self, bytes, now_ns);
	broadcast_free_space(m, bytes, now_ns);
	const struct disk_table_entry *least = disk_table_fullest(&m->room, now_ns);
	atomic_store(&m->fullest_member, least->id);
	atomic_store(&m->fullest_size, least->bytes.size);
	atomic_store(&m->left, least->bytes.left);
	atomic_store(&m->spare, least->bytes.spare);
	atomic_store(&m->live, stats->live_bytes);
	atomic_store(&m->admitted_before, atomic_exchange(&m->admitted, 0));
	uint64_t capacity = disk_capacity(m, stats, 0, now_ns);
	atomic_store(&m->capacity, capacity);
	m->capacities[m->measurements++ % DISK_MEASUREMENTS] =
		capacity == m->config->quota ? 0 : capacity;
	uint64_t written_min = written_long_ago(m, written, now_ns);
	atomic_store(&m->written_max, disk_table_written_max(&m->room, written, written_min,
							     DISK_FORGET_NS, now_ns));
	atomic_store(&m->root_written_max, disk_table_written_max(&m->room, written, written_min,
								  ROOT_SILENCE_NS, now_ns));
	m->written_last = written;
	atomic_store(&m->known, true);
	return true;
}

void disk_monitor_note_received(struct disk_monitor *m, uint64_t bytes)
{
	m->log_growth_left = beyond(m->log_growth_left, bytes);
}

bool disk_monitor_log_must_wait(const struct disk_monitor *m)
{
	return m->log_growth_left == 0 && atomic_load(&m->known);
}

uint64_t disk_monitor_history_limit(const struct disk_monitor *m, const struct mvcc_stats *stats,
				    int64_t now_ns)
{
	uint64_t capacity = disk_capacity(m, stats, mvcc_compact_revision(m->mvcc), now_ns);
	/* Use the highest limit of the last second, so that a brief burst in the Raft log does not
	 * cause history to be deleted. */
	for (uint32_t i = 0; capacity > 0 && i < DISK_MEASUREMENTS; i++)
		capacity = MAX(capacity, m->capacities[i]);
	return capacity;
}
