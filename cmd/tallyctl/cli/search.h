/* search.h: the full-text search of the built-in manual, for `tallyctl help WORD...`. */
#ifndef TALLY_CMD_TALLYCTL_CLI_SEARCH_H
#define TALLY_CMD_TALLYCTL_CLI_SEARCH_H

#include "cmd/tallyctl/cli/topics.h"

#include <stdbool.h>

/* Prints the topics in which one passage mentions all `words`, best first, each with an excerpt.
 * If they find only one section, it is printed whole. `words` has at least one word, and ends with
 * NULL. Returns false if nothing was printed.
 * If the caller has just shown a topic, it passes that, and the others are only named. */
bool search_print(char *const *words, const struct topic *shown);

#endif
