/* hold.h: a held save (or hold) is a WRITE command that all nodes store, but do not apply yet.
 *
 * A mount holds a save if a close(2) may not be the last one of its open file. The save is then
 * durable but invisible. The mount publishes it after the last close. README.md describes the
 * protocol.
 *
 * The table is replicated state, so only commands change it. The apply thread changes it under
 * the mutex, and reads it without. Other threads take the mutex. Apply takes it under the lock of
 * mvcc, so no thread may call mvcc while it holds the mutex. Private to store/. */
#ifndef TALLY_STORE_TABLES_HOLD_H
#define TALLY_STORE_TABLES_HOLD_H

#include "store/command/command.h"
#include "store/config.h"

#include <pthread.h>
#include <stdatomic.h>

/* The limit on the total size of held saves. Each user gets a share of these bytes, and of the
 * allowed number of held saves (user_share.h). */
#define HOLD_BYTES_MAX (UINT64_C(256) << 20)

struct hold_entry {
	struct hold_id id;
	uint32_t slot;
	uint64_t index; /* The log index of the command that last added to this held save. */
	/* The id under which the data of this held save is stored, in the same chunk storage as
	 * large writes (mvcc.h). */
	uint64_t stage;
	/* The number of chunks in which the data of this held save is stored. */
	uint32_t chunks;
	/* The number of commands that have added data to this held save. It is 0 for a placeholder
	 * without data (WRITE_MARK). */
	uint32_t parts;
	uint32_t ranges; /* The total number of held byte ranges. */
	uint64_t bytes;  /* The total encoded size of the held byte ranges. */
	/* The bytes reserved for this save's growth of the live data. */
	uint64_t growth;
	/* The bytes reserved for all that publishing this save can store. */
	uint64_t cost;

	/* The last WRITE command of this held save, encoded without its ranges. */
	struct writer encoded;
	struct command command; /* The decoded form of `encoded`. */

	/* The fields below are not replicated. hold_sync.c uses them under the table's mutex. */
	/* Before using the file of a held save, a node asks the writing node whether the file is
	 * still open. These queries have rising ids. This is the highest id whose answer a local
	 * operation waits for. */
	uint64_t wanted;
	/* The id of the newest query that was answered with "still open". */
	uint64_t answered;
	/* The number of timer ticks for which the writing node has not answered a query. */
	uint32_t waited;
	/* The number of timer ticks since a command last added to this held save. */
	uint32_t age;
	/* True if a read or write awaits the answer, and not only the leader's periodic check. */
	bool urgent;
};

struct hold_table {
	pthread_mutex_t mutex;
	/* The number of held saves. Any thread may read it without the mutex. */
	_Atomic uint32_t count;
	/* The held saves, in no particular order. The first `count` slots are in use. */
	struct hold_entry *entries[STORE_HOLDS_MAX];
};

/* Reloads the table of held saves from the store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int hold_table_load(struct hold_table *t, struct mvcc *m);
void hold_table_clear(struct hold_table *t);
/* Returns the held save with this id, or NULL. */
struct hold_entry *hold_find(const struct hold_table *t, const struct hold_id *id);

/* Returns true if the held save creates a new file. */
static inline bool hold_creates(const struct hold_entry *h)
{
	return h->command.write.flags & WRITE_NUMBERED;
}
/* Writes the key of the file that a held save creates to `key` (MVCC_KEY_MAX bytes), following
 * renames of its directory. Returns the key's size, or a negative errno if the directory is gone
 * or the key is too long. */
int hold_key(const struct hold_entry *h, struct mvcc *m, char *key);
/* Returns true if publishing the held save changes the file `ino`, or adds a name to the
 * directory `ino`. */
bool hold_affects_ino(const struct hold_entry *h, uint64_t ino);

/* The result of looking up a path in the store's current state, used to check whether a held save
 * affects that path. */
struct hold_target {
	uint64_t ino; /* The inode number of the key's file or directory, or 0 if it is missing. */
	uint64_t revision; /* The revision of the key's current record. */
	uint64_t dir_ino;  /* The inode number of the key's directory, or 0 if it is missing. */
	struct span name;  /* The last component of the key. It points into the key. */
};
/* Finds a key's inode and its parent's, or 0 if missing. Call it without the table's mutex. */
void hold_target_find(struct mvcc *m, struct span key, struct hold_target *out);
/* Returns true if applying the held save would change or create the file or directory that `target`
 * describes. */
bool hold_affects(const struct hold_entry *h, const struct hold_target *target);

/* Returns true if the command conflicts with a held save. Its issuer must then ask the node that
 * wrote the save whether the file is closed. */
bool hold_table_blocks(const struct hold_table *t, struct mvcc *m, const struct command *c);
/* Appends the byte ranges of a held save to `out`, with each part encoded as by
 * command_ranges_encode. */
int hold_read(const struct hold_entry *h, struct mvcc *m, struct writer *out);

/* The data that one command adds to a held save. Call the functions below between mvcc_begin
 * and mvcc_end. */
struct hold_part {
	const struct command *command; /* The WRITE command, which has WRITE_HOLD set. */
	const struct command_range *ranges;
	uint32_t ranges_count;
	uint64_t growth;
	uint64_t cost;
	uint64_t index;
};
/* Stores a WRITE as a held save. If hold.parts is nonzero, it extends the existing one. Otherwise
 * it replaces it, or creates one, which needs a free table slot. */
void hold_store(struct hold_table *t, struct mvcc *m, const struct hold_part *part);
/* Stores a held save again, after a change of its `cost` or `growth`. */
void hold_persist(const struct hold_entry *h, struct mvcc *m);
/* Removes a held save from the table and the store, and frees `h`. */
void hold_drop(struct hold_table *t, struct mvcc *m, struct hold_entry *h);

#endif
