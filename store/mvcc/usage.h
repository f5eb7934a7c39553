/* usage.h: an in-memory table with a byte count for each uid. The caller provides the locking. */
#ifndef TALLY_STORE_MVCC_USAGE_H
#define TALLY_STORE_MVCC_USAGE_H

#include <stddef.h>
#include <stdint.h>

/* A zeroed table is empty and ready for use. */
struct usage {
	struct usage_owner *owners; /* The users with a nonzero byte count, sorted by uid. */
	size_t count;
	size_t capacity;
};

uint64_t usage_of(const struct usage *u, uint32_t uid);
/* Adds to a user's byte count. Aborts if memory runs out. */
void usage_add(struct usage *u, uint32_t uid, uint64_t bytes);
/* Subtracts from a user's byte count, which must be at least `bytes`. */
void usage_subtract(struct usage *u, uint32_t uid, uint64_t bytes);
/* Returns the non-root user with the highest byte count, or 0 if there is none. */
uint32_t usage_largest_user(const struct usage *u);
void usage_free(struct usage *u);

#endif
