/* etcd_json.h: a minimal client of etcd's JSON API. Any thread may call these functions. */
#ifndef TALLY_TESTS_LIB_ETCD_JSON_H
#define TALLY_TESTS_LIB_ETCD_JSON_H

#include "tests/lib/cluster.h"

#include <jansson.h>
#include <stdio.h>

/* Posts `body` to /v3/METHOD at 127.0.0.1:2379 on a node's simulated host. Returns the connection,
 * which needs fclose, or NULL if nothing was sent. The thread keeps its network namespace. */
FILE *etcd_json_post(const struct cluster_node *node, const char *method, const char *body);
/* Returns the next message, which needs json_decref. Returns NULL at the end of the response, or
 * after two seconds of silence. */
json_t *etcd_json_next(FILE *connection);
/* Returns a member that is a string of decimal digits, or 0 if the member is absent. */
uint64_t etcd_json_number(const json_t *object, const char *name);

#endif
