/* test_raft_net_members.h: configurations in the words of a story. "123/34+5" has voters 1, 2 and 3, outgoing 3 and 4, and a learner 5. */
#ifndef TALLY_TESTS_UNIT_TEST_RAFT_NET_MEMBERS_H
#define TALLY_TESTS_UNIT_TEST_RAFT_NET_MEMBERS_H

#include "tests/unit/test_raft_net.h"
#include "tests/lib/intern.h"

#include <errno.h>

struct raft_members net_members(const char *text);
const char *net_members_text(const struct raft_members *m);

/* What is in force on a member. */
const char *net_config(struct net *n, uint64_t id);
int net_change(struct net *n, uint64_t id, const char *text);

/* Changed by whoever leads, and done. */
void net_changed(struct net *n, const char *text);

/* The links between these members and all others are cut, in both directions; those among them are as they were. */
void net_split(struct net *n, const char *side);
void net_heal(struct net *n);

#endif
