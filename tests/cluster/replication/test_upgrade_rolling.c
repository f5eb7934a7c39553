/* Tests a rolling upgrade of three nodes from version 0.2.0 to today's programs, while clients
 * write.
 *
 * `make previous` builds the old programs, or TALLYFS_PREVIOUS names their folder. Without them the
 * tests are skipped.
 *
 * Each node has one client, which pauses only while its own node restarts. A majority is always up,
 * so every operation must succeed, and the test knows exactly what the files must hold. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define NODES 3
#define OLD_VERSION "0.2.0"
/* On a slow machine, no lock may run out, and no idle file may get an extra version. */
#define OPTIONS "election=1s,timeout=25s,lock_ttl=60s,publish_idle=0"

enum version { OLD, NEW };
enum stop { TERMINATE, KILL };

/* A client repeats a pass of writes. Each pass writes its own number, and the first is number 0. */
struct client {
	const struct cluster_node *node;
	const char *tallyctl; /* This program has the version of the node. */
	pthread_t thread;
	bool running;
	atomic_bool stop;
	atomic_int passes;           /* the number of complete passes */
	const char *_Atomic failure; /* NULL, or why the client gave up */
};

static struct client clients[NODES];

static const char *old_program(const char *name)
{
	const char *given = getenv("TALLYFS_PREVIOUS"), *today = tallyfs_binary();
	if (given && *given)
		return path("%s/%s", given, name);
	const char *slash = strrchr(today, '/');
	return path("%.*sprevious/%s", slash ? (int)(slash + 1 - today) : 0, today, name);
}

/* Runs a script. Returns NULL if it succeeds, and otherwise a description of the failure. */
static const char *try_shell(const char *script)
{
	struct run_result r;
	run_shell(&r, "%s", script);
	const char *failure = r.status ? path("status %d: %.200s: %s", r.status, r.err, script) : 0;
	run_done(&r);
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
	const char *next = path("%ld", strtol(text, NULL, 10) + 1);
	ok = ok && pwrite(fd, next, strlen(next), 0) > 0 && flock(fd, LOCK_UN) == 0;
	int rc = ok ? 0 : -errno;
	return close(fd) < 0 && ok ? -errno : rc;
}

/* Does one pass. Returns NULL, or a description of the failure. */
static const char *client_pass(const struct client *w, int pass)
{
	const char *mount = w->node->mount, *name = w->node->name;
	const char *dir = path("%s/%s", mount, name), *text = path("%d\n", pass);
	int rc;
	if ((rc = file_write(path("%s/new%d", dir, pass), text)) < 0)
		return path("create: %s", strerror(-rc));
	if ((rc = file_write(path("%s/overwritten", dir), text)) < 0)
		return path("overwrite: %s", strerror(-rc));
	if ((rc = file_append(path("%s/log", mount), path("%s %s", name, text))) < 0)
		return path("append: %s", strerror(-rc));
	if ((rc = increment(path("%s/counter", mount))) < 0)
		return path("increment: %s", strerror(-rc));
	/* A shell closes one descriptor of the file before it writes to another. */
	if (pass > 0 && !file_is(path("%s/echoed", dir), path("%d\n", pass - 1)))
		return "the last redirection is lost";
	const char *echo = path("echo %d >%s/echoed", pass, dir);
	const char *ctl = path("'%s' --timeout 25s --endpoints %s", w->tallyctl, w->node->data);
	const char *put = path("echo %d | %s put %s/put", pass, ctl, name);
	return try_shell(path("%s && %s%d && %s", echo, echo, pass, put));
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
		goals[i] = (struct goal){&clients[i], clients[i].passes + 1 + rounds(2)};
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
	clients[i].tallyctl = version == OLD ? old_program("tallyctl") : tallyctl_binary();
	int pid = run_spawn(argv, c->nodes[i].log);
	assert_true(pid > 0);
	c->nodes[i].pid = pid;
}

static void restart(struct cluster *c, int i, enum stop how, enum version version)
{
	char running[32];
	client_stop(&clients[i]);
	if (how == KILL)
		node_kill(c, i);
	else
		assert_int_equal(node_end(c, i), 0);
	spawn_version(c, i, version);
	node_wait(c, i);
	assert_true(node_field(c, i, "version", running, sizeof(running)));
	assert_int_equal(strcmp(running, OLD_VERSION) == 0 ? OLD : NEW, version);
	client_start(&clients[i]);
	let_clients_write();
}

/* The request fails if the node cannot catch up within an election timeout. */
static bool takes_the_lead(void *ctx)
{
	const struct client *w = ctx;
	const char *ctl = path("'%s' --endpoints %s", w->tallyctl, w->node->data);
	return try_shell(path("%s move-leader %s", ctl, w->node->name)) == NULL;
}

static void make_leader(struct cluster *c, int i)
{
	if (cluster_leader(c) != i && !wait_until(takes_the_lead, &clients[i], CLUSTER_WAIT_MS))
		cluster_fail("%s does not become the leader", c->nodes[i].name);
	let_clients_write();
}

/* Version 0.2.0 accepts a snapshot until the store has the new format. */
static bool format_is_new(void *ctx)
{
	const struct cluster *c = ctx;
	const char *file = path("%s/snapshot", c->dir);
	const char *ctl = path("'%s' --timeout 25s", tallyctl_binary());
	if (try_shell(path("%s --endpoints %s snapshot save %s", ctl, c->nodes[0].data, file)))
		return false;
	return try_shell(path("'%s' snapshot status %s", old_program("tallyctl"), file)) != NULL;
}

static void expect_number(const char *name, int number)
{
	char text[32] = "";
	ssize_t rc = file_read(name, text, sizeof(text));
	if (rc < 0 || strcmp(text, path("%d\n", number)) != 0)
		cluster_fail("%s holds \"%s\" (read: %zd), not %d", name, text, rc, number);
}

/* The file must have exactly one version for each pass. */
static void expect_versions(const char *name, int passes)
{
	expect_number(name, passes - 1);
	for (int back = 1; back < passes; back++)
		expect_number(path("%s@-%d", name, back), passes - 1 - back);
	assert_int_equal(try_open(path("%s@-%d", name, passes), O_RDONLY), -ENOENT);
}

/* The log must have one line for each pass of each client, in the client's order, and no other. */
static void expect_log(const char *name)
{
	size_t size;
	int next[NODES] = {0};
	char *text = file_load(name, &size);
	assert_non_null(text);
	for (size_t at = 0; at < size;) {
		int i = text[at + 1] - '1';
		const char *line = i >= 0 && i < NODES ? path("n%d %d\n", i + 1, next[i]++) : NULL;
		if (!line || strncmp(text + at, line, strlen(line)) != 0)
			cluster_fail("%s is wrong at byte %zu: %.40s", name, at, text + at);
		at += strlen(line);
	}
	free(text);
	for (int i = 0; i < NODES; i++)
		assert_int_equal(next[i], clients[i].passes);
}

static void expect_all_writes(const char *mount)
{
	int total = 0;
	for (const struct client *w = clients; w < clients + NODES; w++) {
		const char *dir = path("%s/%s", mount, w->node->name);
		for (int pass = 0; pass < w->passes; pass++) {
			expect_number(path("%s/new%d", dir, pass), pass);
			expect_number(path("%s/echoed%d", dir, pass), pass);
		}
		expect_number(path("%s/echoed", dir), w->passes - 1);
		expect_versions(path("%s/overwritten", dir), w->passes);
		expect_versions(path("%s/put", dir), w->passes);
		total += w->passes;
	}
	expect_log(path("%s/log", mount));
	assert_true(file_is(path("%s/counter", mount), path("%d", total)));
}

static bool equal_and_healthy(void *ctx)
{
	const struct cluster *c = ctx;
	char hashes[NODES][32], health[64];
	for (int i = 0; i < NODES; i++) {
		struct run_result r;
		tallyctl(c, i, &r, "endpoint", "hash", NULL);
		bool told = r.status == 0 && sscanf(r.out, "%*s %31s", hashes[i]) == 1;
		run_done(&r);
		if (!told || strcmp(hashes[i], hashes[0]) != 0)
			return false;
		if (!node_field(c, i, "health", health, sizeof(health)) || strcmp(health, "ok"))
			return false;
	}
	return true;
}

/* The old version must refuse the data of the node. The new one then starts on it again. */
static void expect_old_version_refused(struct cluster *c, int i)
{
	const char *argv[16];
	struct run_result r;
	assert_int_equal(node_end(c, i), 0);
	node_argv(c, i, argv);
	argv[0] = old_program("tallyfs");
	run_command(&r, argv, NULL, 0, CLUSTER_WAIT_MS);
	if (r.status <= 0 || !strstr(r.err, "in format 4"))
		cluster_fail("the old version on %s: status %d: %s", argv[1], r.status, r.err);
	run_done(&r);
	node_start(c, i);
}

static void require_old_programs(void)
{
	cluster_require();
	if (access(old_program("tallyfs"), X_OK) < 0) {
		printf("# skip: the programs of " OLD_VERSION " are missing: make previous\n");
		skip();
	}
}

static struct cluster *old_cluster_with_clients(void)
{
	require_old_programs();
	struct cluster *c = cluster_new(NODES, OPTIONS);
	for (int i = 0; i < NODES; i++) {
		clients[i] = (struct client){.node = &c->nodes[i]};
		spawn_version(c, i, OLD);
	}
	for (int i = 0; i < NODES; i++)
		node_wait(c, i);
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
static void upgrade_under(int leader)
{
	const int last = NODES - 1;
	struct cluster *c = old_cluster_with_clients();
	for (int i = 0; i < last; i++) {
		restart(c, i, TERMINATE, NEW);
		make_leader(c, leader);
		restart(c, 0, KILL, NEW);
		make_leader(c, leader);
		restart(c, last, KILL, OLD);
		make_leader(c, leader);
	}
	/* While one member is old, the others can still go back. */
	restart(c, 1, TERMINATE, OLD);
	restart(c, 1, TERMINATE, NEW);

	make_leader(c, leader);
	restart(c, last, TERMINATE, NEW);
	if (!wait_until(format_is_new, c, CLUSTER_WAIT_MS))
		cluster_fail("the cluster keeps the old format");
	let_clients_write();

	for (int i = 0; i < NODES; i++)
		client_stop(&clients[i]);
	note("%d, %d and %d passes", clients[0].passes, clients[1].passes, clients[2].passes);
	for (int i = 0; i < NODES; i++)
		expect_old_version_refused(c, i);
	expect_all_writes(c->nodes[leader].mount);
	if (!wait_until(equal_and_healthy, c, CLUSTER_WAIT_MS))
		cluster_fail("the hashes differ, or a node is not healthy");
}

static void upgrade_under_an_old_leader(void **state)
{
	(void)state;
	upgrade_under(NODES - 1);
}

static void upgrade_under_a_new_leader(void **state)
{
	(void)state;
	upgrade_under(0);
}

/* While a member is old, commands carry no groups. So the mount alone must decide. */
static void an_acl_keeps_setgid_for_a_member_while_a_node_is_old(void **state)
{
	static const struct {
		uint32_t version;
		struct {
			uint16_t tag, permissions;
			uint32_t id;
		} entries[3];
	} acl = {2, {{0x01, 7, ~0u}, {0x04, 7, ~0u}, {0x20, 0, ~0u}}};
	const uid_t user = 61001;
	const gid_t staff = 61000, other = 61002;

	(void)state;
	posix_start();
	require_old_programs();
	struct cluster *c = cluster_new(2, OPTIONS ",allow_other");
	/* The first leader of a new cluster chooses the format, so both nodes begin old. */
	spawn_version(c, 0, OLD);
	spawn_version(c, 1, OLD);
	node_wait(c, 0);
	node_wait(c, 1);
	works(mkdir(path("%s/first", c->nodes[1].mount), 0755));
	assert_int_equal(node_end(c, 1), 0);
	spawn_version(c, 1, NEW);
	node_wait(c, 1);
	works(chmod(c->dir, 0755));
	for (int member = 0; member < 2; member++) {
		const char *old = path("%s/%d", c->nodes[0].mount, member);
		const char *new = path("%s/%d", c->nodes[1].mount, member);
		works(mkdir(old, 0755));
		works(chown(old, user, member ? staff : other));
		equal(posix_mode(new), 0755);
		works(chmod(old, 02775));
		refused(ENOENT, access(path("%s/barrier", new), F_OK));
		posix_as(user, user, staff);
		works(setxattr(new, "system.posix_acl_access", &acl, sizeof(acl), 0));
		posix_as_root();
		equal(posix_mode(new), member ? 02770 : 0770);
	}
	posix_finish();
}

static int teardown(void **state)
{
	for (int i = 0; i < NODES; i++)
		client_join(&clients[i]);
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(upgrade_under_an_old_leader, teardown),
		cmocka_unit_test_teardown(upgrade_under_a_new_leader, teardown),
		cmocka_unit_test_teardown(an_acl_keeps_setgid_for_a_member_while_a_node_is_old,
					  posix_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
