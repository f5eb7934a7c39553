/* Charges users for the blocks of old file versions that only their open files keep alive (pins.h).
 * Such a version is "pinned", and is "superseded" once the file changes or is deleted. */
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <sys/stat.h>

/* Charges the readers of the version that the new record `r` is about to supersede. */
void pin_usage_note(struct mvcc *m, const struct record *r)
{
	const struct index_node *n = pins_any(&m->pins) ? index_find(&m->index, r->key) : NULL;
	if (!n || !index_node_live(n) || n->size <= MVCC_INLINE_MAX)
		return;
	if ((r->flags & RECORD_TOMBSTONE) || r->ino != n->ino)
		writer_u64(&m->writing.unnamed, n->ino); /* pin_usage_end checks for other links. */
	else if (r->rewritten == mvcc_next_revision(m))
		pins_supersede(&m->pins, n->ino, PIN_WHOLE);
	else if (r->size != n->size)
		pins_supersede(&m->pins, n->ino, PIN_TAIL); /* An append replaces the last block. */
}

void pin_usage_end(struct mvcc *m)
{
	struct writer *unnamed = &m->writing.unnamed;
	for (struct reader r = reader_over(unnamed->data, unnamed->size); reader_left(&r) > 0;) {
		uint64_t ino = reader_u64(&r);
		if (!ino_index_find(&m->index.inodes, ino))
			pins_supersede(&m->pins, ino, PIN_WHOLE);
	}
	writer_free(unnamed);
}

/* Returns which blocks of the open file version `r` the file's current version has replaced: none,
 * only the last, or all. */
static enum pin_part superseded_part(struct mvcc *m, const struct record *r)
{
	char key[MVCC_KEY_MAX];
	struct record now = {0};
	enum pin_part part = PIN_WHOLE;
	int size = mvcc_key_of(m, r->ino, key);
	bool lives =
		size >= 0 && mvcc_get(m, (struct span){key, (size_t)size}, MVCC_NEWEST, &now) == 0;
	if (lives && now.ino == r->ino && now.rewritten <= r->stored.main)
		part = now.size == r->size ? PIN_NOTHING : PIN_TAIL;
	record_done(&now);
	return part;
}

void record_pin_for(const struct record *r, uint32_t uid)
{
	if (r->hold)
		pin_assign(r->hold, uid, superseded_part(pin_context(r->hold), r));
}

uint64_t mvcc_pinned_bytes(struct mvcc *m, uint32_t uid)
{
	return pins_bytes_of(&m->pins, uid);
}

/* Revoking a pin lets compaction delete the blocks of a file that is still open. Take the store's
 * lock exclusively. Otherwise a reader could find its pin valid, and then lose the blocks before
 * its LMDB transaction starts. */
uint32_t mvcc_revoke_pins(struct mvcc *m)
{
	ASSERT(!mvcc_is_writer(m));
	pthread_rwlock_wrlock(&m->lock);
	uint32_t uid = pins_revoke(&m->pins);
	pthread_rwlock_unlock(&m->lock);
	committer_unpinned(m);
	return uid;
}
