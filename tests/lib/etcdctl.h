/* etcdctl.h: a cluster on loopback whose nodes serve etcd's API, and etcdctl as its client. */
#ifndef TALLY_TESTS_LIB_ETCDCTL_H
#define TALLY_TESTS_LIB_ETCDCTL_H

#include "tests/lib/cluster.h"

/* Works like cluster_up, but gives each node the option etcd=, and waits until each takes writes
 * there. */
struct cluster *etcdctl_cluster_up(int count, const char *options);
/* Returns the port of etcd's API on node i. */
int etcdctl_port(int i);
/* Runs etcdctl against node i, with `input` on stdin. The shell splits `arguments` into words. Any
 * thread may call this. */
void etcdctl(int i, struct run_result *r, const char *arguments, const char *input);
/* Grants a lease on node i, and returns its ID in hex. */
const char *etcdctl_grant(int i, int ttl_s);
/* Starts an etcdctl that renews the lease on node i, and returns its pid after the first renewal.
 * Each renewal appends a line to the file `log`. */
int etcdctl_keep_alive(int i, const char *lease, const char *log);
/* Waits for the next line in the log of etcdctl_keep_alive. */
void etcdctl_await_renewal(const char *log);

#endif
