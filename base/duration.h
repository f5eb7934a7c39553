/* duration.h: the parser of all durations, in options, configuration files and paths. */
#ifndef TALLY_BASE_DURATION_H
#define TALLY_BASE_DURATION_H

#include <stdbool.h>
#include <stdint.h>

/* Parses a sum of numbers with units in any letter case, such as 50ms, 1h30m, 1.5h or "2 weeks",
 * into nanoseconds. A number alone means seconds. Returns 0, -EINVAL if it is malformed, or -ERANGE
 * past 292 years. */
int duration_parse(const char *text, int64_t *ns);
/* Returns why a refused text is ambiguous, after ": ", or else an empty string. */
const char *duration_advice(const char *text);
/* Returns false for a number alone, where it could mean something other than seconds. */
bool duration_has_unit(const char *text);

#endif
