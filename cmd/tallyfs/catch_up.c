/* Waits at startup until the node has caught up, so that the mount does not appear empty. A wait is
 * cancelled by one of `signals`, or when the parent process that waits for the start has gone. */
#include "cmd/tallyfs/catch_up.h"

#include "base/clock.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#define CHECK_NS (20 * NS_PER_MS)
#define FIRST_MESSAGE_NS NS_PER_S
#define MESSAGE_INTERVAL_NS (3 * NS_PER_S)

bool catch_up_cancelled(const struct daemonize *background, const sigset_t *signals)
{
	const struct timespec pause = {.tv_nsec = CHECK_NS};

	return sigtimedwait(signals, NULL, &pause) > 0 || !daemonize_parent_waits(background);
}

/* Returns how long to wait while catching up makes no progress. The initial members of a new
 * cluster (p->begins) wait only two election timeouts, as they have no data to fetch. */
static int64_t stall_timeout_ns(struct store *s, const struct store_progress *p)
{
	const struct store_config *config = store_settings(s);

	return p->begins ? 2 * NS_PER_MS * config->election_ms : config->timeout_ns;
}

/* Returns 0 to mount, even after a stall, unless a joining node has heard from no member at all. */
int catch_up(struct store *s, const struct daemonize *background, const sigset_t *signals,
	     struct error *why)
{
	struct store_progress p;
	int64_t now = clock_mono_ns(), last_progress_ns = now,
		next_message_ns = now + FIRST_MESSAGE_NS;
	uint64_t moved = 0;

	/* `unchecked`: the others have yet to confirm that our disk was not rolled back. */
	for (store_progress(s, &p);
	     (!p.complete || p.unchecked) && now - last_progress_ns < stall_timeout_ns(s, &p);
	     store_progress(s, &p)) {
		if (p.heard && now >= next_message_ns) {
			fprintf(stderr, "tallyfs: %s\n",
				p.elects ? "waiting for the members to elect a leader" : p.health);
			next_message_ns = now + MESSAGE_INTERVAL_NS;
		}
		if (catch_up_cancelled(background, signals))
			return error_fail(why, -EINTR,
					  "stopped before the node had data to mount: %s",
					  p.health);
		now = clock_mono_ns();
		if (p.moved != moved)
			last_progress_ns = now;
		moved = p.moved;
	}
	if (p.complete || p.heard || !p.joins)
		return 0;
	return error_fail(why, -ETIMEDOUT,
			  "no member answers, and this node has no data yet: start another member, "
			  "or list a running one in cluster=");
}

void catch_up_warn_if_behind(struct store *s, const char *mountpoint)
{
	struct store_progress p;

	store_progress(s, &p);
	if (!p.complete)
		fprintf(stderr, "tallyfs: %s is mounted, and is waiting for the cluster (%s)\n",
			mountpoint, p.health);
}
