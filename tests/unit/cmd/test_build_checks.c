/* Tests that `make` refuses the versions of libraries that tallyfs can't use. Only pkg-config knows
 * these versions, so each test puts a description of the library in front of the real one. */
#include "tests/lib/run.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

/* Returns true if the build's check fails, and names the library. */
static bool is_refused(const char *library, const char *version, const char *name)
{
	struct run_result r;
	run_shell(&r,
		  "dir=$(mktemp -d); trap 'rm -r $dir' EXIT;"
		  "printf 'Name: x\\nDescription: x\\nVersion: %s\\n' >$dir/%s.pc;"
		  "PKG_CONFIG_PATH=$dir:$PKG_CONFIG_PATH cmd/packaging/deps.sh --check build",
		  version, library);
	const bool refused = r.status != 0 && strstr(r.err, name);
	run_result_free(&r);
	return refused;
}

static void make_refuses_only_version_1_2_1_of_nanomsg(void **state)
{
	(void)state;
	assert_true(is_refused("nanomsg", "1.2.1", "nanomsg 1.2.1"));
	assert_false(is_refused("nanomsg", "1.2.0", "nanomsg"));
	assert_false(is_refused("nanomsg", "1.2.2", "nanomsg"));
	assert_false(is_refused("nanomsg", "1.2.10", "nanomsg"));
}

static void make_refuses_lmdb_1_0(void **state)
{
	(void)state;
	assert_true(is_refused("lmdb", "1.0.0", "LMDB 0.9"));
	assert_false(is_refused("lmdb", "0.9.35", "LMDB"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(make_refuses_only_version_1_2_1_of_nanomsg),
		cmocka_unit_test(make_refuses_lmdb_1_0),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
