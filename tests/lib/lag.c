/* lag.c: implements the functions that lag.h describes. */
#include "tests/lib/lag.h"

#include "tests/lib/cluster.h"
#include "tests/lib/files.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LIBRARY "tests/cluster/lag.so"

static bool is_wanted(void)
{
	const char *ms = getenv("TEST_LAG_MS");
	if (ms && ms[strspn(ms, "0123456789")])
		cluster_fail("TEST_LAG_MS=%s is not a number of milliseconds", ms);
	return ms && strtol(ms, NULL, 10) > 0;
}

void lag_prepare(void)
{
	const char *loaded = getenv("LD_PRELOAD"), *asan = getenv("ASAN_OPTIONS");
	if (!is_wanted() || (loaded && strstr(loaded, LIBRARY)))
		return;
	const char *library = build_file(LIBRARY);
	if (access(library, R_OK) != 0)
		cluster_fail("TEST_LAG_MS needs %s, which is not built", library);
	setenv("LD_PRELOAD", preload_list(library), 1);
	setenv("ASAN_OPTIONS", formatted("%s:verify_asan_link_order=0", asan ? asan : ""), 1);
}

void lag_check(int pid)
{
	size_t size;
	if (!is_wanted())
		return;
	char *maps = file_load(path("/proc/%d/maps", pid), &size);
	/* A daemon that has exited meanwhile has no mappings. */
	const bool lacks = maps && strstr(maps, "[stack]") && !strstr(maps, LIBRARY);
	free(maps);
	if (lacks)
		cluster_fail("TEST_LAG_MS is set, but the daemon has not loaded " LIBRARY);
}
