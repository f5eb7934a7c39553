/* buffer.h: a write buffer, which holds changes that are applied but not yet committed to LMDB.
 *
 * The store has two buffers. The apply thread fills one, while the backend thread commits the
 * other, which no longer changes. The bytes of records, blocks and chunks never move. The process
 * aborts if memory runs out. */
#ifndef TALLY_STORE_MVCC_BUFFER_H
#define TALLY_STORE_MVCC_BUFFER_H

#include "base/hash_table.h"
#include "store/mvcc/arena.h"
#include "store/mvcc/mvcc.h"
#include "store/mvcc/stage_memory.h"

struct buffer_record {
	struct rev rev;
	uint32_t crc;      /* The CRC32C of the encoded record. mvcc_end sets it. */
	struct span bytes; /* The record in the encoding of record.c. */
};

/* Identifies one version of a file block by inode number, revision and block number. */
struct block_id {
	uint64_t ino;
	uint64_t main;
	uint32_t block;
};

/* Compares in LMDB's order. */
static inline bool block_id_less(const struct block_id *a, const struct block_id *b)
{
	if (a->ino != b->ino)
		return a->ino < b->ino;
	return a->block != b->block ? a->block < b->block : a->main < b->main;
}

struct buffer_block {
	struct block_id id;
	/* The array index of the next block in the hash chain, plus 1. 0 ends the chain. */
	uint32_t next;
	uint32_t crc;
	struct span data;
	/* A reference to the memory of a large write that `data` points into, or NULL if `data` is
	 * in the buffer's arena. */
	struct stage_memory *memory;
};

struct buffer_meta {
	struct span name;
	/* The content of a small named metadata value, such as a lease. Empty content means that
	 * the value was deleted. */
	struct span value;
	size_t capacity; /* The number of bytes allocated for the value. */
	struct hash_link link;
};

/* One chunk of a staged write, which is a large write that spans several log entries. If `drop` is
 * set, the entry instead deletes all chunks of that write below the number `chunk`. */
struct buffer_stage {
	struct stage_id id;
	uint32_t chunk;
	bool drop;
	/* True if this chunk of a large write was discarded while still in the write buffer, so it
	 * is never written to LMDB. */
	bool dead;
	struct span data;
	/* A reference to the memory that holds this chunk of a large write, or NULL. */
	struct stage_memory *memory;
};

/* A large file that has lost its last name at the revision `main`. Its blocks are packed against
 * those of the inode `successor` (pack/pack.h). */
struct replaced_file {
	uint64_t ino;
	uint64_t size; /* Only the blocks within this size are packed. */
	uint64_t successor;
	uint64_t main;
	uint32_t uid;
};

/* A zeroed buffer is empty and ready for use. */
struct buffer {
	struct arena memory;
	size_t bytes;        /* The memory that the buffer uses, apart from `staged_bytes`. */
	size_t staged_bytes; /* The size of the chunks that are still to be written to LMDB. */
	/* The space that the buffered records and blocks will take in LMDB (cost.h). */
	uint64_t cost;
	uint64_t commands;
	uint64_t command_bytes;        /* The size of these commands in the log. */
	bool urgent;                   /* See mvcc_commit_soon. */
	struct buffer_record *records; /* The buffered records, in order of revision. */
	size_t records_count;
	size_t records_capacity;
	struct buffer_block *blocks; /* The buffered file blocks, in order of revision. */
	uint32_t blocks_count;
	uint32_t blocks_capacity;
	/* The hash table of the blocks, keyed by (ino, block). A bucket holds the array index of
	 * its newest block, plus 1. */
	uint32_t *heads;
	uint32_t heads_count;
	/* The metadata values, in the order in which they were first put. They are in the arena. */
	struct buffer_meta **metas;
	size_t metas_count;
	size_t metas_capacity;
	struct hash_table metas_by_name;
	/* The additions and deletions of chunks of large writes that span several log entries, in
	 * the order in which they were applied. */
	struct buffer_stage *stages;
	size_t stages_count;
	size_t stages_capacity;
	/* Ranges of inode numbers whose blocks the commit to LMDB deletes, after it has written the
	 * buffered blocks. Each range is two u64 values, [from, end). */
	struct writer dropped;
	struct writer replaced; /* An array of struct replaced_file, in order of revision. */
};

void buffer_free(struct buffer *b);
/* Returns true if the buffer holds any change to data. A new applied index alone does not count. */
bool buffer_has_changes(const struct buffer *b);

/* Adds a record to the write buffer, and returns `size` bytes for the caller to encode it into.
 * `rev` must be later than all buffered revisions. */
void *buffer_add_record(struct buffer *b, struct rev rev, size_t size);
/* Looks up the encoded record at a revision. Returns false if it is not in this buffer. */
bool buffer_find_record(const struct buffer *b, struct rev rev, struct span *out);

/* Adds a copy of a file block, and returns its CRC32C. The versions of each block must be added in
 * order of revision. Data that lies in `shared`, which may be NULL, is not copied. */
uint32_t buffer_put_block(struct buffer *b, const struct block_id *id, struct span data,
			  struct stage_memory *shared);
/* Looks up the newest buffered version of a file block whose revision is at most id->main. */
bool buffer_find_block(const struct buffer *b, const struct block_id *id, struct span *out);
/* Gets only the revision of a file block's newest buffered version at or below id->main, without
 * its content. */
bool buffer_find_block_main(const struct buffer *b, const struct block_id *id, uint64_t *out);

void buffer_put_meta(struct buffer *b, struct span name, struct span value);
/* Looks up a named metadata value in the write buffer. An empty result means that the value was
 * deleted. */
bool buffer_find_meta(const struct buffer *b, struct span name, struct span *out);

/* Adds a chunk of a large write, if possible contiguous with its earlier chunks to save a copy. */
void buffer_put_stage(struct buffer *b, const struct stage_id *id, uint32_t chunk,
		      struct span data);
/* Frees a large write's buffered chunks, and queues the deletion of its `chunks` chunks in LMDB. */
void buffer_drop_stage(struct buffer *b, const struct stage_id *id, uint32_t chunks);
bool buffer_find_stage(const struct buffer *b, const struct stage_id *id, uint32_t chunk,
		       struct span *out);
/* Returns the memory that holds all `chunks` chunks of a large write side by side, or NULL. */
struct stage_memory *buffer_find_whole_stage(const struct buffer *b, const struct stage_id *id,
					     uint32_t chunks);

bool stage_id_equal(const struct stage_id *a, const struct stage_id *b);

#endif
