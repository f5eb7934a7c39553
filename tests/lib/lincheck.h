/* lincheck.h: checks whether a recorded history of file operations is linearizable.
 *
 * The algorithm follows Wing and Gong ("Testing and verifying concurrent objects", 1993). It adds
 * Lowe's just-in-time linearization and cache of configurations ("Testing for linearizability",
 * 2017). Linearizability is local, so each key is checked separately. Keys that a rename joins are
 * checked together.
 *
 * A file's content is a sequence of ids. A write replaces the content with one id, an append adds
 * one id, and a read observes a sequence. A write of id 0 makes the file empty. Ids should be
 * unique. The first read of a unique id tells the checker by when an operation of unknown outcome
 * took effect.
 *
 * A search that exceeds its limits ends with LIN_GAVE_UP, which is not a success.
 *
 * These functions are not thread-safe. To record from several threads, use a lock, or collect the
 * operations first and add them later in any order. */
#ifndef TALLY_TESTS_LIB_LINCHECK_H
#define TALLY_TESTS_LIB_LINCHECK_H

#include <stddef.h>
#include <stdint.h>

enum lin_kind {
	LIN_READ,   /* If OK, the file contained `seen`, or did not exist (LIN_ABSENT). */
	LIN_WRITE,  /* Sets the content to `value`, and creates the file if needed. */
	LIN_APPEND, /* Appends `value`, and creates the file if needed. REFUSED: no such file. */
	LIN_CREATE, /* Creates the file exclusively, with `value`. REFUSED: the file existed. */
	LIN_DELETE, /* Deletes the file. REFUSED: no such file. */
	LIN_RENAME, /* Renames `key` to `other`, replacing any file. REFUSED: no such `key`. */
	/* Compare-and-swap: replaces the content `seen` with `value`. `seen` is never LIN_ABSENT;
	 * use LIN_CREATE for that. REFUSED: the content differed, or the file did not exist. */
	LIN_SWAP
};

enum lin_outcome {
	LIN_OK,
	LIN_REFUSED, /* The file's state made the operation fail without effect. */
	LIN_UNKNOWN, /* The operation may take effect at any time after its call, or never. */
	LIN_FAILED   /* The operation had no effect, and reveals nothing about the state. */
};

#define LIN_ABSENT UINT32_MAX

struct lin_op {
	enum lin_kind kind;
	enum lin_outcome outcome;
	uint32_t client; /* Used only in reports. */
	uint64_t key;
	uint64_t other;       /* For LIN_RENAME only. */
	uint64_t value;       /* For LIN_WRITE, LIN_APPEND, LIN_CREATE and LIN_SWAP. */
	const uint64_t *seen; /* For LIN_READ and LIN_SWAP. lin_add only borrows the array. */
	uint32_t seen_count;
	/* The times may come from any clock that all clients share. Operations that overlap in a
	 * single instant count as concurrent. */
	int64_t called;
	int64_t returned; /* Ignored for LIN_UNKNOWN and LIN_FAILED. */
};

struct lin_history;

struct lin_history *lin_new(void);
void lin_free(struct lin_history *h);
/* Adds an operation and returns its number, counted from 0. Aborts if memory runs out. */
uint32_t lin_add(struct lin_history *h, const struct lin_op *op);
uint32_t lin_count(const struct lin_history *h);

/* These default limits suffice for tens of thousands of operations, and take seconds to reach. */
#define LIN_STEPS_MAX (20u << 20)
#define LIN_BYTES_MAX ((size_t)256 << 20)

struct lin_limits {
	uint64_t steps_max; /* Operations to try, over all keys. 0 means LIN_STEPS_MAX. */
	size_t bytes_max;   /* The cache size for one key. 0 means LIN_BYTES_MAX. */
};

enum lin_verdict { LIN_GOOD, LIN_BAD, LIN_GAVE_UP };

struct lin_result {
	/* LIN_BAD if any key is not linearizable. Otherwise LIN_GAVE_UP if any key exceeded the
	 * limits. */
	enum lin_verdict verdict;
	uint64_t steps;
	uint32_t keys; /* The number of separately checked keys or groups of keys. */
	/* Unless the verdict is LIN_GOOD, the fields below describe the culprit. The culprit is the
	 * first operation whose return the search could not explain. */
	uint64_t key;
	uint32_t op;       /* The culprit's number. */
	int64_t from;      /* The earliest call of the culprit or a concurrent operation. */
	int64_t to;        /* The time of the culprit's return. */
	char report[4096]; /* The same as text, one line per operation. Empty if LIN_GOOD. */
};

/* Checks the history. Initially, no key's file exists. `limits` may be NULL. */
void lin_check(const struct lin_history *h, const struct lin_limits *limits,
	       struct lin_result *out);

#endif
