/* tallyctl on-change: runs --test, the user's command and --verify when changes have settled. */
#include "base/clock.h"
#include "cmd/tallyctl/child.h"
#include "ext/adopt/on_change/loop.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/history/change.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* vim creates and deletes a file of this name, to learn whether it may write to a directory. */
#define VIM_PROBE "4913"
/* In a rollout each command has a time limit, because the other machines wait. */
#define ROLLING_MAX_TIME_NS (300 * NS_PER_S)

/* Returns true if `key` is watched. Excluded and temporary names below the path are ignored. */
static bool on_change_watches(const struct change_loop *l, struct span key)
{
	char below[PROTOCOL_KEY_MAX], *rest = NULL;
	const char *last = NULL;

	/* A watch of the prefix "conf" also reports "config". */
	if (!tree_has(l->key, key))
		return false;
	snprintf(below, sizeof(below), "%.*s", (int)(key.size - l->key.size),
		 key.size > 0 ? (const char *)key.data + l->key.size : "");
	for (char *name = below; (name = strtok_r(name, "/", &rest)); name = NULL) {
		if (ctl_name_matches(l->ctl->options->on_change.excludes, name))
			return false;
		last = name;
	}
	return !last ||
	       !(strcmp(last, VIM_PROBE) == 0 || change_name_is_temporary(span_of_string(last)));
}

/* Runs a command, and returns its status. Without --max-time, only --rolling limits its time. */
static int on_change_spawn(const struct change_loop *l, char *const argv[])
{
	const struct ctl_options *o = l->ctl->options;
	int64_t limit_ns = o->on_change.max_time_ns || !o->on_change.rolling
				   ? o->on_change.max_time_ns
				   : ROLLING_MAX_TIME_NS;

	return child_run(o, argv, limit_ns);
}

static int on_change_shell(const struct change_loop *l, const char *script)
{
	return on_change_spawn(l, (char *const[]){"/bin/sh", "-c", (char *)script, NULL});
}

static json_t *on_change_event(const struct change_loop *l, const char *event, int status)
{
	return json_pack("{s:o, s:s, s:i}", "revision", ctl_json_u64(l->changed), "event", event,
			 "exit_status", status);
}

/* Prints the result of a run. If `ran` is false, `status` is that of the test, which has failed. */
static void on_change_report(const struct change_loop *l, bool ran, int status)
{
	const char *name = l->ctl->args[1];
	if (l->ctl->options->json)
		ctl_json_print_line(on_change_event(l, ran ? "ran" : "test_failed", status));
	else if (!ran)
		ctl_message("on-change: revision %" PRIu64
			    ": the test failed with status %d, so %s does not run",
			    l->changed, status, name);
	else if (status != 0)
		ctl_message("on-change: revision %" PRIu64 ": %s failed with status %d", l->changed,
			    name, status);
	else
		ctl_message("on-change: revision %" PRIu64 ": ran %s", l->changed, name);
	fflush(stdout);
}

/* Runs the command of --verify, and reports and returns its status. */
static int on_change_verify(const struct change_loop *l)
{
	int status = on_change_shell(l, l->ctl->options->on_change.verify);

	if (l->ctl->options->json)
		ctl_json_print_line(
			on_change_event(l, status ? "verify_failed" : "verified", status));
	else if (status)
		ctl_message("on-change: revision %" PRIu64
			    ": the verification failed with status %d",
			    l->changed, status);
	else
		ctl_message("on-change: revision %" PRIu64 ": verified", l->changed);
	fflush(stdout);
	return status;
}

/* Sets what the loop reports to the node, after the step `what` has exited with `status`. */
static void on_change_set_outcome(struct change_loop *l, const char *what, int status)
{
	l->outcome = status ? COPY_REPORT_FAILED : COPY_REPORT_OK;
	l->message[0] = '\0';
	if (status)
		snprintf(l->message, sizeof(l->message), "%s failed with status %d%s%s", what,
			 status, *child_last_output() ? ": " : "", child_last_output());
}

/* Runs --test, the user's command, and --verify. With --rolling, it is this machine's turn, and a
 * failure is recorded in advance, so that a crash also stops the other machines. */
static void on_change_act(struct change_loop *l)
{
	const struct ctl_on_change_options *o = &l->ctl->options->on_change;
	int status = o->test ? on_change_shell(l, o->test) : 0;
	/* Start again if watched files have changed during the user's --test command, or while this
	 * machine got its turn. */
	if ((o->test || o->rolling) && !change_loop_is_quiet(l))
		return;
	if (o->rolling && !rolling_record_stop(&l->rolling, l->next - 1))
		return;
	bool runs = status == 0;
	if (runs)
		status = on_change_spawn(l, l->ctl->args + 1);
	on_change_report(l, runs, status);
	on_change_set_outcome(l, runs ? l->ctl->args[1] : "the test", status);
	if (status == 0 && o->verify) {
		status = on_change_verify(l);
		on_change_set_outcome(l, "the verification", status);
	}
	if (o->rolling)
		change_loop_end_run(l, status == 0);
	l->ran = l->changed;
	l->changed = 0;
	change_loop_check_node(l); /* Repeats the run if the mount was replaced meanwhile. */
}

int ctl_on_change(struct ctl *ctl)
{
	static const struct change_handler handler = {.name = "on-change",
						      .reads_mount = true,
						      .counts = on_change_watches,
						      .handle = on_change_act};
	const struct ctl_on_change_options *o = &ctl->options->on_change;
	struct change_loop l = {.ctl = ctl,
				.handler = &handler,
				.settle_ns = o->settle_ns,
				.rolls = o->rolling,
				.initial = o->initial};

	if (ctl_tree_path(ctl->args[0], &l.key) != CTL_DONE)
		return CTL_REFUSED;
	return change_loop_run(&l, l.key.size > 0 ? ctl->args[0] : "everything");
}
