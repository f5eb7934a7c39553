/* time_index.h: a table of fixed size that samples the times at which revisions were made. The
 * samples get sparser as the store retains more revisions. */
#ifndef TALLY_STORE_MVCC_TIME_INDEX_H
#define TALLY_STORE_MVCC_TIME_INDEX_H

#include <stddef.h>
#include <stdint.h>

#define TIME_INDEX_MAX 4096u

/* A zeroed table is empty and ready for use. */
struct time_index {
	size_t count;
	/* The minimum distance between two revisions whose times the table stores. */
	uint64_t spacing;
	uint64_t revisions[TIME_INDEX_MAX];
	int64_t times_ns[TIME_INDEX_MAX];
};

/* Adds a revision and its time to the table, unless the revision is too close to the previous
 * sample. Revisions and times must not decrease from call to call. */
void time_index_add(struct time_index *t, uint64_t revision, int64_t time_ns);
/* Returns the newest sampled revision made at or before `time_ns`, or 0 if there is none. */
uint64_t time_index_find(const struct time_index *t, int64_t time_ns);
/* Narrows [*low, *high] to the range that contains the newest revision made at or before `time_ns`.
 * A bound stays unchanged if the table has no sample on that side. */
void time_index_bracket(const struct time_index *t, int64_t time_ns, uint64_t *low, uint64_t *high);
/* Forgets the sampled times of all revisions less than `below`. */
void time_index_drop(struct time_index *t, uint64_t below);

#endif
