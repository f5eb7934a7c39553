/* lincheck_object.h: files as they really are, one operation after another, and a checker that tries every order: what the checker of
 * histories is measured against. */
#ifndef TALLY_TESTS_UNIT_LINCHECK_OBJECT_H
#define TALLY_TESTS_UNIT_LINCHECK_OBJECT_H

#include "tests/lib/lincheck.h"

#include <stdbool.h>
#include <string.h>

#define OBJECT_KEYS 3
#define OBJECT_IDS_MAX 512
#define BRUTE_OPS_MAX 10

struct content {
	uint32_t count; /* LIN_ABSENT: no such file */
	uint64_t ids[OBJECT_IDS_MAX];
};

struct object {
	struct content keys[OBJECT_KEYS];
};

void object_init(struct object *o);

/* Runs it: true if it succeeds, false if it is refused, which changes nothing. A read succeeds if it sees what the operation says. */
bool object_run(struct object *o, const struct lin_op *op);

/* Is there an order, whatever it is? At most BRUTE_OPS_MAX operations, none failed, none an append that is refused. */
bool brute_force(const struct lin_op *ops, uint32_t count, uint32_t done, const struct object *o);

#endif
