/* Tests leases through tallyctl. They expire on time and never early, whichever node leads. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Grants a lease and returns its id. */
static const char *grant(const struct cluster *c, int node, const char *ttl)
{
	char id[32];
	struct run_result r;
	tallyctl(c, node, &r, "lease", "grant", ttl, NULL);
	if (r.status != 0 || sscanf(r.out, "lease %31s granted", id) != 1)
		cluster_fail("lease grant: %s%s", r.out, r.err);
	run_done(&r);
	return intern(id);
}

static void put_with(const struct cluster *c, int node, const char *key, const char *lease)
{
	struct run_result r;
	tallyctl(c, node, &r, "put", key, "v", "--lease", lease, NULL);
	if (r.status != 0)
		cluster_fail("put: %s", r.err);
	run_done(&r);
}

static bool is_gone(void *ctx)
{
	return try_open(ctx, O_RDONLY) == -ENOENT;
}

static bool is_there(void *ctx)
{
	return try_open(ctx, O_RDONLY) == 0;
}

static void a_key_goes_with_its_lease_and_not_before(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, NULL);
	const char *key = path("%s/dir/k", c->nodes[2].mount);
	const char *kept = path("%s/kept", c->nodes[2].mount);
	const char *lease = grant(c, 1, "2");
	const char *const keepalive[] = {tallyctl_binary(),
					 "--endpoints",
					 c->nodes[0].data,
					 "lease",
					 "keepalive",
					 lease,
					 NULL};
	int pid = run_spawn(keepalive, path("%s/keepalive", c->dir));
	assert_true(pid > 0);
	put_with(c, 1, "kept", lease);
	double granted = now_seconds();
	put_with(c, 1, "dir/k", grant(c, 0, "2"));
	assert_true(wait_until(is_gone, (void *)key, CLUSTER_WAIT_MS));
	double lived = now_seconds() - granted;
	if (lived < 2)
		cluster_fail("the key of a lease of 2 s lived for %.2f s", lived);
	assert_true(is_there((void *)kept));
	int status;
	assert_int_equal(kill(pid, SIGINT), 0);
	assert_true(run_wait(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 0);
	assert_true(wait_until(is_gone, (void *)kept, CLUSTER_WAIT_MS));
	note("a lease of 2 s ended after %.2f s", lived);
}

static void a_new_leader_gives_a_lease_its_whole_time(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, NULL);
	int leader = cluster_leader(c);
	int other = (leader + 1) % 3;
	const char *key = path("%s/k", c->nodes[other].mount);
	const char *lease = grant(c, other, "3");
	put_with(c, other, "k", lease);
	/* Most of the lease's TTL passes before the leader dies. */
	assert_false(wait_until(is_gone, (void *)key, 2000));
	node_kill(c, leader);
	double killed = now_seconds();
	assert_true(wait_until(is_gone, (void *)key, CLUSTER_WAIT_MS));
	double lived = now_seconds() - killed;
	if (lived < 3)
		cluster_fail("a lease of 3 s ended %.2f s after the death of its leader", lived);
	note("a lease of 3 s ended %.2f s after the death of its leader", lived);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_key_goes_with_its_lease_and_not_before),
		STORY(a_new_leader_gives_a_lease_its_whole_time),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
