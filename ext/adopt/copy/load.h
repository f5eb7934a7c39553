/* load.h: runs the commands of a copy, and checks that the machine still works afterwards. This
 * header is private to the folder.
 *
 * The commands print to this process's output. A function that takes `why` prints nothing else, and
 * returns false after a failure. A list of units is a series of C strings in a writer. */
#ifndef TALLY_EXT_ADOPT_COPY_LOAD_H
#define TALLY_EXT_ADOPT_COPY_LOAD_H

#include "ext/adopt/copy/options.h"

struct copy_runner {
	const struct ctl_options *ctl;
	const struct copy_options *options;
	int64_t limit_ns; /* The time limit of each command. */
};

/* Runs a shell command, unless `script` is NULL. `what` names it in the error. */
bool copy_run_script(const struct copy_runner *r, const char *what, const char *script,
		     struct error *why);
/* Appends the units that are to be loaded. An inactive unit is left alone, because on a
 * standby machine it must stay stopped. So is a disabled unit that has failed. */
bool copy_select_units(const struct copy_options *o, struct writer *units, struct error *why);
/* Returns a unit of the copy whose start is queued, as during a boot, or NULL. A pass would take it
 * for stopped, and accept files that no service has loaded. */
const char *copy_find_queued_unit(const struct copy_options *o);
/* Waits up to --max-time for such units to start. Hold no copy's lock, because a unit may be
 * waiting for a `tallyctl pull`. */
void copy_await_queued_units(const struct copy_options *o);
/* Removes the disabled, inactive units from a list that was made before a crash, because the
 * machine may have come back as the standby. */
void copy_drop_standby_units(struct writer *units);
/* Runs daemon-reload if needed and COMMAND, and reloads or restarts `units`. None may crash in the
 * next three seconds, because a daemon such as sshd accepts a reload and only then exits. A restart
 * or stop by someone else is no failure, and a unit that someone has stopped stays stopped. */
bool copy_load(const struct copy_runner *r, const struct writer *units, struct error *why);
/* Returns true if a linearizable read succeeds within `within_ns`. It tries at least once. */
bool copy_reaches_cluster(const struct ctl *ctl, int64_t within_ns);

#endif
