/* Runs shell scripts against a cluster, and checks what they print. */
#include "tests/lib/script.h"

#include <stdio.h>
#include <string.h>

void script_run(const struct cluster *c, struct run_result *r, const char *script)
{
	char text[8192];
	int size = snprintf(text, sizeof(text),
			    "set -e; umask 022; export LC_ALL=C; unset TALLYCTL_ENDPOINTS\n"
			    "ctl=$(realpath %s); cd %s\n",
			    tallyctl_binary(), c->dir);
	for (int i = 0; i < c->count; i++)
		size += snprintf(
			text + size, sizeof(text) - (size_t)size,
			"m%d=%s; d%d=%s; ctl%d() { $ctl --timeout 30s --endpoints $d%d \"$@\"; }\n",
			i + 1, c->nodes[i].mount, i + 1, c->nodes[i].data, i + 1, i + 1);
	snprintf(text + size, sizeof(text) - (size_t)size, "%s", script);
	run_command(r, (const char *[]){"sh", "-c", text, NULL}, NULL, 0, 4 * CLUSTER_WAIT_MS);
}

void script_says(const struct cluster *c, const char *script, const char *out)
{
	struct run_result r;
	script_run(c, &r, script);
	if (r.status != 0 || r.err_size > 0 || (out && strcmp(r.out, out) != 0))
		cluster_fail("%s: status %d, said:\n%s%s", script, r.status, r.out, r.err);
	run_done(&r);
}

void script_refuses(const struct cluster *c, const char *script, int status, const char *words)
{
	struct run_result r;
	script_run(c, &r, script);
	if (r.status != status || r.out_size > 0 || !strstr(r.err, words) ||
	    strchr(r.err, '\n') != r.err + r.err_size - 1)
		cluster_fail("%s: status %d, said:\n%s%s", script, r.status, r.out, r.err);
	run_done(&r);
}
