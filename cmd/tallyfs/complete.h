/* complete.h: completes a command line for a shell (cmd/lib/completion.h). */
#ifndef TALLY_CMD_TALLYFS_COMPLETE_H
#define TALLY_CMD_TALLYFS_COMPLETE_H

/* Completes the word `typed`, which it changes, after the word `previous`. Returns 0. */
int complete_word(const char *previous, char *typed);

#endif
