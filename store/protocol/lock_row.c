/* Encodes and decodes a row of the list of locks:
 *
 *   u64    lease, inode number, first byte, last byte
 *   u32    pid, uid
 *   u8     kind, exclusive, waits, expired
 *   bytes  key, node, user
 *
 * A row is valid if it is complete, and its strings fit their fields. */
#include "store/protocol/lock_row.h"

#include "store/protocol/protocol.h"

void lock_row_encode(struct writer *w, const struct lock_row *row)
{
	writer_u64(w, row->lock.lease);
	writer_u64(w, row->lock.ino);
	writer_u64(w, row->lock.start);
	writer_u64(w, row->lock.end);
	writer_u32(w, row->lock.pid);
	writer_u32(w, row->lock.uid);
	writer_u8(w, row->lock.kind);
	writer_u8(w, row->lock.exclusive);
	writer_u8(w, row->waits);
	writer_u8(w, row->expired);
	writer_bytes(w, row->key.data, row->key.size);
	writer_string(w, row->node);
	writer_string(w, row->user);
}

bool lock_row_decode(struct reader *r, struct lock_row *out)
{
	struct lock_row row = {0};

	row.lock.lease = reader_u64(r);
	row.lock.ino = reader_u64(r);
	row.lock.start = reader_u64(r);
	row.lock.end = reader_u64(r);
	row.lock.pid = reader_u32(r);
	row.lock.uid = reader_u32(r);
	row.lock.kind = reader_u8(r);
	row.lock.exclusive = reader_u8(r);
	row.waits = reader_u8(r);
	row.expired = reader_u8(r);
	row.key = reader_bytes(r, PROTOCOL_KEY_MAX);
	reader_text(r, row.node, sizeof(row.node));
	reader_text(r, row.user, sizeof(row.user));
	if (!r->failed)
		*out = row;
	return !r->failed;
}
