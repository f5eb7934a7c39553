/* lock_internal.h: the lock table's structures, private to lock.c, lock_rules.c and
 * lock_persist.c.
 *
 * Every ordering derives from stored values: files by inode number, locks by slot, and waiters
 * by `order`. A new entry takes the lowest free slot. So a reloaded table behaves exactly like
 * the original. */
#ifndef TALLY_STORE_TABLES_LOCK_INTERNAL_H
#define TALLY_STORE_TABLES_LOCK_INTERNAL_H

#include "store/tables/lock.h"

#include <pthread.h>

/* An entry of the lock table: either a held lock or a waiting request. */
struct entry {
	struct lock lock;
	uint64_t request; /* The id of the waiting request, or 0 for a held lock. */
	uint64_t order;   /* A waiter's position in its file's queue, starting at 1. */
	uint32_t slot;
};

struct list {
	struct entry **items;
	uint32_t count;
	uint32_t capacity;
};

struct locked_file {
	uint64_t ino;
	struct list held;    /* The held locks, sorted by slot. */
	struct list waiting; /* The waiters, in order of arrival. */
};

/* The nonzero number of locks and waiters that one user has under one lock lease. */
struct lock_count {
	uint64_t lease;
	uint32_t uid;
	uint32_t count;
};

struct lock_table {
	/* The files that have locks or waiters, sorted by inode number. */
	struct locked_file **files;
	uint32_t files_count;
	uint32_t files_capacity;
	struct entry **slots;
	uint32_t slots_count; /* One past the highest slot that holds a lock or a waiter. */
	uint32_t slots_capacity;
	uint32_t free_from; /* All slots below this index hold a lock or a waiter. */
	uint32_t held_count;
	uint32_t waiting_count;
	struct lock_count *counts;
	uint32_t counts_count;
	uint32_t counts_capacity;
};

struct locks {
	/* The apply thread takes this mutex to change the table. Other threads take it to read. */
	pthread_mutex_t lock;
	struct lock_table has;
	uint32_t *changed; /* The slots whose changes have not been written to the store yet. */
	uint32_t changed_count;
	uint32_t changed_capacity;
	bool needs_wakeup; /* Waiters were granted or dropped since the last locks_applied. */
	pthread_mutex_t listener_lock;
	void (*wake)(void *ctx);
	void *wake_ctx;
};

/* --- lock_persist.c: the lock table and its stored form --- */

struct locked_file *table_file(const struct lock_table *t, uint64_t ino);
uint32_t table_count_of(const struct lock_table *t, uint64_t lease);
/* These functions add or drop an entry, and mark its slot as changed. The caller holds l->lock. */
struct entry *table_add(struct locks *l, const struct lock *lock, uint64_t request, uint64_t order);
void table_drop(struct locks *l, struct entry *e);
void table_clear(struct lock_table *t);
/* Writes the changed slots to the store. The caller must not hold l->lock. */
void lock_table_persist(struct locks *l, struct mvcc *m);

/* --- lock_rules.c: pure functions that find conflicts and deadlocks --- */

/* Returns true if the two locks cannot be held at the same time. */
bool lock_conflicts(const struct lock *a, const struct lock *b);
/* Iterates over what blocks the lock request `want`: the file's conflicting held locks, and the
 * conflicting waiters among the first `upto` in its queue. Returns NULL if none is left. *at is the
 * cursor, which starts at 0. */
const struct entry *rules_blocker(const struct locked_file *f, const struct lock *want,
				  uint32_t upto, uint32_t *at);
/* Returns true if waiting for `want` would close a cycle of owners that wait for each other. */
bool rules_deadlock(const struct lock_table *t, const struct lock *want);
bool rules_covered(const struct locked_file *f, const struct lock *want);

#endif
