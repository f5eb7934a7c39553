/* The table of the methods that tallyfs serves. All other methods answer UNIMPLEMENTED. */
#include "base/alloc.h"
#include "store/serve/etcd/cluster.h"
#include "store/serve/etcd/methods.h"

#include <stdlib.h>

const struct etcd_method etcd_methods[] = {
	{.name = "etcd_member_list",
	 .grpc_path = "/etcdserverpb.Cluster/MemberList",
	 .json_paths = {"cluster/member/list"},
	 .request_type = &etcd__member_list_request__descriptor,
	 .request = etcd_member_list},
	{.name = "etcd_status",
	 .grpc_path = "/etcdserverpb.Maintenance/Status",
	 .json_paths = {"maintenance/status"},
	 .request_type = &etcd__status_request__descriptor,
	 .request = etcd_status},
	{.name = "etcd_alarm",
	 .grpc_path = "/etcdserverpb.Maintenance/Alarm",
	 .json_paths = {"maintenance/alarm"},
	 .request_type = &etcd__alarm_request__descriptor,
	 .request = etcd_alarm},
	{.name = "etcd_version", .json_paths = {"/version"}, .request = etcd_version},
	{.name = "etcd_health", .json_paths = {"/health"}, .request = etcd_health},
	{.name = "etcd_range",
	 .grpc_path = "/etcdserverpb.KV/Range",
	 .json_paths = {"kv/range"},
	 .request_type = &etcd__range_request__descriptor,
	 .state_size = sizeof(struct etcd_kv),
	 .request = etcd_kv_request,
	 .release = etcd_kv_release},
	{.name = "etcd_put",
	 .grpc_path = "/etcdserverpb.KV/Put",
	 .json_paths = {"kv/put"},
	 .request_type = &etcd__put_request__descriptor,
	 .state_size = sizeof(struct etcd_kv),
	 .request = etcd_kv_request,
	 .release = etcd_kv_release},
	{.name = "etcd_delete_range",
	 .grpc_path = "/etcdserverpb.KV/DeleteRange",
	 .json_paths = {"kv/deleterange"},
	 .request_type = &etcd__delete_range_request__descriptor,
	 .state_size = sizeof(struct etcd_kv),
	 .request = etcd_kv_request,
	 .release = etcd_kv_release},
	{.name = "etcd_txn",
	 .grpc_path = "/etcdserverpb.KV/Txn",
	 .json_paths = {"kv/txn"},
	 .request_type = &etcd__txn_request__descriptor,
	 .state_size = sizeof(struct etcd_kv),
	 .request = etcd_kv_request,
	 .release = etcd_kv_release},
	{.name = "etcd_compact",
	 .grpc_path = "/etcdserverpb.KV/Compact",
	 .json_paths = {"kv/compaction"},
	 .request_type = &etcd__compaction_request__descriptor,
	 .request = etcd_compact},
	{.name = "etcd_watch",
	 .grpc_path = "/etcdserverpb.Watch/Watch",
	 .json_paths = {"watch"},
	 .request_type = &etcd__watch_request__descriptor,
	 .stream = true,
	 .state_size = sizeof(struct etcd_watch_stream),
	 .request = etcd_watch_request,
	 .drained = etcd_watch_drained,
	 .release = etcd_watch_release},
	{.name = "etcd_lease_grant",
	 .grpc_path = "/etcdserverpb.Lease/LeaseGrant",
	 .json_paths = {"lease/grant"},
	 .request_type = &etcd__lease_grant_request__descriptor,
	 .request = etcd_lease_grant},
	{.name = "etcd_lease_revoke",
	 .grpc_path = "/etcdserverpb.Lease/LeaseRevoke",
	 .json_paths = {"lease/revoke", "kv/lease/revoke"},
	 .request_type = &etcd__lease_revoke_request__descriptor,
	 .request = etcd_lease_revoke},
	{.name = "etcd_lease_keep_alive",
	 .grpc_path = "/etcdserverpb.Lease/LeaseKeepAlive",
	 .json_paths = {"lease/keepalive"},
	 .request_type = &etcd__lease_keep_alive_request__descriptor,
	 .stream = true,
	 .request = etcd_lease_keep_alive,
	 .input_closed = etcd_lease_keep_alive_end},
	{.name = "etcd_lease_time_to_live",
	 .grpc_path = "/etcdserverpb.Lease/LeaseTimeToLive",
	 .json_paths = {"lease/timetolive", "kv/lease/timetolive"},
	 .request_type = &etcd__lease_time_to_live_request__descriptor,
	 .request = etcd_lease_time_to_live},
	{.name = "etcd_lease_leases",
	 .grpc_path = "/etcdserverpb.Lease/LeaseLeases",
	 .json_paths = {"lease/leases", "kv/lease/leases"},
	 .request_type = &etcd__lease_leases_request__descriptor,
	 .request = etcd_lease_leases},
	{0},
};

void etcd_methods_start(struct etcd_service *service)
{
	struct etcd_shared *shared = xmalloc(sizeof(*shared));
	*shared = (struct etcd_shared){.result_bytes_left = 2 * (size_t)ETCD_RESPONSE_BYTES_MAX,
				       .watches = etcd_watches_new(service)};
	service->methods = shared;
}

void etcd_methods_tick(struct etcd_service *service, int64_t now_ns)
{
	etcd_watches_tick(((struct etcd_shared *)service->methods)->watches, now_ns);
}

void etcd_methods_stop(struct etcd_service *service)
{
	etcd_watches_free(((struct etcd_shared *)service->methods)->watches);
	free(service->methods);
	service->methods = NULL;
}
