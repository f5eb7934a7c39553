/* Applies a batch of received changes (items) from a mirror's journal to its store, in two passes:
 * the first validates, and the second writes. A revision's blocks are stored first, invisibly, and
 * then all its records together, so readers never see half a revision. */
#include "ext/mirror/follow/replay.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "ext/mirror/feed/deltas.h"
#include "ext/mirror/feed/item.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

/* The store is flushed after this many bytes, which may come from several batches. On a full disk
 * the flush fails, whereas a full write buffer would block the thread. */
#define FLUSH_BYTES (4u << 20)

/* The state of one pass over a batch. */
struct batch_replay {
	struct mvcc *m;
	struct journal *journal;
	const struct mirror_paths *paths;
	const struct mirror_observer *observer;
	bool writes; /* False in the first pass, which only verifies. */

	/* The revision that is being read. Its number is 0 before the first. */
	uint64_t revision;
	struct mvcc_commit commit;
	struct writer records; /* The encoded ITEM_RECORDs of the current revision. */
	size_t records_count;

	/* The file whose blocks are being read. */
	uint64_t ino;
	uint32_t blocks;
	uint32_t next_block;
	struct record old; /* The store's current version of that file, or a zeroed record. */
	struct writer old_block;

	/* Only the first pass uses these fields. */
	uint32_t blocks_known; /* The size of the largest file so far, in blocks. */
	uint32_t
		blocks_missing; /* This many of the current file's last blocks must still arrive. */
};

void replay_stamp_above(const struct mirror_paths *paths, struct record *r, int64_t time_ns)
{
	if (paths_place(paths, r->key) == PATH_ABOVE)
		r->atime_ns = r->mtime_ns = r->ctime_ns = time_ns;
}

/* Returns true in the second pass, unless the store has the revision already. */
static bool is_applying(const struct batch_replay *r)
{
	return r->writes && r->revision > mvcc_revision(r->m);
}

/* Counts bytes written to the store, and flushes it after each FLUSH_BYTES. */
static int count_written(struct batch_replay *r, size_t bytes)
{
	r->journal->unflushed += bytes + MVCC_KEY_COST;
	if (r->journal->unflushed < FLUSH_BYTES)
		return 0;
	r->journal->unflushed = 0;
	return mvcc_flush(r->m);
}

/* --- blocks --- */

/* Stores a block ahead of its revision, unless the file has the same block already. */
static int put_block(struct batch_replay *r, uint32_t block, struct span data)
{
	struct mvcc_block old;

	ASSERT(is_applying(r));
	writer_clear(&r->old_block);
	if (block < record_blocks(&r->old) &&
	    mvcc_get_block(r->m, &r->old, block, &r->old_block, &old) == 0 &&
	    span_equal(data, span_of_writer(&r->old_block)))
		return 0;
	mvcc_begin_at(r->m, r->revision);
	mvcc_put_block(r->m, r->ino, block, data);
	mvcc_end(r->m, 0);
	return count_written(r, data.size);
}

static int put_delta(struct batch_replay *r, const struct item *i)
{
	uint8_t data[MVCC_BLOCK_BYTES];
	const ssize_t size = deltas_unpack(r->m, i, data);

	return size < 0 ? (int)size : put_block(r, i->block, (struct span){data, (size_t)size});
}

/* Finds the store's version of the file. */
static void load_old(struct batch_replay *r)
{
	char key[MVCC_KEY_MAX];
	const int size = mvcc_key_of(r->m, r->ino, key);

	record_done(&r->old);
	if (size >= 0)
		mvcc_get(r->m, (struct span){key, (size_t)size}, MVCC_NEWEST, &r->old);
}

/* Sets how many of the current file's last blocks must arrive, because they are beyond both its
 * stored version and the largest file of this batch so far. Otherwise a malicious upstream could
 * declare a huge file in a few bytes, and later steps would visit all its blocks. */
static void expect_blocks(struct batch_replay *r)
{
	if (r->blocks <= r->blocks_known || r->revision <= mvcc_revision(r->m))
		return;
	load_old(r);
	r->blocks_missing =
		r->blocks - MIN(r->blocks, MAX(r->blocks_known, record_blocks(&r->old)));
	r->blocks_known = r->blocks;
}

/* Loads the stored file. If it shrinks, turns the excess blocks into holes, to free them later. */
static int begin_file(struct batch_replay *r)
{
	int error = 0;

	load_old(r);
	for (uint32_t i = r->blocks; !error && i < record_blocks(&r->old); i++)
		error = put_block(r, i, (struct span){NULL, 0});
	return error;
}

/* --- records --- */

/* Calls `fn` for each record of the revision. */
static void each_record(struct batch_replay *r,
			void (*fn)(struct batch_replay *r, struct record *record))
{
	struct reader in = reader_over(r->records.data, r->records.size);
	struct item i;

	for (size_t n = 0; n < r->records_count; n++) {
		const bool decoded = item_decode(&in, r->paths, &i);
		/* read_record has encoded these items, after they were validated. */
		ASSERT(decoded && i.type == ITEM_RECORD);
		fn(r, &i.record);
	}
	ASSERT(reader_left(&in) == 0);
}

/* Writes one record of the revision. A deletion is skipped if the store does not have the key. */
static void put_record(struct batch_replay *r, struct record *record)
{
	struct rev stored;
	uint64_t ino;

	replay_stamp_above(r->paths, record, r->commit.time_ns);
	if (!(record->flags & RECORD_TOMBSTONE))
		mvcc_put(r->m, record);
	else if (mvcc_locate(r->m, record->key, &ino, &stored) == 0)
		mvcc_tombstone(r->m, record->key);
}

/* Updates the times of the parent of a created or deleted `child`, once per revision. This is only
 * for ancestors of the mirrored paths (PATH_ABOVE), whose times the upstream does not send. */
static void touch_parent(struct batch_replay *r, struct record *child)
{
	const char *slash = memrchr(child->key.data, '/', child->key.size);
	const struct span key = {child->key.data,
				 slash ? (size_t)(slash - (const char *)child->key.data) : 0};
	struct record parent = {0};

	if ((!(child->flags & RECORD_TOMBSTONE) && child->created.main != r->revision) ||
	    paths_place(r->paths, key) != PATH_ABOVE ||
	    mvcc_get(r->m, key, MVCC_NEWEST, &parent) != 0)
		return;
	parent.flags = RECORD_TOUCH;
	if (parent.stored.main != r->revision)
		put_record(r, &parent);
	record_done(&parent);
}

static int by_key(const void *a, const void *b)
{
	return span_compare(*(const struct span *)a, *(const struct span *)b);
}

/* The store relies on each key having at most one record in a revision. */
static bool has_repeated_key(const struct batch_replay *r)
{
	struct span *keys = xcalloc(r->records_count, sizeof(*keys));
	struct reader in = reader_over(r->records.data, r->records.size);
	bool repeated = false;
	struct item item;

	for (size_t i = 0; i < r->records_count && item_decode(&in, r->paths, &item); i++)
		keys[i] = item.record.key;
	qsort(keys, r->records_count, sizeof(*keys), by_key);
	for (size_t i = 1; i < r->records_count; i++)
		repeated |= span_equal(keys[i - 1], keys[i]);
	free(keys);
	return repeated;
}

static void announce_record(struct batch_replay *r, struct record *record)
{
	r->observer->record(r->observer->ctx, record);
}

/* Finishes the revision that was being read. The first pass checks it, and the second makes it
 * visible, telling the mount (the observer) beforehand. */
static int end_revision(struct batch_replay *r)
{
	if (r->blocks_missing > 0)
		return -ENODATA;
	if (!r->writes)
		return r->records_count > 1 && has_repeated_key(r) ? -EPROTO : 0;
	if (!is_applying(r))
		return 0;
	if (r->observer) {
		each_record(r, announce_record);
		r->observer->before(r->observer->ctx, MIRROR_NEXT_REVISION);
	}
	mvcc_begin_at(r->m, r->revision);
	mvcc_set_author(r->m, (struct span){r->commit.author, r->commit.author_size});
	mvcc_set_message(r->m, span_of_string(r->commit.message));
	each_record(r, put_record);
	each_record(r, touch_parent);
	mvcc_end(r->m, r->commit.time_ns);
	if (r->observer)
		r->observer->after(r->observer->ctx);
	return count_written(r, r->records.size);
}

/* --- items --- */

/* Finishes the previous revision, and begins the next, whose number must be higher. */
static int read_revision(struct batch_replay *r, const struct item *i)
{
	int error = i->revision <= r->revision ? -EPROTO : end_revision(r);

	r->revision = i->revision;
	r->commit.time_ns = i->time_ns;
	r->commit.message[0] = '\0';
	r->commit.author_size = (uint8_t)i->data.size;
	span_copy(r->commit.author, i->data);
	writer_clear(&r->records);
	r->records_count = r->blocks = 0;
	return error;
}

/* Buffers a record until its revision ends, and prepares for the file's blocks, which follow it. */
static int read_record(struct batch_replay *r, const struct item *i)
{
	if (r->revision == 0 || i->record.stored.main > r->revision)
		return -EPROTO;
	if (r->blocks_missing > 0)
		return -ENODATA;
	item_encode(&r->records, i);
	r->records_count++;
	r->ino = i->record.ino;
	r->blocks = record_blocks(&i->record);
	r->next_block = 0;
	if (r->records.size > REPLAY_RECORDS_BYTES_MAX)
		return -E2BIG;
	if (!r->writes)
		expect_blocks(r);
	return is_applying(r) && S_ISREG(i->record.mode) ? begin_file(r) : 0;
}

/* Checks a block's position, counts it if it was required, and stores it in the second pass. */
static int read_block(struct batch_replay *r, const struct item *i)
{
	if (i->block < r->next_block || i->block >= r->blocks)
		return -EPROTO;
	r->next_block = i->block + 1;
	ASSERT(r->blocks_missing <= r->blocks);
	if (i->block == r->blocks - r->blocks_missing)
		r->blocks_missing--;
	if (!is_applying(r))
		return 0;
	return i->type == ITEM_DELTA ? put_delta(r, i) : put_block(r, i->block, i->data);
}

/* Handles a page of items. ITEM_SAME is only valid in a jump, and deltas are limited in number. */
static int read_items(void *ctx, struct span items)
{
	struct reader in = reader_over(items.data, items.size);
	struct batch_replay *r = ctx;
	unsigned deltas = 0;
	int error = 0;

	for (struct item i; !error && reader_left(&in) > 0;) {
		if (!item_decode(&in, r->paths, &i) || i.type == ITEM_SAME ||
		    (i.type == ITEM_DELTA && ++deltas > DELTAS_PER_PAGE_MAX))
			error = -EPROTO;
		else if (i.type == ITEM_REVISION)
			error = read_revision(r, &i);
		else if (i.type == ITEM_MESSAGE)
			snprintf(r->commit.message, sizeof(r->commit.message), "%.*s",
				 (int)i.data.size, (const char *)i.data.data);
		else if (i.type == ITEM_RECORD)
			error = read_record(r, &i);
		else
			error = read_block(r, &i);
	}
	return error;
}

static int run_pass(struct batch_replay r)
{
	int error = journal_each(r.journal, read_items, &r);

	if (!error)
		error = end_revision(&r);
	record_done(&r.old);
	writer_free(&r.old_block);
	writer_free(&r.records);
	return error;
}

int replay_journal(struct mvcc *m, const struct mirror_paths *paths, struct journal *j)
{
	return replay_journal_observed(m, paths, j, NULL);
}

/* Turns received changes into visible revisions. The `follow` thread calls it with `writing` held,
 * and mirror_open reaches it during crash recovery. The batch is read twice: the first pass only
 * validates, because the upstream is not trusted and a visible revision can't be withdrawn, and the
 * second pass writes. Revisions that the store already has are skipped, so it is safe to replay a
 * batch again after a crash or a full disk. */
int replay_journal_observed(struct mvcc *m, const struct mirror_paths *paths, struct journal *j,
			    const struct mirror_observer *observer)
{
	ASSERT(j->sealed);
	struct batch_replay r = {.m = m, .journal = j, .paths = paths, .observer = observer};
	const int error = run_pass(r);

	r.writes = true;
	return error ? error : run_pass(r);
}
