/* Prints the options and the state of this machine's copies, for `tallyctl adopt`. */
#include "cmd/tallyctl/setup/adopt_internal.h"

#include "base/escape.h"
#include "cmd/tallyctl/copy/copies.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/mirror/outcome.h"

#include <stdio.h>
#include <string.h>

#define SCRIPT_SHOWN_BYTES 96

static void print_escaped(struct span text)
{
	struct writer escaped = {0};

	escape_content(&escaped, text);
	fwrite(escaped.data, 1, escaped.size, stdout);
	writer_free(&escaped);
}

static void print_options(const struct copy_options *o)
{
	struct writer text = {0};

	copy_options_encode(o, OPTIONS_FILE, &text);
	print_escaped(writer_span(&text, 0, text.size));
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
	print_options(&o);
}

/* Prints the options and the state of a copy, and returns NULL. With `json`, returns them. */
static json_t *list_copy(const struct copy_options *o, bool json)
{
	struct watcher report = {.outcome = WATCHER_STOPPED};
	char line[sizeof(o->problem) + 32];

	if (o->problem[0])
		report.outcome = WATCHER_FAILED;
	else if (!outcome_of_copy(o->node, o->id, &report) || report.outcome == WATCHER_STOPPED)
		report = (struct watcher){.outcome = WATCHER_STOPPED,
					  .message = "its service is not running"};
	const char *state = watcher_outcome_name(report.outcome);
	const char *message = o->problem[0] ? o->problem : report.message;
	if (json) {
		json_t *object = copy_options_json(o);
		json_object_set_new(object, "state", json_string(state));
		json_object_set_new(object, "message", ctl_json_string_or_null(message));
		return object;
	}
	print_options(o);
	snprintf(line, sizeof(line), "state = %s%s%s\n", state, *message ? ": " : "", message);
	print_escaped(span_of_string(line));
	return NULL;
}

int adopt_list_copies(const struct ctl *ctl)
{
	struct copy_list all;

	copy_list_read(&all);
	if (all.count == 0 && access_is_denied(copy_state_root()))
		return ctl_refuse("adopt needs root to list the copies on this machine");
	json_t *list = ctl->options->json ? json_array() : NULL;
	for (size_t i = 0; i < all.count; i++) {
		if (i > 0 && !list)
			putchar('\n');
		json_t *object = list_copy(&all.items[i], list);
		if (list)
			json_array_append_new(list, object);
	}
	if (list)
		ctl_json_print_line(list);
	else if (all.count == 0)
		ctl_message("this machine has no copies; see tallyctl help adopt");
	copy_list_free(&all);
	return CTL_DONE;
}
