/* Tests the deltas of blocks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/delta.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define BLOCK 65536u

static uint8_t old[BLOCK], new[BLOCK], delta[BLOCK], out[BLOCK];
static const struct span base = {old, BLOCK}, data = {new, BLOCK};

/* The old block is noise. The new one has ten more bytes in its middle. */
static int make_blocks(void **state)
{
	unsigned seed = 1;

	(void)state;
	for (size_t i = 0; i < BLOCK; i++)
		old[i] = (uint8_t)(rand_r(&seed) >> 8);
	memcpy(new, old, BLOCK / 2);
	memcpy(new + BLOCK / 2 + 10, old + BLOCK / 2, BLOCK / 2 - 10);
	return 0;
}

static void an_insertion_takes_few_bytes_also_after_a_failure(void **state)
{
	(void)state;
	assert_int_equal(delta_make(data, (struct span){0}, delta, BLOCK / 2), 0);
	size_t size = delta_make(data, base, delta, BLOCK);
	assert_in_range(size, 1, BLOCK / 16);
	assert_int_equal(delta_apply((struct span){delta, size}, base, out, BLOCK), BLOCK);
	assert_memory_equal(out, new, BLOCK);
}

static void only_one_whole_frame_that_fits_is_applied(void **state)
{
	(void)state;
	size_t size = delta_make(data, base, delta, BLOCK);
	assert_int_equal(delta_apply((struct span){delta, size}, base, out, BLOCK - 1), -EBADMSG);
	assert_int_equal(delta_apply((struct span){delta, size - 1}, base, out, BLOCK), -EBADMSG);
	assert_int_equal(delta_apply((struct span){delta, size + 1}, base, out, BLOCK), -EBADMSG);
	assert_int_equal(delta_apply((struct span){delta, 0}, base, out, BLOCK), -EBADMSG);
	assert_int_equal(delta_apply((struct span){delta, size}, (struct span){0}, out, BLOCK),
			 -EBADMSG);
	assert_int_equal(delta_apply((struct span){delta, size}, base, out, BLOCK), BLOCK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_insertion_takes_few_bytes_also_after_a_failure),
		cmocka_unit_test(only_one_whole_frame_that_fits_is_applied),
	};
	return cmocka_run_group_tests_name("delta", tests, make_blocks, NULL);
}
