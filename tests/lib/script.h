/* script.h: runs shell scripts against a cluster, and checks what they print.
 *
 * A script runs with `set -e` in the cluster's directory. It has the mounts as $m1, $m2 and so on,
 * and the data directories as $d1, $d2. $ctl is tallyctl, and ctl1, ctl2 run it for one node.
 *
 * Keep a script in a C string to a line or two. A longer one is a function in a shell file next to
 * the test (script_use), and states its expectations with the functions of script.sh. A test that
 * is only such a function needs no C at all: see shell_tests.h. */
#ifndef TALLY_TESTS_LIB_SCRIPT_H
#define TALLY_TESTS_LIB_SCRIPT_H

#include "tests/lib/cluster.h"
#include "tests/lib/run.h"

/* These shell functions run the command that a message proposes. They read the file "said".
 *
 *   fails COMMAND...            COMMAND must fail. All that it prints goes to "said".
 *   proposed BEFORE [AFTER]     Prints the first text between these two Perl patterns. Without
 *                               AFTER, the text ends at a backtick or with its line.
 *   remedy BEFORE [AFTER [SED]] Runs that text. SED fills in words such as NAME.
 *
 * In that text, tallyctl asks the node in $at. This is $d1 at first. */
#define SCRIPT_REMEDY                                                                              \
	"at=$d1; tallyctl() { $ctl --timeout 30s --endpoints $at \"$@\"; }\n"                      \
	"tallyfs() { ${ctl%ctl}fs \"$@\"; }\n"                                                     \
	"fails() { if \"$@\" >said 2>&1; then echo \"succeeds: $*\" >&2; exit 1; fi; }\n"          \
	"proposed() { grep -oP -e \"$1\\\\K.+?(?=${2:-\\`|\\$})\" said | grep -m1 '' ||\n"         \
	"  { echo \"nothing follows '$1' in:\" | cat - said >&2; exit 1; }; }\n"                   \
	"remedy() { text=$(proposed \"$1\" \"$2\") || exit\n"                                      \
	"  eval \"$(printf %s \"$text\" | sed \"$3\")\"; }\n"

/* Makes each later script begin by sourcing tests/lib/script.sh and `file`. Call it in main, with
 * a path from the top of the source tree. */
void script_use(const char *file);
/* Runs the shell function that has the name of the calling test. It must succeed silently. This is
 * for tests that also have steps in C. */
#define SCRIPT_OF_THIS_TEST(cluster) assert_script_prints(cluster, __func__, "")

void script_run(const struct cluster *c, struct run_result *r, const char *script);
/* The script must succeed without a word on stderr. Unless `out` is NULL, it must print `out`. */
void assert_script_prints(const struct cluster *c, const char *script, const char *out);
/* Does the same, but accepts any output. */
void assert_script_succeeds(const struct cluster *c, const char *script);
/* The script must end with `status`, and print only one line on stderr, which contains `words`. */
void assert_script_fails(const struct cluster *c, const char *script, int status,
			 const char *words);

/* Runs a Python script of tests/system as `SCRIPT WORK --build BUILD`, and prints its output. The
 * script must succeed. It makes its own machines. Use cluster_teardown as the test's teardown. */
void assert_system_test_passes(const char *script);

#endif
