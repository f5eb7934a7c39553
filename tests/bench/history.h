/* history.h: measures tallyctl log, tallyctl undo and NAME@-1 in a store with a long history. */
#ifndef TALLY_TESTS_BENCH_HISTORY_H
#define TALLY_TESTS_BENCH_HISTORY_H

/* Makes `revisions` revisions on a single node. One file gets nine tenths of them, another gets a
 * tenth with equal content, and a third has only the oldest ones. Prints the measurements and
 * records the targets. Returns the number of failed steps. */
unsigned bench_history_run(unsigned revisions);

#endif
