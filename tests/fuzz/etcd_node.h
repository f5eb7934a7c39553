/* etcd_node.h: a single node that serves etcd's API within the process of a fuzz target. */
#ifndef TALLY_TESTS_FUZZ_ETCD_NODE_H
#define TALLY_TESTS_FUZZ_ETCD_NODE_H

/* Returns a new socket that is connected to the node. The first call starts the node, which then
 * runs until the process ends. */
int etcd_node_connect(void);

#endif
