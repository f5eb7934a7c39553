/* changes.h: asks a node for changes (REQUEST_SAVES), and prints who made them. A function that
 * returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_CHANGES_H
#define TALLY_CMD_TALLYCTL_HISTORY_CHANGES_H

#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/table.h"
#include "store/history/change.h"

/* One page of changes. The caller sets the fields up to `limit`, and zeroes the rest. */
struct changes {
	struct span path;
	struct change_query query;
	uint64_t revision;     /* The revision to start at, or 0 for the newest. */
	uint64_t limit;        /* The largest number of changes in the page, or 0. */
	bool lists_first_kept; /* True to include the changes of change_is_first_kept. */
	struct name_change *all;
	uint32_t count;
	bool more; /* True if another call of changes_fetch gives the next page. */
	struct client_call call;
};

/* Fetches the first or the next page, which replaces the previous one. Always call changes_done. */
int changes_fetch(struct ctl *ctl, struct changes *c);
void changes_done(struct changes *c);
/* Says on standard error where the history begins, if older changes were deleted. */
void changes_note_start(struct ctl *ctl);

/* Returns the author, with missing user names looked up on this machine. */
struct author changes_with_names(const struct author *a);
/* Returns true if the author, or the person who logged in, has this name or uid. */
bool changes_made_by(const struct author *a, const char *user);
/* Returns true if a change has given an existing regular file another content. */
bool changes_edits_content(const struct name_change *c);
/* Returns the message of a change, which may be empty. */
struct span changes_message(const struct name_change *c);
#define CHANGES_DESCRIPTION_BYTES 512
/* Describes the last change of `key` up to `revision` (0 means now), as in: revision 12 by ann on
 * n2, "the reason"; see tallyctl show 12. If the history lacks it, writes "a change in the cluster"
 * and returns false. */
bool changes_describe_last(struct ctl *ctl, struct span key, uint64_t revision,
			   char out[CHANGES_DESCRIPTION_BYTES]);
/* Adds the cells REV, TIME, NODE and USER. A time of 0 is unknown. */
void changes_cells(struct table *t, uint64_t revision, int64_t time_ns, const struct author *a);
/* Returns a JSON object with the revision, time, node and user of a change. */
json_t *changes_json(uint64_t revision, int64_t time_ns, const struct author *a);

#endif
