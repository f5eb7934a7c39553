/* search.h: selects the changes that `tallyctl log` prints, by --until, --user, --node, --exclude,
 * --grep and -S. A function that returns an int returns an enum ctl_exit, and has printed any
 * error. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_SEARCH_H
#define TALLY_CMD_TALLYCTL_HISTORY_SEARCH_H

#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/prefetch.h"

/* The caller sets the fields up to `table`, and zeroes the rest. */
struct search {
	struct ctl *ctl;
	struct span path; /* --exclude applies to the names below this path. */
	/* The table of the results, which a slow search prints early. With NULL, the search shows
	 * no progress. */
	struct table *table;
	uint64_t seen;          /* The number of changes so far, whether they matched or not. */
	uint64_t revision;      /* The revision of the last of them. */
	uint64_t unreadable;    /* The number of changes that -S skipped for deleted history. */
	bool node_seen;         /* True once a change has matched --node. */
	int64_t progress_ns;    /* When the progress is next due. Private to search.c. */
	struct prefetch counts; /* The caller clears it before it frees an announced change. */
};

/* Returns true if the options ask for a search, which may read much history and print little. */
static inline bool search_requested(const struct ctl_options *o)
{
	return o->log.search || o->log.grep;
}

/* Warns if --node names no member. Like the other notes of a log, JSON omits this. */
void search_check_node(struct ctl *ctl);
/* Lowers *revision, where 0 is the newest, to the last one that --until admits. */
int search_until(struct ctl *ctl, uint64_t *revision);
/* Returns the options that the node can apply for us. The result borrows from `o`. */
struct change_filter search_filter(const struct ctl_log_options *o);
/* Announce the changes that the next two functions will get, so that -S can count in batches. */
void search_expect_change(struct search *s, const struct name_change *c);
void search_expect_revision(struct search *s, const struct log_event *e);
/* Moves the matching changes of one save to the front, and lowers *count to their number. */
int search_save(struct search *s, struct name_change *changes, uint32_t *count);
/* Sets *matches for one change of `log --all`. `to` is the new key of a rename, or empty. */
int search_revision(struct search *s, const struct name_change *c, struct span to, bool *matches);
/* Says on standard error how many changes -S could not search, if any. */
void search_report(const struct search *s);

#endif
