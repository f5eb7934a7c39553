/* test_raft_net_view.h: the rule by which a configuration is in force, in the simplest words: it is that of the last entry of its kind in the
 * log, or of what the log begins behind. The net keeps it beside each member, and compares. */
#ifndef TALLY_TESTS_UNIT_TEST_RAFT_NET_VIEW_H
#define TALLY_TESTS_UNIT_TEST_RAFT_NET_VIEW_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "raft/raft.h"

struct view_config {
	uint64_t index;
	struct writer bytes;
};

struct view {
	struct view_config *configs; /* by rising index; the first is what the log begins behind, or what was applied at the start */
	uint32_t count;
};

void view_begin(struct view *v, uint64_t index, const struct raft_members *m);
void view_entry(struct view *v, const struct raft_entry *e);
void view_check(const struct view *v, const struct raft *r);
void view_free(struct view *v);

#endif
