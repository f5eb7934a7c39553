/* question.h: asks for confirmation before a change, and prints how to undo it. */
#ifndef TALLY_CMD_TALLYCTL_QUESTION_H
#define TALLY_CMD_TALLYCTL_QUESTION_H

#include "cmd/tallyctl/ctl.h"

/* This fits a terminal's longest line, so that no leftover input reaches the shell. */
#define QUESTION_ANSWER_BYTES 4097

/* Returns true if all three standard streams are terminals, without --yes and --json. */
bool question_wanted(const struct ctl *ctl);
/* Lets questions use /dev/tty from now on, if standard output and error are terminals. Call it once
 * standard input has delivered its data. */
void question_use_terminal(void);
/* Prompts for a line, and drops its newline. Returns false after Ctrl-D or a caught signal. */
bool question_read_line(const char *prompt, char out[QUESTION_ANSWER_BYTES]);
/* Prints the question and " [y/N] ", and reads the answer, whether a question is wanted or not. */
bool question_is_answered_yes(const char *question);
/* Prints the text and " [y/N] ", and reads the answer. Returns CTL_DONE after a yes, and
 * immediately if no question is wanted. Otherwise says that nothing has changed, and returns
 * CTL_REFUSED. */
int question_ask(const struct ctl *ctl, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Prints the arguments of the tallyctl command that reverts a change, if standard error is a
 * terminal. */
void print_undo_hint(const struct ctl *ctl, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

#endif
