/* programs.h: the random programs that read and write files. Each has closed its file when it
 * returns, though some leave that to their exit or to a signal. The programs stay clear of the ways
 * to save that docs/semantics.md calls not whole. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_PROGRAMS_H
#define TALLY_TESTS_CLUSTER_MODEL_PROGRAMS_H

#include "tests/cluster/model/place.h"

/* Returns the file of this kind that writers use now. Those with lower numbers were used before. */
struct file program_current_file(int directory, enum kind kind);
/* Writes to the current file in a way that fits its kind, and returns that file. */
struct file program_write(const struct place *p, enum kind kind);
void program_read(const struct place *p, struct file file);
/* Lists the directory, and looks for the file in it. */
void program_list(const struct place *p, struct file file);

#endif
