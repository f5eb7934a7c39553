/* disk_space.c: measures this node's disk, exchanges the result with the other members, and derives
 * write limits from a majority's disks. Each disk keeps a reserve: `left` is the space without it.
 * Capacity is the limit on current files plus their history. `written` counts all bytes that a
 * member has ever stored. */
#include "store/health/disk_space.h"

#include "base/numbers.h"
#include "raft/wal/wal.h"
#include "store/datadir.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <linux/magic.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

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
/* A lagging member needs space for a snapshot next to its old store, whose file can be half as
 * large again as its content. So history stops at this share of what the store could take. */
#define SNAPSHOT_PERCENT 40u
/* Deleted files count as live for about a day, which has this many measurements. */
#define LIVE_PEAK_MEASUREMENTS (86400u * DISK_MEASUREMENTS)
/* A full member keeps 1/4 of a log segment for its votes, and for entries that are on their way. */
#define VOTES_SHARE 4u
/* It keeps at least this much, because the last append that it accepts may be of any size. */
#define VOTES_BYTES_MIN (RAFT_ENTRY_BYTES_MAX + (64u << 10))
/* LMDB's file is allocated ahead by 1/128 of the disk, and by at most one log segment. */
#define AHEAD_SHARE 128u
/* ext4 reports 2 percent of its device as free, up to 4096 blocks, that not even root can use. The
 * device is larger than the size that statvfs(2) reports. */
#define HIDDEN_SHARE 40u
#define HIDDEN_BLOCKS_MAX 4096u

static uint64_t clamp(uint64_t value, uint64_t low, uint64_t high)
{
	return value < low ? low : value > high ? high : value;
}

uint32_t disk_segment_bytes(uint64_t disk_size)
{
	return (uint32_t)clamp(disk_size / SEGMENTS_SHARE, MIB, WAL_SEGMENT_BYTES);
}

static uint64_t log_allowance(const struct disk_measurement *d)
{
	return (WAL_KEEP_SEGMENTS + SEGMENTS_MORE) * (uint64_t)disk_segment_bytes(d->size);
}

/* Only the file system's free space counts here, because the Raft log cannot use the free pages
 * inside LMDB's file. */
static bool is_short_of_space(const struct disk_measurement *d)
{
	return d->free < LOG_FREE_TIMES * log_allowance(d);
}

bool disk_log_is_long(const struct disk_measurement *d)
{
	uint64_t segment = disk_segment_bytes(d->size);
	bool cramped = d->free < SEGMENTS_MORE * segment && d->log > (SEGMENTS_MORE + 1) * segment;
	return cramped || (d->log > log_allowance(d) && is_short_of_space(d));
}

/* Returns how many bytes the log may grow until the next measurement, leaving space for LMDB. */
uint64_t disk_log_growth_max(const struct disk_measurement *d)
{
	uint64_t segment = disk_segment_bytes(d->size);
	uint64_t log = d->log + d->queued;
	/* A backlog must leave freed space to a waiting store, or the log is never trimmed. */
	if (d->full && d->lags)
		return sub_or_zero(log_allowance(d), log);
	/* Without a backlog, a shorter log would not help such a store. After a failed snapshot,
	 * the member must answer appends, or a new leader would never offer it another snapshot. */
	if (d->full || d->snapshot_failed)
		return UINT64_MAX;
	/* `buffered` lacks the entries that are not applied yet. On a disk that is short of space,
	 * the log has little else than those that the store has yet to commit. On other disks, most
	 * of a long log is durable, and is only kept for a member that lags. */
	uint64_t uncommitted = is_short_of_space(d) ? MAX(d->buffered, log) : d->buffered;
	uint64_t room = sub_or_zero(d->free + d->reusable,
				    d->queued + uncommitted + SEGMENTS_MORE * segment);
	/* Only the store can use the free pages in LMDB's file. */
	uint64_t most = MIN(room, sub_or_zero(d->free, d->queued)) / LOG_GROWTH_SHARE;
	/* Even without space, the log takes one segment at a time. Within its allowance, that keeps
	 * deleting fast. If all applied entries are durable, waiting frees nothing, and Raft may
	 * need a new entry to commit the earlier ones. */
	bool must_grow = log < log_allowance(d) + segment || d->flushed;
	return must_grow && d->queued < segment ? MAX(most, segment) : most;
}

/* Returns whether the store, a snapshot or the log waits for space, or the log has begun its last
 * segment. */
static bool disk_is_full(const struct disk_measurement *d)
{
	bool last_segment = d->no_segment && d->log_room < disk_segment_bytes(d->size);
	/* A Raft log that is larger than the space set aside for it is about to be trimmed. So it
	 * does not make the disk count as full. */
	return d->full || d->snapshot_failed || (d->log_full && d->log <= log_allowance(d)) ||
	       (last_segment && d->log < log_allowance(d));
}

/* Returns the free space that is not yet promised, without and with 3/4 of the reserve. */
struct free_space disk_space_of(const struct disk_measurement *d)
{
	uint64_t log_most = log_allowance(d);
	uint64_t held = clamp(d->size / HELD_SHARE, HELD_MIN, HELD_MAX);
	uint64_t promised = d->buffered + d->deleting + sub_or_zero(log_most, d->log);
	uint64_t free = disk_is_full(d) ? 0 : sub_or_zero(d->free + d->reusable, promised);
	return (struct free_space){.left = sub_or_zero(free, held),
				   .left_with_reserve = sub_or_zero(free, held / 4),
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

/* Returns the recent report of a member, or NULL. */
static const struct disk_table_entry *report_of(const struct disk_table *r, uint64_t id,
						int64_t now_ns)
{
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++)
		if (r->members[i].id == id && is_known(&r->members[i], now_ns))
			return &r->members[i];
	return NULL;
}

/* Returns the position of the highest value that a majority of the voters reaches. If there are too
 * few values for a majority, that is the lowest. */
static uint32_t majority_position(const uint64_t *values, uint32_t count, uint32_t voters)
{
	uint32_t best = count;
	for (uint32_t i = 0; i < count; i++) {
		uint32_t reach = 0;
		for (uint32_t k = 0; k < count; k++)
			reach += values[k] >= values[i];
		if (reach >= MIN(voters / 2 + 1, count) &&
		    (best == count || values[i] > values[best]))
			best = i;
	}
	return best;
}

/* Returns the write limits of the majority with the most space. A voter without a recent report is
 * taken to have the disk `assumed`, or is left out if that is NULL. */
struct disk_limits disk_table_limits(const struct disk_table *r, const struct raft_members *members,
				     const struct disk_table_entry *assumed, uint64_t written,
				     int64_t now_ns)
{
	const struct disk_table_entry *known[RAFT_MEMBERS_MAX];
	uint64_t room[RAFT_MEMBERS_MAX], most[RAFT_MEMBERS_MAX];
	uint32_t count = 0, voters = members->voters_count;
	for (uint32_t i = 0; i < voters; i++) {
		const struct disk_table_entry *m = report_of(r, members->voters[i], now_ns);
		if (!m && !(m = assumed))
			continue;
		const struct free_space *b = &m->bytes;
		/* The bytes that the member has yet to store pass through its log first. */
		most[count] = b->written +
			      sub_or_zero(b->left_with_reserve, sub_or_zero(written, b->written));
		/* HELD_MAX ranks any disk with space above those with only a reserve. */
		room[count] = b->left > 0 ? b->left + HELD_MAX : b->left_with_reserve;
		known[count++] = m;
	}
	if (count == 0)
		return (struct disk_limits){0};
	return (struct disk_limits){*known[majority_position(room, count, voters)],
				    most[majority_position(most, count, voters)]};
}

/* Returns the free space that history may use. The rest is for writes during compaction. */
static uint64_t left_for_history(const struct free_space *b)
{
	return sub_or_zero(b->left, clamp(b->size / HISTORY_SHARE, 0, WRITES_MAX));
}

/* Returns one disk's limit for files plus history, in bytes, or UINT64_MAX for none. */
uint64_t disk_history_limit(struct free_space bytes, struct store_usage usage)
{
	const uint64_t least = bytes.size / HISTORY_SHARE;
	const uint64_t for_snapshot =
		MAX((usage.used + bytes.left) * SNAPSHOT_PERCENT / 100, least);

	if (usage.used < least)
		return UINT64_MAX;
	/* Even if the files exceed the snapshot limit, allow a third more for history. */
	return MIN(MAX(for_snapshot, usage.live + usage.live / 3),
		   usage.used + left_for_history(&bytes));
}

uint64_t disk_table_history_limit(const struct disk_table *r, const struct raft_members *members,
				  struct store_usage usage, uint64_t compact_rev, int64_t now_ns)
{
	uint64_t most[RAFT_MEMBERS_MAX];
	uint32_t voters = members->voters_count;
	for (uint32_t i = 0; i < voters; i++) {
		const struct disk_table_entry *m = report_of(r, members->voters[i], now_ns);
		bool counts = m && m->bytes.compacted >= compact_rev;
		most[i] = counts ? disk_history_limit(m->bytes, usage) : UINT64_MAX;
	}
	return voters > 0 ? most[majority_position(most, voters, voters)] : UINT64_MAX;
}

bool disk_table_majority_is_full(const struct disk_table *r, const struct raft_members *members,
				 int64_t now_ns)
{
	uint32_t others = 0;
	for (uint32_t i = 0; i < members->voters_count; i++) {
		const struct disk_table_entry *m = report_of(r, members->voters[i], now_ns);
		others += !m || m->bytes.left > 0;
	}
	return others <= members->voters_count / 2;
}

void disk_space_encode(struct writer *w, struct free_space bytes)
{
	writer_u64(w, bytes.left);
	writer_u64(w, bytes.left_with_reserve);
	writer_u64(w, bytes.size);
	writer_u64(w, bytes.compacted);
	if (bytes.written > 0)
		writer_u64(w, bytes.written);
}

int disk_space_decode(struct span payload, struct free_space *out)
{
	struct reader r = reader_over(payload.data, payload.size);
	struct free_space bytes = {.left = reader_u64(&r)};
	bytes.left_with_reserve = reader_u64(&r);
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
/* After a start or an outage, each member that is up has reported within this time. */
#define CONTACT_NS (3 * TELL_NS)

bool disk_fits_segment(const struct statvfs *st, enum disk_user user)
{
	uint64_t hidden = MIN(st->f_blocks / HIDDEN_SHARE, HIDDEN_BLOCKS_MAX);
	uint64_t blocks =
		MAX(st->f_bavail, user == DISK_AS_ROOT ? sub_or_zero(st->f_bfree, hidden) : 0);
	/* A file system without a limit for inodes reports none at all. */
	return blocks * st->f_frsize >= disk_segment_bytes(st->f_blocks * st->f_frsize) &&
	       (st->f_files == 0 || st->f_favail > 0);
}

static bool is_on_btrfs(const char *data)
{
	struct statfs st;
	return statfs(data, &st) == 0 && st.f_type == BTRFS_SUPER_MAGIC;
}

/* Returns DISK_AS_ROOT if this process can use the blocks that are free, but not "available". ext4
 * reserves those for root. On btrfs they are set aside for metadata, and no file can have them. */
static enum disk_user disk_user_of(const char *data)
{
	return geteuid() == 0 && !is_on_btrfs(data) ? DISK_AS_ROOT : DISK_AS_USER;
}

/* Returns the free space that the node may plan with. A burst of writes takes nearly all of that
 * for the log. On btrfs, a segment's worth must stay free, or even writes to allocated space stall
 * for many seconds (tests/assumptions/btrfs-full-commits-per-page.sh). */
static uint64_t disk_usable_bytes(const char *data, const struct statvfs *st)
{
	const uint64_t segment = disk_segment_bytes(st->f_blocks * st->f_frsize);
	return sub_or_zero(st->f_bavail * st->f_frsize, is_on_btrfs(data) ? segment : 0);
}

/* Measures the disk, and the store's and the log's use of it. Returns false if statvfs fails. */
static bool disk_measure(struct disk_monitor *m, struct wal_writer *writer,
			 const struct mvcc_stats *stats, struct disk_measurement *out)
{
	struct wal_writer_stats log;
	struct statvfs st;
	/* On a copy-on-write file system, reusing LMDB's free pages takes new blocks. */
	uint64_t bytes = stats->copy_on_write ? 0 : datadir_store_bytes(m->config->data);
	if (statvfs(m->config->data, &st) != 0)
		return false;
	wal_writer_stats(writer, &log);
	*out = (struct disk_measurement){
		/* Under ulimit -v, LMDB's map can be the smaller limit. */
		.size = MIN(st.f_blocks * st.f_frsize, stats->map_bytes),
		.free = MIN(disk_usable_bytes(m->config->data, &st),
			    sub_or_zero(stats->map_bytes, stats->db_bytes)),
		.reusable = bytes > stats->used_bytes ? bytes - stats->used_bytes : 0,
		.buffered = stats->buffered_bytes,
		.deleting = stats->delete_bytes,
		.log = log.bytes,
		.queued = log.queued,
		.log_room = log.room,
		.no_segment = !disk_fits_segment(&st, disk_user_of(m->config->data)),
		.full = stats->full,
		.log_full = log.full,
		.flushed = mvcc_durable(m->mvcc) >= mvcc_applied(m->mvcc),
		.compacted = stats->reclaimed};
	return true;
}

static void broadcast_free_space(struct disk_monitor *m, struct free_space bytes, int64_t now_ns)
{
	struct writer w = {0};
	if (!m->peers->net || (bytes.left > PLENTY && now_ns - m->sent_ns < TELL_NS))
		return;
	m->sent_ns = now_ns;
	disk_space_encode(&w, bytes);
	peers_broadcast(m->peers, PEER_DISK_SPACE, span_of_writer(&w));
	writer_free(&w);
}

uint64_t disk_used_by_store(const struct mvcc_stats *stats)
{
	return stats->used_bytes - MIN(stats->staged_bytes, stats->used_bytes);
}

/* Returns the limit for live data plus history: the option quota=, or less if the disks are
 * too small. A member's disk counts only once that member has deleted history up to `compact_rev`,
 * because until then it is about to free space. */
static uint64_t disk_capacity(const struct disk_monitor *m, const struct mvcc_stats *stats,
			      uint64_t compact_rev, int64_t now_ns)
{
	uint64_t quota = m->config->quota;
	const struct raft_members *members = peers_members(m->peers);
	const uint64_t used = stats->used_bytes + stats->buffered_bytes;
	/* A lone member receives no snapshots. Passing its disk size as `live` lifts that limit. */
	const struct store_usage usage = {
		used, peers_count(m->peers) > 1 ? m->live_peak : atomic_load(&m->own_size)};
	uint64_t most = disk_table_history_limit(&m->room, members, usage, compact_rev, now_ns);
	return most != UINT64_MAX && (quota == 0 || most < quota) ? most : quota;
}

void disk_monitor_receive(struct disk_monitor *m, uint64_t id, struct free_space bytes,
			  int64_t now_ns)
{
	if (m->heard_ns == 0 || now_ns - m->heard_ns > CONTACT_NS)
		m->contact_ns = now_ns;
	m->heard_ns = now_ns;
	disk_table_record(&m->room, id, bytes, now_ns);
}

bool disk_monitor_reports_full(const struct disk_monitor *m, uint64_t id, int64_t now_ns)
{
	const struct disk_table_entry *report = report_of(&m->room, id, now_ns);
	return report && report->bytes.left_with_reserve == 0;
}

/* Returns whether a member has recently reported space for new data. */
static bool disk_monitor_has_space(const struct disk_monitor *m, uint64_t id, int64_t now_ns)
{
	const struct disk_table_entry *report = report_of(&m->room, id, now_ns);
	return report && report->bytes.left > 0;
}

/* Returns the id of a member whose disk has only its reserve left, or 0. This node comes first. */
static uint64_t find_full_member(const struct disk_monitor *m, int64_t now_ns)
{
	if (!disk_monitor_has_space(m, m->peers->self, now_ns))
		return m->peers->self;
	for (uint32_t i = 0; i < STORE_MEMBERS_MAX; i++) {
		const struct disk_table_entry *e = &m->room.members[i];
		if (is_known(e, now_ns) && e->bytes.left == 0 &&
		    raft_members_has(peers_members(m->peers), e->id))
			return e->id;
	}
	return 0;
}

/* A silent voter counts as down only while other members are heard. Otherwise this node may be the
 * one that is cut off, so it assumes that the voter's disk is like its own. */
struct disk_limits disk_monitor_limits(const struct disk_monitor *m,
				       const struct raft_members *members,
				       const struct disk_table_entry *self, int64_t now_ns)
{
	const struct free_space *own = &self->bytes;
	bool hears = now_ns - m->heard_ns <= CONTACT_NS && m->heard_ns - m->contact_ns > CONTACT_NS;
	struct disk_limits limits =
		disk_table_limits(&m->room, members, hears ? NULL : self, own->written, now_ns);
	return limits.fullest.id
		       ? limits
		       : (struct disk_limits){*self, own->written + own->left_with_reserve};
}

/* Computes the limits from a majority's disks, and stores them for the threads that write. */
static void publish_limits(struct disk_monitor *m, struct free_space own, int64_t now_ns)
{
	const struct disk_table_entry self = {m->peers->self, own, now_ns};
	const struct raft_members *members = peers_members(m->peers);
	struct disk_limits limits = disk_monitor_limits(m, members, &self, now_ns);
	atomic_store(&m->lacks_quorum,
		     limits.fullest.bytes.left_with_reserve == 0 &&
			     !disk_table_majority_is_full(&m->room, members, now_ns));
	atomic_store(&m->fullest_member, limits.fullest.id);
	atomic_store(&m->fullest_size, limits.fullest.bytes.size);
	atomic_store(&m->left, limits.fullest.bytes.left);
	atomic_store(&m->left_with_reserve, limits.fullest.bytes.left_with_reserve);
	atomic_store(&m->written_max, limits.written_max);
	atomic_store(&m->full_member, find_full_member(m, now_ns));
}

static bool lags_behind_a_member(const struct disk_monitor *m, const struct disk_measurement *d,
				 int64_t now_ns)
{
	for (const struct disk_table_entry *e = m->room.members;
	     e < m->room.members + STORE_MEMBERS_MAX; e++)
		if (is_known(e, now_ns) &&
		    e->bytes.written > d->written + disk_segment_bytes(d->size))
			return true;
	return false;
}

/* Limits the log's growth while this node lags behind another member and is short of disk space, so
 * that compaction can free space meanwhile. During a compaction the log grows only once per second.
 * It does not stop entirely for that, because a reader can delay compaction. */
static void pace_catching_up(struct disk_monitor *m, const struct disk_measurement *d)
{
	uint64_t segment = disk_segment_bytes(d->size);
	uint64_t most = disk_space_of(d).left / LOG_GROWTH_SHARE;
	if (!d->lags || d->full || d->snapshot_failed || most >= log_allowance(d))
		return;
	bool compacts = d->compacted < mvcc_whole_revision(m->mvcc);
	if (compacts)
		mvcc_compact_soon(m->mvcc);
	bool waits = compacts && m->measurements % DISK_MEASUREMENTS != 0;
	m->log_growth_left = MIN(m->log_growth_left, waits ? 0 : MAX(most, segment / 2));
}

/* Decides whether this node's disk is too full to lead or to accept entries. If a majority has
 * space without it (`left_out`), it saves the end of its last log segment for votes. Otherwise it
 * uses all of its space, so that deleting still works. */
static void check_own_disk(struct disk_monitor *m, const struct disk_measurement *d)
{
	m->unfit_to_lead = disk_space_of(d).left_with_reserve == 0 && atomic_load(&m->left) > 0;
	m->full = disk_is_full(d);
	bool left_out = m->full && m->unfit_to_lead;
	uint64_t for_votes = MAX(disk_segment_bytes(d->size) / VOTES_SHARE, VOTES_BYTES_MIN);
	if (left_out && d->no_segment)
		m->log_growth_left = sub_or_zero(d->log_room, for_votes);
	m->log_stands = d->snapshot_failed || d->log_full || m->log_growth_left == 0;
	atomic_store(&m->left_out, left_out);
	mvcc_allocate_ahead(m->mvcc, MIN(d->size / AHEAD_SHARE, WAL_SEGMENT_BYTES));
}

bool disk_monitor_tick(struct disk_monitor *m, struct wal_writer *writer, bool snapshot_failed,
		       struct mvcc_stats *stats, int64_t now_ns)
{
	struct disk_measurement disk;
	uint64_t written = apply_written(m->apply);
	mvcc_stats(m->mvcc, stats);
	m->log_growth_left = UINT64_MAX; /* Without a measurement, the log has no limit. */
	if (!disk_measure(m, writer, stats, &disk))
		return false;
	disk.written = written;
	disk.snapshot_failed = snapshot_failed;
	disk.lags = lags_behind_a_member(m, &disk, now_ns);
	m->log_growth_left = disk_log_growth_max(&disk);
	atomic_store(&m->own_free, disk.free);
	atomic_store(&m->own_size, disk.size);
	atomic_store(&m->log_taken, 0);
	atomic_store(&m->log_is_long, disk_log_is_long(&disk));
	struct free_space bytes = disk_space_of(&disk);
	disk_table_record(&m->room, m->peers->self, bytes, now_ns);
	broadcast_free_space(m, bytes, now_ns);
	publish_limits(m, bytes, now_ns);
	pace_catching_up(m, &disk);
	check_own_disk(m, &disk);
	atomic_store(&m->live, stats->live_bytes);
	/* The peak decays over about a day, so that `rm -r` does not shrink the history limit. */
	m->live_peak = MAX(m->live_peak - m->live_peak / LIVE_PEAK_MEASUREMENTS,
			   stats->live_bytes + stats->pinned_bytes);
	atomic_store(&m->admitted_before, atomic_exchange(&m->admitted, 0));
	uint64_t capacity = disk_capacity(m, stats, 0, now_ns);
	atomic_store(&m->capacity, capacity);
	m->capacities[m->measurements++ % DISK_MEASUREMENTS] =
		capacity == m->config->quota ? 0 : capacity;
	m->written_last = written;
	atomic_store(&m->known, true);
	return true;
}

void disk_monitor_note_received(struct disk_monitor *m, uint64_t bytes)
{
	m->log_growth_left = sub_or_zero(m->log_growth_left, bytes);
}

bool disk_monitor_log_must_wait(const struct disk_monitor *m)
{
	return m->log_growth_left == 0 && atomic_load(&m->known);
}

uint64_t disk_monitor_history_limit(const struct disk_monitor *m, const struct mvcc_stats *stats,
				    int64_t now_ns)
{
	uint64_t capacity = disk_capacity(m, stats, mvcc_whole_revision(m->mvcc), now_ns);
	/* Use the highest limit of the last second, so that a brief burst in the Raft log does not
	 * cause history to be deleted. */
	for (uint32_t i = 0; capacity > 0 && i < DISK_MEASUREMENTS; i++)
		capacity = MAX(capacity, m->capacities[i]);
	return capacity;
}
