/* Replays the write-ahead log at startup. The log is a series of segment files, which hold frames:
 * one write and sync each. A frame includes the CRC of the previous one, so gaps are detected. */
#include "raft/wal/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The advice in error messages about a corrupt log. It never suggests deleting the log, because the
 * member would forget its votes and acknowledgements. */
#define REMEDY "see \"Damaged data\" in tallyctl help failures"

/* The content of one segment file, read into memory. */
struct image {
	char path[4400]; /* The path of the segment file, for error messages. */
	uint8_t *data;
	uint64_t size;
	bool last;
};

static int damage_at(struct error *why, const struct image *m, uint64_t offset, const char *what)
{
	return error_fail(why, -EBADMSG, "%s is damaged at offset %" PRIu64 ": %s; " REMEDY,
			  m->path, offset, what);
}

/* Reports content that passes its checksum. That is no proof of damage: this code may be wrong. */
static int impossible_at(struct error *why, const struct image *m, uint64_t offset,
			 const char *what)
{
	return error_fail(why, -EUCLEAN,
			  "%s passes its checksums, but at offset %" PRIu64 ", %s; " REMEDY,
			  m->path, offset, what);
}

/* Refuses a segment of another cluster or node. */
static int check_owner(const struct wal *w, const struct image *m, const struct wal_head *h,
		       struct error *why)
{
	if (w->disk.read_only)
		return 0;
	if (h->cluster_id != w->cluster_id)
		return error_fail(why, -EPERM,
				  "%s belongs to cluster %016" PRIx64 ", not to %016" PRIx64
				  ": check cluster= (it must be the same as at the first start), "
				  "or use another data directory",
				  m->path, h->cluster_id, w->cluster_id);
	if (h->node_id != w->node_id)
		return error_fail(why, -EPERM,
				  "%s belongs to node %016" PRIx64 ", not to %016" PRIx64
				  ": check name=, or use another data directory",
				  m->path, h->node_id, w->node_id);
	return 0;
}

/* Decodes a segment's header, and checks it against this node and the file's name and size. */
static int check_head(const struct wal *w, const struct image *m, const struct wal_segment *s,
		      struct wal_head *h, struct error *why)
{
	if (m->size < WAL_HEAD_BYTES)
		return error_fail(why, -EBADMSG,
				  "%s is %" PRIu64
				  " bytes long, too short for a segment: it was truncated; " REMEDY,
				  m->path, m->size);
	int rc = wal_head_decode(m->data, h);
	if (rc == -EPROTONOSUPPORT)
		return error_fail(
			why, rc,
			"%s has log format %" PRIu32
			", but this version supports format %u: use the version that wrote it",
			m->path, h->number, WAL_FORMAT);
	if (rc != 0)
		return damage_at(why, m, 0, "the header has a bad checksum");
	rc = check_owner(w, m, h, why);
	if (rc != 0)
		return rc;
	if (h->bytes != m->size)
		return error_fail(why, -EBADMSG,
				  "%s is %" PRIu64 " bytes long, but %" PRIu64
				  " were written; " REMEDY,
				  m->path, m->size, h->bytes);
	if (h->number != s->number || h->first != s->first)
		return error_fail(why, -EBADMSG,
				  "%s was renamed: it is segment %" PRIx32
				  " with first index %" PRIx64 "; " REMEDY,
				  m->path, h->number, h->first);
	return 0;
}

/* Checks that a segment continues exactly where the previous one ended. */
static int check_follows(const struct wal *w, const struct image *m, const struct wal_head *h,
			 struct error *why)
{
	if (h->seq != w->seq || h->prev != w->prev)
		return error_fail(why, -EBADMSG,
				  "%s does not follow the segment before it: frames %" PRIu64
				  " to %" PRIu64 " are missing or differ; " REMEDY,
				  m->path, w->seq, h->seq);
	if (!h->resets_log && (h->first != w->last + 1 || h->base_term != w->last_term))
		return impossible_at(why, m, 0,
				     "its first entry does not follow the segment before it");
	return 0;
}

/* Checks the bytes after a segment's last valid frame. A torn frame in the last segment is zeroed
 * and synced, and anything else but zeros is corruption. A first frame can't be torn, because it is
 * synced before the segment gets its name. */
static int check_segment_tail(struct wal *w, const struct image *m, uint64_t offset,
			      struct error *why)
{
	if (m->last && offset > WAL_HEAD_BYTES) {
		enum wal_tail tail =
			wal_tail_classify(wal_current(w)->seed, m->data, m->size, offset, w->seq);
		if (tail == WAL_TAIL_DAMAGED)
			return damage_at(why, m, offset,
					 "a frame that was already synced has a bad checksum");
		if (tail == WAL_TAIL_CLEAN || w->disk.read_only)
			return 0;
		int rc = wal_file_zero(w->fd, offset, m->size);
		if (rc == 0)
			rc = wal_file_sync(w->fd);
		if (rc != 0)
			return error_fail(why, rc,
					  "%s: cannot truncate the incomplete last record: %s",
					  m->path, strerror(-rc));
		return 0;
	}
	if (offset == WAL_HEAD_BYTES)
		return damage_at(why, m, offset, "its first frame has a bad checksum");
	if (!wal_all_zero(m->data + offset, m->size - offset))
		return damage_at(why, m, offset,
				 "a frame before the last segment has a bad checksum");
	return 0;
}

/* Verifies and indexes each frame of the current segment, and then checks what follows them. */
static int scan_frames(struct wal *w, struct image *m, struct error *why)
{
	struct wal_segment *s = wal_current(w);
	struct wal_frame f;
	uint64_t offset = w->offset = WAL_HEAD_BYTES;

	while (offset < m->size && wal_frame_is_valid(s->seed, m->data, m->size, offset, &f)) {
		if (f.seq != w->seq || f.prev != w->prev)
			return damage_at(why, m, offset,
					 "this frame does not follow the one before it");
		uint8_t *payload = m->data + offset + WAL_FRAME_HEAD_BYTES;
		wal_frame_mask(payload, f.size, f.mask);
		if (wal_apply_frame(w, s, offset, (struct span){payload, f.size}) != 0)
			return impossible_at(why, m, offset,
					     "an entry does not follow the ones before it");
		w->seq++;
		w->prev = f.crc;
		w->offset = offset += wal_frame_extent(f.size);
	}
	return check_segment_tail(w, m, offset, why);
}

/* Checks a segment against the previous one, adds it to the log, and indexes its frames. */
static int replay_segment(struct wal *w, struct image *m, const struct wal_segment *listed,
			  struct error *why)
{
	struct wal_head h;
	struct wal_segment s = *listed;

	int rc = check_head(w, m, listed, &h, why);
	if (rc != 0)
		return rc;
	if (w->segments_count == 0) {
		w->seq = h.seq;
		w->prev = h.prev;
		wal_set_base(w, h.first - 1, h.base_term);
	}
	rc = check_follows(w, m, &h, why);
	if (rc != 0)
		return rc;
	/* If the previous segment overwrote entries of a segment that is already removed, a crash
	 * interrupted the trimming of the log. The earlier segments are then obsolete, and the log
	 * starts again with this segment. */
	s.resets_log = h.resets_log || w->needs_removed_segment;
	w->needs_removed_segment = false;
	if (s.resets_log)
		wal_set_base(w, h.first - 1, h.base_term);
	s.seed = h.crc;
	s.bytes = h.bytes;
	s.base_term = h.base_term;
	wal_push_segment(w, &s);
	return scan_frames(w, m, why);
}

/* Opens a segment file and reads it into m->data, which grows as needed. */
static int read_segment_file(struct wal *w, struct image *m, const struct wal_segment *s, int *fd,
			     struct error *why)
{
	char name[WAL_NAME_BYTES];

	wal_segment_name(s, name);
	snprintf(m->path, sizeof(m->path), "%s/%s", w->disk.path, name);
	*fd = wal_disk_open_segment(&w->disk, s, w->disk.read_only ? O_RDONLY : O_RDWR);
	uint64_t size = 0;
	int rc = *fd < 0 ? *fd : wal_file_size(*fd, &size);
	if (rc == 0 && size > UINT32_MAX)
		return error_fail(why, -EBADMSG,
				  "%s is %" PRIu64 " bytes long, not a valid segment size; " REMEDY,
				  m->path, size);
	if (rc == 0 && size > m->size) {
		free(m->data);
		m->data = malloc(size);
		if (!m->data)
			rc = -ENOMEM;
	}
	m->size = size;
	if (rc == 0)
		rc = wal_file_read(*fd, 0, m->data, size);
	return rc == 0 ? 0 : error_fail(why, rc, "%s: %s", m->path, strerror(-rc));
}

/* Checks that the sorted segments are numbered without gaps or duplicates. */
static int check_names(const struct wal *w, const struct wal_segment *list, uint32_t count,
		       struct error *why)
{
	for (uint32_t i = 1; i < count; i++)
		if (list[i].number != list[i - 1].number + 1)
			return error_fail(why, -EBADMSG,
					  "%s: segment %08" PRIx32
					  " is missing (or duplicated) between %08" PRIx32
					  " and %08" PRIx32 "; " REMEDY,
					  w->disk.path, list[i - 1].number + 1, list[i - 1].number,
					  list[i].number);
	return 0;
}

/* Rebuilds the in-memory index and hard state from the segment files. It verifies every frame, so
 * that a member finds damage at startup, before it votes with an incomplete log. Only a torn frame
 * at the very end is tolerated, because it was never acknowledged. After an error, `w` still
 * describes the valid prefix, which wal_cut_damage keeps. */
int wal_replay(struct wal *w, struct error *why)
{
	struct wal_segment *list = NULL;
	struct image m = {.data = NULL};
	uint32_t count = 0;

	int rc = wal_disk_list(&w->disk, &list, &count);
	if (rc != 0)
		return error_fail(why, rc, "%s: %s", w->disk.path, strerror(-rc));
	rc = check_names(w, list, count, why);
	for (uint32_t i = 0; rc == 0 && i < count; i++) {
		m.last = i == count - 1;
		wal_file_close(w->fd);
		rc = read_segment_file(w, &m, &list[i], &w->fd, why);
		if (rc == 0)
			rc = replay_segment(w, &m, &list[i], why);
	}
	if (rc == 0 && w->needs_removed_segment)
		rc = error_fail(why, -EBADMSG,
				"%s: an entry before the first segment was replaced: segments are "
				"missing; " REMEDY,
				w->disk.path);
	free(m.data);
	free(list);
	return rc;
}

/* Fills the last replayed segment with zeros after its last valid frame. A segment without a valid
 * frame is removed. */
static int truncate_last_segment(struct wal *w)
{
	const struct wal_segment *s = wal_current(w);
	if (w->offset == WAL_HEAD_BYTES)
		return wal_disk_remove(&w->disk, s);
	int fd = wal_disk_open_segment(&w->disk, s, O_RDWR);
	int rc = fd < 0 ? fd : wal_file_zero(fd, w->offset, s->bytes);
	if (rc == 0)
		rc = wal_file_sync(fd);
	wal_file_close(fd);
	return rc;
}

int wal_cut_damage(struct wal *w)
{
	struct wal_segment *list = NULL;
	uint32_t count = 0;
	int rc = wal_disk_list(&w->disk, &list, &count);
	for (uint32_t i = count; rc == 0 && i > w->segments_count; i--)
		rc = wal_disk_remove(&w->disk, &list[i - 1]);
	if (rc == 0 && w->segments_count > 0)
		rc = truncate_last_segment(w);
	free(list);
	return rc;
}
