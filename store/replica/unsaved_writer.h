/* unsaved_writer.h: the thread that maintains DATA/unsaved (recovery/unsaved.h).
 *
 * A save is dropped under a file's lock, often on a thread of the store, which must not wait for
 * the disk. So it is queued here. The thread also deletes the entries of erased paths, and counts
 * the entries for the node's health. It starts when it first has work. Any thread may call these
 * functions, and none waits for the disk unless it says so. */
#ifndef TALLY_STORE_REPLICA_UNSAVED_WRITER_H
#define TALLY_STORE_REPLICA_UNSAVED_WRITER_H

#include "store/recovery/unsaved.h"

/* The limits of all entries together, of which each user has a share (user_share.h). They apply to
 * the queue too. The entries also take at most half of the space that the store could use. */
#define UNSAVED_ENTRIES_MAX 1024u
#define UNSAVED_BYTES_MAX (UINT64_C(1) << 30)

struct store;
struct unsaved_writer;

/* Returns the writer of a store. */
struct unsaved_writer *store_unsaved(struct store *s);

struct unsaved_writer *unsaved_writer_new(struct store *s);
/* Counts the entries of earlier daemons, once the store is open. It waits for the disk. */
void unsaved_writer_resume(struct unsaved_writer *w);
/* Waits up to 30 seconds until the queue is empty. */
void unsaved_writer_flush(struct unsaved_writer *w);
/* Ends the thread after its last job. Call it before the store's mvcc is closed. */
void unsaved_writer_free(struct unsaved_writer *w);

/* Queues an entry, and takes over the malloc'ed `content` of u->size bytes. That is NULL if the
 * file is too large to copy. If a limit or the disk refuses the entry, the log says so. Otherwise
 * it replaces an earlier entry with the same id. */
void unsaved_writer_add(struct unsaved_writer *w, const struct unsaved *u, void *content);
/* Queues the removal of the entry with the id of `u`. */
void unsaved_writer_remove(struct unsaved_writer *w, const struct unsaved *u);
/* Queues the removal of the entries that the cuts of the log entry `index` erase. */
void unsaved_writer_erase(struct unsaved_writer *w, struct span cuts, uint64_t index);
/* Removes the entries with this nonzero `kept_mount`, whose changes this daemon has taken over. It
 * waits for the disk. */
void unsaved_writer_withdraw(struct unsaved_writer *w, uint64_t kept_mount);

struct unsaved_counts {
	uint32_t kept;    /* The entries on the disk and in the queue. */
	uint32_t refused; /* The entries that this daemon could not keep, since it last had none. */
};
/* An entry that another process has removed still counts for up to a second. */
struct unsaved_counts unsaved_writer_counts(struct unsaved_writer *w);

#endif
