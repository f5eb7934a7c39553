/* snapshot_io.c: connects the snapshot thread to the network and Raft, and trims the log. */
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "store/datadir.h"
#include "store/mvcc/cut.h"
#include "store/replica/internal.h"
#include "store/replica/log_trim.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static void send_frame(void *ctx, uint64_t to, struct span payload)
{
	struct store *s = ctx;
	if (s->net)
		peer_net_send(s->net, to, PEER_SNAPSHOT, payload);
}

static void on_transfer_over(void *ctx, uint64_t to)
{
	struct store *s = ctx;
	replica_snapshot_over(s->replica, to);
}

/* A leader with a damaged store waits this long between attempts to transfer leadership. So two
 * damaged members do not keep passing leadership back and forth. */
#define GIVE_WAY_AGAIN_NS INT64_C(10000000000)

/* The store is too damaged to send a snapshot. The node keeps serving what it can read, but tries
 * to transfer leadership to a member that can send one. */
static void on_store_damaged(void *ctx)
{
	struct store *s = ctx;
	store_note_damage(s);
	int64_t now_ns = clock_mono_ns();
	if (s->loop.gave_way_ns && now_ns - s->loop.gave_way_ns < GIVE_WAY_AGAIN_NS)
		return;
	if (raft_transfer(s->raft, membership_successor(s->membership)) == 0)
		s->loop.gave_way_ns = now_ns;
}

/* Reads the configuration in a snapshot, or uses the current one if the snapshot has none. */
static int members_of(struct store *s, struct mvcc *m, void **bytes, struct raft_members *out)
{
	size_t size = 0;
	int rc = mvcc_get_meta(m, span_of_string(APPLY_MEMBERS), bytes, &size);
	if (rc == 0)
		return raft_members_decode((struct span){*bytes, size}, out);
	if (rc == -ENOENT)
		*out = *raft_members_now(s->raft);
	return rc == -ENOENT ? 0 : rc;
}

/* Offers a received snapshot to Raft. If accepted, it replaces the store in loop_installed. */
static void on_snapshot_received(void *ctx, struct mvcc *store, uint64_t index, uint64_t term)
{
	struct store *s = ctx;
	struct raft_members members;
	void *bytes = NULL;
	int rc = members_of(s, store, &bytes, &members);
	if (rc == 0)
		rc = replica_install(s->replica, index, term, &members);
	free(bytes);
	if (rc == 0) {
		ASSERT(!s->loop.incoming);
		s->loop.incoming = store;
		return;
	}
	log_info("a snapshot as of entry %llu is not used: %s", (unsigned long long)index,
		 rc == -EALREADY ? "the log has caught up meanwhile" : strerror(-rc));
	snapshots_settled(s->snapshots, store);
}

void loop_take_snapshots(struct store *s)
{
	const struct snapshots_events events = {s, send_frame, on_transfer_over, on_store_damaged,
						on_snapshot_received};
	snapshots_deliver(s->snapshots, &events);
}

/* --- the replica's callbacks --- */

void loop_reset_log(void *ctx, uint64_t index, uint64_t term)
{
	struct store *s = ctx;
	/* The log is emptied only when a store is there to take its place. */
	ASSERT(s->loop.incoming != NULL);
	wal_writer_reset(s->writer, index, term);
}

void loop_installed(void *ctx)
{
	struct store *s = ctx;
	struct mvcc *store = s->loop.incoming;
	ASSERT(store != NULL);
	s->loop.incoming = NULL;
	applier_replace(s->applier, store);
}

void loop_want_snapshot(void *ctx, uint64_t to)
{
	struct store *s = ctx;
	snapshots_want(s->snapshots, to);
}

int loop_switch_stores(void *ctx, uint64_t index, uint64_t term)
{
	struct store *s = ctx;
	(void)index, (void)term;
	return datadir_switch(s->config.data);
}

/* Stops retaining log entries for members that have caught up after their snapshot. */
static void note_caught_up(struct store *s, const struct raft_status *status,
			   struct trim_facts facts)
{
	if (snapshots_retain_index(s->snapshots) == UINT64_MAX || status->role != RAFT_LEADER)
		return;
	facts.held = UINT64_MAX; /* Where would the log be trimmed without them? */
	uint64_t point = trim_point(&facts);
	for (uint32_t i = 0; i < status->members_count; i++)
		if (status->members[i].match >= point && !status->members[i].snapshot)
			snapshots_caught_up(s->snapshots, status->members[i].id);
}

/* The log is retained for a lagging member only while the free disk is this many times larger. */
#define LAGGING_FREE_TIMES 8u

/* Returns the index after which the log is kept for a member that gets a snapshot, or that lags but
 * responds. That can spare the member a snapshot, for which its disk may have no space. */
static uint64_t held_index(struct store *s, const struct raft_status *status, uint64_t log_bytes)
{
	uint64_t held = snapshots_retain_index(s->snapshots);
	if (log_bytes > atomic_load(&s->monitors.disks.own_free) / LAGGING_FREE_TIMES)
		return held;
	for (uint32_t i = 0; i < status->members_count; i++) {
		const struct raft_progress *p = &status->members[i];
		if (p->recent && p->match + 1 >= status->log_first && p->match < held)
			held = p->match;
	}
	return held;
}

/* Returns true if the log, which begins at `first`, still has the entries up to the last erasure,
 * and then prepares their removal. That is derived from the store and the log alone, so it
 * continues after a crash. */
static bool continue_erasure(struct store *s, uint64_t first)
{
	const uint64_t index = mvcc_erasure(s->mvcc).id;
	if (index < first) {
		s->loop.erasing_ns = 0;
		return false;
	}
	if (s->loop.erasing_ns == 0)
		s->loop.erasing_ns = clock_mono_ns();
	wal_writer_split_after(s->writer, index);
	snapshots_drop_partial(s->snapshots);
	if (mvcc_durable(s->mvcc) < mvcc_applied(s->mvcc))
		mvcc_flush_soon(s->mvcc);
	return true;
}

/* Deletes the log entries that are no longer needed. *trimmed is the last index requested. */
void loop_trim_log(struct store *s, const struct raft_status *status, uint64_t *trimmed)
{
	struct wal_writer_stats stats;
	struct mvcc_stats store;
	wal_writer_stats(s->writer, &stats);
	mvcc_stats(s->mvcc, &store);
	const struct disk_monitor *disks = &s->monitors.disks;
	bool cramped =
		atomic_load(&disks->log_is_long) && stats.bytes > atomic_load(&disks->own_free);
	const bool erases = continue_erasure(s, stats.first);
	const bool due = erases && clock_mono_ns() - s->loop.erasing_ns >= TRIM_ERASURE_WAIT_NS;
	const struct trim_facts facts = {.last = status->log_last,
					 .durable = mvcc_durable(s->mvcc),
					 .everywhere = status->everywhere,
					 .recent = stats.recent,
					 .held = held_index(s, status, stats.bytes),
					 .store_bytes = store.used_bytes,
					 .bytes = stats.bytes,
					 .cramped = cramped,
					 .erasure_is_due = due};
	uint64_t point = trim_point(&facts);
	/* After a crash, the store needs all entries that it has not made durable. */
	ASSERT(point <= facts.durable);
	note_caught_up(s, status, facts);
	if (stats.first > status->log_first)
		replica_trimmed(s->replica, stats.first);
	if (erases) { /* Entry `point` goes too, because no later one may ever come. */
		wal_writer_trim(s->writer, point + 1);
	} else if (point > *trimmed) {
		wal_writer_trim(s->writer, point);
		*trimmed = point;
	}
}
