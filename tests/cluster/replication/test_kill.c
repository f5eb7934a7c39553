/* Tests SIGKILL of any node under load. No data whose close(2) returned 0 is ever lost, and the
 * other nodes continue.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. scaled_count reduces a
 * count in slow builds. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define NODES 3
#define FILES_MAX 2000     /* per writer and round */
#define BEFORE_KILL 15     /* acknowledged writes per writer before the kill */
#define AFTER_KILL 15      /* acknowledged writes per survivor after the kill */
#define SURVIVE_SECONDS 20 /* the time limit for those writes */

/* A writer thread. Each pass creates a new file and overwrites one "hot" file. */
struct writer_state {
	struct cluster *c;
	int node;
	int round;
	/* The number of files whose close(2) returned 0. Files are numbered, and failed ones leave
	 * gaps in `done`. */
	atomic_int acked;
	atomic_int after_kill;
	atomic_bool *killed;
	atomic_bool *over;
	/* The time at which the first write that began after the kill was acknowledged. */
	_Atomic double first_after_kill;
	bool done[FILES_MAX];
	int written;
	/* The last acknowledged value of the hot file. The first failure ends the writes to that
	 * file. */
	int hot_acked;
	int hot_tried;
	bool hot_ended;
};

static struct writer_state writers[NODES];

static void file_name(const struct writer_state *w, int number, char *out, size_t size)
{
	snprintf(out, size, "r%d/w%d-%d", w->round, w->node, number);
}

/* Writes one new file, whose content is its name, and the next value of the hot file. */
static void write_once(struct writer_state *w)
{
	char name[64];
	const char *mount = w->c->nodes[w->node].mount;
	bool after = atomic_load(w->killed);
	int number = w->written++;
	file_name(w, number, name, sizeof(name));
	w->done[number] = file_write(path("%s/%s", mount, name), name) == 0;
	if (w->done[number]) {
		atomic_fetch_add(&w->acked, 1);
		if (after && atomic_fetch_add(&w->after_kill, 1) == 0)
			atomic_store(&w->first_after_kill, now_seconds());
	}
	if (!w->hot_ended) {
		w->hot_tried++;
		if (file_write(path("%s/r%d/hot%d", mount, w->round, w->node),
			       formatted("%d", w->hot_tried)) == 0)
			w->hot_acked = w->hot_tried;
		else
			w->hot_ended = true;
	}
}

static void *keep_writing(void *arg)
{
	struct writer_state *w = arg;
	while (!atomic_load(w->over) && w->written < FILES_MAX)
		write_once(w);
	return NULL;
}

struct progress {
	int victim; /* -1 before the kill */
};

static bool enough_written(void *ctx)
{
	const struct progress *p = ctx;
	for (int i = 0; i < NODES; i++) {
		if (i == p->victim)
			continue;
		if (p->victim < 0 ? atomic_load(&writers[i].acked) < BEFORE_KILL
				  : atomic_load(&writers[i].after_kill) < AFTER_KILL)
			return false;
	}
	return true;
}

/* Checks through one mount that every acknowledged write of this round is there. The hot file may
 * also hold the value of a write that failed. */
static void assert_acknowledged_writes_on(const struct cluster *c, int node)
{
	for (int i = 0; i < NODES; i++) {
		const struct writer_state *w = &writers[i];
		char name[64];
		char text[64];
		for (int n = 0; n < w->written; n++) {
			file_name(w, n, name, sizeof(name));
			if (w->done[n] && !file_is(path("%s/%s", c->nodes[node].mount, name), name))
				cluster_fail("%s was acknowledged and is not there on n%d", name,
					     node + 1);
		}
		if (w->hot_acked == 0)
			continue;
		ssize_t got = file_read(path("%s/r%d/hot%d", c->nodes[node].mount, w->round, i),
					text, sizeof(text));
		int value = got > 0 ? (int)strtoull(text, NULL, 10) : -1;
		if (value < w->hot_acked || value > w->hot_tried)
			cluster_fail(
				"hot%d of round %d is %d (%zd) on n%d: acknowledged %d, tried %d",
				i, w->round, value, got, node + 1, w->hot_acked, w->hot_tried);
	}
}

/* Runs one round. Returns the seconds from the kill to the first acknowledged write after it. */
static double kill_under_load(struct cluster *c, int round, int victim)
{
	pthread_t threads[NODES];
	atomic_bool killed = false;
	atomic_bool over = false;
	struct progress p = {.victim = -1};
	assert_int_equal(mkdir(path("%s/r%d", c->nodes[round % NODES].mount, round), 0755), 0);
	memset(writers, 0, sizeof(writers));
	for (int i = 0; i < NODES; i++) {
		writers[i].c = c;
		writers[i].node = i;
		writers[i].round = round;
		writers[i].killed = &killed;
		writers[i].over = &over;
		assert_int_equal(pthread_create(&threads[i], NULL, keep_writing, &writers[i]), 0);
	}
	bool before = wait_until(enough_written, &p, CLUSTER_WAIT_MS);
	double at = now_seconds();
	node_kill(c, victim);
	atomic_store(&killed, true);
	p.victim = victim;
	bool after = before && wait_until(enough_written, &p, SURVIVE_SECONDS * 1000);
	atomic_store(&over, true);
	for (int i = 0; i < NODES; i++)
		pthread_join(threads[i], NULL);
	if (!before || !after)
		cluster_fail("round %d: the writers got stuck %s n%d was killed", round,
			     before ? "after" : "before", victim + 1);
	double first = 1e18;
	for (int i = 0; i < NODES; i++)
		if (i != victim && atomic_load(&writers[i].first_after_kill) < first)
			first = atomic_load(&writers[i].first_after_kill);
	return first - at;
}

/* Every other round kills the leader, and the rest take the nodes in turn. After the victim's
 * restart, each node must have every acknowledged write. */
static void a_kill_of_any_node_under_load_loses_nothing_acknowledged(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	int count = scaled_count(50);
	int acked = 0;
	int leaders = 0;
	double worst = 0;
	double sum = 0;
	for (int round = 0; round < count; round++) {
		int leader = cluster_leader(c);
		int victim = round % 2 == 0 ? leader : round / 2 % NODES;
		double gap = kill_under_load(c, round, victim);
		if (victim == leader) {
			leaders++;
			sum += gap;
			worst = gap > worst ? gap : worst;
		}
		node_start(c, victim);
		for (int i = 0; i < NODES; i++) {
			assert_acknowledged_writes_on(c, i);
			acked += atomic_load(&writers[i].acked) + writers[i].hot_acked;
		}
	}
	cluster_settle(c);
	note("SIGKILL under load: %d rounds, %d writes acknowledged, none lost", count, acked);
	note("killed leader: %d times; the next write was done after %.2f s on average, %.2f s at "
	     "most",
	     leaders, sum / leaders, worst);
}

static void killing_all_nodes_together_loses_no_acknowledged_write(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	for (int round = 0; round < scaled_count(5); round++) {
		for (int n = 0; n < 50; n++)
			assert_int_equal(
				file_write(path("%s/r%d-%d", c->nodes[n % NODES].mount, round, n),
					   formatted("%d", n)),
				0);
		for (int i = 0; i < NODES; i++)
			node_kill(c, i);
		cluster_start(c);
		for (int n = 0; n < 50; n++)
			for (int i = 0; i < NODES; i++)
				if (!file_is(path("%s/r%d-%d", c->nodes[i].mount, round, n),
					     formatted("%d", n)))
					cluster_fail("round %d: file %d is lost on n%d", round, n,
						     i + 1);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_kill_of_any_node_under_load_loses_nothing_acknowledged),
		STORY(killing_all_nodes_together_loses_no_acknowledged_write),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
