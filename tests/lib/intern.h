/* intern.h: strings that stay valid until the process ends.
 *
 * A test helper returns such a string instead of a static buffer, which its next call would
 * overwrite. Equal strings share one copy, so a loop takes memory only for distinct strings. */
#ifndef TALLY_TESTS_LIB_INTERN_H
#define TALLY_TESTS_LIB_INTERN_H

/* Returns the permanent copy of `text`. The caller must not change or free the copy.
 * Any thread may call this function, also in a child after fork(2). It preserves errno. */
const char *intern(const char *text);

#endif
