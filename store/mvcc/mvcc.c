/* Implements the store's write path, from mvcc_begin to mvcc_end, and its statistics. Changes go to
 * the `active` write buffer, while the backend thread may be `committing` the other to LMDB. */
#include "base/assertion.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

/* Apply blocks if the active write buffer exceeds this size while the other buffer is being
 * committed. So both buffers take about twice this much memory, unless one command is larger. LMDB
 * retains as much again for the pages of its largest transaction. */
#define BUFFER_FULL_BYTES MVCC_COMMIT_BYTES

/* Copies the store's position to the atomic variables that other threads read without the lock. */
void mvcc_publish(struct mvcc *m)
{
	if (m->state.revision != m->gap_end) /* A revision from mvcc_skip has no records. */
		atomic_store(&m->stored_revision, m->state.revision);
	if (m->state.revision != atomic_load(&m->revision))
		atomic_store(&m->revision_mono_ns, clock_mono_ns());
	atomic_store(&m->revision, m->state.revision);
	atomic_store(&m->compact_revision, m->state.compact_revision);
	atomic_store(&m->whole_revision, MAX(m->state.compact_revision, m->cuts.until));
	atomic_store(&m->applied, m->state.applied);
	atomic_store(&m->last_time_ns, m->state.last_time_ns);
}

/* Returns true if apply must wait for a commit. If none is running, the backend thread will soon
 * supply an empty buffer, so 1.5 times the usual size is allowed. Some limit is still needed, as
 * that thread may get no CPU time. After a fatal error, no commit would end the wait. */
static bool buffer_is_full(struct mvcc *m)
{
	size_t limit =
		m->committing ? BUFFER_FULL_BYTES : BUFFER_FULL_BYTES + BUFFER_FULL_BYTES / 2;
	bool full = m->active->bytes > limit || m->active->staged_bytes > MVCC_STAGE_WAIT_BYTES;
	return full && !atomic_load(&m->error);
}

/* Starts the changes of one log entry. The store's only writer, on a member the apply thread, holds
 * the write lock from here to mvcc_end, so readers never see part of a command. This is also where
 * a slow disk applies backpressure: while the write buffer is full, the call releases the lock and
 * waits for the backend thread. There is no way to abort, so validate first. */
void mvcc_begin(struct mvcc *m, uint64_t index, uint64_t term)
{
	ASSERT(!mvcc_writer_in);
	pthread_rwlock_wrlock(&m->lock);
	while (buffer_is_full(m)) {
		if (!m->committing)
			committer_request(m, COMMIT_NOW);
		committer_wait_locked(m);
	}
	ASSERT(index >= m->state.applied);
	ASSERT(m->active != m->committing);
	mvcc_writer_in = m;
	m->writing = (struct writing){.index = index,
				      .term = term,
				      .main = m->state.revision + 1,
				      .records_first = m->active->records_count};
}

uint64_t mvcc_next_ino(struct mvcc *m)
{
	return mvcc_next_inos(m, 1);
}

uint64_t mvcc_next_inos(struct mvcc *m, uint32_t count)
{
	ASSERT(mvcc_is_writer(m));
	m->state.next_ino += count;
	return m->state.next_ino - count;
}

void mvcc_set_author(struct mvcc *m, struct span author)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(m->writing.sub == 0);
	ASSERT(author.size <= MVCC_AUTHOR_MAX);
	m->writing.author = author;
}

void mvcc_set_message(struct mvcc *m, struct span message)
{
	ASSERT(mvcc_is_writer(m) && m->writing.sub == 0);
	m->writing.message = message;
	if (message.size > 0)
		mvcc_raise_format(m, MVCC_FORMAT_9);
}

/* The metadata value with the first revision in format 8, as a u64. */
static const struct span format8_name = {"format8", 7};

void mvcc_raise_format(struct mvcc *m, uint32_t format)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(format <= MVCC_FORMAT_LATEST);
	if (m->state.format < MVCC_FORMAT_8 && format >= MVCC_FORMAT_8) {
		struct writer value = {0};
		writer_u64(&value, mvcc_next_revision(m));
		mvcc_put_meta(m, format8_name, span_of_writer(&value));
		writer_free(&value);
	}
	if (m->state.format < format) {
		m->state.format = format;
		mvcc_commit_soon(m); /* An older release looks for the format in LMDB. */
	}
}

int mvcc_format8_since(struct mvcc *m, uint64_t *out)
{
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, format8_name, &value, &size);
	if (error == -ENOENT)
		*out = UINT64_MAX;
	if (error)
		return error == -ENOENT ? 0 : error;
	struct reader r = reader_over(value, size);
	*out = reader_u64(&r);
	free(value);
	return reader_done(&r) ? 0 : -EIO;
}

uint32_t mvcc_format(struct mvcc *m)
{
	mvcc_lock_shared(m);
	uint32_t format = m->state.format;
	mvcc_unlock_shared(m);
	return format;
}

/* Gives a record its sub-revision, encodes it into the write buffer, and adds it to the index. */
static void store_record(struct mvcc *m, struct record *r)
{
	ASSERT(m->writing.sub <= MARK_SUB);
	r->stored = (struct rev){mvcc_next_revision(m), m->writing.sub++};
	/* Fill in the sub-revisions of the record's `modified` and `created` revisions, which the
	 * caller cannot know in advance. */
	if (!(r->flags & RECORD_TOUCH) && r->modified.main == r->stored.main)
		r->modified = r->stored;
	if (r->created.main == r->stored.main)
		r->created = r->stored;
	/* The receiver of a snapshot refuses a record that names a revision after its own. */
	ASSERT(m->sparse || r->modified.main <= r->stored.main);
	ASSERT(m->sparse || r->created.main <= r->stored.main);
	const struct span author = r->stored.sub == 0 ? m->writing.author : (struct span){NULL, 0};
	const struct span message = r->stored.sub == 0 ? m->writing.message : (struct span){0};
	struct record stored = *r;
	struct record_outline outline;
	if (xattr_blocks_put(m, r))
		stored.flags |= RECORD_XATTRS_IN_BLOCKS;
	size_t size = record_bytes(&stored) + record_commit_bytes(author, message);
	void *bytes = buffer_add_record(m->active, r->stored, size);
	record_encode(&stored, bytes);
	record_set_commit(&stored, bytes, author, message);
	int error = record_peek((struct span){bytes, size}, &outline);
	ASSERT(error == 0);
	pin_usage_note(m, r);   /* Charges readers for old versions that they keep open. */
	pack_note_record(m, r); /* Notes replaced files, whose blocks can become deltas. */
	index_put_record(&m->index, r->stored, &outline);
}

void mvcc_put(struct mvcc *m, struct record *r)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(!(r->flags & RECORD_TOMBSTONE));
	ASSERT(r->key.size <= MVCC_KEY_MAX);
	ASSERT(!(r->flags & RECORD_XATTRS_IN_BLOCKS));
	if (S_ISDIR(r->mode) && !(r->flags & RECORD_TOUCH))
		atomic_store(&m->directories_revision, mvcc_next_revision(m));
	store_record(m, r);
}

uint64_t mvcc_directories_revision(const struct mvcc *m)
{
	return atomic_load(&m->directories_revision);
}

void mvcc_tombstone(struct mvcc *m, struct span key)
{
	ASSERT(mvcc_is_writer(m));
	const struct index_node *n = index_find(&m->index, key);
	ASSERT(n && index_node_live(n));
	struct record r = {.flags = RECORD_TOMBSTONE,
			   .key = key,
			   .ino = n->ino,
			   .mode = m->state.format == FORMAT_AUTHORS ? 0 : index_node_type(n),
			   .modified = {mvcc_next_revision(m), 0}};
	store_record(m, &r);
}

/* Estimates the disk space that a write buffer will take in LMDB, as the larger of two incomplete
 * counts. b->cost omits metadata values. b->bytes omits the rounding to LMDB pages. Both omit the
 * chunks of large writes. */
static uint64_t buffered_bytes_of(const struct buffer *b)
{
	return b ? MAX(b->cost, b->bytes) : 0;
}

void mvcc_note_command_size(struct mvcc *m, size_t bytes)
{
	m->command_bytes = bytes;
}

void mvcc_commit_soon(struct mvcc *m)
{
	ASSERT(mvcc_is_writer(m));
	m->active->urgent = true;
}

/* Returns how much may wait in the write buffer for a lazy commit. On a small disk, it must fit in
 * the space that LMDB's file has allocated ahead, even if another program takes all the rest. */
static uint64_t lazy_bytes_max(const struct mvcc *m)
{
	const uint64_t ahead = atomic_load(&m->committer.ahead_bytes);
	return ahead > 0 ? MIN(ahead / 4, MVCC_COMMIT_LAZY_BYTES) : MVCC_COMMIT_LAZY_BYTES;
}

/* Decides how soon the active buffer is committed. A commit writes at least seven pages, however
 * little has changed, so small changes are collected. The chunks of a large write wait too, because
 * its last command drops them, and LMDB then gets the content only once. */
static enum commit_urgency urgency_of(const struct mvcc *m)
{
	const struct buffer *b = m->active;
	if (b->commands >= MVCC_COMMIT_COMMANDS || b->bytes >= MVCC_COMMIT_BYTES ||
	    b->staged_bytes >= MVCC_STAGE_WAIT_BYTES)
		return COMMIT_NOW;
	/* A commit that can't wait for the end of a large write takes as few chunks as possible. */
	if (b->urgent && b->staged_bytes > 0)
		return COMMIT_NOW;
	const bool large = b->staged_bytes == 0 &&
			   MAX(buffered_bytes_of(b), b->command_bytes) >= lazy_bytes_max(m);
	return b->urgent || large ? COMMIT_SOON : COMMIT_LAZY;
}

/* Finalizes the command's records: writes the revision's time into each, computes its CRC, and adds
 * it to the store's hash. */
static void seal_records(struct mvcc *m, int64_t time_ns)
{
	struct buffer *b = m->active;
	for (size_t i = m->writing.records_first; i < b->records_count; i++) {
		struct buffer_record *r = &b->records[i];
		record_stamp((void *)r->bytes.data, time_ns);
		r->crc = crc32c(0, r->bytes.data, r->bytes.size);
		m->state.hash = hash_record(m->state.hash, r);
	}
}

void mvcc_compact(struct mvcc *m, uint64_t revision)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(revision > m->state.compact_revision);
	ASSERT(revision <= m->state.revision);
	m->state.compact_revision = revision;
	m->state.hash = hash_compact_revision(m->state.hash, revision);
	time_index_drop(&m->times, revision);
	mvcc_commit_soon(m); /* Deleting starts after the commit. */
}

/* Makes the changes since mvcc_begin visible to readers, all together. The writer calls it even for
 * an entry that changed no key, which advances the applied index but not the revision. Nothing is
 * written to disk here: the backend thread may commit the buffer up to 30 seconds later, and until
 * then only the Raft log makes the changes durable. */
uint64_t mvcc_end(struct mvcc *m, int64_t time_ns)
{
	ASSERT(mvcc_is_writer(m));
	struct buffer *b = m->active;
	struct state *s = &m->state;
	/* The records of a command reach LMDB in the same buffer as its log index. */
	ASSERT(b->records_count == m->writing.records_first + m->writing.sub);
	seal_records(m, time_ns);
	pin_usage_end(m);
	pack_end_command(m);
	if (m->writing.sub > 0) {
		s->revision = m->writing.main;
		s->last_time_ns = MAX(time_ns, s->last_time_ns);
		time_index_add(&m->times, s->revision, s->last_time_ns);
	}
	/* A store that has applied nothing counts as new at the next start. */
	if (s->applied == 0)
		mvcc_commit_soon(m);
	s->applied = m->writing.index;
	s->term = m->writing.term;
	hash_points_add(&m->hashes, (struct hash_point){s->applied, s->hash});
	b->commands++;
	b->command_bytes += m->command_bytes;
	m->command_bytes = 0;
	uint64_t revision = s->revision;
	enum commit_urgency urgency = urgency_of(m);
	mvcc_publish(m);
	mvcc_writer_in = NULL;
	pthread_rwlock_unlock(&m->lock);
	committer_request(m, urgency);
	stage_end_borrow(m);
	return revision;
}

uint64_t mvcc_revision(const struct mvcc *m)
{
	return atomic_load(&m->revision);
}

uint64_t mvcc_applied(const struct mvcc *m)
{
	return atomic_load(&m->applied);
}

uint64_t mvcc_durable(const struct mvcc *m)
{
	return atomic_load(&m->durable);
}

int64_t mvcc_present_time(const struct mvcc *m)
{
	/* In this order, a revision between the two loads can only make the result earlier. */
	const int64_t last_ns = mvcc_last_time(m);
	const int64_t quiet_ns = clock_mono_ns() - atomic_load(&m->revision_mono_ns);
	return last_ns + MIN(MAX(quiet_ns, 0), INT64_MAX - MAX(last_ns, 0));
}

int64_t mvcc_last_time(const struct mvcc *m)
{
	return atomic_load(&m->last_time_ns);
}

uint64_t mvcc_revision_by(struct mvcc *m, int64_t time_ns)
{
	mvcc_lock_shared(m);
	uint64_t revision = time_index_find(&m->times, time_ns);
	mvcc_unlock_shared(m);
	return revision;
}

void mvcc_hash_now(struct mvcc *m, struct mvcc_hash *out)
{
	mvcc_lock_shared(m);
	*out = (struct mvcc_hash){m->state.applied, m->state.revision, m->state.hash};
	mvcc_unlock_shared(m);
}

int mvcc_hash_at(struct mvcc *m, uint64_t index, uint64_t *out)
{
	mvcc_lock_shared(m);
	int error = hash_points_find(&m->hashes, index, out);
	mvcc_unlock_shared(m);
	return error;
}

void mvcc_commit_durations(struct mvcc *m, struct histogram_snapshot *out)
{
	histogram_read(&m->commit_durations, out);
}

uint64_t mvcc_owned_bytes(struct mvcc *m, uint32_t uid)
{
	mvcc_lock_shared(m);
	uint64_t bytes = usage_of(&m->index.inodes.usage, uid);
	mvcc_unlock_shared(m);
	return bytes;
}

/* Returns the revision up to which the space of deleted history has really been freed, by
 * compaction and by the sweeps of cuts. Needs the store's lock. */
static uint64_t reclaimed_revision(const struct mvcc *m)
{
	const uint64_t compacted = atomic_load(&m->compacted), whole = mvcc_whole_revision(m);
	if (compacted < m->state.compact_revision)
		return compacted;
	const bool sweep_pending = m->cuts.serial != m->committer.sweep.swept_serial;
	return whole > 0 && sweep_pending ? whole - 1 : whole;
}

/* live_bytes is the current keys' space in LMDB, and nominal_bytes an older format's estimate from
 * the file sizes. delete_bytes is the space that deleting all keys would need for tombstones. */
void mvcc_stats(struct mvcc *m, struct mvcc_stats *out)
{
	mvcc_lock_shared(m);
	uint64_t keys = m->index.live > 0 ? m->index.live - 1 : 0; /* Without the root. */
	const struct ino_index_totals totals = m->index.inodes.totals;
	uint64_t db_bytes = backend_file_bytes(m->backend);
	uint64_t map_bytes = backend_map_bytes(m->backend);
	uint64_t used_bytes = atomic_load(&m->used_bytes);
	uint64_t buffered_bytes = buffered_bytes_of(m->active) + buffered_bytes_of(m->committing);
	uint64_t chunks =
		m->active->staged_bytes + (m->committing ? m->committing->staged_bytes : 0);
	const uint64_t reclaimed = reclaimed_revision(m);
	mvcc_unlock_shared(m);
	*out = (struct mvcc_stats){
		.keys = keys,
		.db_bytes = db_bytes,
		.map_bytes = map_bytes,
		.used_bytes = used_bytes,
		.copy_on_write = atomic_load(&m->copy_on_write),
		.staged_bytes = atomic_load(&m->staged_bytes),
		/* Subtract the root directory, so that a store without keys reports 0 bytes. */
		.live_bytes = totals.cost > MVCC_KEY_COST ? totals.cost - MVCC_KEY_COST : 0,
		.nominal_bytes = totals.sizes + keys * MVCC_KEY_COST,
		.delete_bytes = totals.tombstones,
		.pinned_bytes = pins_bytes(&m->pins),
		.commits = atomic_load(&m->commits),
		.buffered_bytes = buffered_bytes + chunks,
		.buffered_staged_bytes = chunks,
		.compacted = atomic_load(&m->compacted),
		.reclaimed = reclaimed,
		.error = atomic_load(&m->error),
		.full = atomic_load(&m->full),
	};
}
