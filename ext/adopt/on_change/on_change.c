/* tallyctl on-change: runs --test, the user's command and --verify when changes have settled. */
#include "base/clock.h"
#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/command.h"
#include "ext/adopt/on_change/loop.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/history/change.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

/* The options. rolling.h has --ttl. */
static struct {
	bool initial;
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* Patterns of names that start no run. */
	int64_t settle_ns;
	const char *test;
	const char *verify;
	bool rolling;
	int64_t max_time_ns;
} given = {.settle_ns = CTL_SETTLE_DEFAULT_NS};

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
		if (ctl_name_matches(given.excludes, name))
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
	int64_t limit_ns =
		given.max_time_ns || !given.rolling ? given.max_time_ns : ROLLING_MAX_TIME_NS;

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
	int status = on_change_shell(l, given.verify);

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
	int status = given.test ? on_change_shell(l, given.test) : 0;
	/* Start again if watched files have changed during the user's --test command, or while this
	 * machine got its turn. */
	if ((given.test || given.rolling) && !change_loop_is_quiet(l))
		return;
	if (given.rolling && !rolling_record_stop(&l->rolling, l->next - 1))
		return;
	bool runs = status == 0;
	if (runs)
		status = on_change_spawn(l, l->ctl->args + 1);
	on_change_report(l, runs, status);
	on_change_set_outcome(l, runs ? l->ctl->args[1] : "the test", status);
	if (status == 0 && given.verify) {
		status = on_change_verify(l);
		on_change_set_outcome(l, "the verification", status);
	}
	if (given.rolling)
		change_loop_end_run(l, status == 0);
	l->ran = l->changed;
	l->changed = 0;
	change_loop_check_node(l); /* Repeats the run if the mount was replaced meanwhile. */
}

static int ctl_on_change(struct ctl *ctl)
{
	static const struct change_handler handler = {.name = "on-change",
						      .reads_mount = true,
						      .counts = on_change_watches,
						      .handle = on_change_act};
	struct change_loop l = {.ctl = ctl,
				.handler = &handler,
				.settle_ns = given.settle_ns,
				.rolls = given.rolling,
				.initial = given.initial};

	if (ctl_tree_path(ctl->args[0], &l.key) != CTL_DONE)
		return CTL_REFUSED;
	return change_loop_run(&l, l.key.size > 0 ? ctl->args[0] : "everything");
}

static const struct ctl_option on_change_options[] = {
	{"initial", NULL, "also run once at startup, to cover earlier changes", OWN(given.initial)},
	{"exclude", "PATTERN", "ignore names that match this pattern; may be repeated",
	 OWN_AS(given.excludes, exclude)},
	{"settle", "T", "wait until nothing has changed for T (default: 1s)",
	 OWN_AS(given.settle_ns, duration_or_zero)},
	{"test", "CMD", "run this shell command first, and COMMAND only if it succeeds",
	 OWN(given.test)},
	{"verify", "CMD", "run this shell command last; if it fails, the run has failed",
	 OWN(given.verify)},
	{"rolling", NULL, "run on one machine at a time, and stop at the first failure",
	 OWN(given.rolling)},
	{"max-time", "T",
	 "kill a command after T, and count it as failed (default with --rolling: 5m)",
	 OWN(given.max_time_ns)},
	{"ttl", "T", "how long a rollout waits for a dead machine (default: 15)",
	 OWN_AS(rolling_given_ttl_s, seconds)},
	{0},
};
const struct ctl_command on_change_command = {
	.name = "on-change",
	.arguments = "PATH -- COMMAND...",
	.arguments_min = 2,
	.arguments_max = INT_MAX,
	.options = on_change_options,
	.run = ctl_on_change,
	.child = CHILD_AFTER_PATH,
	.path = MARK_PATH_FIRST,
	.summary = "run a command whenever files change",
	.help = "Watches PATH and everything below it until you interrupt it, and runs COMMAND\n"
		"after each burst of changes. If files change while COMMAND is running, it runs\n"
		"once more afterwards. Temporary files of editors are ignored. A burst counts as\n"
		"over after 20 seconds, or five times --settle if that is longer.\n",
	.example = "  tallyctl on-change nginx --test 'nginx -t' -- systemctl reload nginx\n",
};
