/* wire.c: implements the functions that wire.h describes. */
#include "tests/lib/wire.h"

#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static struct {
	int pid, hosts;
	const char *file, *log;
	int delays_us[NETNS_HOSTS_MAX * NETNS_HOSTS_MAX];
	char namespaces[512]; /* One path per line. */
} wire;

static void save_delays(void)
{
	assert_int_equal(file_put(wire.file, 0, wire.delays_us, sizeof(wire.delays_us)), 0);
}

void wire_delay(int from, int to, int ms)
{
	wire.delays_us[from * wire.hosts + to] = ms * 1000;
	save_delays();
}

static void remove_hosts(void)
{
	kill(wire.pid, SIGKILL);
	waitpid(wire.pid, NULL, 0);
}

static bool has_namespaces(void *ctx)
{
	(void)ctx;
	return file_read(wire.log, wire.namespaces, sizeof(wire.namespaces)) > 0;
}

static void move_to_host(struct cluster_node *n, int host, const char *namespace)
{
	struct run_result r;
	snprintf(n->netns, sizeof(n->netns), "%s", namespace);
	snprintf(n->host, sizeof(n->host), "10.0.0.%d", host + 1);
	run_shell(&r,
		  "nsenter --net=%s sh -ec 'ip link set lo up; ip address add %s/24 dev wire; "
		  "ip link set wire up'",
		  n->netns, n->host);
	if (r.status != 0)
		cluster_fail("cannot set up the host %s: %s", namespace, r.err);
	run_result_free(&r);
}

struct cluster *wire_cluster(int count, const char *options)
{
	netns_require();
	if (access("/dev/net/tun", W_OK) != 0) {
		printf("# skip: there is no /dev/net/tun\n");
		skip();
	}
	assert_in_range(count, 2, NETNS_HOSTS_MAX);
	struct cluster *c = cluster_new(count, options);
	cluster_secret(c);
	memset(&wire, 0, sizeof(wire));
	wire.hosts = count;
	wire.file = path("%s/delays", c->dir);
	wire.log = path("%s/wire.log", c->dir);
	save_delays();
	const char *const argv[] = {build_file("tests/bench/compare/wire"), wire.file,
				    formatted("%d", count), NULL};
	wire.pid = run_spawn(argv, wire.log);
	assert_true(wire.pid > 0);
	c->on_end = remove_hosts;
	assert_true(wait_until(has_namespaces, NULL, CLUSTER_WAIT_MS));
	char *rest = wire.namespaces;
	for (int i = 0; i < count && rest; i++)
		move_to_host(&c->nodes[i], i, strsep(&rest, "\n"));
	return c;
}
