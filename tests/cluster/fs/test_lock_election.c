/* Tests a leader election with `tallyctl lock`. Each fault hits the machine of the primary.
 * Another machine must take over, and two must never run the command at once. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define NOBODY (-1)

#define OPTIONS "lock_ttl=1s,heartbeat=40ms,election=200ms"
/* The command has a lock on the local disk for as long as it runs. At its start, it appends the
 * digit of its host to "terms", or a "!" if another command has that lock. */
#define COMMAND "flock -n running sh -c 'printf %d >>terms; exec sleep 600' || printf ! >>terms"

static struct cluster *c;
static int candidates[3];

/* Stands for a unit with Restart=always. */
#define CANDIDATE "while :; do \"$0\" lock \"$1\" -- sh -c \"$2\"; sleep 1; done"

/* Starts three nodes in network namespaces, and a candidate for COMMAND on each node's mount. */
static void candidates_up(const char *options)
{
	c = netns_cluster(3, options);
	cluster_start(c);
	assert_script_prints(c, "mkdir $m1/primary; : >terms; ln -s $ctl tallyctl", "");
	for (int i = 0; i < 3; i++) {
		const char *lock = path("%s/primary/lock", c->nodes[i].mount),
			   *job = path(COMMAND, i);
		candidates[i] =
			run_spawn((const char *[]){"setsid", "env", "-C", c->dir, "sh", "-c",
						   CANDIDATE, "./tallyctl", lock, job, NULL},
				  path("%s/candidate%d", c->dir, i));
		assert_true(candidates[i] > 0);
	}
}

static void candidates_end(void)
{
	for (int i = 0; i < 3; i++) {
		if (candidates[i] > 0 && kill(-candidates[i], SIGTERM) == 0)
			await_child_exit(candidates[i], CLUSTER_WAIT_MS, &(int){0});
		candidates[i] = 0;
	}
}

/* Returns the host that has started the command last, or -1. */
static int primary(void)
{
	char terms[256];
	ssize_t count = file_read(path("%s/terms", c->dir), terms, sizeof(terms));

	if (count > 0 && strchr(terms, '!'))
		cluster_fail("two machines ran the command at once: %s", terms);
	return count > 0 ? terms[count - 1] - '0' : -1;
}

static bool is_replaced(void *host)
{
	return primary() != *(int *)host;
}

/* Waits until a host other than `host` has started the command, and returns it. */
static int await_successor_of(int host)
{
	if (!wait_until(is_replaced, &host, 2 * CLUSTER_WAIT_MS))
		cluster_fail("no machine takes over from n%d", host + 1);
	return primary();
}

/* The end of a candidate must end its command too. */
static void assert_clean_end(void)
{
	assert_script_prints(c, "grep -q \"^$(hostname) [0-9]*$\" $m1/primary/lock", "");
	candidates_end();
	assert_script_prints(c, "flock -w 20 running true", "");
	/* This call fails the test if two commands ever ran at once. */
	primary();
}

/* Each fault hits the current primary. The wait for its successor fails if none takes over, or if
 * two primaries ever run at the same time. */
static void lock_fails_over_on_stop_kill_partition_and_pause(void **state)
{
	(void)state;
	candidates_up(OPTIONS ",keep_mount=60s");
	int stopped = await_successor_of(NOBODY);
	assert_int_equal(node_terminate(c, stopped), 0);
	int killed = await_successor_of(stopped);
	node_start(c, stopped);
	node_kill(c, killed);
	int cut = await_successor_of(killed);
	node_start(c, killed);
	netns_link(cut, LINK_DOWN);
	/* Three machines have given up by now, so one of them has queued again. */
	int paused = await_successor_of(cut);
	netns_link(cut, LINK_UP);
	node_pause(c, paused);
	await_successor_of(paused);
	node_resume(c, paused);
	assert_clean_end();
}

/* A stop ends the lock at once. After a kill, the path of the lock leads to a new mount. */
static void lock_fails_over_without_keep_mount(void **state)
{
	(void)state;
	candidates_up(OPTIONS);
	int stopped = await_successor_of(NOBODY);
	assert_int_equal(node_terminate(c, stopped), 0);
	int killed = await_successor_of(stopped);
	node_start(c, stopped);
	node_kill(c, killed);
	node_start(c, killed);
	await_successor_of(killed);
	assert_clean_end();
}

static int teardown(void **state)
{
	candidates_end();
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(lock_fails_over_on_stop_kill_partition_and_pause,
					  teardown),
		cmocka_unit_test_teardown(lock_fails_over_without_keep_mount, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
