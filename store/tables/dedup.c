/* dedup.c: a node's "window" records which of its commands were applied, so that none runs twice.
 * `epoch` counts the node's boots, and all sequences below `low_water` are finished. Each window is
 * stored as the metadata value "session/ORIGIN", with the node id in decimal:
 *
 * u64  epoch
 * u64  low_water
 * u64  one word per 64 sequences, from low_water / 64 to the last applied one;
 *      bit s % 64 is set if sequence s was applied
 * If the node has been allocated inode numbers, DEDUP_RANGES ranges follow:
 * u64  the first number of the range, then one bit per number, set if it is used
 * u8   1, once after all ranges; the odd length shows that ranges are present
 *
 * There are at most DEDUP_WORDS words. The last is not 0, and no bit below low_water is set. */
#include "store/tables/dedup.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/raft.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PREFIX "session/"
#define RANGES_BYTES (DEDUP_RANGES * sizeof(struct dedup_ino_range))

_Static_assert(sizeof(struct dedup_ino_range) == 8 + DEDUP_RANGE_INOS / 8, "as it is written");

static uint64_t *word_of(struct dedup_window *s, uint64_t sequence)
{
	return &s->seen[sequence / 64 % DEDUP_WORDS];
}

/* Slides the window forward, and clears the bits that leave it so that the ring can reuse them. */
static void raise_low_water(struct dedup_window *s, uint64_t low_water)
{
	uint64_t last = low_water / 64;
	if (last - s->low_water / 64 >= DEDUP_WORDS)
		memset(s->seen, 0, sizeof(s->seen));
	else
		for (uint64_t word = s->low_water / 64; word < last; word++)
			s->seen[word % DEDUP_WORDS] = 0;
	*word_of(s, low_water) &= UINT64_MAX << (low_water % 64);
	s->low_water = low_water;
	if (s->end < low_water)
		s->end = low_water;
}

/* Decides whether a command may run, and records that it has. A node resends commands after a
 * leader change, so the log can contain one twice. The apply thread calls this before planning, so
 * the duplicate of a failed command is not retried either. Commands can arrive out of order, which
 * is why the window is a bitmap rather than just the highest sequence number. *moved is set if the
 * epoch or the low-water mark has advanced. */
bool dedup_admit(struct dedup_window *s, const struct command_id *id, bool *moved)
{
	*moved = false;
	if (id->epoch < s->epoch)
		return false;
	if (id->epoch > s->epoch) {
		memset(s->seen, 0, sizeof(s->seen));
		s->epoch = id->epoch;
		s->low_water = s->end = s->stages_end = 0;
		*moved = true;
	}
	if (id->low_water > s->low_water) {
		raise_low_water(s, id->low_water);
		*moved = true;
	}
	if (id->sequence < s->low_water || id->sequence - s->low_water >= COMMAND_WINDOW)
		return false;
	uint64_t *word = word_of(s, id->sequence);
	uint64_t bit = (uint64_t)1 << (id->sequence % 64);
	if (*word & bit)
		return false;
	*word |= bit;
	if (s->end <= id->sequence)
		s->end = id->sequence + 1;
	return true;
}

bool dedup_has_seen(const struct dedup_window *s, uint64_t epoch, uint64_t sequence)
{
	if (epoch != s->epoch || sequence < s->low_water)
		return epoch <= s->epoch; /* Finished commands and earlier boots count as seen. */
	return sequence < s->end &&
	       (s->seen[sequence / 64 % DEDUP_WORDS] & (uint64_t)1 << (sequence % 64));
}

void dedup_allocate_inos(struct dedup_window *s, uint64_t first)
{
	memmove(s->numbers + 1, s->numbers, sizeof(s->numbers) - sizeof(s->numbers[0]));
	s->numbers[0] = (struct dedup_ino_range){.first = first};
}

/* Returns the allocated range that contains the inode number `ino`, or NULL. */
static const struct dedup_ino_range *range_of(const struct dedup_window *s, uint64_t ino)
{
	for (size_t i = 0; i < DEDUP_RANGES; i++) {
		const struct dedup_ino_range *r = &s->numbers[i];
		if (r->first > 0 && ino >= r->first && ino - r->first < DEDUP_RANGE_INOS)
			return r;
	}
	return NULL;
}

bool dedup_ino_available(const struct dedup_window *s, uint64_t ino)
{
	const struct dedup_ino_range *r = range_of(s, ino);
	return r && !(r->used[(ino - r->first) / 64] & (uint64_t)1 << ((ino - r->first) % 64));
}

void dedup_use_ino(struct dedup_window *s, uint64_t ino)
{
	ASSERT(dedup_ino_available(s, ino));
	struct dedup_ino_range *r = (struct dedup_ino_range *)range_of(s, ino);
	r->used[(ino - r->first) / 64] |= (uint64_t)1 << ((ino - r->first) % 64);
}

static void encode_ino_ranges(const struct dedup_window *s, struct writer *w)
{
	if (s->numbers[0].first == 0)
		return;
	for (size_t i = 0; i < DEDUP_RANGES; i++) {
		writer_u64(w, s->numbers[i].first);
		for (size_t word = 0; word < DEDUP_RANGE_INOS / 64; word++)
			writer_u64(w, s->numbers[i].used[word]);
	}
	writer_u8(w, 1);
}

static void decode_ino_ranges(struct reader *r, struct dedup_window *s)
{
	for (size_t i = 0; i < DEDUP_RANGES; i++) {
		s->numbers[i].first = reader_u64(r);
		for (size_t word = 0; word < DEDUP_RANGE_INOS / 64; word++)
			s->numbers[i].used[word] = reader_u64(r);
	}
	if (reader_u8(r) != 1 || s->numbers[0].first == 0)
		reader_fail(r);
}

void dedup_encode(const struct dedup_window *s, struct writer *w)
{
	writer_u64(w, s->epoch);
	writer_u64(w, s->low_water);
	if (s->end > s->low_water) {
		const uint64_t first = s->low_water / 64, last = (s->end - 1) / 64;
		/* dedup_decode refuses a window that breaks one of these rules. */
		ASSERT(last - first < DEDUP_WORDS);
		ASSERT(!(s->seen[first % DEDUP_WORDS] & ~(UINT64_MAX << (s->low_water % 64))));
		ASSERT(s->seen[last % DEDUP_WORDS] != 0);
		for (uint64_t word = first; word <= last; word++)
			writer_u64(w, s->seen[word % DEDUP_WORDS]);
	}
	encode_ino_ranges(s, w);
}

static uint64_t top_bit(uint64_t word)
{
	return 63u - (uint64_t)__builtin_clzll(word);
}

int dedup_decode(struct span bytes, struct dedup_window *s)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct dedup_window got = {.origin = s->origin};
	got.epoch = reader_u64(&r);
	got.low_water = got.end = reader_u64(&r);
	bool has_inos = reader_left(&r) % 8 == 1 && reader_left(&r) > RANGES_BYTES;
	size_t words = (reader_left(&r) - (has_inos ? RANGES_BYTES : 0)) / 8;
	if (words > DEDUP_WORDS)
		return -EBADMSG;
	uint64_t word = 0;
	for (size_t i = 0; i < words; i++) {
		word = reader_u64(&r);
		got.seen[(got.low_water / 64 + i) % DEDUP_WORDS] = word;
		if (i == 0 && (word & ~(UINT64_MAX << (got.low_water % 64))))
			return -EBADMSG;
	}
	if (has_inos)
		decode_ino_ranges(&r, &got);
	if (!reader_done(&r) || (words > 0 && word == 0))
		return -EBADMSG;
	if (words > 0)
		got.end = (got.low_water / 64 + words - 1) * 64 + top_bit(word) + 1;
	memcpy(got.name, s->name, sizeof(got.name));
	*s = got;
	return 0;
}

struct dedup_window *dedup_table_find(const struct dedup_table *s, uint64_t origin)
{
	for (size_t i = 0; i < s->count; i++)
		if (s->items[i]->origin == origin)
			return s->items[i];
	return NULL;
}

struct dedup_window *dedup_table_get(struct dedup_table *s, uint64_t origin)
{
	struct dedup_window *known = dedup_table_find(s, origin);
	if (known)
		return known;
	struct dedup_window **items =
		xrealloc(s->items, (s->count + 1) * sizeof(struct dedup_window *));
	struct dedup_window *made = xcalloc(1, sizeof(*made));
	made->origin = origin;
	snprintf(made->name, sizeof(made->name), PREFIX "%llu", (unsigned long long)origin);
	s->items = items;
	/* Sort by node id, so that all nodes iterate over the windows in the same order. */
	size_t at = s->count++;
	for (; at > 0 && s->items[at - 1]->origin > origin; at--)
		s->items[at] = s->items[at - 1];
	return s->items[at] = made;
}

/* Loads a metadata value into the table if it is a window, and ignores any other. */
static int load_window(void *ctx, struct span name, struct span value)
{
	struct dedup_table *s = ctx;
	size_t prefix = strlen(PREFIX);
	if (name.size < prefix || memcmp(name.data, PREFIX, prefix) != 0)
		return 0;
	char text[DEDUP_NAME_BYTES];
	size_t digits = name.size - prefix;
	if (digits == 0 || digits >= sizeof(text))
		return -EBADMSG;
	memcpy(text, (const char *)name.data + prefix, digits);
	text[digits] = 0;
	char *end;
	errno = 0;
	uint64_t origin = strtoull(text, &end, 10);
	if (errno || *end)
		return -EBADMSG;
	struct dedup_window *one = dedup_table_get(s, origin);
	int err = dedup_decode(value, one);
	/* The stored dedup window does not say whether chunks of this node's large writes are still
	 * in the store. Assume that they are, so that they get deleted. */
	one->stages = true;
	one->stages_end = one->low_water + COMMAND_WINDOW;
	return err;
}

int dedup_table_load(struct dedup_table *s, struct mvcc *m)
{
	struct dedup_table got = {0};
	int err = mvcc_each_meta(m, load_window, &got);
	if (err < 0) {
		dedup_table_done(&got);
		return err;
	}
	*s = got;
	return 0;
}

void dedup_table_retain(struct dedup_table *s, struct mvcc *m, const struct raft_members *members)
{
	size_t kept = 0;
	for (size_t i = 0; i < s->count; i++) {
		struct dedup_window *one = s->items[i];
		if (raft_members_has(members, one->origin)) {
			s->items[kept++] = one;
			continue;
		}
		const struct stage_id all = {one->origin, UINT64_MAX, 0}; /* Matches every epoch. */
		mvcc_stage_drop(m, &all);
		mvcc_put_meta(m, span_of_string(one->name), (struct span){NULL, 0});
		free(one);
	}
	s->count = kept;
}

void dedup_table_done(struct dedup_table *s)
{
	for (size_t i = 0; i < s->count; i++)
		free(s->items[i]);
	free(s->items);
	*s = (struct dedup_table){0};
}
