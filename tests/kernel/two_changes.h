/* two_changes.h: plays one open(2) with two remote changes, at each pair of occasions. */
#ifndef TALLY_TESTS_KERNEL_TWO_CHANGES_H
#define TALLY_TESTS_KERNEL_TWO_CHANGES_H

/* This is a `play` function for daemon_run. It adds its orders to the unsigned at `count`. */
void two_changes_play(void *count);

#endif
