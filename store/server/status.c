#include "store/server/internal.h"
#include "store/state/draft.h"

#include "base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Frames that this node refused so lately say why there is no leader. */
#define REFUSED_LATELY_NS INT64_C(5000000000)

static bool lately(const struct standing *shown, int64_t at_ns)
{
	return at_ns != 0 && shown->at_ns - at_ns < REFUSED_LATELY_NS;
}

/* Two nodes with different keys refuse each other's frames. False: they do not. */
static bool describe_keys(const struct store *s, const struct standing *shown,
			  struct store_status *out)
{
	const char *why = NULL;
	if (lately(shown, shown->forged_ns))
		why = "their secret= differs from the one of this node";
	else if (lately(shown, shown->unsealed_ns))
		why = s->config.secret ? "this node has a secret=, and they have none"
				       : "they have a secret=, and this node has none";
	if (why)
		snprintf(out->health, sizeof(out->health),
			 "no leader: other nodes refuse this node's messages: %s", why);
	return why;
}

static const char *damage_advice(const struct store *s)
{
	return s->net ? STORE_DAMAGED_ADVICE
		      : "stop this node and run `tallyctl recover DATA`, which names what is lost";
}

void store_note_damage(struct store *s)
{
	if (!atomic_exchange(&s->damaged, true))
		log_error("the store in %s is damaged: something in it fails its checks; %s",
			  s->config.data, damage_advice(s));
}

/* It goes on for what can be read. */
static bool describe_damage(struct store *s, struct store_status *out)
{
	char key[MVCC_DAMAGED_BYTES];
	bool found = mvcc_damaged(s->mvcc, key);
	if (found)
		snprintf(out->health, sizeof(out->health),
			 "this node's store is damaged: '%s' fails its checks; %s", key,
			 s->net ? STORE_DAMAGED_ADVICE : "delete it, or write it anew");
	else if (atomic_load(&s->damaged))
		snprintf(out->health, sizeof(out->health),
			 "this node's store is damaged: something in it fails its checks; %s",
			 damage_advice(s));
	return found || atomic_load(&s->damaged);
}

static void describe_room(const struct store *s, const struct standing *shown,
			  struct store_status *out)
{
	uint64_t id = atomic_load(&s->room_member);
	const struct member *m = members_find(&shown->members, id);
	const char *other = id == shown->id ? shown->name : "another member";
	snprintf(out->health, sizeof(out->health),
		 "disk is nearly full: %s has room for %" PRIu64
		 " KiB of new data; remove other files from its disk, or files from this file "
		 "system",
		 m ? m->who.name : other, (uint64_t)atomic_load(&s->room_left) / 1024);
}

static void describe_health(struct store *s, const struct raft_status *raft,
			    const struct standing *shown, const struct mvcc_stats *mvcc,
			    struct store_status *out)
{
	int error = atomic_load(&s->disk_error);
	uint64_t diverged = atomic_load(&s->diverged);
	if (loop_boots_health(s, out->health, sizeof(out->health)))
		return;
	if (diverged != 0)
		snprintf(
			out->health, sizeof(out->health),
			"diverged at index %" PRIu64
			": this node holds something else than the majority; it takes no more part",
			diverged);
	else if (describe_damage(s, out))
		return;
	else if (error < 0)
		snprintf(out->health, sizeof(out->health),
			 "this node's disk failed: %s; it takes no more part", strerror(-error));
	else if (atomic_load(&s->disk_stalls) && !room_is_short(s))
		snprintf(out->health, sizeof(out->health),
			 "this node's disk has stalled: it has taken no write for over %d s; check "
			 "the device and its free space",
			 STORE_STALL_S);
	else if (raft->leader == 0 && describe_keys(s, shown, out))
		return;
	else if (shown->unresolved[0])
		snprintf(out->health, sizeof(out->health),
			 "%sthe host name of the member address %s does not resolve",
			 raft->leader == 0 ? "no leader: " : "", shown->unresolved);
	else if (shown->health[0])
		snprintf(out->health, sizeof(out->health), "%s", shown->health);
	else if (raft->leader == 0)
		snprintf(out->health, sizeof(out->health),
			 "no leader: a majority of the %u members does not answer",
			 shown->members.raft.voters_count);
	else if (catch_up_describe(s, raft, out->health, sizeof(out->health)))
		return;
	else if (timekeeping_health(s, out->health, sizeof(out->health)))
		return;
	else if (room_is_short(s))
		describe_room(s, shown, out);
	else if (quota_is_reached(s, mvcc))
		snprintf(out->health, sizeof(out->health),
			 "quota reached: %" PRIu64 " bytes of live data, quota=%" PRIu64
			 "; deleting works",
			 mvcc->live_bytes + mvcc->pinned_bytes, s->config.quota);
	else
		snprintf(out->health, sizeof(out->health), "ok");
}

/* Whatever the reason is. */
static void describe_reads(struct store *s, const struct raft_status *raft,
			   struct store_status *out)
{
	size_t used = strlen(out->health);
	if (raft->leader == 0 && s->config.degraded_serial && store_cut_off(s))
		snprintf(out->health + used, sizeof(out->health) - used,
			 "; reads are answered from this node's own state, which may be old");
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
	struct standing shown;

	pthread_mutex_lock(&s->status_mutex);
	raft = s->status;
	shown = s->shown;
	pthread_mutex_unlock(&s->status_mutex);
	mvcc_stats(s->mvcc, &mvcc);
	if (atomic_load(&s->takes_part))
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
		.deleted_revision = mvcc.compacted,
		.wal_bytes = wal.bytes,
		.cluster_id = shown.cluster_id,
		.frames_foreign = net.foreign,
		.frames_malformed = net.malformed,
		.frames_unsealed = net.unsealed,
		.frames_forged = net.forged,
		.frames_replayed = net.replayed,
		.requests_refused = atomic_load(&s->requests_refused),
		.requests_replayed = atomic_load(&s->requests_replayed),
	};
	memcpy(out->name, shown.name, sizeof(out->name));
	snprintf(out->silent, sizeof(out->silent), "%s", shown.silent[0] ? shown.silent : "none");
	snprintf(out->role, sizeof(out->role), "%s", role_name(&raft));
	snprintf(out->leader, sizeof(out->leader), "%s", leader ? leader->who.name : "none");
	describe_health(s, &raft, &shown, &mvcc, out);
	describe_reads(s, &raft, out);
}

void store_count_refused(struct store *s, bool replayed)
{
	atomic_fetch_add(replayed ? &s->requests_replayed : &s->requests_refused, 1);
}

/* The revisions of `publish --confirm` that the cluster is going to undo. */
static void status_unconfirmed(struct store *s, struct writer *out)
{
	struct drafts drafts;
	char list[DRAFTS_MAX * 21 + 1];
	size_t size = 0;

	draft_cache_get(apply_drafts(s->apply), &drafts);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].undo_ns != 0)
			size += (size_t)snprintf(list + size, sizeof(list) - size, " %" PRIu64,
						 drafts.all[i].revision + 1);
	if (size > 0)
		writer_line(out, "unconfirmed:%s", list);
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
	if (s->config.leased)
		writer_line(out, "read_lease: %s",
			    read_lease_holds(&s->read_lease, &(uint64_t){0}) ? "held" : "none");
	status_unconfirmed(s, out);
	timekeeping_text(s, out);
	writer_line(out, "silent: %s", t.silent);
}
