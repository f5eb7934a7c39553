/* escape.h: escapes file names and content from users, so that they are safe to print to a terminal
 * or a log.
 *
 * A character is printable if it is valid UTF-8 and no control character (C0, DEL, C1, or one of
 * Unicode's for the direction of text). The locale does not matter. Any thread may call these
 * functions. */
#ifndef TALLY_BASE_ESCAPE_H
#define TALLY_BASE_ESCAPE_H

#include "base/codec.h"

/* Returns the size of the UTF-8 sequence at `p` (RFC 3629), or 0 if it is invalid. `left` is the
 * number of bytes available at `p`, and must not be 0. */
size_t escape_utf8_size(const unsigned char *p, size_t left);
/* Does the same, but also returns 0 for a character that is not printable. */
size_t escape_printable_size(const unsigned char *p, size_t left);
/* Decodes a valid UTF-8 sequence of `size` bytes. */
unsigned escape_code_point(const unsigned char *p, size_t size);
/* Appends a file name to `out` as ls -b shows it. Blanks, backslashes and unprintable bytes are
 * escaped. */
void escape_name(struct writer *out, struct span name);
/* Appends a file name as patch(1) and git read it: in C's quotes, if it needs any escapes. */
void escape_patch_name(struct writer *out, struct span name);
/* Appends file content to `out`, and escapes its unprintable bytes as ls -b does. Tabs and newlines
 * are not escaped. */
void escape_content(struct writer *out, struct span content);
/* Replaces each unprintable byte of a message with a question mark, so it stays one line. */
void escape_message(char *message);

#endif
