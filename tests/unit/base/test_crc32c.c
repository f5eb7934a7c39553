/* Checks CRC32C against published values, and against its definition bit by bit. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include "base/crc32c.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* 0x82f63b78 is the Castagnoli polynomial, with its bits reversed. */
static uint32_t crc_by_definition(const uint8_t *bytes, size_t size)
{
	uint32_t crc = ~0u;
	for (size_t i = 0; i < size; i++) {
		crc ^= bytes[i];
		for (int bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78u : 0);
	}
	return ~crc;
}

static void crc32c_gives_the_standard_check_value(void **state)
{
	(void)state;
	assert_int_equal(crc32c(/*crc=*/0, "123456789", 9), 0xe3069283);
	assert_int_equal(crc_by_definition((const uint8_t *)"123456789", 9), 0xe3069283);
}

static void crc32c_matches_the_vectors_of_rfc_3720(void **state)
{
	uint8_t bytes[32] = {0};
	(void)state;
	assert_int_equal(crc32c(/*crc=*/0, bytes, 32), 0x8a9136aa);
	memset(bytes, 0xff, 32);
	assert_int_equal(crc32c(/*crc=*/0, bytes, 32), 0x62a8ab43);
	for (uint8_t i = 0; i < 32; i++)
		bytes[i] = i;
	assert_int_equal(crc32c(/*crc=*/0, bytes, 32), 0x46dd794e);
}

static void crc32c_of_empty_input_returns_the_seed(void **state)
{
	(void)state;
	assert_int_equal(crc32c(/*crc=*/0, NULL, 0), 0);
	assert_int_equal(crc32c(0x1234, "", 0), 0x1234);
}

static void crc32c_can_be_continued_across_any_split(void **state)
{
	uint8_t bytes[100];
	(void)state;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i * 7 + 3);
	uint32_t whole = crc32c(/*crc=*/0, bytes, sizeof(bytes));
	for (size_t split = 0; split <= sizeof(bytes); split++)
		assert_int_equal(crc32c(crc32c(/*crc=*/0, bytes, split), bytes + split,
					sizeof(bytes) - split),
				 whole);
}

static void crc32c_matches_the_definition_at_any_size_and_alignment(void **state)
{
	uint8_t bytes[300];
	(void)state;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i * i + 11);
	for (size_t offset = 0; offset < 9; offset++)
		for (size_t size = 0; size + offset <= sizeof(bytes); size++)
			assert_int_equal(crc32c(/*crc=*/0, bytes + offset, size),
					 crc_by_definition(bytes + offset, size));
}

/* The sanitizers do not see what ISA-L's assembly code reads, so guard pages check its bounds. */
static void crc32c_reads_nothing_beyond_its_input(void **state)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	uint8_t *map = mmap(NULL, 3 * page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	(void)state;
	assert_ptr_not_equal(map, MAP_FAILED);
	uint8_t *start = map + page, *end = start + page;
	assert_int_equal(mprotect(start, page, PROT_READ | PROT_WRITE), 0);
	for (size_t i = 0; i < page; i++)
		start[i] = (uint8_t)(i * i + i / 256);
	for (size_t size = 0; size <= 4096; size++) {
		assert_int_equal(crc32c(/*crc=*/0, start, size), crc_by_definition(start, size));
		assert_int_equal(crc32c(/*crc=*/0, end - size, size),
				 crc_by_definition(end - size, size));
	}
	munmap(map, 3 * page);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(crc32c_gives_the_standard_check_value),
		cmocka_unit_test(crc32c_matches_the_vectors_of_rfc_3720),
		cmocka_unit_test(crc32c_of_empty_input_returns_the_seed),
		cmocka_unit_test(crc32c_can_be_continued_across_any_split),
		cmocka_unit_test(crc32c_matches_the_definition_at_any_size_and_alignment),
		cmocka_unit_test(crc32c_reads_nothing_beyond_its_input),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
