/* mirrors.h: adds mirrors to a cluster of cluster.h. A mirror is a node like any other, so
 * node_start, node_kill, the teardown and the variables of script.h work for it. cluster_settle
 * includes mirrors, but cluster_leader does not. These functions fail the running test if a step
 * fails. */
#ifndef TALLY_TESTS_LIB_MIRRORS_H
#define TALLY_TESTS_LIB_MIRRORS_H

#include "tests/lib/cluster.h"

/* Works like cluster_up, for members that have a secret and a port for clients. */
struct cluster *mirrors_cluster(int members, const char *options);
/* Runs `tallyctl mirror key ARGUMENTS` on node i, and returns the path of a new file with the
 * key. */
const char *mirror_key_file(const struct cluster *c, int i, const char *arguments);
/* Adds a mirror with a port for clients, and returns its index, but does not start it. `upstreams`
 * has the numbers of nodes: "13" stands for n1 and n3. `options` may be NULL. */
int mirror_add(struct cluster *c, const char *key_file, const char *upstreams, const char *options);
/* Sets the same for a mirror that exists. It takes effect at the next start. */
void mirror_configure(struct cluster *c, int i, const char *key_file, const char *upstreams,
		      const char *options);
/* Calls mirror_add and node_start. */
int mirror_up(struct cluster *c, const char *key_file, const char *upstreams, const char *options);
/* Returns once mirror i has every write that has completed. */
void mirror_sync(const struct cluster *c, int i);
/* Waits until a field of node i's @status contains `words`. */
void mirror_await_status(const struct cluster *c, int i, const char *field, const char *words);

#endif
