/* The loop's side of disk_space.h: looks at this node's disk, tells the others, and caps the
 * quota. */
#include "store/datadir.h"
#include "store/server/internal.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#define MEMBERS 3u /* that write at the same time, mostly */
#define TELL_NS INT64_C(1000000000)
#define PLENTY (UINT64_C(1) << 30) /* above this, the others need not be told of each change */
#define ROOT_SHARE 32u             /* of what is spare, this part of a disk is for root */

/* What LMDB's file takes on the disk. During a commit it has grown, and LMDB does not say so
 * yet. */
static uint64_t store_bytes(const struct store *s)
{
	char path[FOLDER_PATH_BYTES];
	struct stat st;
	folder_path(s->config.data, FOLDER_STORE "/data.mdb", path);
	return stat(path, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

static bool look(struct store *s, const struct mvcc_stats *stats, struct room_disk *out)
{
	struct wal_writer_stats log;
	struct statvfs st;
	uint64_t bytes = store_bytes(s);
	if (statvfs(s->config.data, &st) != 0)
		return false;
	wal_writer_stats(s->writer, &log);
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

static void tell(struct store *s, struct room_bytes bytes, int64_t now_ns)
{
	const struct raft_members *members = raft_members_now(s->raft);
	struct writer w = {0};
	if (!s->net || (now_ns - s->room_told_ns < TELL_NS && !is_news(&s->room_told, &bytes)))
		return;
	s->room_told = bytes;
	s->room_told_ns = now_ns;
	room_encode(&w, bytes);
	for (uint32_t i = 0; i < members->voters_count + members->learners_count; i++) {
		uint64_t id = i < members->voters_count
				      ? members->voters[i]
				      : members->learners[i - members->voters_count];
		if (id != s->identity.id)
			peer_net_send(s->net, id, PEER_ROOM, (struct span){w.data, w.size});
	}
	writer_free(&w);
}

uint64_t room_used(const struct mvcc_stats *stats)
{
	return stats->used_bytes - MIN(stats->staged_bytes, stats->used_bytes);
}

/* quota=, or less if a disk takes less. Disks count once their history is deleted up to `floor`. */
static uint64_t room_capacity(const struct store *s, const struct mvcc_stats *stats, uint64_t floor,
			      int64_t now_ns)
{
	uint64_t quota = s->config.quota;
	uint64_t most = room_for_history(&s->room, stats->used_bytes + stats->buffered_bytes, floor,
					 now_ns);
	return most != UINT64_MAX && (quota == 0 || most < quota) ? most : quota;
}

void room_watch(struct store *s, int64_t now_ns)
{
	struct mvcc_stats stats;
	struct room_disk disk;
	uint64_t written = apply_written(s->apply);
	mvcc_stats(s->mvcc, &stats);
	if (!look(s, &stats, &disk))
		return;
	atomic_store(&s->own_disk_free_bytes, disk.free);
	atomic_store(&s->own_disk_bytes, disk.size);
	atomic_store(&s->log_taken, 0);
	atomic_store(&s->log_is_long, room_log_is_long(&disk));
	struct room_bytes bytes = room_of(&disk);
	room_keep(&s->room, raft_members_now(s->raft), s->identity.id);
	room_hear(&s->room, s->identity.id, bytes, now_ns);
	tell(s, bytes, now_ns);
	const struct room_member *least = room_least(&s->room, now_ns);
	atomic_store(&s->room_member, least->id);
	atomic_store(&s->disk_bytes, least->bytes.size);
	atomic_store(&s->room_left, least->bytes.left);
	atomic_store(&s->room_spare, least->bytes.spare);
	atomic_store(&s->room_live, stats.live_bytes);
	atomic_store(&s->room_under_way, atomic_exchange(&s->room_taken, 0));
	uint64_t capacity = room_capacity(s, &stats, 0, now_ns);
	atomic_store(&s->room_capacity, capacity);
	s->room_capacities[s->room_looks++ % ROOM_LOOKS] =
		capacity == s->config.quota ? 0 : capacity;
	/* The other members have looked at their disks up to one period earlier. */
	bool late = least->id != s->identity.id && atomic_load(&s->room_known);
	uint64_t seen = late ? s->room_written_last : written;
	atomic_store(&s->room_written_max, seen + least->bytes.spare);
	s->room_written_last = written;
	atomic_store(&s->room_known, true);
	quota_limit_holds(s, &stats);
	if (quota_needs_compaction(s, &stats))
		mvcc_compact_soon(s->mvcc);
}

void room_frame(struct store *s, uint64_t from, struct span payload, int64_t now_ns)
{
	struct room_bytes bytes;
	if (room_decode(payload, &bytes) == 0)
		room_hear(&s->room, from, bytes, now_ns);
	else
		reporting_heard(s, from, payload, now_ns);
}

uint64_t room_history(const struct store *s, const struct mvcc_stats *stats, int64_t now_ns)
{
	uint64_t capacity = room_capacity(s, stats, mvcc_compact_revision(s->mvcc), now_ns);
	/* A burst of writes makes the log long for a moment, which must not cost history. */
	for (uint32_t i = 0; capacity > 0 && i < ROOM_LOOKS; i++)
		capacity = MAX(capacity, s->room_capacities[i]);
	return capacity;
}

uint64_t room_written_max(const struct store *s, uint32_t uid)
{
	if (!atomic_load(&s->room_known))
		return UINT64_MAX;
	uint64_t most = atomic_load(&s->room_written_max);
	return uid == 0 ? most : most - MIN(most, atomic_load(&s->disk_bytes) / ROOT_SHARE);
}

uint64_t store_quota(const struct store *s, uint32_t uid)
{
	uint64_t quota = s->config.quota;
	uint64_t most = atomic_load(&s->room_live) +
			atomic_load(uid == 0 ? &s->room_spare : &s->room_left) + 1;
	return atomic_load(&s->room_known) && (quota == 0 || most < quota) ? most : quota;
}

/* `staged`: what other writes in pieces still take. */
static bool has_room(const struct store *s, uint64_t bytes, uint64_t staged, uint32_t uid)
{
	/* What was admitted lately shows on no disk yet, and the other members may have admitted as
	 * much. */
	uint64_t under_way = atomic_load(&s->room_under_way) + atomic_load(&s->room_taken) + staged;
	uint64_t held =
		uid == 0 ? 0 : atomic_load(&s->disk_bytes) / ROOT_SHARE + MEMBERS * under_way;
	return !atomic_load(&s->room_known) || bytes + held <= atomic_load(&s->room_spare);
}

int room_admit(struct store *s, uint64_t bytes, uint32_t uid)
{
	if (bytes == 0)
		return 0;
	if (!has_room(s, bytes, atomic_load(&s->room_staged), uid))
		return -ENOSPC;
	atomic_fetch_add(&s->room_taken, bytes);
	return 0;
}

int room_admit_rest(struct store *s, uint64_t bytes, uint64_t *counted, uint32_t uid)
{
	uint64_t others = atomic_fetch_add(&s->room_staged, bytes - *counted) - *counted;
	if (!has_room(s, bytes, others, uid)) {
		atomic_fetch_sub(&s->room_staged, bytes - *counted);
		return -ENOSPC;
	}
	*counted = bytes;
	return 0;
}

void room_count_off(struct store *s, uint64_t counted)
{
	atomic_fetch_add(&s->room_taken, counted);
	atomic_fetch_sub(&s->room_staged, counted);
}

bool room_is_short(const struct store *s)
{
	uint64_t left = atomic_load(&s->room_left);
	return atomic_load(&s->room_known) && (left == 0 || left < atomic_load(&s->refused_bytes));
}
