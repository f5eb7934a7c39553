/* Stand-ins for cmd/tallyfs/ext.h, with which `make check-core` links. Those that abort can be
 * reached only with a feature. */
#include "cmd/tallyfs/ext.h"

#include <errno.h>
#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

int ext_check_options(struct options *o, struct error *why)
{
	if (o->etcd.address[0] || o->metrics[0] || o->keep_mount_ns || o->store.upstreams_count)
		return error_fail(why, -EINVAL,
				  "an option needs a feature that this tallyfs lacks");
	return 0;
}

int ext_resolve_paths(struct daemon *d)
{
	return 0;
}

int ext_configure(struct daemon *d, struct store_config *config)
{
	return 0;
}

void ext_store_opened(struct daemon *d)
{
}

int ext_serve(struct daemon *d)
{
	return 0;
}

int ext_reload_keys(const char *file, struct error *why)
{
	abort();
}

void ext_stop_reporting(void)
{
}

void ext_stop(void)
{
}

void ext_free(void)
{
}

bool keep_mount_is_keeper(int argc, char **argv)
{
	return false;
}

int keep_mount_run_keeper(char **argv)
{
	abort();
}

bool keep_mount_is_held(const char *data, const char *mountpoint, bool keeps, char real[PATH_MAX])
{
	return false;
}

bool keep_mount_await_successor(const char *data, pid_t dead)
{
	abort();
}
