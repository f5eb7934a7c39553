/* Tests that one machine wins if several rename the same file, as workers do to claim a job.
 *
 * The kernel looks up both names, and reports success without a RENAME if they give one inode. The
 * winner's rename can land between the two lookups of a loser. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#define NODES 3
#define JOBS_MAX 800

struct worker {
	const char *mount;
	pthread_barrier_t *start;
	int jobs;
	unsigned seed;
	bool won[JOBS_MAX];
};

static void *claim_jobs(void *ctx)
{
	struct worker *w = ctx;

	for (int i = 0; i < w->jobs; i++) {
		pthread_barrier_wait(w->start);
		/* The offset lets a lookup meet another machine's commit. */
		nanosleep(&(struct timespec){.tv_nsec = rand_r(&w->seed) % 1500000}, NULL);
		w->won[i] =
			rename(path("%s/new%d", w->mount, i), path("%s/taken%d", w->mount, i)) == 0;
	}
	return NULL;
}

static void race(const char *options)
{
	struct cluster *c = cluster_up(NODES, options);
	struct worker workers[NODES];
	pthread_t threads[NODES];
	pthread_barrier_t start;
	int jobs = rounds(JOBS_MAX), wrong = 0;

	for (int i = 0; i < jobs; i++)
		assert_int_equal(mknod(path("%s/new%d", c->nodes[0].mount, i), S_IFREG | 0644, 0),
				 0);
	cluster_agree(c);
	pthread_barrier_init(&start, NULL, NODES);
	for (unsigned n = 0; n < NODES; n++) {
		workers[n] = (struct worker){c->nodes[n].mount, &start, jobs, .seed = n};
		assert_int_equal(pthread_create(&threads[n], NULL, claim_jobs, &workers[n]), 0);
	}
	for (int n = 0; n < NODES; n++)
		pthread_join(threads[n], NULL);
	pthread_barrier_destroy(&start);
	for (int i = 0; i < jobs; i++)
		wrong += workers[0].won[i] + workers[1].won[i] + workers[2].won[i] != 1;
	assert_int_equal(wrong, 0);
}

static void one_machine_wins_each_rename(void **state)
{
	(void)state;
	race("timeout=30s");
}

static void so_it_does_on_serial_mounts(void **state)
{
	(void)state;
	race("timeout=30s,consistency=serial");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(one_machine_wins_each_rename, cluster_teardown),
		cmocka_unit_test_teardown(so_it_does_on_serial_mounts, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
