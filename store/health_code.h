/* health_code.h: the codes of a node's health. Programs read the code, and people read the text
 * that comes with it. docs/monitor.md explains each code. The functions are pure. */
#ifndef TALLY_STORE_HEALTH_CODE_H
#define TALLY_STORE_HEALTH_CODE_H

#include <stdbool.h>

/* Status reports carry these numbers, so add new codes only at the end. A newer member may send one
 * that is not listed here. */
enum health_code {
	HEALTH_UNKNOWN,     /* There is no report, or its problem has no code in this version. */
	HEALTH_SPLIT_BRAIN, /* Both members of a pair have continued alone. */
	HEALTH_DISK_STALLED,
	HEALTH_OK,
	HEALTH_MEMBER_FULL,   /* Another member's disk is full. */
	HEALTH_HISTORY_QUOTA, /* The quota keeps the history shorter than retain=. */
	HEALTH_HISTORY_DISK,  /* A full disk does so. */
	HEALTH_KEEPER_DEAD,
	HEALTH_NO_LEADER,
	HEALTH_STALE_READS,
	HEALTH_WRONG_SECRET,
	HEALTH_UNRESOLVED,
	HEALTH_JOINING,
	HEALTH_REFUSED, /* The members will not admit this node as it is. */
	HEALTH_REMOVED,
	HEALTH_CATCHING_UP,
	HEALTH_TWO_CLUSTERS,
	HEALTH_WRONG_CLOCK,
	HEALTH_DISK_FULL,
	HEALTH_QUORUM_FULL, /* Too many voters are full or unreachable for a quorum. */
	HEALTH_QUOTA_REACHED,
	HEALTH_COMMITS_STALLED,
	HEALTH_BEHIND,
	HEALTH_DISK_FAILED,
	HEALTH_DAMAGED,
	HEALTH_DIVERGED,
	HEALTH_LOG_TOO_OLD,
	HEALTH_NO_UPSTREAM,
	HEALTH_KEY_REFUSED,
	HEALTH_UPSTREAM_BEHIND,
	HEALTH_OTHER_HISTORY, /* An upstream refuses the mirror's data, so only a reset helps. */
	HEALTH_ERASING,       /* `tallyctl compact REV PATH` has not left this node's files yet. */
	HEALTH_QUORUM_LOST,   /* So many voters have lost their data that only `recover` helps. */
	HEALTH_KEPT_CHANGES,  /* A forced partner lacks changes, which this node has kept. */
	HEALTH_UNSAVED,       /* DATA/unsaved has files that the cluster could not store. */
	HEALTH_CODES
};

/* The text of a warning starts with these words. The node serves as usual. */
#define STORE_WARNING "ok, but "

/* Returns true for HEALTH_OK and for the warnings. */
bool health_is_ok(enum health_code code);
/* Returns the name of a code in @status and in JSON, which never changes. */
const char *health_name(enum health_code code);
enum health_code health_from_name(const char *name);
/* Returns the text of a warning without STORE_WARNING, for display. */
const char *health_warning_text(const char *text);

#endif
