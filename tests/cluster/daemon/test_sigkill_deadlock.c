/* Tests SIGKILL at the worst moment: a thread of the daemon is blocked in the kernel by a process
 * that waits for the daemon. The daemon must still exit, and no process may hang.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#define KILLS 3
#define NAMES 20
#define PROMPT_MS 3000
/* A thread stops within this time, unless it waits for a thread that has already stopped. */
#define STOP_MS 100

struct load {
	const char *here;
	const char *there;
	atomic_bool over;
};

/* Changes the entries of a directory from another node. */
static void *change_there(void *arg)
{
	struct load *l = arg;

	for (int i = 0; !l->over; i++) {
		const char *name = path("%s/d/r%d", l->there, i % NAMES);
		file_write(name, "text\n");
		if (i % 2)
			unlink(name);
	}
	return NULL;
}

/* Looks up names in the same directory on this node, and takes the directory's lock by creating a
 * name. The calls fail while no daemon serves the mount. */
static void *change_here(void *arg)
{
	struct load *l = arg;
	struct stat st;

	while (!l->over) {
		const char *name = path("%s/d/l%p", l->here, (void *)&st);
		mkdir(name, 0755);
		rmdir(name);
		for (int i = 0; i < NAMES; i++)
			stat(path("%s/d/r%d", l->here, i), &st);
	}
	return NULL;
}

/* Returns the thread's state letter from /proc, such as T for stopped. */
static char state_of(int pid, const char *thread)
{
	char text[512];
	const char *end =
		file_read(path("/proc/%d/task/%s/stat", pid, thread), text, sizeof(text)) > 0
			? strrchr(text, ')')
			: NULL;

	return end && end[1] ? end[2] : '?';
}

static bool all_have_stopped(void *ctx)
{
	const int *pid = ctx;
	DIR *threads = opendir(path("/proc/%d/task", *pid));
	bool all = true;

	for (struct dirent *e; threads && all && (e = readdir(threads));)
		all = e->d_name[0] == '.' || state_of(*pid, e->d_name) == 'T';
	if (threads)
		closedir(threads);
	return all;
}

/* Stops and continues the daemon until one of its threads fails to stop. That thread is waiting for
 * another thread of the daemon. */
static bool stop_while_it_waits_for_itself(int pid)
{
	for (int i = 0; i < 2000; i++) {
		kill(pid, SIGSTOP);
		if (!wait_until(all_have_stopped, &pid, STOP_MS))
			return true;
		kill(pid, SIGCONT);
	}
	return false;
}

/* Returns NULL, or a description of the failure. */
static const char *kill_at_the_worst_moment(struct cluster *c)
{
	struct cluster_node *n = &c->nodes[0];
	int status;

	if (!stop_while_it_waits_for_itself(n->pid))
		return "it never waited for itself";
	kill(n->pid, SIGKILL);
	if (await_child_exit(n->pid, PROMPT_MS, &status)) {
		n->pid = 0;
		return NULL;
	}
	umount2(n->mount, MNT_FORCE); /* Free the daemon, so that this test can end. */
	return "killed, it did not end";
}

/* One thread changes a directory through n2, so that n1 must notify its kernel. Three threads keep
 * that directory locked on n1, which is killed and restarted KILLS times. */
static void assert_sigkill_ends_blocked_daemon(const char *options)
{
	struct cluster *c = cluster_up(3, options);
	struct load l = {.here = c->nodes[0].mount, .there = c->nodes[1].mount};
	const char *problem = NULL;
	pthread_t threads[4];

	assert_int_equal(mkdir(path("%s/d", l.there), 0755), 0);
	cluster_settle(c);
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(
			pthread_create(&threads[i], NULL, i ? change_here : change_there, &l), 0);
	for (int i = 0; i < KILLS && !problem; i++) {
		problem = kill_at_the_worst_moment(c);
		if (!problem)
			node_start(c, /*node=*/0);
	}
	l.over = true;
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	if (problem)
		cluster_fail("%s", problem);
}

static void sigkill_works_while_a_cache_invalidation_is_blocked(void **state)
{
	(void)state;
	assert_sigkill_ends_blocked_daemon("consistency=serial");
}

static void sigkill_works_while_an_inotify_replay_is_blocked(void **state)
{
	(void)state;
	assert_sigkill_ends_blocked_daemon("inotify");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(sigkill_works_while_a_cache_invalidation_is_blocked,
					  cluster_teardown),
		cmocka_unit_test_teardown(sigkill_works_while_an_inotify_replay_is_blocked,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
