/* log_view.h: the in-memory part of the Raft log: the terms of all entries, and a cache of the
 * newest entries.
 *
 * Terms are stored as runs, each a term and its first index, so they cost one record per
 * election. The cache, called the window, always ends at the last entry. Evicted entries must be
 * read from the durable log. */
#ifndef TALLY_RAFT_CORE_LOG_VIEW_H
#define TALLY_RAFT_CORE_LOG_VIEW_H

#include "raft/raft.h"

#include <stddef.h>

struct term_run {
	uint64_t first;
	uint64_t term;
};

struct log_view {
	uint64_t first;     /* The index of the first entry in the durable log. */
	uint64_t base_term; /* The term of the entry at index first - 1. */
	uint64_t last;      /* The index of the last entry, or first - 1 if the log is empty. */
	struct term_run *runs;
	size_t runs_count;
	size_t runs_capacity;
	/* The cached entries are slots[head .. head + count). The cache owns their data. */
	struct raft_entry *slots;
	size_t head;
	size_t count;
	size_t capacity;
	size_t bytes; /* The memory that the cached entries use. */
};

void log_view_init(struct log_view *l, uint64_t first, uint64_t base_term);
void log_view_free(struct log_view *l);

/* Returns the term of the entry at `index`, which may be first - 1. Returns 0 outside the log. */
uint64_t log_view_term(const struct log_view *l, uint64_t index);
uint64_t log_view_last_term(const struct log_view *l);
/* Returns the largest index up to `index` whose term is at most `term`. After a rejected append,
 * this is the highest index at which the logs of leader and follower can match. */
uint64_t log_view_at_most(const struct log_view *l, uint64_t index, uint64_t term);
/* Appends a copy of an entry to the log. */
void log_view_append(struct log_view *l, uint64_t term, uint8_t type, const void *data,
		     uint32_t size);
/* Removes the entries from index `from` on, which must all be cached. */
void log_view_truncate(struct log_view *l, uint64_t from);
/* Forgets the entries below `first`, after they were trimmed from the durable log. */
void log_view_trim(struct log_view *l, uint64_t first);
/* Evicts the oldest cached entries until the cache fits bytes_max. Entries above index `keep`
 * stay. */
void log_view_evict(struct log_view *l, uint64_t keep, size_t bytes_max);

/* Returns the index of the first cached entry, or last + 1 if the cache is empty. */
uint64_t log_view_window_first(const struct log_view *l);
/* Returns the array of cached entries from `index` on. It is valid until the log changes. */
const struct raft_entry *log_view_at(const struct log_view *l, uint64_t index);

#endif
