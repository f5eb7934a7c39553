/* loop.h: calls a handler whenever changes below a key have settled. This is the main loop of both
 * `tallyctl on-change` and `tallyctl pull --follow`.
 *
 * The loop outlasts outages and restores of the cluster, takes turns with other machines if asked
 * to, and reports the handler's outcome to the node. Everything runs in the caller's thread. */
#ifndef TALLY_EXT_ADOPT_ON_CHANGE_LOOP_H
#define TALLY_EXT_ADOPT_ON_CHANGE_LOOP_H

#include "base/clock.h"
#include "ext/reports/ctl/outcome.h"
#include "ext/adopt/on_change/rolling.h"

#define CTL_SETTLE_DEFAULT_NS NS_PER_S

struct change_loop;

/* What the user of a loop provides. */
struct change_handler {
	const char *name; /* The command's name, which begins each message of the loop. */
	/* True if the handler reads the mount. It is then not called while the mount is missing,
	 * and is called again if the mount was replaced or has failed a read. */
	bool reads_mount;
	/* Returns true if a change of `key` matters. */
	bool (*counts)(const struct change_loop *l, struct span key);
	/* Handles the changes up to l->changed, and sets that field to 0 unless it wants to be
	 * called again. With l->rolls, it is this machine's turn. */
	void (*handle)(struct change_loop *l);
	/* These two may be NULL. `poll` is called every few seconds, also during an outage. `idle`
	 * is called as often, but only while no outage is known and no change is settling. */
	void (*poll)(struct change_loop *l);
	void (*idle)(struct change_loop *l);
};

struct change_loop {
	/* The caller sets these fields, and zeroes the others. The pointers are borrowed. */
	struct ctl *ctl;
	const struct change_handler *handler;
	void *ctx;
	struct span key;     /* The watched path. An empty key means the whole tree. */
	const char *copy_id; /* The copy that the reports are about, or NULL. */
	int64_t settle_ns;   /* The quiet period. */
	bool rolls;          /* True to take turns. `poll` may change it. */
	bool initial;        /* True to call the handler at the start too. */
	/* True to return after one handled change, an outage or a stopped rollout. Nothing is
	 * reported to the node then. */
	bool once;

	/* A handler may read and write these fields. */
	uint64_t changed; /* The revision of the last change that is not handled yet, or 0. */
	bool fresh;       /* Becomes true whenever the watch shows a change that counts. */
	/* The revision for which the handler last ran, or 0. It runs again if the node's mount went
	 * away or was replaced during that run. */
	uint64_t ran;
	enum copy_report_outcome outcome; /* The outcome to report, and its reason. */
	char message[512];
	bool failed_later; /* True if the outcome is a failure that came after a successful run. */
	bool only_installed; /* As in struct copy_report. */
	bool done;           /* Makes the loop return. */
	int status;          /* The loop's result. Any value but CTL_DONE also makes it return. */
	struct rolling rolling;
	/* The revision at which the watch continues, or 0 before the watch has begun. */
	uint64_t next;
	/* True while the cluster does not answer. The user has then been warned. */
	bool unanswered;

	/* The remaining fields are private to loop.c. */
	struct client_call call;
	/* The events of revision `next` can span several responses. This is then the sub-revision
	 * at which the watch continues. */
	uint32_t sub;
	/* In a rollout, true if the watch has missed revisions, so `changed` may be too old. */
	bool missed;
	/* The random ID of the watched node's FUSE mount, from its last status response. A
	 * different ID shows that the mount has changed. */
	uint64_t mount;
	uint64_t cluster_id; /* The ID of the watched cluster, or 0 while it is unknown. */
	int64_t settled_ns;
	int64_t latest_ns; /* Publishes can't postpone the pending run beyond this time. */
	int64_t limit_ns;  /* The same for ordinary writes, or 0 before the first of them. */
	int64_t calm_ns;   /* The end of the quiet period that follows the last run for a change. */
	int64_t lookup_ns; /* Until this time, each change is taken for an ordinary write. */
	int64_t quorum_check_ns; /* When an idle loop makes its next linearizable read. */
	/* The last result of asking for this machine's turn, and its revision. They keep the same
	 * message from being printed twice. */
	enum rolling_verdict last_verdict;
	uint64_t verdict_revision;
	uint64_t failed_reads; /* The mount's count of them, in the node's last status. */
	struct outcome_file report;
	uint64_t seen;    /* The revision of the watch's last event, even of an excluded name. */
	uint64_t handled; /* The value of `seen` when no run was last due. */
	/* True on a mirror that has only a part of the path. `publish --wait` then also waits for
	 * changes that the watch never shows, so each revision counts as seen. */
	bool partial;
};

/* Runs until a signal arrives, or until l->done or l->status is set. `shown` is the watched path
 * for messages. Returns an enum ctl_exit, and has printed any error. */
int change_loop_run(struct change_loop *l, const char *shown);

/* A handler may call the following functions. */

/* Reads the watch up to the cluster's newest committed revision, which is then l->next - 1. Returns
 * false if a new change has postponed the run, or if the cluster has not answered. */
bool change_loop_is_quiet(struct change_loop *l);
/* Asks for a call of `handle`, although the watch has shown no change. */
void change_loop_request(struct change_loop *l);
/* Fetches the node's status. Schedules a run if the cluster was replaced or reads have failed, and
 * repeats the last run if the mount was replaced during it. Returns true if the node has
 * answered. */
bool change_loop_check_node(struct change_loop *l);
/* Returns true while a failure on some machine keeps this one from taking its turn. */
bool change_loop_is_paused(const struct change_loop *l);
/* Ends a run of a rollout: lifts the stop after a success, or else prints that it stays. */
void change_loop_end_run(struct change_loop *l, bool succeeded);

#endif
