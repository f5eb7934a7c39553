/* Parses the option values that need more than FIELD() of commands.h. A setter returns false for a
 * generic "malformed value" error, or records a more specific message with option_error. */
#include "cmd/tallyctl/cli/option_values.h"

#include "base/duration.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/machine/state/draft.h"
#include "store/machine/state/lease.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define TIMEOUT_MAX_NS (INT64_C(86400) * 1000000000)

bool option_duration_parse(const char *text, int64_t *out)
{
	return duration_parse(text, out) == 0 && *out > 0 && *out <= TIMEOUT_MAX_NS;
}

/* Accepts only the words `no` and `yes`, and sets *out to true for `yes`. */
static bool choice_parse(const char *text, const char *no, const char *yes, bool *out)
{
	*out = strcmp(text, yes) == 0;
	return *out || strcmp(text, no) == 0;
}

void option_error(struct ctl_options *o, const char *what, const char *text)
{
	if (!o->wrong[0])
		snprintf(o->wrong, sizeof(o->wrong), "%s: %.150s", text, what);
}

/* Rejects an --exclude pattern with a slash, because patterns match file names and not paths. The
 * message suggests a corrected pattern only for trailing slashes, since one component of a longer
 * path would match too many files. */
static void option_refuse_slash(struct ctl_options *o, const char *text)
{
	size_t size = strcspn(text, "/");
	bool trailing = size > 0 && text[size + strspn(text + size, "/")] == '\0';
	const char *rule = "--exclude matches names at any depth, not paths";

	if (o->wrong[0])
		return;
	if (trailing)
		snprintf(o->wrong, sizeof(o->wrong), "%s: write --exclude '%.*s'", rule, (int)size,
			 text);
	else
		snprintf(o->wrong, sizeof(o->wrong),
			 "%s: write a name without a slash instead of \"%s\"", rule, text);
}

bool option_set_etcd_root(struct ctl_options *o, const char *text)
{
	o->etcd_root = text;
	return true;
}

bool option_set_options(struct ctl_options *o, const char *text)
{
	size_t used = strlen(o->mount_options), left = sizeof(o->mount_options) - used;

	return (size_t)snprintf(o->mount_options + used, left, "%s%s", used ? "," : "", text) <
	       left;
}

bool option_set_endpoints(struct ctl_options *o, const char *text)
{
	o->endpoints = text;
	return true;
}

bool option_set_balance(struct ctl_options *o, const char *text)
{
	return balance_policy_parse(text, &o->policy) == 0;
}

bool option_set_timeout(struct ctl_options *o, const char *text)
{
	o->timeout_given = true;
	return option_duration_parse(text, &o->timeout_ns);
}

bool option_set_output(struct ctl_options *o, const char *text)
{
	return choice_parse(text, "text", "json", &o->json);
}

static bool option_check_revision(struct ctl_options *o, const char *name, const char *text)
{
	char what[144];

	if (revision_arg_parse(text, &(struct revision_arg){0}))
		return true;
	snprintf(what, sizeof(what), "malformed value \"%.40s\": write " REVISION_ARG_EXAMPLES,
		 text);
	option_error(o, what, name);
	return false;
}

bool option_set_lines(struct ctl_options *o, const char *text)
{
	const bool valid = ctl_number_parse(text, &o->limit);

	o->no_lines = o->limit == 0;
	return valid;
}

bool option_set_rev(struct ctl_options *o, const char *text)
{
	o->rev = text;
	return strcmp(text, "0") == 0 || option_check_revision(o, "--rev", text);
}

bool option_set_consistency(struct ctl_options *o, const char *text)
{
	o->consistency_given = true;
	return choice_parse(text, "linearizable", "serial", &o->serial);
}

bool option_set_before(struct ctl_options *o, const char *text)
{
	return ctl_number_parse(text, &o->before) && o->before > 0;
}

bool option_set_settle(struct ctl_options *o, const char *text)
{
	return duration_parse(text, &o->settle_ns) == 0 && o->settle_ns <= TIMEOUT_MAX_NS;
}

bool option_set_ttl(struct ctl_options *o, const char *text)
{
	int64_t ns = 0;

	if (!ctl_number_parse(text, &o->ttl_s) && duration_parse(text, &ns) == 0)
		o->ttl_s = ns % 1000000000 ? 0 : (uint64_t)ns / 1000000000;
	return o->ttl_s > 0;
}

bool option_set_since(struct ctl_options *o, const char *text)
{
	o->since = text;
	return option_check_revision(o, "--since", text);
}

bool option_set_until(struct ctl_options *o, const char *text)
{
	o->until = text;
	return option_check_revision(o, "--until", text);
}

bool option_set_confirm(struct ctl_options *o, const char *text)
{
	int64_t ns;

	if (duration_parse(text, &ns) != 0 || ns <= 0 || ns > LEASE_TTL_S_MAX * INT64_C(1000000000))
		return false;
	o->confirm_s = (uint32_t)((ns + 999999999) / 1000000000);
	return true;
}

bool option_set_message(struct ctl_options *o, const char *text)
{
	o->message = span_of_string(text);
	if (!draft_message_valid(o->message))
		option_error(o, "must be one line of 1 to 200 bytes", "--message");
	return true;
}

bool option_set_chown(struct ctl_options *o, const char *text)
{
	struct error why;

	if (override_add_owner(&o->override, text, &why) < 0)
		option_error(o, why.text, "--chown");
	return true;
}

bool option_set_chmod(struct ctl_options *o, const char *text)
{
	const mode_t mask = umask(0); /* The umask can only be read by setting it. */
	struct error why;

	umask(mask);
	if (override_add_modes(&o->override, text, mask, &why) < 0)
		option_error(o, why.text, "--chmod");
	return true;
}

bool option_set_exclude(struct ctl_options *o, const char *text)
{
	if (strchr(text, '/'))
		option_refuse_slash(o, text);
	if (o->excludes_count == CTL_EXCLUDES_MAX)
		return false;
	o->excludes[o->excludes_count++] = text;
	return true;
}

bool option_set_reload(struct ctl_options *o, const char *text)
{
	if (o->reloads_count == CTL_RELOADS_MAX)
		option_error(o, "too many units: reload the others with a COMMAND", "--reload");
	else
		o->reloads[o->reloads_count++] = text;
	return *text != '\0';
}

bool option_set_restart(struct ctl_options *o, const char *text)
{
	if (o->restarts_count == CTL_RELOADS_MAX)
		option_error(o, "too many units: restart the others with a COMMAND", "--restart");
	else
		o->restarts[o->restarts_count++] = text;
	return *text != '\0';
}

bool option_set_recipe(struct ctl_options *o, const char *text)
{
	if (o->recipes_count == CTL_RECIPES_MAX)
		option_error(o, "too many recipes: give each only once", "--recipe");
	else
		o->recipes[o->recipes_count++] = text;
	return *text != '\0';
}

bool option_set_mirror(struct ctl_options *o, const char *text)
{
	o->mirror = text;
	return true;
}

bool option_set_only(struct ctl_options *o, const char *text)
{
	if (o->only_count == CTL_ONLY_MAX)
		option_error(o, "too many paths: specify their parent directories instead",
			     "--only");
	else
		o->only[o->only_count++] = text;
	return *text != '\0';
}
