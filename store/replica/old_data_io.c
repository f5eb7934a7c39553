/* old_data_io.c: takes a node through the steps of set_aside.h, from its start without a usable log
 * and store until the old ones are replaced. */
#include "base/clock.h"
#include "base/log.h"
#include "store/datadir.h"
#include "store/recovery/set_aside.h"
#include "store/replica/internal.h"

#include <errno.h>
#include <string.h>

int loop_old_data_open(struct store *s, struct error *why)
{
	const char *data = s->config.data;
	struct last_change last = {0};
	s->old.found = s->old.in_place || datadir_has_aside(data);
	if (s->old.found)
		last = set_aside_last_change(&s->identity, data,
					     s->old.in_place ? OLD_DATA_IN_PLACE : OLD_DATA_ASIDE);
	const int rc = identity_forget(&s->identity, &s->config, why);
	if (rc < 0)
		return rc;
	s->identity.last = last;
	log_warn(s->old.in_place ? "the damaged data stays in %s until a leader readmits this node"
				 : "%s has lost the data of this node: asking the other members to "
				   "readmit it",
		 data);
	return 0;
}

int loop_old_data_admitted(struct store *s, const struct identity *admitted)
{
	if (admitted->lost)
		return 0;
	const char *data = s->config.data;
	const int rc = datadir_has(data, DATADIR_EMPTY) ? set_aside_data(data) : 0;
	if (rc < 0)
		log_error(
			"%s: cannot set the damaged data aside: %s; stop this node, and move wal/ "
			"and store/ away",
			data, strerror(-rc));
	return rc < 0 ? rc : set_aside_judge(&s->identity, admitted, data);
}

void loop_old_data_start(struct store *s)
{
	s->old.replaceable = datadir_has(s->config.data, DATADIR_NODE_ASIDE);
	/* Nobody has vouched for any other data. After a failure, the next start tries again. */
	if (!s->old.replaceable)
		datadir_keep_aside(s->config.data);
	atomic_store(&s->old.overruled, datadir_find_overruled(s->config.data));
}

/* Returns true once this node has durably stored all that the cluster had at its admission. */
static bool has_new_copy(struct store *s)
{
	if (s->old.caught_up_index == 0 && store_complete(s))
		s->old.caught_up_index = mvcc_applied(s->mvcc);
	return s->old.caught_up_index > 0 && mvcc_logged(s->mvcc) >= s->old.caught_up_index;
}

void loop_old_data_run(struct store *s, int64_t now_ns)
{
	if (s->status.cluster.health_code == HEALTH_QUORUM_LOST && s->config.went_back &&
	    !s->loop.yields && datadir_recovery_is_announced(s->config.data)) {
		log_info("this node pauses while its data is recovered");
		s->loop.yields = true;
		s->config.went_back(s->config.went_back_ctx);
	}
	if (atomic_load(&s->old.overruled) != 0 && now_ns >= s->old.look_again_ns) {
		atomic_store(&s->old.overruled, datadir_find_overruled(s->config.data));
		s->old.look_again_ns = now_ns + NS_PER_S;
	}
	if (!s->old.replaceable)
		return;
	if (has_new_copy(s))
		log_info("this node has caught up, so it deletes its old data");
	else if (snapshots_lack_space(s->snapshots) || s->monitors.disks.full)
		log_warn("the disk has no space for two copies, so this node deletes its old data, "
			 "all of whose changes the cluster has");
	else
		return;
	s->old.replaceable = false;
	snapshots_drop_aside(s->snapshots);
}

int loop_find_change(void *ctx, int64_t time_ns)
{
	struct store *s = ctx;
	struct raft_status raft;
	struct mvcc_commit commit, previous;
	uint64_t revision;
	if (time_ns <= 0)
		return time_ns == 0 ? 0 : -ENOENT;
	raft_status(s->raft, &raft);
	if (mvcc_applied(s->mvcc) < raft.commit && mvcc_last_time(s->mvcc) < time_ns)
		return -EAGAIN;
	const bool found = mvcc_revision_at(s->mvcc, time_ns, &revision) == 0 &&
			   mvcc_commit_of(s->mvcc, revision, &commit) == 0 &&
			   commit.time_ns == time_ns;
	/* While the clock is behind, each revision gets the time of the previous one plus 1 ns. Two
	 * histories can then have the same times. */
	const bool is_counted = found && mvcc_commit_of(s->mvcc, revision - 1, &previous) == 0 &&
				previous.time_ns == time_ns - 1;
	return found && !is_counted ? 0 : -ENOENT;
}
