/* The table of the methods that tallyfs serves. All other methods answer UNIMPLEMENTED. */
#include "store/etcd/cluster.h"
#include "store/etcd/service.h"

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
	{.name = "etcd_version",
	 .json_paths = {"/version"},
	 .request_type = &etcd__status_request__descriptor,
	 .request = etcd_version},
	{.name = "etcd_health",
	 .json_paths = {"/health"},
	 .request_type = &etcd__status_request__descriptor,
	 .request = etcd_health},
	{0},
};

int etcd_methods_start(struct etcd_service *service)
{
	(void)service;
	return 0;
}

void etcd_methods_tick(struct etcd_service *service, int64_t now_ns)
{
	(void)service;
	(void)now_ns;
}

void etcd_methods_stop(struct etcd_service *service)
{
	(void)service;
}
