/* The decisions of a copy, as pure functions. tests/unit/adopt/test_copy_policy.c has a table of
 * examples for each. An action is an automatic publish or revert of local edits. Each may cause the
 * next, because a reload can write files, so a series of them is slowed down. */
#include "ext/adopt/copy/policy.h"

#include "base/clock.h"

#include <string.h>
#include <sys/param.h>

/* The rest is the time for which the files must be unchanged before an action. */
#define REST_NS (2 * NS_PER_S)
#define REVERT_REST_MAX_NS (60 * NS_PER_S)
#define PUBLISH_REST_MAX_NS (600 * NS_PER_S)
/* A person often saves a few times in a row, so this many actions don't double the rest. */
#define FREE_ACTIONS 2
#define ACTIONS_MAX 16
/* A series of actions ends after this time, unless edits are waiting. */
#define QUIET_NS (30 * NS_PER_S)
#define LONG_WAIT_NS (15 * NS_PER_S)

/* Judges a unit after its reload. A restart by systemd after a crash counts as a failure. */
enum unit_state policy_unit_state(const struct unit_facts *u)
{
	const char *state = u->active_state;

	if ((u->new_invocation && u->auto_restarted) || strstr(u->sub_state, "auto-restart"))
		return UNIT_FAILED;
	if (u->has_job || strcmp(state, "activating") == 0 || strcmp(state, "deactivating") == 0)
		return UNIT_CHANGING;
	if (strcmp(state, "inactive") == 0 || strcmp(state, "failed") == 0)
		return u->stop_requested ? UNIT_STOPPED : UNIT_FAILED;
	/* Someone's restart can cancel the reload, but it loads the files too. */
	return u->reload_failed && !u->new_invocation ? UNIT_FAILED : UNIT_RUNNING;
}

enum copy_retry policy_retry(const struct failure_facts *f)
{
	/* A signal says nothing about the files, and an install alone disturbs no service. */
	if (f->interrupted || f->step == STEP_INSTALL)
		return RETRY_LATER;
	/* The cluster may have had an outage of its own. */
	return f->step == STEP_RECONNECT && !f->failed_before ? RETRY_SOON : RETRY_NEVER;
}

/* `last` is the outcome of the last update. `blocked` means an outage or a paused rollout. */
enum copy_action policy_action(enum copy_edits edits, enum copy_outcome last, bool blocked)
{
	if (edits == EDITS_PUBLISH)
		return ACTION_PUBLISH;
	/* An ordinary pass reverts edits too, as long as it can install the shared files. */
	if (edits == EDITS_REVERT && (blocked || last >= COPY_REFUSED))
		return ACTION_REVERT;
	return ACTION_NONE;
}

/* Returns the length of the current series of actions, or 0 if it has ended. */
static unsigned actions_in_a_row(const struct copy_pace *p, int64_t now_ns)
{
	return p->waiting_ns || now_ns - p->acted_ns < QUIET_NS ? p->actions : 0;
}

void policy_note_action(struct copy_pace *p, int64_t now_ns)
{
	p->actions = MIN(actions_in_a_row(p, now_ns) + 1, ACTIONS_MAX);
	p->acted_ns = now_ns;
	p->waiting_ns = 0;
}

void policy_note_waiting(struct copy_pace *p, bool edits_wait, int64_t now_ns)
{
	p->actions = actions_in_a_row(p, now_ns);
	if (!edits_wait || !p->waiting_ns)
		p->waiting_ns = edits_wait ? now_ns : 0;
}

bool policy_is_at_rest(const struct copy_pace *p, enum copy_edits edits, int64_t now_ns)
{
	const int64_t max_ns = edits == EDITS_REVERT ? REVERT_REST_MAX_NS : PUBLISH_REST_MAX_NS;
	const unsigned doublings = MAX(actions_in_a_row(p, now_ns), FREE_ACTIONS) - FREE_ACTIONS;
	/* Otherwise a file that changes now and then would hold back all edits forever. */
	const bool overdue = p->waiting_ns && now_ns - p->waiting_ns >= max_ns;
	const int64_t rest_ns = overdue ? REST_NS : MIN(REST_NS << doublings, max_ns);

	return now_ns - MAX(p->changed_ns, p->acted_ns) >= rest_ns;
}

bool policy_is_slowed(const struct copy_pace *p, int64_t now_ns)
{
	return actions_in_a_row(p, now_ns) > FREE_ACTIONS ||
	       (p->waiting_ns && now_ns - p->waiting_ns >= LONG_WAIT_NS);
}
