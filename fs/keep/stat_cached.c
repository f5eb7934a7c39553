/* stat_cached.c: takes over a mount that version 0.4.0 has served with stat=cached. This file goes
 * when no release takes a mount over from 0.4.0 any more.
 *
 * The kernel of such a mount has cached the names of files, and answers stat(2) through them alone.
 * A notification can't expire a name while calls wait for the daemon. So the daemon waits until all
 * those names have timed out. stale_name.h handles the calls that have used them meanwhile. */
#include "fs/keep/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/entry.h"

#include <errno.h>
#include <poll.h>

/* The lock lease is renewed at this interval, which is well below the shortest lock_ttl=. */
#define RENEW_MS 250

void kept_await_cached_names(struct fs *fs)
{
	const struct command renewal = {.type = COMMAND_LEASE_KEEPALIVE,
					.lease.id = fs->keep->state->lease};
	int64_t end_ns = clock_mono_ns() + (int64_t)(ENTRY_NAME_SECONDS * 1e9);
	bool renews = renewal.lease.id && fs->keep->settled;

	log_warn("the mount on %s had stat=cached: calls wait %.0f seconds, until the kernel's "
		 "cached names have expired",
		 fs->config.mountpoint, ENTRY_NAME_SECONDS);
	while (clock_mono_ns() < end_ns) {
		if (renews)
			renews = kept_submit(fs, &renewal, 1) != -ENOENT;
		poll(NULL, 0, RENEW_MS);
	}
}
