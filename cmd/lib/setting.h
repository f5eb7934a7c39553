/* setting.h: reads one value as people write it in a configuration file or a variable. */
#ifndef TALLY_CMD_LIB_SETTING_H
#define TALLY_CMD_LIB_SETTING_H

#include "base/codec.h"

#define SETTING_BLANKS " \t\r\n"

/* Returns the text after its byte order mark, if it has one. */
char *setting_skip_mark(const char *text);
/* Returns a part of a text without the blanks and line ends around it. */
struct span setting_trim(const char *text, size_t size);
/* Removes surrounding blanks and quotes and a trailing " # comment", in place. Between quotes, a
 * doubled quote stands for one. Returns what is wrong with the text, or NULL. */
const char *setting_unquote(char *text);
/* Appends a value, in quotes if setting_unquote would otherwise change it. */
void setting_quote(struct writer *out, const char *value);
/* Returns why an unquoted exclude pattern would not match what its author meant, or NULL. */
const char *setting_check_pattern(const char *pattern);

#endif
