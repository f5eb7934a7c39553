/* shell_word.h: quotes a name for a command that a message suggests. */
#ifndef TALLY_BASE_SHELL_WORD_H
#define TALLY_BASE_SHELL_WORD_H

struct shell_word {
	char text[1024];
};

/* Quotes `name` if a shell would change it. A name that is too long or unprintable becomes the
 * placeholder "...". Pass shell_word(name).text as an argument: it lives until the call returns. */
struct shell_word shell_word(const char *name);

#endif
