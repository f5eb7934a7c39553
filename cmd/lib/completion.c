/* Answers `PROGRAM --complete WORD...` for a shell: one line with what the shell should add itself,
 * one with the word being completed (`typed`), and then one per candidate. */
#include "cmd/lib/completion.h"

#include "base/escape.h"

#include <ctype.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

bool completion_is_requested(int argc, char **argv)
{
	return argc > 2 && strcmp(argv[1], "--complete") == 0;
}

/* Maps a placeholder of the usage, such as "FILE", to what the shell should complete itself. */
static const char *shell_completion_for(const char *value)
{
	if (strstr(value, "FILE") || strstr(value, "LOCAL"))
		return "files";
	if (strstr(value, "DIR") || strstr(value, "DATA") || strstr(value, "MOUNTPOINT"))
		return "directories";
	return strstr(value, "CMD") || strstr(value, "COMMAND") ? "commands" : "nothing";
}

/* Prints the first two lines. `value` is a placeholder, or choices to offer, as in "text|json". */
void completion_begin(const char *typed, const char *value)
{
	printf("%s\n%.*s\n", shell_completion_for(value), (int)strcspn(typed, "\n"), typed);
	for (const char *at = value; *at; at += strspn(at, "|")) {
		if (islower((unsigned char)*at))
			completion_offer(typed, "%.*s", (int)strcspn(at, "|"), at);
		at += strcspn(at, "|");
	}
}

void completion_offer(const char *typed, const char *format, ...)
{
	char text[PATH_MAX], printable[PATH_MAX];
	va_list args;

	va_start(args, format);
	const size_t size = (size_t)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (size >= sizeof(text) || strncmp(text, typed, strlen(typed)) != 0)
		return;
	memcpy(printable, text, size + 1);
	escape_message(printable);
	if (strcmp(text, printable) == 0) /* Never offer a word that needs escaping. */
		puts(text);
}
