/* cluster.h: the methods that describe the cluster and this node. Each is a method->request. */
#ifndef TALLY_EXT_ETCD_API_CLUSTER_H
#define TALLY_EXT_ETCD_API_CLUSTER_H

#include "ext/etcd/api/service.h"

void etcd_member_list(struct etcd_call *call);
void etcd_status(struct etcd_call *call);
/* The Alarm method. Reports CORRUPT if this node has diverged, and NOSPACE if not even one more
 * byte can be written. Alarms reflect the present state, so clients can't raise or clear them. */
void etcd_alarm(struct etcd_call *call);
void etcd_version(struct etcd_call *call);
/* /health and /readyz succeed if this node can serve a linearizable read. */
void etcd_health(struct etcd_call *call);
void etcd_ready(struct etcd_call *call);
/* Answers the checks of /readyz that need no other node. */
void etcd_ready_alone(struct etcd_call *call);
/* Check and Watch of gRPC's health service. */
void etcd_grpc_health(struct etcd_call *call);

#endif
