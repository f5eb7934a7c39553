/* late.h: plays fixed races in which a directory changes while a message is late. */
#ifndef TALLY_TESTS_KERNEL_LATE_H
#define TALLY_TESTS_KERNEL_LATE_H

/* Each is a `play` of struct setup, for a linearizable mount. Any 24 seeds in a row cover all its
 * variants. */
void late_play_overtaken(void *unused);
void late_play_paused(void *unused);
void late_play_timed_out(void *unused);
void late_play_long_after(void *unused);
void late_play_paused_rename(void *unused);
void late_play_notification(void *unused);

#endif
