/* Tests when the kernel may cache the name of a directory that another machine has moved. */
#include "base/clock.h"
#include "fs/stale/stale_dir.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static bool may_cache_after(int64_t since_expiry_ms)
{
	static struct inode dir = {.kind = INODE_DIR};

	dir.dir.left_ns = dir.dir.expired_ns = clock_mono_ns() - since_expiry_ms * 1000000;
	return stale_dir_may_cache(&dir);
}

/* A request that arrives within a second of the expiry gets ESTALE, but only after its barrier. If
 * the new name were cached by then, the next move would give the repeated call a second ESTALE. */
static void a_new_name_is_not_cached_while_a_request_may_still_get_estale(void **state)
{
	(void)state;
	assert_false(may_cache_after(0));
	assert_false(may_cache_after(1100));
	assert_true(may_cache_after(2000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_name_is_not_cached_while_a_request_may_still_get_estale),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
