/* messages.c: encodes and searches the set of revisions whose messages are erased. Its "numbers"
 * are the floor and the listed revisions. */
#include "store/mvcc/cut/messages.h"

#include "base/alloc.h"
#include "base/numbers.h"

#include <stdlib.h>
#include <sys/param.h>

#define MARK_BYTES sizeof(uint32_t)

static size_t count_numbers(struct span set)
{
	return set.size / sizeof(uint64_t);
}

/* Returns 0 past the end. */
static uint64_t number_at(struct span set, size_t i)
{
	struct reader r = reader_over(set.data, set.size);
	reader_raw(&r, MARK_BYTES + i * sizeof(uint64_t));
	return reader_u64(&r);
}

bool messages_are_valid(struct span set)
{
	for (size_t i = 1; i < count_numbers(set); i++)
		if (number_at(set, i) <= number_at(set, i - 1))
			return false;
	return set.size == 0 ||
	       (set.size > MARK_BYTES && set.size % sizeof(uint64_t) == MARK_BYTES);
}

bool messages_have(struct span set, uint64_t revision)
{
	const size_t at = BISECT(i, count_numbers(set), number_at(set, i) < revision);
	return at < count_numbers(set) && (at == 0 || number_at(set, at) == revision);
}

uint64_t messages_last(struct span set)
{
	return set.size > 0 ? number_at(set, count_numbers(set) - 1) : 0;
}

void messages_add(struct writer *w, uint64_t revision)
{
	if (w->size == 0) {
		writer_u32(w, 0);
		writer_u64(w, 0);
	}
	if (revision > messages_last(span_of_writer(w)))
		writer_u64(w, revision);
}

void messages_unite(struct span a, struct span b, uint64_t floor, struct writer *out)
{
	const size_t in_a = count_numbers(a), count = in_a + count_numbers(b);
	uint64_t *all = xcalloc(count + 1, sizeof *all);
	for (size_t i = 0; i < count; i++)
		all[i] = i < in_a ? number_at(a, i) : number_at(b, i - in_a);
	qsort(all, count, sizeof *all, compare_u64);
	uint64_t last = MAX(floor, MAX(number_at(a, 0), number_at(b, 0)));
	if (count > MESSAGES_LISTED_MAX)
		last = MAX(last, all[count - MESSAGES_LISTED_MAX - 1]);
	writer_u32(out, 0);
	writer_u64(out, last);
	for (size_t i = 0; i < count; i++) {
		if (all[i] > last)
			writer_u64(out, all[i]);
		last = MAX(last, all[i]);
	}
	free(all);
}
