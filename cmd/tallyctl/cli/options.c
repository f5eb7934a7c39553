/* Parses the command line of tallyctl with the tables of its commands. */
#include "cmd/tallyctl/cli/options.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/duration.h"
#include "cmd/lib/setting.h"
#include "cmd/tallyctl/cli/advice.h"
#include "cmd/tallyctl/cli/help.h"
#include "cmd/tallyctl/option_values.h"
#include "cmd/tallyctl/revision_arg.h"

#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_DEFAULT_NS (5 * NS_PER_S)
#define OPTIONS_MAX 256

/* getopt_long returns this number plus the index in `rows` for a long option. */
#define OPTION_CODE_FIRST 256

/* The options in the form that getopt_long takes: the command's own, the common ones, and those of
 * the other commands. The last are there so that their values are not taken for arguments. */
struct getopt_table {
	const struct ctl_command *command; /* NULL while the command is unknown. */
	const struct ctl_option *rows[OPTIONS_MAX];
	size_t own_count, accepted_count, count; /* The ends of the three groups in `rows`. */
	struct option names[OPTIONS_MAX + 1];
	char letters[2 * OPTIONS_MAX + 3];
};

/* Adds the rows. Of several options with the same name or letter, the first wins. */
static void getopt_table_add(struct getopt_table *t, const struct ctl_option *row)
{
	for (; row && row->name; row++) {
		struct option *slot = t->names;
		char *end = t->letters + strlen(t->letters);

		ASSERT(t->count < OPTIONS_MAX);
		while (slot->name && strcmp(slot->name, row->name) != 0)
			slot++;
		if (!slot->name)
			*slot = (struct option){row->name,
						row->value ? required_argument : no_argument, NULL,
						OPTION_CODE_FIRST + (int)t->count};
		if (row->letter)
			snprintf(end, 3, "%c%s", row->letter, row->value ? ":" : "");
		t->rows[t->count++] = row;
	}
}

/* Fills the table for `command`, which may be NULL, and resets getopt_long. */
static void getopt_table_fill(struct getopt_table *t, const struct ctl_command *command)
{
	/* "+" stops at the first non-option, and ":" reports a missing value separately. */
	*t = (struct getopt_table){.command = command, .letters = "+:"};
	getopt_table_add(t, command ? command->options : NULL);
	t->own_count = t->count;
	getopt_table_add(t, ctl_common_options);
	t->accepted_count = t->count;
	for (size_t i = 0; ctl_commands()[i]; i++)
		getopt_table_add(t, ctl_commands()[i]->options);
	opterr = 0;
	optind = 1;
}

/* Returns the command that the first argument names, or NULL. Options may precede it. */
static const struct ctl_command *find_command(int argc, char **argv)
{
	struct getopt_table table;

	getopt_table_fill(&table, NULL);
	while (optind < argc && strcmp(argv[optind], "--") != 0)
		if (getopt_long(argc, argv, table.letters, table.names, NULL) == -1)
			return ctl_command_find(argv[optind]);
	return optind + 1 < argc ? ctl_command_find(argv[optind + 1]) : NULL;
}

/* Parses `text` into the field that `row` names, or records why it is malformed. */
static void option_store(struct command_line *line, const struct ctl_option *row, const char *text)
{
	char name[64];
	const struct option_value value = {
		.line = line,
		.name = name,
		.text = text,
		.field = row->own ? row->own : (char *)&line->options + row->offset};

	snprintf(name, sizeof(name), "--%s", row->name);
	if (!row->parse(&value) && !line->wrong[0])
		snprintf(line->wrong, sizeof(line->wrong), "%s: malformed value \"%s\"%s", name,
			 text, text ? duration_advice(text) : "");
}

/* Returns the index of the row for which getopt_long has returned `code`. */
static size_t option_index(const struct getopt_table *t, int code)
{
	size_t i = 0;

	while (t->rows[i]->letter != code && OPTION_CODE_FIRST + (int)i != code)
		i++;
	return i;
}

static void option_unknown(struct command_line *line, const struct getopt_table *t,
			   const char *typed)
{
	char what[96];

	/* If the command is unknown too, that error is reported instead. */
	if (!t->command && line->options.args_count > 0)
		return;
	advise_option(t->command, typed, what, sizeof(what));
	option_error(line, what, typed);
}

/* Stores the option for which getopt_long returned `code`, or records why it is refused: it belongs
 * to another command, or its value `text` is missing (NULL) or malformed. */
static void option_take(struct command_line *line, const struct getopt_table *t, int code,
			const char *text)
{
	const size_t i = option_index(t, code);
	const struct ctl_option *row = t->rows[i];
	char typed[64] = {'-', row->letter};

	if (code >= OPTION_CODE_FIRST)
		snprintf(typed, sizeof(typed), "--%s", row->name);
	line->options.own_count += i < t->own_count;
	line->unfinished = row->value && !text ? row : NULL;
	if (i >= t->accepted_count)
		option_unknown(line, t, typed);
	else if (line->unfinished)
		option_error(line, "needs a value", typed);
	else
		option_store(line, row, text);
}

/* Treats the leading words "help" and "version" as the options of the same names. */
static void take_option_words(struct ctl_options *o)
{
	for (; o->args_count > 0; o->args++, o->args_count--) {
		if (strcmp(o->args[0], "help") == 0)
			o->help = true;
		else if (strcmp(o->args[0], "version") == 0)
			o->version = true;
		else
			return;
	}
}

/* Parses the options, and moves the other arguments to the front of argv. getopt_long is not
 * allowed to reorder argv, because it would take the options of a child command. */
static void parse_arguments(int argc, char **argv, const struct ctl_command *command,
			    struct command_line *line)
{
	struct ctl_options *o = &line->options;
	const enum ctl_child child = command ? command->child : CHILD_NONE;
	struct getopt_table table;
	int unknown = 0; /* The index of the last unknown option in argv. */

	getopt_table_fill(&table, command);
	o->args = argv + 1;
	while (optind < argc) {
		/* In `rollback PATH -1`, the negative number is an argument and not an option. */
		if (command && command->path == MARK_PATH_AND_REVISION && o->args_count > 0 &&
		    revision_arg_steps(argv[optind])) {
			o->args[o->args_count++] = argv[optind++];
			continue;
		}
		int before = optind;
		int code = getopt_long(argc, argv, table.letters, table.names, NULL);
		bool ended = code == -1 && optind > before && strcmp(argv[optind - 1], "--") == 0;
		if (code == ':')
			option_take(line, &table, optopt, NULL);
		else if (code == '?')
			option_unknown(line, &table, argv[unknown = before]);
		/* After an unknown option such as -since=1h, getopt_long continues through its
		 * letters. They must not count as options such as -h. */
		else if (code != -1 && before != unknown)
			option_take(line, &table, code, optarg);
		if (code != -1)
			continue;
		bool rest = ended || (child == CHILD_AFTER_PATH && o->args_count >= 2);
		line->options_ended = rest;
		if (ended && child == CHILD_AFTER_DASHES && o->args_count >= 2) {
			o->child = optind < argc ? argv + optind : NULL;
			break;
		}
		/* getopt_long stopped at an argument. Take it, or all the rest after "--". */
		int take = rest ? argc - optind : optind < argc;
		while (take-- > 0)
			o->args[o->args_count++] = argv[optind++];
	}
	o->args[o->args_count] = NULL;
}

/* Removes the blanks around the items of a list, as in "a, b". The result lives until the exit. */
static const char *trim_endpoints(const char *list)
{
	static struct writer trimmed;

	trimmed.size = 0;
	do {
		const size_t size = strcspn(list, ",");
		const struct span item = setting_trim(list, size);
		writer_raw(&trimmed, item.data, item.size);
		list += size;
		writer_u8(&trimmed, (uint8_t)*list);
	} while (*list++);
	return (const char *)trimmed.data;
}

void command_line_parse(int argc, char **argv, struct command_line *out)
{
	const char *endpoints = getenv("TALLYCTL_ENDPOINTS"), *secret = getenv("TALLYCTL_SECRET");
	const struct ctl_command *command = find_command(argc, argv);
	struct ctl_options *o = &out->options;

	*out = (struct command_line){
		.options = {.endpoints = endpoints && *endpoints ? endpoints : NULL,
			    .secret = secret && *secret ? secret : NULL,
			    .timeout_ns = TIMEOUT_DEFAULT_NS,
			    .key.rev = "0"}};
	parse_arguments(argc, argv, command, out);
	take_option_words(o);
	if (o->args_count > 0 && ctl_command_find(o->args[0]) != command)
		option_error(out, "write the options after the command", o->args[0]);
	if (command)
		ctl_command_usage(command, o->args_count > 1 ? o->args[1] : NULL, o->usage,
				  sizeof(o->usage));
	if (o->endpoints && !*(o->endpoints = trim_endpoints(o->endpoints)))
		option_error(out, "is empty", "--endpoints");
}
