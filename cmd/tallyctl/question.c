/* Asks for confirmation before a change, and prints how to undo it afterwards. */
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/question.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <string.h>
#include <unistd.h>

bool question_wanted(const struct ctl *ctl)
{
	return !ctl->options->yes && !ctl->options->json && isatty(STDIN_FILENO) &&
	       isatty(STDOUT_FILENO) && isatty(STDERR_FILENO);
}

void question_use_terminal(void)
{
	if (isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO) || !isatty(STDERR_FILENO))
		return;
	const int terminal = open("/dev/tty", O_RDONLY | O_CLOEXEC);
	if (terminal < 0)
		return;
	__fpurge(stdin); /* What is left of the data is no answer. */
	clearerr(stdin);
	dup2(terminal, STDIN_FILENO);
	close(terminal);
}

bool question_read_line(const char *prompt, char out[QUESTION_ANSWER_BYTES])
{
	fflush(stdout);
	fputs(prompt, stderr);
	if (!fgets(out, QUESTION_ANSWER_BYTES, stdin) || !strchr(out, '\n')) {
		fputc('\n', stderr);
		return false;
	}
	*strchr(out, '\n') = '\0';
	return true;
}

bool question_is_answered_yes(const char *question)
{
	char answer[QUESTION_ANSWER_BYTES];

	fflush(stdout);
	fputs(question, stderr);
	return question_read_line(" [y/N] ", answer) &&
	       (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0);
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
