/* Tests the write buffer, mostly by comparing it with a file stored as a plain array.
 *
 * A buffer holds the unpublished changes to a file, whose stored content is the "base": a
 * truncation, ranges of bytes at fixed offsets, an extension, and a "tail" of appended bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "fs/inode/write_buffer.h"
#include "store/command/command.h"

#include <stdlib.h>
#include <string.h>

#define FILE_MAX 600u

/* The reference model: a file as a plain array. */
struct plain {
	uint8_t bytes[FILE_MAX];
	size_t size;
};

static void plain_write(struct plain *p, size_t offset, const uint8_t *data, size_t size)
{
	if (size == 0)
		return;
	if (offset > p->size)
		memset(p->bytes + p->size, 0, offset - p->size);
	memcpy(p->bytes + offset, data, size);
	if (offset + size > p->size)
		p->size = offset + size;
}

static void plain_truncate(struct plain *p, size_t size)
{
	if (size > p->size)
		memset(p->bytes + p->size, 0, size - p->size);
	p->size = size;
}

/* Applies `d` as the equivalent COMMAND_WRITE would, following command.h. */
static void plain_apply(struct plain *p, const struct write_buffer *d)
{
	if (d->truncate_to < p->size)
		plain_truncate(p, (size_t)d->truncate_to);
	for (uint32_t i = 0; i < d->count; i++)
		plain_write(p, (size_t)d->ranges[i].offset, d->ranges[i].data, d->ranges[i].size);
	if (d->extend_to > p->size)
		plain_truncate(p, (size_t)d->extend_to);
	if (d->tail.size)
		plain_write(p, p->size, d->tail.data, d->tail.size);
}

static void assert_same(const struct plain *a, const struct plain *b)
{
	assert_int_equal(a->size, b->size);
	if (a->size)
		assert_memory_equal(a->bytes, b->bytes, a->size);
}

/* The ranges must be sorted, and must not touch. The byte count must be right, and the memory at
 * most about twice the reported cost. */
static void assert_well_formed(const struct write_buffer *d)
{
	uint64_t bytes = d->tail.size, memory = d->tail.capacity + d->capacity * sizeof(*d->ranges);

	for (uint32_t i = 0; i < d->count; i++) {
		assert_true(d->ranges[i].size > 0);
		assert_true(d->ranges[i].size <= d->ranges[i].capacity);
		if (i)
			assert_true(d->ranges[i - 1].offset + d->ranges[i - 1].size <
				    d->ranges[i].offset);
		bytes += d->ranges[i].size;
		memory += d->ranges[i].capacity;
	}
	assert_true(bytes == d->bytes);
	assert_true(memory <= 2 * write_buffer_cost(d) + 512);
}

/* Reads random ranges through the overlay, and compares them with `result`. */
static void assert_overlay(const struct write_buffer *d, const struct plain *base,
			   const struct plain *result)
{
	uint8_t buffer[FILE_MAX];

	assert_true(write_buffer_size(d, base->size) == result->size);
	for (int i = 0; i < 4 && result->size; i++) {
		size_t offset = (size_t)rand() % result->size;
		size_t size = (size_t)rand() % (result->size - offset) + 1;
		memset(buffer, 0xee, sizeof(buffer));
		if (offset < base->size)
			memcpy(buffer, base->bytes + offset,
			       base->size - offset < size ? base->size - offset : size);
		write_buffer_overlay(d, base->size, offset, buffer, size);
		assert_memory_equal(buffer, result->bytes + offset, size);
	}
}

static void random_base(struct plain *p)
{
	p->size = (size_t)rand() % 150;
	for (size_t i = 0; i < p->size; i++)
		p->bytes[i] = (uint8_t)rand();
}

/* Applies one random write, append or truncation to both the buffer and the model. */
static void random_step(struct write_buffer *d, const struct plain *base, struct plain *now)
{
	uint8_t data[24];
	size_t size = (size_t)rand() % sizeof(data);

	for (size_t i = 0; i < size; i++)
		data[i] = (uint8_t)rand();
	switch (rand() % 8) {
	case 0: {
		size_t to = (size_t)rand() % 200;
		assert_int_equal(write_buffer_truncate(d, base->size, to), 0);
		plain_truncate(now, to);
		break;
	}
	case 1:
	case 2:
		if (now->size + size > FILE_MAX)
			break;
		write_buffer_append(d, data, size);
		plain_write(now, now->size, data, size);
		break;
	default: {
		size_t offset = (size_t)rand() % 250;
		assert_int_equal(write_buffer_write(d, base->size, offset, data, size), 0);
		plain_write(now, offset, data, size);
	}
	}
}

static void any_sequence_of_changes_reduces_to_one_command(void **state)
{
	(void)state;
	srand(7);
	for (int round = 0; round < 3000; round++) {
		struct plain base = {.size = 0}, now, applied;
		struct write_buffer d;
		random_base(&base);
		now = base;
		write_buffer_init(&d);
		for (int step = rand() % 20; step >= 0; step--) {
			random_step(&d, &base, &now);
			assert_well_formed(&d);
			assert_overlay(&d, &base, &now);
		}
		applied = base;
		plain_apply(&applied, &d);
		assert_same(&applied, &now);
		write_buffer_done(&d);
	}
}

static void merging_two_write_buffers_equals_applying_them_in_order(void **state)
{
	(void)state;
	srand(8);
	for (int round = 0; round < 3000; round++) {
		struct plain base = {.size = 0}, middle, now, applied;
		struct write_buffer first, later;
		random_base(&base);
		middle = base;
		write_buffer_init(&first);
		write_buffer_init(&later);
		for (int step = rand() % 8; step > 0; step--)
			random_step(&first, &base, &middle);
		now = middle;
		for (int step = rand() % 8; step > 0; step--)
			random_step(&later, &middle, &now);
		assert_int_equal(write_buffer_merge(&first, base.size, &later), 0);
		assert_well_formed(&first);
		assert_true(write_buffer_empty(&later));
		assert_overlay(&first, &base, &now);
		applied = base;
		plain_apply(&applied, &first);
		assert_same(&applied, &now);
		write_buffer_done(&first);
	}
}

/* After a truncation to 0, a write into the appended bytes turns the tail into a range. */
static void appends_stay_appends_until_an_offset_is_needed(void **state)
{
	(void)state;
	struct write_buffer d;

	write_buffer_init(&d);
	write_buffer_truncate(&d, /* base size */ 10, 0);
	write_buffer_append(&d, "ab", 2);
	write_buffer_append(&d, "cd", 2);
	assert_int_equal(d.count, 0);
	assert_int_equal(d.tail.size, 4);
	write_buffer_write(&d, /* base size */ 10, /*offset=*/1, "X", 1);
	assert_int_equal(d.tail.size, 0);
	assert_int_equal(d.count, 1);
	assert_memory_equal(d.ranges[0].data, "aXcd", 4);
	write_buffer_done(&d);
}

static void truncation_to_zero_is_pending_only_for_a_nonempty_file(void **state)
{
	(void)state;
	struct write_buffer d;

	write_buffer_init(&d);
	assert_false(write_buffer_pending(&d, /* base size */ 0));
	write_buffer_truncate(&d, /* base size */ 0, 0);
	assert_false(write_buffer_pending(&d, /* base size */ 0));
	assert_true(write_buffer_pending(&d, /* base size */ 5));
	write_buffer_done(&d);
}

/* Every second byte makes a range of its own. The last write fills a gap, and so joins two
 * ranges. */
static void more_ranges_than_a_command_holds_are_refused(void **state)
{
	(void)state;
	struct write_buffer d;

	write_buffer_init(&d);
	const uint64_t size = (uint64_t)COMMAND_RANGES_MAX * 2;
	for (uint32_t i = 0; i < COMMAND_RANGES_MAX - 1; i++)
		assert_int_equal(write_buffer_write(&d, size, (uint64_t)i * 2, "x", 1), 0);
	assert_true(write_buffer_write(&d, size, size - 1, "x", 1) < 0);
	/* The appended data counts as one more range, and survives a refused write. */
	write_buffer_append(&d, "end", 3);
	assert_true(write_buffer_write(&d, size, size, "x", 1) < 0);
	assert_int_equal(write_buffer_size(&d, size), size + 3);
	assert_int_equal(write_buffer_write(&d, size, /*offset=*/1, "y", 1), 0);
	assert_int_equal(d.count, COMMAND_RANGES_MAX - 2);
	write_buffer_done(&d);
}

/* assert_well_formed() checks that the buffer allocates at most about twice its reported cost. */
static void a_write_buffer_frees_memory_when_truncated(void **state)
{
	(void)state;
	static const char large[1 << 20];
	struct write_buffer d;
	write_buffer_init(&d);
	assert_int_equal(
		write_buffer_write(&d, /* base size */ 0, /*offset=*/0, large, sizeof(large)), 0);
	assert_int_equal(write_buffer_truncate(&d, /* base size */ 0, 1), 0);
	assert_well_formed(&d);
	for (uint64_t i = 1; i < 10000; i++)
		assert_int_equal(write_buffer_write(&d, /* base size */ 0, 2 * i, "x", 1), 0);
	assert_well_formed(&d);
	assert_int_equal(write_buffer_truncate(&d, /* base size */ 0, 1), 0);
	assert_well_formed(&d);
	assert_int_equal(write_buffer_cost(&d), 1);
	write_buffer_done(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_sequence_of_changes_reduces_to_one_command),
		cmocka_unit_test(merging_two_write_buffers_equals_applying_them_in_order),
		cmocka_unit_test(appends_stay_appends_until_an_offset_is_needed),
		cmocka_unit_test(truncation_to_zero_is_pending_only_for_a_nonempty_file),
		cmocka_unit_test(more_ranges_than_a_command_holds_are_refused),
		cmocka_unit_test(a_write_buffer_frees_memory_when_truncated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
