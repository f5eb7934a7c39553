/* Encodes and decodes the store's state, which is its global counters. In every format version, the
 * state starts with that version as a u32.
 *
 * In known versions, eight u64 values follow: cluster id, applied index, term, revision, compact
 * revision, next inode number, last time and hash. A u32 CRC32C of all preceding bytes ends the
 * state. */
#include "store/mvcc/state.h"

#include "base/crc32c.h"
#include "store/mvcc/mvcc.h"

#include <errno.h>

void state_encode(const struct state *s, struct writer *w)
{
	size_t from = w->size;
	writer_u32(w, s->format);
	writer_u64(w, s->cluster_id);
	writer_u64(w, s->applied);
	writer_u64(w, s->term);
	writer_u64(w, s->revision);
	writer_u64(w, s->compact_revision);
	writer_u64(w, s->next_ino);
	writer_u64(w, (uint64_t)s->last_time_ns);
	writer_u64(w, s->hash);
	writer_u32(w, crc32c(0, w->data + from, w->size - from));
}

bool state_is_known(const struct state *s)
{
	return s->format >= MVCC_FORMAT && s->format <= MVCC_FORMAT_LATEST;
}

/* Returns true if the checksum at the end is right for a state that begins with this version. */
static bool state_has_format(struct span bytes, uint32_t format)
{
	const uint8_t *data = bytes.data;
	if (bytes.size < 8)
		return false;
	struct reader end = reader_over(data + bytes.size - 4, 4);
	return reader_u32(&end) == crc32c(crc32c(0, &format, 4), data + 4, bytes.size - 8);
}

/* For a state with an unknown format version: returns true if the checksum matches once a known
 * version is substituted. The version field is then corrupt, rather than from a newer release. */
static bool state_was_known(struct span bytes)
{
	for (uint32_t format = MVCC_FORMAT; format <= MVCC_FORMAT_LATEST; format++)
		if (state_has_format(bytes, format))
			return true;
	return false;
}

int state_decode(struct span bytes, struct state *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct state s = {.format = reader_u32(&r)};
	if (state_is_known(&s)) {
		s.cluster_id = reader_u64(&r);
		s.applied = reader_u64(&r);
		s.term = reader_u64(&r);
		s.revision = reader_u64(&r);
		s.compact_revision = reader_u64(&r);
		s.next_ino = reader_u64(&r);
		s.last_time_ns = (int64_t)reader_u64(&r);
		s.hash = reader_u64(&r);
		if (reader_u32(&r) != crc32c(0, bytes.data, bytes.size < 4 ? 0 : bytes.size - 4) ||
		    !reader_done(&r))
			return -EBADMSG;
	} else if ((s.format > UINT8_MAX && !state_has_format(bytes, s.format)) ||
		   state_was_known(bytes)) {
		/* The version is corrupt: it fails the checksum, and is huge or was a known one. */
		return -EBADMSG;
	}
	if (r.failed)
		return -EBADMSG;
	*out = s;
	return 0;
}
