/* tallyctl mirror reset: makes a mirror accept the history that its upstream has now.
 *
 * The daemon starts again once it has the new copy. So a new mount ID shows that the reset is
 * done. */
#include "base/clock.h"
#include "cmd/tallyctl/mirror/mirror.h"
#include "store/config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define RETRY_MS 20
/* The command gives up if the mirror makes no progress for this many times --timeout. */
#define STALL_TIMEOUTS 3
#define COPYING "catching up"

/* What the mirror has last said about itself. */
struct sighting {
	uint64_t mount_id;
	uint64_t revision;
	char health[STORE_HEALTH_BYTES];
};

/* Asks the mirror for its status. *out stays unchanged if the mirror does not answer. */
static void look(struct ctl *ctl, struct sighting *out)
{
	const struct rpc_request r = {.type = REQUEST_STATUS, .limit = 1};
	struct client_call call = {.endpoint = 0, .only = true};

	if (client_call(ctl->client, &call, &r) == 0 && call.response.error == 0) {
		out->mount_id = call.response.count;
		out->revision = call.response.revision;
		ctl_status_field(call.response.text, "health", out->health, sizeof(out->health));
	}
	client_call_done(&call);
}

static bool is_copying(const struct sighting *s)
{
	return strncmp(s->health, COPYING, strlen(COPYING)) == 0;
}

/* Waits until *now shows another mount than at first. */
static int await_new_mount(struct ctl *ctl, struct sighting *now)
{
	const uint64_t old_id = now->mount_id;
	int64_t moved_ns = clock_mono_ns();

	while (clock_mono_ns() - moved_ns < STALL_TIMEOUTS * ctl->options->timeout_ns) {
		const struct sighting before = *now;
		ctl_pause(RETRY_MS);
		look(ctl, now);
		if (now->mount_id != old_id && now->mount_id != PROTOCOL_UNMOUNTED)
			return CTL_DONE;
		if (now->mount_id != before.mount_id ||
		    (is_copying(now) && strcmp(now->health, before.health) != 0))
			moved_ns = clock_mono_ns();
	}
	ctl_message("the mirror has got no new copy from an upstream; its health is: %s",
		    now->health);
	return CTL_NO_ANSWER;
}

int ctl_mirror_reset(struct ctl *ctl)
{
	const struct rpc_request r = {.type = REQUEST_MIRROR_RESET,
				      .limit = (uint64_t)(STALL_TIMEOUTS - 1) *
					       (uint64_t)ctl->options->timeout_ns / 1000000};
	struct client_call call = {.endpoint = 0, .only = true};
	struct sighting now = {0};

	look(ctl, &now);
	if (now.mount_id == 0) {
		ctl_message("the node at %s does not answer: start it", ctl->options->endpoints);
		return CTL_NO_ANSWER;
	}
	int status = ctl_call(ctl, &call, &r);
	client_call_done(&call);
	if (status == CTL_DONE)
		status = await_new_mount(ctl, &now);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_print_line(json_pack("{s:o}", "revision", ctl_json_u64(now.revision)));
	else if (status == CTL_DONE)
		printf("revision %" PRIu64 "\n", now.revision);
	return status;
}
