/* Runs shell scripts against a cluster, and checks what they print. */
#include "tests/lib/script.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char sources[2 * PATH_MAX + 16]; /* The commands that source the files of script_use. */

void script_use(const char *file)
{
	char shared[PATH_MAX], own[PATH_MAX];

	if (!realpath("tests/lib/script.sh", shared) || !realpath(file, own)) {
		fprintf(stderr, "%s is missing: run this test from the top of the tree\n", file);
		exit(2);
	}
	snprintf(sources, sizeof(sources), ". '%s'; . '%s'\n", shared, own);
}

void script_run(const struct cluster *c, struct run_result *r, const char *script)
{
	char text[8192 + sizeof(sources)];
	int size = snprintf(text, sizeof(text),
			    "set -e; umask 022; export LC_ALL=C; unset TALLYCTL_ENDPOINTS\n"
			    "ctl=$(realpath %s); cd %s; export TALLYCTL_STATE=$PWD/copies\n",
			    tallyctl_binary(), c->dir);
	for (int i = 0; i < c->count; i++)
		size += snprintf(
			text + size, sizeof(text) - (size_t)size,
			"m%d=%s; d%d=%s; ctl%d() { $ctl --timeout 30s --endpoints $d%d \"$@\"; }\n",
			i + 1, c->nodes[i].mount, i + 1, c->nodes[i].data, i + 1, i + 1);
	snprintf(text + size, sizeof(text) - (size_t)size, "%s%s", sources, script);
	run_command(r, (const char *[]){"sh", "-c", text, NULL}, NULL, 0, 4 * CLUSTER_WAIT_MS);
}

void assert_script_prints(const struct cluster *c, const char *script, const char *out)
{
	struct run_result r;
	script_run(c, &r, script);
	if (r.status != 0 || r.err_size > 0 || (out && strcmp(r.out, out) != 0))
		cluster_fail("%s: status %d, said:\n%s%s", script, r.status, r.out, r.err);
	run_result_free(&r);
}

void assert_script_succeeds(const struct cluster *c, const char *script)
{
	assert_script_prints(c, script, NULL);
}

void assert_script_fails(const struct cluster *c, const char *script, int status, const char *words)
{
	struct run_result r;
	script_run(c, &r, script);
	if (r.status != status || r.out_size > 0 || !strstr(r.err, words) ||
	    strchr(r.err, '\n') != r.err + r.err_size - 1)
		cluster_fail("%s: status %d, said:\n%s%s", script, r.status, r.out, r.err);
	run_result_free(&r);
}

/* This limit ends before tests/scripts/run.sh kills the program, so that the output shows how far
 * the script got. */
static int limit_ms(void)
{
	const char *seconds = getenv("TEST_TIMEOUT");
	return (seconds && *seconds ? (int)strtol(seconds, NULL, 10) : 600) * 950;
}

void assert_system_test_passes(const char *script)
{
	struct run_result r;
	netns_require();
	const char *daemon = tallyfs_binary();
	const char *work = cluster_new(1, NULL)->dir,
		   *build = formatted("%.*s", (int)(strrchr(daemon, '/') - daemon), daemon);
	run_command(&r, (const char *[]){"python3", "-B", script, work, "--build", build, NULL},
		    NULL, 0, limit_ms());
	int status = r.status;
	printf("%s%s", r.out, r.err);
	run_result_free(&r);
	assert_int_equal(status, 0);
}
