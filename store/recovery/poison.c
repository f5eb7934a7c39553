/* poison.c: if the process crashes while it applies a log entry (a poison entry), logs that entry's
 * index. A failed assertion and a failed allocation both raise SIGABRT. */
#include "store/recovery/poison.h"

#include "base/log.h"

#include <inttypes.h>
#include <signal.h>
#include <unistd.h>

#define SIGNALS_COUNT (sizeof(signals) / sizeof(*signals))
#define LOG_WAIT_S 10

static const int signals[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};
static struct sigaction before[SIGNALS_COUNT];
static bool watches;
static _Thread_local volatile uint64_t applying;
static _Thread_local bool has_signal_stack;

/* The signal handler. Logs the entry, and passes the signal on to the previous handler. */
static void report_crash(int number, siginfo_t *info, void *context)
{
	(void)context;
	for (size_t i = 0; i < SIGNALS_COUNT; i++)
		sigaction(signals[i], &before[i], NULL);
	if (applying) {
		/* syslog(3) can need a lock that this thread holds. SIGALRM ends that wait. */
		alarm(LOG_WAIT_S);
		log_error("Crashed with signal %d while applying the log entry at index %" PRIu64
			  "; if that repeats, see tallyctl help poison-entry",
			  number, applying);
		alarm(0);
	}
	/* A bad access recurs after the return, so a core dump or a sanitizer gets its address. */
	if (number != SIGSEGV || info->si_code <= 0)
		raise(number);
}

void poison_watch(void)
{
	const struct sigaction action = {.sa_sigaction = report_crash,
					 .sa_flags = SA_SIGINFO | SA_ONSTACK};

	for (size_t i = 0; i < SIGNALS_COUNT; i++)
		sigaction(signals[i], &action, &before[i]);
	watches = true;
}

/* Lets the handler run after a stack overflow too. A sanitizer brings a stack of its own. */
static void set_signal_stack(void)
{
	static char stack[64 << 10];
	stack_t present;

	if (sigaltstack(NULL, &present) == 0 && present.ss_flags & SS_DISABLE)
		sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
	has_signal_stack = true;
}

void poison_begin_entry(uint64_t index)
{
	if (watches && !has_signal_stack)
		set_signal_stack();
	applying = index;
}

void poison_end_entry(void)
{
	applying = 0;
}
