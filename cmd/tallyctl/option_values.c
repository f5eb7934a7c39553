/* Parses options into the variables that their rows name. A parser returns false for a malformed
 * value. To give a more specific message, it calls option_error, which takes precedence. */
#include "cmd/tallyctl/option_values.h"

#include "base/clock.h"
#include "base/duration.h"
#include "cmd/lib/setting.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/tables/draft.h"
#include "store/tables/lease.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define DURATION_MAX_NS (86400 * NS_PER_S)

void option_error(struct command_line *line, const char *what, const char *text)
{
	if (!line->wrong[0])
		snprintf(line->wrong, sizeof(line->wrong), "%s: %.200s", text, what);
}

bool option_parse_flag(const struct option_value *v)
{
	*(bool *)v->field = true;
	return true;
}

/* Accepts only the words `no` and `yes`, and sets *out to true for `yes`. */
static bool choice_parse(const char *text, const char *no, const char *yes, bool *out)
{
	*out = strcasecmp(text, yes) == 0;
	return *out || strcasecmp(text, no) == 0;
}

bool option_parse_output(const struct option_value *v)
{
	return choice_parse(v->text, "text", "json", v->field);
}

bool option_parse_consistency(const struct option_value *v)
{
	v->line->options.consistency_given = true;
	return choice_parse(v->text, "linearizable", "serial", v->field);
}

bool option_parse_text_or_empty(const struct option_value *v)
{
	*(const char **)v->field = v->text;
	return true;
}

bool option_parse_text(const struct option_value *v)
{
	return option_parse_text_or_empty(v) && v->text[0] != '\0';
}

bool option_parse_revision(const struct option_value *v)
{
	char what[144];

	if (option_parse_text_or_empty(v) && revision_arg_parse(v->text, &(struct revision_arg){0}))
		return true;
	snprintf(what, sizeof(what), "malformed value \"%.40s\": %s", v->text,
		 revision_arg_advice(v->text));
	option_error(v->line, what, v->name);
	return false;
}

bool option_parse_revision_or_zero(const struct option_value *v)
{
	return strcmp(v->text, "0") == 0 ? option_parse_text(v) : option_parse_revision(v);
}

bool option_parse_number(const struct option_value *v)
{
	return ctl_number_parse(v->text, v->field);
}

bool option_parse_positive(const struct option_value *v)
{
	return option_parse_number(v) && *(uint64_t *)v->field > 0;
}

bool option_parse_lines(const struct option_value *v)
{
	const bool valid = option_parse_number(v);

	v->line->options.log.no_lines = *(uint64_t *)v->field == 0;
	return valid;
}

bool option_parse_seconds(const struct option_value *v)
{
	uint64_t *seconds = v->field;
	int64_t ns = 0;

	if (!ctl_number_parse(v->text, seconds) && duration_parse(v->text, &ns) == 0)
		*seconds = ns % NS_PER_S ? 0 : (uint64_t)(ns / NS_PER_S);
	return *seconds > 0;
}

bool option_parse_duration_or_zero(const struct option_value *v)
{
	int64_t *ns = v->field;

	return duration_parse(v->text, ns) == 0 && *ns <= DURATION_MAX_NS;
}

bool option_parse_duration(const struct option_value *v)
{
	return option_parse_duration_or_zero(v) && *(int64_t *)v->field > 0;
}

bool option_parse_timeout(const struct option_value *v)
{
	v->line->options.timeout_given = true;
	return option_parse_duration(v);
}

bool option_append(const struct option_value *v, size_t max)
{
	const char **list = v->field;
	size_t count = 0;

	while (list[count])
		count++;
	if (count < max)
		list[count] = v->text;
	return count < max;
}

/* Quotes get this far from OPTIONS= of a unit, which no shell has read. */
bool option_parse_exclude(const struct option_value *v)
{
	static char patterns[CTL_EXCLUDES_MAX][2 * NAME_MAX];
	static size_t count;
	char *pattern = patterns[count++ % CTL_EXCLUDES_MAX], what[200];
	struct option_value unquoted = *v;

	if ((size_t)snprintf(pattern, sizeof(*patterns), "%s", v->text) >= sizeof(*patterns))
		return false;
	const char *wrong = setting_unquote(pattern);
	/* Only trailing slashes get a corrected pattern, since one component of a longer path would
	 * match too many files. */
	if (fnmatch("+([!/])+(/)", pattern, FNM_EXTMATCH) == 0) {
		snprintf(what, sizeof(what),
			 "matches names at any depth, not paths: write --exclude '%.*s'",
			 (int)strcspn(pattern, "/"), pattern);
		option_error(v->line, what, v->name);
	}
	if (wrong || (wrong = setting_check_pattern(pattern))) {
		snprintf(what, sizeof(what), "%.40s: %s", v->text, wrong);
		option_error(v->line, what, v->name);
	}
	unquoted.text = pattern;
	return option_append(&unquoted, CTL_EXCLUDES_MAX);
}

bool option_parse_only(const struct option_value *v)
{
	if (!option_append(v, CTL_ONLY_MAX))
		option_error(v->line, "too many paths: specify their parent directories instead",
			     v->name);
	return v->text[0] != '\0';
}

bool option_parse_chown(const struct option_value *v)
{
	struct error why;

	if (override_add_owner(v->field, v->text, &why) < 0)
		option_error(v->line, why.text, v->name);
	return true;
}

bool option_parse_chmod(const struct option_value *v)
{
	const mode_t mask = umask(0); /* The umask can only be read by setting it. */
	struct error why;

	umask(mask);
	if (override_add_modes(v->field, v->text, mask, &why) < 0)
		option_error(v->line, why.text, v->name);
	return true;
}

bool option_parse_balance(const struct option_value *v)
{
	return balance_policy_parse(v->text, v->field) == 0;
}

bool option_parse_confirm(const struct option_value *v)
{
	int64_t ns;

	if (duration_parse(v->text, &ns) != 0 || ns <= 0 || ns > LEASE_TTL_S_MAX * NS_PER_S)
		return false;
	*(uint32_t *)v->field = (uint32_t)((ns + NS_PER_S - 1) / NS_PER_S);
	return true;
}

bool option_parse_message(const struct option_value *v)
{
	struct span *message = v->field;

	*message = span_of_string(v->text);
	if (!draft_message_valid(*message))
		option_error(v->line, "must be one line of 1 to 200 bytes", v->name);
	return true;
}
