/* The setups and the teardown of the tests in test_remedies.sh.
 *
 * assert_script_prints requires success and exactly the given output. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdlib.h>

static struct cluster *c;

/* Gives the test the functions of SCRIPT_REMEDY, and the free ports $port1 and $port2. */
static struct cluster *with_helpers(struct cluster *cluster)
{
	c = cluster;
	assert_int_equal(file_write(path("%s/remedy.sh", c->dir), SCRIPT_REMEDY), 0);
	setenv("port1", formatted("%d", free_port()), 1);
	setenv("port2", formatted("%d", free_port()), 1);
	return c;
}

static struct cluster *running_nodes(int count, const char *options)
{
	return with_helpers(cluster_up(count, options));
}

static struct cluster *stopped_nodes(int count, const char *options)
{
	skip_unless_mounts_work();
	return with_helpers(cluster_new(count, options));
}

static int stop_all(void **state)
{
	if (c)
		assert_script_prints(c, "stop_all_nodes", "");
	c = NULL;
	return cluster_teardown(state);
}

int main(void)
{
	shell_setup_add((struct shell_setup){
		.name = "running_nodes", .start = running_nodes, .teardown = stop_all});
	shell_setup_add((struct shell_setup){
		.name = "stopped_nodes", .start = stopped_nodes, .teardown = stop_all});
	return shell_tests_run(NULL, 0);
}
