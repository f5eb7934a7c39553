/* Limits a mirror's history by quota= and by free disk space. Deleting history needs space too, so
 * the mirror preallocates a file (the reserve), which it removes when the disk is full. */
#include "ext/mirror/follow/room.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/numbers.h"
#include "store/datadir.h"
#include "store/mvcc/copy.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* A history this small is kept even on a full disk, because deleting it would free too little. */
#define SMALL_BYTES (UINT64_C(1) << 20)
/* History may take 1/N of the available space even if a jump's new store then does not fit. Without
 * any history, downstream mirrors would need a jump for each change. */
#define HISTORY_PART_MIN 16u
/* One step deletes 1/N of the revisions. */
#define STEP_PART 4u
/* Compaction can begin only after the commit that has found the disk full. The reserve holds that
 * commit (FLUSH_BYTES in replay.c), and later the journal. */
#define RESERVE_BYTES (UINT64_C(8) << 20)
#define WAIT_NS (2000 * MS)
#define WAIT_STEP_MS 5

/* Returns the free bytes of the disk, or of LMDB's map if that has fewer. A disk that reports no
 * size sets no limit. */
static uint64_t disk_free_bytes(const struct mirror *m)
{
	struct mvcc_stats stats;
	struct statvfs disk;

	mvcc_stats(m->mvcc, &stats);
	const uint64_t in_map = sub_or_zero(stats.map_bytes, stats.db_bytes);
	if (fstatvfs(m->lock_fd, &disk) != 0 || disk.f_blocks == 0)
		return in_map;
	return MIN((uint64_t)disk.f_bavail * disk.f_frsize, in_map);
}

static uint64_t history_bytes(const struct mvcc_stats *s)
{
	return sub_or_zero(s->used_bytes, s->live_bytes + s->pinned_bytes);
}

/* Returns the most that history may take: half of the space that remains after the current files
 * and a second copy of them, which a full download needs. A small minimum is always allowed. */
static uint64_t history_bytes_max(const struct mirror *m, const struct mvcc_stats *s)
{
	const uint64_t store = MAX(s->db_bytes, datadir_store_bytes(m->config->data));
	const uint64_t space =
		disk_free_bytes(m) + sub_or_zero(store, s->live_bytes + s->pinned_bytes);
	const uint64_t least = MAX(space / HISTORY_PART_MIN, SMALL_BYTES);

	return MAX(sub_or_zero(space, s->live_bytes) / 2, least);
}

/* Deletes the history before `revision`, rounded down to a stored one. Returns false if none. */
bool room_compact(struct mirror *m, uint64_t revision)
{
	const uint64_t oldest = mvcc_last_stored(m->mvcc, revision);

	if (oldest <= mvcc_compact_revision(m->mvcc))
		return false;
	pthread_mutex_lock(&m->writing);
	mvcc_begin(m->mvcc, mvcc_applied(m->mvcc) + 1, 0);
	mvcc_compact(m->mvcc, oldest);
	mvcc_end(m->mvcc, 0);
	pthread_mutex_unlock(&m->writing);
	barrier_settle(m);
	return true;
}

/* Compacts the oldest quarter of the history, or more if the mirror has stored no revision in that
 * range. Returns false if no history is left. */
static bool delete_oldest(struct mirror *m)
{
	const uint64_t newest = mvcc_revision(m->mvcc);

	for (uint64_t to = mvcc_compact_revision(m->mvcc); to < newest;) {
		to += howmany(newest - to, STEP_PART);
		if (room_compact(m, to))
			return true;
	}
	return false;
}

/* Returns true once compaction has ended, and the store's statistics show the freed space. */
static bool await_compaction(struct mirror *m, int64_t until_ns)
{
	struct mvcc_stats stats;

	if (mvcc_flush(m->mvcc) != 0)
		return false;
	mvcc_compact_soon(m->mvcc);
	while (!m->stopping && clock_mono_ns() < until_ns) {
		mvcc_stats(m->mvcc, &stats);
		/* The store's thread recounts its used pages before it completes a flush. */
		if (stats.compacted >= mvcc_compact_revision(m->mvcc))
			return mvcc_flush(m->mvcc) == 0;
		poll(NULL, 0, WAIT_STEP_MS);
	}
	return false;
}

static void free_reserve(const struct mirror *m)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(m->config->data, DATADIR_RESERVE, path);
	unlink(path);
}

/* Deletes the oldest history while it crowds the disk, or exceeds `quota` bytes (0: no limit). */
void room_limit_history(struct mirror *m, uint64_t quota)
{
	const int64_t until_ns = clock_mono_ns() + WAIT_NS;
	struct mvcc_stats stats;
	bool crowds_disk;

	do {
		mvcc_stats(m->mvcc, &stats);
		const uint64_t history = history_bytes(&stats);
		crowds_disk = history > history_bytes_max(m, &stats);
		/* Compaction needs space too, and no later write may notice the full disk. */
		if (crowds_disk && disk_free_bytes(m) < SMALL_BYTES)
			free_reserve(m);
		if (stats.full || stats.error || !(crowds_disk || (quota > 0 && history > quota)))
			return;
		/* Let a pending compaction finish first, because its space still counts as used. */
		if (stats.compacted < mvcc_compact_revision(m->mvcc)) {
			mvcc_compact_soon(m->mvcc);
			return;
		}
	} while (delete_oldest(m) && crowds_disk && await_compaction(m, until_ns));
}

void room_reserve(struct mirror *m)
{
	char path[DATADIR_PATH_BYTES];
	struct mvcc_stats stats;
	struct stat st;

	mvcc_stats(m->mvcc, &stats);
	if (history_bytes(&stats) <= SMALL_BYTES || disk_free_bytes(m) < 3 * RESERVE_BYTES)
		return;
	datadir_path(m->config->data, DATADIR_RESERVE, path);
	if (stat(path, &st) == 0 && (uint64_t)st.st_size >= RESERVE_BYTES)
		return;
	/* After an error the mirror continues without a reserve, and the next call tries again. */
	const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	(void)!fallocate(fd, 0, 0, RESERVE_BYTES);
	close(fd);
}

/* Frees the reserve, and deletes all history, after a write has found the disk full. */
void room_free_all(struct mirror *m)
{
	struct mvcc_stats stats;

	free_reserve(m);
	/* While commits still fail, a compaction could block forever. */
	if (mvcc_flush(m->mvcc) != 0)
		return;
	mvcc_stats(m->mvcc, &stats);
	if (history_bytes(&stats) <= SMALL_BYTES || !room_compact(m, mvcc_revision(m->mvcc)))
		return;
	log_warn("the disk of %s is full, so this mirror deletes its history", m->config->data);
	await_compaction(m, clock_mono_ns() + WAIT_NS);
}
