/* usage.h: a number of bytes for each user, in memory. The owner of a table guards it. */
#ifndef TALLY_STORE_MVCC_USAGE_H
#define TALLY_STORE_MVCC_USAGE_H

#include <stddef.h>
#include <stdint.h>

/* A zeroed table is empty and ready. */
struct usage {
	struct usage_owner *owners; /* by rising uid; only those who own something */
	size_t count;
	size_t capacity;
};

uint64_t usage_of(const struct usage *u, uint32_t uid);
/* Memory that runs out ends the process. */
void usage_add(struct usage *u, uint32_t uid, uint64_t bytes);
/* The user owns at least that much. */
void usage_subtract(struct usage *u, uint32_t uid, uint64_t bytes);
/* The user other than root with the most bytes, or 0 if there is none. */
uint32_t usage_largest_user(const struct usage *u);
void usage_free(struct usage *u);

#endif
