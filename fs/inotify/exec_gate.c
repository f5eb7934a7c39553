/* exec_gate.c: lets starts of a file and replayed writes to it take turns. */
#include "fs/inotify/exec_gate.h"

#include "base/thread.h"

void exec_gate_init(struct exec_gate *g)
{
	*g = (struct exec_gate){0};
	pthread_mutex_init(&g->mutex, NULL);
	cond_init_monotonic(&g->opened);
}

void exec_gate_done(struct exec_gate *g)
{
	pthread_cond_destroy(&g->opened);
	pthread_mutex_destroy(&g->mutex);
}

void exec_gate_close(struct exec_gate *g, uint64_t ino)
{
	pthread_mutex_lock(&g->mutex);
	g->closed_ino = ino;
	const int64_t until_ns = g->started_ns[ino % EXEC_GATE_SLOTS] + EXEC_GATE_START_NS;
	while (clock_mono_ns() < until_ns)
		cond_wait_until(&g->opened, &g->mutex, until_ns);
	pthread_mutex_unlock(&g->mutex);
}

void exec_gate_open(struct exec_gate *g)
{
	pthread_mutex_lock(&g->mutex);
	g->closed_ino = 0;
	pthread_cond_broadcast(&g->opened);
	pthread_mutex_unlock(&g->mutex);
}

void exec_gate_pass(struct exec_gate *g, uint64_t ino)
{
	const int64_t until_ns = clock_mono_ns() + EXEC_GATE_WAIT_NS;

	pthread_mutex_lock(&g->mutex);
	while (g->closed_ino == ino && clock_mono_ns() < until_ns)
		cond_wait_until(&g->opened, &g->mutex, until_ns);
	g->started_ns[ino % EXEC_GATE_SLOTS] = clock_mono_ns();
	pthread_mutex_unlock(&g->mutex);
}
