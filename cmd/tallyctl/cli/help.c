/* Lays out the usage and the help. */
#include "cmd/tallyctl/cli/help.h"

#include "cmd/tallyctl/cli/paragraph.h"
#include "cmd/tallyctl/cli/topics.h"

#include <string.h>

/* The help of an option with a longer label begins on the next line. */
#define LABEL_COLUMNS_MAX 24

static void print_form(struct paragraph *p, const struct ctl_option *row,
		       const struct ctl_form *form, bool first)
{
	const char *child = strstr(form->text, " -- ");
	char text[COLUMNS];

	paragraph_add(p, form->text, child ? (size_t)(child - form->text) : strlen(form->text));
	for (; row && row->name; row++) {
		if (!row->help || (row->action ? strcmp(row->action, form->action) != 0 : !first))
			continue;
		snprintf(text, sizeof(text), "[%s--%s%s%s]",
			 row->letter ? (char[]){'-', row->letter, '|', 0} : "", row->name,
			 row->value ? " " : "", row->value ? row->value : "");
		paragraph_add(p, text, strlen(text));
	}
	if (child)
		paragraph_add(p, child + 1, strlen(child + 1));
	fputc('\n', p->to);
}

static void print_usage(const struct ctl_command *command)
{
	struct ctl_form form;

	for (unsigned i = 0; ctl_command_form(command, i, &form); i++) {
		struct paragraph p = {stdout, .indent = 11, .begun = true};
		p.column = printf("%6s tallyctl %s", i ? "or:" : "usage:", command->name);
		print_form(&p, command->options, &form, i == 0);
	}
}

void ctl_command_usage(const struct ctl_command *command, const char *word, char *out, size_t size)
{
	struct ctl_form form, other;
	const bool fits =
		ctl_command_form_for(command, word, &form) || !ctl_command_form(command, 1, &other);
	size_t used = (size_t)snprintf(out, size, "usage: tallyctl %s%s%s", command->name,
				       fits && form.text[0] ? " " : "", fits ? form.text : "");

	for (unsigned i = 0; !fits && used < size && ctl_command_form(command, i, &form); i++)
		used += (size_t)snprintf(out + used, size - used, "%c%s", i ? '|' : ' ',
					 form.action);
	if (used < size)
		snprintf(out + used, size - used, "; see --help");
}

static int option_label(const struct ctl_option *row, char out[static COLUMNS])
{
	return snprintf(out, COLUMNS, "  --%s%s%s%s", row->name,
			row->letter ? (char[]){',', ' ', '-', row->letter, 0} : "",
			row->value ? " " : "", row->value ? row->value : "");
}

static void print_options(FILE *to, const struct ctl_option *rows)
{
	char label[COLUMNS];
	int width = 8;

	for (const struct ctl_option *row = rows; row->name; row++) {
		const int size = option_label(row, label);
		if (row->help && size > width && size <= LABEL_COLUMNS_MAX)
			width = size;
	}
	for (const struct ctl_option *row = rows; row->name; row++) {
		if (!row->help)
			continue;
		const bool fits = option_label(row, label) <= width;
		struct paragraph p = {to, fits ? width + 1 : COLUMNS, width + 2, true};
		fprintf(to, "%-*s", width + 1, label);
		paragraph_add_words(&p, row->help);
		fputc('\n', to);
	}
}

void ctl_command_help(const struct ctl_command *command)
{
	print_usage(command);
	printf("\n%s\n", command->help);
	if (command->options) {
		print_options(stdout, command->options);
		putchar('\n');
	}
	printf("Example:\n%s\n", command->example);
	if (topic_find(command->name))
		printf("tallyctl help %s shows the page of the manual.\n",
		       topic_find(command->name)->path);
	printf("tallyctl --help lists the options that all commands take.\n");
}

void ctl_commands_help(FILE *to)
{
	fprintf(to, "usage: tallyctl [OPTION...] COMMAND [ARG...]\n");
	for (size_t i = 0; ctl_commands[i]; i++) {
		if (ctl_commands[i]->heading)
			fprintf(to, "\n%s:\n", ctl_commands[i]->heading);
		fprintf(to, "  %-12s %s\n", ctl_commands[i]->name, ctl_commands[i]->summary);
	}
	fprintf(to, "\nOptions:\n");
	print_options(to, ctl_common_options);
	fprintf(to,
		"\n"
		"A PATH in a mount means what it means to the shell. Others start at the top.\n"
		"\"tallyctl help [COMMAND]\" and \"tallyctl version\" work too.\n"
		"\"tallyctl help topics\" lists the pages of the manual, such as lost-majority.\n"
		"Exit status: 0 done; 1 refused or not found; 2 bad usage; 3 no answer in time.\n");
}
