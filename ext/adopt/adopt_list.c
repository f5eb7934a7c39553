/* Prints the options and the state of this machine's copies, for `tallyctl adopt`. */
#include "ext/adopt/adopt_internal.h"

#include "base/escape.h"
#include "ext/adopt/copy/copies.h"
#include "ext/reports/ctl/outcome.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/table.h"

#include <stdio.h>
#include <string.h>

#define SCRIPT_SHOWN_BYTES 96

/* Prints the options, and then the state unless that is NULL. */
static void print_options(const struct copy_options *o, const char *state, const char *message)
{
	struct writer text = {0}, escaped = {0};

	copy_options_encode(o, OPTIONS_FILE, &text);
	if (state)
		writer_line(&text, "state = %s%s%s", state, *message ? ": " : "", message);
	escape_content(&escaped, span_of_writer(&text));
	fwrite(escaped.data, 1, escaped.size, stdout);
	writer_free(&escaped);
	writer_free(&text);
}

/* Returns `script`, or only its beginning in `out` if it has several lines. */
static const char *abbreviate(const char *script, char out[SCRIPT_SHOWN_BYTES])
{
	if (!script || !strchr(script, '\n'))
		return script;
	snprintf(out, SCRIPT_SHOWN_BYTES - strlen(" ..."), "%s", script);
	memcpy(out + strcspn(out, "\n"), " ...", sizeof(" ..."));
	return out;
}

void adopt_print_options(struct copy_options o)
{
	char shown[3][SCRIPT_SHOWN_BYTES];

	o.test = abbreviate(o.test, shown[0]);
	o.command = abbreviate(o.command, shown[1]);
	o.verify = abbreviate(o.verify, shown[2]);
	print_options(&o, NULL, NULL);
}

/* Adds a copy's row to the table. `recipes` has a comma before each name, and "-" for none. */
static void add_row(struct table *t, const struct copy_options *o, const char *state)
{
	char recipes[CTL_RECIPES_MAX * 32] = ",-", *end = recipes;

	/* A recipe without a test can't be recognized by its scripts, so its path must match. */
	for (const struct recipe *r = recipe_list(); r->name; r++)
		if (recipe_is_in(r, o) && (r->options->test || recipe_matches(r, o)))
			end += snprintf(end, 32, ",%.30s", r->name);
	table_name(t, COLOUR_NONE, span_of_string(o->name ? o->name : o->id));
	table_cell(t, COLOUR_NONE, "%s", state);
	table_cell(t, COLOUR_NONE, "%s", recipes + 1);
	for (const char *const *path = o->paths; *path; path++)
		table_name(t, COLOUR_NONE, span_of_string(*path));
	table_row(t);
}

/* Adds a copy to `list`, or else to `rows`. If both are NULL, prints its options. */
static void list_copy(const struct copy_options *o, json_t *list, struct table *rows)
{
	struct copy_report report = {.outcome = COPY_REPORT_STOPPED};

	if (o->problem[0])
		report.outcome = COPY_REPORT_FAILED;
	else if (!outcome_of_copy(o->node, o->id, &report) || report.outcome == COPY_REPORT_STOPPED)
		report = (struct copy_report){.outcome = COPY_REPORT_STOPPED,
					      .message = "its service is not running"};
	const char *state = copy_report_outcome_name(report.outcome);
	const char *message = o->problem[0] ? o->problem : report.message;
	if (list) {
		json_t *object = copy_options_json(o);
		json_object_set_new(object, "state", json_string(state));
		json_object_set_new(object, "message", ctl_json_string_or_null(message));
		json_array_append_new(list, object);
	} else if (rows) {
		add_row(rows, o, state);
	} else {
		print_options(o, state, message);
	}
}

int adopt_list_copies(const struct ctl *ctl)
{
	struct table rows = table_begin("COPY STATE RECIPE PATH");
	struct copy_list all;

	copy_list_read(&all);
	if (all.count == 0 && access_is_denied(copy_state_root()))
		return ctl_refuse("adopt needs root to list the copies on this machine");
	json_t *list = ctl->options->json ? json_array() : NULL;
	for (size_t i = 0; i < all.count; i++) {
		if (i > 0 && !list && ctl->options->verbose)
			putchar('\n');
		list_copy(&all.items[i], list, ctl->options->verbose ? NULL : &rows);
	}
	table_end(&rows);
	if (list)
		ctl_json_print_line(list);
	else if (all.count == 0)
		ctl_note("this machine has no copies; see tallyctl help adopt");
	copy_list_free(&all);
	return CTL_DONE;
}
