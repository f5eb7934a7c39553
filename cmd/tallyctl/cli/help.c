/* Lays out usage and help. A "form" is one usage line, and its "action" a subcommand like `add`. */
#include "cmd/tallyctl/cli/help.h"

#include "cmd/tallyctl/cli/paragraph.h"
#include "cmd/tallyctl/cli/topics.h"

#include <string.h>

/* The help of an option with a longer label begins on the next line. */
#define LABEL_COLUMNS_MAX 24

#define USAGE "usage: tallyctl [OPTION...] COMMAND [ARG...]\n"
#define MORE_HELP                                                                                  \
	"tallyctl help all       lists every command and global option\n"                          \
	"tallyctl help COMMAND   explains a command, with an example\n"                            \
	"tallyctl help topics    lists the pages and sections of the manual\n"                     \
	"tallyctl help WORD      searches the manual, for example for quorum or firewall\n"

/* Prints a form with its options, before any " -- COMMAND". An option without an action belongs to
 * the `first` form. */
static void print_form(struct paragraph *p, const struct ctl_option *row,
		       const struct ctl_form *form, bool first)
{
	const char *child = strstr(form->text, strstr(form->text, " [-- ") ? " [-- " : " -- ");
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

/* Prints the documented options in two columns: the label, and its wrapped help. */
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
		struct paragraph p = {.to = to,
				      .column = fits ? width + 1 : COLUMNS,
				      .indent = width + 2,
				      .begun = true};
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
		printf("The manual has more: see tallyctl help %s\n",
		       topic_name(topic_find(command->name)));
	printf("For the options that all commands accept, see tallyctl help all\n");
}

static void print_summary(FILE *to, const struct ctl_command *command)
{
	fprintf(to, "  %-12s %s\n", command->name, command->summary);
}

void ctl_short_help(FILE *to)
{
	fprintf(to, USAGE "\n");
	for (size_t i = 0; ctl_commands()[i]; i++)
		if (ctl_commands()[i]->everyday)
			print_summary(to, ctl_commands()[i]);
	fprintf(to, "\n" MORE_HELP);
}

void ctl_full_help(void)
{
	printf(USAGE);
	for (size_t i = 0; ctl_commands()[i]; i++) {
		if (ctl_commands()[i]->heading)
			printf("\n%s:\n", ctl_commands()[i]->heading);
		print_summary(stdout, ctl_commands()[i]);
	}
	printf("\nOptions:\n");
	print_options(stdout, ctl_common_options);
	printf("\n"
	       "A PATH that leads into a mount means the same as in the shell. Any other PATH\n"
	       "is relative to the top of the shared files.\n"
	       "Exit status: 0 success, 1 refused or not found, 2 usage error, 3 no answer in\n"
	       "time or no quorum.\n"
	       "\n" MORE_HELP);
}
