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

/* `data` is the random block `base` with ten bytes inserted. Without a base, it does not compress.
 * So the first call fails, with the result 0, because half a block is too little space. */
static void delta_of_an_insertion_is_small_even_after_a_failed_call(void **state)
{
	(void)state;
	assert_int_equal(delta_make(data, (struct span){0}, delta, BLOCK / 2), 0);
	size_t size = delta_make(data, base, delta, BLOCK);
	assert_in_range(size, 1, BLOCK / 16);
	assert_int_equal(delta_apply((struct span){delta, size}, base, out, BLOCK), BLOCK);
	assert_memory_equal(out, new, BLOCK);
}

/* The output is too small, or the delta is truncated, padded or empty. The failures must not affect
 * the last call. */
static void delta_apply_refuses_wrong_sizes_and_a_missing_base(void **state)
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
		cmocka_unit_test(delta_of_an_insertion_is_small_even_after_a_failed_call),
		cmocka_unit_test(delta_apply_refuses_wrong_sizes_and_a_missing_base),
	};
	return cmocka_run_group_tests_name("delta", tests, make_blocks, NULL);
}
