/* machine.h: distinguishes a machine from its clones. */
#ifndef TALLY_CMD_TALLYFS_MACHINE_H
#define TALLY_CMD_TALLYFS_MACHINE_H

#include <stdint.h>

/* Returns a number that stays the same across boots, and is not 0. It changes if the directory
 * `data` is copied, or if its disk starts in another machine. */
uint64_t machine_fingerprint(const char *data);

#endif
