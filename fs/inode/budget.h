/* budget.h: an amount of memory that users share (store/state/user_share.h), and how much of it
 * each one holds.
 *
 * A mount has three: for what is written and not published, for what is open, and for inodes.
 * Any thread. The lock of a budget is taken last. */
#ifndef TALLY_FS_INODE_BUDGET_H
#define TALLY_FS_INODE_BUDGET_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Root can always hold this fraction of a budget, even if many users have left nothing. */
#define BUDGET_ROOT_DIVISOR 8u

struct budget_part {
	uint32_t uid;
	uint64_t bytes;
};

struct budget {
	uint64_t bytes_max;
	pthread_mutex_t lock;      /* over what follows */
	_Atomic uint64_t bytes;    /* It may be read without the lock. */
	struct budget_part *users; /* those who have any */
	size_t count;
	size_t capacity;
};

void budget_init(struct budget *b, uint64_t bytes_max);
void budget_done(struct budget *b);
/* May the user hold so many bytes more? */
bool budget_allows(struct budget *b, uint32_t uid, uint64_t more);
/* The part (zeroed at first) is from now on so many bytes of this user. */
void budget_count(struct budget *b, struct budget_part *part, uint32_t uid, uint64_t bytes);
/* Both in one step, for a part that stays with one user. False if the share does not allow it.
 * Root is neither counted nor refused. */
bool budget_take(struct budget *b, struct budget_part *part, uint32_t uid, uint64_t bytes);

#endif
