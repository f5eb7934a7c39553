/* crash_loop.c: counts consecutive daemons that die soon after taking over the mount from their
 * predecessor. If there are too many, the next one discards the inherited state and remounts.
 *
 * What a daemon inherits can crash it, and each later daemon too. A timer may touch that state only
 * after a minute. SIGKILL comes from outside, so it counts only during the takeover itself. */
#include "ext/keep_mount/internal.h"

#include "base/clock.h"

#include <signal.h>
#include <sys/param.h>

/* After this time plus writeback_idle=, each timer has run on the inherited state. */
#define TIMERS_NS INT64_C(120000000000)
#define SIGNALS_COUNT (sizeof(signals) / sizeof(*signals))

static const int signals[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};

static struct {
	struct kept_state *state; /* This is NULL until the handlers are installed. */
	unsigned attempts;        /* The count that a crash before `end_ns` leaves behind. */
	int64_t end_ns;
	struct sigaction before[SIGNALS_COUNT];
} watched;

void kept_crashes_unwatch(void)
{
	for (size_t i = 0; watched.state && i < SIGNALS_COUNT; i++)
		sigaction(signals[i], &watched.before[i], NULL);
}

/* Handles a fatal signal: counts an early crash as a failed takeover, and lets the process die. */
static void count_crash(int number, siginfo_t *info, void *context)
{
	(void)context;
	if (clock_mono_ns() < watched.end_ns)
		watched.state->attempts = watched.attempts;
	kept_crashes_unwatch();
	/* A bad access recurs after the return, so a core dump or a sanitizer gets its address. */
	if (number != SIGSEGV || info->si_code <= 0)
		raise(number);
}

void kept_crashes_watch(struct fs *fs)
{
	const struct sigaction action = {.sa_sigaction = count_crash,
					 .sa_flags = SA_SIGINFO | SA_ONSTACK};

	watched.state = fs->keep->state;
	watched.attempts = watched.state->attempts;
	watched.end_ns =
		clock_mono_ns() + TIMERS_NS + MIN(fs->config.writeback_idle_ns, INT64_MAX / 2);
	for (size_t i = 0; i < SIGNALS_COUNT; i++)
		sigaction(signals[i], &action, &watched.before[i]);
	watched.state->attempts = 0;
}
