/* hold.h: held saves: WRITE commands that all nodes store and do not apply yet.
 *
 * A mount holds a save if a close(2) may not be the last one of its open file. The save is durable
 * then, and no reader sees it. The mount publishes it after the last close. "Held saves" in
 * docs/internals/store.md has the protocol.
 *
 * The table is replicated state, so only commands change it. Private to store/. The apply thread
 * changes it under the mutex, and reads it without. Other threads take the mutex. */
#ifndef TALLY_STORE_STATE_HOLD_H
#define TALLY_STORE_STATE_HOLD_H

#include "store/command/command.h"
#include "store/config.h"

#include <pthread.h>
#include <stdatomic.h>

/* Users share the slots and the bytes, as in store/state/user_share.h. */
#define HOLD_BYTES_MAX (UINT64_C(256) << 20)

struct hold_entry {
	struct hold_id id;
	uint32_t slot;
	uint64_t index;  /* the log entry that stored its last part */
	uint64_t stage;  /* the number of the stage that has its ranges */
	uint32_t chunks; /* how many chunks that stage has */
	uint32_t parts;  /* how many commands have added ranges; 0 for a WRITE_MARK */
	uint32_t ranges; /* how many ranges all parts have */
	uint64_t bytes;  /* the size of all parts */
	uint64_t growth; /* the bytes by which its publication makes the live data grow */

	struct writer encoded;  /* its last command, without ranges */
	struct command command; /* the same, decoded */

	/* The rest is not replicated. hold_sync.c owns it, under the mutex. */
	uint64_t wanted; /* an operation waits for the answer to the question with this ticket */
	/* the answer to the question with this ticket said that the file is open */
	uint64_t answered;
	uint32_t waited; /* the ticks for which `wanted` has been above `answered` */
	uint32_t age;    /* the ticks since its last part */
	bool urgent;     /* a caller waits, and not only the leader's periodic check */
};

struct hold_table {
	pthread_mutex_t mutex;
	_Atomic uint32_t count; /* Any thread may read this without the mutex. */
	/* The first `count` are in use, in no order. */
	struct hold_entry *entries[STORE_HOLDS_MAX];
};

/* Replaces the entries by what the store has. Returns -EBADMSG, or an error of
 * store/mvcc/mvcc.h. */
int hold_table_load(struct hold_table *t, struct mvcc *m);
void hold_table_clear(struct hold_table *t);
/* Returns NULL if there is no such hold. */
struct hold_entry *hold_find(const struct hold_table *t, const struct hold_id *id);

/* Is the hold for a file that is not in the store yet? */
static inline bool hold_creates(const struct hold_entry *h)
{
	return h->command.write_flags & WRITE_NUMBERED;
}
/* Writes the present key of such a file to `key` (MVCC_KEY_MAX bytes), and returns its size. The
 * file follows its directory. Returns a negative errno if it has no place any more. */
int hold_key(const struct hold_entry *h, struct mvcc *m, char *key);
/* Does the publication of the hold change the file `ino`, or add a name to the directory `ino`? */
bool hold_affects_ino(const struct hold_entry *h, uint64_t ino);
/* The same for what has this key, or is going to have it. */
bool hold_affects_key(const struct hold_entry *h, struct mvcc *m, struct span key);
/* Must the command wait until the holders of some files have been asked? */
bool hold_table_blocks(const struct hold_table *t, struct mvcc *m, const struct command *c);
/* Appends the parts of the hold to `out`. Each is encoded as by command_ranges_encode. */
int hold_read(const struct hold_entry *h, struct mvcc *m, struct writer *out);

/* These two are called between mvcc_begin and mvcc_end. */
struct hold_part {
	const struct command *command; /* a WRITE with WRITE_HOLD */
	const struct command_range *ranges;
	uint32_t ranges_count;
	uint64_t growth;
	uint64_t index;
};
/* Begins, replaces or continues the command's hold. The table must have room. */
void hold_store(struct hold_table *t, struct mvcc *m, const struct hold_part *part);
/* Frees `h`. */
void hold_drop(struct hold_table *t, struct mvcc *m, struct hold_entry *h);

#endif
