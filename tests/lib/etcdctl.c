/* etcdctl.c: implements etcdctl.h. */
#include "tests/lib/etcdctl.h"

#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

static int ports[CLUSTER_NODES_MAX];

static const char *command_line(int i, const char *arguments)
{
	return formatted("ETCDCTL_API=3 no_proxy='*' exec etcdctl --command-timeout 20s "
			 "--dial-timeout 20s --endpoints 127.0.0.1:%d %s",
			 ports[i], arguments);
}

void etcdctl(int i, struct run_result *r, const char *arguments, const char *input)
{
	const char *const argv[] = {"sh", "-c", command_line(i, arguments), NULL};
	run_command(r, argv, input, strlen(input), CLUSTER_WAIT_MS);
}

static bool takes_writes(void *node)
{
	struct run_result r;
	etcdctl(*(int *)node, &r, "del absent", "");
	bool done = r.status == 0;
	run_result_free(&r);
	return done;
}

struct cluster *etcdctl_cluster_up(int count, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, options);
	for (int i = 0; i < count; i++) {
		ports[i] = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
			 "etcd=127.0.0.1:%d,etcd_tls=off", ports[i]);
	}
	cluster_start(c);
	for (int i = 0; i < count; i++)
		if (!wait_until(takes_writes, &i, CLUSTER_WAIT_MS))
			cluster_fail("%s takes no writes of etcdctl", c->nodes[i].name);
	return c;
}

int etcdctl_port(int i)
{
	return ports[i];
}

const char *etcdctl_grant(int i, int ttl_s)
{
	char id[32];
	struct run_result r;
	etcdctl(i, &r, formatted("lease grant %d", ttl_s), "");
	if (r.status != 0 || sscanf(r.out, "lease %31s granted", id) != 1)
		cluster_fail("lease grant: %s%s", r.out, r.err);
	run_result_free(&r);
	return intern(id);
}

struct log_end {
	const char *log;
	off_t size;
};

static off_t log_size(const char *log)
{
	struct stat st;
	return stat(log, &st) == 0 ? st.st_size : 0;
}

static bool log_has_grown(void *ctx)
{
	const struct log_end *end = ctx;
	return log_size(end->log) > end->size;
}

void etcdctl_await_renewal(const char *log)
{
	if (!wait_until(log_has_grown, &(struct log_end){log, log_size(log)}, CLUSTER_WAIT_MS))
		cluster_fail("etcdctl does not renew its lease: see %s", log);
}

int etcdctl_keep_alive(int i, const char *lease, const char *log)
{
	const char *line = command_line(i, formatted("lease keep-alive %s", lease));
	int pid = run_spawn((const char *[]){"sh", "-c", line, NULL}, log);
	assert_true(pid > 0);
	etcdctl_await_renewal(log);
	return pid;
}
