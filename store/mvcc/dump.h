/* dump.h: converts a store to a snapshot stream (a dump), and a stream to a new store (a load).
 *
 * A dump shows the last LMDB commit. It consists of a manifest and of chunks, which can be read
 * from any position. A dump holds an LMDB read transaction, which blocks the reuse of pages. So do
 * not leave a dump open for long. It omits what the compact revision has erased (backend/erased.h).
 *
 * A load takes the chunks in order. It commits its progress together with the data, so it can
 * resume after a crash. It validates every entry, and the whole stream at the end.
 *
 * One thread at a time may use a dump. Only the thread that opened a load may use it. Errors are as
 * in mvcc.h, and -EBADMSG means a malformed stream. dump_chunk.c describes the formats. */
#ifndef TALLY_STORE_MVCC_DUMP_H
#define TALLY_STORE_MVCC_DUMP_H

#include "base/error.h"
#include "store/mvcc/mvcc.h"

/* A snapshot chunk has at most DUMP_CHUNK_BYTES, unless it consists of one larger entry. No chunk
 * exceeds DUMP_CHUNK_BYTES_MAX. */
#define DUMP_CHUNK_BYTES (256u << 10)
#define DUMP_CHUNK_BYTES_MAX (464u << 10)
#define DUMP_KEY_MAX 511u
#define DUMP_MANIFEST_BYTES_MAX 512u
#define DUMP_POSITION_BYTES_MAX (3u + DUMP_KEY_MAX)
#define DUMP_DATABASES 4

/* A position in a snapshot stream, given as the last entry before that position. A zeroed position
 * is the start of the stream. */
struct dump_position {
	uint8_t database;
	uint16_t key_size;
	uint8_t key[DUMP_KEY_MAX];
};

void dump_position_encode(const struct dump_position *p, struct writer *w);
/* Decodes a stream position. A malformed position puts the reader into its error state. */
void dump_position_decode(struct reader *r, struct dump_position *out);

struct dump_manifest {
	uint32_t format; /* The format version of the store. */
	uint64_t cluster_id;
	/* The index of the last log entry that the snapshot includes. `term` is that entry's
	 * term. */
	uint64_t index;
	uint64_t term;
	uint64_t revision;
	uint64_t compact_revision;
	/* The hash of all changes to the store, up to the snapshot's last log entry (struct
	 * mvcc_hash). */
	uint64_t hash;
	uint64_t entries[DUMP_DATABASES];
	uint64_t bytes; /* The approximate size of the whole snapshot stream. */
	struct span state;
};

/* Decodes a snapshot manifest. Returns -EBADMSG if it is malformed, has an unknown store format, or
 * has a counter that no store can have. out->state points into `bytes`. */
int dump_manifest_decode(struct span bytes, struct dump_manifest *out);

struct mvcc_dump;

/* Starts a snapshot of the last LMDB commit. Its read transaction lasts until mvcc_dump_close. */
int mvcc_dump_open(struct mvcc *m, struct mvcc_dump **out);
void mvcc_dump_close(struct mvcc_dump *d);
/* Returns the encoded manifest, which describes the snapshot's log index, counters and size. It is
 * valid until the dump is closed. */
struct span mvcc_dump_manifest(const struct mvcc_dump *d);
/* Appends the chunk that starts at *at to `out`, and advances *at. Returns 1 if more chunks follow,
 * and 0 after the last chunk, which may be empty. Returns -EIO if an entry is unreadable or so
 * corrupt that the receiver would reject it. */
int mvcc_dump_read(struct mvcc_dump *d, struct dump_position *at, struct writer *out);

/* Describes what has happened to the LMDB file while a dump has blocked the reuse of its pages. */
struct dump_cost {
	uint64_t commits;
	uint64_t grown_bytes;
	uint64_t file_bytes; /* The current size of the file. */
};
struct dump_cost mvcc_dump_cost(const struct mvcc_dump *d);

/* Records how much of a snapshot stream has been received and validated. */
struct load_progress {
	uint64_t chunks;
	uint64_t bytes;
	uint64_t entries[DUMP_DATABASES];
	uint32_t sum; /* The CRC32C of the concatenation of all chunks so far. */
	struct dump_position at;
};

/* Validates the next chunk of a snapshot stream, and advances the progress `p`. For an invalid
 * chunk, returns -EBADMSG and leaves `p` unchanged. */
int dump_chunk_check(const struct dump_manifest *m, struct span chunk, struct load_progress *p);
/* Returns 0 if all entries that the snapshot's manifest announces have arrived and the stream's
 * checksum is `sum`. Otherwise returns -EBADMSG. */
int dump_end_check(const struct dump_manifest *m, const struct load_progress *p, uint32_t sum);

/* Counts the keys in a snapshot stream that are not deleted, except the root. The chunks must have
 * been validated. Counting takes as much memory as the store's index. */
struct dump_count;
struct dump_count *dump_count_new(void);
void dump_count_add(struct dump_count *c, struct span chunk);
uint64_t dump_count_keys(const struct dump_count *c);
/* Frees the state that was used to count a snapshot's keys. `c` may be NULL. */
void dump_count_free(struct dump_count *c);

struct mvcc_load;

struct mvcc_load_config {
	/* The directory of the new store, which is created if it is missing. The path is copied. */
	const char *dir;
	/* The cluster id of the new store. The snapshot must have the same id, unless the filter
	 * `keep` is set to found a new cluster. */
	uint64_t cluster_id;
	/* Set this filter to found a new cluster from another cluster's snapshot. Only the metadata
	 * values that it accepts are loaded, and the chunks of unfinished large writes are
	 * dropped. */
	bool (*keep)(struct span meta);
	uint64_t map_bytes;
	bool no_sync;
};

/* Starts to load a snapshot stream. If the directory holds a partial load with the same name and
 * manifest, that load resumes. Any other store in the directory is removed. On failure, `why` gets
 * a message. */
int mvcc_load_open(const struct mvcc_load_config *config, struct span name, struct span manifest,
		   struct mvcc_load **out, struct error *why);
/* Returns how much of the snapshot has been loaded. The next chunk must start at the position `at`
 * in the result. */
const struct load_progress *mvcc_load_progress(const struct mvcc_load *l);
/* Returns true if the snapshot had already been loaded completely. The caller then only needs to
 * call mvcc_load_finish with the checksum from the progress. */
bool mvcc_load_is_complete(const struct mvcc_load *l);
/* Validates and stores the next chunk of the snapshot. Returns -EBADMSG for an invalid chunk, and
 * then nothing has changed. */
int mvcc_load_chunk(struct mvcc_load *l, struct span chunk);
/* Verifies the whole stream against the sender's checksum `sum`, and makes the new store durable
 * and ready for mvcc_open. The call may be repeated. */
int mvcc_load_finish(struct mvcc_load *l, uint32_t sum);
/* Commits the snapshot chunks received so far, so that the load can resume, and frees `l`. `l` may
 * be NULL. */
void mvcc_load_close(struct mvcc_load *l);
/* Removes a complete or partly loaded store, including its directory. */
int mvcc_load_remove(const char *dir);
/* Makes a closed store count as loaded from a snapshot at its applied index. A node then accepts
 * the store without a log. */
int mvcc_mark_loaded(const char *dir);

/* Returns the term of the last applied log entry. Call it on the apply thread, or before that
 * thread starts. */
uint64_t mvcc_applied_term(const struct mvcc *m);
/* Gets the log index and term of the snapshot from which this store was loaded. Returns false if
 * the store did not come from a snapshot. */
bool mvcc_origin(const struct mvcc *m, uint64_t *index, uint64_t *term);

#endif
