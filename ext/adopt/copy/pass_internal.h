/* pass_internal.h: what the files of a pass share. pass.c explains the terms. */
#ifndef TALLY_EXT_ADOPT_COPY_PASS_INTERNAL_H
#define TALLY_EXT_ADOPT_COPY_PASS_INTERNAL_H

#include "base/clock.h"
#include "ext/adopt/copy/load.h"
#include "ext/adopt/copy/pass.h"
#include "ext/adopt/copy/plan.h"

/* After its commands, a machine must reach the cluster again within this time. */
#define RECONNECT_NS (15 * NS_PER_S)

/* A function that takes this and returns false has ended the pass, and has set its outcome. */
struct pass {
	struct ctl *ctl;
	struct copy *copy;
	struct copy_pass *result;
	struct copy_source source;
	struct copy_plan plan;
	struct copy_files undone; /* The files that a rollback of --confirm has changed. */
	bool only_undoes;         /* True if `source` is reduced to `base` with these files. */
	struct copy_runner runner;
	struct writer units; /* The units to reload. A rescue inherits them. */
	bool checks_cluster; /* True if the cluster must still be reachable after the commands. */
	enum copy_step step; /* The last step that has begun. */
	bool old_files_load; /* False if the reload of a rollback has failed. */
	int read_status;     /* The enum ctl_exit of the last request to the node. */
};

/* As `force`, this list covers the whole copy. */
extern const struct copy_files pass_all_files;

/* --- pass_outcome.c --- */

/* Records the outcome and its message, and prints it unless quiet. Always returns false. */
bool pass_end(struct pass *p, enum copy_outcome outcome, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Returns true if a request to the node has succeeded. Otherwise ends the pass as unread. */
bool pass_read(struct pass *p, int status);
/* Prints the files that the cluster has with the text `shared`, and then the others. */
void pass_report(const struct pass *p, const struct copy_files *files, const char *shared,
		 const char *unshared);

/* --- pass_plan.c --- */

/* Fills p->source with the files to install: the cluster's, or for a revert the last good ones. */
bool pass_fetch(struct pass *p);
/* Returns true if the pass must reload even without a change (COPY_RELOAD_DUE). */
bool pass_reload_is_due(const struct pass *p);
/* Compares p->source with the local files, and fills p->plan. */
bool pass_plan(struct pass *p);
/* Lets the rollback of an unconfirmed publish overcome conflicts, because the operator may be
 * locked out. If other files still conflict, the pass installs and loads only that rollback. */
bool pass_plan_undo(struct pass *p);
/* Holds changes back while certbot could undo them, because that would look like a local edit. */
bool pass_check_certbot(struct pass *p);
/* Decides whether to carry out the plan. It stops at a conflict, at files that have failed before,
 * and if the caller only wants to look. Local edits without a conflict are reported as drift. */
bool pass_should_proceed(struct pass *p);

/* --- pass_install.c --- */

/* Prepares, installs, and commits or rolls back. If nothing is new (!plan.runs), it only saves the
 * state, after the test in a first pass. A failed save or rollback keeps the stored contents. */
void pass_execute_plan(struct pass *p);
/* Tests and installs the forced files, if conflicts in others hold the revision back. The service
 * must not load a part of a revision, so like published files, they wait for the next full pass. */
bool pass_settle_forced(struct pass *p);

/* --- pass_rollback.c --- */

/* Rolls a failed install back, and decides on a retry. Returns false if that is incomplete. */
bool pass_fail(struct pass *p);
/* Records the failure of new shared files, so that it outlasts this process. */
void pass_note_failure(struct pass *p);

#define TOO_LARGE_TO_BACK_UP "is too large to back up (over 72 MiB), so it stays: move it elsewhere"

#endif
