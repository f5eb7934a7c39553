/* feed_links.h: the simulated TCP connections between mirrors and their upstreams.
 *
 * feed_links.c replaces ext/mirror/follow/link.c and the listener on the port client=. A cut
 * link or a lost packet delays a message, as TCP does. A message may also vanish, or break its
 * connection. The peer notices at once that a daemon has ended, but does not notice a power cut. */
#ifndef TALLY_TESTS_SIM_FEED_LINKS_H
#define TALLY_TESTS_SIM_FEED_LINKS_H

#include "tests/sim/machine.h"

void feed_links_begin(void);
/* Passes requests to the production feed, until the daemon is asked to stop. Call it on a thread of
 * the machine, whose store must have a keyring. */
void feed_links_serve(struct machine *m);
/* Closes the connections of a daemon that has ended. */
void feed_links_machine_died(struct machine *m, enum death how);

#endif
