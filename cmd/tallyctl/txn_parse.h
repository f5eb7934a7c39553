/*
 * txn_parse.h: parses a transaction in the syntax of `tallyctl txn`. The text has three parts,
 * separated by blank lines: comparisons, operations on success, and operations on failure. A
 * missing part is empty. Each line is one of:
 *
 *   TARGET("KEY") RELATION "VALUE"
 *   put KEY VALUE [--lease=ID]
 *   del KEY [--recursive]
 *   get KEY
 *
 * TARGET is version (ver), create (c), mod (m) or value (val). RELATION is =, !=, < or >. Words are
 * bare, or quoted as in a shell. Double quotes allow the escapes \" \\ \n \t \r and \xHH. Numbers
 * may be quoted.
 */
#ifndef TALLY_CMD_TALLYCTL_TXN_PARSE_H
#define TALLY_CMD_TALLYCTL_TXN_PARSE_H

#include "base/error.h"
#include "store/machine/command/txn.h"

struct txn_parsed {
	struct txn txn;
	/*
	 * One buffer for each parsed line. The keys and values in `txn` point into these buffers.
	 */
	struct writer *memory;
	uint32_t memory_count;
};

/*
 * Returns 0, or the number of the first invalid line with the reason in `why`. Call txn_parse_done
 * in both cases.
 */
uint32_t txn_parse(struct span text, struct txn_parsed *out, struct error *why);
void txn_parse_done(struct txn_parsed *t);

#endif
