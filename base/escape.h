/* escape.h: makes bytes that a user chose safe for a terminal or a log.
 *
 * A character is printable if it is valid UTF-8 and no control character (C0, DEL or C1).
 * The locale does not matter. Any thread may call these functions. */
#ifndef TALLY_BASE_ESCAPE_H
#define TALLY_BASE_ESCAPE_H

#include "base/codec.h"

/* Returns the size of the UTF-8 sequence at `p` (RFC 3629), or 0 if it is invalid. `left` > 0. */
size_t escape_utf8_size(const unsigned char *p, size_t left);
/* Appends a name as ls -b shows it. Blanks, backslashes and unprintable bytes are escaped. */
void escape_name(struct writer *out, struct span name);
/* Appends content with its unprintable bytes escaped as in a name. Tabs and newlines stay. */
void escape_content(struct writer *out, struct span content);
/* Replaces each unprintable byte of a message with a question mark, so it stays one line. */
void escape_message(char *message);

#endif
