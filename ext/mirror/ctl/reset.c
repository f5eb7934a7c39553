/* tallyctl mirror reset: makes a mirror discard its data and download its upstream's again. The
 * daemon restarts once it has the new data, so a new mount ID shows that the reset is done. */
#include "base/clock.h"
#include "ext/mirror/ctl/mirror.h"
#include "ext/mirror/ctl/mirror_poll.h"
#include "cmd/tallyctl/question.h"

#include <inttypes.h>
#include <stdio.h>

#define RETRY_MS 20
/* The command gives up if the mirror makes no progress for this many times --timeout. */
#define STALL_TIMEOUTS 3

/* Polls the mirror's status into *now until it shows a new mount ID. Gives up if the download
 * stalls. */
static int await_new_mount(struct ctl *ctl, struct mirror_poll *now)
{
	const uint64_t old_id = now->mount_id;
	int64_t progress_ns = clock_mono_ns();

	while (clock_mono_ns() - progress_ns < STALL_TIMEOUTS * ctl->options->timeout_ns) {
		const struct mirror_poll before = *now;
		ctl_pause(RETRY_MS);
		mirror_poll_once(ctl, now);
		if (now->mount_id != old_id && now->mount_id != PROTOCOL_UNMOUNTED)
			return CTL_DONE;
		if (now->mount_id != before.mount_id ||
		    (now->health_code == HEALTH_CATCHING_UP &&
		     now->received_bytes != before.received_bytes))
			progress_ns = clock_mono_ns();
	}
	return ctl_give_up("the mirror received no new data from an upstream; its health is: %s",
			   now->health);
}

/* Waits until the reset mirror follows an upstream. This can fail if the upstream is a mirror that
 * still has the old history, because it has not been reset yet. */
static int await_following(struct ctl *ctl, struct mirror_poll *now)
{
	if (mirror_poll_until_following(ctl, NULL, now))
		return CTL_DONE;
	return ctl_give_up(
		"the new data may be out of date (%s); if the upstream is a mirror, reset that "
		"one first, and then this one again",
		now->health);
}

/* Reports why the node has given no usable status, by sending the status request once more. */
static int refuse_silent(struct ctl *ctl, struct client_call *call)
{
	const int status = ctl_call(ctl, call, &(struct rpc_request){.type = REQUEST_STATUS});

	if (status != CTL_DONE)
		return status;
	return ctl_give_up("the node at %s has only just started: try again",
			   ctl->options->endpoints);
}

int mirror_reset_and_wait(struct ctl *ctl, struct mirror_poll *now)
{
	const struct rpc_request r = {.type = REQUEST_MIRROR_RESET,
				      .wait_ms = (uint64_t)(STALL_TIMEOUTS - 1) *
						 (uint64_t)ctl->options->timeout_ns / NS_PER_MS};
	struct client_call call = {.endpoint = 0, .no_failover = true};

	mirror_poll_once(ctl, now);
	int status = now->mount_id != 0 ? ctl_call(ctl, &call, &r) : refuse_silent(ctl, &call);
	client_call_done(&call);
	if (status == CTL_DONE)
		status = await_new_mount(ctl, now);
	return status == CTL_DONE ? await_following(ctl, now) : status;
}

int ctl_mirror_reset(struct ctl *ctl)
{
	struct mirror_poll now = {0};

	if (question_ask(ctl, "This discards the mirror's files and history, and downloads them "
			      "again.\nReset it?") != CTL_DONE)
		return CTL_REFUSED;
	const int status = mirror_reset_and_wait(ctl, &now);

	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:o}", "revision", ctl_json_u64(now.revision));
	else if (status == CTL_DONE)
		printf("revision %" PRIu64 "\n", now.revision);
	return status;
}
