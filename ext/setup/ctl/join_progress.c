/* Polls a node that is starting. Its daemon answers requests long before it has mounted. */
#include "ext/setup/ctl/join_progress.h"

#include "base/clock.h"
#include "ext/mirror/ctl/mirror_poll.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/table.h"

#include <string.h>
#include <unistd.h>

#define QUIET_NS NS_PER_S
#define POLL_NS (250 * NS_PER_MS)
#define LABEL "copying"

/* Draws a new member's progress. The largest store among the others estimates the total. */
static void show_member(struct join_progress *p, struct ctl *ctl)
{
	const struct overview_member *own = NULL;
	uint64_t store_bytes = 0;
	struct overview v;

	for (unsigned i = 0, count = ctl_overview(ctl, &v) ? v.count : 0; i < count; i++) {
		if (strcmp(v.members[i].who.name, v.node) == 0)
			own = &v.members[i];
		else if (v.members[i].report.data_bytes > store_bytes)
			store_bytes = v.members[i].report.data_bytes;
	}
	if (!own)
		return;
	const int64_t percent = overview_catch_up_percent(&v, own);
	p->saw_snapshot |= own->report.snapshot_bytes > 0;
	/* Without a snapshot, the node knows only which share of the Raft log it has. */
	if (own->report.snapshot_bytes > 0)
		progress_show(LABEL, own->report.snapshot_taken_bytes, own->report.snapshot_bytes);
	else if (!p->saw_snapshot && percent > 0)
		progress_show(LABEL, store_bytes / 100 * (uint64_t)percent, store_bytes);
}

/* A mirror is not told in advance how much it will receive. */
static void show_mirror(struct ctl *ctl)
{
	struct mirror_poll mirror = {0};

	mirror_poll_once(ctl, &mirror);
	if (mirror.received_bytes > 0)
		progress_show(LABEL, mirror.received_bytes, 0);
}

void join_progress_poll(void *progress)
{
	struct join_progress *p = progress;
	struct ctl_options options = *p->options;
	struct ctl ctl = {.options = &options};

	if (p->next_ns == 0)
		p->next_ns = clock_mono_ns() + QUIET_NS;
	/* In the foreground, the terminal shows the daemon's log. */
	if (clock_mono_ns() < p->next_ns || options.foreground || !terminal_capable(STDERR_FILENO))
		return;
	/* If the node does not answer, the bar stays as it is. The caller reports failures. */
	options.timeout_ns = POLL_NS;
	if (ctl_connect(&ctl, &ctl.client, NULL) == 0) {
		if (p->mirror)
			show_mirror(&ctl);
		else
			show_member(p, &ctl);
		client_close(ctl.client);
	}
	p->next_ns = clock_mono_ns() + POLL_NS;
}
