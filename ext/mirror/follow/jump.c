/* Builds a mirror's new store during a jump, which fetches the full state at one revision. The
 * upstream leaves out what the mirror already has, so that is taken from the old store. Each file
 * is verified against the upstream's checksum (digest). */
#include "ext/mirror/follow/jump.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "store/datadir.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/follow/replay.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/dump.h"

#include <errno.h>
#include <search.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/* The limit on the records of a jump. Each record needs a sub-revision number, and the store has no
 * more than this. */
#define RECORDS_MAX (UINT32_C(1) << 30)

/* A file with several hard links whose blocks the new store has. */
struct linked_file {
	uint64_t ino;
	uint64_t main;
	uint32_t blocks;
};

struct jump {
	struct mvcc *old;
	struct mvcc_build *build;
	char dir[DATADIR_PATH_BYTES];
	struct mirror_paths paths;
	struct feed_position to;
	bool everything;
	uint64_t old_revision;
	uint32_t records;
	struct writer last_key;
	void *linked_files; /* A tsearch(3) tree of struct linked_file. */

	/* The file whose blocks are being added. */
	struct record file; /* Only its inode number and its revision are set. */
	/* True if the file's blocks were already stored and verified under another hard link. */
	bool repeated;
	uint32_t blocks;
	uint32_t next_block;
	uint32_t digest;
	uint32_t wanted_digest;
	struct record before; /* The old store's record of the same key, or a zeroed record. */
	struct writer block;
};

int jump_begin(struct mvcc *old, const char *data, const struct mirror_paths *paths,
	       const struct feed_position *to, enum jump_mode mode, struct jump **out)
{
	struct jump *j = xmalloc(sizeof(*j));

	*j = (struct jump){.old = old,
			   .paths = *paths,
			   .to = *to,
			   .everything = mode == JUMP_FETCH_ALL,
			   .old_revision = mvcc_revision(old)};
	ASSERT(to->revision != 0);
	datadir_path(data, DATADIR_NEW, j->dir);
	int error = mvcc_build_open(j->dir, to->time_ns, &j->build);
	if (error)
		jump_free(j);
	else
		*out = j;
	return error;
}

void jump_free(struct jump *j)
{
	if (!j)
		return;
	mvcc_build_close(j->build);
	mvcc_load_remove(j->dir);
	record_done(&j->before);
	tdestroy(j->linked_files, free);
	writer_free(&j->last_key);
	writer_free(&j->block);
	free(j);
}

/* Blames the upstream if it was to send everything, and otherwise the old store. */
static int mismatch_error(const struct jump *j)
{
	return j->everything ? -EPROTO : FEED_DATA_MISMATCH;
}

static int add_block(struct jump *j, struct span data)
{
	const uint32_t block = j->next_block++;

	ASSERT(block < j->blocks && !j->repeated);
	j->digest = item_digest_add(j->digest, crc32c(0, data.data, data.size));
	return data.size > 0 ? mvcc_build_block(j->build, &j->file, block, data) : 0;
}

/* Copies the blocks that the upstream has left out, up to the block `end`, from the old store to
 * the new one. */
static int copy_blocks(struct jump *j, uint32_t end)
{
	struct mvcc_block b;
	int error = 0;

	while (!error && j->next_block < end) {
		writer_clear(&j->block);
		if (j->before.ino != j->file.ino || j->next_block >= record_blocks(&j->before) ||
		    mvcc_get_block(j->old, &j->before, j->next_block, &j->block, &b) != 0)
			return mismatch_error(j);
		/* A repair takes nothing from the store that it replaces. */
		ASSERT(!j->everything);
		error = add_block(j, span_of_writer(&j->block));
	}
	return error;
}

/* Takes the current file's remaining blocks from the old store, and verifies its checksum. */
static int end_file(struct jump *j)
{
	int error = j->repeated ? 0 : copy_blocks(j, j->blocks);

	ASSERT(error || j->repeated || j->next_block == j->blocks);
	record_done(&j->before);
	return error || j->repeated || j->digest == j->wanted_digest ? error : mismatch_error(j);
}

static int by_version(const void *a, const void *b)
{
	return memcmp(a, b, offsetof(struct linked_file, blocks));
}

/* Remembers a file with several hard links, and sets j->repeated if the jump has had it before. No
 * blocks arrive for a repeated file, so a lying upstream could otherwise declare a huge size. */
static int note_linked_file(struct jump *j, const struct record *r)
{
	struct linked_file *file = xmalloc(sizeof(*file));

	*file = (struct linked_file){r->ino, r->stored.main, j->blocks};
	struct linked_file **found = tsearch(file, &j->linked_files, by_version);
	alloc_check(found);
	if (*found == file)
		return 0;
	free(file);
	j->repeated = true;
	return (*found)->blocks == j->blocks ? 0 : mismatch_error(j);
}

/* Chooses the revision under which a new record is stored. The mount refers to records by that
 * revision, so it must not be one that the old store has used. The root goes first in the jump's
 * own revision, to give that revision its time; RECORD_TOUCH says that it did not change. */
static void place_record(struct jump *j, struct record *r)
{
	const bool is_root = r->key.size == 0;

	ASSERT(is_root == (j->records == 0));
	ASSERT(r->stored.main <= j->to.revision);
	if (is_root && r->modified.main != j->to.revision)
		r->flags = RECORD_TOUCH;
	if (is_root || r->stored.main <= j->old_revision)
		r->stored.main = j->to.revision;
	r->stored.sub = j->records;
	replay_stamp_above(&j->paths, r, j->to.time_ns);
}

/* The root comes first, and each further key is greater than the key before. */
static bool is_in_order(const struct jump *j, const struct item *i)
{
	if (j->records == 0)
		return i->type == ITEM_RECORD && i->record.key.size == 0;
	return span_compare(i->record.key, span_of_writer(&j->last_key)) > 0;
}

/* Finishes the previous file, and begins the next. ITEM_SAME reuses the old store's record. */
static int add_record(struct jump *j, struct item *i)
{
	struct record *r = i->type == ITEM_SAME ? &j->before : &i->record;
	int error = end_file(j);

	if (error)
		return error;
	if (!is_in_order(j, i) || j->records == RECORDS_MAX ||
	    (i->record.flags & RECORD_TOMBSTONE) || i->record.stored.main > j->to.revision)
		return -EPROTO;
	writer_set(&j->last_key, i->record.key.data, i->record.key.size);
	if (!j->everything)
		mvcc_get(j->old, i->record.key, MVCC_NEWEST, &j->before);
	if (r->ino == 0) /* ITEM_SAME, but the old store lacks the key. */
		return mismatch_error(j);
	j->digest = item_digest_begin(r);
	j->wanted_digest = i->digest;
	if (i->type == ITEM_RECORD)
		place_record(j, r);
	j->records++;
	j->file = (struct record){.ino = r->ino, .stored = r->stored};
	j->blocks = record_blocks(r);
	j->next_block = 0;
	j->repeated = false;
	if (r->nlink > 1 && j->blocks > 0)
		error = note_linked_file(j, r);
	return error ? error : mvcc_build_record(j->build, r);
}

/* Adds a record or a block. Blocks that the upstream has skipped come from the old store. */
static int add_item(struct jump *j, struct item *i)
{
	if (i->type == ITEM_RECORD || i->type == ITEM_SAME)
		return add_record(j, i);
	if (i->type != ITEM_BLOCK || i->block < j->next_block || i->block >= j->blocks)
		return -EPROTO;
	if (j->repeated)
		return 0;
	int error = copy_blocks(j, i->block);
	return error ? error : add_block(j, i->data);
}

int jump_add(struct jump *j, struct span items)
{
	struct reader in = reader_over(items.data, items.size);
	int error = 0;

	ASSERT(j->build);
	for (struct item i; !error && reader_left(&in) > 0;)
		error = item_decode(&in, &j->paths, &i) ? add_item(j, &i) : -EPROTO;
	return error;
}

/* Makes the new store durable, and opens it. It is sparse: it lacks some revisions. */
int jump_finish(struct jump *j, struct mvcc **out)
{
	ASSERT(j->build);
	int error = j->records == 0 ? -EPROTO : end_file(j);

	if (!error)
		error = mvcc_build_finish(j->build, j->to.cluster_id, j->to.revision,
					  mvcc_applied(j->old) + 1);
	mvcc_build_close(j->build);
	j->build = NULL;
	return error ? error
		     : mvcc_open(&(struct mvcc_config){.dir = j->dir, .sparse = true}, out, NULL);
}
