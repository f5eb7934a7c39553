/* Runs the commands of a copy: its test, the user's COMMAND, and the reloads of systemd units. To
 * load the files means to run the last two, so that the services use them. */
#include "cmd/tallyctl/copy/load.h"

#include "base/clock.h"
#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/service/service.h"

#include <errno.h>
#include <string.h>
#include <wordexp.h>

#define UNIT_SETTLE_MS 3000
#define READ_TIMEOUT_NS INT64_C(5000000000)
#define READ_RETRY_MS 200

static bool run(const struct copy_runner *r, const char *what, const char *const argv[],
		struct error *why)
{
	const int status =
		child_run((char *const *)argv, r->ctl->json, r->limit_ns, r->ctl->timeout_ns);

	return status == 0 || error_fail(why, false, "%s failed with status %d", what, status);
}

bool copy_run_script(const struct copy_runner *r, const char *what, const char *script,
		     struct error *why)
{
	return !script || run(r, what, (const char *[]){"/bin/sh", "-c", script, NULL}, why);
}

static bool run_command(const struct copy_runner *r, struct error *why)
{
	wordexp_t words;

	if (!r->options->command)
		return true;
	if (wordexp(r->options->command, &words, WRDE_NOCMD) != 0)
		return error_fail(why, false,
				  "the option \"command\" is not a list of words: quote it, or "
				  "write sh -c '...'");
	const bool ran = words.we_wordc == 0 ||
			 run(r, words.we_wordv[0], (const char *const *)words.we_wordv, why);
	wordfree(&words);
	return ran;
}

static bool get_unit_property(const char *unit, const char *name, char out[SERVICE_VALUE_BYTES],
			      struct error *why)
{
	return service_property(unit, name, out) ||
	       error_fail(why, false, "cannot ask systemd about %s: %s", unit, out);
}

/* Somebody else decides where such a unit runs, for example Pacemaker. */
static bool unit_is_disabled(const char *unit)
{
	char state[SERVICE_VALUE_BYTES];

	return service_property(unit, "UnitFileState", state) &&
	       (strcmp(state, "disabled") == 0 || strstr(state, "masked"));
}

void copy_drop_standby_units(struct writer *units)
{
	char state[SERVICE_VALUE_BYTES];
	struct writer kept = {0};

	for (size_t at = 0; at < units->size;) {
		const char *unit = (const char *)units->data + at;
		if (!service_property(unit, "ActiveState", state) ||
		    strcmp(state, "inactive") != 0 || !unit_is_disabled(unit))
			writer_raw(&kept, unit, strlen(unit) + 1);
		at += strlen(unit) + 1;
	}
	writer_free(units);
	*units = kept;
}

bool copy_select_units(const struct copy_options *o, struct writer *units, struct error *why)
{
	char state[SERVICE_VALUE_BYTES];

	for (const char *const *unit = o->reloads; *unit; unit++) {
		if (!get_unit_property(*unit, "ActiveState", state, why))
			return false;
		if (strcmp(state, "failed") == 0 && unit_is_disabled(*unit))
			continue;
		if (strcmp(state, "inactive") != 0 && strcmp(state, "deactivating") != 0)
			writer_raw(units, *unit, strlen(*unit) + 1);
	}
	return true;
}

static bool reload_unit(const struct copy_runner *r, const char *unit, struct error *why)
{
	char state[SERVICE_VALUE_BYTES], what[320];

	if (!get_unit_property(unit, "ActiveState", state, why))
		return false;
	/* A unit that is starting may have read the old files, and can't be reloaded yet. */
	const char *verb = strcmp(state, "activating") == 0 ? "restart" : "reload-or-restart";
	/* Reset the start rate limit, which could block a rollback. Errors are ignored. */
	run(r, "", (const char *[]){"systemctl", "reset-failed", "--", unit, NULL}, NULL);
	snprintf(what, sizeof(what), "systemctl %s %s", verb, unit);
	return run(r, what, (const char *[]){"systemctl", verb, "--", unit, NULL}, why);
}

/* Returns true if the unit is still running as `invocation`. A new invocation ID means that it has
 * restarted since its reload, perhaps after a crash. */
static bool unit_has_survived(const char *unit, const char *invocation, struct error *why)
{
	char state[SERVICE_VALUE_BYTES], now[SERVICE_VALUE_BYTES];

	if (!get_unit_property(unit, "ActiveState", state, why) ||
	    !get_unit_property(unit, "InvocationID", now, why))
		return false;
	if ((strcmp(state, "active") == 0 || strcmp(state, "reloading") == 0) &&
	    strcmp(now, invocation) == 0)
		return true;
	return error_fail(why, false,
			  "%s stopped or restarted after its reload: see journalctl -u %s", unit,
			  unit);
}

bool copy_load(const struct copy_runner *r, const struct writer *units, struct error *why)
{
	char invocations[CTL_RELOADS_MAX][SERVICE_VALUE_BYTES];
	const char *names[CTL_RELOADS_MAX];
	size_t count = 0;
	bool loaded = run_command(r, why);

	if (!loaded)
		return false;
	for (size_t at = 0; at < units->size && count < CTL_RELOADS_MAX; count++) {
		names[count] = (const char *)units->data + at;
		at += strlen(names[count]) + 1;
	}
	/* A failure does not skip the other units, because a rollback must reach them all. */
	for (size_t i = 0; i < count; i++)
		loaded &= reload_unit(r, names[i], why);
	for (size_t i = 0; i < count && loaded; i++)
		loaded = get_unit_property(names[i], "InvocationID", invocations[i], why);
	if (count == 0 || !loaded)
		return loaded;
	ctl_pause(UNIT_SETTLE_MS);
	if (ctl_interrupted())
		return error_fail(why, false, "the reload was interrupted by a signal");
	for (size_t i = 0; i < count && loaded; i++)
		loaded = unit_has_survived(names[i], invocations[i], why);
	return loaded;
}

bool copy_reaches_cluster(const struct ctl *ctl, int64_t within_ns)
{
	const int64_t end_ns = clock_mono_ns() + within_ns;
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
		ctl_pause(READ_RETRY_MS);
	}
	client_close(probe.client);
	return answered;
}
