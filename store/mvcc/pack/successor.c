/* successor.c: finds the file that takes the place of a deleted or replaced large file, so that the
 * old blocks can be stored as deltas against it ("packed"). */
#include "store/mvcc/internal.h"

#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

static bool is_large_file(const struct index_node *n)
{
	return n && index_node_live(n) && n->size > MVCC_INLINE_MAX;
}

/* Editors rename `f` to `f~` or `f.bak`, write a new `f`, and delete the backup. Returns the inode
 * number of the file that `key` may be a backup of, or 0. */
static uint64_t successor_of_backup(const struct mvcc *m, struct span key)
{
	const char *name = key.data;
	size_t size = key.size - 1;
	if (name[size] != '~')
		while (size > 0 && name[size] != '.' && name[size] != '/')
			size--;
	const struct index_node *n = index_find(&m->index, (struct span){name, size});
	return is_large_file(n) ? n->ino : 0;
}

/* Notes the large file that the new record `r` deletes or replaces, if it has a successor. */
void pack_note_record(struct mvcc *m, const struct record *r)
{
	const bool deletes = r->flags & RECORD_TOMBSTONE;
	if (!mvcc_packs(m, &m->state) || !S_ISREG(r->mode) ||
	    (!deletes && r->size <= MVCC_INLINE_MAX))
		return;
	const struct index_node *n = index_find_hinted(&m->index, r->key, r->ino);
	if (!is_large_file(n) || (!deletes && n->ino == r->ino))
		return;
	const struct replaced_file file = {.ino = n->ino,
					   .size = n->size,
					   .uid = n->uid,
					   .successor = deletes ? successor_of_backup(m, r->key)
								: r->ino,
					   .main = r->stored.main};
	if (file.successor != 0)
		writer_raw(&m->writing.replaced, &file, sizeof file);
}

void pack_end_command(struct mvcc *m)
{
	struct writer *noted = &m->writing.replaced;
	struct replaced_file file;
	for (size_t at = 0; at < noted->size; at += sizeof file) {
		memcpy(&file, noted->data + at, sizeof file);
		const struct index_node *next = ino_index_find(&m->index.inodes, file.successor);
		/* The size of a delta reveals how alike two files are, and all users can see the
		 * store grow. To avoid that leak, both files must have the same owner. */
		if (ino_index_find(&m->index.inodes, file.ino) || !is_large_file(next) ||
		    next->uid != file.uid)
			continue;
		/* Blocks beyond the successor's end are not current, so they can't be bases. A
		 * mirror has such blocks if the file has left its paths and returned shorter. */
		file.size = MIN(file.size, next->size);
		writer_raw(&m->active->replaced, &file, sizeof file);
	}
	writer_free(noted);
}
