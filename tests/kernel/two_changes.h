/* two_changes.h: plays an open(2) or link(2) with two remote changes, at each pair of occasions. */
#ifndef TALLY_TESTS_KERNEL_TWO_CHANGES_H
#define TALLY_TESTS_KERNEL_TWO_CHANGES_H

/* These are `play` functions for daemon_run. They add their orders to the unsigned at `count`. */
void two_changes_play(void *count);
void two_changes_play_links(void *count);

#endif
