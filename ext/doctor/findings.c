/* Keeps the results of doctor as JSON objects, and prints them. */
#include "ext/doctor/findings.h"

#include "base/escape.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/table.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define MESSAGE_COLUMN 20

static const char *const level_names[] = {"ok", "skipped", "warning", "fault"};
static const enum colour level_colours[] = {COLOUR_GREEN, COLOUR_DIM, COLOUR_YELLOW, COLOUR_RED};

/* Formats a text. Control characters are replaced, because it may hold names of local files. */
__attribute__((format(printf, 1, 0))) static json_t *finding_text(const char *format, va_list args)
{
	char text[2048];

	vsnprintf(text, sizeof(text), format, args);
	escape_message(paste_add_node(text, sizeof(text)));
	return ctl_json_string_or_null(text);
}

static const char *finding_field(const json_t *finding, const char *name)
{
	return json_string_value(json_object_get(finding, name));
}

void findings_add(struct findings *f, enum finding_level level, const char *check,
		  const char *format, ...)
{
	va_list args;

	va_start(args, format);
	json_array_append_new(f->list, json_pack("{s:s, s:s, s:o, s:n}", "check", check, "result",
						 level_names[level], "message",
						 finding_text(format, args), "remedy"));
	va_end(args);
	f->faults += level == FINDING_FAULT;
	f->warnings += level == FINDING_WARNING;
}

void findings_remedy(struct findings *f, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	json_object_set_new(json_array_get(f->list, json_array_size(f->list) - 1), "remedy",
			    finding_text(format, args));
	va_end(args);
}

static bool findings_have(const struct findings *f, const char *check)
{
	for (size_t i = 0; i < json_array_size(f->list); i++)
		if (strcmp(finding_field(json_array_get(f->list, i), "check"), check) == 0)
			return true;
	return false;
}

/* Records success, unless this check already has a finding. So callers need no condition. */
void findings_pass(struct findings *f, const char *check, const char *text)
{
	if (!findings_have(f, check))
		findings_add(f, FINDING_OK, check, "%s", text);
}

void findings_skip(struct findings *f, const char *checks, const char *why)
{
	char check[16];

	for (int size; sscanf(checks, "%15s%n", check, &size) == 1; checks += size)
		if (!findings_have(f, check))
			findings_add(f, FINDING_SKIPPED, check, "%s", why);
}

/* Prints the findings of one level. Unless `all`, one below FINDING_WARNING needs a remedy. */
static void findings_print_level(const struct findings *f, enum finding_level level, bool all)
{
	for (size_t i = 0; i < json_array_size(f->list); i++) {
		const json_t *one = json_array_get(f->list, i);
		if (strcmp(finding_field(one, "result"), level_names[level]) != 0 ||
		    !(all || level >= FINDING_WARNING || finding_field(one, "remedy")))
			continue;
		printf("%s%-7s%s  %-9s  ", colour_code(level_colours[level]), level_names[level],
		       colour_code(COLOUR_NONE), finding_field(one, "check"));
		terminal_print_wrapped(MESSAGE_COLUMN, finding_field(one, "message"));
		if (finding_field(one, "remedy"))
			terminal_print_wrapped(printf("%*s-> ", MESSAGE_COLUMN, ""),
					       finding_field(one, "remedy"));
	}
}

static void findings_print_summary(const struct findings *f)
{
	size_t skipped = 0;

	for (size_t i = 0; i < json_array_size(f->list); i++)
		skipped += strcmp(finding_field(json_array_get(f->list, i), "result"),
				  level_names[FINDING_SKIPPED]) == 0;
	printf("%u fault%s, %u warning%s, %zu skipped. `tallyctl doctor -v%s` shows all checks.\n",
	       f->faults, f->faults == 1 ? "" : "s", f->warnings, f->warnings == 1 ? "" : "s",
	       skipped, paste_node());
}

void findings_print(struct findings *f, bool json, bool verbose)
{
	const bool all = verbose || !isatty(STDOUT_FILENO);

	if (json) {
		ctl_json_print_line(json_pack("{s:i, s:i, s:o}", "faults", (int)f->faults,
					      "warnings", (int)f->warnings, "findings", f->list));
		return;
	}
	for (enum finding_level level = FINDING_OK; level <= FINDING_FAULT; level++)
		findings_print_level(f, level, all);
	if (!all)
		findings_print_summary(f);
	json_decref(f->list);
}
