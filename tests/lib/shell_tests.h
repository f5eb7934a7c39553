/* shell_tests.h: finds the tests that are written in shell, and runs them.
 *
 * The program tests/cluster/FOLDER/test_NAME is made from test_NAME.sh, test_NAME.c, or both. A
 * function of test_NAME.sh is a test if the line above it declares its cluster:
 *
 *     # TEST: cluster_up 2 timeout=30s
 *     a_file_appears_on_the_other_node() {
 *
 * The words are a setup, the number of nodes, and optionally the mount options. The setups are
 *
 *     cluster_up       running nodes (cluster.h)
 *     cluster_shared   the same, but shared with the neighbouring tests (cluster.h)
 *     mirrors_cluster  running nodes with a key and ports for clients (mirrors.h)
 *     cluster_new      only the directories; the test starts what it needs (cluster.h)
 *     empty_machines   only a directory, and free ports for the machines a, b and so on, in
 *                      $RAFT_PORT_a and $CLIENT_PORT_a
 *
 * The function runs as script.h describes. It must succeed and print nothing.
 *
 * No test can be left out by mistake. The program runs nothing and fails if a declaration is
 * invalid, if a name is defined twice, or if a function is neither declared nor used. */
#ifndef TALLY_TESTS_LIB_SHELL_TESTS_H
#define TALLY_TESTS_LIB_SHELL_TESTS_H

#include "tests/lib/script.h"

struct shell_setup {
	const char *name;
	/* Set one of these two. The declaration of a fixed setup has only the name. */
	struct cluster *(*start)(int count, const char *options);
	struct cluster *(*start_fixed)(void);
	CMFixtureFunction teardown; /* NULL means cluster_teardown. */
};

/* Lets the declarations name a setup of the calling program. */
void shell_setup_add(struct shell_setup setup);

/* Runs the tests of the program's shell file, and then `c_tests`, whose scripts can call that
 * file's functions too. Returns the exit status for main. */
int shell_tests_run(const struct CMUnitTest *c_tests, size_t c_count);
/* A test_NAME.c that has a test_NAME.sh calls this instead of cmocka_run_group_tests. */
#define RUN_SHELL_AND_C_TESTS(tests) shell_tests_run(tests, sizeof(tests) / sizeof((tests)[0]))

#endif
