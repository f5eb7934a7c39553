/* programs.h: the real programs of the test of recovery. Each stores numbered records.
 *
 * A process reads requests on its standard input. It answers each with a line that has READY. If it
 * has stored the record without an error, a line with ACCEPTED comes first. */
#ifndef TALLY_TESTS_CLUSTER_RECOVERY_PROGRAMS_H
#define TALLY_TESTS_CLUSTER_RECOVERY_PROGRAMS_H

#include <stdbool.h>

#define PROGRAMS 14

/* The commands are for sh. They run in the program's directory. $self is the test program, $top the
 * source tree, and $local a directory outside the mount. */
struct program {
	const char *name;
	const char *prepare; /* This optional command makes the files. */
	const char *start;   /* This command becomes the process. */
	const char *store;   /* In this request, @N is the record's number, and @S its size. */
	/* If set, this request replaces `store` during a trouble. The program would not survive a
	 * failed write on a local disk either. */
	const char *read;
	const char *list; /* This command checks the files, and prints each record's number. */
	bool shares;      /* True if two processes can use the files in turn. */
	bool is_log;      /* True if other machines must get the records while the program runs. */
};

extern const struct program programs[PROGRAMS];

/* LMDB has no shell, so the test program stands in. `verb` is "store" or "list". */
int programs_lmdb_main(const char *verb);

#endif
