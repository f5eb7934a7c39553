/* etcd_load.h: threads that use a cluster of simulated hosts (netns.h) through etcd's JSON API.
 *
 * Clients put, get, delete and compare-and-swap a few keys, and record each outcome. Watchers
 * follow these keys. After a broken or silent stream, a watcher resumes on the next node.
 * Only the main thread may call these functions. */
#ifndef TALLY_TESTS_LIB_ETCD_LOAD_H
#define TALLY_TESTS_LIB_ETCD_LOAD_H

#include "tests/lib/cluster.h"

/* The options that each node needs. */
#define ETCD_LOAD_OPTIONS "etcd=127.0.0.1:2379,etcd_tls=off,etcd_root=etcd"

struct etcd_load;

/* Starts the threads on the keys of this round. The cluster must be healthy. */
struct etcd_load *etcd_load_begin(const struct cluster *c, int round);
/* Stops the clients, makes a last put, and waits until each watcher has seen that put. */
void etcd_load_stop(struct etcd_load *l);
/* Fails the test if the history is not linearizable, or if a watcher has missed, repeated or
 * invented an event. Otherwise prints the figures, and frees `l`. */
void etcd_load_check(struct etcd_load *l);

#endif
