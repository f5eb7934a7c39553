/* Lays out the usage and the help. */
#include "cmd/tallyctl/cli/help.h"

#include <string.h>

#define COLUMNS 80
/* The help of an option with a longer label begins on the next line. */
#define LABEL_COLUMNS_MAX 24

struct paragraph {
	FILE *to;
	int column;
	int indent; /* The column at which further lines begin. */
};

/* Adds a blank and `size` bytes of text, which stay on one line. */
static void paragraph_add(struct paragraph *p, const char *text, size_t size)
{
	if (size == 0)
		return;
	if (p->column + 1 + (int)size > COLUMNS)
		p->column = fprintf(p->to, "\n%*s", p->indent, "") - 1;
	p->column += fprintf(p->to, " %.*s", (int)size, text);
}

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

static void print_usage(FILE *to, const struct ctl_command *command, int column)
{
	struct ctl_form form;

	for (unsigned i = 0; ctl_command_form(command, i, &form); i++) {
		struct paragraph p = {to, column, column + 10};
		if (i > 0)
			fprintf(to, "%*s", column, "");
		p.column += fprintf(to, "%6s tallyctl %s", i ? "or:" : "usage:", command->name);
		print_form(&p, command->options, &form, i == 0);
	}
}

void ctl_command_usage(const struct ctl_command *command, size_t column, char *out, size_t size)
{
	FILE *to = fmemopen(out, size, "w");

	if (!to) {
		snprintf(out, size, "usage: see tallyctl help %s\n", command->name);
		return;
	}
	print_usage(to, command, (int)column);
	fclose(to);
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
		struct paragraph p = {to, fits ? width + 1 : COLUMNS, width + 1};
		fprintf(to, "%-*s", width + 1, label);
		for (const char *at = row->help; *at; at += strspn(at, " ")) {
			paragraph_add(&p, at, strcspn(at, " "));
			at += strcspn(at, " ");
		}
		fputc('\n', to);
	}
}

void ctl_command_help(const struct ctl_command *command)
{
	print_usage(stdout, command, 0);
	printf("\n%s\n", command->help);
	if (command->options) {
		print_options(stdout, command->options);
		putchar('\n');
	}
	printf("Example:\n%s\n", command->example);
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
		"Exit status: 0 done; 1 refused or not found; 2 bad usage; 3 no answer in time.\n");
}
