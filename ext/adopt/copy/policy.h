/* policy.h: the decisions of a copy. ../README.md draws them.
 *
 * These functions read no clock and do no I/O. Their callers gather the facts, and carry out the
 * result. All times are monotonic. */
#ifndef TALLY_EXT_ADOPT_COPY_POLICY_H
#define TALLY_EXT_ADOPT_COPY_POLICY_H

#include "ext/adopt/copy/pass.h"

/* --- whether a unit has survived its reload --- */

enum unit_state {
	UNIT_RUNNING,
	UNIT_CHANGING, /* It is starting or stopping, so ask again. */
	UNIT_STOPPED,  /* Someone has stopped it, which makes this machine a standby. */
	UNIT_FAILED
};

struct unit_facts {
	const char *active_state, *sub_state; /* As systemd names them. */
	bool has_job;
	bool stop_requested; /* True if systemd was last asked to stop it, and not to start it. */
	bool reload_failed;
	bool new_invocation; /* True if it has started since just before the reload. */
	bool auto_restarted; /* True if NRestarts, which counts only crashes, is not 0. */
};

enum unit_state policy_unit_state(const struct unit_facts *u);

/* --- what follows a pass --- */

struct failure_facts {
	enum copy_step step; /* The step in which the pass has failed. */
	bool interrupted;    /* True if a signal has arrived. */
	bool failed_before;  /* True if these files have had their second chance. */
};

/* Decides when the service repeats a pass that has failed. */
enum copy_retry policy_retry(const struct failure_facts *f);

enum copy_action { ACTION_NONE, ACTION_PUBLISH, ACTION_REVERT };

/* Decides what the service does about local edits that are at rest. `last` is the outcome of its
 * last pass, and `blocked` is true during an outage or a paused rollout. */
enum copy_action policy_action(enum copy_edits edits, enum copy_outcome last, bool blocked);

/* --- when local edits are at rest --- */

/* Slows down a series of actions, because each may cause the next: a reload can write to the copy,
 * here or on another machine. It starts zeroed. */
struct copy_pace {
	unsigned actions;   /* The number of automatic publishes or reverts in a row. */
	int64_t acted_ns;   /* The time of the last one. */
	int64_t changed_ns; /* When a local file last changed. The caller sets it. */
	int64_t waiting_ns; /* Since when edits have been waiting for their rest, or 0. */
};

/* Counts an automatic publish or revert. */
void policy_note_action(struct copy_pace *p, int64_t now_ns);
/* Records whether edits are waiting for their rest. While they are, a series does not end. */
void policy_note_waiting(struct copy_pace *p, bool edits_wait, int64_t now_ns);
/* Returns true if local edits may be published or reverted now. */
bool policy_is_at_rest(const struct copy_pace *p, enum copy_edits edits, int64_t now_ns);
/* Returns true if edits wait for longer than usual, which the operator should know. */
bool policy_is_slowed(const struct copy_pace *p, int64_t now_ns);

#endif
