/* findings.h: collects the results of doctor's checks, and prints them. */
#ifndef TALLY_EXT_DOCTOR_FINDINGS_H
#define TALLY_EXT_DOCTOR_FINDINGS_H

#include "cmd/tallyctl/json.h"

enum finding_level { FINDING_OK, FINDING_SKIPPED, FINDING_WARNING, FINDING_FAULT };

/* Start with {.list = json_array()}. findings_print frees the list. */
struct findings {
	json_t *list;
	unsigned faults;
	unsigned warnings;
};

/* Adds a result. `check` is one word that names its subject, such as "clocks". */
void findings_add(struct findings *f, enum finding_level level, const char *check,
		  const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Says how to fix the fault or warning that was added last. It turns an "ok" into a notice. */
void findings_remedy(struct findings *f, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Records that `check` has passed, with the message `text`, unless it already has a result. */
void findings_pass(struct findings *f, const char *check, const char *text);
/* Records that each of `checks` was skipped because of `why`, unless it has a result already. The
 * names in `checks` are separated by spaces. */
void findings_skip(struct findings *f, const char *checks, const char *why);
/* Prints the results on stdout. The faults come last, where a terminal still shows them. Without
 * `verbose`, a terminal gets only the notices, the warnings, the faults and a summary. */
void findings_print(struct findings *f, bool json, bool verbose);

#endif
