/* internal.h: the fields of struct mvcc, and the functions that the files of store/mvcc
 * share.
 *
 * The store's rwlock guards the index, both write buffers and the state. The apply thread holds it
 * from mvcc_begin to mvcc_end. The backend thread holds it briefly to swap the buffers, and to free
 * a committed buffer.
 *
 * A reader searches the buffers under the lock. On a miss, it starts its LMDB read transaction
 * before it unlocks. A buffer is freed only after its commit, so the reader cannot miss any data.
 * The reader then uses the transaction without the lock. */
#ifndef TALLY_STORE_MVCC_INTERNAL_H
#define TALLY_STORE_MVCC_INTERNAL_H

#include "store/mvcc/backend/backend.h"
#include "store/mvcc/compact.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/cut/sweep.h"
#include "store/mvcc/hash.h"
#include "store/mvcc/index.h"
#include "store/mvcc/pack/cache.h"
#include "store/mvcc/pins.h"
#include "store/mvcc/time_index.h"
#include "store/mvcc/view.h"

#include <stdatomic.h>

/* How long the oldest change in the write buffer may wait for its commit to LMDB. */
enum commit_urgency {
	COMMIT_IDLE, /* The buffer is empty. */
	COMMIT_LAZY, /* MVCC_COMMIT_LAZY_MS */
	COMMIT_SOON, /* MVCC_COMMIT_MS */
	COMMIT_NOW
};

/* The state of the backend thread, which commits to LMDB and compacts. Its mutex guards the fields
 * up to `busy`. Never take the store's rwlock while you hold this mutex. */
struct committer {
	_Atomic uint64_t ahead_bytes; /* See mvcc_allocate_ahead. */
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	pthread_cond_t done;
	pthread_cond_t log_advanced;
	_Atomic uint64_t logged; /* See mvcc_note_logged. It is UINT64_MAX without a log. */
	/* How soon the next commit to LMDB is needed (enum commit_urgency). Changing this field
	 * requires the mutex, but reading it does not. */
	atomic_int urgency;
	/* The time from which the next commit's delay counts: that of the oldest buffered change,
	 * or of the last attempt that has failed. */
	int64_t dirty_ns;
	uint64_t flush_wanted;
	uint64_t flush_done;
	uint64_t cycles;
	bool stop;
	bool paused;
	/* True if the next compaction pass should start immediately, without the usual pause after
	 * the previous pass. */
	bool hurried;
	LIST_HEAD(, mvcc_view) views; /* The open views, which delay the next compaction pass. */
	int64_t trim_ns;              /* The time at which free memory is released, or INT64_MAX. */
	bool busy;
	/* A copy of the store's global counters, taken when the write buffers were swapped, and
	 * committed to LMDB with that buffer. Only the backend thread uses this field and those
	 * below. */
	struct state taken;
	uint64_t taken_serial, taken_cuts_until; /* These come from the table of cuts. */
	uint64_t committed; /* The applied log index in the last LMDB commit. */
	struct compaction compaction;
	struct sweep sweep;
	/* The monotonic time at which the next step of compaction or of a sweep is due. */
	int64_t compact_ns;
	/* The total time spent in the steps of the current compaction pass or sweep. */
	int64_t compacted_ns;
	int64_t used_ns; /* The earliest time at which the used LMDB pages are counted again. */
	/* The time at which the LMDB file is replaced by a smaller copy, or INT64_MAX. */
	int64_t shrink_ns;
	/* True until a file that was opened with COW_FLAG is copied. The copy inherits FS_NOCOW_FL
	 * from its directory (store/datadir.c). */
	bool needs_conversion;
};

/* A staged write that currently exists: a large write whose chunks arrive in several log
 * entries. */
struct stage {
	struct stage_id id;
	uint32_t chunks;
};

/* The state of the command that is being applied, between mvcc_begin and mvcc_end. */
struct writing {
	uint64_t index;
	uint64_t term;
	uint64_t main; /* The revision that the command's changes get. */
	uint32_t sub;  /* The sub-revision that the command's next record gets. */
	/* The position of the command's first record in the active write buffer. */
	size_t records_first;
	/* The encoded node and user that issued the command. They are stored in the command's first
	 * record. */
	struct span author;
	struct span message;
	/* The inode numbers, each as a u64, of the files stored in blocks that lose a path (a hard
	 * link) in this command. */
	struct writer unnamed;
	/* The candidates for buffer.replaced. Some of these files may have another name. */
	struct writer replaced;
};

/* Large extended attributes are stored in the highest block numbers of their inode
 * (xattr_blocks.c). */
#define XATTR_BLOCKS ((MVCC_XATTRS_MAX + MVCC_BLOCK_BYTES - 1) / MVCC_BLOCK_BYTES)
#define XATTR_BLOCK_FIRST (UINT32_MAX - XATTR_BLOCKS)

struct mvcc {
	/* The LMDB environment, which is exchanged when a snapshot replaces the store. Read this
	 * pointer under the store's lock. An open read transaction then keeps that environment
	 * alive. */
	struct backend *backend;
	pthread_rwlock_t lock;
	bool sparse; /* True for a mirror's store, whose history has gaps (copy.h). */
	struct index index;
	struct buffer generations[2];
	struct buffer *active;
	/* The write buffer that is being committed to LMDB, or NULL. */
	struct buffer *committing;
	struct state state;
	/* The log index of the snapshot from which this store was loaded, or 0. */
	uint64_t origin_index;
	uint64_t origin_term;
	struct time_index times;
	struct hash_points hashes;
	struct pins pins;
	struct pack_cache unpacked;
	struct writing writing;
	size_t command_bytes; /* See mvcc_note_command_size. Only the apply thread uses it. */
	/* The large writes whose chunks are stored, and arrive in several log entries. Only the
	 * apply thread uses this array. */
	struct stage *stages;
	size_t stages_count;
	size_t stages_capacity;
	/* The memory that mvcc_stage_borrow has lent to the apply thread, or NULL. */
	struct stage_memory *borrowed;
	struct committer committer;
	uint64_t gap_end;    /* The revision of the last call of mvcc_skip, or 0. */
	struct writer leaps; /* The metadata value of copy/leap.c. */
	struct cuts cuts;

	/* These atomic values can be read without the store's lock. Several are copies of the
	 * store's global counters in `state`. */
	_Atomic uint64_t revision;
	_Atomic uint64_t stored_revision;
	_Atomic uint64_t directories_revision;
	_Atomic uint64_t compact_revision;
	_Atomic uint64_t whole_revision;
	_Atomic uint64_t applied;
	_Atomic uint64_t durable;
	_Atomic int64_t last_time_ns;
	_Atomic int64_t revision_mono_ns; /* When `revision` last changed. */
	_Atomic uint64_t commits;
	_Atomic uint64_t replacements; /* The number of snapshots that have replaced the store. */
	struct histogram commit_durations;
	_Atomic uint64_t used_bytes;
	_Atomic uint64_t staged_bytes;
	atomic_bool copy_on_write;
	_Atomic uint64_t compacted;
	atomic_int error;
	atomic_bool full;     /* True while a commit to LMDB waits for free disk space. */
	atomic_bool log_lags; /* True if the last commit to LMDB gave up waiting for the log. */
	/* True during shutdown, when commits no longer wait for free disk space or the log. */
	atomic_bool closing;
	atomic_bool damaged;
	/* The first key whose data failed its checksum. The backend thread's mutex guards this
	 * buffer. */
	char damaged_key[MVCC_DAMAGED_BYTES];
};

/* The store in which this thread is applying a command, or NULL. Only mvcc.c sets it. */
extern _Thread_local const struct mvcc *mvcc_writer_in;
/* Returns true if this thread is between mvcc_begin and mvcc_end, and so holds the store's lock. */
bool mvcc_is_writer(const struct mvcc *m);
void mvcc_lock_shared(struct mvcc *m);
void mvcc_unlock_shared(struct mvcc *m);
/* Copies the revision, compact revision, applied index and the newest revision's time to the atomic
 * fields that are read without the store's lock. */
void mvcc_publish(struct mvcc *m);

/* Returns true if the store packs its history once it has this state. A member waits for a format
 * that all members know, because its snapshots contain packed blocks. A mirror sends none. */
static inline bool mvcc_packs(const struct mvcc *m, const struct state *state)
{
	return m->sparse || state->format >= MVCC_FORMAT_PACKED;
}

/* Works like mvcc_key_floor. The caller holds the store's lock. */
static inline uint64_t key_floor(const struct mvcc *m, struct span key)
{
	const uint64_t floor = cuts_floor(&m->cuts, key);
	return floor > m->state.compact_revision ? floor : m->state.compact_revision;
}

/* Returns true if the record at `rev` is its key's current version at some revision that can still
 * be read. The caller holds the store's lock. */
bool record_is_visible(const struct mvcc *m, struct span key, uint64_t ino, struct rev rev);

/* Resolves the revision of a read, where 0 means the newest. Returns -ENOENT for a future revision
 * and -ENODATA for a compacted one. The caller holds the store's lock. */
int mvcc_resolve_revision(const struct mvcc *m, uint64_t rev_main, uint64_t *out);
/* Returns -ENODATA if a view cannot read the revision, which must not be 0. The caller holds the
 * store's lock. */
int view_check(const struct mvcc_view *v, uint64_t revision);
/* Returns true if a view needs data that a pass up to `compact_rev` would delete. The caller holds
 * the backend thread's mutex. */
bool views_block_compaction(const struct mvcc *m, uint64_t compact_rev);
/* Records that the data of this key failed its checksum, for mvcc_damaged to report. */
void mvcc_note_damage(struct mvcc *m, struct span key);
/* Finds the first revision from `revision` on that has a record. *out is 0 if there is none. */
int mvcc_next_stored(struct mvcc *m, uint64_t revision, uint64_t *out);
/* Works like mvcc_records, for all records that this node still has, however old. */
int mvcc_stored_records(struct mvcc *m, struct rev *from, uint32_t records_max,
			void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx);
/* Reads m->leaps from LMDB, while the store is being opened. */
int leaps_load(struct mvcc *m);
static inline struct rev mark_rev(struct mark mark)
{
	return (struct rev){mark.main, mark.sub & MARK_SUB};
}

/* Stores the changed blocks of a record's extended attributes. The apply thread calls it before it
 * stores `r`. Returns true if the attributes are in blocks rather than in the record. */
bool xattr_blocks_put(struct mvcc *m, const struct record *r);
/* Reads the r->xattrs.size bytes of a record's extended attributes from their blocks. */
int xattr_blocks_read(struct mvcc *m, const struct record *r, void *to);

/* Charges users for the old file versions that they still have open and that the new record `r`
 * supersedes. The apply thread calls it before it stores `r`. */
void pin_usage_note(struct mvcc *m, const struct record *r);
/* Charges users for the files that they still have open and whose last hard link this command
 * removed. The apply thread calls it after the command's last record. */
void pin_usage_end(struct mvcc *m);

/* Returns false for a stored record that no version of tallyfs writes into a store with the state
 * `s`. Otherwise fills *out. */
bool record_is_possible(const struct state *s, struct rev rev, struct span bytes,
			struct record_outline *out);

int committer_start(struct mvcc *m);
/* Stops the backend thread without a final commit. Flush first if the buffered changes matter. */
void committer_stop(struct mvcc *m);
/* Waits for the backend thread to finish its current job, and keeps it idle until
 * committer_resume. */
void committer_pause(struct mvcc *m);
/* Resumes the thread that commits to LMDB, after committer_pause. The thread assumes that LMDB
 * already holds the store's current state, as it does after a snapshot was installed. */
void committer_resume(struct mvcc *m);
/* Sets the urgency of the next commit. The apply thread calls it after each command. The urgency
 * can fall again, which it does when the first chunk of a large write arrives. */
void committer_request(struct mvcc *m, enum commit_urgency urgency);
/* Wakes the backend thread because a reader has released an old file version, so that compaction
 * can delete its blocks. Any thread may call this function. */
void committer_unpinned(void *ctx);
/* Makes the backend thread empty m->unpacked once it is idle. Any thread may call this function. */
void committer_trim_later(struct mvcc *m);
/* Waits until the backend thread has finished its current or next commit attempt. The caller holds
 * the store's lock exclusively, and the lock is released during the wait. */
void committer_wait_locked(struct mvcc *m);

/* Reads from LMDB the log index and term of the snapshot that this store was loaded from, if any.
 * mvcc_open calls this function. */
int load_find_origin(struct mvcc *m);
/* Records in memory that LMDB has a chunk of a large write that spans several log entries.
 * mvcc_open calls it for each stored chunk. */
void stage_note(struct mvcc *m, const struct stage_id *id, uint32_t chunk);
/* Drops the reference that mvcc_stage_borrow has taken, if any. */
void stage_end_borrow(struct mvcc *m);
/* Frees `m` and all that it owns, except for the backend and a borrowed stage. */
void mvcc_free_memory(struct mvcc *m);

#endif
