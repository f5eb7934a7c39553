/* fiber.h: the simulated threads of all machines. They run one at a time, so the seed decides how
 * they interleave.
 *
 * tests/sim/threads.c implements pthreads on top of fibers. So the production code runs its own
 * threads, which yield where they lock, wait or do I/O. */
#ifndef TALLY_TESTS_SIM_FIBER_H
#define TALLY_TESTS_SIM_FIBER_H

#include "tests/sim/world.h"

struct machine;
struct fiber;

struct wait_list {
	struct fiber *first;
	struct fiber *last;
};

/* The running thread, or NULL outside all simulated threads. */
extern struct fiber *fiber_now;
/* Returns the machine of the running thread, or NULL outside all simulated threads. */
struct machine *machine_now(void);

struct fiber *fiber_start(struct machine *m, void *(*fn)(void *arg), void *arg);
bool fiber_over(const struct fiber *f);
/* Lets another thread run. */
void fiber_yield(void);
/* Waits in a list. Returns true if the thread was woken, or false at the deadline. */
bool fiber_wait(struct wait_list *list, int64_t until_ns);
void fiber_sleep(int64_t ns);
void wake_first(struct wait_list *list);
void wake_all(struct wait_list *list);
/* Wakes the machine's threads that wait in a list with a deadline, because its clock has
 * changed. */
void fibers_wake_timed(struct machine *m);
/* Discards the threads of a machine that has died. Call it outside all simulated threads. */
void fibers_end(struct machine *m);
/* Ends the calling thread, whose machine is about to die. Never returns. */
void fiber_abandon(void) __attribute__((noreturn));
/* Marks a thread that will never be joined. */
void fiber_detach(struct fiber *f);
/* Frees a thread that was joined. */
void fiber_forget(struct fiber *f);
void fibers_reset(void);
/* This function is in threads.c. */
void threads_reset(void);
/* Runs one ready thread until it yields. Returns false if no thread is ready. */
bool fibers_step(void);

#endif
