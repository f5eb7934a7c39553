/* Reads the status of a mirror, and waits until the mirror follows an upstream. */
#include "ext/mirror/ctl/mirror_poll.h"

#include "base/clock.h"

#include <string.h>

#define RETRY_MS 20
#define STALL_TIMEOUTS 2

/* Parses a mirror's status. It has a cluster ID only once it holds a copy of the data. */
static void read_status(struct span text, struct mirror_poll *out)
{
	char value[STORE_ADDRESS_MAX];

	out->cluster_id = ctl_status_cluster_id(text);
	out->has_copy = out->cluster_id != 0;
	ctl_status_field(text, "health", out->health, sizeof(out->health));
	ctl_status_field(text, "paths", out->paths, sizeof(out->paths));
	out->received_bytes = ctl_status_number(text, "received_bytes");
	ctl_status_field(text, "upstream", value, sizeof(value));
	out->health_code = ctl_status_health(text, "health");
	out->follows = health_is_ok(out->health_code) && strcmp(value, "none") != 0;
}

void mirror_poll_once(struct ctl *ctl, struct mirror_poll *out)
{
	const struct rpc_request r = {.type = REQUEST_STATUS, .detail = STATUS_MOUNT_ID};
	struct client_call call = {.endpoint = 0, .no_failover = true};

	if (ctl_call_interruptible(ctl, &call, &r) == 0 && call.response.error == 0) {
		out->mount_id = call.response.mount_id;
		out->revision = call.response.revision;
		read_status(call.response.text, out);
	}
	client_call_done(&call);
}

/* Polls into *now until the mirror follows an upstream, or says why not, or the time is up. */
void mirror_poll_until_verdict(struct ctl *ctl, struct mirror_poll *now)
{
	const int64_t deadline_ns = clock_mono_ns() + STALL_TIMEOUTS * ctl->options->timeout_ns;

	while (!ctl_interrupted() && clock_mono_ns() < deadline_ns) {
		mirror_poll_once(ctl, now);
		const enum health_code code = now->health_code;
		if (now->follows || (!health_is_ok(code) && code != HEALTH_CATCHING_UP &&
				     code != HEALTH_STALE_READS && code != HEALTH_UNKNOWN))
			return;
		ctl_pause(RETRY_MS);
	}
}

static bool has_paths(const struct mirror_poll *s, const struct mirror_paths *paths)
{
	struct writer w = {0};

	paths_print(paths, &w);
	const bool same = span_is(span_of_writer(&w), s->paths);
	writer_free(&w);
	return same;
}

/* Waits until the mirror follows an upstream, with `paths` unless NULL. Fails if it stalls. */
bool mirror_poll_until_following(struct ctl *ctl, const struct mirror_paths *paths,
				 struct mirror_poll *now)
{
	int64_t progress_ns = clock_mono_ns();

	while (!ctl_interrupted() &&
	       clock_mono_ns() - progress_ns < STALL_TIMEOUTS * ctl->options->timeout_ns) {
		const uint64_t before = now->received_bytes;
		mirror_poll_once(ctl, now);
		if (now->follows && now->mount_id != PROTOCOL_UNMOUNTED &&
		    (!paths || has_paths(now, paths)))
			return true;
		if (now->received_bytes != before && !now->follows)
			progress_ns = clock_mono_ns();
		ctl_pause(RETRY_MS);
	}
	return false;
}
