/* status_io.c: builds the node's status, its one-line health text, its metrics, and the overview of
 * all members. Most describe_* functions write the health text for one kind of problem. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/numbers.h"
#include "base/shell_word.h"
#include "store/datadir.h"
#include "store/owners/node.h"
#include "store/replica/history_io.h"
#include "store/replica/internal.h"
#include "store/replica/metrics.h"
#include "store/tables/draft.h"
#include "store/replica/unsaved_writer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A frame refused within this time is given as the reason for having no leader. */
#define REFUSED_LATELY_NS INT64_C(5000000000)

__attribute__((format(printf, 3, 4))) static void
set_health(struct store_status *out, enum health_code code, const char *format, ...)
{
	va_list arguments;

	out->health_code = code;
	va_start(arguments, format);
	vsnprintf(out->health, sizeof(out->health), format, arguments);
	va_end(arguments);
}

static bool is_recent(const struct cluster_status *shown, int64_t at_ns)
{
	return at_ns != 0 && shown->at_ns - at_ns < REFUSED_LATELY_NS;
}

/* Writes a health message and returns true if this node and its peers have different secrets. */
static bool describe_secrets(const struct store *s, const struct cluster_status *shown,
			     struct store_status *out)
{
	const char *why = NULL;
	if (is_recent(shown, shown->forged_ns))
		why = "their key differs from this node's";
	else if (is_recent(shown, shown->unsealed_ns))
		why = "they run 0.9.0 or older without secret=, and lack this node's key";
	if (why)
		set_health(out, HEALTH_WRONG_SECRET,
			   "no leader: other nodes refuse this node's messages: %s in %s", why,
			   s->config.secret_file);
	return why;
}

static const char *damage_advice(const struct store *s)
{
	return s->net ? STORE_DAMAGED_ADVICE
		      : "stop this node and run `tallyctl recover DATA`, which lists what is lost";
}

void store_note_damage(struct store *s)
{
	if (!atomic_exchange(&s->health.damaged, true))
		log_error("the store in %s is damaged: part of it fails its checks; %s",
			  s->config.data, damage_advice(s));
}

/* Writes a health message and returns true if the store is damaged. Intact data is still served. */
static bool describe_damage(struct store *s, struct store_status *out)
{
	char key[MVCC_DAMAGED_BYTES];
	bool found = mvcc_damaged(s->mvcc, key);
	if (found)
		set_health(out, HEALTH_DAMAGED,
			   "this node's store is damaged: '%s' fails its checks; %s", key,
			   s->net ? STORE_DAMAGED_ADVICE : "delete or rewrite it");
	else if (atomic_load(&s->health.damaged))
		set_health(out, HEALTH_DAMAGED,
			   "this node's store is damaged: part of it fails its checks; %s",
			   damage_advice(s));
	return found || atomic_load(&s->health.damaged);
}

/* Writes a health message and returns true if this node is still catching up, or cannot. */
static bool catch_up_describe(struct store *s, const struct raft_status *raft,
			      struct store_status *out)
{
	uint64_t taken = 0, total = 0;
	if (atomic_load(&s->is_started))
		snapshots_taken(s->snapshots, &taken, &total);
	bool stuck = atomic_load(&s->is_started) && snapshots_stuck(s->snapshots);
	if (total > 0)
		set_health(out, HEALTH_CATCHING_UP, "catching up: %" PRIu64 " %% of %.1f MB copied",
			   taken < total ? taken * 100 / total : 100, (double)total / 1e6);
	else if (stuck)
		set_health(
			out, HEALTH_DISK_FULL,
			"this node cannot catch up: its disk seems full; free space for a second "
			"copy of the store");
	else if (!store_complete(s))
		set_health(out, HEALTH_CATCHING_UP,
			   "catching up: %" PRIu64 " of %" PRIu64 " log entries applied",
			   mvcc_applied(s->mvcc), raft->log_last);
	return total > 0 || stuck || !store_complete(s);
}

/* Writes the health text for a full disk that limits the whole cluster's writes. */
static void describe_full_disk(const struct store *s, const struct cluster_status *shown,
			       struct store_status *out)
{
	uint64_t id = atomic_load(&s->monitors.disks.fullest_member);
	const struct member *m = members_find(&shown->members, id);
	const char *other = id == shown->id ? shown->name : "another member";
	if (atomic_load(&s->monitors.disks.lacks_quorum)) {
		set_health(
			out, HEALTH_QUORUM_FULL,
			"no quorum has free space: "
			"%s is full, and too few other members answer; free space on its disk, or "
			"start the members that are down",
			m ? m->who.name : other);
		return;
	}
	set_health(
		out, HEALTH_DISK_FULL,
		"disk is nearly full: %s can store only %" PRIu64
		" KiB of new data; free space on its disk, or delete files from this file system",
		m ? m->who.name : other, (uint64_t)atomic_load(&s->monitors.disks.left) / 1024);
}

/* Describes a member whose disk is full, but does not limit the cluster's writes, because a
 * majority has space. Returns false if there is none. */
static bool describe_full_member(const struct store *s, const struct cluster_status *shown,
				 struct store_status *out)
{
	const struct member *m =
		members_find(&shown->members, atomic_load(&s->monitors.disks.full_member));
	if (m && m->id == shown->id)
		set_health(out, HEALTH_DISK_FULL,
			   "disk is nearly full: %s %s; remove other files from its disk",
			   m->who.name,
			   atomic_load(&s->monitors.disks.left_out)
				   ? "refuses its own saves, but the others continue"
				   : "is using its reserve");
	else if (m)
		set_health(out, HEALTH_MEMBER_FULL,
			   STORE_WARNING "%s is full: free space on its disk", m->who.name);
	return m;
}

static void describe_stall(struct store *s, struct store_status *out)
{
	if (atomic_load(&s->monitors.stall.state) == STALL_NODE)
		set_health(out, HEALTH_BEHIND,
			   "this node has fallen behind, so it refuses changes; check its disk and "
			   "its network");
	else
		set_health(out, HEALTH_COMMITS_STALLED,
			   "commits have stalled: no quorum has stored a write within timeout=, so "
			   "changes are refused; tallyctl status shows whether a voter is still "
			   "catching up, or a disk hangs");
}

static void describe_stalled_disk(struct store_status *out)
{
	set_health(out, HEALTH_DISK_STALLED,
		   "this node's disk has stalled: it has completed no write for over %d s; "
		   "check the device and its free space",
		   STORE_STALL_S);
}

/* Writes a health message and returns true if the other of two voters has a hung disk. */
static bool describe_hung_partner(struct store *s, const struct raft_status *raft,
				  const struct cluster_status *shown, struct store_status *out)
{
	const struct members *m = &shown->members;
	if (m->count != 2 || m->raft.voters_count != 2 ||
	    (raft->leader != 0 && !store_is_stalled(s)))
		return false;
	const struct member *other = &m->table[m->table[0].id == shown->id];
	pthread_mutex_lock(&s->status.mutex);
	const struct reporter *r = report_monitor_find(&s->monitors.reports, other->id);
	const bool hangs = r && r->report.health_code == HEALTH_DISK_STALLED &&
			   shown->at_ns - r->at_ns < OVERVIEW_DOWN_NS;
	pthread_mutex_unlock(&s->status.mutex);
	if (hangs)
		set_health(out, raft->leader == 0 ? HEALTH_NO_LEADER : HEALTH_COMMITS_STALLED,
			   "%s: the disk of %s hangs; repair it, or see: tallyctl member down %s",
			   raft->leader == 0 ? "no leader" : "commits have stalled",
			   other->who.name, shell_word(other->who.name).text);
	return hangs;
}

/* Writes a warning and returns true until the operator has deleted data that a force overruled. */
static bool describe_kept_changes(struct store *s, struct store_status *out)
{
	const unsigned number = atomic_load(&s->old.overruled);
	if (number != 0)
		set_health(out, HEALTH_KEPT_CHANGES,
			   STORE_WARNING
			   "after a possible split brain, " DATADIR_KEPT_PREFIX
			   "%u in this node's DATA has a change that the cluster lacks; "
			   "see \"Kept data\" in tallyctl help failures",
			   number);
	return number != 0;
}

/* Sets the health to the most serious problem, or "ok". */
static void describe_health(struct store *s, const struct raft_status *raft,
			    const struct cluster_status *shown, const struct mvcc_stats *mvcc,
			    struct store_status *out)
{
	int error = atomic_load(&s->health.disk_error);
	uint64_t diverged = atomic_load(&s->monitors.hashes.diverged);
	if (loop_guard_health(s, out->health, sizeof(out->health)))
		out->health_code = atomic_load(&s->health.boot_verdict) == GUARD_CLONE
					   ? HEALTH_REFUSED
					   : HEALTH_JOINING;
	else if (diverged != 0)
		set_health(out, HEALTH_DIVERGED,
			   "diverged at index %" PRIu64 ": this node's data differs from the "
			   "majority's; it has stopped participating",
			   diverged);
	else if (describe_damage(s, out))
		return;
	else if (error == -EPROTONOSUPPORT)
		set_health(out, HEALTH_LOG_TOO_OLD, STORE_LOG_TOO_OLD);
	else if (error < 0)
		set_health(out, HEALTH_DISK_FAILED,
			   "this node's disk failed: %s; it has stopped participating",
			   strerror(-error));
	else if (atomic_load(&s->health.disk_stalls) &&
		 atomic_load(&s->monitors.disks.full_member) != shown->id)
		describe_stalled_disk(out);
	else if (describe_hung_partner(s, raft, shown, out))
		return;
	else if (raft->leader == 0 && describe_secrets(s, shown, out))
		return;
	else if (shown->unresolved[0])
		set_health(out, HEALTH_UNRESOLVED,
			   "%sthe host name of the member address %s does not resolve",
			   raft->leader == 0 ? "no leader: " : "", shown->unresolved);
	else if (shown->health[0])
		set_health(out, shown->health_code, "%s", shown->health);
	else if (raft->leader == 0 && shown->members.raft.voters_count == 1)
		set_health(out, HEALTH_NO_LEADER, "no leader: waiting for the only voter");
	else if (raft->leader == 0)
		set_health(out, HEALTH_NO_LEADER,
			   "no leader: a majority of the %u members does not answer",
			   shown->members.raft.voters_count);
	else if (catch_up_describe(s, raft, out))
		return;
	else if (clock_monitor_health(&s->monitors.clocks, out->health, sizeof(out->health)))
		out->health_code = HEALTH_WRONG_CLOCK;
	else if (admission_disk_is_full(&s->admission))
		describe_full_disk(s, shown, out);
	else if (admission_check_quorum(&s->admission) == -ETIMEDOUT)
		describe_stall(s, out);
	else if (quota_is_reached(&s->admission, mvcc))
		set_health(out, HEALTH_QUOTA_REACHED,
			   "quota reached: %" PRIu64 " bytes of live data, quota=%" PRIu64
			   "; delete files or raise quota=",
			   mvcc->live_bytes + mvcc->pinned_bytes, s->config.quota);
	else if (!describe_full_member(s, shown, out) && !describe_kept_changes(s, out))
		out->health_code = history_health(s, out->health);
}

void store_watch_keeper(struct store *s, bool (*is_dead)(void))
{
	s->health.keeper_is_dead = is_dead;
}

/* Warns if the keeper, the process that holds the mount open across restarts, has died. */
static void describe_keeper(struct store *s, struct store_status *out)
{
	bool (*is_dead)(void) = s->health.keeper_is_dead;

	if (is_dead && health_is_ok(out->health_code) && is_dead())
		set_health(out, HEALTH_KEEPER_DEAD, STORE_KEEPER_DEAD);
}

/* Warns of unsaved files. Every user can read this text, so it has no path. */
static void describe_unsaved(struct store *s, struct store_status *out)
{
	const struct unsaved_counts counts = unsaved_writer_counts(s->health.unsaved);
	char refused[64] = "";

	if (counts.kept == 0 || !health_is_ok(out->health_code))
		return;
	if (counts.refused)
		snprintf(refused, sizeof(refused), ", and had no space for %u more",
			 counts.refused);
	set_health(out, HEALTH_UNSAVED,
		   STORE_WARNING
		   "this node keeps %u unsaved file%s%s; run `tallyctl unsaved` on %s",
		   counts.kept, counts.kept == 1 ? "" : "s", refused, s->author_node);
}

/* Appends a warning to any health message while reads may be stale. */
static void describe_reads(struct store *s, struct store_status *out)
{
	size_t used = strlen(out->health);
	if (!s->config.degraded_serial || !store_cut_off(s))
		return;
	if (health_is_ok(out->health_code))
		out->health_code = HEALTH_STALE_READS;
	snprintf(out->health + used, sizeof(out->health) - used,
		 "; reads are answered from this node's own state, which may be stale");
}

static const char *role_name(const struct raft_status *raft)
{
	if (raft->role == RAFT_FOLLOWER && raft->learner)
		return "learner";
	return raft->role == RAFT_PRECANDIDATE ? "candidate" : raft_role_name(raft->role);
}

void store_status(struct store *s, struct store_status *out)
{
	struct raft_status raft;
	struct mvcc_stats mvcc;
	struct wal_writer_stats wal = {0};
	struct peer_stats net = {0};
	struct cluster_status shown;

	pthread_mutex_lock(&s->status.mutex);
	raft = s->status.raft;
	shown = s->status.cluster;
	pthread_mutex_unlock(&s->status.mutex);
	mvcc_stats(s->mvcc, &mvcc);
	if (atomic_load(&s->is_started))
		wal_writer_stats(s->writer, &wal);
	if (s->net)
		peer_net_stats(s->net, &net);
	const struct member *leader = members_find(&shown.members, raft.leader);
	*out = (struct store_status){
		.id = shown.id,
		.term = raft.term,
		.revision = mvcc_revision(s->mvcc),
		.compact_revision = mvcc_compact_revision(s->mvcc),
		.raft_index = raft.log_last,
		.commit_index = raft.commit,
		.applied_index = mvcc_applied(s->mvcc),
		.keys = mvcc.keys,
		.db_bytes = mvcc.db_bytes,
		.used_bytes = mvcc.used_bytes,
		.history_bytes =
			sub_or_zero(disk_used_by_store(&mvcc), mvcc.live_bytes + mvcc.pinned_bytes),
		.deleted_revision = mvcc.compacted,
		.wal_bytes = wal.bytes,
		.cluster_id = shown.cluster_id,
		.alone = shown.alone,
		.frames_foreign = net.foreign,
		.frames_malformed = net.malformed,
		.frames_unsealed = net.unsealed,
		.frames_forged = net.forged,
		.frames_replayed = net.replayed,
		.requests_refused = atomic_load(&s->counts.requests_refused),
		.requests_replayed = atomic_load(&s->counts.requests_replayed),
	};
	memcpy(out->name, shown.name, sizeof(out->name));
	snprintf(out->silent, sizeof(out->silent), "%s", shown.silent[0] ? shown.silent : "none");
	snprintf(out->role, sizeof(out->role), "%s", role_name(&raft));
	snprintf(out->leader, sizeof(out->leader), "%s", leader ? leader->who.name : "none");
	if (s->mirror)
		mirror_io_status(s, out);
	else
		describe_health(s, &raft, &shown, &mvcc, out);
	history_describe_erasure(s, out);
	describe_keeper(s, out);
	describe_unsaved(s, out);
	describe_reads(s, out);
}

struct store_ids store_ids(struct store *s)
{
	pthread_mutex_lock(&s->status.mutex);
	const struct store_ids ids = {.cluster = s->status.cluster.cluster_id,
				      .member = s->status.cluster.id,
				      .leader = s->status.raft.leader,
				      .term = s->status.raft.term};
	pthread_mutex_unlock(&s->status.mutex);
	return ids;
}

int64_t store_contact_ns(struct store *s)
{
	return atomic_load(&s->status.contact_ns);
}

/* Until a member has been current since its start, only its newest revision shows its age. */
static double seconds_since_current(struct store *s)
{
	const int64_t current_ns = atomic_load(&s->status.current_ns);
	const int64_t age_ns = current_ns ? clock_mono_ns() - current_ns
					  : llabs(clock_wall_ns() - mvcc_last_time(s->mvcc));
	return (double)age_ns / NS_PER_S;
}

void store_count_refused(struct store *s, enum refused_reason reason)
{
	atomic_fetch_add(reason == REFUSED_REPLAY ? &s->counts.requests_replayed
						  : &s->counts.requests_refused,
			 1);
}

void store_count_failed_read(struct store *s)
{
	atomic_fetch_add(&s->counts.failed_reads, 1);
}

uint64_t store_failed_reads(struct store *s)
{
	return atomic_load(&s->counts.failed_reads);
}

/* Lists the revisions of `publish --confirm` that the cluster will undo unless they are confirmed.
 * Each has a pending rollback (a draft) to the revision just before it. */
static void status_unconfirmed(struct store *s, struct writer *out)
{
	struct drafts drafts;
	char list[DRAFTS_MAX * 21 + 1]; /* A space and up to 20 digits each. */
	size_t size = 0;

	draft_cache_get(apply_drafts(s->apply), &drafts);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].undo_ns != 0)
			size += (size_t)snprintf(list + size, sizeof(list) - size, " %" PRIu64,
						 drafts.all[i].revision + 1);
	if (size > 0)
		writer_line(out, "unconfirmed:%s", list);
}

static void write_clock_offset(struct writer *out, const char *name, int64_t offset_ns)
{
	char text[STORE_NAME_MAX + 32];
	int size = snprintf(text, sizeof(text), " %s=%+.3f", name, (double)offset_ns / 1e9);
	writer_raw(out, text, (size_t)size);
}

/* Writes the line of @status that shows how far each clock is ahead of the cluster's time. */
static void write_clock_offsets(struct store *s, struct writer *out)
{
	const struct clocks_now now = clocks_read();
	int64_t least_ns, most_ns, wall_ns;
	pthread_mutex_lock(&s->status.mutex);
	const struct clocks clocks = s->monitors.clocks.published;
	const struct cluster_status shown = s->status.cluster;
	pthread_mutex_unlock(&s->status.mutex);
	const struct members *m = &shown.members;
	bool known = clocks_agree(&clocks, &m->raft, shown.id, now, &least_ns, &most_ns);
	const char *head = known ? "clock_offsets:" : "clock_offsets: unknown";
	writer_raw(out, head, strlen(head));
	for (uint32_t i = 0; known && i < m->count; i++) {
		uint64_t id = m->table[i].id;
		if (id == shown.id)
			write_clock_offset(out, m->table[i].who.name, now.wall_ns - least_ns);
		else if (raft_members_has(&m->raft, id) &&
			 clocks_of(&clocks, id, now.mono_ns, &wall_ns))
			write_clock_offset(out, m->table[i].who.name, wall_ns - least_ns);
	}
	writer_u8(out, '\n');
}

const char *store_consistency(const struct store_config *config)
{
	return config->serial ? "serial" : config->leased ? "leased" : "linearizable";
}

void store_status_text(struct store *s, struct writer *out)
{
	struct store_status t;
	store_status(s, &t);
	writer_line(out, "name: %s", t.name);
	writer_line(out, "id: %016" PRIx64, t.id);
	writer_line(out, "role: %s", t.role);
	writer_line(out, "leader: %s", t.leader);
	writer_line(out, "term: %" PRIu64, t.term);
	writer_line(out, "revision: %" PRIu64, t.revision);
	writer_line(out, "compact_revision: %" PRIu64, t.compact_revision);
	writer_line(out, "raft_index: %" PRIu64, t.raft_index);
	writer_line(out, "commit_index: %" PRIu64, t.commit_index);
	writer_line(out, "applied_index: %" PRIu64, t.applied_index);
	writer_line(out, "keys: %" PRIu64, t.keys);
	writer_line(out, "db_bytes: %" PRIu64, t.db_bytes);
	writer_line(out, "wal_bytes: %" PRIu64, t.wal_bytes);
	writer_line(out, "consistency: %s", store_consistency(&s->config));
	writer_line(out, "degraded: %s", s->config.degraded_serial ? "serial" : "fail");
	writer_line(out, "cluster_id: %016" PRIx64, t.cluster_id);
	writer_line(out, "version: %s", TALLYFS_VERSION);
	writer_line(out, "health: %s", t.health);
	writer_line(out, "used_bytes: %" PRIu64, t.used_bytes);
	writer_line(out, "deleted_revision: %" PRIu64, t.deleted_revision);
	writer_line(out, "frames_foreign: %" PRIu64, t.frames_foreign);
	writer_line(out, "frames_malformed: %" PRIu64, t.frames_malformed);
	writer_line(out, "frames_unsealed: %" PRIu64, t.frames_unsealed);
	writer_line(out, "frames_forged: %" PRIu64, t.frames_forged);
	writer_line(out, "frames_replayed: %" PRIu64, t.frames_replayed);
	writer_line(out, "requests_refused: %" PRIu64, t.requests_refused);
	writer_line(out, "requests_replayed: %" PRIu64, t.requests_replayed);
	writer_line(out, "health_code: %s", health_name(t.health_code));
	writer_line(out, "history_bytes: %" PRIu64, t.history_bytes);
	if (s->config.leased)
		writer_line(out, "read_lease: %s",
			    read_lease_is_valid(&s->read_lease, &(uint64_t){0}) ? "held" : "none");
	store_owners_status(s, out);
	if (s->mirror) {
		mirror_status_text(s->mirror, out);
		return;
	}
	status_unconfirmed(s, out);
	write_clock_offsets(s, out);
	writer_line(out, "silent: %s", t.silent);
	writer_line(out, "seconds_since_current: %.1f", seconds_since_current(s));
}

bool store_complete(struct store *s)
{
	return s->mirror ? mirror_complete(s->mirror) : atomic_load(&s->catch_up.complete);
}

void store_progress(struct store *s, struct store_progress *out)
{
	struct peer_stats net = {0};
	struct store_status status;
	uint64_t taken = 0, total = 0;
	if (s->mirror) {
		mirror_io_progress(s, out);
		return;
	}
	store_status(s, &status);
	if (s->net)
		peer_net_stats(s->net, &net);
	if (atomic_load(&s->is_started))
		snapshots_taken(s->snapshots, &taken, &total);
	*out = (struct store_progress){.complete = store_complete(s),
				       .joins = s->catch_up.joins && !s->old.found,
				       .heard = net.received > 0};
	out->unchecked = atomic_load(&s->health.boot_unchecked) &&
			 atomic_load(&s->health.boot_verdict) != GUARD_CLONE;
	memcpy(out->health, status.health, sizeof(out->health));
	pthread_mutex_lock(&s->status.mutex);
	out->begins = s->status.cluster.begins;
	out->elects =
		!s->catch_up.joins && atomic_load(&s->is_started) && s->status.raft.leader == 0;
	/* The sum means nothing. It only has to change whenever the startup advances. */
	out->moved = s->status.cluster.id + s->status.raft.leader + status.applied_index + taken;
	pthread_mutex_unlock(&s->status.mutex);
}

/* --- status reports --- */

/* Fills in the status report that this node sends to the other members. */
static void build_own_report(struct store *s, struct member_report *r)
{
	struct store_status status;
	store_status(s, &status);
	*r = (struct member_report){.version = TALLYFS_VERSION,
				    .complete = store_complete(s),
				    .health_code = status.health_code,
				    .alone = status.alone,
				    .revision = status.revision,
				    .commit_index = status.commit_index > status.applied_index
							    ? status.commit_index
							    : status.applied_index,
				    .applied_index = status.applied_index,
				    .data_bytes = status.db_bytes + status.wal_bytes,
				    .disk_free_bytes = atomic_load(&s->monitors.disks.own_free),
				    .disk_bytes = atomic_load(&s->monitors.disks.own_size)};
	snprintf(r->role, sizeof(r->role), "%s", status.role);
	snprintf(r->health, sizeof(r->health), "%s", status.health);
	if (atomic_load(&s->is_started))
		snapshots_taken(s->snapshots, &r->snapshot_taken_bytes, &r->snapshot_bytes);
	member_report_set_options(r, &s->config);
	ext_node_report(s->loop.ext, r);
	memcpy(r->etcd_url, s->config.etcd_url, sizeof(r->etcd_url));
	r->timer_delay_ms = s->monitors.timer_delay.median_ms;
	r->disk_delay_ms = s->monitors.disk_delay.median_ms;
	r->majority_us = s->monitors.contacts.majority_us;
	r->commits_stalled = atomic_load(&s->monitors.stall.state) == STALL_CLUSTER;
	r->certificate_expires_s = store_certificate_expiry(s);
	r->backup_s = atomic_load(&s->health.backup_s);
	snprintf(r->consistency, sizeof(r->consistency), "%s",
		 s->config.witness ? "" : store_consistency(&s->config));
	memcpy(r->client, s->config.client, sizeof(r->client));
	pthread_mutex_lock(&s->status.mutex);
	r->links_count = s->monitors.reports.links_count;
	memcpy(r->links, s->monitors.reports.links, sizeof(r->links));
	r->matches_count =
		s->status.raft.role == RAFT_LEADER ? (uint8_t)s->status.raft.members_count : 0;
	for (unsigned i = 0; i < r->matches_count; i++) {
		r->matches[i].id = s->status.raft.members[i].id;
		r->matches[i].index = s->status.raft.members[i].match;
	}
	pthread_mutex_unlock(&s->status.mutex);
}

/* Returns the members to show. Until this node is among them, those it last reported to. */
static const struct members *overview_member_list(const struct store *s)
{
	return members_find(&s->status.cluster.members, s->status.cluster.id)
		       ? &s->status.cluster.members
		       : &s->monitors.reports.reported_to;
}

/* Returns how far a member's clock is ahead of the cluster's time, or OVERVIEW_UNKNOWN. If no
 * majority's clocks are known, this node's clock stands in for the cluster's time. */
static int64_t overview_clock_ahead(const struct store *s, uint64_t id, struct clocks_now now)
{
	int64_t agreed_ns = now.wall_ns, most_ns, wall_ns = now.wall_ns;
	clocks_agree(&s->monitors.clocks.published, &s->status.cluster.members.raft,
		     s->status.cluster.id, now, &agreed_ns, &most_ns);
	return id == s->status.cluster.id ||
			       clocks_of(&s->monitors.clocks.published, id, now.mono_ns, &wall_ns)
		       ? wall_ns - agreed_ns
		       : OVERVIEW_UNKNOWN;
}

/* Fills in one member's row of the overview. The caller holds the status mutex. */
static void overview_describe(struct store *s, const struct member *m, struct clocks_now now,
			      struct overview_member *out)
{
	const struct reporter *r = report_monitor_find(&s->monitors.reports, m->id);
	*out = (struct overview_member){.id = m->id,
					.who = m->who,
					.voter = members_is_voter(overview_member_list(s), m->id),
					.heard_ns = OVERVIEW_UNKNOWN,
					.clock_ahead_ns = overview_clock_ahead(s, m->id, now)};
	if (liveness_ever_heard(&s->status.cluster.heard, m->id))
		out->heard_ns = liveness_ago_ns(&s->status.cluster.heard, m->id, now.mono_ns);
	else if (r)
		out->heard_ns = now.mono_ns - r->at_ns;
	/* Leave out a member's status report if it is much older than the member's last frame. It
	 * then describes an earlier run of that member. */
	if (r && now.mono_ns - r->at_ns - out->heard_ns < OVERVIEW_DOWN_NS)
		out->report = r->report;
}

static int overview_compare_names(const void *a, const void *b)
{
	const struct overview_member *x = a, *y = b;
	return strcmp(x->who.name, y->who.name);
}

struct overview *store_overview(struct store *s)
{
	struct overview *out = xmalloc(sizeof(*out));
	pthread_mutex_lock(&s->status.mutex);
	const struct members *members = overview_member_list(s);
	const struct clocks_now now = {clock_mono_ns(), clock_wall_ns()};
	const struct member *self = members_find(members, s->status.cluster.id);
	struct member stranger = {.id = s->status.cluster.id};
	out->cluster_id = s->status.cluster.cluster_id;
	out->leader = s->status.raft.leader;
	out->count = 1;
	memcpy(out->node, s->status.cluster.name, sizeof(out->node));
	memcpy(stranger.who.name, s->status.cluster.name, sizeof(stranger.who.name));
	/* This node always has a row, even if it is no member (a mirror, or not admitted yet). */
	overview_describe(s, self ? self : &stranger, now, &out->members[0]);
	for (const struct member *m = members->table; m < members->table + members->count; m++)
		if (strcmp(m->who.name, out->node) != 0 && members_find(members, m->id))
			overview_describe(s, m, now, &out->members[out->count++]);
	pthread_mutex_unlock(&s->status.mutex);
	if (s->mirror) {
		struct store_status mirror;
		mirror_io_status(s, &mirror);
		memcpy(out->node, mirror.name, sizeof(out->node));
		memcpy(out->members[0].who.name, mirror.name, sizeof(out->node));
	}
	out->members[0].heard_ns = 0;
	build_own_report(s, &out->members[0].report);
	qsort(out->members, out->count, sizeof(out->members[0]), overview_compare_names);
	return out;
}

void loop_send_report(struct store *s, int64_t now_ns)
{
	struct report_monitor *reports = &s->monitors.reports;
	uint64_t leader = store_complete(s) ? s->status.raft.leader : 0;
	struct member_report own;
	if (!report_monitor_begin(reports, membership_newest(s->membership), leader, now_ns))
		return;
	report_monitor_sample_links(reports, &s->monitors.contacts, now_ns);
	build_own_report(s, &own);
	report_monitor_send(reports, &own);
}

void store_send_report(struct store *s, struct member_report *out)
{
	build_own_report(s, out);
	if (s->net)
		report_monitor_send(&s->monitors.reports, out);
}

/* --- metrics --- */

static void collect_peer_metrics(const struct raft_status *raft, const struct members *members,
				 struct store_metrics *out)
{
	for (uint32_t i = 0; i < raft->members_count && out->peers_count < STORE_MEMBERS_MAX; i++) {
		const struct raft_progress *p = &raft->members[i];
		const struct member *m = members_find(members, p->id);
		struct store_peer *peer = &out->peers[out->peers_count++];
		*peer = (struct store_peer){
			.voter = p->voter, .recent = p->recent, .match = p->match};
		snprintf(peer->name, sizeof(peer->name), "%s", m ? m->who.name : "?");
	}
}

static void collect_raft_metrics(struct store *s, struct store_metrics *out)
{
	pthread_mutex_lock(&s->status.mutex);
	const struct raft_status raft = s->status.raft;
	const struct members members = s->status.cluster.members;
	pthread_mutex_unlock(&s->status.mutex);
	out->leads = raft.role == RAFT_LEADER;
	out->has_leader = raft.leader != 0;
	out->voter = raft.members_count > 0 && !raft.learner;
	out->elections_begun = raft.counters.elections;
	out->leaders_seen = raft.counters.leader_changes;
	out->read_rounds_begun = atomic_load(&s->counts.read_rounds);
	out->read_index_requests = atomic_load(&s->counts.read_index_requests);
	collect_peer_metrics(&raft, &members, out);
}

static void collect_log_metrics(struct store *s, struct store_metrics *out)
{
	struct wal_writer_stats wal = {0};
	if (atomic_load(&s->is_started))
		wal_writer_stats(s->writer, &wal);
	out->saves_made = wal.saves;
	out->syncs_made = wal.syncs;
	out->log_writes = wal.durations;
}

static void collect_net_metrics(struct store *s, struct store_metrics *out)
{
	struct peer_stats net = {0};
	if (s->net)
		peer_net_stats(s->net, &net);
	out->frames_sent = net.sent;
	out->frames_received = net.received;
	out->frames_dropped = net.dropped;
	out->frames_stale = net.stale;
}

void store_metrics(struct store *s, struct store_metrics *out)
{
	struct mvcc_stats mvcc;
	char text[STORE_HEALTH_BYTES];
	*out = (struct store_metrics){.quota_bytes = s->config.quota};
	store_status(s, &out->status);
	collect_raft_metrics(s, out);
	collect_log_metrics(s, out);
	collect_net_metrics(s, out);
	mvcc_stats(s->mvcc, &mvcc);
	out->live_bytes = mvcc.live_bytes;
	out->history_ns = history_age_ns(s->mvcc);
	out->seconds_since_current = seconds_since_current(s);
	out->member_full = atomic_load(&s->monitors.disks.full_member) != 0;
	out->history_short = history_health(s, text) != HEALTH_OK;
	mvcc_commit_durations(s->mvcc, &out->commits);
	histogram_read(&s->counts.applies, &out->applies);
	out->leased_reads = atomic_load(&s->counts.leased_reads);
	out->barriers_asked = atomic_load(&s->counts.barriers);
	out->commands_submitted = atomic_load(&s->counts.commands);
	inflight_counts(s->pending, &out->reads_pending, &out->writes_pending);
	out->watchers = watch_count(s->watch);
}

void store_set_certificate_expiry(struct store *s, uint64_t expires_s)
{
	atomic_store(&s->health.certificate_expires_s, expires_s);
}

void store_set_backup_time(struct store *s, uint64_t backup_s)
{
	atomic_store(&s->health.backup_s, backup_s);
}

uint64_t store_certificate_expiry(struct store *s)
{
	return atomic_load(&s->health.certificate_expires_s);
}
