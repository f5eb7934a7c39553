/* Reads and writes single values, for the options of copies, --exclude, tokens and TALLYCTL_*. */
#include "cmd/lib/setting.h"

#include <fnmatch.h>
#include <limits.h>
#include <string.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define NO_BREAK_SPACE "\xc2\xa0"
#define GUILLEMET "\xc2\xab"
#define PUNCTUATION "\xe2\x80"

static bool matches(const char *text, const char *pattern)
{
	return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

char *setting_skip_mark(const char *text)
{
	const size_t size = strlen(BYTE_ORDER_MARK);

	return (char *)text + (strncmp(text, BYTE_ORDER_MARK, size) == 0 ? size : 0);
}

struct span setting_trim(const char *text, size_t size)
{
	for (; size > 0 && strchr(SETTING_BLANKS, *text); size--)
		text++;
	while (size > 0 && strchr(SETTING_BLANKS, text[size - 1]))
		size--;
	return (struct span){text, size};
}

/* Returns an unquoted value without its blanks and comment. Emacs's #*# is no comment. */
static struct span plain_value(const char *text)
{
	const char *value = text + strspn(text, SETTING_BLANKS), *end = value;

	while (*end && !(*end == '#' && strchr(SETTING_BLANKS, end == value ? end[1] : end[-1])))
		end++;
	return setting_trim(value, (size_t)(end - value));
}

const char *setting_unquote(char *text)
{
	const struct span plain = plain_value(text);
	const char *at = plain.data, quote = *at;

	if (quote != '\'' && quote != '"') {
		memmove(text, plain.data, plain.size);
		text[plain.size] = '\0';
		return NULL;
	}
	for (at++; *at && (*at != quote || at[1] == quote); at += 1 + (*at == quote))
		*text++ = *at;
	*text = '\0';
	if (!*at)
		return "a quote is not closed";
	at += 1 + strspn(at + 1, SETTING_BLANKS);
	return *at && *at != '#' ? "text follows the closing quote: give one value at a time"
				 : NULL;
}

void setting_quote(struct writer *out, const char *value)
{
	const bool quoted =
		*value == '\'' || *value == '"' || plain_value(value).size < strlen(value);

	writer_raw(out, "'", quoted);
	for (; *value; value++)
		writer_raw(out, (char[]){*value, *value}, quoted && *value == '\'' ? 2 : 1);
	writer_raw(out, "'", quoted);
}

/* RCS names its files NAME,v. A single name may have blanks, as in "New Folder". */
static bool looks_like_list(const char *pattern)
{
	return (matches(pattern, "*[!\\\\[][,;|\t\r\n]*") && !matches(pattern, "*([!,]),v")) ||
	       matches(pattern, "@(*[*.]*[!\\\\]|[*]) *[*.]*") ||
	       matches(pattern, "*[!\\\\]@( [*]|:[*].)*") || /* a *b, or *.a:*.b */
	       matches(pattern, "[*].*[!\\\\] *") ||         /* *.key and more words */
	       matches(pattern, "[[]?([\"'])[*].*");         /* ["*.key"], as in YAML */
}

/* Returns true if the first "#" follows a whole pattern, as in *.key#note. It has other uses in
 * Emacs's names (#*#, .#*, *#), between brackets, and in variants (*##web1). */
static bool looks_like_comment(const char *pattern)
{
	return matches(pattern, "*([!#])[!#\\\\]#!(#+([! #]))") &&
	       !matches(pattern, "@(.#*|[*]+(#)?([*])|*([!#])[[]*([!]])#*)");
}

/* A shell pattern needs no backslash before a dot, so .*\.key is not meant for hidden files. */
static bool looks_like_regex(const char *pattern)
{
	return matches(pattern, "@(^*|*[!\\\\][$\\\\])") || matches(pattern, "*.[*+]\\\\.*") ||
	       matches(pattern, "*@(\\\\[dw][*+]|[!\\\\]]+)*");
}

/* Returns the last byte of a character from U+2000 to U+203F at either end of the pattern, or 0. */
static uint8_t punctuation_at_end(const char *pattern)
{
	const size_t size = strlen(pattern);
	const char *at =
		size < 3 || strncmp(pattern, PUNCTUATION, 2) == 0 ? pattern : pattern + size - 3;

	return strncmp(at, PUNCTUATION, 2) == 0 ? (uint8_t)at[2] : 0;
}

/* A pattern that matches nothing would publish the file that it was meant to keep local. */
const char *setting_check_pattern(const char *pattern)
{
	if (strlen(pattern) >= 2 * NAME_MAX)
		return "it is too long for a name";
	if (strchr(pattern, '/'))
		return "a pattern matches names at any depth, not paths: write a name without a "
		       "slash";
	/* Word processors make quotes from U+2018 to U+201F. Many of the others are blanks. */
	const uint8_t mark = punctuation_at_end(pattern);
	const bool is_quote = mark >= 0x98 && mark <= 0x9f;
	if (strstr(pattern, NO_BREAK_SPACE) || strstr(pattern, BYTE_ORDER_MARK) ||
	    (mark && !is_quote))
		return "it has an invisible or unusual character, as from a web page: type it "
		       "again";
	if (matches(pattern, "@([\"'`]*|*[\"'`])") || is_quote || strstr(pattern, GUILLEMET))
		return "the quotes would be part of the name: leave them out";
	if (matches(pattern, "?(*[!\\\\]){*}*"))
		return "braces are not expanded: give each pattern separately, or write \\{ for a "
		       "brace";
	if (*pattern == '!')
		return "a pattern can't be negated: write \\! for a name that begins with it";
	if (looks_like_list(pattern))
		return "this looks like a list: give each pattern separately, or put a backslash "
		       "before the separator";
	if (looks_like_comment(pattern))
		return "this looks like a comment: put a blank before the #, or write \\# to match "
		       "it";
	if (looks_like_regex(pattern))
		return "this looks like a regular expression: write a pattern such as *.key";
	return NULL;
}
