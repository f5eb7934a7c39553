/* outcome.h: tells this machine's node the outcome of an `on-change` or of a copy, through a
 * file in DATA/watchers.
 *
 * Without a data directory among the endpoints, the functions do nothing. A failure to write the
 * file gives one warning, and does not stop the caller. */
#ifndef TALLY_EXT_REPORTS_CTL_OUTCOME_H
#define TALLY_EXT_REPORTS_CTL_OUTCOME_H

#include "cmd/tallyctl/ctl.h"
#include "ext/reports/copy_report.h"

#define OUTCOME_NAME_BYTES 32

/* A zeroed struct reports nothing. */
struct outcome_file {
	const char *data;
	const char *copy_id;
	char name[OUTCOME_NAME_BYTES];
	bool is_open;
	int directory;
	int fd;
	bool warned;
	bool only_installed; /* The caller sets this for its next reports. */
	struct copy_report written;
};

/* Prepares the reports about the watched `key`. `copy_id` is borrowed, or NULL. */
void outcome_begin(struct outcome_file *f, struct ctl *ctl, struct span key, const char *copy_id);
/* Reports the outcome of all changes up to `revision`. Writes only if the file does not say so
 * already. A restore removes the file, so call this regularly while the node answers. */
void outcome_report(struct outcome_file *f, uint64_t revision, enum copy_report_outcome outcome,
		    const char *message);
/* Reports a failure that came after `revision` had worked, so that nobody is advised to undo it. */
void outcome_report_later_failure(struct outcome_file *f, uint64_t revision, const char *message);
/* Closes the report file, and deletes it if the exit is `wanted`. A leftover shows as "stopped". */
void outcome_end(struct outcome_file *f, bool wanted);

/* The following functions take the data directory of a copy's node, which need not run. */

/* Creates the report of a copy if it is missing, so that the cluster shows the copy as stopped
 * until its service runs. */
void outcome_register_copy(const char *data, const char *copy_id, const char *key);
/* Reads the report of a copy as the node does. Returns false if there is none. */
bool outcome_of_copy(const char *data, const char *copy_id, struct copy_report *out);
void outcome_forget_copy(const char *data, const char *copy_id);

#endif
