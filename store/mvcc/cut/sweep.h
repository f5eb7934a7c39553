/* sweep.h: deletes the records and blocks that cuts have made unreadable. It runs on the backend
 * thread in bounded steps, like compaction, and the two never overlap.
 *
 * A sweep has six phases. Blocks go before their records, and a delta is unpacked before its base
 * goes. So a sweep can simply start again after a crash, and stores nothing until it ends. */
#ifndef TALLY_STORE_MVCC_CUT_SWEEP_H
#define TALLY_STORE_MVCC_CUT_SWEEP_H

#include "store/mvcc/backend/backend.h"
#include "store/mvcc/cut/table.h"

struct index_node;

enum sweep_phase {
	SWEEP_IDLE,
	SWEEP_MESSAGES,     /* Removes erased messages from their records. */
	SWEEP_FIND_READERS, /* Lists the records that stay and have blocks. */
	SWEEP_FIND_BLOCKS,  /* Lists the blocks that none of these records reads. */
	SWEEP_UNPACK,       /* Unpacks the other deltas whose base is in that list. */
	SWEEP_BLOCKS,       /* Deletes the listed blocks, unless a program has them open. */
	SWEEP_RECORDS,
	SWEEP_DONE /* The backend thread copies the file if that is due, and calls sweep_finish. */
};

/* A record that reads the blocks of a file as they were at one revision. */
struct block_reader {
	uint64_t ino;
	uint64_t main;
};

struct unread_block {
	struct stored_block block;
	bool pinned;
};

enum record_fate { FATE_STAYS, FATE_HOLLOW, FATE_GOES, FATE_LOSES_MESSAGE };

struct swept_record {
	struct rev rev;
	struct index_node *node; /* NULL if the record is not in the index any more. */
	uint64_t ino;
	enum record_fate fate;
	bool dropped, deletion, touch;
};

/* The state of one sweep, which only the backend thread uses. */
struct sweep_pass {
	enum sweep_phase phase;
	struct cuts table;    /* The table that LMDB had when the sweep began. */
	uint64_t whole;       /* The whole revision for that table. */
	uint64_t *beginnings; /* The sorted `from` revisions of its cuts. */
	struct rev record_at; /* The position of the scan of records. */
	struct block_id block_at;
	bool older_stays; /* An older version of the block at `block_at` stays. */
	struct block_reader *readers;
	size_t readers_count, readers_capacity;
	struct unread_block *unread; /* They are in LMDB's order. */
	size_t unread_count, unread_capacity, unread_done;
	/* Records that have left the index, and have yet to be changed in LMDB. */
	struct swept_record *batch;
	size_t batch_count, batch_capacity;
};

struct sweep {
	struct sweep_pass pass;
	/* The serial and the end of the table in the last LMDB commit, and the compact revision
	 * when that table was committed. */
	uint64_t committed_serial;
	uint64_t committed_until;
	uint64_t committed_compact_rev;
	uint64_t begun_serial; /* The table with which the last sweep began. */
	bool lacks_space;      /* The last sweep gave up, so compaction goes first. */
	bool again;            /* Compaction may have deleted the last reader of some blocks. */
	atomic_bool released;  /* A program has closed an old version of a file. */
	uint64_t gap_bytes;    /* The space that sweeps have left unused in LMDB's pages. */
	/* The backend thread changes the remaining fields under the store's lock. */
	uint64_t swept_serial; /* The table that the last finished sweep had, and its erasure. */
	uint64_t swept_erasure;
	uint64_t erased;         /* The last erasure that is complete. */
	bool holds_erased_bytes; /* The file's free space may have bytes of `swept_erasure`. */
	struct writer pinned;    /* The struct block_id of each block that only a pin keeps. */
};

/* Reads what earlier sweeps have stored. mvcc_open calls it after cuts_load. */
int sweep_load(struct mvcc *m);
void sweep_free(struct sweep *s);
/* Tells the sweep which table has been committed to LMDB. */
void sweep_raise(struct sweep *s, uint64_t serial, uint64_t until, uint64_t compact_rev);
/* Returns true if a sweep is running or wanted. */
bool sweep_pending(const struct sweep *s);
/* Does a bounded amount of work. Returns 0, -EAGAIN if the disk is full, or another error. */
int sweep_step(struct mvcc *m);
/* Returns true if LMDB's file should be copied, to erase bytes or to fill its pages again. */
bool sweep_wants_copy(const struct mvcc *m);
/* Reports that the file was copied. Errors are as in sweep_step. */
int sweep_note_copy(struct mvcc *m);
/* Ends a sweep that is in the phase SWEEP_DONE. Errors are as in sweep_step. */
int sweep_finish(struct mvcc *m);
/* Returns true if a copy of sweep.pinned has this block. */
bool sweep_pinned_has(const struct writer *pinned, const struct block_id *id);

/* --- The phases, for sweep.c. Each does one step, and advances pass.phase when it is done. --- */

int sweep_messages(struct mvcc *m, struct sweep_pass *p);
int sweep_find_readers(struct mvcc *m, struct sweep_pass *p);
int sweep_find_blocks(struct mvcc *m, struct sweep_pass *p);
int sweep_unpack(struct mvcc *m, struct sweep_pass *p);
int sweep_blocks(struct mvcc *m, struct sweep_pass *p);
int sweep_records(struct mvcc *m, struct sweep_pass *p);

#endif
