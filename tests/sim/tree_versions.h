/* tree_versions.h: the versions of the tree that the simulator publishes (trees.h). Names, types,
 * modes and contents follow from the number of a version, so a mix of two versions shows. */
#ifndef TALLY_TESTS_SIM_TREE_VERSIONS_H
#define TALLY_TESTS_SIM_TREE_VERSIONS_H

#include "store/tables/draft.h"
#include "tests/sim/machine.h"

#define TREE_PATH ((struct span){"tree", 4})
/* This version stands for a tree that does not exist. Published versions count from 1. */
#define TREE_ABSENT UINT32_MAX

/* Encodes a version as data for DRAFT_ENTRIES and DRAFT_BLOCKS. Returns the number of entries. */
uint32_t tree_version_encode(uint32_t version, struct writer *entries, struct writer *blocks);
/* Reads which version a machine has at a revision. A mix of versions is a violation. Returns 0, or
 * an error of store/mvcc/mvcc.h. Call it on a thread of the machine. */
int tree_version_read(struct machine *m, uint64_t revision, uint32_t *version);

#endif
