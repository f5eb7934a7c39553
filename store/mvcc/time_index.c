/* Maintains and searches the table of sampled revision times. */
#include "store/mvcc/time_index.h"

#include "base/numbers.h"

#include <string.h>

/* Drops every second sample, and doubles the spacing of future samples. */
static void time_index_thin(struct time_index *t)
{
	size_t kept = 0;
	for (size_t i = 0; i < t->count; i += 2, kept++) {
		t->revisions[kept] = t->revisions[i];
		t->times_ns[kept] = t->times_ns[i];
	}
	t->count = kept;
	t->spacing *= 2;
}

void time_index_add(struct time_index *t, uint64_t revision, int64_t time_ns)
{
	if (t->count == 0)
		t->spacing = 1;
	else if (revision - t->revisions[t->count - 1] < t->spacing)
		return;
	if (t->count == TIME_INDEX_MAX)
		time_index_thin(t);
	t->revisions[t->count] = revision;
	t->times_ns[t->count++] = time_ns;
}

/* Returns the number of sampled revisions that were made at or before `time_ns`. */
static size_t count_until(const struct time_index *t, int64_t time_ns)
{
	return BISECT(i, t->count, t->times_ns[i] <= time_ns);
}

uint64_t time_index_find(const struct time_index *t, int64_t time_ns)
{
	size_t until = count_until(t, time_ns);
	return until > 0 ? t->revisions[until - 1] : 0;
}

/* Narrows [*low, *high] around the last revision made by `time_ns`, as far as samples allow. */
void time_index_bracket(const struct time_index *t, int64_t time_ns, uint64_t *low, uint64_t *high)
{
	size_t until = count_until(t, time_ns);
	if (until > 0)
		*low = t->revisions[until - 1];
	if (until < t->count)
		*high = t->revisions[until] - 1;
}

void time_index_drop(struct time_index *t, uint64_t below)
{
	size_t gone = 0;
	while (gone < t->count && t->revisions[gone] < below)
		gone++;
	t->count -= gone;
	memmove(t->revisions, t->revisions + gone, t->count * sizeof t->revisions[0]);
	memmove(t->times_ns, t->times_ns + gone, t->count * sizeof t->times_ns[0]);
	/* If the table is mostly empty now, sample future revisions more densely. */
	if (t->count < TIME_INDEX_MAX / 4 && t->spacing > 1)
		t->spacing /= 2;
}
