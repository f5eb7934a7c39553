/* tasks.h: runs all threads of the daemon and of the model in turns, on a simulated clock.
 *
 * A task runs until it waits. A task that is woken starts after a random delay, so the seed alone
 * decides the order. system.c makes each thread of the daemon a task. */
#ifndef TALLY_TESTS_KERNEL_TASKS_H
#define TALLY_TESTS_KERNEL_TASKS_H

#include <stdbool.h>
#include <stdint.h>

#define US INT64_C(1000)
#define MS (1000 * US)
#define SECOND (1000 * MS)
#define NEVER INT64_MAX
#define COUNT(array) (sizeof(array) / sizeof(*(array)))

struct task;

extern int64_t now_ns;

/* Returns a number below `limit`, which follows from the seed. */
uint64_t draw(uint64_t limit);
/* Runs `first` and the tasks that it starts, until `first` returns. A process calls it once. */
void tasks_run(uint64_t seed, void *(*first)(void *ctx), void *ctx);
/* Returns whether the caller is a task. */
bool tasks_active(void);
/* Draws anew which tasks are slow. Five minutes without a call of this count as a hang. */
void tasks_shuffle(void);
void tasks_wake(const void *channel);

struct task *task_start(void *(*run)(void *ctx), void *ctx);
/* Waits for the end of the task, and frees it. */
void task_join(struct task *t);
/* Waits until `channel`, which is any address, is woken. Returns false at `until_ns`. */
bool task_wait(const void *channel, int64_t until_ns);
void task_sleep(int64_t ns);
/* Lets other tasks run, as if this one had lost its processor. */
void task_yield(void);

/* A lock for readers and writers. A zeroed one is free. */
struct task_lock {
	int readers;
	bool written;
};
void task_lock(struct task_lock *l);
void task_lock_shared(struct task_lock *l);
void task_unlock(struct task_lock *l);

#endif
