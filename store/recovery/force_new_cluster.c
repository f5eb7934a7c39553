/* force_new_cluster.c: the steps by which store_recover makes one node (the survivor) a new
 * cluster.
 *
 * 1. Identity, log and store are copied. The steps 2 to 4 change only the copy.
 * 2. The store applies the rest of the log. Then its revision leaps ahead, and it gets the new
 *    cluster id, and a configuration with one member.
 * 3. A new, empty log begins after the store's applied index.
 * 4. The node file gets the new identity.
 * 5. The copy replaces the original (store/datadir.h), which is kept if anything was dropped.
 *
 * The node gets a new member id, so its new commands cannot be mistaken for duplicates of its old
 * commands. */
#include "store/recovery/force_new_cluster.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/random.h"
#include "store/apply/apply.h"
#include "store/members/identity.h"
#include "store/members/membership.h"
#include "store/datadir.h"
#include "store/mvcc/dump.h"
#include "store/mvcc/leap.h"
#include "store/recovery/poison.h"
#include "store/recovery/salvage.h"
#include "store/recovery/startup_check.h"
#include "store/recovery/too_old.h"
#include "store/recovery/working_copy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct survivor {
	const char *data;
	const struct recover_options *options;
	/* The cluster id, member id and name that the node has after the recovery. */
	struct identity me;
	struct identity was;             /* The identity before the recovery. */
	struct members members;          /* The last configuration in the store and the log. */
	char only_voter[STORE_NAME_MAX]; /* The member that may be working alone, or empty. */
	bool has_partial_copy;           /* The node was still joining, but has some files. */
	struct mvcc *store;
	/* The Raft log of the old cluster, until the recovery replaces it with an empty log. */
	struct wal *log;
	struct apply *apply;
	struct error *why;
};

static int survivor_error(const struct survivor *s, int error, const char *part)
{
	return error_fail(s->why, error, "%s/%s: %s", s->data, part,
			  error == -EPROTONOSUPPORT ? MVCC_TOO_OLD_TEXT : strerror(-error));
}

/* Draws a new cluster id and member id. The node keeps its name and address, as the only member. */
static int survivor_plan(struct survivor *s)
{
	struct identity was = s->me;
	if (was.id == 0)
		return error_fail(
			s->why, -ENODATA,
			"%s: this node has never been in a cluster, so there is nothing to recover",
			s->data);
	s->was = was;
	s->me = (struct identity){.lock_fd = was.lock_fd,
				  .cluster_id = random_nonzero(),
				  .incarnation = random_nonzero(),
				  .first_count = 1};
	s->me.id = s->me.incarnation;
	memcpy(s->me.name, was.name, sizeof(was.name));
	memcpy(s->me.first[0].name, was.name, sizeof(was.name));
	memcpy(s->me.first[0].address, was.address, sizeof(was.address));
	return 0;
}

static int survivor_open_store(struct survivor *s, uint64_t cluster_id)
{
	char dir[DATADIR_PATH_BYTES];
	datadir_path(s->data, DATADIR_STORE, dir);
	const struct mvcc_config config = {.dir = dir, .cluster_id = cluster_id};
	return mvcc_open(&config, &s->store, s->why);
}

static int survivor_open_log(struct survivor *s, uint64_t cluster_id, uint64_t id)
{
	char dir[DATADIR_PATH_BYTES];
	datadir_path(s->data, DATADIR_LOG, dir);
	const struct wal_config config = {.dir = dir, .cluster_id = cluster_id, .node_id = id};
	return wal_open(&config, &s->log, s->why);
}

/* Opens the store and the old log. */
static int survivor_open(struct survivor *s)
{
	int rc = survivor_open_store(s, s->was.cluster_id);
	if (rc == 0)
		rc = survivor_open_log(s, s->was.cluster_id, s->was.id);
	if (rc == 0)
		rc = startup_check_log(s->log, s->store, s->data, s->why);
	/* A full disk must fail the recovery, and not make it wait. */
	if (rc == 0)
		mvcc_stop_waiting(s->store);
	if (rc == 0 && (rc = apply_open(s->store, &s->apply)) < 0)
		survivor_error(s, rc, DATADIR_STORE);
	return rc;
}

static int survivor_persist(struct survivor *s)
{
	int rc = identity_persist(&s->me, s->data);
	return rc < 0 ? survivor_error(s, rc, "node") : 0;
}

/* Applies one log entry. A rejected command is no error; only a failure that stops the store is. */
static int survivor_apply_entry(struct survivor *s, const struct raft_entry *e)
{
	struct apply_outcome outcome;
	struct span data = {e->data, e->size};
	if (e->type == RAFT_ENTRY_CONFIG)
		return apply_members(s->apply, e->index, e->term, data) ? 0 : -EIO;
	if (e->type != RAFT_ENTRY_COMMAND)
		data.size = 0;
	apply_entry(s->apply, e->index, e->term, data, &outcome);
	writer_free(&outcome.result.reply);
	return outcome.stopped ? outcome.result.error : 0;
}

static void survivor_drop_entry(const struct survivor *s, const struct raft_entry *e)
{
	struct command c;
	bool decoded = e->type == RAFT_ENTRY_COMMAND &&
		       command_decode((struct span){e->data, e->size}, &c) == 0;
	s->options->dropped(e->index, decoded ? &c : NULL);
	if (decoded)
		command_done(&c);
}

enum entry_state { UNCOMMITTED, COMMITTED };

/* Notes whether a configuration gives another member the only vote. Only a committed one undoes
 * that: the other member may have lost an uncommitted promotion in a crash. */
static void survivor_note_vote(struct survivor *s, struct span configuration,
			       enum entry_state state)
{
	struct raft_members raft;
	struct members m;
	if (raft_members_decode(configuration, &raft) < 0 || members_decode(&raft, &m) < 0)
		return;
	s->members = m;
	const struct member *me = members_find(&m, s->was.id);
	if (me && (me->flags & MEMBER_VOTES) && raft.voters_count == 1 && raft.voters[0] != me->id)
		memcpy(s->only_voter, members_find(&m, raft.voters[0])->who.name, STORE_NAME_MAX);
	else if (state == COMMITTED)
		s->only_voter[0] = '\0';
}

/* Applies an entry, or reports it as dropped if its index is at or after --before. */
static int survivor_apply(void *ctx, const struct raft_entry *e)
{
	struct survivor *s = ctx;
	if (e->type == RAFT_ENTRY_CONFIG)
		survivor_note_vote(s, (struct span){e->data, e->size},
				   e->index <= wal_hard_state(s->log).commit ? COMMITTED
									     : UNCOMMITTED);
	if (s->options->before && e->index >= s->options->before) {
		survivor_drop_entry(s, e);
		return 0;
	}
	poison_begin_entry(e->index);
	int rc = survivor_apply_entry(s, e);
	poison_end_entry();
	return rc;
}

/* Checks that --before names an entry that is not applied yet, and not beyond the log's end. */
static int survivor_check_before(const struct survivor *s)
{
	uint64_t before = s->options->before, applied = mvcc_applied(s->store);
	uint64_t last = wal_last(s->log);
	if (before == 0 || (before > applied && before <= last + 1))
		return 0;
	return error_fail(s->why, -ERANGE,
			  "%s: --before %" PRIu64 ": %s entry %" PRIu64
			  "; check the index, or recover another member",
			  s->data, before,
			  before <= applied ? "the store has already applied" : "the log ends with",
			  before <= applied ? applied : last);
}

static int survivor_apply_log(struct survivor *s)
{
	const struct span key = {APPLY_MEMBERS, strlen(APPLY_MEMBERS)};
	void *applied = NULL;
	size_t size = 0;
	membership_initial(&s->was, &s->members);
	if (mvcc_get_meta(s->store, key, &applied, &size) == 0)
		survivor_note_vote(s, (struct span){applied, size}, COMMITTED);
	free(applied);
	uint64_t next = mvcc_applied(s->store) + 1;
	if (next > wal_last(s->log))
		return 0;
	int rc = wal_read(s->log, next, wal_last(s->log) + 1, SIZE_MAX, survivor_apply, s);
	return rc < 0 ? survivor_error(s, rc, DATADIR_LOG) : 0;
}

static bool has_replaceable_data(const char *data)
{
	return datadir_has(data, DATADIR_NODE_ASIDE) && datadir_has_aside(data);
}

/* Returns -EINPROGRESS for a node that was admitted, but has not received the cluster's data up to
 * its admission. --force accepts an earlier state, but never an empty one. */
static int survivor_check_join(struct survivor *s)
{
	const bool has_others = s->was.first_count > 1 || s->was.peers_count > 0;
	const bool is_empty = mvcc_revision(s->store) == 1;
	const bool unfinished =
		(has_others && mvcc_applied(s->store) == 0) ||
		(s->members.version < s->was.admitted && !members_find(&s->members, s->was.id));
	if (!unfinished || (s->options->force && !is_empty && !has_replaceable_data(s->data)))
		return 0;
	s->has_partial_copy = !is_empty;
	return error_fail(s->why, -EINPROGRESS,
			  "%s: this node was still joining, and has %s; recover another member, or "
			  "a directory " DATADIR_KEPT_PREFIX "N in this one%s",
			  s->data, is_empty ? "no files" : "only a part of the changes",
			  is_empty ? "" : ", or add --force");
}

/* Lists the other voters, which may be waiting with damaged data (survivors.c). */
static void survivor_note_former(struct survivor *s)
{
	s->me.former_cluster_id = s->was.cluster_id;
	for (uint32_t i = 0; i < s->members.count; i++) {
		const struct member *one = &s->members.table[i];
		if ((one->flags & MEMBER_VOTES) && strcmp(one->who.name, s->me.name) != 0)
			memcpy(s->me.former[s->me.former_count++], one->who.name, STORE_NAME_MAX);
	}
}

/* Refuses a node that has handed its vote over, because the other member may still be working. */
static int survivor_check_vote(const struct survivor *s)
{
	if (s->options->force || !s->only_voter[0])
		return 0;
	return error_fail(s->why, -EPERM,
			  "%s had the only vote, and may still be working, with newer files; add "
			  "--force if it is gone for good",
			  s->only_voter);
}

/* Applies a single-member configuration as if it were the next log entry, in a new term. Joining
 * nodes trust the configuration with the highest version, and may also hear from the old
 * cluster. The log index serves as the version, because no old version can exceed it. */
static int survivor_form_cluster(struct survivor *s)
{
	const struct identity *me = &s->me;
	uint64_t index = mvcc_applied(s->store) + 1;
	struct members alone = {
		.version = index, .count = 1, .raft = {.voters = {me->id}, .voters_count = 1}};
	struct writer context = {0}, bytes = {0};
	alone.table[0] = (struct member){
		.id = me->id, .added = me->id, .flags = MEMBER_VOTES, .who = me->first[0]};
	struct raft_members raft = members_raft(&alone, &context);
	raft_members_encode(&bytes, &raft);
	store_forget_members(s->store);
	mvcc_adopt(s->store, me->cluster_id);
	bool applied = apply_members(s->apply, index, mvcc_applied_term(s->store) + 1,
				     span_of_writer(&bytes));
	int rc = applied ? mvcc_flush(s->store) : -EIO;
	writer_free(&context);
	writer_free(&bytes);
	return rc < 0 ? survivor_error(s, rc, DATADIR_STORE) : 0;
}

static int survivor_begin_log(struct survivor *s)
{
	wal_close(s->log);
	s->log = NULL;
	datadir_remove(s->data, DATADIR_LOG);
	int rc = survivor_open_log(s, s->me.cluster_id, s->me.id);
	if (rc == 0 &&
	    (rc = wal_reset(s->log, mvcc_applied(s->store), mvcc_applied_term(s->store))) < 0)
		survivor_error(s, rc, DATADIR_LOG);
	return rc;
}

/* Runs the steps 2 to 4. mvcc_leap skips revision numbers that old clients may have seen. */
static int survivor_run(struct survivor *s)
{
	int rc = survivor_plan(s);
	if (s->options->address)
		snprintf(s->me.first[0].address, STORE_ADDRESS_MAX, "%s", s->options->address);
	if (rc == 0)
		rc = survivor_open(s);
	if (rc == 0)
		rc = survivor_check_before(s);
	if (rc == 0)
		rc = survivor_apply_log(s);
	if (rc == 0)
		rc = survivor_check_join(s);
	if (rc == 0)
		rc = survivor_check_vote(s);
	survivor_note_former(s);
	if (rc == 0 && (rc = mvcc_leap(s->store, clock_wall_ns())) < 0)
		survivor_error(s, rc, DATADIR_STORE);
	if (rc == 0)
		rc = survivor_form_cluster(s);
	if (rc == 0)
		rc = survivor_begin_log(s);
	return rc < 0 ? rc : survivor_persist(s);
}

/* Runs the steps 2 to 4 on the directory `data`, after salvaging it if that was requested. Sets
 * out->kept_original if it refuses a part of a copy that has files. */
static int recover_in_place(const char *data, const struct recover_options *options,
			    struct restored *out, struct error *why)
{
	struct survivor s = {.data = data, .options = options, .why = why};
	struct mvcc_stats stats;
	int rc = options->salvage ? store_salvage(data, options->salvage, why) : 0;
	if (rc == 0)
		rc = identity_read(data, &s.me, why);
	if (rc < 0)
		return rc;
	rc = survivor_run(&s);
	if (rc == 0) {
		mvcc_stats(s.store, &stats);
		out->cluster_id = s.me.cluster_id;
		out->revision = mvcc_revision(s.store);
		out->keys = stats.keys;
	}
	out->kept_original |= s.has_partial_copy;
	apply_close(s.apply);
	wal_close(s.log);
	if (s.store)
		mvcc_close(s.store);
	identity_close(&s.me);
	return rc;
}

/* Passes losses on to the caller, and notes that there were any. */
struct loss_watch {
	const struct mvcc_salvage_events *events;
	struct restored *result;
};

static void note_loss(void *ctx, const char *line)
{
	const struct loss_watch *w = ctx;
	w->result->kept_original = true;
	w->events->lost(w->events->ctx, line);
}

/* Recovers the working copy. If the node has replaceable old data, and its new copy is unfinished,
 * the old data is used. Sets out->kept_original if the result lacks anything that the copy had. */
static int recover_best(const char *copy, const struct recover_options *options,
			struct restored *out, struct error *why)
{
	struct loss_watch watch = {options->salvage, out};
	const struct mvcc_salvage_events events = {&watch, note_loss};
	struct recover_options watched = *options;
	watched.salvage = options->salvage ? &events : NULL;
	*out = (struct restored){.kept_original = options->before != 0};
	int rc = recover_in_place(copy, &watched, out, why);
	if (rc != -EINPROGRESS || !has_replaceable_data(copy))
		return rc;
	rc = datadir_put_back(copy);
	return rc < 0 ? error_at_path(why, rc, copy, strerror(-rc))
		      : recover_in_place(copy, &watched, out, why);
}

/* Recovers a copy of the data directory, and replaces the original only if that succeeds.
 * datadir_settle moves a committed copy into place, or removes an uncommitted one. */
static int recover_through_copy(const char *data, const struct recover_options *options,
				struct restored *out, struct error *why)
{
	char copy[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_RECOVERY, copy);
	int rc = datadir_settle(data);
	if (rc < 0)
		return error_fail(why, rc, "%s: cannot move the log and the store into place: %s",
				  data, strerror(-rc));
	rc = working_copy_make(data, why);
	if (rc == 0 && (rc = recover_best(copy, options, out, why)) < 0)
		working_copy_name_originals(data, why);
	datadir_unused_kept(data, out->kept);
	if (rc == 0 && out->kept_original)
		rc = working_copy_keep_original(data, why);
	if (rc == 0 && (rc = datadir_commit_recovery(data)) < 0)
		error_set(why, "%s/node: %s", data, strerror(-rc));
	int settled = datadir_settle(data);
	if (rc == 0 && settled < 0)
		log_warn("%s: %s; the next start completes the recovery", data, strerror(-settled));
	return rc;
}

/* Implements `tallyctl recover`, the last resort after the quorum is permanently lost. It runs in
 * tallyctl, and locks the data directory to keep the daemon out. This may be the only data left, so
 * all work is done on a copy, which one rename commits. The result is a new cluster rather than a
 * smaller old one, so that old members which come back cannot exchange entries with it. */
int store_recover(const char *data, const struct recover_options *options, struct restored *out,
		  struct error *why)
{
	struct identity locked;
	int rc = too_old_check(data, why);
	if (rc == 0)
		rc = identity_read(data, &locked, why);
	if (rc < 0)
		return rc;
	rc = recover_through_copy(data, options, out, why);
	identity_close(&locked);
	return rc;
}
