/* join_copies.h: the steps of `join` that give a member the copies that it should follow. A
 * function that returns an int returns an enum ctl_exit, and has printed any error. Repeating a
 * step finishes what a crash has interrupted. */
#ifndef TALLY_EXT_SETUP_CTL_JOIN_COPIES_H
#define TALLY_EXT_SETUP_CTL_JOIN_COPIES_H

#include "ext/setup/ctl/setup.h"

/* Lists this member wherever the member in --like or --replace is listed. From then on, status is
 * degraded until it has adopted those copies. `members` is the present table. */
int join_inherit_copies(struct setup *s, const struct overview *members);
/* Gives this member the variants of the member in --replace, and removes that member's lines. */
int join_retire_replaced(struct setup *s);
/* Shows the copies that this member is listed for and lacks, asks once, and adopts them. It is no
 * error if root declines. Appends an object for each to `list`, and updates s->changed. */
int join_adopt_copies(struct setup *s, json_t *list);
/* Tells a new cluster that was restored from a backup how to get its copies. */
void join_advise_copies(struct setup *s);

#endif
