/* Tests that held locks and renewed leases write nothing to the disk of any member.
 * The test watches for 4 seconds, or for IDLE_SECONDS. */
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
#include <sys/file.h>
#include <sys/inotify.h>
#include <unistd.h>

/* The lifetime of the mounts' locks and of the etcd lease, unless they are renewed. */
#define TTL_S 3

struct watched {
	int inotify_fd;
	double changed; /* The last time at which a file in a data directory was seen to change. */
};

static int watch_data(const struct cluster *c)
{
	static const char *const folders[] = {".", "wal", "store"};
	int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	for (int i = 0; i < c->count; i++)
		for (size_t k = 0; k < 3; k++)
			assert_true(inotify_add_watch(
					    fd, path("%s/%s", c->nodes[i].data, folders[k]),
					    IN_MODIFY | IN_CREATE | IN_DELETE | IN_MOVE) >= 0);
	return fd;
}

static bool data_has_changed(void *ctx)
{
	struct watched *w = ctx;
	char events[4096];
	bool any = false;
	while (read(w->inotify_fd, events, sizeof(events)) > 0)
		any = true;
	if (any)
		w->changed = now_seconds();
	return any;
}

/* A lease is renewed after each third of its TTL. If renewals went through the log, the disks would
 * never stay idle this long. */
static bool data_is_at_rest(void *ctx)
{
	struct watched *w = ctx;
	data_has_changed(w);
	return now_seconds() - w->changed > TTL_S * 2 / 3.0;
}

/* Locks the node's own file, fNODE, and returns the descriptor. */
static int hold_with_flock(const struct cluster *c, int node)
{
	int fd = open(path("%s/f%d", c->nodes[node].mount, node), O_RDWR | O_CLOEXEC);
	assert_int_equal(flock(fd, LOCK_EX), 0);
	return fd;
}

/* Returns the seconds that remain of a lease, according to a node. */
static long remaining_s(int node, const char *lease)
{
	struct run_result r;
	etcdctl(node, &r, formatted("lease timetolive %s", lease), "");
	const char *text = strstr(r.out, "remaining(");
	if (r.status != 0 || !text)
		cluster_fail("lease timetolive: %s%s", r.out, r.err);
	long seconds = strtol(text + strlen("remaining("), NULL, 10);
	run_result_free(&r);
	return seconds;
}

/* Each of three nodes holds a lock, and etcdctl keeps a lease alive through a follower. No data
 * directory may change for longer than the TTL, and the locks and the lease must still be valid
 * then. */
static void idle_locks_and_lease_renewals_cause_no_disk_writes(void **state)
{
	(void)state;
	const char *given = getenv("IDLE_SECONDS");
	int seconds = given ? (int)strtol(given, NULL, 10) : TTL_S + 1, held[3], status;
	struct cluster *c = etcdctl_cluster_up(3, formatted("lock_ttl=%ds", TTL_S));
	int follower = (cluster_leader(c) + 1) % 3;
	for (int i = 0; i < 3; i++) {
		assert_int_equal(file_write(path("%s/f%d", c->nodes[i].mount, i), "x"), 0);
		held[i] = hold_with_flock(c, i);
	}
	const char *lease = etcdctl_grant(follower, TTL_S), *log = path("%s/holder", c->dir);
	int pid = etcdctl_keep_alive(follower, lease, log);
	struct watched w = {watch_data(c), now_seconds()};
	assert_true(wait_until(data_is_at_rest, &w, CLUSTER_WAIT_MS));
	uint64_t index = node_status_number(c, follower, "raft_index");
	assert_false(wait_until(data_has_changed, &w, seconds * 1000));
	assert_int_equal(node_status_number(c, follower, "raft_index"), index);
	note("no write for %d s", seconds);

	/* The third node has seen no renewal of etcdctl's lease, so it has to ask the leader. */
	etcdctl_await_renewal(log);
	assert_true(remaining_s((follower + 1) % 3, lease) > 0);
	for (int i = 0; i < 3; i++) {
		int other = open(path("%s/f%d", c->nodes[(i + 1) % 3].mount, i), O_RDWR);
		assert_true(flock(other, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK);
		close(other);
		assert_int_equal(write(held[i], "y", 1), 1);
		assert_int_equal(close(held[i]), 0);
	}
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 128 + SIGTERM);
	close(w.inotify_fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(idle_locks_and_lease_renewals_cause_no_disk_writes,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
