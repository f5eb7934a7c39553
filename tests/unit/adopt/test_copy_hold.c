/* Tests when an adopted directory counts as removed and created again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "ext/adopt/copy/hold.h"

#include <sys/stat.h>

/* The adopted directory is /b. A digest stands for a directory's identity, so a different one means
 * that it was created again. */
static void directory_is_replaced_if_it_or_most_subdirectories_are_new(void **state)
{
	static const char *const paths[] = {"/a", "/b", "/b/1", "/b/2", "/b/3", "/b/4"};
	static const struct {
		const char *fates; /* For each path: the same (=), new (n) or missing (-). */
		bool replaced;
	} rows[] = {
		{"==", .replaced = false},    {"=n", .replaced = true},
		{"=-", .replaced = true},     {"n=", .replaced = false},
		{"==n", .replaced = false},   {"==nn", .replaced = true},
		{"==nn=", .replaced = true},  {"==nn==", .replaced = false},
		{"==--=", .replaced = false},
	};

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		struct copy_files known = {0}, now = {0};
		for (size_t k = 0; rows[i].fates[k]; k++) {
			struct copy_file f = {.mode = S_IFREG};
			copy_files_add(&known, paths[k], &f);
			f.digest[0] = rows[i].fates[k] == 'n';
			copy_files_add(&now, paths[k], rows[i].fates[k] == '-' ? NULL : &f);
		}
		if (copy_hold_is_replaced(&known, &now, "/b") != rows[i].replaced)
			fail_msg("wrong result for %s", rows[i].fates);
		copy_files_free(&known);
		copy_files_free(&now);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(directory_is_replaced_if_it_or_most_subdirectories_are_new),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
