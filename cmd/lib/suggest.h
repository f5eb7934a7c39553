/* suggest.h: finds the known word that a user has probably meant by a mistyped word. */
#ifndef TALLY_CMD_LIB_SUGGEST_H
#define TALLY_CMD_LIB_SUGGEST_H

/* A search for the known word that is closest to a mistyped word. Initialize it as {.typed = WORD}.
 * All strings are borrowed. */
struct suggestion {
	const char *typed;
	const char *best; /* The closest word so far, or NULL while no word is close enough. */
	unsigned distance;
};

/* Considers `known` as a correction of the mistyped word. It becomes the suggestion if it is close
 * enough, and closer than all words considered before. */
void suggestion_consider(struct suggestion *s, const char *known);

#endif
