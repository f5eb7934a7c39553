/* monitors.c: initializes the modules that watch the members' health, and passes each module its
 * frames. */
#include "store/health/monitors.h"

#include "base/clock.h"

void monitors_init(struct monitors *m, const struct store_config *config, struct mvcc *mvcc,
		   struct apply *apply, pthread_mutex_t *status_mutex)
{
	m->clocks.peers = m->disks.peers = m->hashes.peers = &m->peers;
	m->reports.peers = m->version.peers = &m->peers;
	m->clocks.mvcc = m->disks.mvcc = m->hashes.mvcc = mvcc;
	m->clocks.status_mutex = m->reports.status_mutex = status_mutex;
	m->contacts.heard = &m->liveness.heard;
	m->clocks.heartbeat_ms = config->heartbeat_ms;
	m->disks.config = config;
	m->disks.apply = apply;
	m->disks.capacity = config->quota;
}

/* Messages about free disk space (PEER_DISK_SPACE) and status reports (PEER_REPORT) are the same
 * frame kind. The length of the payload tells them apart. */
static void receive_space_or_report(struct monitors *m, const struct peer_frame *frame)
{
	struct free_space bytes;
	int64_t now_ns = clock_mono_ns();
	if (disk_space_decode(frame->payload, &bytes) == 0)
		disk_monitor_receive(&m->disks, frame->from, bytes, now_ns);
	else
		report_monitor_receive(&m->reports, frame->from, frame->payload, now_ns);
}

bool monitors_receive(struct monitors *m, const struct peer_frame *frame)
{
	if (frame->kind == PEER_HASH)
		hash_monitor_receive(&m->hashes, frame->from, frame->payload);
	else if (frame->kind == PEER_CLOCK)
		contacts_take_round_trip(
			&m->contacts, frame->from,
			clock_monitor_receive(&m->clocks, frame->from, frame->payload));
	else if (frame->kind == PEER_DISK_SPACE)
		receive_space_or_report(m, frame);
	else if (frame->kind == PEER_CONTACTS)
		contacts_handle_note(&m->contacts, frame->from, frame->payload);
	else
		return false;
	return true;
}

bool monitors_member_is_usable(struct monitors *m, const struct raft_progress *member,
			       uint64_t commit, int64_t now_ns)
{
	return member->recent && !disk_monitor_reports_full(&m->disks, member->id, now_ns) &&
	       !(member->match < commit && contacts_is_unfit(&m->contacts, member->id));
}
