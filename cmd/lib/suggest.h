/* suggest.h: finds the known word that a user has probably meant by a mistyped word. */
#ifndef TALLY_CMD_LIB_SUGGEST_H
#define TALLY_CMD_LIB_SUGGEST_H

/* Start with {.typed = WORD}. All strings are borrowed. */
struct suggestion {
	const char *typed;
	const char *best; /* The closest word so far, or NULL while no word is close enough. */
	unsigned distance;
};

/* Makes `known` the best word if it is close to the typed word, and closer than earlier words. */
void suggestion_consider(struct suggestion *s, const char *known);

#endif
