/* pack.c: "packs" the blocks that a commit has replaced, by storing each as a delta against its
 * successor (its "base"). Deltas of deltas form a "chain", whose "weight" grows with their number
 * and size, and is limited. A file's "note" records the weight of chains that enter it from other
 * files.
 *
 * Packing has its own transaction, so a full disk never makes the commit itself fail. */
#include "base/alloc.h"
#include "base/crc32c.h"
#include "base/delta.h"
#include "store/mvcc/cost.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/pack/entry.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#define CONTENT_BYTES_MIN 256u
/* A packing transaction examines at most this many blocks. They hold up to 128 MiB. */
#define BLOCKS_MAX 4096u
/* The old pages are free only after the transaction. So it writes at most this much, and at most
 * this share of the disk's free space. */
#define WRITE_BYTES_MAX MVCC_COMMIT_BYTES
#define DISK_SHARE 16u
/* The rest of a file stays plain after this many blocks in a row that did not shrink. */
#define MISSES_MAX 2u

_Static_assert(XATTR_BLOCK_FIRST + (XATTR_BLOCKS - 1) < PACK_NOTE_BLOCK,
	       "the note's number is free");

struct packer {
	struct backend *b;
	MDB_txn *txn;
	uint32_t blocks_left;
	int64_t bytes_left;
	bool changed;
	struct block_id file; /* The inode number and revision that `misses` counts for. */
	unsigned misses;
	struct writer value;
	uint8_t delta[MVCC_BLOCK_BYTES];
	uint8_t check[MVCC_BLOCK_BYTES];
};

static bool packer_should_continue(const struct packer *p)
{
	return p->blocks_left > 0 && p->bytes_left > 0 && p->misses < MISSES_MAX;
}

static int packer_delete(struct packer *p, const struct stored_block *block)
{
	uint8_t key[BLOCK_KEY_BYTES];
	backend_block_key(key, &block->id, block->crc);
	return backend_errno(mdb_del(p->txn, p->b->blocks, &(MDB_val){sizeof key, key}, NULL));
}

static int packer_put(struct packer *p, const struct stored_block *block, struct span value)
{
	uint8_t key[BLOCK_KEY_BYTES];
	backend_block_key(key, &block->id, block->crc);
	p->changed = true;
	return backend_fill_put(p->txn, p->b->blocks, (struct span){key, sizeof key}, value);
}

/* --- The weight of chains. What is unreadable counts as a full chain. --- */

static int note_find(struct packer *p, uint64_t ino, struct block_entry *out)
{
	const struct block_id id = {.ino = ino, .block = PACK_NOTE_BLOCK, .main = INT64_MAX};
	return backend_find_block_entry(p->b, p->txn, &id, out);
}

static unsigned note_weight(const struct block_entry *note)
{
	bool sound = note->value.size == 1 && entry_is_plain(note);
	return sound ? *(const uint8_t *)note->value.data : PACK_CHAIN_MAX;
}

/* Notes that chains of this weight lead into the blocks of `ino` up to revision `main`. */
static int note_raise(struct packer *p, uint64_t ino, uint64_t main, unsigned weight)
{
	struct block_entry old;
	int error = note_find(p, ino, &old);
	if (!error) {
		weight = MAX(weight, note_weight(&old));
		error = packer_delete(p, &old.block);
	}
	if (error && error != -ENOENT)
		return error;
	const uint8_t byte = (uint8_t)weight;
	const struct stored_block note = {.id = {ino, main, PACK_NOTE_BLOCK},
					  .crc = crc32c(0, &byte, 1)};
	return packer_put(p, &note, (struct span){&byte, 1});
}

/* Returns the weight of other files' chains into this block, or the limit if it is unreadable. */
static unsigned weight_from_other_files(struct packer *p, const struct block_id *id)
{
	struct block_entry note;
	int error = note_find(p, id->ino, &note);
	if (error)
		return error == -ENOENT ? 0 : PACK_CHAIN_MAX;
	return note.block.id.main >= id->main ? note_weight(&note) : 0;
}

/* Returns the weight of the chain that ends at this block, which the block's previous version
 * records. A read error counts as the limit, so that the chain does not grow. */
static unsigned weight_from_own_file(struct packer *p, struct block_id id)
{
	struct block_entry before;
	struct packed packed;
	id.main--;
	int error = backend_find_block_entry(p->b, p->txn, &id, &before);
	if (error)
		return error == -ENOENT ? 0 : PACK_CHAIN_MAX;
	return entry_decode(&before, &packed) ? packed.weight : 0;
}

/* --- Packing one block --- */

/* Encodes `content` against `base`. Returns nothing if it saves too little or fails to verify. */
static struct span packer_delta(struct packer *p, struct span content, struct span base)
{
	const size_t room = PACKED_BYTES_MAX(content.size) - PACKED_OVERHEAD_BYTES;
	const struct span delta = {p->delta, delta_make(content, base, p->delta, room)};
	bool right = delta.size > 0 &&
		     delta_apply(delta, base, p->check, sizeof p->check) == (ssize_t)content.size &&
		     memcmp(p->check, content.data, content.size) == 0;
	return right ? delta : (struct span){0};
}

/* Encodes `old` as a delta against `base`. If that would make the chain too heavy, the block is
 * compressed without a base instead, which ends the chain. */
static struct packed packer_choose(struct packer *p, const struct block_entry *old,
				   const struct block_entry *base)
{
	const unsigned own = weight_from_own_file(p, old->block.id);
	const unsigned other = weight_from_other_files(p, &old->block.id);
	size_t weight = MAX(own, other);
	if (weight < PACK_CHAIN_MAX) {
		const struct span delta = packer_delta(p, old->value, base->value);
		weight += 1 + (PACKED_OVERHEAD_BYTES + delta.size) / PACK_WEIGHT_BYTES;
		if (weight <= PACK_CHAIN_MAX)
			return (struct packed){(uint8_t)weight, base->block.id, delta};
	}
	return (struct packed){.delta = packer_delta(p, old->value, (struct span){0})};
}

/* Finds a block that can be packed or be a base. A damaged block stays as it is. */
static bool packer_find_plain(struct packer *p, const struct block_id *id, struct block_entry *out)
{
	return backend_find_block_entry(p->b, p->txn, id, out) == 0 && !out->block.hole &&
	       entry_is_plain(out);
}

/* Packs the block that is visible at `old_id` against the one at `base_id`. Returns the weight of
 * the packed block, which is 0 if it has no base, or a negative errno. */
static int packer_block(struct packer *p, struct block_id old_id, struct block_id base_id)
{
	struct block_entry old, base;
	uint8_t key[BLOCK_KEY_BYTES];
	if (!packer_find_plain(p, &old_id, &old) || old.value.size < CONTENT_BYTES_MIN ||
	    !packer_find_plain(p, &base_id, &base))
		return 0;
	p->blocks_left--;
	const struct packed packed = packer_choose(p, &old, &base);
	p->misses = packed.delta.size > 0 ? 0 : p->misses + 1;
	if (packed.delta.size == 0)
		return 0;
	backend_block_key(key, &old.block.id, old.block.crc);
	writer_clear(&p->value);
	entry_encode(&packed, key, &p->value);
	old.value = span_of_writer(&p->value);
	/* If the packed value has the content's CRC by chance, readers would take it as plain. */
	if (entry_is_plain(&old))
		return 0;
	p->bytes_left -= (int64_t)(old.value.size + COST_PAGE_BYTES);
	/* Delete first, or LMDB could reuse the old pages and keep them all. */
	int error = packer_delete(p, &old.block);
	if (!error)
		error = packer_put(p, &old.block, old.value);
	return error ? error : packed.weight;
}

/* --- Packing a write buffer --- */

/* Packs the previous version of a newly written block against the new one. */
static int packer_overwritten(struct packer *p, const struct buffer_block *block)
{
	struct block_id before = block->id;
	if (before.ino != p->file.ino || before.main != p->file.main)
		/* A new file version: reset the count of blocks that did not shrink. */
		p->misses = 0;
	p->file = before;
	if (!packer_should_continue(p) || before.block >= XATTR_BLOCK_FIRST)
		return 0;
	before.main--;
	int weight = packer_block(p, before, block->id);
	return MIN(weight, 0); /* Only an error matters here. */
}

/* Packs each block of a deleted or replaced file against the same block of its successor. */
static int packer_file(struct packer *p, const struct replaced_file *f)
{
	int heaviest = 0;
	p->file = (struct block_id){0};
	p->misses = 0;
	for (uint32_t i = 0; packer_should_continue(p) && (uint64_t)i * MVCC_BLOCK_BYTES < f->size;
	     i++) {
		int weight = packer_block(p, (struct block_id){f->ino, f->main, i},
					  (struct block_id){f->successor, f->main, i});
		if (weight < 0)
			return weight;
		heaviest = MAX(heaviest, weight);
	}
	return heaviest > 0 ? note_raise(p, f->successor, f->main, (unsigned)heaviest) : 0;
}

/* Packs in order of revision, so that each block is a base before it is packed itself. */
static int packer_run(struct packer *p, const struct buffer *changes)
{
	struct replaced_file file;
	uint32_t i = 0;
	int error = 0;
	for (size_t at = 0; !error && at < changes->replaced.size; at += sizeof file) {
		memcpy(&file, changes->replaced.data + at, sizeof file);
		while (!error && i < changes->blocks_count &&
		       changes->blocks[i].id.main <= file.main)
			error = packer_overwritten(p, &changes->blocks[i++]);
		if (!error)
			error = packer_file(p, &file);
	}
	while (!error && i < changes->blocks_count)
		error = packer_overwritten(p, &changes->blocks[i++]);
	return error;
}

int pack_replaced(struct backend *b, const struct buffer *changes)
{
	struct statvfs disk;
	MDB_txn *txn;
	if ((changes->blocks_count == 0 && changes->replaced.size == 0) ||
	    fstatvfs(b->fd, &disk) != 0 || mdb_txn_begin(b->env, NULL, 0, &txn) != 0)
		return 0;
	const uint64_t share = (uint64_t)disk.f_bavail * disk.f_frsize / DISK_SHARE;
	struct packer *p = xcalloc(1, sizeof *p);
	p->b = b;
	p->txn = txn;
	p->blocks_left = BLOCKS_MAX;
	p->bytes_left = (int64_t)MIN(share, WRITE_BYTES_MAX);
	const bool commits = packer_run(p, changes) == 0 && p->changed;
	writer_free(&p->value);
	free(p);
	if (!commits) {
		mdb_txn_abort(txn);
		return 0;
	}
	/* Packing is optional, and a full disk (-EAGAIN) or lack of memory changed nothing. */
	int error = backend_write_end(b, txn, 0);
	return error == -EAGAIN || error == -ENOMEM ? 0 : error;
}
