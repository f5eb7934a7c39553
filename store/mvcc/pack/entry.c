/* entry.c: encodes and reads "packed" blocks, which are stored as a delta against a "base" block. A
 * base may be packed too, forming a "chain". A "plain" block holds its content as is. */
#include "store/mvcc/pack/entry.h"

#include "base/crc32c.h"
#include "base/delta.h"

#include <endian.h>
#include <errno.h>

bool entry_is_plain(const struct block_entry *e)
{
	return crc32c(0, e->value.data, e->value.size) == e->block.crc;
}

/* Parses a packed value (entry.h). Its weight measures the chain, and is 0 only without a base. */
static bool entry_parse(const uint8_t *key, struct span value, struct packed *out)
{
	struct span bytes;
	if (value.size <= PACKED_OVERHEAD_BYTES ||
	    value.size > PACKED_BYTES_MAX(MVCC_BLOCK_BYTES) ||
	    backend_check_keyed(key, BLOCK_KEY_BYTES, value, &bytes))
		return false;
	struct reader r = reader_over(bytes.data, bytes.size);
	struct packed p = {.weight = reader_u8(&r), .base.block = backend_key_u32(key + 8)};
	p.base.ino = reader_u64(&r);
	p.base.main = reader_u64(&r);
	p.delta = reader_raw(&r, reader_left(&r));
	if (p.weight > PACK_CHAIN_MAX || (p.weight == 0) != (p.base.main == 0))
		return false;
	*out = p;
	return true;
}

bool pack_is_valid(struct span key, struct span value)
{
	struct packed p;
	return key.size == BLOCK_KEY_BYTES && entry_parse(key.data, value, &p);
}

bool entry_decode(const struct block_entry *e, struct packed *out)
{
	uint8_t key[BLOCK_KEY_BYTES];
	backend_block_key(key, &e->block.id, e->block.crc);
	/* A user's content can look like a packed block. */
	return entry_parse(key, e->value, out) && !entry_is_plain(e);
}

void entry_encode(const struct packed *p, const uint8_t *key, struct writer *w)
{
	const size_t from = w->size;
	writer_u8(w, p->weight);
	writer_u64(w, p->base.ino);
	writer_u64(w, p->base.main);
	writer_raw(w, p->delta.data, p->delta.size);
	const uint32_t crc =
		htobe32(crc32c(crc32c(0, key, BLOCK_KEY_BYTES), w->data + from, w->size - from));
	writer_raw(w, &crc, sizeof crc);
}

bool pack_base_of(struct backend *b, MDB_txn *txn, const struct stored_block *block,
		  struct block_id *out)
{
	struct block_entry e;
	struct packed p;
	if (block->hole || block->bytes > PACKED_BYTES_MAX(MVCC_BLOCK_BYTES) ||
	    backend_find_block_entry(b, txn, &block->id, &e) || !entry_decode(&e, &p))
		return false;
	*out = p.base;
	return p.base.main != 0;
}

int entry_find_base(struct backend *b, MDB_txn *txn, const struct packed *p,
		    struct block_entry *out)
{
	int error = backend_find_block_entry(b, txn, &p->base, out);
	return error ? error : out->block.id.main == p->base.main ? 0 : -ENOENT;
}

/* The deltas from a packed block to the end of its chain. The last one may have no base. */
struct chain {
	struct span deltas[PACK_CHAIN_MAX + 1];
	size_t count;
	struct span end; /* The content of the plain or cached block at the end, if there is one. */
};

/* Collects the deltas from `e` to the end of its chain, or to the block that `slot` holds, which is
 * then copied to `cached`. A broken or overlong chain gives -EIO. */
static int chain_follow(struct backend *b, MDB_txn *txn, struct block_entry e,
			const struct pack_slot *slot, uint8_t *cached, struct chain *c)
{
	struct packed p;
	do {
		c->end = (struct span){cached, slot ? pack_cache_get(slot, &e.block, cached) : 0};
		if (c->end.size > 0)
			return 0;
		if (c->count == PACK_CHAIN_MAX + 1 || !entry_decode(&e, &p))
			return -EIO;
		c->deltas[c->count++] = p.delta;
		if (p.base.main == 0)
			return 0;
		/* A missing block reads as a hole, so a missing base must not give -ENOENT. */
		int error = entry_find_base(b, txn, &p, &e);
		if (error)
			return error == -ENOENT ? -EIO : error;
	} while (!entry_is_plain(&e));
	c->end = e.value;
	return 0;
}

/* Rebuilds a block by applying the deltas from last to first, and verifies its checksum. `halves`
 * has space for two blocks. */
static int chain_apply(const struct chain *c, uint32_t crc, uint8_t *halves, struct span *out)
{
	struct span content = c->end;
	for (size_t i = c->count; i-- > 0;) {
		uint8_t *to = halves + i % 2 * MVCC_BLOCK_BYTES; /* Alternate two buffers. */
		ssize_t size = delta_apply(c->deltas[i], content, to, MVCC_BLOCK_BYTES);
		if (size < 0)
			return -EIO;
		content = (struct span){to, (size_t)size};
	}
	if (crc32c(0, content.data, content.size) != crc)
		return -EIO;
	*out = content;
	return 0;
}

/* Reads a plain or packed block. *out points into LMDB or `memory`. `slot` is a cache or NULL. */
int pack_read(struct backend *b, MDB_txn *txn, const struct block_id *id,
	      const struct pack_slot *slot, struct writer *memory, struct span *out)
{
	struct block_entry e;
	int error = backend_find_block_entry(b, txn, id, &e);
	if (error)
		return error;
	if (entry_is_plain(&e)) {
		*out = e.value;
		return 0;
	}
	struct chain c = {0};
	writer_clear(memory);
	uint8_t *blocks = writer_reserve(memory, 3 * MVCC_BLOCK_BYTES);
	error = chain_follow(b, txn, e, slot, blocks + 2 * MVCC_BLOCK_BYTES, &c);
	if (!error)
		error = chain_apply(&c, e.block.crc, blocks, out);
	if (!error && slot && c.count > 0)
		pack_cache_put(slot, &e.block, *out);
	return error;
}
