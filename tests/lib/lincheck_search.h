/* lincheck_search.h: searches for a linearization of one component of a history. Private to
 * tests/lib/lincheck*.c. */
#ifndef TALLY_TESTS_LIB_LINCHECK_SEARCH_H
#define TALLY_TESTS_LIB_LINCHECK_SEARCH_H

#include "tests/lib/lincheck.h"
#include "tests/lib/lincheck_map.h"

#include <stdbool.h>

/* The search represents a file's content as a node in a trie of all observed id sequences.
 * LIN_NODE_OTHER stands for every content that is not in the trie. */
#define LIN_NODE_ABSENT 0u
#define LIN_NODE_OTHER 1u
#define LIN_NODE_EMPTY 2u
#define LIN_NODE_FIRST 3u

struct lin_contents {
	struct lin_map children; /* Maps (node, id) to the child node. */
	uint32_t count;
};

/* Returns the node that results from appending `id` to `node`. */
uint32_t lin_contents_next(const struct lin_contents *c, uint32_t node, uint64_t id);

/* An operation, in the form that the search uses. */
struct lin_step {
	enum lin_kind kind;
	bool refused;
	bool open;       /* The outcome is unknown: the step never returns, and need not happen. */
	uint32_t key;    /* The key's index within the component. */
	uint32_t other;  /* The target of LIN_RENAME. */
	uint32_t seen;   /* The node of the observed content. */
	uint64_t value;  /* The id that LIN_APPEND adds. */
	uint32_t node;   /* The content that a write, create or swap produces. */
	uint32_t number; /* The operation's number in the history. */
	/* A hash of the effect. Steps with equal effects differ only in their times. */
	uint64_t effect;
	/* For an open step, the previously called open step with the same effect, or UINT32_MAX. */
	uint32_t before;
	uint32_t slot; /* The step's bit in a configuration's set while the step is in flight. */
	int64_t called;
	int64_t returned;
};

struct lin_component {
	const struct lin_contents *contents;
	struct lin_step *steps;
	uint32_t steps_count;
	uint32_t keys_count;
};

struct lin_found {
	enum lin_verdict verdict;
	uint64_t steps;
	uint32_t culprit; /* An index into the component's steps. */
};

/* Runs the search. As a side effect, sorts c->steps by call time. */
void lin_search(struct lin_component *c, uint64_t steps_max, size_t bytes_max,
		struct lin_found *out);

#endif
