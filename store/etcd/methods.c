/* The table of the methods that tallyfs serves. All other methods answer UNIMPLEMENTED. */
#include "store/etcd/service.h"

const struct etcd_method etcd_methods[] = {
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
