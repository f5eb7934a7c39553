/* Asks for confirmation before a change, and prints how to undo it afterwards. */
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/question.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* This fits a terminal's longest line, so that no leftover input reaches the shell. */
#define ANSWER_BYTES 4097

bool question_wanted(const struct ctl *ctl)
{
	return !ctl->options->yes && !ctl->options->json && isatty(STDIN_FILENO) &&
	       isatty(STDOUT_FILENO) && isatty(STDERR_FILENO);
}

bool question_is_answered_yes(const char *question)
{
	char answer[ANSWER_BYTES];

	fflush(stdout);
	fprintf(stderr, "%s [y/N] ", question);
	if (fgets(answer, sizeof(answer), stdin))
		return strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0;
	fputc('\n', stderr);
	return false;
}

int question_ask(const struct ctl *ctl, const char *format, ...)
{
	va_list arguments;

	if (!question_wanted(ctl))
		return CTL_DONE;
	fflush(stdout);
	va_start(arguments, format);
	vfprintf(stderr, format, arguments);
	va_end(arguments);
	return question_is_answered_yes("") ? CTL_DONE : ctl_refuse("nothing has changed");
}

void print_undo_hint(const struct ctl *ctl, const char *format, ...)
{
	va_list arguments;

	if (ctl->options->json || !isatty(STDERR_FILENO))
		return;
	fflush(stdout);
	fputs("to undo this: tallyctl ", stderr);
	va_start(arguments, format);
	vfprintf(stderr, format, arguments);
	va_end(arguments);
	fprintf(stderr, "%s\n", paste_node());
}
