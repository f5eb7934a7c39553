/* outcome.h: tells this machine's node how an `on-change` has fared, by a file in DATA/watchers.
 *
 * Without a data directory among the endpoints, the functions do nothing. A failure to write the
 * file gives one warning, and does not stop `on-change`. */
#ifndef TALLY_CMD_TALLYCTL_MIRROR_OUTCOME_H
#define TALLY_CMD_TALLYCTL_MIRROR_OUTCOME_H

#include "cmd/tallyctl/ctl.h"
#include "store/mirroring/fleet/watcher.h"

/* A zeroed struct reports nothing. */
struct outcome_file {
	const char *data;
	uint32_t hash;
	char name[32];
	bool is_open;
	int directory;
	int fd;
	bool warned;
	struct watcher written;
};

/* Prepares the reports about the watched `key`. `local` is the path of the copy, or NULL. */
void outcome_begin(struct outcome_file *f, struct ctl *ctl, struct span key, const char *local);
/* Reports the outcome of all changes up to `revision`. Writes only if the file does not say so
 * already. A restore removes the file, so call this regularly while the node answers. */
void outcome_report(struct outcome_file *f, uint64_t revision, enum watcher_outcome outcome,
		    const char *message);
/* Ends the reports. Unless the end is `wanted`, the cluster then shows the outcome "stopped". */
void outcome_end(struct outcome_file *f, bool wanted);
/* Removes the report that a killed `on-change` of the copy `local` has left in `data`. */
void outcome_forget(const char *data, const char *local);

#endif
