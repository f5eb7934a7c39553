/* Tests the dedup window, which makes a repeated command harmless and tracks allocated inode
 * numbers.
 *
 * Each node has one window. `epoch` names a boot of the node, and `sequence` numbers the commands
 * of that boot. `low_water` says that the node has finished or abandoned all commands with lower
 * numbers. The window covers COMMAND_WINDOW numbers from there. */
#include "store/tables/dedup.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <errno.h>
#include <string.h>

/* Returns true if the command is new, and marks it as applied. */
static bool admit(struct dedup_window *s, uint64_t epoch, uint64_t sequence, uint64_t low_water)
{
	const struct command_id id = {s->origin, epoch, sequence, low_water};
	bool moved;
	return dedup_admit(s, &id, &moved);
}

static void dedup_admits_each_sequence_number_once(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/1, /*low_water=*/1));
	assert_false(admit(&s, /*epoch=*/1, /*sequence=*/1, /*low_water=*/1));
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/3, /*low_water=*/1));
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/2, /*low_water=*/1));
	assert_false(admit(&s, /*epoch=*/1, /*sequence=*/3, /*low_water=*/1));
}

static void dedup_rejects_sequences_below_the_low_water_mark(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/10, /*low_water=*/10));
	assert_false(admit(&s, /*epoch=*/1, /*sequence=*/9, /*low_water=*/5));
	assert_false(admit(&s, /*epoch=*/1, /*sequence=*/11, /*low_water=*/12));
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/12, /*low_water=*/10));
}

static void low_water_mark_never_decreases(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/200, /*low_water=*/200));
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/201, /*low_water=*/100));
	assert_int_equal(s.low_water, 200);
}

static void dedup_rejects_older_epochs_and_resets_for_a_newer_one(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	assert_true(admit(&s, /*epoch=*/5, /*sequence=*/7, /*low_water=*/7));
	assert_false(admit(&s, /*epoch=*/4, /*sequence=*/8, /*low_water=*/8));
	assert_true(admit(&s, /*epoch=*/6, /*sequence=*/7, /*low_water=*/1));
	assert_true(admit(&s, /*epoch=*/6, /*sequence=*/1, /*low_water=*/1));
	assert_false(admit(&s, /*epoch=*/5, /*sequence=*/9, /*low_water=*/9));
}

static void dedup_rejects_a_sequence_beyond_the_window(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/10, /*low_water=*/10));
	assert_true(admit(&s, /*epoch=*/1, 10 + COMMAND_WINDOW - 1, /*low_water=*/10));
	assert_false(admit(&s, /*epoch=*/1, 10 + COMMAND_WINDOW, /*low_water=*/10));
	assert_true(admit(&s, /*epoch=*/1, 10 + COMMAND_WINDOW, /*low_water=*/11));
}

/* Returns the window after encoding and decoding. */
static struct dedup_window reloaded(const struct dedup_window *s)
{
	struct writer w = {0};
	struct dedup_window got = {.origin = s->origin};
	dedup_encode(s, &w);
	assert_int_equal(dedup_decode((struct span){w.data, w.size}, &got), 0);
	writer_free(&w);
	return got;
}

static void low_water_jump_past_the_window_clears_the_bitmap(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	for (uint64_t sequence = 1; sequence <= 100; sequence++)
		assert_true(admit(&s, /*epoch=*/1, sequence, /*low_water=*/1));
	/* These sequence numbers map to the same bits of the ring, so the old bits must be
	 * cleared. */
	uint64_t leap = (uint64_t)DEDUP_WORDS * 64 * 3;
	for (uint64_t sequence = 1; sequence <= 100; sequence++)
		assert_true(admit(&s, /*epoch=*/1, leap + sequence, leap));
	assert_false(admit(&s, /*epoch=*/1, leap + 50, leap));
}

/* Runs random operations while the low-water mark advances. The verdicts must match a table of all
 * sequence numbers, also after each reload. */
static void reloaded_window_makes_the_same_decisions(void **state)
{
	static bool applied[40000];
	struct dedup_window s = {.origin = 3};
	uint32_t random = 7;
	uint64_t low_water = 1;
	(void)state;
	for (int i = 0; i < 20000; i++) {
		random = random * 1664525u + 1013904223u;
		uint64_t sequence =
			low_water + (random >> 16) % (i % 100 == 0 ? COMMAND_WINDOW : 70);
		bool expected = !applied[sequence];
		if (i % 64 == 0)
			s = reloaded(&s);
		assert_int_equal(admit(&s, /*epoch=*/1, sequence, low_water), expected);
		applied[sequence] = true;
		low_water += (random >> 8) % 4 == 0;
	}
	assert_in_range(s.low_water, low_water - 1, low_water);
}

/* Only the last 8 of 5000 commands are open. That takes 16 bytes, and one or two words of the
 * bitmap. */
static void encoded_window_grows_only_with_operations_in_flight(void **state)
{
	struct dedup_window s = {0};
	struct writer w = {0};
	(void)state;
	for (uint64_t sequence = 1; sequence <= 5000; sequence++)
		assert_true(admit(&s, /*epoch=*/1, sequence, sequence > 8 ? sequence - 8 : 1));
	dedup_encode(&s, &w);
	assert_in_range(w.size, 24, 32);
	writer_free(&w);
}

static void dedup_has_seen_does_not_modify_the_window(void **state)
{
	struct dedup_window s = {0};
	(void)state;
	admit(&s, /*epoch=*/3, /*sequence=*/10, /*low_water=*/5);
	admit(&s, /*epoch=*/3, /*sequence=*/12, /*low_water=*/5);
	assert_true(dedup_has_seen(&s, /*epoch=*/3, /*sequence=*/10));
	assert_false(dedup_has_seen(&s, /*epoch=*/3, /*sequence=*/11));
	assert_true(dedup_has_seen(&s, /*epoch=*/3, /*sequence=*/12));
	assert_false(dedup_has_seen(&s, /*epoch=*/3, /*sequence=*/13));
	assert_false(dedup_has_seen(&s, /*epoch=*/3, 12 + COMMAND_WINDOW));
	assert_true(dedup_has_seen(&s, /*epoch=*/3,
				   /*sequence=*/4)); /* The issuer has abandoned this one. */
	assert_true(dedup_has_seen(&s, /*epoch=*/2,
				   /*sequence=*/11)); /* This one is from an earlier boot. */
	assert_false(dedup_has_seen(&s, /*epoch=*/4, /*sequence=*/10));
	assert_true(admit(&s, /*epoch=*/3, /*sequence=*/11, /*low_water=*/5));
}

/* The first 16 bytes alone are valid: an epoch and a low-water mark, with an empty bitmap. */
static void malformed_windows_are_refused(void **state)
{
	struct dedup_window s = {0};
	struct dedup_window got = {0};
	struct writer w = {0};
	(void)state;
	admit(&s, /*epoch=*/1, /*sequence=*/70, /*low_water=*/70);
	dedup_encode(&s, &w);
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(dedup_decode((struct span){w.data, size}, &got),
				 size == 16 ? 0 : -EBADMSG);
	w.data[16] |= 1; /* Sets a bit below the low-water mark. */
	assert_int_equal(dedup_decode((struct span){w.data, w.size}, &got), -EBADMSG);
	writer_free(&w);
}

static void allocated_inode_numbers_can_be_used_once(void **state)
{
	(void)state;
	struct dedup_window s = {.origin = 3};
	assert_true(admit(&s, /*epoch=*/1, /*sequence=*/1, /*low_water=*/1));
	assert_false(dedup_ino_available(&s, /*ino=*/100));
	dedup_allocate_inos(&s, /*first=*/100);
	assert_false(dedup_ino_available(&s, /*ino=*/99));
	assert_true(dedup_ino_available(&s, /*ino=*/100));
	assert_true(dedup_ino_available(&s, 100 + DEDUP_RANGE_INOS - 1));
	assert_false(dedup_ino_available(&s, 100 + DEDUP_RANGE_INOS));
	dedup_use_ino(&s, /*ino=*/163);
	dedup_use_ino(&s, /*ino=*/100);
	assert_false(dedup_ino_available(&s, /*ino=*/100));
	assert_false(dedup_ino_available(&s, /*ino=*/163));
	assert_true(dedup_ino_available(&s, /*ino=*/162));
	/* The last two allocated ranges are valid, and a reload restores their whole state. */
	dedup_allocate_inos(&s, /*first=*/1000);
	s = reloaded(&s);
	assert_false(dedup_ino_available(&s, /*ino=*/163));
	assert_true(dedup_ino_available(&s, /*ino=*/164));
	assert_true(dedup_ino_available(&s, /*ino=*/1000));
	dedup_allocate_inos(&s, /*first=*/2000);
	assert_false(dedup_ino_available(&s, /*ino=*/164));
	assert_true(dedup_ino_available(&s, /*ino=*/1000));
}

static void window_of_any_size_reloads_with_or_without_inode_ranges(void **state)
{
	(void)state;
	for (uint64_t open = 0; open < 200; open += 9) {
		struct dedup_window s = {.origin = 3};
		for (uint64_t i = 1; i <= open; i += 3)
			assert_true(admit(&s, /*epoch=*/1, i, /*low_water=*/1));
		struct dedup_window without = reloaded(&s);
		dedup_allocate_inos(&s, /*first=*/7);
		dedup_use_ino(&s, /*ino=*/9);
		struct dedup_window with = reloaded(&s);
		for (uint64_t i = 1; i < 256; i++) {
			assert_int_equal(dedup_has_seen(&with, s.epoch, i),
					 dedup_has_seen(&without, s.epoch, i));
			assert_int_equal(dedup_ino_available(&with, i), i >= 7 && i != 9);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(allocated_inode_numbers_can_be_used_once),
		cmocka_unit_test(window_of_any_size_reloads_with_or_without_inode_ranges),
		cmocka_unit_test(dedup_admits_each_sequence_number_once),
		cmocka_unit_test(dedup_rejects_sequences_below_the_low_water_mark),
		cmocka_unit_test(low_water_mark_never_decreases),
		cmocka_unit_test(dedup_rejects_older_epochs_and_resets_for_a_newer_one),
		cmocka_unit_test(dedup_rejects_a_sequence_beyond_the_window),
		cmocka_unit_test(low_water_jump_past_the_window_clears_the_bitmap),
		cmocka_unit_test(reloaded_window_makes_the_same_decisions),
		cmocka_unit_test(encoded_window_grows_only_with_operations_in_flight),
		cmocka_unit_test(dedup_has_seen_does_not_modify_the_window),
		cmocka_unit_test(malformed_windows_are_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
