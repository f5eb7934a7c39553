/* Tests secret=. Nodes and clients with the secret are admitted, others are refused, and the
 * counters show it.
 *
 * cluster_leader also waits for an election. With degraded=serial, a node without a quorum or a
 * working disk reads its own replica instead of failing. */
#include "base/fd_limit.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define NO_SECRET NULL
#define SUCCEEDS 0
#define FAILS 1
#define USAGE_ERROR 2

enum { N1, N2, N3 }; /* The indexes of the nodes. */

/* Writes a secret to a file in the cluster's directory, and returns the path. */
static const char *write_secret(struct cluster *c, const char *name, const char *content)
{
	const char *file = path("%s/%s", c->dir, name);
	assert_int_equal(file_write(file, content), 0);
	assert_int_equal(chmod(file, 0600), 0);
	return file;
}

static struct cluster *new_cluster_with_secret(int count)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, DEFAULT_OPTIONS);
	cluster_secret(c);
	return c;
}

struct counted {
	const struct cluster *c;
	int node;
	const char *field;
	uint64_t at_least;
};

static bool has_counted(void *ctx)
{
	const struct counted *w = ctx;
	char text[32];
	return node_status_field(w->c, w->node, w->field, text, sizeof(text)) &&
	       strtoull(text, NULL, 10) >= w->at_least;
}

/* Waits until that counter in the node's @status has reached 3. */
static void wait_counted(const struct cluster *c, int node, const char *field)
{
	struct counted w = {c, node, field, 3};
	if (!wait_until(has_counted, &w, CLUSTER_WAIT_MS))
		cluster_fail("%s of n%d does not rise", field, node + 1);
}

static void assert_replicates(struct cluster *c, int writer, int reader, const char *text)
{
	assert_int_equal(file_write(path("%s/f", c->nodes[writer].mount), text), 0);
	assert_true(file_is(path("%s/f", c->nodes[reader].mount), text));
}

static void members_with_the_same_secret_replicate_and_refuse_no_frame(void **state)
{
	(void)state;
	struct cluster *c = new_cluster_with_secret(3);
	cluster_start(c);
	for (int i = 0; i < 3; i++)
		assert_replicates(c, i, (i + 1) % 3, formatted("by n%d", i + 1));
	for (int i = 0; i < 3; i++) {
		assert_int_equal(node_status_number(c, i, "frames_unsealed"), 0);
		assert_int_equal(node_status_number(c, i, "frames_forged"), 0);
		assert_int_equal(node_status_number(c, i, "frames_replayed"), 0);
	}
}

struct said {
	const struct cluster *c;
	int node;
	const char *what;
};

static bool health_contains(void *ctx)
{
	const struct said *s = ctx;
	char text[400];
	return node_status_field(s->c, s->node, "health", text, sizeof(text)) &&
	       strstr(text, s->what);
}

/* Starts the third of three nodes with other options. It must stay outside the cluster, and both
 * sides must count the refused frames under `field`. `content` is its secret, and `health` what
 * it must report. */
static struct cluster *assert_n3_is_refused(const char *options, const char *content,
					    const char *field, const char *health)
{
	struct cluster *c = new_cluster_with_secret(3);
	char ours[128];
	snprintf(ours, sizeof(ours), "%s/secret", c->dir);
	c->options[0] = '\0';
	for (int i = 0; i < 2; i++)
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "secret=%s", ours);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "secret=%s,%s",
		 write_secret(c, "other", content), options);
	for (int i = 0; i < 3; i++)
		node_start(c, i);
	wait_counted(c, N1, field);
	wait_counted(c, N2, field);
	wait_counted(c, N3, field);
	char leader[64];
	assert_true(node_status_field(c, N3, "leader", leader, sizeof(leader)));
	assert_string_equal(leader, "none");
	struct said why = {c, N3, health};
	if (!wait_until(health_contains, &why, CLUSTER_WAIT_MS))
		cluster_fail("the health of n3 does not say: %s", health);
	assert_replicates(c, N1, N2, "without it");
	assert_int_equal(try_open(path("%s/f", c->nodes[N3].mount), O_RDONLY), -ETIMEDOUT);
	/* With the right secret, the node joins the cluster. */
	assert_int_equal(node_terminate(c, N3), 0);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "secret=%s", ours);
	node_start(c, N3);
	cluster_leader(c);
	assert_true(file_is(path("%s/f", c->nodes[N3].mount), "without it"));
	return c;
}

static void a_node_with_another_secret_cannot_join(void **state)
{
	(void)state;
	struct cluster *c =
		assert_n3_is_refused("timeout=1s", "what only one of us knows", "frames_forged",
				     "other nodes refuse this node's messages: their key differs");
	/* With the wrong secret, the node is cut off again. It serves its own state, and reports
	 * that. */
	assert_int_equal(node_terminate(c, N3), 0);
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options),
		 "secret=%s/other,degraded=serial", c->dir);
	node_start(c, N3);
	assert_true(file_is(path("%s/f", c->nodes[N3].mount), "without it"));
	struct said old = {c, N3,
			   formatted("their key differs from this node's in %s/other; reads are "
				     "answered from this node's own state",
				     c->dir)};
	if (!wait_until(health_contains, &old, CLUSTER_WAIT_MS))
		cluster_fail("the health of n3 does not say that reads may be old");
}

/* Runs `tallyctl get f`, with a key file or NO_SECRET. Checks the status, stdout, and that stderr
 * contains `says`. */
static void assert_get_of_f(const char *endpoint, const char *secret, int status, const char *out,
			    const char *says)
{
	struct run_result r;
	const char *with[] = {
		tallyctl_binary(), "--endpoints", endpoint, "--secret", secret, "get", "f", NULL};
	const char *without[] = {tallyctl_binary(), "--endpoints", endpoint, "get", "f", NULL};
	run_command(&r, secret ? with : without, NULL, 0, CLUSTER_WAIT_MS);
	if (r.status != status || strcmp(r.out, out) != 0 || !strstr(r.err, says))
		cluster_fail("tallyctl with %s: status %d, said: %s%s",
			     secret ? secret : "no secret", r.status, r.out, r.err);
	run_result_free(&r);
}

static void a_node_logs_that_its_key_has_quotes(void **state)
{
	(void)state;
	struct cluster *c = new_cluster_with_secret(1);
	write_secret(c, "secret", "'what only one of us knows'\n");
	cluster_start(c);
	char *log = file_load(c->nodes[N1].log, &(size_t){0});
	assert_non_null(strstr(log, "has quotes, which count as part of the key"));
	free(log);
}

/* The local socket in the data directory needs no secret. */
static void tallyctl_needs_the_secret_over_tcp(void **state)
{
	(void)state;
	struct cluster *c = new_cluster_with_secret(1);
	c->nodes[N1].client_port = free_port();
	cluster_start(c);
	const char *ours = path("%s/secret", c->dir),
		   *other = write_secret(c, "other", "what only one of us knows");
	const char *tcp = formatted("127.0.0.1:%d", c->nodes[N1].client_port);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "value"), 0);
	assert_get_of_f(tcp, ours, SUCCEEDS, "value", "");
	assert_get_of_f(tcp, NO_SECRET, FAILS, "", "--secret");
	assert_get_of_f(tcp, other, FAILS, "", "did not accept the secret");
	assert_int_equal(node_status_number(c, N1, "requests_refused"), 2);
	assert_get_of_f(tcp, write_secret(c, "quoted", "\"what only one of us knows\"\r\n"), FAILS,
			"", "has quotes");
	const char *wide = write_secret(c, "wide", "");
	static const uint16_t utf16[] = u"\ufeffwhat only one of us knows";
	FILE *file = fopen(wide, "w");
	assert_int_equal(fwrite(utf16, sizeof(utf16) - sizeof(*utf16), 1, file), 1);
	fclose(file);
	assert_get_of_f(tcp, wide, FAILS, "", "in UTF-16");
	assert_get_of_f(c->nodes[N1].data, NO_SECRET, SUCCEEDS, "value", "");
	/* The secret's path can come from the environment. A file that other users can read is
	 * refused, and the message names it. */
	setenv("TALLYCTL_SECRET", ours, 1);
	assert_get_of_f(tcp, NO_SECRET, SUCCEEDS, "value", "");
	assert_int_equal(chmod(ours, 0640), 0);
	assert_get_of_f(tcp, NO_SECRET, USAGE_ERROR, "", ours);
	unsetenv("TALLYCTL_SECRET");
}

/* --- key rotation --- */

struct load {
	const struct cluster *c;
	pthread_t thread;
	atomic_bool stop;
	atomic_int written;
	int error;
};

static void *keep_writing(void *arg)
{
	struct load *l = arg;
	char name[200], text[20];
	for (int i = 0; !atomic_load(&l->stop) && l->error == 0; i++) {
		snprintf(name, sizeof(name), "%s/load%d", l->c->nodes[i % 3].mount, i % 10);
		snprintf(text, sizeof(text), "%d", i);
		l->error = file_write(name, text);
		atomic_store(&l->written, i + 1);
	}
	return NULL;
}

struct awaited {
	const struct cluster *c;
	int node;
	int times;
	struct load *load;
	int written;
};

/* True once the node has logged `times` reloads of its key, and the load has reached `written`
 * writes. */
static bool has_read_again(void *ctx)
{
	const struct awaited *a = ctx;
	char *text = file_load(a->c->nodes[a->node].log, &(size_t){0});
	int times = 0;
	for (const char *at = text; at && (at = strstr(at, ": reloaded")); at++)
		times++;
	free(text);
	return times == a->times && atomic_load(&a->load->written) >= a->written;
}

/* Points the secret's path at a new file, as systems do that distribute keys by symbolic links. */
static void write_key(const struct cluster *c, int step, const char *content)
{
	char file[128], link[128];
	snprintf(file, sizeof(file), "%s.%d", c->secret, step);
	snprintf(link, sizeof(link), "%s.link", c->secret);
	assert_int_equal(file_write(file, content), 0);
	assert_int_equal(chmod(file, 0600), 0);
	assert_int_equal(symlink(file, link), 0);
	assert_int_equal(rename(link, c->secret), 0);
}

/* Makes each node reread the secret in turn, while the later nodes still have the previous keys. */
static void change_key(struct cluster *c, struct load *l, int step, const char *content)
{
	write_key(c, step, content);
	for (int i = 0; i < c->count; i++) {
		assert_int_equal(kill(c->nodes[i].pid, SIGHUP), 0);
		struct awaited a = {c, i, step, l, atomic_load(&l->written) + 20};
		if (!wait_until(has_read_again, &a, CLUSTER_WAIT_MS))
			cluster_fail(
				"%s has not read its key again, or writing has stopped: error %d",
				c->nodes[i].name, l->error);
		assert_get_of_f(formatted("127.0.0.1:%d", c->nodes[N1].client_port), c->secret,
				SUCCEEDS, "value", "");
	}
}

/* A key file may have two keys, of which the first is used for sending. The three steps add the new
 * key, put it first, and remove the old one. */
static void secret_is_rotated_under_load_without_a_failed_request(void **state)
{
	(void)state;
	struct cluster *c = new_cluster_with_secret(3);
	c->nodes[N1].client_port = free_port();
	write_key(c, 0, "what all of us know\n");
	cluster_start(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "value"), 0);
	struct load l = {.c = c};
	assert_int_equal(pthread_create(&l.thread, NULL, keep_writing, &l), 0);
	change_key(c, &l, 1, "what all of us know\nwhat we shall all know\n");
	change_key(c, &l, 2, "what we shall all know\nwhat all of us know\n");
	change_key(c, &l, 3, "what we shall all know\n");
	atomic_store(&l.stop, true);
	pthread_join(l.thread, NULL);
	assert_int_equal(l.error, 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(node_status_number(c, i, "frames_forged"), 0);
	assert_int_equal(node_status_number(c, N1, "requests_refused"), 0);
}

/* --- host names --- */

/* Replaces /etc/hosts in a private mount namespace. DNS gives no answers, because nothing listens
 * at the configured name server. */
static void use_hosts(struct cluster *c, const char *hosts)
{
	const char *file = path("%s/hosts", c->dir), *resolver = path("%s/resolv.conf", c->dir);
	assert_int_equal(file_write(file, hosts), 0);
	if (access(resolver, F_OK) == 0)
		return;
	assert_int_equal(
		file_write(resolver, "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n"), 0);
	assert_int_equal(unshare(CLONE_NEWNS), 0);
	assert_int_equal(mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_int_equal(mount(file, "/etc/hosts", NULL, MS_BIND, NULL), 0);
	assert_int_equal(mount(resolver, "/etc/resolv.conf", NULL, MS_BIND, NULL), 0);
}

static int forget_hosts(void **state)
{
	umount2("/etc/hosts", MNT_DETACH);
	umount2("/etc/resolv.conf", MNT_DETACH);
	return cluster_teardown(state);
}

/* nanomsg refuses names with an underscore, which containers often have. */
static void unresolvable_member_name_is_reported_until_it_resolves(void **state)
{
	(void)state;
	struct cluster *c = new_cluster_with_secret(3);
	for (int i = 0; i < 3; i++)
		snprintf(c->nodes[i].host, sizeof(c->nodes[i].host), "app_n%d_1", i + 1);
	use_hosts(c, "127.0.0.1 localhost app_n1_1 app_n2_1\n");
	node_spawn(c, N1);
	node_spawn(c, N2);
	node_await_mount(c, N1);
	node_await_mount(c, N2);
	assert_replicates(c, N1, N2, "by name");
	struct said why = {c, N1, "does not resolve"};
	if (!wait_until(health_contains, &why, CLUSTER_WAIT_MS))
		cluster_fail("the health of n1 does not tell of the name without an address");
	/* The third name gets an address, and the other nodes notice. */
	use_hosts(c, "127.0.0.1 localhost app_n1_1 app_n2_1 app_n3_1\n");
	node_start(c, N3);
	cluster_leader(c);
	assert_true(file_is(path("%s/f", c->nodes[N3].mount), "by name"));
	why.what = "ok";
	assert_true(wait_until(health_contains, &why, CLUSTER_WAIT_MS));
}

#define CROWD 1200
#define FEW_DESCRIPTORS 1024

/* Opens up to CROWD connections that send nanomsg's greeting and nothing more. Returns their
 * number, which is smaller if the node runs out of descriptors. */
static int open_idle_connections(int port, int *fds)
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	static const uint8_t greeting[8] = {0, 'S', 'P', 0, 0, 0x50, 0, 0};
	at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	for (int i = 0; i < CROWD; i++) {
		fds[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
		struct pollfd answered = {.fd = fds[i], .events = POLLIN};
		if (fds[i] < 0 || connect(fds[i], (struct sockaddr *)&at, sizeof(at)) != 0 ||
		    write(fds[i], greeting, sizeof(greeting)) != sizeof(greeting) ||
		    poll(&answered, 1, 2000) != 1)
			return i + 1;
	}
	return CROWD;
}

/* Both nodes are needed for the quorum, and both must open new log segments. Each gets more
 * connections than it may have descriptors. 20 MiB of writes exceed a segment. */
static void flood_of_idle_connections_does_not_stop_the_cluster(void **state)
{
	(void)state;
	static int fds[2][CROWD];
	static char megabyte[1 << 20];
	int count[2];
	char health[256];
	const struct rlimit few = {FEW_DESCRIPTORS, FEW_DESCRIPTORS};
	struct cluster *c = new_cluster_with_secret(2);
	cluster_start(c);
	fd_limit_raise();
	for (int i = 0; i < 2; i++)
		assert_int_equal(prlimit(c->nodes[i].pid, RLIMIT_NOFILE, &few, NULL), 0);
	for (int i = 0; i < 2; i++)
		count[i] = open_idle_connections(c->nodes[i].port, fds[i]);
	memset(megabyte, 'm', sizeof(megabyte));
	for (int i = 0; i < 20; i++)
		assert_int_equal(file_put(path("%s/f%d", c->nodes[i % 2].mount, i), O_TRUNC,
					  megabyte, sizeof(megabyte)),
				 0);
	for (int i = 0; i < 2; i++) {
		assert_true(node_status_field(c, i, "health", health, sizeof(health)));
		assert_string_equal(health, "ok");
		while (count[i] > 0)
			close(fds[i][--count[i]]);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(members_with_the_same_secret_replicate_and_refuse_no_frame),
		STORY(a_node_with_another_secret_cannot_join),
		STORY(a_node_logs_that_its_key_has_quotes),
		STORY(tallyctl_needs_the_secret_over_tcp),
		STORY(flood_of_idle_connections_does_not_stop_the_cluster),
		STORY(secret_is_rotated_under_load_without_a_failed_request),
		cmocka_unit_test_teardown(unresolvable_member_name_is_reported_until_it_resolves,
					  forget_hosts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
