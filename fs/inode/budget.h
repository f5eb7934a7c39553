/* budget.h: a memory limit that all users share, with the usage of each user.
 * store/tables/user_share.h defines how much one user may take.
 *
 * A mount has three budgets: for dirty data, for open files, and for inodes. Any thread may call
 * these functions. They take no lock but the budget's own (fs/LOCKING.md). */
#ifndef TALLY_FS_INODE_BUDGET_H
#define TALLY_FS_INODE_BUDGET_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Root may always use this fraction of a budget, even if other users have exhausted the budget. */
#define BUDGET_ROOT_DIVISOR 8u

struct budget_part {
	uint32_t uid;
	uint64_t bytes;
};

struct budget {
	uint64_t bytes_max;
	pthread_mutex_t lock;      /* This lock guards the fields below. */
	_Atomic uint64_t bytes;    /* The total usage. Reading it needs no lock. */
	struct budget_part *users; /* The usage of each user who is charged for anything. */
	size_t count;
	size_t capacity;
};

void budget_init(struct budget *b, uint64_t bytes_max);
void budget_done(struct budget *b);
/* Returns whether the user may allocate `more` additional bytes. */
bool budget_allows(struct budget *b, uint32_t uid, uint64_t more);
/* Sets the memory that one object counts against the budget to `bytes`, charged to `uid`. `part`
 * records the object's current charge, and starts zeroed. */
void budget_count(struct budget *b, struct budget_part *part, uint32_t uid, uint64_t bytes);
/* Checks and charges in one atomic step (budget_allows, then budget_count), for an object whose
 * user never changes. Returns false if the user's share of the budget is too small. Root is neither
 * charged nor refused. */
bool budget_take(struct budget *b, struct budget_part *part, uint32_t uid, uint64_t bytes);

#endif
