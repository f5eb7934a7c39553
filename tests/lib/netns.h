/* netns.h: simulates hosts with network namespaces that a bridge joins. Each host has its own
 * address, and a test can break its network in realistic ways.
 *
 * The bridge has its own namespace, so the machine's real network is untouched. Namespace names
 * contain this process's id. netns_down removes everything that netns_up created. cluster_teardown
 * calls it, and so does the handler of a signal that ends the test.
 *
 * Only the main thread may call these functions, except netns_address and netns_name. */
#ifndef TALLY_TESTS_LIB_NETNS_H
#define TALLY_TESTS_LIB_NETNS_H

#include <stdbool.h>

#define NETNS_HOSTS_MAX 5

/* Returns NULL, or a message that says what this machine lacks (root, ip, nft or namespaces). */
const char *netns_missing(void);
/* Skips the running test and prints the reason, unless this machine can mount and make hosts. */
void netns_require(void);
/* Returns NULL, or the reason why tc netem is unavailable. Call this after netns_up. */
const char *netns_netem_missing(void);

struct cluster;
/* Creates a host for each node of the cluster, and assigns the node to it. Call this before
 * starting the nodes. Fails the test on error. */
void netns_up(struct cluster *c);
/* Calls netns_require, cluster_new, cluster_secret and netns_up. It starts no daemon. */
struct cluster *netns_cluster(int count, const char *options);
void netns_down(void);
const char *netns_name(int host);
const char *netns_address(int host);

/* Drops all packets from host `from` to host `to`. TCP sees this as packet loss. */
void netns_cut(int from, int to);
enum link_state { LINK_DOWN, LINK_UP };
/* Sets the host's network interface down or up, like pulling or plugging in its cable. */
void netns_link(int host, enum link_state state);
/* Drops `percent` of the packets that arrive at the host. */
void netns_lose(int host, int percent);
/* Applies the tc netem parameters `how` to the host's outgoing packets, such as "delay 50ms
 * 20ms". */
void netns_netem(int host, const char *how);
/* Undoes all network faults. */
void netns_heal(void);

#endif
