/* Tests the raft core's view of the log: terms, the window of entries, truncation and trimming.
 *
 * The view knows the term of every entry, in runs of equal terms, and returns 0 for an unknown one.
 * Only the newest entries, the window, are in memory with their data. base_term is the term of the
 * entry before the first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "raft/core/log_view.h"

/* Returns a log with one entry for each digit of `terms`. */
static struct log_view log_with_terms(uint64_t first, uint64_t base_term, const char *terms)
{
	struct log_view l;
	log_view_init(&l, first, base_term);
	for (; *terms; terms++)
		log_view_append(&l, (uint64_t)(*terms - '0'), RAFT_ENTRY_COMMAND, terms, 1);
	return l;
}

static void an_empty_log_ends_before_its_first_entry(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "");
	assert_int_equal(l.last, 0);
	assert_int_equal(log_view_last_term(&l), 0);
	assert_int_equal(log_view_term(&l, /*index=*/1), 0);
	log_view_free(&l);
	l = log_with_terms(/*first=*/101, /*base_term=*/7, "");
	assert_int_equal(l.last, 100);
	assert_int_equal(log_view_last_term(&l), 7);
	assert_int_equal(log_view_term(&l, /*index=*/99), 0);
	log_view_free(&l);
}

/* The log has the entries 11 to 19, in four runs. */
static void the_term_of_every_entry_is_known(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/11, /*base_term=*/1, "112223666");
	const uint64_t terms[] = {1, 1, 1, 2, 2, 2, 3, 6, 6, 6};
	for (uint64_t i = 10; i <= 19; i++)
		assert_int_equal(log_view_term(&l, i), terms[i - 10]);
	assert_int_equal(log_view_term(&l, /*index=*/9), 0);
	assert_int_equal(log_view_term(&l, /*index=*/20), 0);
	assert_int_equal(l.runs_count, 4);
	log_view_free(&l);
}

static void evicted_entries_keep_their_terms(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "1122233344");
	log_view_evict(&l, /*up_to=*/7, /*bytes_max=*/0);
	assert_int_equal(log_view_window_first(&l), 8);
	assert_int_equal(log_view_term(&l, /*index=*/1), 1);
	assert_int_equal(log_view_term(&l, /*index=*/5), 2);
	assert_memory_equal(log_view_at(&l, /*index=*/8)->data, "3", 1);
	log_view_free(&l);
}

static void log_view_evict_honours_its_byte_limit_and_index(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "");
	char data[1000] = {0};
	for (int i = 0; i < 100; i++)
		log_view_append(&l, /*term=*/1, RAFT_ENTRY_COMMAND, data, sizeof(data));
	size_t all = l.bytes;
	assert_true(all >= 100 * sizeof(data));
	log_view_evict(&l, /*up_to=*/100, all / 2);
	assert_true(l.bytes <= all / 2 && l.bytes > all / 2 - 2000);
	log_view_evict(&l, /*up_to=*/60, /*bytes_max=*/0);
	assert_int_equal(log_view_window_first(&l), 61);
	log_view_evict(&l, /*up_to=*/100, /*bytes_max=*/0);
	assert_int_equal(l.bytes, 0);
	assert_int_equal(log_view_window_first(&l), 101);
	log_view_append(&l, /*term=*/2, RAFT_ENTRY_COMMAND, "x", 1);
	assert_memory_equal(log_view_at(&l, /*index=*/101)->data, "x", 1);
	log_view_free(&l);
}

/* The slots of evicted entries must be reused, so the array does not grow with the 200,000
 * appends. */
static void the_entry_cache_stays_small_under_constant_eviction(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "");
	for (uint64_t i = 1; i <= 200000; i++) {
		log_view_append(&l, /*term=*/1, RAFT_ENTRY_COMMAND, &i, sizeof(i));
		log_view_evict(&l, i, /*bytes_max=*/1000);
	}
	assert_true(l.capacity <= 256);
	uint64_t value;
	memcpy(&value, log_view_at(&l, /*index=*/199995)->data, sizeof(value));
	assert_int_equal(value, 199995);
	log_view_free(&l);
}

/* The argument is the first index that is removed. */
static void log_view_truncate_removes_the_tail_and_its_terms(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "11223");
	log_view_truncate(&l, 4);
	assert_int_equal(l.last, 3);
	assert_int_equal(log_view_last_term(&l), 2);
	assert_int_equal(log_view_term(&l, /*index=*/4), 0);
	log_view_append(&l, /*term=*/5, RAFT_ENTRY_COMMAND, "n", 1);
	assert_int_equal(log_view_term(&l, /*index=*/4), 5);
	assert_int_equal(log_view_term(&l, /*index=*/3), 2);
	log_view_truncate(&l, 1);
	assert_int_equal(l.last, 0);
	assert_int_equal(l.runs_count, 0);
	assert_int_equal(l.bytes, 0);
	log_view_free(&l);
}

/* The argument of log_view_trim is the new first index. A lower one changes nothing. */
static void trimming_keeps_the_term_before_the_first_entry(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "1122233");
	log_view_trim(&l, 5);
	assert_int_equal(l.first, 5);
	assert_int_equal(log_view_term(&l, /*index=*/4), 2);
	assert_int_equal(log_view_term(&l, /*index=*/3), 0);
	assert_int_equal(log_view_term(&l, /*index=*/5), 2);
	assert_int_equal(log_view_term(&l, /*index=*/7), 3);
	assert_int_equal(log_view_window_first(&l), 5);
	log_view_trim(&l, 3);
	assert_int_equal(l.first, 5);
	log_view_trim(&l, 8);
	assert_int_equal(l.last, 7);
	assert_int_equal(log_view_last_term(&l), 3);
	log_view_append(&l, /*term=*/4, RAFT_ENTRY_NOOP, NULL, 0);
	assert_int_equal(log_view_term(&l, /*index=*/8), 4);
	assert_int_equal(log_view_term(&l, /*index=*/7), 3);
	log_view_free(&l);
}

static void log_view_at_most_finds_the_last_entry_within_index_and_term(void **unused)
{
	(void)unused;
	struct log_view l = log_with_terms(/*first=*/1, /*base_term=*/0, "113355");
	assert_int_equal(log_view_at_most(&l, /*index=*/6, /*term=*/5), 6);
	assert_int_equal(log_view_at_most(&l, /*index=*/6, /*term=*/4), 4);
	assert_int_equal(log_view_at_most(&l, /*index=*/3, /*term=*/3), 3);
	assert_int_equal(log_view_at_most(&l, /*index=*/6, /*term=*/2), 2);
	assert_int_equal(log_view_at_most(&l, /*index=*/6, /*term=*/0), 0);
	assert_int_equal(log_view_at_most(&l, /*index=*/99, /*term=*/5), 6);
	assert_int_equal(log_view_at_most(&l, /*index=*/0, /*term=*/5), 0);
	log_view_free(&l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_empty_log_ends_before_its_first_entry),
		cmocka_unit_test(the_term_of_every_entry_is_known),
		cmocka_unit_test(evicted_entries_keep_their_terms),
		cmocka_unit_test(log_view_evict_honours_its_byte_limit_and_index),
		cmocka_unit_test(the_entry_cache_stays_small_under_constant_eviction),
		cmocka_unit_test(log_view_truncate_removes_the_tail_and_its_terms),
		cmocka_unit_test(trimming_keeps_the_term_before_the_first_entry),
		cmocka_unit_test(log_view_at_most_finds_the_last_entry_within_index_and_term),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
