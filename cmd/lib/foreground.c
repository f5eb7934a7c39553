/* Waits until a starting node's host name resolves. Only a cancellation fails, not a timeout. */
#include "cmd/lib/foreground.h"

#include "base/clock.h"
#include "base/host_port.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>

#define NAME_WAIT_NS (30 * NS_PER_S)
#define RETRY_MS 200

bool foreground_await_name(const char *address, bool (*cancelled)(void *ctx), void *ctx)
{
	const int64_t deadline_ns = clock_mono_ns() + NAME_WAIT_NS;
	char numeric[HOST_PORT_NUMERIC_BYTES];

	for (bool first = true;
	     host_port_resolve_local(address, numeric) == -ENOENT && clock_mono_ns() < deadline_ns;
	     first = false) {
		if (first)
			fprintf(stderr, "tallyfs: waiting until this node's address %s resolves\n",
				address);
		if (cancelled(ctx))
			return false;
		poll(NULL, 0, RETRY_MS);
	}
	return true;
}
