/* Tests when the kernel may cache the name of a directory that another machine has moved. */
#include "base/clock.h"
#include "fs/cache/entry.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Returns whether the directory's name may be cached, this long after its old name has expired in
 * the kernel. */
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

/* The event of a move can come between stale_dir_found and the reply. If the name counted as cached
 * again, the directory would leave it twice, and a repeated call could get a second ESTALE.
 * named_ns is when the kernel last got the name, and left_ns when the directory left it.
 * entry_param() builds the reply. */
static void a_reply_does_not_renew_a_name_that_the_directory_has_left(void **state)
{
	static struct fs fs;
	static struct inode dir = {.kind = INODE_DIR, .dentry.named_ns = 1, .dir.left_ns = 2};

	(void)state;
	entry_param(&fs, &dir, &(struct stat){0}, ENTRY_NAME_SECONDS, 0);
	assert_true(dir.dentry.named_ns <= dir.dir.left_ns);
}

/* The retried call may have been a stat(2). The thread's next open then passes as that retry, and
 * would accept an outdated version if it came through a cached name. */
static void the_name_of_a_file_that_a_retry_has_found_is_not_cached(void **state)
{
	static struct fs fs;
	static struct inode file = {.kind = INODE_FILE};
	const struct stat st = {0};

	(void)state;
	file.dentry.retry_until_ns = clock_mono_ns() + REPEAT_NS;
	assert_true(entry_param(&fs, &file, &st, ENTRY_NAME_SECONDS, 0).entry_timeout == 0);
	assert_true(file.dentry.named_ns > 0); /* Writers still check it. */
	file.dentry.retry_until_ns -= REPEAT_NS;
	assert_true(entry_param(&fs, &file, &st, ENTRY_NAME_SECONDS, 0).entry_timeout > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_name_is_not_cached_while_a_request_may_still_get_estale),
		cmocka_unit_test(a_reply_does_not_renew_a_name_that_the_directory_has_left),
		cmocka_unit_test(the_name_of_a_file_that_a_retry_has_found_is_not_cached),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
