/* Signal handling for the commands that run until the user interrupts them. */
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/progress.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>

#define REDRAW_MS 250

static volatile sig_atomic_t interrupted;
static bool deferred;
static sigset_t caught;

static void record_interrupt(int number)
{
	interrupted = number;
}

void ctl_catch_interrupts(void)
{
	static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
	struct sigaction action, hangup;

	memset(&action, 0, sizeof(action));
	action.sa_handler = record_interrupt;
	sigemptyset(&action.sa_mask);
	sigaction(SIGHUP, NULL, &hangup);
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		if (numbers[i] != SIGHUP || hangup.sa_handler != SIG_IGN) {
			sigaction(numbers[i], &action, NULL);
			sigaddset(&caught, numbers[i]);
		}
}

int ctl_interrupted(void)
{
	return deferred ? 0 : interrupted;
}

void ctl_defer_interrupts(void)
{
	deferred = true;
}

void ctl_resume_interrupts(void)
{
	deferred = false;
}

int ctl_call_interruptible(struct ctl *ctl, struct client_call *call, const struct rpc_request *r)
{
	sigset_t before;
	int rc = client_submit(ctl->client, call, r);

	if (rc)
		return rc;
	/* Signals are unblocked only during the wait, so one that arrives just before is not
	 * lost. */
	pthread_sigmask(SIG_BLOCK, &caught, &before);
	while (!call->finished && !ctl_interrupted())
		client_run_unblocking(ctl->client, ctl->options->timeout_ns, &before);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (call->finished)
		return call->error;
	client_cancel(ctl->client, call);
	return -EINTR;
}

void ctl_pause_for(const char *what, int64_t since_ns, int64_t ms)
{
	for (int64_t left_ms = ms; left_ms > 0; left_ms -= REDRAW_MS) {
		progress_wait(what, since_ns);
		ctl_pause(MIN(left_ms, REDRAW_MS));
	}
	progress_wait_end();
}

void ctl_pause(int64_t ms)
{
	if (!ctl_interrupted())
		poll(NULL, 0, ms < INT_MAX ? (int)ms : INT_MAX);
}
