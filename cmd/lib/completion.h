/*
 * completion.h: answers the shell scripts of cmd/packaging/completion, which know no option.
 *
 * A script runs `PROGRAM --complete WORD...` with the unquoted words up to the cursor. The last
 * word may be empty. The answer has these lines:
 *
 *   1     what the shell adds itself: "files", "directories", "commands" or "nothing"
 *   2     the end of the last word that is being completed, such as "js" of "--output=js"
 *   3...  the candidates for that end; no blank follows one that ends in "/" or "="
 */
#ifndef TALLY_CMD_LIB_COMPLETION_H
#define TALLY_CMD_LIB_COMPLETION_H

#include <stdbool.h>

bool completion_is_requested(int argc, char **argv);
/* Prints the first two lines. `value` is the name of what is expected in a usage, such as "FILE".
 * If it is a list such as "text|json", its lowercase words are offered. */
void completion_begin(const char *typed, const char *value);
/* Prints a candidate, if it begins with `typed` and is printable. */
void completion_offer(const char *typed, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

#endif
