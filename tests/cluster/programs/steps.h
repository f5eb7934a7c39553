/* steps.h: runs the functions of a shell file on the clusters of tests/lib/shape.h. */
#ifndef TALLY_TESTS_CLUSTER_PROGRAMS_STEPS_H
#define TALLY_TESTS_CLUSTER_PROGRAMS_STEPS_H

#include "tests/lib/files.h"
#include "tests/lib/shape.h"

#include <unistd.h>

/* Runs `command` like assert_shell_prints(), with `set -e`, and with the functions of
 * tests/lib/script.sh and of `file` in this directory. The command must succeed, and print nothing
 * on stdout. */
static inline void assert_step_in(const char *file, const char *command)
{
	char top[PATH_MAX];

	assert_non_null(getcwd(top, sizeof(top)));
	const char *sources = formatted(
		". '%s/tests/lib/script.sh'; . '%s/tests/cluster/programs/%s'", top, top, file);
	assert_shell_prints(formatted("{ set -e; %s; %s; }", sources, command), "");
}

#endif
