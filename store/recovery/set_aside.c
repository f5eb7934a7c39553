/* set_aside.c: decides what happens to a log and a store that the node has given up. */
#include "store/recovery/set_aside.h"

#include "base/log.h"
#include "raft/wal/wal.h"
#include "store/datadir.h"
#include "store/command/command.h"
#include "store/mvcc/rescue.h"

#include <errno.h>

/* Versions up to 0.9.0 call a store truncated if its file lacks more pages than this. */
#define OLD_UNWRITTEN_PAGES_MAX 256u

int set_aside_data(const char *data)
{
	int rc = datadir_set_aside(data);
	if (rc == 0)
		log_warn("the old data is now in %s/" DATADIR_STORE_ASIDE " and " DATADIR_LOG_ASIDE
			 ", and the other members are asked for a copy",
			 data);
	return rc;
}

/* Returns false for the commands that only prepare a change, or concern leases, locks and the
 * history. Any other may have failed, but the log does not tell. */
static bool may_change_files(const struct command *c)
{
	switch (c->type) {
	case COMMAND_STAGE:
	case COMMAND_RESERVE:
	case COMMAND_NUMBERS:
	case COMMAND_LEASE_GRANT:
	case COMMAND_LEASE_KEEPALIVE:
	case COMMAND_LEASE_REVOKE:
	case COMMAND_LEASE_EXPIRE:
	case COMMAND_LOCK:
	case COMMAND_UNLOCK:
	case COMMAND_LOCK_CANCEL:
	case COMMAND_LABEL:
	case COMMAND_COMPACT:
	case COMMAND_COMPACT_EARLY:
	case COMMAND_KV_COMPACT:
	case COMMAND_CUT:
	case COMMAND_ACCOUNTS:
		return false;
	default:
		return true;
	}
}

static int note_change(void *ctx, const struct raft_entry *e)
{
	struct last_change *last = ctx;
	struct command c;
	if (e->type != RAFT_ENTRY_COMMAND ||
	    command_decode((struct span){e->data, e->size}, &c) < 0)
		return 0;
	if (may_change_files(&c)) {
		last->at = (struct log_position){e->term, e->index};
		last->time_ns = c.time_ns;
	}
	command_done(&c);
	return 0;
}

enum log_state { LOG_MISSING, LOG_DAMAGED, LOG_TRIMMED, LOG_COMPLETE };

/* Finds the last change in the readable part of a log, or else where the log begins. */
static enum log_state read_log(const char *dir, struct last_change *last)
{
	struct wal *log;
	bool whole;
	const int rc = wal_inspect(dir, &log, &whole);
	if (rc < 0)
		return rc == -ENOENT ? LOG_MISSING : LOG_DAMAGED;
	const uint64_t first = wal_first(log);
	last->at = (struct log_position){wal_base_term(log), first - 1};
	last->time_ns = first == 1 ? 0 : LAST_CHANGE_UNKNOWN;
	if (first <= wal_last(log) &&
	    wal_read(log, first, wal_last(log) + 1, SIZE_MAX, note_change, last) != 0)
		whole = false;
	wal_close(log);
	if (!whole)
		return LOG_DAMAGED;
	return first == 1 ? LOG_COMPLETE : LOG_TRIMMED;
}

struct last_change set_aside_last_change(const struct identity *me, const char *data,
					 enum old_data_place place)
{
	const char *log_name = place == OLD_DATA_ASIDE ? DATADIR_LOG_ASIDE : DATADIR_LOG;
	struct last_change last = {.cluster_id = me->cluster_id, .time_ns = LAST_CHANGE_UNKNOWN};
	struct mvcc_position store;
	char dir[DATADIR_PATH_BYTES];

	datadir_path(data, log_name, dir);
	const enum log_state log = read_log(dir, &last);
	datadir_path(data, place == OLD_DATA_ASIDE ? DATADIR_STORE_ASIDE : DATADIR_STORE, dir);
	const bool has_store = mvcc_rescue_position(dir, &store) == 0;
	last.is_partial = log != LOG_COMPLETE && (!has_store || mvcc_rescue_has_bad_pages(dir));
	/* The store knows which of the commands that it has applied made a revision. */
	if (has_store && last.at.index <= store.applied)
		last.time_ns = store.time_ns;
	if (has_store && (log == LOG_MISSING || log == LOG_DAMAGED) &&
	    last.at.index < store.applied)
		last.at = (struct log_position){store.term, store.applied};
	if (log == LOG_DAMAGED) /* Any change may follow the damage. */
		last.time_ns = LAST_CHANGE_UNKNOWN;
	return last;
}

int set_aside_judge(const struct identity *was, const struct identity *admitted, const char *data)
{
	if (!datadir_has_aside(data))
		return 0;
	if (admitted->cluster_has_last_change && was->voting == VOTING_SHARED)
		return datadir_mark_replaceable(data);
	log_warn("the old data may have changes that the cluster lacks, so it is kept; "
		 "see tallyctl doctor");
	return datadir_keep_aside(data);
}

/* It is not enough that the store opens: data that was rolled back has the same names, and opens
 * too. But no version that judges the length correctly leaves a short file behind. */
int set_aside_take_back(const struct identity *me, const char *data)
{
	char store[DATADIR_PATH_BYTES], log[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_STORE_ASIDE, store);
	datadir_path(data, DATADIR_LOG, log);
	/* A node that has been admitted since is `unused` until it has a log. */
	if (me->id == 0 || me->unused || !datadir_has(data, DATADIR_LOG_ASIDE) ||
	    wal_exists(log) != 0 || mvcc_rescue_unwritten_pages(store) <= OLD_UNWRITTEN_PAGES_MAX)
		return 0;
	log_warn("%s is sound, although an earlier version gave it up, so it is used again", store);
	return datadir_put_back(data);
}
