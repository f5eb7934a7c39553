/* stat_option.h: the warning about the mount option stat=, which this release only ignores. */
#ifndef TALLY_CMD_LIB_STAT_OPTION_H
#define TALLY_CMD_LIB_STAT_OPTION_H

#define STAT_OPTION_IGNORED "option stat= is gone, and is ignored"
#define STAT_OPTION_REMEDY                                                                         \
	"remove it; for faster reads, use consistency=leased or consistency=serial"

#endif
