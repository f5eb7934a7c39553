/* shape.h: runs tests of real programs on four shapes of cluster: one or three nodes, linearizable
 * or serial.
 *
 * All tests in a list share one cluster per shape, and each test has its own directory. The first
 * test starts the cluster, and cluster_teardown ends it after the last test.
 *
 * A program works "here", on the first node. The test inspects the result "there", on the last
 * node. With a single node, both are the same. A linearizable mount must show the result at once,
 * and a serial mount must show it soon.
 *
 * These functions fail the running test on errors. Only the main thread may call them, unless their
 * comment says otherwise. */
#ifndef TALLY_TESTS_LIB_SHAPE_H
#define TALLY_TESTS_LIB_SHAPE_H

#include "tests/lib/cluster.h"

/* Runs the tests on each shape, and returns the number of failures for main() to return. If
 * sanitizers make the tests slow, only the three-node shapes run. */
int shape_run(const struct CMUnitTest *tests, size_t count);
/* Does the same, but only on the shapes with this many nodes. */
int shape_run_on(int nodes, const struct CMUnitTest *tests, size_t count);

struct cluster *shape_cluster(void);
/* Creates a directory for a test below the mount's root. here() and there() then refer to it. */
void enter_new_test_dir(const char *name);
/* These functions return a path below the test's directory, as path() in files.h does. Any thread
 * may call them after enter_new_test_dir. */
const char *here(const char *format, ...) __attribute__((format(printf, 1, 2)));
const char *there(const char *format, ...) __attribute__((format(printf, 1, 2)));
bool shape_serial(void);

/* Runs `sh -c script` in the test's directory on the first node. HERE and THERE are that
 * directory's paths on the two nodes. BESIDE is a directory outside the mounts, and HOME is a
 * directory on the mount. Fails the test unless the script exits with `status` and prints `output`.
 * A NULL `output` matches anything. */
void assert_shell_exits(const char *script, int status, const char *output);
/* These two expect the status 0. */
void assert_shell_prints(const char *script, const char *output);
void assert_shell_succeeds(const char *script);
/* Calls cluster_settle if the mounts are serial. Linearizable mounts must need no wait. */
void settle_if_serial(void);
/* Asserts that the file contains `text` on both nodes. */
void assert_file_on_both_nodes(const char *name, const char *text);
void assert_gone_on_both_nodes(const char *name);
/* Asserts that `stat -c format` prints `output` for the file on both nodes. */
void assert_stat_on_both_nodes(const char *name, const char *format, const char *output);
/* Asserts that NAME@ on the last node lists exactly these contents, oldest first. The list ends
 * with NULL. A content may repeat in consecutive versions, because attribute changes make versions
 * too. There must be at most `versions_max` versions in total. */
void assert_file_versions(const char *name, int versions_max, ...) __attribute__((sentinel));

#endif
