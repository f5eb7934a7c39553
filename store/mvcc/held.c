/* Charges users for the blocks of old file versions that only their open files keep alive
 * (holds.h). */
#include "store/mvcc/inside.h"

#include <sys/stat.h>

void held_note(struct mvcc *m, const struct record *r)
{
	const struct index_node *n = holds_any(&m->holds) ? index_find(&m->index, r->key) : NULL;
	if (!n || !index_node_live(n) || n->size <= MVCC_INLINE_MAX)
		return;
	if ((r->flags & RECORD_TOMBSTONE) || r->ino != n->ino)
		writer_u64(&m->writing.unnamed, n->ino);
	else if (r->rewritten == mvcc_next_revision(m))
		holds_outdate(&m->holds, n->ino, HOLD_WHOLE);
	else if (r->size != n->size)
		holds_outdate(&m->holds, n->ino, HOLD_TAIL);
}

void held_end(struct mvcc *m)
{
	struct writer *unnamed = &m->writing.unnamed;
	for (struct reader r = reader_over(unnamed->data, unnamed->size); reader_left(&r) > 0;) {
		uint64_t ino = reader_u64(&r);
		if (!inodes_find(&m->index.inodes, ino))
			holds_outdate(&m->holds, ino, HOLD_WHOLE);
	}
	writer_free(unnamed);
}

/* Returns how much of the file version `r` the current version has superseded. */
static enum hold_part held_part(struct mvcc *m, const struct record *r)
{
	char key[MVCC_KEY_MAX];
	struct record now = {0};
	enum hold_part part = HOLD_WHOLE;
	int size = mvcc_key_of(m, r->ino, key);
	bool lives = size >= 0 && mvcc_get(m, (struct span){key, (size_t)size}, 0, &now) == 0;
	if (lives && now.ino == r->ino && now.rewritten <= r->stored.main)
		part = now.size == r->size ? HOLD_NOTHING : HOLD_TAIL;
	record_done(&now);
	return part;
}

void record_hold_for(const struct record *r, uint32_t uid)
{
	if (r->hold)
		hold_assign(r->hold, uid, held_part(hold_context(r->hold), r));
}

uint64_t mvcc_held_bytes(struct mvcc *m, uint32_t uid)
{
	return holds_bytes_of(&m->holds, uid);
}

/* The exclusive lock ensures that no reader is between checking its pin and starting its LMDB
 * transaction. */
uint32_t mvcc_revoke_holds(struct mvcc *m)
{
	pthread_rwlock_wrlock(&m->lock);
	uint32_t uid = holds_revoke(&m->holds);
	pthread_rwlock_unlock(&m->lock);
	committer_released(m);
	return uid;
}
