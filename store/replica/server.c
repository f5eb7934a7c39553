/* server.c: opens and closes a node, connects its components, and implements most of store.h. A
 * barrier waits until the local store has all writes that completed before it. A mirror is a
 * read-only node without Raft. For held saves, see hold_sync.c. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/random.h"
#include "base/shell_word.h"
#include "store/mvcc/copy.h"
#include "store/command/blocking_op.h"
#include "store/datadir.h"
#include "store/recovery/set_aside.h"
#include "store/recovery/startup_check.h"
#include "store/recovery/too_old.h"
#include "store/replica/internal.h"
#include "store/tables/lock.h"
#include "base/thread.h"
#include "store/owners/id_map.h"
#include "store/replica/unsaved_writer.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define LOG_CACHE_BYTES (16u << 20)
#define UNCOMMITTED_BYTES_MAX (64u << 20)
#define INFLIGHT_APPENDS_MAX 64
#define PACE_MS 5
/* The id of a read index request holds the node's boot count from this bit up, and a counter in the
 * lower bits. */
#define EPOCH_SHIFT 40
/* How long a leader that stops waits for another member to take over. */
#define HAND_OVER_NS NS_PER_S

static const char *keep_string(struct store *s, int slot, const char *text)
{
	s->strings[slot] = text ? xstrdup(text) : NULL;
	return s->strings[slot];
}

/* Copies the configuration, with the strings that the caller may free. */
static void keep_config(struct store *s, const struct store_config *config)
{
	s->config = *config;
	s->config.data = keep_string(s, 0, config->data);
	s->config.name = keep_string(s, 1, config->name);
	s->config.listen = keep_string(s, 2, config->listen);
}

/* Returns the size of a log segment, which is smaller on a small disk. */
static uint32_t store_segment_bytes(const struct store *s)
{
	struct statvfs disk;
	return statvfs(s->config.data, &disk) == 0
		       ? disk_segment_bytes(disk.f_blocks * disk.f_frsize)
		       : WAL_SEGMENT_BYTES;
}

/* Opens the Raft log, which also yields the boot epoch: the id of this run of the node. */
static int open_log(struct store *s, struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	snprintf(dir, sizeof(dir), "%s/wal", s->config.data);
	struct wal_config config = {
		.dir = dir, .cluster_id = s->identity.cluster_id, .node_id = s->identity.id};
	config.boot_random = (uint32_t)random_nonzero() | 1; /* 0 would mean no random part. */
	config.segment_bytes = store_segment_bytes(s);
	int rc = wal_open(&config, &s->wal, why);
	s->old.unreadable = rc == -EBADMSG;
	if (rc == 0)
		s->epoch = wal_epoch(s->wal);
	return rc;
}

/* Opens the state machine. A record that cannot be decoded here has a valid checksum, so the other
 * members probably hold the same record. Fetching a fresh copy from them would not help, so the
 * data is not moved aside. */
static int open_apply(struct store *s, const char *dir, struct error *why)
{
	int rc = apply_open(s->mvcc, &s->apply);
	if (rc == 0)
		rc = apply_share_leases(s->apply, s->leases);
	if (rc == 0)
		rc = apply_share_locks(s->apply, s->locks);
	if (rc == -EBADMSG)
		return error_fail(why, -EUCLEAN,
				  "%s/data.mdb: " MVCC_IMPOSSIBLE_TEXT
				  "; see \"Damaged data\" in tallyctl help failures",
				  dir);
	if (rc == -EPROTONOSUPPORT)
		error_set(why, "%s/data.mdb: " MVCC_TOO_OLD_TEXT, dir);
	else if (rc < 0)
		error_set(why, "%s/data.mdb: cannot be read: %s", dir, strerror(-rc));
	return rc;
}

/* Opens the store, after completing any interrupted switch to a snapshot or a recovered copy. */
static int open_mvcc(struct store *s, struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	int rc = datadir_settle(s->config.data);
	if (rc == 0)
		rc = set_aside_take_back(&s->identity, s->config.data);
	if (rc < 0)
		return error_fail(why, rc, "%s: cannot move the store into place: %s",
				  s->config.data, strerror(-rc));
	datadir_path(s->config.data, s->old.in_place ? DATADIR_EMPTY : DATADIR_STORE, dir);
	struct mvcc_config config = {.dir = dir, .cluster_id = s->identity.cluster_id};
	rc = mvcc_open(&config, &s->mvcc, why);
	s->old.unreadable = rc == -EBADMSG;
	if (rc < 0)
		return rc;
	s->dumps = export_new(s->mvcc, s->config.data, (uint64_t)clock_wall_ns());
	s->watch = watch_hub_new(s->mvcc);
	return open_apply(s, dir, why);
}

struct restoring {
	struct raft *raft;
	uint64_t applied;
	uint64_t last_old; /* The last applied command that is too old to send, or 0. */
};

static int restore_entry(void *ctx, const struct raft_entry *entry)
{
	struct restoring *r = ctx;
	if (entry->index <= r->applied && too_old_to_send(entry))
		r->last_old = entry->index;
	return raft_restore(r->raft, entry);
}

/* Gives Raft the log, but without the applied commands of old formats. A member that lacks them may
 * be unable to apply them, and gets a snapshot instead. */
static int restore_log(struct store *s)
{
	struct restoring r = {.raft = s->raft, .applied = mvcc_applied(s->mvcc)};
	int rc = wal_read(s->wal, wal_first(s->wal), wal_last(s->wal) + 1, SIZE_MAX, restore_entry,
			  &r);
	if (rc == 0 && r.last_old > 0)
		raft_trimmed(s->raft, r.last_old + 1);
	return rc;
}

static int open_raft(struct store *s, const struct raft_members *members, struct error *why)
{
	struct raft_config config = {
		.id = s->identity.id,
		.members = members,
		.election_ms = s->config.election_ms,
		.heartbeat_ms = s->config.heartbeat_ms,
		.pace_ms = PACE_MS,
		.abandon_ms = (uint64_t)(s->config.timeout_ns / NS_PER_MS),
		.seed = s->identity.id ^ (uint64_t)clock_wall_ns(),
		.now_ms = (uint64_t)(clock_mono_ns() / NS_PER_MS),
		.read_id_base = wal_epoch_count(s->epoch) << EPOCH_SHIFT,
		.hard = wal_hard_state(s->wal),
		.log_first = wal_first(s->wal),
		.log_base_term = wal_base_term(s->wal),
		.applied = mvcc_applied(s->mvcc),
		.cache_bytes_max = LOG_CACHE_BYTES,
		.inflight_max = INFLIGHT_APPENDS_MAX,
		.uncommitted_bytes_max = UNCOMMITTED_BYTES_MAX,
	};
	int rc = raft_new(&config, &s->raft);
	if (rc == 0 && wal_last(s->wal) >= wal_first(s->wal))
		rc = restore_log(s);
	if (rc < 0)
		return error_fail(why, rc, "%s/wal: the log cannot be replayed: %s", s->config.data,
				  strerror(-rc));
	pthread_mutex_lock(&s->status.mutex);
	raft_status(s->raft, &s->status.raft);
	pthread_mutex_unlock(&s->status.mutex);
	return 0;
}

/* Opens the transport, unless the node has no address. Until it has a member id, the node uses a
 * random one (its incarnation). The membership adds the connections to other members later. */
static int open_net(struct store *s, struct error *why)
{
	const struct identity *me = &s->identity;
	if (!me->address[0] && !s->config.listen)
		return 0;
	struct peer_config config = {.cluster_id = me->cluster_id,
				     .self = me->id ? me->id : me->incarnation,
				     .epoch = s->epoch,
				     .listen = s->config.listen ? s->config.listen : me->address,
				     .is_member_address = !s->config.listen,
				     /* At a first start, it is more likely a typo. */
				     .address_may_be_late = me->id != 0 && !me->unused,
				     .secret = s->config.secret,
				     .other_message = s->config.other_message,
				     .other_ctx = s->config.other_ctx,
				     .accepts = loop_guard_accepts,
				     .ctx = s};
	return peer_net_open(&config, &s->net, why);
}

/* Checks that the log and the store still exist, unless the node has never used them. They can be
 * missing if their disk is not mounted, for example. If both are, the node asks to be
 * readmitted. */
static int check_data(struct store *s, struct error *why)
{
	const bool never_ran = s->identity.id == 0 || s->identity.unused;
	if (never_ran && s->old.in_place) { /* It has promised nothing, and needs no new id. */
		const int rc = set_aside_data(s->config.data);
		return rc < 0 ? error_at_path(why, rc, s->config.data, strerror(-rc)) : 0;
	}
	if (never_ran)
		return 0;
	if (s->old.in_place)
		return loop_old_data_open(s, why);
	int rc = startup_check_data(s->mvcc, s->config.data, why);
	return rc == -ENODATA ? loop_old_data_open(s, why) : rc;
}

/* Opens the log and Raft. The membership comes from the store and from later log entries. */
static int open_log_and_raft(struct store *s, struct error *why)
{
	struct writer bytes = {0};
	struct raft_members members;
	int rc = open_log(s, why);
	if (rc == 0)
		rc = startup_check_log(s->wal, s->mvcc, s->config.data, why);
	if (rc == 0 && (rc = identity_use(&s->identity, s->config.data)) < 0)
		error_set(why, "%s/node: %s", s->config.data, strerror(-rc));
	if (rc == 0 && (rc = loop_cluster_members(s, &bytes, &members)) < 0)
		error_set(why, "%s/store: the members cannot be read: %s", s->config.data,
			  strerror(-rc));
	if (rc == 0)
		rc = open_raft(s, &members, why);
	if (rc == 0) {
		membership_start(s->membership, s->raft, &members);
		s->alone = members.voters_count == 1 && members.outgoing_count == 0 &&
			   members.voters[0] == s->identity.id && raft_is_only_voter(s->raft) &&
			   !membership_awaited(s->membership);
	}
	writer_free(&bytes);
	return rc;
}

static void wake(void *ctx)
{
	struct store *s = ctx;
	waker_wake(&s->waker);
}

static void submit_own_command(void *ctx, const struct command *c, struct store_op *op)
{
	store_submit(ctx, c, op);
}

/* Gives each part of the node its dependencies. The store and the network are open by now. */
static void connect_parts(struct store *s)
{
	const struct submitter submitter = {s, submit_own_command};
	struct monitors *m = &s->monitors;

	monitors_init(m, &s->config, s->mvcc, s->apply, &s->status.mutex);
	m->peers.net = s->net;
	cluster_version_open(&m->version);
	s->admission = (struct admission){.config = &s->config,
					  .mvcc = s->mvcc,
					  .apply = s->apply,
					  .disks = &m->disks,
					  .stall = &m->stall,
					  .clocks = &m->clocks,
					  .own_uid = geteuid()};
	s->throttle = (struct throttle){.admission = &s->admission, .resume = chunked_write_resume};
	s->chunked = (struct chunked_writes){s->pending, &s->admission, &s->throttle, &s->waker};
	s->compactor = (struct compactor){.config = &s->config,
					  .mvcc = s->mvcc,
					  .apply = s->apply,
					  .clocks = &m->clocks,
					  .disks = &m->disks,
					  .reports = &m->reports,
					  .started_ns = clock_mono_ns(),
					  .submitter = submitter};
	s->expiry = (struct lease_expiry){.leases = s->leases,
					  .apply = s->apply,
					  .clocks = &m->clocks,
					  .submitter = submitter};
	s->loop.renewal = (struct lease_renewal){
		.leases = s->leases, .mvcc = s->mvcc, .pending = s->pending, .peers = &m->peers};
	s->catch_up.pending = s->pending;
}

/* Connects the parts that need the node's id, Raft or the applier. */
static void connect_replica_parts(struct store *s)
{
	const struct hold_sync_config holds = {.self = s->identity.id,
					       .epoch = s->epoch,
					       .timeout_ns = s->config.timeout_ns,
					       .mvcc = s->mvcc,
					       .apply = s->apply,
					       .pending = s->pending,
					       .applier = s->applier,
					       .peers = &s->monitors.peers,
					       .reach = &s->monitors.liveness.reach,
					       .waker = &s->waker,
					       .submitter = {s, submit_own_command}};
	s->monitors.peers.self = s->identity.id;
	s->monitors.peers.raft = s->raft;
	hold_sync_start(s->hold_sync, &holds);
}

int store_start_replica(struct store *s, struct error *why)
{
	struct wal_writer_events events = loop_wal_events(s);
	struct applier_events applier_events = loop_applier_events(s);
	applier_events.waker = &s->waker;
	applier_events.unsaved = s->health.unsaved;
	ASSERT(!s->replica);
	ASSERT(s->identity.id != 0);
	ASSERT(s->identity.cluster_id != 0);
	ASSERT(!s->identity.lost);
	int rc = open_log_and_raft(s, why);
	if (rc == 0 && s->net)
		peer_net_become(s->net, s->identity.cluster_id, s->identity.id, s->epoch);
	if (rc == 0 && (rc = wal_writer_start(s->wal, &events, &s->writer)) < 0)
		error_set(why, "cannot start threads: %s", strerror(-rc));
	if (rc < 0)
		return rc;
	/* DATA/node must say that the log exists before this node votes or acknowledges. */
	ASSERT(!s->identity.unused);
	inflight_adopt(s->pending, s->identity.id, s->epoch);
	s->snapshots =
		snapshots_start(&(struct snapshots_config){.mvcc = s->mvcc,
							   .data = s->config.data,
							   .cluster_id = s->identity.cluster_id,
							   .epoch = s->epoch,
							   .bytes_per_s = s->config.snapshot_rate,
							   .segment_bytes = store_segment_bytes(s),
							   .ctx = s,
							   .wake = wake});
	unsaved_writer_resume(s->health.unsaved);
	s->applier = applier_start(s->mvcc, s->apply, s->pending, s->identity.id, s->epoch,
				   &applier_events);
	connect_replica_parts(s);
	cluster_version_start(&s->monitors.version, mvcc_format(s->mvcc));
	loop_guard_open(s);
	loop_make_replica(s);
	atomic_store(&s->is_started, true);
	loop_old_data_start(s);
	return 0;
}

/* Lets the log writer finish. The loop has stopped, so this reports the last writes to the store,
 * which could otherwise not commit all that it has applied. */
static void stop_log_writer(struct store *s)
{
	wal_writer_stop(s->writer);
	raft_stored(s->raft, atomic_load(&s->loop.stored));
	mvcc_note_logged(s->mvcc, raft_logged(s->raft));
}

/* Stops all threads that were started, with each producer before its consumer. */
static void end_threads(struct store *s)
{
	mirror_stop(s->mirror);
	loop_stop(s);
	snapshots_stop(s->snapshots);
	if (s->pending)
		inflight_finish(inflight_take_all(s->pending, -ESHUTDOWN));
	if (s->writer)
		stop_log_writer(s);
	loop_drop_fetched(s);
	if (s->mvcc)
		mvcc_stop_waiting(s->mvcc);
	applier_stop(s->applier);
	if (s->pending) /* The applier's callbacks may have added operations. */
		inflight_finish(inflight_take_all(s->pending, -ESHUTDOWN));
	compactor_stop(&s->compactor);
	throttle_run(&s->throttle, INT64_MAX); /* Releases all delayed writes. */
	if (s->membership)
		loop_cluster_close(s);
	s->loop.ended = true;
}

/* Stops and frees whatever exists, so it also cleans up after an open that failed halfway. */
static void teardown(struct store *s)
{
	if (!s->loop.ended)
		end_threads(s);
	unsaved_writer_free(s->health.unsaved);
	snapshots_free(s->snapshots);
	if (s->loop.incoming)
		mvcc_close(s->loop.incoming);
	if (s->net)
		peer_net_close(s->net);
	if (s->raft)
		raft_free(s->raft);
	if (s->apply)
		apply_close(s->apply);
	leases_free(s->leases);
	locks_free(s->locks);
	export_free(s->dumps);
	watch_hub_free(s->watch);
	if (s->mirror)
		mirror_close(s->mirror);
	else if (s->mvcc)
		mvcc_close(s->mvcc);
	wal_close(s->wal);
	inflight_free(s->pending);
	loop_guard_close(s);
	hold_sync_free(s->hold_sync);
	ext_node_free(s->loop.ext);
	identity_close(&s->identity);
	if (s->waker.fd >= 0)
		close(s->waker.fd);
	pthread_mutex_destroy(&s->loop.fetched_mutex);
	pthread_mutex_destroy(&s->status.mutex);
	pthread_mutex_destroy(&s->loop.requests_mutex);
	pthread_cond_destroy(&s->status.changed);
	for (size_t i = 0; i < sizeof(s->strings) / sizeof(s->strings[0]); i++)
		free(s->strings[i]);
	free(s);
}

static struct store *store_new(const struct store_config *config)
{
	struct store *s = xcalloc(1, sizeof(*s));
	keep_config(s, config);
	s->identity.lock_fd = -1;
	s->leases = leases_new();
	s->locks = locks_new();
	s->hold_sync = hold_sync_new();
	s->health.unsaved = unsaved_writer_new(s);
	s->loop.ext = ext_node_new(s);
	s->waker.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	pthread_mutex_init(&s->loop.fetched_mutex, NULL);
	pthread_mutex_init(&s->status.mutex, NULL);
	pthread_mutex_init(&s->loop.requests_mutex, NULL);
	cond_init_monotonic(&s->status.changed);
	return s;
}

static bool knows_other_members(const struct identity *i, const struct store_config *config)
{
	/* The members in cluster= may have been removed since. */
	if (i->voting == VOTING_ALONE)
		return i->peers_count > 0;
	return config->members_count > 1 || i->first_count > 1 || i->peers_count > 0;
}

static void advise_recovery(const char *data, struct error *why)
{
	error_append(why, "; if this node is alone, `tallyctl recover %s` saves what can be read",
		     shell_word(data).text);
}

void store_note_opening(struct store *s)
{
	uint64_t applied = store_index(s), logged = s->wal ? wal_last(s->wal) : 0;
	struct mvcc_stats stats;

	mvcc_stats(s->mvcc, &stats);
	if (stats.map_bytes < s->config.quota)
		log_warn("the address space limits the store to %llu MiB, which is less than "
			 "quota=, "
			 "so its disk counts as full there; raise ulimit -v or LimitAS=",
			 (unsigned long long)(stats.map_bytes >> 20));
	s->opening = (struct store_opening){.index = applied,
					    .revision = mvcc_revision(s->mvcc),
					    .committed = s->status.raft.commit,
					    .unapplied = logged > applied ? logged - applied : 0};
}

enum start_with { START_WITH_DATA, START_WITHOUT_DATA };

/* Opens a cluster member and starts its threads. If its data is damaged and it knows other members,
 * it starts again without that data, to get a copy from them under a new id. The old id is unsafe,
 * because the damaged data may hold votes or acknowledged entries. */
static int open_member(const struct store_config *config, enum start_with how, struct store **out,
		       struct error *why)
{
	struct store *s = store_new(config);
	s->old.in_place = how == START_WITHOUT_DATA;
	int rc = identity_open(config, &s->identity, why);
	if (rc == 0)
		rc = open_mvcc(s, why);
	if (rc == 0)
		rc = check_data(s, why);
	if (rc == 0)
		rc = open_net(s, why);
	if (rc == 0) {
		/* The table learns the node's id and epoch in store_start_replica. */
		s->pending = inflight_new(0, 0, config->timeout_ns, chunked_write_numbered);
		snprintf(s->author_node, sizeof(s->author_node), "%s", s->identity.name);
		connect_parts(s);
		loop_cluster_open(s);
		if (s->identity.id != 0)
			rc = store_start_replica(s, why);
	}
	if (rc == 0) {
		store_note_opening(s);
		loop_begin_catch_up(s);
	}
	if (rc == 0 && (rc = loop_start(s)) < 0)
		error_set(why, "cannot start threads: %s", strerror(-rc));
	if (rc < 0) {
		struct identity identity = s->identity;
		char *data = xstrdup(config->data);
		/* Keep DATA locked until the files of this failed start are removed. */
		s->identity.lock_fd = -1;
		const bool damaged = s->old.unreadable;
		const bool rejoins =
			damaged && how == START_WITH_DATA && knows_other_members(&identity, config);
		teardown(s);
		identity_withdraw(&identity, data);
		identity_close(&identity);
		free(data);
		if (rejoins) {
			log_error("%s", why->text);
			return open_member(config, START_WITHOUT_DATA, out, why);
		}
		if (damaged)
			advise_recovery(config->data, why);
		return rc;
	}
	*out = s;
	return 0;
}

int store_open(const struct store_config *config, struct store **out, struct error *why)
{
	int rc = too_old_check(config->data, why);
	if (rc < 0)
		return rc;
	if (config->upstreams_count == 0)
		return open_member(config, START_WITH_DATA, out, why);
	struct store *s = store_new(config);
	rc = mirror_io_open(s, why);
	if (rc < 0)
		teardown(s);
	else
		*out = s;
	return rc;
}

/* Waits until the entries that the log records as committed are applied again. */
static void await_replay(struct store *s)
{
	const int64_t until_ns = clock_mono_ns() + s->config.timeout_ns;

	while (store_index(s) < s->opening.committed && clock_mono_ns() < until_ns &&
	       atomic_load(&s->health.disk_error) == 0)
		poll(NULL, 0, 1); /* Sleep for 1 ms. */
}

/* Waits for the log to be replayed, so that no read after a crash sees files go back in time. */
void store_settle(struct store *s)
{
	struct blocking_op w;
	if (!s->alone) { /* A barrier would need other members. */
		await_replay(s);
		return;
	}
	store_barrier(s, blocking_op_init(&w));
	blocking_op_wait(&w, INT64_MAX);
}

/* A leader that stops transfers its leadership first, to avoid an election. The wait is bounded,
 * because the other members may be down. */
static void transfer_leadership(struct store *s)
{
	int64_t until_ns = clock_mono_ns() + HAND_OVER_NS;
	atomic_store(&s->loop.closing, true);
	waker_wake(&s->waker);
	pthread_mutex_lock(&s->status.mutex);
	while (s->status.cluster.members.raft.voters_count > 1 &&
	       s->status.raft.role == RAFT_LEADER)
		if (cond_wait_until(&s->status.changed, &s->status.mutex, until_ns) != 0)
			break;
	pthread_mutex_unlock(&s->status.mutex);
}

/* With the option `handover`, one of two members gives up its vote, so the other can continue. */
static void hand_over_vote(struct store *s)
{
	struct member_request q = {.type = MEMBER_HAND_OVER};
	struct blocking_op w;
	if (!s->config.handover || s->mirror || !atomic_load(&s->is_started) ||
	    store_cannot_follow(s))
		return;
	snprintf(q.target, sizeof(q.target), "%s", s->author_node);
	store_member_request(s, &q, blocking_op_init(&w));
	blocking_op_wait(&w, INT64_MAX);
	if (w.op.result.error == 0)
		log_info("the other member continues alone until this node returns");
	else if (w.op.result.error != -ENOENT)
		log_warn("the other member has not taken over, so it may not work without this "
			 "node");
	writer_free(&w.op.result.reply);
}

void store_stop(struct store *s)
{
	hand_over_vote(s);
	transfer_leadership(s);
	end_threads(s);
	unsaved_writer_flush(s->health.unsaved);
}

struct unsaved_writer *store_unsaved(struct store *s)
{
	return s->health.unsaved;
}

void store_close(struct store *s)
{
	if (!s)
		return;
	if (!s->loop.ended)
		store_stop(s);
	teardown(s);
}

/* Queues a read barrier for the loop thread, which asks Raft for a read index. */
static void begin_read(struct store *s, struct store_op *op, enum read_mode mode)
{
	atomic_fetch_add_explicit(&s->counts.barriers, 1, memory_order_relaxed);
	op->allow_stale = mode == READ_MAY_BE_STALE;
	inflight_add_read(s->pending, op, clock_mono_ns());
	if (group_commit_add(&s->loop.gather))
		waker_wake(&s->waker);
}

void store_barrier(struct store *s, struct store_op *op)
{
	begin_read(s, op, READ_NEEDS_QUORUM);
}

/* Asks the leader about a lease (lease_renewal.h). Returns false on a mirror, or for lease 0. */
static bool begin_lease_op(struct store *s, uint64_t lease, enum lease_question question,
			   struct store_op *op)
{
	if (lease == 0 || s->mirror)
		return false;
	op->bytes = (struct writer){0};
	inflight_add_lease(s->pending, op, lease, question, clock_mono_ns());
	if (group_commit_add(&s->loop.gather))
		waker_wake(&s->waker);
	return true;
}

void store_lease_barrier(struct store *s, uint64_t lease, struct store_op *op)
{
	if (!begin_lease_op(s, lease, LEASE_ASK_TTL, op))
		store_barrier(s, op);
}

bool store_has_held_saves(struct store *s)
{
	return atomic_load(&s->is_started) && hold_sync_has_own(s->hold_sync);
}

void store_await_held_saves(struct store *s, struct store_op *op)
{
	begin_read(s, op, READ_MAY_BE_STALE);
}

/* Completes a read under this node's read lease, or returns false. As after any barrier, nothing is
 * applied while op->done runs, and all applied writes have been reported to their callers. */
static bool read_under_lease(struct store *s, struct store_op *op)
{
	uint64_t index;

	if (!read_lease_serves(&s->read_lease, op->burst_ns, &index) ||
	    atomic_load(&s->health.disk_error) != 0 || !applier_hold(s->applier, index))
		return false;
	if (hold_sync_needed(s->hold_sync, op)) {
		applier_release(s->applier);
		return false;
	}
	atomic_fetch_add_explicit(&s->counts.leased_reads, 1, memory_order_relaxed);
	op->result = (struct command_result){.error = store_readable(s)};
	op->unconfirmed = false;
	op->done(op);
	applier_release(s->applier);
	return true;
}

void store_leased_barrier(struct store *s, struct store_op *op)
{
	if (!s->config.leased || !read_under_lease(s, op))
		store_barrier(s, op);
}

/* The entry point for the mount's reads, called on any thread. Calls op->done when the caller may
 * read the local store and see all writes that completed before the call. Normally that takes a
 * read index from Raft, and op->done runs on another thread. Under a read lease, it runs on the
 * caller's thread before this function returns. With degraded=serial, the operation also succeeds
 * without a quorum, and the data may then be stale (op->unconfirmed). */
void store_await_readable(struct store *s, struct store_op *op)
{
	if (!s->config.leased || !read_under_lease(s, op))
		begin_read(s, op,
			   s->config.degraded_serial ? READ_MAY_BE_STALE : READ_NEEDS_QUORUM);
}

bool store_attend(struct store *s)
{
	return atomic_load(&s->is_started) && !s->mirror && applier_attend(s->applier);
}

bool store_has_ready_reads(struct store *s)
{
	return applier_has_reads(s->applier);
}

void store_leave(struct store *s)
{
	applier_leave(s->applier);
}

void store_complete_reads(struct store *s)
{
	applier_complete_reads(s->applier);
}

bool store_cut_off(struct store *s)
{
	return atomic_load(&s->monitors.liveness.cut_off);
}

bool store_cannot_follow(struct store *s)
{
	return s->mirror ? store_cut_off(s) : atomic_load(&s->monitors.liveness.cannot_follow);
}

bool store_is_stalled(struct store *s)
{
	return atomic_load(&s->monitors.stall.state) != STALL_NONE;
}

uint64_t store_log_last(struct store *s)
{
	return atomic_load(&s->loop.log_last);
}

/* Returns true if `c` ends the timer of a `publish --confirm`, and so rolls that publish back. */
static bool store_undoes_unconfirmed(struct store *s, const struct command *c)
{
	struct drafts drafts;
	if (!command_may_revoke(c->type))
		return false;
	draft_cache_get(apply_drafts(s->apply), &drafts);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].lease == c->lease.id)
			return drafts.all[i].undo_ns != 0;
	return false;
}

/* Completes the author of a command that may change files. */
static void stamp_author(struct store *s, struct command *c)
{
	struct author *a = &c->author;

	if (!a->known)
		a->uid = c->uid;
	a->known = true;
	if (!a->user[0] && a->uid != AUTHOR_NOBODY)
		users_name(uid_to_local(a->uid), a->user);
	memcpy(a->node, s->author_node, sizeof(a->node));
	a->undoes_unconfirmed = store_undoes_unconfirmed(s, c);
	/* `tallyctl log` and `undo` never group a publish with the user's adjacent revisions. */
	a->own_save = c->type == COMMAND_DRAFT || c->type == COMMAND_CONVERT_OWNERS ||
		      a->undoes_unconfirmed;
	/* The author's login uid is recorded only for root. An unprivileged process that has no
	 * login uid yet can set any, and so could blame another user. */
	if (a->uid != 0 || a->undoes_unconfirmed)
		a->login_uid = 0;
	if (a->login_uid == 0)
		a->login[0] = '\0'; /* The encoding reserves such names for codes (author.h). */
	else if (!a->login[0])
		users_name(uid_to_local(a->login_uid), a->login);
}

/* Writes into a command all that depends on this node, and says whether it may be proposed. */
static struct admission_verdict stamp_and_admit(struct store *s, struct command *c)
{
	if (s->mirror)
		return (struct admission_verdict){.error = -EROFS};
	c->clock_ns = clock_wall_ns();
	c->format = store_format(s);
	const struct admission_verdict verdict = admission_decide(&s->admission, c);
	if (verdict.changes_files)
		stamp_author(s, c);
	else
		c->author.known = false;
	return verdict;
}

/* The entry point for writes from the mount and the client APIs, called on any thread. Apply must
 * give the same result on every member, so whatever depends on this node (its clock, user names,
 * space limits) is stamped into a copy of the command here. The command is then only queued for the
 * loop thread. Even a refused command goes through the queue, so its error arrives through op->done
 * like any other result. */
void store_submit(struct store *s, const struct command *c, struct store_op *op)
{
	/* A lease is normally renewed in the leader's memory, without a log entry. */
	if (c->type == COMMAND_LEASE_KEEPALIVE &&
	    begin_lease_op(s, c->lease.id, LEASE_ASK_RENEWAL, op))
		return;
	struct command stamped = *c;
	struct admission_verdict verdict = stamp_and_admit(s, &stamped);
	verdict.needs_chunks |= verdict.may_use_chunks && inflight_is_tight(s->pending);
	op->bytes = (struct writer){0};
	atomic_fetch_add_explicit(&s->counts.commands, 1, memory_order_relaxed);
	if (verdict.error) {
		inflight_add_failed(s->pending, op, verdict.error);
	} else if (verdict.needs_chunks || verdict.must_wait) {
		chunked_write_submit(&s->chunked, &stamped, &verdict, op);
	} else {
		const struct inflight_content content = {verdict.need.content, verdict.need.uid};
		command_encode(&op->bytes, &stamped);
		inflight_add_content(s->pending, op, content, clock_mono_ns());
		if (!group_commit_add(&s->loop.gather))
			return; /* The loop is awake already, or waits for this group to fill. */
	}
	waker_wake(&s->waker);
}

void store_hurry(struct store *s)
{
	if (inflight_hurry(s->pending))
		waker_wake(&s->waker);
}

bool store_join(struct store *s, struct store_op *successor, struct store_op *op)
{
	return inflight_join(s->pending, successor, op, clock_mono_ns());
}

void store_expire(struct store *s, struct store_op *successor, int64_t began_ns)
{
	inflight_expire(s->pending, successor, began_ns);
}

void store_cancel(struct store *s, struct store_op *op)
{
	/* This cancels all membership changes, which happens only when the client API shuts
	 * down. */
	if (op->kind == OP_MEMBERS)
		atomic_store(&s->loop.requests_dropped, true);
	else if (op->kind != OP_EXT)
		inflight_cancel(s->pending, op);
	waker_wake(&s->waker);
}

void store_interrupt(struct store *s, struct store_op *op, int64_t at_ns)
{
	inflight_interrupt(s->pending, op, at_ns);
	waker_wake(&s->waker);
}

/* Returns how far the data directory is complete: a log index, or on a mirror a revision. */
uint64_t store_index(struct store *s)
{
	return s->mirror ? mvcc_stored_revision(s->mvcc) : mvcc_logged(s->mvcc);
}

struct store_opening store_opening(const struct store *s)
{
	return s->opening;
}

struct mvcc *store_mvcc(struct store *s)
{
	return s->mvcc;
}

struct exports *store_dumps(struct store *s)
{
	return s->dumps;
}

struct leases *store_leases(struct store *s)
{
	return s->leases;
}

struct locks *store_locks(struct store *s)
{
	return s->locks;
}

struct watch_hub *store_watch(struct store *s)
{
	return s->watch;
}

const struct store_config *store_settings(const struct store *s)
{
	return &s->config;
}

int store_readable(struct store *s)
{
	if (atomic_load(&s->monitors.hashes.diverged) != 0)
		return -EIO;
	return atomic_load(&s->health.boot_verdict) == GUARD_OK ? 0 : -EIO;
}

int store_check_clock(struct store *s)
{
	return s->mirror ? -EROFS : admission_check_clock(&s->admission);
}

int store_writable(struct store *s)
{
	const int error = store_check_clock(s);
	if (error)
		return error;
	if (store_readable(s) != 0 || atomic_load(&s->health.disk_error) != 0)
		return -EIO;
	return admission_check_quorum(&s->admission);
}

uint32_t store_format(struct store *s)
{
	return cluster_version_format(&s->monitors.version);
}

uint64_t store_quota(const struct store *s, uint32_t uid)
{
	return s->mirror ? s->config.quota : admission_quota(&s->admission, uid);
}

int store_admit(struct store *s, uint64_t bytes, uint32_t uid)
{
	return s->mirror ? -EROFS : admission_check_bytes(&s->admission, bytes, uid);
}

int store_admit_value(struct store *s, struct span key, uint64_t size, uint32_t uid)
{
	return s->mirror ? -EROFS : admission_check_value(&s->admission, key, size, uid);
}

int store_admit_save(struct store *s, const struct store_save *save)
{
	return s->mirror ? -EROFS : admission_check_save(&s->admission, save);
}

void store_on_hold_question(struct store *s, void (*ask)(void *ctx), void *ctx)
{
	hold_sync_on_question(s->hold_sync, ask, ctx);
}

void store_answer_holds(struct store *s, const uint64_t *open, size_t count)
{
	hold_sync_set_answer(s->hold_sync, open, count);
}
