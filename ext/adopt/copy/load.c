/* Runs the commands of a copy: its test, the user's COMMAND, and the reloads of systemd units. To
 * load the files means to run the last two, so that the services use them. */
#include "ext/adopt/copy/load.h"

#include "base/clock.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/child.h"
#include "ext/adopt/copy/policy.h"
#include "cmd/tallyctl/service/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <wordexp.h>

#define UNITS_MAX (2 * CTL_RELOADS_MAX) /* Those of --reload, and those of --restart. */
#define UNIT_SETTLE_MS 3000
/* The longest wait for a unit that is starting or stopping. systemd allows 90 s by default. */
#define UNIT_CHANGE_NS (100 * NS_PER_S)
#define READ_TIMEOUT_NS (5 * NS_PER_S)
#define READ_RETRY_MS 200

/* A unit that is being reloaded. */
struct reload {
	const char *unit;
	char invocation[SERVICE_VALUE_BYTES]; /* Its InvocationID before the reload. */
	bool failed;                          /* True if systemctl has failed. */
};

/* The PATH of cron, or of su without a dash, lacks the programs that test and load a service. */
static void add_sbin_to_path(void)
{
	const char *path = getenv("PATH");
	char *longer;

	if (path && !strstr(path, "/usr/sbin") && asprintf(&longer, "%s:/usr/sbin", path) >= 0) {
		setenv("PATH", longer, 1);
		free(longer);
	}
}

/* Tells a command the copy's PATHs, one per line, and the time as `journalctl --since` takes it. A
 * recipe can't use `date +%s.%6N`, because uutils 0.12 drops the leading zeros of the fraction. */
static void export_variables(const struct copy_options *o)
{
	static char now[64]; /* setenv would leak each value. */
	const int64_t now_us = clock_wall_ns() / 1000;
	struct writer paths = {0};

	snprintf(now, sizeof(now), "TALLYCTL_NOW=@%" PRId64 ".%06" PRId64, now_us / 1000000,
		 now_us % 1000000);
	putenv(now);
	for (const char *const *path = o->paths; *path; path++)
		writer_line(&paths, "%s", *path);
	writer_u8(&paths, '\0');
	setenv("TALLYCTL_PATHS", (const char *)paths.data, 1);
	writer_free(&paths);
}

/* Runs one program, and returns true if it exits with 0. `what` names it in `why`. */
static bool run(const struct copy_runner *r, const char *what, const char *const argv[],
		struct error *why)
{
	add_sbin_to_path();
	export_variables(r->options);
	const int status = child_run(r->ctl, (char *const *)argv, r->limit_ns);

	if (status != 0)
		error_set(why, "%s failed with status %d", what, status);
	return status == 0;
}

bool copy_run_script(const struct copy_runner *r, const char *what, const char *script,
		     struct error *why)
{
	return !script || run(r, what, (const char *[]){"/bin/sh", "-c", script, NULL}, why);
}

/* Runs the COMMAND that followed the "--" of `adopt`, without a shell. */
static bool run_command(const struct copy_runner *r, struct error *why)
{
	wordexp_t words;

	if (wordexp(r->options->command, &words, WRDE_NOCMD) != 0) {
		error_set(why, "the option \"command\" is not a list of words: quote it, or "
			       "write sh -c '...'");
		return false;
	}
	const bool ran = words.we_wordc == 0 ||
			 run(r, words.we_wordv[0], (const char *const *)words.we_wordv, why);
	wordfree(&words);
	return ran;
}

/* The property Job is the number of a queued job, and is empty or 0 without one. */
static bool has_queued_job(const char *unit)
{
	return service_has(unit, "Job", "[1-9]*");
}

/* Returns a unit of the copy that is waiting to be started, as during a boot, or NULL. */
const char *copy_find_queued_unit(const struct copy_options *o)
{
	const char *unit;

	for (size_t i = 0; (unit = copy_options_unit(o, i)); i++)
		if (service_has(unit, "ActiveState", "inactive") && has_queued_job(unit))
			return unit;
	return NULL;
}

void copy_await_queued_units(const struct copy_options *o)
{
	const int64_t end_ns = clock_mono_ns() + o->max_time_ns;

	for (const char *unit; (unit = copy_find_queued_unit(o));) {
		ctl_message("waiting for the unit %s to start", unit);
		do {
			if (ctl_interrupted() || clock_mono_ns() >= end_ns)
				return;
			ctl_pause(READ_RETRY_MS);
		} while (has_queued_job(unit));
	}
}

/* Removes the disabled, inactive units from a list of C strings. A standby must not start them. */
void copy_drop_standby_units(struct writer *units)
{
	struct writer kept = {0};

	for (size_t at = 0; at < units->size;) {
		const char *unit = (const char *)units->data + at;
		if (!service_has(unit, "ActiveState", "inactive") || !service_is_disabled(unit))
			writer_raw(&kept, unit, strlen(unit) + 1);
		at += strlen(unit) + 1;
	}
	writer_free(units);
	*units = kept;
}

/* Gets the unit's ActiveState. If it is stopping, waits to see whether that is a restart. */
static bool get_state_after_stop(const char *unit, int64_t limit_ns,
				 char state[SERVICE_VALUE_BYTES], struct error *why)
{
	const int64_t began_ns = clock_mono_ns();
	const int64_t end_ns = began_ns + MIN(limit_ns, UNIT_CHANGE_NS);

	while (service_property(unit, "ActiveState", state, why)) {
		if (strcmp(state, "deactivating") != 0 || ctl_interrupted() ||
		    clock_mono_ns() >= end_ns)
			return true;
		ctl_pause_for(unit, began_ns, READ_RETRY_MS);
	}
	return false;
}

/* Appends the units to reload as C strings. Stopped ones stay so, as do disabled, failed ones. */
bool copy_select_units(const struct copy_options *o, struct writer *units, struct error *why)
{
	char state[SERVICE_VALUE_BYTES];
	const char *unit;

	for (size_t i = 0; (unit = copy_options_unit(o, i)); i++) {
		if (!get_state_after_stop(unit, o->max_time_ns, state, why))
			return false;
		if (strcmp(state, "failed") == 0 && service_is_disabled(unit))
			continue;
		if (strcmp(state, "inactive") != 0 && strcmp(state, "deactivating") != 0)
			writer_raw(units, unit, strlen(unit) + 1);
	}
	return true;
}

/* Returns true if the unit is down, and its last job was a stop. Only the journal tells that from a
 * daemon that has exited with 0, because systemd unloads a disabled unit once it is inactive. */
static bool was_stopped(const char *unit, const char *state)
{
	static const char script[] = "journalctl -b -n 1 -o export _PID=1 UNIT=\"$0\" "
				     "JOB_TYPE=start JOB_TYPE=stop | grep -qx JOB_TYPE=stop";
	char id[SERVICE_VALUE_BYTES];

	return (strcmp(state, "inactive") == 0 || strcmp(state, "failed") == 0) &&
	       service_property(unit, "Id", id, NULL) &&
	       program_succeeds((const char *[]){"/bin/sh", "-c", script, id, NULL});
}

/* Asks systemd how a unit is doing after its reload. If it does not answer, that is a failure. */
static enum unit_state get_unit_state(const struct reload *u, struct error *why)
{
	enum { ACTIVE, SUB, JOB, INVOCATION, RESTARTS, COUNT };
	static const char *const names[] = {"ActiveState", "SubState", "Job", "InvocationID",
					    "NRestarts"};
	char values[COUNT][SERVICE_VALUE_BYTES], active_again[SERVICE_VALUE_BYTES];

	for (int i = 0; i < COUNT; i++)
		if (!service_property(u->unit, names[i], values[i], why))
			return UNIT_FAILED;
	const struct unit_facts facts = {.active_state = values[ACTIVE],
					 .sub_state = values[SUB],
					 .has_job = strtoul(values[JOB], NULL, 10) > 0,
					 .stop_requested = was_stopped(u->unit, values[ACTIVE]),
					 .reload_failed = u->failed,
					 .new_invocation =
						 strcmp(values[INVOCATION], u->invocation) != 0,
					 .auto_restarted = strtoul(values[RESTARTS], NULL, 10) > 0};
	/* The facts belong together only if the unit has not moved on meanwhile. */
	if (!service_property(u->unit, "ActiveState", active_again, why))
		return UNIT_FAILED;
	return strcmp(active_again, values[ACTIVE]) == 0 ? policy_unit_state(&facts)
							 : UNIT_CHANGING;
}

/* Waits while the unit is starting or stopping. Sets `why` only if systemd does not answer. */
static bool unit_has_survived(const struct copy_runner *r, const struct reload *u,
			      struct error *why)
{
	const int64_t began_ns = clock_mono_ns();
	const int64_t end_ns = began_ns + MIN(r->limit_ns, UNIT_CHANGE_NS);
	enum unit_state state;

	while ((state = get_unit_state(u, why)) == UNIT_CHANGING && !ctl_interrupted() &&
	       clock_mono_ns() < end_ns)
		ctl_pause_for(u->unit, began_ns, UNIT_SETTLE_MS);
	return state == UNIT_RUNNING || state == UNIT_STOPPED;
}

/* Reloads or restarts one unit, unless someone has stopped it. Returns false if that fails. */
static bool reload_unit(const struct copy_runner *r, struct reload *u, struct error *why)
{
	char state[SERVICE_VALUE_BYTES], what[320];

	if (!service_property(u->unit, "InvocationID", u->invocation, why) ||
	    !get_state_after_stop(u->unit, r->limit_ns, state, why))
		return false;
	if (was_stopped(u->unit, state))
		return true;
	/* A unit that is starting may have read the old files, and can't be reloaded yet. */
	const bool restarts = strcmp(state, "activating") == 0 ||
			      copy_options_lists(r->options->restarts, u->unit);
	const char *verb = restarts ? "restart" : "reload-or-restart";
	/* Reset NRestarts, and the start rate limit, which could block a rollback. */
	run(r, "", (const char *[]){"systemctl", "reset-failed", "--", u->unit, NULL}, NULL);
	snprintf(what, sizeof(what), "systemctl %s %s", verb, u->unit);
	u->failed = !run(r, what, (const char *[]){"systemctl", verb, "--", u->unit, NULL}, why);
	return !u->failed || unit_has_survived(r, u, why);
}

/* Makes systemd read changed unit files and drop-ins, which neither a reload nor a restart does. A
 * stopped unit counts too, because it would start with its old settings. */
static bool reload_manager(const struct copy_runner *r, struct error *why)
{
	const char *unit;

	for (size_t i = 0; (unit = copy_options_unit(r->options, i)); i++)
		if (service_has(unit, "NeedDaemonReload", "yes"))
			return run(r, "systemctl daemon-reload",
				   (const char *[]){"systemctl", "daemon-reload", NULL}, why);
	return true;
}

/* Runs COMMAND, and reloads `units` (C strings). Returns false if one fails or soon crashes. */
bool copy_load(const struct copy_runner *r, const struct writer *units, struct error *why)
{
	struct reload reloads[UNITS_MAX] = {0};
	size_t count = 0;
	/* COMMAND may restart a unit or write its files, so ask systemd before and after it. */
	bool loaded = reload_manager(r, why) &&
		      (!r->options->command || (run_command(r, why) && reload_manager(r, why)));

	if (!loaded)
		return false;
	/* A failure does not skip the other units, because a rollback must reach them all. */
	for (size_t at = 0; at < units->size && count < UNITS_MAX; count++) {
		reloads[count].unit = (const char *)units->data + at;
		at += strlen(reloads[count].unit) + 1;
		loaded &= reload_unit(r, &reloads[count], why);
	}
	if (count == 0 || !loaded)
		return loaded;
	ctl_pause_for("the reload to settle", clock_mono_ns(), UNIT_SETTLE_MS);
	if (ctl_interrupted()) {
		error_set(why, "the reload was interrupted by a signal");
		return false;
	}
	for (const struct reload *u = reloads; u < reloads + count && loaded; u++) {
		error_set(why, "%s did not keep running after its reload: see journalctl -u %s",
			  u->unit, shell_word(u->unit).text);
		loaded = unit_has_survived(r, u, why);
	}
	return loaded;
}

bool copy_reaches_cluster(const struct ctl *ctl, int64_t within_ns)
{
	const int64_t began_ns = clock_mono_ns(), end_ns = began_ns + within_ns;
	struct ctl_options options = *ctl->options;
	struct ctl probe = {.options = &options, .secret = ctl->secret};
	bool answered;

	options.timeout_ns = READ_TIMEOUT_NS;
	if (ctl_connect(&probe, &probe.client, NULL) < 0)
		return false;
	for (;;) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		answered = ctl_call_interruptible(&probe, &call, &ctl_quorum_read) == 0 &&
			   (call.response.error == 0 || call.response.error == -ENOENT);
		client_call_done(&call);
		if (answered || ctl_interrupted() || clock_mono_ns() >= end_ns)
			break;
		ctl_pause_for("the cluster", began_ns, READ_RETRY_MS);
	}
	client_close(probe.client);
	return answered;
}
