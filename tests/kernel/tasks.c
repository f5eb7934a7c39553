/* tasks.c: coroutines, and a scheduler that always runs the one that is due first. */
#include "tests/kernel/tasks.h"

#include "base/alloc.h"
#include "tests/kernel/trace.h"

#include <stdlib.h>
#include <sys/queue.h>
#include <ucontext.h>

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/common_interface_defs.h>
#else
#define __sanitizer_start_switch_fiber(saved, stack, size) ((void)(saved), (void)(size))
#define __sanitizer_finish_switch_fiber(saved, stack, size) ((void)(stack))
#endif

#define STACK_BYTES (512u << 10)
#define HANG_NS (300 * SECOND)

struct task {
	LIST_ENTRY(task) link;
	int64_t due_ns;
	int64_t delay_ns; /* The longest delay after a wakeup. */
	const void *channel;
	bool ended;
	void *(*run)(void *ctx);
	void *ctx;
	void *stack;
	ucontext_t context;
};

int64_t now_ns = 1000 * SECOND;

static LIST_HEAD(, task) tasks;
static struct task *running;
static ucontext_t scheduler;
static const void *scheduler_stack;
static size_t scheduler_stack_size;
static unsigned short random_state[3];
static int64_t shuffled_ns;

uint64_t draw(uint64_t limit)
{
	return (uint64_t)(erand48(random_state) * (double)limit);
}

static int64_t draw_delay(void)
{
	static const int64_t delays[] = {5 * US, 5 * US, 5 * US, 50 * US, 500 * US, 5 * MS};

	return delays[draw(COUNT(delays))];
}

static void task_leave(void)
{
	void *saved = NULL;

	__sanitizer_start_switch_fiber(running->ended ? NULL : &saved, scheduler_stack,
				       scheduler_stack_size);
	swapcontext(&running->context, &scheduler);
	__sanitizer_finish_switch_fiber(saved, NULL, NULL);
}

static void task_enter(struct task *t)
{
	void *saved = NULL;

	running = t;
	__sanitizer_start_switch_fiber(&saved, t->stack, STACK_BYTES);
	swapcontext(&scheduler, &t->context);
	__sanitizer_finish_switch_fiber(saved, NULL, NULL);
	running = NULL;
}

static void task_main(void)
{
	__sanitizer_finish_switch_fiber(NULL, &scheduler_stack, &scheduler_stack_size);
	running->run(running->ctx);
	running->ended = true;
	tasks_wake(running);
	task_wait(NULL, NEVER);
}

struct task *task_start(void *(*run)(void *ctx), void *ctx)
{
	struct task *volatile t = xmalloc(sizeof(*t));

	*t = (struct task){.due_ns = now_ns, .delay_ns = draw_delay(), .run = run, .ctx = ctx};
	t->stack = xmalloc(STACK_BYTES);
	getcontext(&t->context);
	t->context.uc_stack = (stack_t){.ss_sp = t->stack, .ss_size = STACK_BYTES};
	makecontext(&t->context, task_main, 0);
	/* The address sanitizer would clear its map of this stack at each switch. */
	t->context.uc_stack = (stack_t){0};
	LIST_INSERT_HEAD(&tasks, t, link);
	return t;
}

void task_join(struct task *t)
{
	while (!t->ended)
		task_wait(t, NEVER);
	LIST_REMOVE(t, link);
	free(t->stack);
	free(t);
}

bool task_wait(const void *channel, int64_t until_ns)
{
	running->channel = channel;
	running->due_ns = until_ns;
	task_leave();
	bool woken = !running->channel;
	running->channel = NULL;
	return woken;
}

void task_sleep(int64_t ns)
{
	task_wait(NULL, now_ns + ns);
}

void task_yield(void)
{
	task_sleep(draw(running->delay_ns));
}

void tasks_wake(const void *channel)
{
	for (struct task *t = LIST_FIRST(&tasks); t; t = LIST_NEXT(t, link)) {
		if (t->channel == channel) {
			t->channel = NULL;
			t->due_ns = now_ns + draw(t->delay_ns);
		}
	}
}

void tasks_shuffle(void)
{
	shuffled_ns = now_ns;
	for (struct task *t = LIST_FIRST(&tasks); t; t = LIST_NEXT(t, link))
		t->delay_ns = draw_delay();
}

bool tasks_active(void)
{
	return running != NULL;
}

void tasks_run(uint64_t seed, void *(*first)(void *ctx), void *ctx)
{
	for (size_t i = 0; i < COUNT(random_state); i++)
		random_state[i] = (unsigned short)(seed >> 16 * i);
	struct task *leader = task_start(first, ctx);

	tasks_shuffle();
	while (!leader->ended) {
		struct task *next = leader;
		for (struct task *t = LIST_FIRST(&tasks); t; t = LIST_NEXT(t, link))
			if (t->due_ns < next->due_ns)
				next = t;
		REQUIRE(next->due_ns < shuffled_ns + HANG_NS, "a call or the daemon hangs");
		now_ns = (next->due_ns > now_ns ? next->due_ns : now_ns) + US;
		task_enter(next);
	}
	task_join(leader);
}

void task_lock(struct task_lock *l)
{
	while (l->written || l->readers)
		task_wait(l, NEVER);
	l->written = true;
}

void task_lock_shared(struct task_lock *l)
{
	while (l->written)
		task_wait(l, NEVER);
	l->readers++;
}

void task_unlock(struct task_lock *l)
{
	if (l->written)
		l->written = false;
	else
		l->readers--;
	tasks_wake(l);
}
