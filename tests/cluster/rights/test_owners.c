/* The setup of test_owners.sh, which needs root for its mount namespaces and its users. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdlib.h>
#include <unistd.h>

static struct cluster *accounts_machines(int count, const char *options)
{
	skip_unless_mounts_work();
	if (geteuid() != 0)
		skip();
	for (int i = 0; i < count; i++) {
		setenv(formatted("RAFT_PORT_%c", 'a' + i), formatted("%d", free_port()), 1);
		setenv(formatted("CLIENT_PORT_%c", 'a' + i), formatted("%d", free_port()), 1);
	}
	return cluster_new(1, options);
}

int main(void)
{
	shell_setup_add(
		(struct shell_setup){.name = "accounts_machines", .start = accounts_machines});
	return shell_tests_run(NULL, 0);
}
