/* cluster_io.c: connects membership.c to the loop thread, starts the replica (which drives Raft)
 * once the node has a member id, and publishes the cluster's status to other threads. */
#include "base/clock.h"
#include "base/log.h"
#include "base/shell_word.h"
#include "store/datadir.h"
#include "store/replica/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PUBLISH_NS INT64_C(200000000)
/* The partner in a pair counts as silent after this time, which is below MEMBER_WATCH_NS. */
#define ANSWERS_NS INT64_C(1500000000)
/* A replica that found no disk space for its log retries after this time. */
#define BEGIN_AGAIN_NS NS_PER_S
/* Refused frames are logged again only after a pause of this length. */
#define REFUSALS_PAUSE_NS (60 * NS_PER_S)

/* --- the membership's callbacks --- */

static void membership_cb_send(void *ctx, uint64_t to, enum peer_kind kind, struct span payload)
{
	struct store *s = ctx;
	if (s->net)
		peer_net_send(s->net, to, kind, payload);
}

static int membership_cb_send_to(void *ctx, const char *address, uint64_t to, struct span payload)
{
	struct store *s = ctx;
	return s->net ? peer_net_send_to(s->net, address, to, PEER_JOIN, payload) : -ENOTCONN;
}

static void membership_cb_links(void *ctx, const struct peer_member *members, uint32_t count)
{
	struct store *s = ctx;
	if (s->net && peer_net_set_members(s->net, members, count) < 0)
		log_warn("a member's address cannot be used");
}

/* Persists the node's identity. This is the loop's only disk write. It happens when the node gets
 * its id, once for each other initial member, and when the members or their addresses change. */
static int persist_identity(void *ctx, const struct identity *identity)
{
	struct store *s = ctx;
	int rc = s->identity.lost ? loop_old_data_admitted(s, identity) : 0;
	if (rc == 0)
		rc = identity_persist(identity, s->config.data);
	if (rc < 0)
		log_error("%s/node cannot be written: %s", s->config.data, strerror(-rc));
	return rc;
}

static void membership_cb_foreign(void *ctx)
{
	struct store *s = ctx;
	if (s->net)
		peer_net_count_foreign(s->net);
}

/* Moves the listener to a new member address, unless listen= fixes it. Logs each error once. */
static int membership_cb_listen(void *ctx, const char *address)
{
	struct store *s = ctx;
	struct error why = {0};
	if (!s->net)
		return -ENOTCONN;
	int rc = s->config.listen ? 0 : peer_net_listen(s->net, address, &why);
	if (rc == -EAGAIN) /* A DNS lookup is still running. */
		return rc;
	if (rc == 0 && strcmp(address, s->identity.address) != 0)
		log_info("the address of this node is now %s%s", address,
			 s->config.listen ? "; listen= must match it" : "");
	if (why.text[0] && rc != s->loop.listen_error)
		log_warn("this node cannot listen at its member address, and will retry: %s",
			 why.text);
	s->loop.listen_error = rc;
	return rc;
}

static const char *membership_cb_listens_at(void *ctx)
{
	const struct store *s = ctx;
	const char *address = s->net && !s->config.listen ? peer_net_address(s->net) : "";
	return address[0] ? address : NULL;
}

static bool membership_cb_is_current_boot(void *ctx, uint64_t id, uint64_t epoch)
{
	const struct store *s = ctx;
	return id == s->identity.id ? epoch == s->epoch
				    : s->guard && rollback_guard_accepts(s->guard, id, epoch);
}

static bool membership_cb_is_usable(void *ctx, const struct raft_progress *member, uint64_t commit)
{
	struct store *s = ctx;
	return monitors_member_is_usable(&s->monitors, member, commit, clock_mono_ns());
}

static bool membership_cb_answers(void *ctx, uint64_t id)
{
	const struct liveness_table *heard = &((struct store *)ctx)->monitors.liveness.heard;
	return liveness_ago_ns(heard, id, clock_mono_ns()) < ANSWERS_NS;
}

static enum greeting membership_cb_greeting(void *ctx, uint64_t id)
{
	const struct store *s = ctx;
	return s->guard ? rollback_guard_greeting(s->guard, id) : GREETING_NONE;
}

static void membership_cb_forced(void *ctx, const char *name)
{
	(void)ctx;
	log_warn("member down: this node continues without %s, so changes are on one disk only "
		 "until it returns",
		 name);
}

void loop_cluster_open(struct store *s)
{
	const struct membership_callbacks callbacks = {s,
						       membership_cb_send,
						       membership_cb_send_to,
						       membership_cb_links,
						       persist_identity,
						       membership_cb_foreign,
						       membership_cb_listen,
						       membership_cb_listens_at,
						       membership_cb_is_current_boot,
						       membership_cb_is_usable,
						       membership_cb_answers,
						       membership_cb_greeting,
						       membership_cb_forced,
						       loop_find_change};
	/* The seed must differ between nodes and between runs. */
	uint64_t salt =
		s->identity.incarnation ^ (uint64_t)clock_wall_ns() ^ (uint64_t)(uintptr_t)s << 20;
	s->membership = membership_new(&s->identity, s->config.election_ms, salt, &callbacks);
	s->status.cluster = (struct cluster_status){.id = s->identity.id ? s->identity.id
									 : s->identity.incarnation,
						    .cluster_id = s->identity.cluster_id};
	memcpy(s->status.cluster.name, s->identity.name, sizeof(s->status.cluster.name));
}

/* --- starting the replica --- */

/* Reads the last applied configuration, or else the initial one. `out` points into `bytes`. */
int loop_cluster_members(struct store *s, struct writer *bytes, struct raft_members *out)
{
	void *value = NULL;
	size_t size = 0;
	int rc = mvcc_get_meta(s->mvcc, span_of_string(APPLY_MEMBERS), &value, &size);
	writer_clear(bytes);
	if (rc == -ENOENT) {
		struct members first;
		membership_initial(&s->identity, &first);
		*out = first.count > 0 ? members_raft(&first, bytes) : (struct raft_members){0};
		return 0;
	}
	if (rc < 0)
		return rc;
	writer_raw(bytes, value, size);
	free(value);
	return raft_members_decode(span_of_writer(bytes), out);
}

/* Returns whether this node was stopped before it had caught up after joining. Its applied
 * configuration then lacks the node, and is older than the one that admitted it. A removed node is
 * missing from its configuration too, but that configuration is newer. */
static bool catch_up_was_cut_short(struct store *s)
{
	struct writer bytes = {0};
	struct raft_members raft;
	struct members applied;
	bool early = s->identity.admitted && loop_cluster_members(s, &bytes, &raft) == 0 &&
		     members_decode(&raft, &applied) == 0 &&
		     applied.version < s->identity.admitted &&
		     !members_find(&applied, s->identity.id);
	writer_free(&bytes);
	return early;
}

/* Decides at startup whether this node is joining, and whether its store may be served yet. */
void loop_begin_catch_up(struct store *s)
{
	const struct identity *me = &s->identity;
	s->catch_up.joins = me->lost || (me->id != 0 && !s->alone && !identity_is_initial(me) &&
					 wal_last(s->wal) == 0);
	atomic_store(&s->catch_up.complete,
		     s->alone || (mvcc_applied(s->mvcc) > 0 && !catch_up_was_cut_short(s)));
}

/* Starts the replica of a node that got its id while running. Retries later if the disk is full. */
static void start_replica_late(struct store *s, int64_t now_ns)
{
	struct error why = {0};
	mvcc_adopt(s->mvcc, s->identity.cluster_id);
	if (membership_has_founded(s->membership))
		cluster_version_found(&s->monitors.version);
	int rc = store_start_replica(s, &why);
	if (rc == -ENOSPC && !s->wal) {
		if (datadir_has(s->config.data, DATADIR_NODE_ASIDE)) /* It is replaceable. */
			datadir_drop_aside(s->config.data);
		log_warn("%s; this node will retry", why.text);
		s->loop.begin_again_ns = now_ns + BEGIN_AGAIN_NS;
		return;
	}
	if (rc == 0) {
		log_info("running as member %016llx of cluster %016llx",
			 (unsigned long long)s->identity.id,
			 (unsigned long long)s->identity.cluster_id);
		return;
	}
	log_error("%s; this node cannot participate in the cluster", why.text);
	atomic_store(&s->health.disk_error, rc);
}

/* A health message is logged only if it lasts this long, as every start is briefly leaderless. */
#define NEWS_NS NS_PER_S

/* Logs a health message once, after it has stayed unchanged for NEWS_NS. */
static void log_health(struct store *s, const char *health, int64_t now_ns)
{
	if (strcmp(health, s->status.cluster.health) != 0) {
		s->status.health_ns = now_ns;
		s->status.health_logged = false;
	}
	if (s->status.health_logged || !health[0] || now_ns - s->status.health_ns < NEWS_NS)
		return;
	log_info("%s", health);
	s->status.health_logged = true;
}

/* Returns true if a frame was refused at `now_ns`, and none shortly before it, at `last_ns`. */
static bool refusals_begin(int64_t last_ns, int64_t now_ns)
{
	return now_ns != last_ns && (last_ns == 0 || now_ns - last_ns >= REFUSALS_PAUSE_NS);
}

/* Copies the transport's authentication failures and unresolved addresses into the status. */
static void read_transport_status(struct store *s, struct cluster_status *now)
{
	struct peer_stats net;
	const char *unresolved = peer_net_unresolved(s->net);

	peer_net_stats(s->net, &net);
	now->forged_ns =
		net.forged > s->status.frames_forged ? now->at_ns : s->status.cluster.forged_ns;
	now->unsealed_ns = net.unsealed > s->status.frames_unsealed ? now->at_ns
								    : s->status.cluster.unsealed_ns;
	if (refusals_begin(s->status.cluster.forged_ns, now->forged_ns) ||
	    refusals_begin(s->status.cluster.unsealed_ns, now->unsealed_ns))
		log_warn("refused a node that lacks the key in %s: all members need the same key",
			 s->config.secret_file);
	s->status.frames_forged = net.forged;
	s->status.frames_unsealed = net.unsealed;
	snprintf(now->unresolved, sizeof(now->unresolved), "%s", unresolved ? unresolved : "");
}

static void log_status_changes(const struct cluster_status *was, const struct cluster_status *now)
{
	if (strcmp(now->silent, was->silent) != 0 && was->silent[0])
		log_info("members that are silent: %s", now->silent);
	if (strcmp(now->unresolved, was->unresolved) != 0 && now->unresolved[0])
		log_warn("the host name of the member address %s does not resolve",
			 now->unresolved);
}

/* Returns the learner that keeps two voters from being a pair (pair.c), or NULL. */
static const struct member *find_third_member(const struct members *m)
{
	const bool has_third = m->raft.voters_count == 2 && m->raft.learners_count > 0;
	return has_third ? members_find(m, m->raft.learners[0]) : NULL;
}

static void log_handover_off(const struct members *was, const struct members *now)
{
	const struct member *third = find_third_member(now);

	if (third && !find_third_member(was))
		log_warn(
			"handover is off, because %s is a third member without a vote, so a reboot "
			"causes an outage until it votes; start and promote it, or run: tallyctl "
			"member remove %s",
			third->who.name, shell_word(third->who.name).text);
}

/* Copies the membership's state to where other threads can read it, and logs what changed. */
static void publish_cluster_status(struct store *s, int64_t now_ns)
{
	struct cluster_status was = s->status.cluster;
	struct cluster_status now = {.id = s->identity.id ? s->identity.id
							  : s->identity.incarnation,
				     .cluster_id = s->identity.cluster_id,
				     .members = *membership_now(s->membership),
				     .alone = membership_is_alone(s->membership),
				     .at_ns = now_ns};
	memcpy(now.name, s->identity.name, sizeof(now.name));
	now.health_code = membership_health(s->membership, now.health, sizeof(now.health));
	if (s->guard && rollback_guard_is_split(s->guard, now_ns)) {
		now.health_code = HEALTH_SPLIT_BRAIN;
		snprintf(now.health, sizeof(now.health),
			 "split brain: each member has continued without the other; "
			 "compare the files, then stop one, move its data away, and join it again");
	}
	liveness_set_members(&s->monitors.liveness.heard, &now.members, s->identity.id, now_ns);
	liveness_silent(&s->monitors.liveness.heard, &now.members, now_ns, now.silent,
			sizeof(now.silent));
	now.heard = s->monitors.liveness.heard;
	if (s->net)
		read_transport_status(s, &now);
	now.begins = membership_may_bootstrap(s->membership);
	log_health(s, now.health, now_ns);
	pthread_mutex_lock(&s->status.mutex);
	s->status.cluster = now;
	pthread_mutex_unlock(&s->status.mutex);
	log_status_changes(&was, &now);
	if (s->config.handover && members_is_voter(&now.members, now.id))
		log_handover_off(&was.members, &now.members);
}

/* Passes queued admin requests to the membership. Without a quorum, they time out immediately. */
static void take_requests(struct store *s)
{
	pthread_mutex_lock(&s->loop.requests_mutex);
	struct store_op *list = s->loop.requests;
	s->loop.requests = NULL;
	pthread_mutex_unlock(&s->loop.requests_mutex);
	while (list) {
		struct store_op *op = list;
		list = op->next;
		if (s->monitors.liveness.timed_out &&
		    member_request_needs_quorum(span_of_writer(&op->bytes)))
			op->deadline_ns = s->monitors.liveness.reach.now_ns;
		membership_submit(s->membership, op);
	}
	if (atomic_exchange(&s->loop.requests_dropped, false))
		membership_drop(s->membership);
}

void loop_cluster_tick(struct store *s, int64_t now_ns)
{
	take_requests(s);
	membership_tick(s->membership, now_ns);
	if (s->identity.id != 0 && !s->replica && atomic_load(&s->health.disk_error) == 0 &&
	    now_ns >= s->loop.begin_again_ns)
		start_replica_late(s, now_ns);
	if (s->replica)
		replica_keep_quiet(s->replica, membership_is_removed(s->membership));
	/* A healthy, unchanged cluster's status is published only every PUBLISH_NS. */
	bool quiet = s->status.raft.leader != 0 && !membership_is_removed(s->membership) &&
		     !s->status.cluster.health[0] && !membership_is_split(s->membership);
	if (!quiet || now_ns - s->status.cluster.at_ns >= PUBLISH_NS ||
	    membership_now(s->membership)->version != s->status.cluster.members.version ||
	    membership_now(s->membership)->count != s->status.cluster.members.count)
		publish_cluster_status(s, now_ns);
	loop_old_data_run(s, now_ns);
}

void loop_cluster_close(struct store *s)
{
	take_requests(s);
	membership_free(s->membership);
	s->membership = NULL;
}

/* --- for other threads --- */

static void refuse_request(struct store_op *op, int error, const char *text)
{
	op->result = (struct command_result){.error = error};
	writer_raw(&op->result.reply, text, strlen(text));
	op->done(op);
}

void store_member_request(struct store *s, const struct member_request *q, struct store_op *op)
{
	if (s->mirror) {
		refuse_request(op, -EROFS, "this node is a mirror: run this on a member");
		return;
	}
	/* The change would take effect when the disk recovers, perhaps after the partner's own. */
	if (q->type == MEMBER_DOWN &&
	    (atomic_load(&s->health.disk_error) != 0 || atomic_load(&s->health.disk_stalls))) {
		refuse_request(op, -EPERM, "this node cannot store changes: see tallyctl status");
		return;
	}
	op->bytes = (struct writer){0};
	member_request_encode(q, &op->bytes);
	op->kind = OP_MEMBERS;
	op->sequence = 0;
	op->submitted_ns = clock_mono_ns();
	op->deadline_ns = op->submitted_ns + s->config.timeout_ns;
	if (q->type == MEMBER_DOWN)
		op->deadline_ns += MEMBER_WATCH_NS;
	pthread_mutex_lock(&s->loop.requests_mutex);
	op->next = s->loop.requests;
	s->loop.requests = op;
	pthread_mutex_unlock(&s->loop.requests_mutex);
	waker_wake(&s->waker);
}

void store_members_text(struct store *s, struct writer *out)
{
	struct raft_status status;
	struct members members;
	struct liveness_table heard;
	pthread_mutex_lock(&s->status.mutex);
	status = s->status.raft;
	members = s->status.cluster.members;
	heard = s->status.cluster.heard;
	pthread_mutex_unlock(&s->status.mutex);
	liveness_members_text(&members, &status, &heard, clock_mono_ns(), out);
}
