/* Tests a rolling upgrade of three nodes from version 0.9.0 to today's programs, while clients
 * write through the mounts and etcd's API, and a mirror follows. Also tests new clusters, new
 * members and mirrors with both versions.
 *
 * `make previous` builds the old programs, or TALLYFS_PREVIOUS names their folder. Without them the
 * tests are skipped.
 *
 * Each node has one client, which pauses only while its own node restarts. A majority is always up,
 * so every operation must succeed, and the test knows exactly what the files must hold.
 *
 * The shell functions are in upgrade_rolling.sh. A cluster writes format 10, that of 0.9.0, until
 * all its members are upgraded, and then format 11.
 *
 * - In scripts, $m1 is the mount of node n1, and ctl1 runs tallyctl on it. Likewise for n2 and so
 *   on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write.
 * - keep_mount= keeps the mount while its daemon restarts.
 * - scaled_count reduces a count in slow builds. */
#include "store/config.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define NODES 3
#define SCRIPTS "tests/cluster/replication/upgrade_rolling.sh"
#define FROM_ALL_MEMBERS "123" /* The upstreams of a mirror. */
#define OLD_VERSION "0.9.0"
/* On a slow machine, no lock may run out, and no idle file may get an extra version. */
#define OPTIONS "election=1s,timeout=25s,lock_ttl=60s,writeback_idle=0"

enum { N1, N2, N3, N4 };
enum version { OLD, NEW };
enum stop { TERMINATE, KILL };

/* A client repeats a pass of writes. Each pass writes its own number, and the first is number 0. */
struct client {
	const struct cluster_node *node;
	const char *tallyctl; /* This program has the version of the node. */
	int etcd_port;
	pthread_t thread;
	bool running;
	atomic_bool stop;
	atomic_int passes;           /* the number of complete passes */
	const char *_Atomic failure; /* NULL, or why the client gave up */
};

static struct client clients[NODES];

static const char *old_program(const char *name)
{
	const char *given = getenv("TALLYFS_PREVIOUS");
	if (given && *given)
		return path("%s/%s", given, name);
	return build_file(path("previous/%s", name));
}

/* Runs a script. Returns NULL if it succeeds, and otherwise a description of the failure. */
static const char *try_shell(const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	const char *failure =
		r.status ? formatted("status %d: %s: %s", r.status, r.err, script) : 0;
	run_result_free(&r);
	return failure;
}

/* Adds one to the number in a file, under a lock. Returns 0 or a negative errno. */
static int increment(const char *name)
{
	char text[16] = "";
	int fd = open(name, O_RDWR | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	bool ok = flock(fd, LOCK_EX) == 0 && pread(fd, text, sizeof(text) - 1, 0) > 0;
	const char *next = formatted("%ld", strtol(text, NULL, 10) + 1);
	ok = ok && pwrite(fd, next, strlen(next), 0) > 0 && flock(fd, LOCK_UN) == 0;
	int rc = ok ? 0 : -errno;
	return close(fd) < 0 && ok ? -errno : rc;
}

/* Does one pass. Returns NULL, or a description of the failure. */
static const char *client_pass(const struct client *w, int pass)
{
	const char *mount = w->node->mount, *name = w->node->name;
	const char *dir = path("%s/%s", mount, name), *text = formatted("%d\n", pass);
	int rc;
	if ((rc = file_write(path("%s/new%d", dir, pass), text)) < 0)
		return formatted("create: %s", strerror(-rc));
	if ((rc = file_write(path("%s/overwritten", dir), text)) < 0)
		return formatted("overwrite: %s", strerror(-rc));
	if ((rc = file_append(path("%s/log", mount), formatted("%s %s", name, text))) < 0)
		return formatted("append: %s", strerror(-rc));
	if ((rc = increment(path("%s/counter", mount))) < 0)
		return formatted("increment: %s", strerror(-rc));
	/* A shell closes one descriptor of the file before it writes to another. */
	if (pass > 0 && !file_is(path("%s/echoed", dir), formatted("%d\n", pass - 1)))
		return "the last redirection is lost";
	const char *echo = formatted("echo %d >%s/echoed", pass, dir);
	const char *ctl =
		formatted("'%s' --timeout 25s --endpoints %s", w->tallyctl, w->node->data);
	const char *put = formatted("echo %d | %s put %s/put", pass, ctl, name);
	const char *etcd = formatted("echo %d | etcdctl --dial-timeout 25s --command-timeout 25s "
				     "--endpoints 127.0.0.1:%d put %s/etcd",
				     pass, w->etcd_port, name);
	return try_shell(formatted("%s && %s%d && %s && %s", echo, echo, pass, put, etcd));
}

static void *client_run(void *arg)
{
	struct client *w = arg;
	while (!w->stop && !(w->failure = client_pass(w, w->passes)))
		w->passes++;
	return NULL;
}

static void client_start(struct client *w)
{
	w->stop = false;
	assert_int_equal(pthread_create(&w->thread, NULL, client_run, w), 0);
	w->running = true;
}

static void client_join(struct client *w)
{
	w->stop = true;
	if (w->running)
		pthread_join(w->thread, NULL);
	w->running = false;
}

static void client_check(const struct client *w)
{
	if (w->failure)
		cluster_fail("the client of %s, pass %d: %s", w->node->name, w->passes, w->failure);
}

static void client_stop(struct client *w)
{
	client_join(w);
	client_check(w);
}

struct goal {
	const struct client *client;
	int passes;
};

static bool goal_reached(void *ctx)
{
	const struct goal *g = ctx;
	return g->client->failure || g->client->passes >= g->passes;
}

/* Waits until each client has completed some more passes. */
static void let_clients_write(void)
{
	struct goal goals[NODES];
	for (int i = 0; i < NODES; i++)
		goals[i] = (struct goal){&clients[i], clients[i].passes + 1 + scaled_count(2)};
	for (int i = 0; i < NODES; i++) {
		if (!wait_until(goal_reached, &goals[i], 2 * CLUSTER_WAIT_MS))
			cluster_fail("the client of %s is stuck", clients[i].node->name);
		client_check(&clients[i]);
	}
}

static void spawn_version(struct cluster *c, int i, enum version version)
{
	const char *argv[16];
	node_argv(c, i, argv);
	argv[0] = version == OLD ? old_program("tallyfs") : tallyfs_binary();
	if (i < NODES)
		clients[i].tallyctl = version == OLD ? old_program("tallyctl") : tallyctl_binary();
	int pid = run_spawn(argv, c->nodes[i].log);
	assert_true(pid > 0);
	c->nodes[i].pid = pid;
}

/* Starts node i with the old or the new programs, and waits for its mount. */
static void start_version(struct cluster *c, int i, enum version version)
{
	char running[32];
	spawn_version(c, i, version);
	node_await_mount(c, i);
	assert_true(node_status_field(c, i, "version", running, sizeof(running)));
	assert_string_equal(running, version == OLD ? OLD_VERSION : TALLYFS_VERSION);
}

/* Restarts member i as `version`, while its client pauses. Then all clients must make progress. */
static void restart(struct cluster *c, int i, enum stop how, enum version version)
{
	client_stop(&clients[i]);
	if (how == KILL)
		node_kill(c, i);
	else
		assert_int_equal(node_terminate(c, i), 0);
	start_version(c, i, version);
	client_start(&clients[i]);
	let_clients_write();
}

/* The request fails if the node cannot catch up within an election timeout. */
static bool takes_the_lead(void *ctx)
{
	const struct client *w = ctx;
	const char *ctl = formatted("'%s' --endpoints %s", w->tallyctl, w->node->data);
	return try_shell(formatted("%s move-leader %s", ctl, w->node->name)) == NULL;
}

static void move_leader(struct cluster *c, int i)
{
	if (cluster_leader(c) != i && !wait_until(takes_the_lead, &clients[i], CLUSTER_WAIT_MS))
		cluster_fail("%s does not become the leader", c->nodes[i].name);
}

static void make_leader(struct cluster *c, int i)
{
	move_leader(c, i);
	let_clients_write();
}

static void assert_number(const char *name, int number)
{
	char text[32] = "";
	ssize_t rc = file_read(name, text, sizeof(text));
	if (rc < 0 || strcmp(text, formatted("%d\n", number)) != 0)
		cluster_fail("%s holds \"%s\" (read: %zd), not %d", name, text, rc, number);
}

/* The file must have exactly one version for each pass. */
static void assert_versions(const char *name, int passes)
{
	assert_number(name, passes - 1);
	for (int back = 1; back < passes; back++)
		assert_number(path("%s@-%d", name, back), passes - 1 - back);
	assert_int_equal(try_open(path("%s@-%d", name, passes), O_RDONLY), -ENOENT);
}

/* The log must have one line for each pass of each client, in the client's order, and no other. */
static void assert_log(const char *name)
{
	size_t size;
	int next[NODES] = {0};
	char *text = file_load(name, &size);
	assert_non_null(text);
	for (size_t at = 0; at < size;) {
		int i = text[at + 1] - '1';
		const char *line =
			i >= 0 && i < NODES ? formatted("n%d %d\n", i + 1, next[i]++) : NULL;
		if (!line || strncmp(text + at, line, strlen(line)) != 0)
			cluster_fail("%s is wrong at byte %zu: %.40s", name, at, text + at);
		at += strlen(line);
	}
	free(text);
	for (int i = 0; i < NODES; i++)
		assert_int_equal(next[i], clients[i].passes);
}

/* Checks through one mount that each pass of each client has left exactly its own writes. */
static void assert_all_writes(const char *mount)
{
	int total = 0;
	for (const struct client *w = clients; w < clients + NODES; w++) {
		const char *dir = path("%s/%s", mount, w->node->name);
		for (int pass = 0; pass < w->passes; pass++) {
			assert_number(path("%s/new%d", dir, pass), pass);
			assert_number(path("%s/echoed%d", dir, pass), pass);
		}
		assert_number(path("%s/echoed", dir), w->passes - 1);
		assert_versions(path("%s/overwritten", dir), w->passes);
		assert_versions(path("%s/put", dir), w->passes);
		assert_versions(path("%s/etcd", dir), w->passes);
		total += w->passes;
	}
	assert_log(path("%s/log", mount));
	assert_true(file_is(path("%s/counter", mount), formatted("%d", total)));
}

/* True if all members have the same state hash, and are healthy. */
static bool equal_and_healthy(void *ctx)
{
	const struct cluster *c = ctx;
	char hashes[NODES][32], health[64];
	for (int i = 0; i < NODES && i < c->count; i++) {
		struct run_result r;
		tallyctl(c, i, &r, "status", "--hash", NULL);
		bool told = r.status == 0 && sscanf(r.out, "%*s %31s", hashes[i]) == 1;
		run_result_free(&r);
		if (!told || strcmp(hashes[i], hashes[0]) != 0)
			return false;
		if (!node_status_field(c, i, "health", health, sizeof(health)) ||
		    strcmp(health, "ok"))
			return false;
	}
	return true;
}

static void assert_equal_and_healthy(struct cluster *c)
{
	if (!wait_until(equal_and_healthy, c, CLUSTER_WAIT_MS))
		cluster_fail("the hashes differ, or a node is not healthy");
}

static void require_old_programs(void)
{
	skip_unless_mounts_work();
	if (access(old_program("tallyfs"), X_OK) < 0) {
		printf("# skip: the programs of " OLD_VERSION " are missing: make previous\n");
		skip();
	}
}

/* Starts members of the old version that serve mirrors and etcd's API. */
static struct cluster *old_cluster(const char *options)
{
	require_old_programs();
	struct cluster *c = cluster_new(NODES, options);
	cluster_secret(c);
	for (int i = 0; i < NODES; i++) {
		struct cluster_node *n = &c->nodes[i];
		clients[i] = (struct client){.node = n, .etcd_port = free_port()};
		n->client_port = free_port();
		snprintf(n->options, sizeof(n->options), "etcd=127.0.0.1:%d,etcd_tls=off",
			 clients[i].etcd_port);
		spawn_version(c, i, OLD);
	}
	for (int i = 0; i < NODES; i++)
		node_await_mount(c, i);
	return c;
}

static struct cluster *old_cluster_with_clients(void)
{
	struct cluster *c = old_cluster(OPTIONS);
	assert_int_equal(file_write(path("%s/counter", c->nodes[0].mount), "0"), 0);
	assert_int_equal(file_write(path("%s/log", c->nodes[0].mount), ""), 0);
	for (int i = 0; i < NODES; i++) {
		const struct cluster_node *n = &c->nodes[i];
		assert_int_equal(mkdir(path("%s/%s", n->mount, n->name), 0755), 0);
		client_start(&clients[i]);
	}
	let_clients_write();
	return c;
}

/* Upgrades the nodes in their order. While the versions are mixed, the first node is new and the
 * last is old. `leader` is one of these two. */
static void assert_rolling_upgrade_loses_no_write(int leader)
{
	const int last = NODES - 1;
	struct cluster *c = old_cluster_with_clients();
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "all"), FROM_ALL_MEMBERS, DEFAULT_OPTIONS);
	start_version(c, mirror, OLD);
	for (int i = 0; i < last; i++) {
		restart(c, i, TERMINATE, NEW);
		make_leader(c, leader);
		restart(c, N1, KILL, NEW);
		make_leader(c, leader);
		restart(c, last, KILL, OLD);
		make_leader(c, leader);
	}
	/* While one member is old, the others can still be downgraded. */
	restart(c, N2, TERMINATE, OLD);
	restart(c, N2, TERMINATE, NEW);

	make_leader(c, leader);
	restart(c, last, TERMINATE, NEW);
	mirror_sync(c, mirror);
	assert_int_equal(node_terminate(c, mirror), 0);
	start_version(c, mirror, NEW);
	let_clients_write();

	for (int i = 0; i < NODES; i++)
		client_stop(&clients[i]);
	note("%d, %d and %d passes", clients[0].passes, clients[1].passes, clients[2].passes);
	assert_all_writes(c->nodes[leader].mount);
	mirror_sync(c, mirror);
	assert_script_prints(c, "diff -r $m1 $m4", "");
	assert_equal_and_healthy(c);
}

static void a_rolling_upgrade_under_an_old_leader_loses_no_write(void **state)
{
	(void)state;
	const int leader = N3; /* This member is upgraded last. */
	assert_rolling_upgrade_loses_no_write(leader);
}

static void a_rolling_upgrade_under_a_new_leader_loses_no_write(void **state)
{
	(void)state;
	const int leader = N1; /* This member is upgraded first. */
	assert_rolling_upgrade_loses_no_write(leader);
}

/* Upgrades the members, and then the mirror. Both versions of tallyctl publish owners meanwhile.
 * The number after expect_chown_arrives_both_ways makes each round's uids new. */
static void copies_keep_their_owners_through_an_upgrade(void **state)
{
	(void)state;
	struct cluster *c = old_cluster(OPTIONS);
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "all"), FROM_ALL_MEMBERS, DEFAULT_OPTIONS);
	const char *old = formatted("old='%s';", old_program("tallyctl"));
	start_version(c, mirror, OLD);
	assert_script_prints(c, formatted("%s adopt_with_both_versions", old), "");
	for (int i = 0; i < NODES; i++) {
		assert_script_prints(c, formatted("%s expect_chown_arrives_both_ways 1%d", old, i),
				     "");
		assert_int_equal(node_terminate(c, i), 0);
		start_version(c, i, NEW);
	}
	assert_script_prints(c, "eventually has_format 11 1", "");
	assert_script_prints(c, formatted("%s expect_chown_arrives_both_ways 20", old), "");
	assert_script_prints(c, formatted("%s expect_undo_of_a_file_reverts_chown 777", old), "");
	assert_int_equal(node_terminate(c, mirror), 0);
	start_version(c, mirror, NEW);
	assert_script_prints(c, formatted("%s expect_chown_arrives_both_ways 30", old), "");
	assert_equal_and_healthy(c);
}

/* n1 and n2 found the cluster with the old version, and n2 is upgraded. n3 then starts for the
 * first time, with the new one, and must apply their old commands from the log. */
static void a_cluster_is_upgraded_before_its_last_founder_starts(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(NODES, OPTIONS);
	spawn_version(c, N1, OLD);
	start_version(c, N2, OLD);
	node_await_mount(c, N1);
	assert_script_succeeds(
		c, "echo one >$m1/f; mkdir $m2/d; seq 200000 >$m2/d/large; mv $m1/d $m1/e;"
		   "ctl1 put e/g two; chmod 600 $m2/e/g; flock $m2/f rm $m2/e/g");
	assert_script_succeeds(c, "ctl1 snapshot save old && $ctl snapshot status old");
	node_kill(c, N2);
	start_version(c, N2, NEW);
	assert_script_succeeds(c, "ctl2 snapshot save new && $ctl snapshot status new");
	start_version(c, N3, NEW);
	assert_script_prints(c, "echo two >>$m3/f; echo three >>$m1/f; expect_format 10 2 3", "");
	assert_script_prints(c, "cat $m2/f; seq 200000 | cmp - $m3/e/large", "one\ntwo\nthree\n");
	assert_equal_and_healthy(c);
}

/* n3 has never started, but may run the old version, like the members that founded the cluster. */
static void an_old_cluster_keeps_its_format_for_a_member_that_has_not_started(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(NODES, OPTIONS);
	spawn_version(c, N1, OLD);
	start_version(c, N2, OLD);
	node_await_mount(c, N1);
	for (int i = N1; i <= N2; i++) {
		assert_int_equal(node_terminate(c, i), 0);
		start_version(c, i, NEW);
	}
	assert_script_succeeds(
		c, "mkdir tree; echo one >tree/f; ctl1 publish tree --to web -m why 2>&1");
	assert_script_prints(c, "expect_format 10 1 2", "");
	start_version(c, N3, OLD);
	assert_script_prints(c, "cat $m3/web/f", "one\n");
	assert_equal_and_healthy(c);
}

static void a_cluster_that_both_versions_found_has_the_old_format(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(NODES, OPTIONS);
	spawn_version(c, N1, NEW);
	start_version(c, N2, OLD);
	node_await_mount(c, N1);
	start_version(c, N3, NEW);
	assert_script_prints(c, "expect_format 10 1 2 3; expect_no_conditions", "");
	assert_equal_and_healthy(c);
}

static void an_old_node_cannot_join_a_new_cluster_until_it_is_upgraded(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(NODES, OPTIONS);
	spawn_version(c, N1, NEW);
	start_version(c, N2, NEW);
	node_await_mount(c, N1);
	spawn_version(c, N3, OLD);
	assert_script_prints(
		c, "eventually grep -q 'n3 cannot join, because it runs tallyfs 0.9.0' log1", "");
	assert_script_prints(c, "echo one >$m1/f; expect_format 11 1; test ! -e $m3/f", "");
	node_kill(c, N3);
	start_version(c, N3, NEW);
	assert_script_prints(c, "cat $m3/f", "one\n");
	assert_equal_and_healthy(c);
}

/* A node that first listens on a network tells its cluster the address a moment after its start. */
static bool has_its_address(void *ctx)
{
	const struct cluster_node *n = ctx;
	char members[1024] = "";
	file_read(path("%s/@members", n->mount), members, sizeof(members));
	return strstr(members, formatted("127.0.0.1:%d", n->port));
}

/* The log begins with commands of 0.2.0, which the new member could not apply. */
static void a_new_member_joins_an_old_leader_with_the_oldest_data(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(1, OPTIONS);
	struct cluster_node *old = &c->nodes[0];
	assert_null(try_shell(
		formatted("tar -C %s -xzf tests/fixtures/0.8.0/oldest.tar.gz", old->data)));
	old->port = free_port();
	snprintf(old->options, sizeof(old->options), "retain=1000,listen=127.0.0.1:%d", old->port);
	start_version(c, N1, OLD);
	assert_true(wait_until(has_its_address, old, CLUSTER_WAIT_MS));
	int added = cluster_add_node(c);
	c->nodes[added].port = free_port();
	/* This node may become the leader, and must not compact the old history then. */
	snprintf(c->nodes[added].options, sizeof(c->nodes[added].options), "retain=1000");
	assert_script_succeeds(
		c, formatted("ctl1 member add n2 127.0.0.1:%d 2>&1", c->nodes[added].port));
	start_version(c, added, NEW);
	assert_script_prints(c, "echo one >$m2/f", "");
	assert_int_equal(node_terminate(c, added), 0);
	start_version(c, added, NEW);
	assert_script_prints(c, "echo two >>$m2/f; cat $m1/f $m2/stored/conf@-2", "one\ntwo\none");
}

static bool file_is_there(void *name)
{
	return access(name, F_OK) == 0;
}

/* A shell has its working directory, a half-read file and a lock in the mount of each node. After
 * all daemons are upgraded, each lock must still block another node, and each shell must read its
 * second line and append both. */
static void kept_mounts_keep_open_files_and_locks_across_an_upgrade(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(NODES, OPTIONS ",keep_mount=60s");
	int shells[NODES];
	for (int i = 0; i < NODES; i++)
		spawn_version(c, i, OLD);
	for (int i = 0; i < NODES; i++)
		node_await_mount(c, i);
	assert_script_prints(c, "mkdir $m1/d; seq 2 >$m1/d/f; mkfifo n1.go n2.go n3.go", "");
	for (int i = 0; i < NODES; i++) {
		const struct cluster_node *n = &c->nodes[i];
		const char *outside = path("%s/%s", c->dir, n->name);
		const char *script =
			formatted("cd %s/d; exec 3<f 4>>%s.lock; flock 4; read a <&3; : >%s.ready;"
				  "read go <%s.go; read b <&3; echo $a $b >>log",
				  n->mount, n->name, outside, outside);
		shells[i] = run_spawn((const char *[]){"/bin/sh", "-ec", script, NULL},
				      path("%s.said", outside));
		assert_true(wait_until(file_is_there, (void *)path("%s.ready", outside),
				       CLUSTER_WAIT_MS));
	}
	for (int i = 0; i < NODES; i++) {
		if (i == N2) /* One daemon crashes, and the others stop cleanly. */
			node_kill(c, i);
		else
			assert_int_equal(node_terminate(c, i), 0);
		start_version(c, i, NEW);
	}
	for (int i = 0; i < NODES; i++) {
		int status = -1;
		assert_script_prints(c,
				     formatted("flock -n $m%d/d/n%d.lock true || echo held",
					       (i + 1) % NODES + 1, i + 1),
				     "held\n");
		assert_script_prints(c, formatted("echo >n%d.go", i + 1), "");
		assert_true(await_child_exit(shells[i], CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
	}
	assert_script_prints(c, "cat $m1/d/log", "1 2\n1 2\n1 2\n");
	assert_equal_and_healthy(c);
}

static bool succeeds(void *script)
{
	return try_shell(script) == NULL;
}

/* These programs run without a pause until the file "stop" exists, and never leave the mount. */
static const char *const LOAD[] = {
	"cd $m1; repeat save n1",     "cd $m2; repeat save n2",
	"cd $m3; repeat save n3",     "cd $m4; repeat cat log counter >/dev/null",
	"key=0; repeat put_next_key",
};
#define LOADS (sizeof(LOAD) / sizeof(*LOAD))

/* Starts a script in the background, with its output in the file NAME.said. */
static int load_spawn(const struct cluster *c, const char *name, const char *script)
{
	const char *all = formatted(
		". " SCRIPTS
		"; cd %s; m1=%s m2=%s m3=%s m4=%s passes=$PWD/%s.passes stop=$PWD/stop;"
		"export ETCDCTL_ENDPOINTS=127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d; %s",
		c->dir, c->nodes[0].mount, c->nodes[1].mount, c->nodes[2].mount, c->nodes[3].mount,
		name, clients[0].etcd_port, clients[1].etcd_port, clients[2].etcd_port, script);
	int pid = run_spawn((const char *[]){"/bin/sh", "-ec", all, NULL},
			    path("%s/%s.said", c->dir, name));
	assert_true(pid > 0);
	return pid;
}

/* Waits until each of the programs has completed five more passes. */
static void let_load_run(const struct cluster *c, const char *const *programs, size_t total)
{
	for (size_t i = 0; i < total; i++) {
		const char *passes = path("%s/load%zu.passes", c->dir, i);
		size_t size, count = 0;
		char *text = file_load(passes, &size);
		for (size_t at = 0; text && at < size; at++)
			count += text[at] == '\n';
		free(text);
		if (!wait_until(succeeds, (void *)formatted("grep -qx %zu %s", count + 5, passes),
				2 * CLUSTER_WAIT_MS))
			cluster_fail("this program has ended or is stuck: %s", programs[i]);
	}
}

/* The three members and the mirror are upgraded in turn, while shell loops save, read, put and
 * watch. Each mount must keep its id, and each acknowledged write must be stored, mirrored and
 * watched. */
static void an_upgrade_under_load_replaces_no_mount_and_loses_no_write(void **state)
{
	(void)state;
	struct cluster *c = old_cluster(OPTIONS ",keep_mount=60s");
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "all"), FROM_ALL_MEMBERS, "keep_mount=60s");
	start_version(c, mirror, OLD);
	assert_script_prints(c, "cd $m1; mkdir n1 n2 n3 etcd; echo 0 >counter; echo >log", "");
	mirror_sync(c, mirror);
	assert_script_prints(c, "list_mount_ids >mounts", "");
	int status, pids[LOADS];
	int watcher = load_spawn(c, "watch", "watch_keys");
	for (size_t i = 0; i < LOADS; i++)
		pids[i] = load_spawn(c, path("load%zu", i), LOAD[i]);
	let_load_run(c, LOAD, LOADS);

	for (int i = 0; i <= mirror; i++) {
		assert_int_equal(node_terminate(c, i), 0);
		start_version(c, i, NEW);
		let_load_run(c, LOAD, LOADS);
	}

	assert_script_prints(c, ": >stop", "");
	for (size_t i = 0; i < LOADS; i++) {
		assert_true(await_child_exit(pids[i], CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
	}
	assert_script_prints(c, "echo >$m1/etcd/last", "");
	assert_true(wait_until(succeeds, (void *)formatted("grep -qx etcd/last %s/events", c->dir),
			       CLUSTER_WAIT_MS));
	assert_int_equal(kill(watcher, SIGKILL), 0);
	assert_true(await_child_exit(watcher, CLUSTER_WAIT_MS, &status));
	mirror_sync(c, mirror);
	assert_script_prints(c, "list_mount_ids | diff mounts -; diff -r $m1 $m4", "");
	assert_script_prints(c, "expect_every_save; expect_every_put_stored_and_watched", "");
	char total[16] = "";
	file_read(path("%s/counter", c->nodes[0].mount), total, sizeof(total));
	note("%ld passes through the mounts of members", strtol(total, NULL, 10));
	assert_equal_and_healthy(c);
}

/* These programs work like those of LOAD, but hold their files open, and pause after each pass. */
static const char *const SERVICES[] = {
	"exec >>$m1/log0; repeat slowly print_pass",
	"exec >$m2/log1; repeat slowly print_pass",
	"exec >$m1/log2; repeat slowly print_pass",
	"exec >>$m3/log3; flock 1; repeat slowly print_pass",
	"exec <$m4/lock; flock 0; repeat slowly read_line $m4/web/conf",
	"repeat slowly read_line etc/web/conf",
};
#define SERVICE_COUNT (sizeof(SERVICES) / sizeof(*SERVICES))

static void await_script(const struct cluster *c, const char *script)
{
	if (!wait_until(succeeds, (void *)formatted("cd %s; %s", c->dir, script), CLUSTER_WAIT_MS))
		cluster_fail("this never succeeds: %s", script);
}

/* The services must run and have their locks, and a change must reach the copy's reload command. */
static void assert_services_work(struct cluster *c, const char *word)
{
	assert_script_prints(c, formatted("echo %s >$m3/web/conf", word), "");
	let_load_run(c, SERVICES, SERVICE_COUNT);
	assert_script_prints(c, "for f in $m1/log3 $m4/lock; do flock -n $f true || echo $?; done",
			     "1\n1\n");
	await_script(c, formatted("grep -qx %s live", word));
}

static void terminate_running_process(int pid)
{
	int status;
	assert_false(await_child_exit(pid, 0, &status));
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
}

static int follow_copy(const struct cluster *c, const char *program)
{
	return load_spawn(
		c, "copy",
		formatted("TALLYCTL_STATE=$PWD/state exec '%s' pull --follow etc/web", program));
}

/* Replaces the old service of the copy, `follower`, by today's. */
static void take_over_copy(struct cluster *c, int follower)
{
	terminate_running_process(follower);
	follower = follow_copy(c, tallyctl_binary());
	assert_services_work(c, "copy");
	terminate_running_process(follower);
}

/* The members and the mirror are upgraded in turn, then the mirror crashes, and finally the service
 * of an adopted copy is upgraded. The programs in SERVICES and two readers of @watch must miss
 * nothing. */
static void open_logs_locks_watches_and_a_copy_outlast_the_upgrade(void **state)
{
	(void)state;
	struct cluster *c = old_cluster("election=1s,timeout=25s,lock_ttl=60s,keep_mount=60s");
	const int mirror =
		mirror_add(c, mirror_key_file(c, N1, "all"), FROM_ALL_MEMBERS, "keep_mount=60s");
	start_version(c, mirror, OLD);
	assert_script_succeeds(c, "echo first | tee $m1/lock $m1/log2");
	assert_script_succeeds(c, formatted("adopt_web '%s'", old_program("tallyctl")));
	assert_script_prints(c, "sed -n 's/^revision: //p' $m2/@status >start", "");
	mirror_sync(c, mirror);
	const int watches[] = {load_spawn(c, "watch1", "exec cat $m1/@$(cat start)/@watch"),
			       load_spawn(c, "watch4", "exec cat $m4/@$(cat start)/@watch")};
	int follower = follow_copy(c, old_program("tallyctl"));
	int status, pids[SERVICE_COUNT];
	for (size_t i = 0; i < SERVICE_COUNT; i++)
		pids[i] = load_spawn(c, path("load%zu", i), SERVICES[i]);
	assert_services_work(c, "old");
	await_script(c, "grep -q conf watch1.said && grep -q conf watch4.said");

	for (int i = 0; i <= mirror; i++) {
		assert_int_equal(node_terminate(c, i), 0);
		start_version(c, i, NEW);
		assert_services_work(c, c->nodes[i].name);
	}
	node_kill(c, mirror);
	start_version(c, mirror, NEW);
	assert_services_work(c, "new");

	take_over_copy(c, follower);

	assert_script_prints(c, ": >stop", "");
	for (size_t i = 0; i < SERVICE_COUNT; i++) {
		assert_true(await_child_exit(pids[i], CLUSTER_WAIT_MS, &status));
		assert_int_equal(status, 0);
	}
	assert_script_prints(c, "flock $m1/log3 flock $m4/lock mkdir $m1/last", "");
	await_script(c, "grep -q last watch1.said && grep -q last watch4.said");
	terminate_running_process(watches[0]);
	terminate_running_process(watches[1]);
	assert_script_prints(c, "expect_complete_logs_and_watches", "");
	assert_equal_and_healthy(c);
}

/* Starts two old members, and upgrades n2. */
static struct cluster *mixed_pair(void)
{
	require_old_programs();
	struct cluster *c = cluster_new(2, OPTIONS);
	cluster_secret(c);
	c->nodes[0].client_port = free_port();
	c->nodes[1].client_port = free_port();
	spawn_version(c, N1, OLD);
	start_version(c, N2, OLD);
	node_await_mount(c, N1);
	assert_script_prints(c, "mkdir $m1/web; echo one >$m1/web/f", "");
	assert_int_equal(node_terminate(c, N2), 0);
	start_version(c, N2, NEW);
	assert_script_prints(c, "echo two >>$m2/web/f", "");
	return c;
}

static void restart_with_handover(struct cluster *c, int i, enum version version)
{
	assert_int_equal(node_terminate(c, i), 0);
	snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "handover");
	start_version(c, i, version);
	assert_script_prints(c, formatted("echo n%d >>$m%d/web/f", i + 1, i + 1), "");
}

/* With the option handover, a member that stops cleanly lets the other work alone. First the old n1
 * does so, and then the new n2, which must keep the old format. */
static void a_pair_hands_over_in_both_directions_during_its_upgrade(void **state)
{
	(void)state;
	struct cluster *c = mixed_pair();
	restart_with_handover(c, N1, OLD);
	restart_with_handover(c, N2, NEW);
	assert_equal_and_healthy(c);
	assert_int_equal(node_terminate(c, N2), 0);
	assert_script_prints(c, "echo old alone >>$m1/web/f", "");
	start_version(c, N2, NEW);
	assert_equal_and_healthy(c);

	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "echo new alone >>$m2/web/f; expect_format 10 2", "");
	start_version(c, N1, OLD);
	assert_script_prints(c, "cat $m1/web/f", "one\ntwo\nn1\nn2\nold alone\nnew alone\n");
	assert_equal_and_healthy(c);
}

enum { OLD_LEADER = N1, NEW_LEADER = N2 };

/* Adds a third member of `version` to a mixed pair, and checks that it can write. */
static void assert_node_joins(int leader, enum version version)
{
	struct cluster *c = mixed_pair();
	clients[leader].node = &c->nodes[leader];
	move_leader(c, leader);
	int i = cluster_add_node(c);
	c->nodes[i].port = free_port();
	assert_script_succeeds(c,
			       formatted("ctl1 member add n3 127.0.0.1:%d 2>&1", c->nodes[i].port));
	start_version(c, i, version);
	assert_script_prints(c, "echo three >>$m3/web/f; cat $m1/web/f", "one\ntwo\nthree\n");
	assert_equal_and_healthy(c);
}

static void a_node_of_this_version_joins_a_leader_of_the_old_one(void **state)
{
	(void)state;
	assert_node_joins(OLD_LEADER, NEW);
}

static void a_node_of_the_old_version_joins_a_leader_of_this_one(void **state)
{
	(void)state;
	assert_node_joins(NEW_LEADER, OLD);
}

/* Writes and edits a file named `word`. Both mirrors must get it, and n3 without a second
 * snapshot. */
static void assert_mirrors_follow(struct cluster *c, const char *word)
{
	assert_script_prints(
		c, formatted("echo %s >>$m1/web/f; seq 100000 >$m2/web/%s", word, word), "");
	mirror_sync(c, N3);
	mirror_sync(c, N4);
	/* The mirrors get this edit as deltas. */
	assert_script_prints(c, formatted("sed -i 1d $m2/web/%s", word), "");
	mirror_sync(c, N3);
	mirror_sync(c, N4);
	assert_script_prints(c, "diff -r $m1/web $m3/web; diff -r $m1/web $m4/web", "");
	assert_int_equal(node_status_number(c, N3, "jumps"), 1);
}

/* n3 follows the old member, and n4 the new one. */
static void mirrors_follow_the_other_version_and_are_upgraded(void **state)
{
	(void)state;
	struct cluster *c = mixed_pair();
	const char *key = mirror_key_file(c, N1, "web --only web");
	start_version(c, mirror_add(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS), NEW);
	start_version(c, mirror_add(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS), OLD);
	assert_mirrors_follow(c, "three");

	assert_int_equal(node_terminate(c, N1), 0);
	start_version(c, N1, NEW);
	assert_script_prints(c, "eventually has_format 11 2", "");
	assert_mirrors_follow(c, "four");
	assert_int_equal(node_terminate(c, N4), 0);
	start_version(c, N4, NEW);
	assert_mirrors_follow(c, "five");
}

/* Neither an expired publish nor working alone may raise the format while n1 is old. Afterwards,
 * the old tallyctl and old mirrors must still read revisions, and such mirrors must erase. */
static void format_11_needs_all_members_upgraded_and_old_readers_still_work(void **state)
{
	(void)state;
	struct cluster *c = mixed_pair();
	const char *key = mirror_key_file(c, N1, "web --only web");
	start_version(c, mirror_add(c, key, /*upstreams=*/"2", DEFAULT_OPTIONS), OLD);
	assert_script_prints(c, "mkdir tree; echo new >tree/f; expect_format 10 1 2", "");
	assert_script_succeeds(
		c, "ctl2 publish tree --to web --confirm 1s; eventually grep -qs two $m1/web/f");

	/* The old member must be able to return after its partner has worked alone. */
	node_kill(c, N1);
	assert_script_succeeds(c, "eventually ctl2 member down n1 --force --yes 2>&1");
	assert_script_prints(c, "expect_format 10 2; echo alone >$m2/web/f", "");
	start_version(c, N1, OLD);
	assert_script_prints(c, "cat $m1/web/f", "alone\n");

	assert_int_equal(node_terminate(c, N1), 0);
	start_version(c, N1, NEW);
	assert_script_prints(c, "eventually has_format 11 1; eventually has_format 11 2", "");
	assert_script_succeeds(c, "ctl2 publish tree --to web -m $(printf %0200d 7) 2>&1");
	assert_script_prints(c, "ctl1 log -n 1 web/f | grep -c 007$", "1\n");
	assert_script_prints(c, formatted("expect_readable_history '%s'", old_program("tallyctl")),
			     "");
	start_version(c, mirror_add(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS), OLD);
	mirror_sync(c, N3);
	mirror_sync(c, N4);
	assert_script_prints(c, "cat $m3/web/f $m4/web/f $m3/web/f@-1", "new\nnew\nalone\n");
	assert_script_succeeds(c, "ctl1 compact now web/f --yes 2>&1");
	assert_script_prints(c, "eventually test ! -e $m3/web/f@-1; cat $m3/web/f", "new\n");
}

/* 0.9.0 has all that these commands need, so a mixed cluster must refuse none of them. */
static void copies_tokens_and_erasures_work_with_both_versions_in_a_mixed_cluster(void **state)
{
	(void)state;
	struct cluster *c = mixed_pair();
	assert_script_prints(c, "expect_commands_of_0_9_0_work $ctl $d1 a", "");
	assert_script_prints(
		c, formatted("expect_commands_of_0_9_0_work '%s' $d2 b", old_program("tallyctl")),
		"");
	assert_script_prints(c, "eventually doctor_says '^ok +options '", "");
}

/* Kills n3 while it holds a lock, and waits until n1 lists its lease as expired. */
static void abandon_lock(struct cluster *c)
{
	int fd = open(path("%s/lock", c->nodes[2].mount), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
	assert_true(fd >= 0);
	assert_int_equal(flock(fd, LOCK_EX), 0);
	assert_script_prints(c, "ctl1 lease list | grep -c '^[0-9a-f]*$'", "1\n");
	assert_int_equal(kill(c->nodes[2].pid, SIGKILL), 0);
	close(fd);
	node_kill(c, N3);
	const char *list = formatted("'%s' --endpoints %s lease list | grep -q ' expired$'",
				     tallyctl_binary(), c->nodes[0].data);
	if (!wait_until(succeeds, (void *)list, CLUSTER_WAIT_MS))
		cluster_fail("the list of leases never shows an expired one");
}

/* The cluster begins with both versions. The leader is new, and only n2 is old. The lock of a dead
 * node outlasts its lease, until an operator revokes it or another node asks for the lock. */
static void an_expired_lock_lease_stays_listed_during_and_after_an_upgrade(void **state)
{
	(void)state;
	require_old_programs();
	struct cluster *c = cluster_new(NODES, "election=1s,timeout=25s,lock_ttl=3s");
	spawn_version(c, N1, NEW);
	start_version(c, N2, OLD);
	start_version(c, N3, NEW);
	clients[0].node = &c->nodes[0];
	move_leader(c, N1);
	abandon_lock(c);
	assert_script_succeeds(c, "ctl1 lease revoke $(ctl1 lease list | sed -n 's/ expired$//p')");

	start_version(c, N3, NEW);
	assert_int_equal(node_terminate(c, N2), 0);
	start_version(c, N2, NEW);
	abandon_lock(c);
	assert_null(try_shell(formatted("'%s' --endpoints %s lease list | grep -q 'found 1 leases'",
					old_program("tallyctl"), c->nodes[0].data)));
	assert_script_prints(c, "flock -n $m2/lock true; ctl1 lease list | grep -c expired || true",
			     "0\n");
	start_version(c, N3, NEW);
	assert_equal_and_healthy(c);
}

static int teardown(void **state)
{
	for (int i = 0; i < NODES; i++)
		client_join(&clients[i]);
	return cluster_teardown(state);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_rolling_upgrade_under_an_old_leader_loses_no_write),
		STORY(a_rolling_upgrade_under_a_new_leader_loses_no_write),
		STORY(copies_keep_their_owners_through_an_upgrade),
		STORY(a_cluster_is_upgraded_before_its_last_founder_starts),
		STORY(an_old_cluster_keeps_its_format_for_a_member_that_has_not_started),
		STORY(a_cluster_that_both_versions_found_has_the_old_format),
		STORY(an_old_node_cannot_join_a_new_cluster_until_it_is_upgraded),
		STORY(a_new_member_joins_an_old_leader_with_the_oldest_data),
		STORY(kept_mounts_keep_open_files_and_locks_across_an_upgrade),
		STORY(an_upgrade_under_load_replaces_no_mount_and_loses_no_write),
		STORY(open_logs_locks_watches_and_a_copy_outlast_the_upgrade),
		STORY(a_pair_hands_over_in_both_directions_during_its_upgrade),
		STORY(a_node_of_this_version_joins_a_leader_of_the_old_one),
		STORY(a_node_of_the_old_version_joins_a_leader_of_this_one),
		STORY(mirrors_follow_the_other_version_and_are_upgraded),
		STORY(format_11_needs_all_members_upgraded_and_old_readers_still_work),
		STORY(copies_tokens_and_erasures_work_with_both_versions_in_a_mixed_cluster),
		STORY(an_expired_lock_lease_stays_listed_during_and_after_an_upgrade),
	};
	script_use(SCRIPTS);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
