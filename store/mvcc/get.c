/* Reads single records by key, by inode number or by revision. The index lists each key's revisions
 * ("marks"). Reading a large file's record "pins" its blocks against compaction. `bound` is the
 * revision at which a read takes place. A "cut" deletes the history of some keys (cut.h), and from
 * the "whole revision" on, nothing has been compacted or cut. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

int mvcc_resolve_revision(const struct mvcc *m, uint64_t rev_main, uint64_t *out)
{
	uint64_t newest = mvcc_is_writer(m) ? m->writing.main : m->state.revision;
	if (rev_main == MVCC_NEWEST)
		rev_main = newest;
	if (rev_main > newest)
		return -ENOENT;
	if (rev_main < m->state.compact_revision)
		return -ENODATA;
	*out = rev_main;
	return 0;
}

/* Looks for a record in the two write buffers, which hold what is not yet in LMDB. */
static bool find_buffered(const struct mvcc *m, struct rev rev, struct span *out)
{
	return buffer_find_record(m->active, rev, out) ||
	       (m->committing && buffer_find_record(m->committing, rev, out));
}

/* Copies an encoded record, with extra space for extended attributes stored in blocks. */
static void *copy_record(struct span bytes)
{
	struct record_outline r;
	bool valid = record_peek(bytes, &r) == 0 && r.xattr_block_bytes <= MVCC_XATTRS_MAX;
	void *copy = xmalloc(bytes.size + (valid ? r.xattr_block_bytes : 0));
	return memcpy(copy, bytes.data, bytes.size);
}

/* Pins the blocks of the file version `r`, so that compaction does not delete them. Returns
 * -ENODATA if the revision being read (`bound`) has been compacted meanwhile, because the pin may
 * then have come too late. Otherwise no block is lost, because the compact revision rises before
 * any block is deleted. */
static int pin_record_blocks(struct mvcc *m, struct record *r, uint64_t bound)
{
	if (!S_ISREG(r->mode) || record_inline(r))
		return 0;
	r->hold = pins_acquire(&m->pins, r->ino, r->stored.main, r->size);
	return bound < mvcc_compact_revision(m) ? -ENODATA : 0;
}

/* Reads a record's large extended attributes from their blocks. Returns -ENODATA if the revision
 * being read (`bound`) was compacted during the read, because the blocks may then have been
 * deleted. */
static int load_xattrs(struct mvcc *m, struct record *r, size_t record_size, uint64_t bound)
{
	/* copy_record reserved space for at most this much after the record. */
	ASSERT(r->xattrs.size <= MVCC_XATTRS_MAX);
	r->flags &= (uint8_t)~RECORD_XATTRS_IN_BLOCKS;
	r->xattrs.data = (char *)r->memory + record_size;
	int error = xattr_blocks_read(m, r, (char *)r->memory + record_size);
	return bound < mvcc_compact_revision(m) ? -ENODATA : error;
}

/* A record that the index has but LMDB lacks was either just deleted, or is lost (-EIO). */
static int missing_record_error(struct mvcc *m, uint64_t bound, int error)
{
	if (error != -ENOENT)
		return error;
	return bound < mvcc_whole_revision(m) ? -ENODATA : -EIO;
}

/* Returns true if a cut hides the record at the revision `bound`. The version of a file that is
 * current at the end of its cut stays, so it can be read from its own revision on. A directory's
 * can't, because nodes differ in which updates of its times they still have. */
static bool record_is_cut(struct mvcc *m, const struct record *r, uint64_t bound)
{
	struct index_view last;
	if (bound >= mvcc_whole_revision(m))
		return r->flags & RECORD_HOLLOW;
	mvcc_lock_shared(m);
	const bool hidden = cuts_hide_key(&m->cuts, r->key, bound);
	const struct index_node *n =
		hidden && !S_ISDIR(r->mode) ? index_find(&m->index, r->key) : NULL;
	const bool stays = n && index_view_at(n, cuts_floor(&m->cuts, r->key), &last) &&
			   last.mark.main == r->stored.main;
	mvcc_unlock_shared(m);
	return hidden && !stays;
}

/* Reads and decodes the record at `rev` for mvcc_get and its variants, on the reader's thread. The
 * caller holds the shared lock, and this function releases it before reading LMDB, so that a slow
 * disk read does not block apply. The LMDB transaction starts before the unlock, while the record
 * is known to exist. Compaction may still overtake the read before the file's blocks are pinned, so
 * `bound`, the revision being read, is checked again afterwards (-ENODATA). */
static int load_and_unlock(struct mvcc *m, struct rev rev, uint64_t bound, struct record *out)
{
	struct span found;
	void *copy = NULL;
	MDB_txn *txn = NULL;
	struct backend *b = m->backend;
	int error = 0;
	if (find_buffered(m, rev, &found))
		copy = copy_record(found);
	else
		error = backend_begin(b, &txn);
	mvcc_unlock_shared(m);
	if (txn) {
		error = backend_find_record(b, txn, rev, &found);
		if (!error)
			copy = copy_record(found);
		backend_end(b, txn);
	}
	struct record r = {0};
	if (!error)
		error = record_decode((struct span){copy, found.size}, &r);
	r.stored = rev;
	r.memory = copy;
	if (!error && (r.flags & RECORD_XATTRS_IN_BLOCKS))
		error = load_xattrs(m, &r, found.size, bound);
	if (!error)
		error = pin_record_blocks(m, &r, bound);
	if (!error && record_is_cut(m, &r, bound)) /* After the pin, as for compaction. */
		error = -ENODATA;
	if (error) {
		record_done(&r);
		return missing_record_error(m, bound, error);
	}
	*out = r;
	return 0;
}

bool mvcc_damaged(struct mvcc *m, char key[MVCC_DAMAGED_BYTES])
{
	if (!atomic_load(&m->damaged))
		return false;
	pthread_mutex_lock(&m->committer.lock);
	memcpy(key, m->damaged_key, sizeof m->damaged_key);
	pthread_mutex_unlock(&m->committer.lock);
	return true;
}

int mvcc_load(struct mvcc *m, struct rev rev, uint64_t bound, struct record *out)
{
	mvcc_lock_shared(m);
	return load_and_unlock(m, rev, bound, out);
}

/* Makes one attempt at mvcc_get_hinted. `ino` is only a hint that speeds up the lookup. */
static int get_record_at(struct mvcc *m, struct span key, uint64_t ino, uint64_t rev_main,
			 struct record *out)
{
	uint64_t bound;
	struct index_view view;
	mvcc_lock_shared(m);
	int error = mvcc_resolve_revision(m, rev_main, &bound);
	if (!error) {
		const struct index_node *n = index_find_hinted(&m->index, key, ino);
		if (!n || !index_view_at(n, bound, &view))
			error = cuts_hide_key(&m->cuts, key, bound) ? -ENODATA : -ENOENT;
	}
	if (error) {
		mvcc_unlock_shared(m);
		return error;
	}
	ASSERT(view.mark.main <= bound);
	error = load_and_unlock(m, mark_rev(view.mark), bound, out);
	if (error == -EIO)
		mvcc_note_damage(m, key);
	return error;
}

int mvcc_get_hinted(struct mvcc *m, struct span key, uint64_t ino, uint64_t rev_main,
		    struct record *out)
{
	int error;
	/* The newest revision may become old and get compacted before this read has pinned the
	 * file's blocks. In that case, retry at the revision that is now the newest. */
	do {
		error = get_record_at(m, key, ino, rev_main, out);
	} while (error == -ENODATA && rev_main == MVCC_NEWEST);
	return error;
}

int mvcc_get(struct mvcc *m, struct span key, uint64_t rev_main, struct record *out)
{
	return mvcc_get_hinted(m, key, 0, rev_main, out);
}

int mvcc_locate_inode(struct mvcc *m, uint64_t ino, struct rev *stored)
{
	mvcc_lock_shared(m);
	const struct index_node *n = ino_index_find(&m->index.inodes, ino);
	if (n) {
		ASSERT(index_node_live(n));
		*stored = mark_rev(index_last_mark(n));
	}
	mvcc_unlock_shared(m);
	return n ? 0 : -ENOENT;
}

int mvcc_locate(struct mvcc *m, struct span key, uint64_t *ino, struct rev *stored)
{
	mvcc_lock_shared(m);
	const struct index_node *n = index_find(&m->index, key);
	bool live = n && index_node_live(n);
	if (live) {
		*stored = mark_rev(index_last_mark(n));
		*ino = n->ino;
	}
	mvcc_unlock_shared(m);
	return live ? 0 : -ENOENT;
}

/* Returns true if the record at `rev` is current at some readable revision. Needs the lock. */
bool record_is_visible(const struct mvcc *m, struct span key, uint64_t ino, struct rev rev)
{
	struct mark one;
	size_t count = 0;
	const struct index_node *n = index_find_hinted(&m->index, key, ino);
	const struct mark *marks = n ? index_marks(n, &one, &count) : NULL;
	/* Most reads are of the newest version, so the search starts there. */
	for (size_t i = count; i-- > 0;)
		if (marks[i].main == rev.main && (marks[i].sub & MARK_SUB) == rev.sub)
			return i + 1 == count || marks[i + 1].main > key_floor(m, key);
	return false;
}

int mvcc_get_stored(struct mvcc *m, struct rev rev, struct record *out)
{
	struct record r;
	/* UINT64_MAX disables mvcc_load's own check for compaction, which is done below. */
	int error = mvcc_load(m, rev, UINT64_MAX, &r);
	if (error)
		return error == -EIO && mvcc_whole_revision(m) > rev.main ? -ENODATA : error;
	/* Loading the record has pinned the file's blocks, but compaction may have deleted them
	 * just before. That can't have happened if a readable revision still contains the record,
	 * so check this now. */
	mvcc_lock_shared(m);
	bool visible = record_is_visible(m, r.key, r.ino, rev);
	mvcc_unlock_shared(m);
	if (!visible) {
		record_done(&r);
		return -ENODATA;
	}
	*out = r;
	return 0;
}

int mvcc_key_of(struct mvcc *m, uint64_t ino, char *key)
{
	int size = -ENOENT;
	mvcc_lock_shared(m);
	const struct index_node *n = ino_index_find(&m->index.inodes, ino);
	if (n) {
		ASSERT(n->ino == ino);
		ASSERT(index_node_live(n));
		memcpy(key, n->key, n->key_size);
		size = n->key_size;
	}
	mvcc_unlock_shared(m);
	return size;
}

/* --- Names in a directory that is given by its inode number --- */

/* Builds the path of `name` in the directory `dir`, and returns its size. Needs the lock. */
static int key_in(const struct mvcc *m, uint64_t dir, const char *name, char *key)
{
	const struct index_node *n = ino_index_find(&m->index.inodes, dir);
	if (!n && dir != MVCC_ROOT_INO)
		return -ESTALE;
	size_t size = n ? n->key_size : 0, name_size = name ? strlen(name) : 0;
	bool slash = size > 0 && name_size > 0;
	if (size + slash + name_size > MVCC_KEY_MAX)
		return -ENAMETOOLONG;
	if (n)
		memcpy(key, n->key, size);
	if (slash)
		key[size++] = '/';
	memcpy(key + size, name ? name : "", name_size + 1);
	return (int)(size + name_size);
}

int mvcc_key_in(struct mvcc *m, uint64_t dir, const char *name, char *key, uint64_t *revision)
{
	mvcc_lock_shared(m);
	int size = key_in(m, dir, name, key);
	if (revision)
		*revision = m->state.revision;
	mvcc_unlock_shared(m);
	return size;
}

/* Finds `name` in the directory `dir`, and puts its path in `key`. Needs the store's lock. */
static int locate_in(const struct mvcc *m, uint64_t dir, const char *name, char *key, uint64_t *ino,
		     struct rev *stored)
{
	int size = key_in(m, dir, name, key);
	if (size < 0)
		return size;
	const struct index_node *n =
		index_find_hinted(&m->index, (struct span){key, (size_t)size}, name ? 0 : dir);
	if (!n || !index_node_live(n))
		return -ENOENT;
	*stored = mark_rev(index_last_mark(n));
	*ino = n->ino;
	return 0;
}

int mvcc_locate_in(struct mvcc *m, uint64_t dir, const char *name, uint64_t *ino,
		   struct rev *stored)
{
	char key[MVCC_KEY_MAX + 1];
	mvcc_lock_shared(m);
	int error = locate_in(m, dir, name, key, ino, stored);
	mvcc_unlock_shared(m);
	return error;
}

/* Makes one attempt at mvcc_get_in. A corrupt record is noted for mvcc_damaged to report. */
static int get_record_in(struct mvcc *m, uint64_t dir, const char *name, struct record *out)
{
	char key[MVCC_KEY_MAX + 1];
	uint64_t ino;
	struct rev stored;
	mvcc_lock_shared(m);
	int error = locate_in(m, dir, name, key, &ino, &stored);
	if (error) {
		mvcc_unlock_shared(m);
		return error;
	}
	error = load_and_unlock(m, stored, m->state.revision, out);
	if (error == -EIO)
		mvcc_note_damage(m, span_of_string(key));
	return error;
}

int mvcc_get_in(struct mvcc *m, uint64_t dir, const char *name, struct record *out)
{
	int error;
	/* Retry if compaction overtook the read, which was for the newest revision. */
	do {
		error = get_record_in(m, dir, name, out);
	} while (error == -ENODATA);
	return error;
}
