/* Quotes one word for a POSIX shell. */
#include "base/shell_word.h"

#include "base/escape.h"

#include <string.h>

/* A name that is too long or unprintable becomes "...", rather than a subtly wrong word. */
struct shell_word shell_word(const char *name)
{
	const char *quote = !*name || strpbrk(name, " !\"#$&'()*;<>?[\\^`{|}~") ? "'" : "";
	struct shell_word word = {""};
	char *end = stpcpy(word.text, quote);

	for (; *name && end + sizeof("'\\'''") <= word.text + sizeof(word.text); name++)
		end = stpcpy(end, *name == '\'' ? "'\\''" : (char[]){*name, '\0'});
	*end = *quote;
	struct shell_word shown = word;
	escape_message(shown.text);
	return *name || strcmp(shown.text, word.text) != 0 ? (struct shell_word){"..."} : word;
}
