/* Tests that leases expire on time and never early, whichever node leads. tallyctl lists and
 * revokes them. */
#include "tests/lib/cluster.h"
#include "tests/lib/etcdctl.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* Node indexes. */

static void put_with_lease(int node, const char *key, const char *lease)
{
	struct run_result r;
	etcdctl(node, &r, formatted("put %s v --lease %s", key, lease), "");
	if (r.status != 0)
		cluster_fail("put: %s", r.err);
	run_result_free(&r);
}

static bool is_gone(void *ctx)
{
	return try_open(ctx, O_RDONLY) == -ENOENT;
}

static bool is_there(void *ctx)
{
	return try_open(ctx, O_RDONLY) == 0;
}

/* Two keys have leases of 2 s, and etcdctl renews that of "kept". The other key must expire, and
 * "kept" only once the renewals stop. */
static void a_key_expires_after_its_ttl_unless_the_lease_is_kept_alive(void **state)
{
	(void)state;
	struct cluster *c = etcdctl_cluster_up(3, DEFAULT_OPTIONS);
	const char *key = path("%s/dir/k", c->nodes[N3].mount);
	const int ttl_s = 2;
	const char *kept = path("%s/kept", c->nodes[N3].mount);
	const char *lease = etcdctl_grant(N2, ttl_s);
	int pid = etcdctl_keep_alive(N1, lease, path("%s/keepalive", c->dir));
	put_with_lease(N2, "kept", lease);
	double granted = now_seconds();
	put_with_lease(N2, "dir/k", etcdctl_grant(N1, ttl_s));
	assert_true(wait_until(is_gone, (void *)key, CLUSTER_WAIT_MS));
	double lived = now_seconds() - granted;
	if (lived < ttl_s)
		cluster_fail("the key of a lease of 2 s lived for %.2f s", lived);
	assert_true(is_there((void *)kept));
	int status;
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 128 + SIGTERM);
	assert_true(wait_until(is_gone, (void *)kept, CLUSTER_WAIT_MS));
	note("a lease of 2 s ended after %.2f s", lived);
}

/* A new leader can't know when the lease was last renewed, so it must grant the whole TTL again. */
static void a_new_leader_restarts_the_ttl_of_a_lease(void **state)
{
	(void)state;
	struct cluster *c = etcdctl_cluster_up(3, DEFAULT_OPTIONS);
	const int ttl_s = 3;
	int leader = cluster_leader(c);
	int other = (leader + 1) % 3;
	const char *key = path("%s/k", c->nodes[other].mount);
	const char *lease = etcdctl_grant(other, ttl_s);
	put_with_lease(other, "k", lease);
	/* Most of the lease's TTL passes before the leader dies. */
	assert_false(wait_until(is_gone, (void *)key, /*limit_ms=*/2000));
	node_kill(c, leader);
	double killed = now_seconds();
	assert_true(wait_until(is_gone, (void *)key, CLUSTER_WAIT_MS));
	double lived = now_seconds() - killed;
	if (lived < ttl_s)
		cluster_fail("a lease of 3 s ended %.2f s after the death of its leader", lived);
	note("a lease of 3 s ended %.2f s after the death of its leader", lived);
}

/* Revision 2 is the put, so the revocation is revision 3. */
static void tallyctl_lists_a_lease_and_revokes_it_with_its_keys(void **state)
{
	(void)state;
	struct cluster *c = etcdctl_cluster_up(1, DEFAULT_OPTIONS);
	const int ttl_s = 600;
	const char *lease = etcdctl_grant(N1, ttl_s);
	struct run_result r;
	put_with_lease(N1, "k", lease);
	tallyctl(c, N1, &r, "lease", "list", NULL);
	assert_string_equal(r.out, formatted("found 1 leases\n%s\n", lease));
	run_result_free(&r);
	tallyctl(c, N1, &r, "--json", "lease", "revoke", lease, NULL);
	assert_string_equal(
		r.out, formatted("{\"changed\":true,\"id\":\"%s\",\"revision\":3,\"deleted\":1}\n",
				 lease));
	run_result_free(&r);
	assert_true(is_gone((void *)path("%s/k", c->nodes[N1].mount)));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_key_expires_after_its_ttl_unless_the_lease_is_kept_alive),
		STORY(a_new_leader_restarts_the_ttl_of_a_lease),
		STORY(tallyctl_lists_a_lease_and_revokes_it_with_its_keys),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
