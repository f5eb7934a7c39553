/* cluster.c: implements the functions that cluster.h describes. */
#include "tests/lib/cluster.h"
#include "tests/lib/features.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/lag.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

/* The teardown waits this long for commands in flight. A test may have cut the nodes apart. */
#define COMMIT_MS 5000
/* No test that uses locks sets a longer timeout= than this. */
#define LONGEST_TIMEOUT_MS 60000

#define FUSE_MAGIC 0x65735546
#define ARGV_MAX 16
/* Removes the directory $0, in which `init` and `join` may have left immutable mount points. */
#define DIR_REMOVE_SCRIPT                                                                          \
	"rm -rf --one-file-system \"$0\" 2>/dev/null || { "                                        \
	"find \"$0\" -xdev -type d -empty -exec chattr -f -i {} +; "                               \
	"rm -rf --one-file-system \"$0\"; }"

static struct cluster *live; /* The current cluster, for the signal handler and teardown. */
static bool shared;          /* True if cluster_shared has started the current cluster. */
static pid_t owner;          /* The process that has created the current cluster. */

static void remove_test_directory(const char *dir)
{
	struct run_result r;

	run_shell(&r, "sh -c '%s' '%s'", DIR_REMOVE_SCRIPT, dir);
	fputs(r.err, stderr);
	run_result_free(&r);
}

static void end_now(int sig)
{
	/* A child has this handler too, until it executes its program. */
	if (getpid() != owner)
		live = NULL;
	for (int i = 0; live && i < live->count; i++) {
		if (live->nodes[i].pid > 0)
			kill(live->nodes[i].pid, SIGKILL);
		umount2(live->nodes[i].mount, MNT_DETACH);
		/* A test may have mounted a separate disk on the data directory. */
		umount2(live->nodes[i].data, MNT_DETACH);
	}
	if (live && live->on_end)
		live->on_end();
	/* Only fork and exec are async-signal-safe. */
	if (live && fork() == 0) {
		execl("/bin/sh", "sh", "-c", DIR_REMOVE_SCRIPT, live->dir, (char *)NULL);
		_exit(127);
	}
	signal(sig, SIG_DFL);
	raise(sig);
}

bool cluster_can_mount(void)
{
	const char *why = getenv("TEST_NO_MOUNT");
	return !why || !*why;
}

void skip_unless_mounts_work(void)
{
	if (cluster_can_mount())
		return;
	printf("# needs a mount\n");
	skip();
}

int scaled_count(int full)
{
	const char *scale = getenv("TEST_SCALE");
	int by = scale ? (int)strtoull(scale, NULL, 10) : 1;
	return by > 1 && full / by > 0 ? full / by : by > 1 ? 1 : full;
}

int cluster_add_node(struct cluster *c)
{
	char dir[sizeof(c->dir)];
	assert_true(c->count < CLUSTER_NODES_MAX);
	const int i = c->count++;
	struct cluster_node *n = &c->nodes[i];
	memcpy(dir, c->dir, sizeof(dir));
	snprintf(n->name, sizeof(n->name), "n%d", i + 1);
	snprintf(n->data, sizeof(n->data), "%s/data%d", dir, i + 1);
	snprintf(n->mount, sizeof(n->mount), "%s/mnt%d", dir, i + 1);
	snprintf(n->log, sizeof(n->log), "%s/log%d", dir, i + 1);
	snprintf(n->host, sizeof(n->host), "127.0.0.1");
	assert_int_equal(mkdir(n->data, 0700), 0);
	assert_int_equal(mkdir(n->mount, 0755), 0);
	return i;
}

/* Tells the reader of a failed program's output which logs belong to the running test. */
static void name_logs(const struct cluster *c)
{
	if (!getenv("TEST_LOGS"))
		return;
	printf("# logs: %s-*\n", strrchr(c->dir, '/') + 1);
	fflush(stdout);
}

struct cluster *cluster_new(int count, const char *options)
{
	const char *tmp = getenv("TMPDIR");
	char dir[sizeof(((struct cluster *)0)->dir)];
	lag_prepare();
	if (shared)
		assert_int_equal(cluster_teardown(NULL), 0);
	struct cluster *c = calloc(1, sizeof(*c));
	assert_non_null(c);
	assert_null(live);
	snprintf(dir, sizeof(dir), "%s/tally-XXXXXX", tmp && strlen(tmp) < 64 ? tmp : "/tmp");
	assert_non_null(mkdtemp(dir));
	memcpy(c->dir, dir, sizeof(dir));
	name_logs(c);
	snprintf(c->options, sizeof(c->options), "%s", options ? options : "");
	for (int i = 0; i < count; i++)
		c->nodes[cluster_add_node(c)].port = count > 1 ? free_port() : 0;
	live = c;
	owner = getpid();
	static const int ends[] = {SIGINT, SIGTERM, SIGHUP, SIGABRT};
	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++)
		signal(ends[i], end_now);
	return c;
}

/* Returns the path of the cluster's key file, and creates the file on first use. */
static const char *key_file(const struct cluster *c)
{
	const char *file = path("%s/secret", c->dir);
	if (access(file, F_OK) != 0) {
		assert_int_equal(file_write(file, "what all of us know\n"), 0);
		assert_int_equal(chmod(file, 0600), 0);
	}
	return file;
}

const char *cluster_secret(struct cluster *c)
{
	size_t at = strlen(c->options);
	snprintf(c->secret, sizeof(c->secret), "%s", key_file(c));
	snprintf(c->options + at, sizeof(c->options) - at, "%ssecret=%s", at ? "," : "", c->secret);
	return c->secret;
}

void cluster_preload(struct cluster *c, const char *name)
{
	const char *asan = getenv("ASAN_OPTIONS");
	if (asan)
		setenv("ASAN_OPTIONS", formatted("%s:verify_asan_link_order=0", asan), 1);
	snprintf(c->preload, sizeof(c->preload), "%s", preload_library(name));
}

void cluster_start(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		node_spawn(c, i);
	for (int i = 0; i < c->count; i++)
		node_await_mount(c, i);
	cluster_leader(c);
}

struct cluster *cluster_up(int count, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, options);
	cluster_start(c);
	return c;
}

struct cluster *cluster_shared(int count, const char *options)
{
	if (shared && live->count == count && strcmp(live->options, options ? options : "") == 0) {
		name_logs(live);
		cluster_settle(live);
		return live;
	}
	cluster_up(count, options);
	shared = true;
	return live;
}

void node_argv(const struct cluster *c, int i, const char **argv)
{
	char options[2048];
	const struct cluster_node *n = &c->nodes[i];
	size_t at = (size_t)snprintf(options, sizeof(options), "name=%s", n->name);
	if (n->cluster[0])
		at += (size_t)snprintf(options + at, sizeof(options) - at, ",cluster=%s",
				       n->cluster);
	int members = 0;
	while (!n->mirror && members < c->count && !c->nodes[members].mirror)
		members++;
	for (int m = 0; !n->cluster[0] && members > 1 && m < members; m++)
		at += (size_t)snprintf(options + at, sizeof(options) - at, "%s%s=%s:%d",
				       m == 0 ? ",cluster=" : "/", c->nodes[m].name,
				       c->nodes[m].host, c->nodes[m].port);
	if (n->client_port)
		at += (size_t)snprintf(options + at, sizeof(options) - at, ",client=%s:%d", n->host,
				       n->client_port);
	if (n->nomount)
		at += (size_t)snprintf(options + at, sizeof(options) - at, ",nomount");
	if (c->options[0] && !n->mirror)
		at += (size_t)snprintf(options + at, sizeof(options) - at, ",%s", c->options);
	if (n->options[0])
		at += (size_t)snprintf(options + at, sizeof(options) - at, ",%s", n->options);
	/* Without secret=, a member would create a key file in /var/lib or in HOME. */
	if ((strstr(options, ",cluster=") || strstr(options, ",listen=")) &&
	    !strstr(options, ",secret="))
		snprintf(options + at, sizeof(options) - at, ",secret=%s", key_file(c));
	int k = 0;
	if (n->netns[0]) {
		/* `ip netns exec` would create a mount namespace, which hides the mount from the
		 * test. */
		argv[k++] = "nsenter";
		argv[k++] = formatted("--net=%s", n->netns);
		argv[k++] = "--";
	}
	if (c->preload[0]) {
		argv[k++] = "env";
		argv[k++] = formatted("LD_PRELOAD=%s", preload_list(c->preload));
		argv[k++] = path("WRONG_CLOCK=%s/clock%d", c->dir, i);
	}
	argv[k++] = tallyfs_binary();
	argv[k++] = n->data;
	if (!n->nomount)
		argv[k++] = n->mount;
	argv[k++] = "-f";
	argv[k++] = "-o";
	argv[k++] = intern(options);
	argv[k] = NULL;
}

void node_spawn(struct cluster *c, int i)
{
	const char *argv[ARGV_MAX];
	node_argv(c, i, argv);
	c->nodes[i].pid = run_spawn(argv, c->nodes[i].log);
	c->nodes[i].stopped = false;
	if (c->nodes[i].pid < 0) {
		c->nodes[i].pid = 0;
		cluster_fail("cannot start %s", c->nodes[i].name);
	}
}

bool mount_answers(const char *mount)
{
	struct statfs st;
	return statfs(mount, &st) == 0 && st.f_type == FUSE_MAGIC;
}

struct starting {
	struct cluster *c;
	int i;
	bool ended;
};

static bool node_ready(void *ctx)
{
	struct starting *s = ctx;
	const struct cluster_node *n = &s->c->nodes[s->i];
	int status;
	s->ended = waitpid(n->pid, &status, WNOHANG) != 0;
	return s->ended ||
	       (n->nomount ? access(path("%s/ctl", n->data), F_OK) == 0 : mount_answers(n->mount));
}

void node_await_mount(struct cluster *c, int i)
{
	struct starting s = {.c = c, .i = i};
	bool ready = wait_until(node_ready, &s, CLUSTER_WAIT_MS);
	if (s.ended)
		c->nodes[i].pid = 0;
	if (!ready || s.ended)
		cluster_fail("%s %s", c->nodes[i].name,
			     s.ended ? "ended at its start" : "did not mount in time");
	lag_check(c->nodes[i].pid);
}

void node_start(struct cluster *c, int i)
{
	node_spawn(c, i);
	node_await_mount(c, i);
}

void node_kill(struct cluster *c, int i)
{
	struct cluster_node *n = &c->nodes[i];
	int status;
	if (n->pid <= 0)
		return;
	kill(n->pid, SIGKILL);
	await_child_exit(n->pid, CLUSTER_END_MS, &status);
	n->pid = 0;
	n->stopped = false;
	if (n->nomount)
		/* Otherwise node_await_mount would take the stale socket for the next daemon's. */
		unlink(path("%s/ctl", n->data));
}

/* Waits for the daemon to exit, and returns true. On timeout, kills it and returns false. */
static bool node_reap(struct cluster_node *n, int limit_ms, int *status)
{
	bool ended = await_child_exit(n->pid, limit_ms, status);
	if (!ended) {
		kill(n->pid, SIGKILL);
		await_child_exit(n->pid, CLUSTER_END_MS, status);
	}
	n->pid = 0;
	return ended;
}

int node_terminate(struct cluster *c, int i)
{
	int status = -1;
	kill(c->nodes[i].pid, SIGTERM);
	if (!node_reap(&c->nodes[i], CLUSTER_END_MS, &status))
		cluster_fail("%s did not end after SIGTERM", c->nodes[i].name);
	return status;
}

/* Returns true if some threads of the process have stopped, and all others wait in the kernel
 * (state D). Those stop before they run again. */
static bool threads_rest(pid_t pid)
{
	char pattern[64], line[64], state;
	glob_t threads = {0};
	size_t stopped = 0, waiting = 0;

	snprintf(pattern, sizeof(pattern), "/proc/%d/task/*/status", (int)pid);
	glob(pattern, 0, NULL, &threads);
	for (size_t i = 0; i < threads.gl_pathc; i++) {
		FILE *status = fopen(threads.gl_pathv[i], "re");
		state = 0;
		while (status && !state && fgets(line, sizeof(line), status))
			sscanf(line, "State: %c", &state);
		stopped += state == 'T';
		waiting += state == 'D';
		if (status)
			fclose(status);
	}
	bool rest = stopped > 0 && stopped + waiting == threads.gl_pathc;
	globfree(&threads);
	return rest;
}

/* waitid(2) alone is not enough. A notification can wait in the kernel for a caller who waits for
 * the stopped daemon, and its thread then never stops. */
static bool has_stopped(void *ctx)
{
	const struct cluster_node *n = ctx;
	siginfo_t info = {0};
	waitid(P_PID, (id_t)n->pid, &info, WSTOPPED | WNOHANG);
	return info.si_pid == n->pid || threads_rest(n->pid);
}

void node_pause(struct cluster *c, int i)
{
	struct cluster_node *n = &c->nodes[i];
	kill(n->pid, SIGSTOP);
	/* The daemon's threads stop one after another. Until the last has stopped, the daemon may
	 * still answer its peers. */
	bool stopped = wait_until(has_stopped, n, CLUSTER_WAIT_MS);
	n->stopped = true;
	if (!stopped)
		cluster_fail("%s did not stop", n->name);
}

void node_resume(struct cluster *c, int i)
{
	kill(c->nodes[i].pid, SIGCONT);
	c->nodes[i].stopped = false;
}

bool node_status_field(const struct cluster *c, int i, const char *field, char *out, size_t size)
{
	char text[8192], name[PATH_MAX];
	const struct cluster_node *n = &c->nodes[i];
	size_t length = strlen(field);
	if (n->pid <= 0 || n->stopped || !mount_answers(n->mount))
		return false;
	/* Wait loops call this function repeatedly, so it uses a local buffer instead of path(). */
	snprintf(name, sizeof(name), "%s/@status", n->mount);
	if (file_read(name, text, sizeof(text)) < 0)
		return false;
	for (char *line = text, *end; line && *line; line = end ? end + 1 : NULL) {
		end = strchr(line, '\n');
		if (end)
			*end = '\0';
		if (strncmp(line, field, length) == 0 && strncmp(line + length, ": ", 2) == 0) {
			snprintf(out, size, "%s", line + length + 2);
			return true;
		}
	}
	return false;
}

struct health_wait {
	const struct cluster *c;
	int node;
	const char *words;
};

static bool health_has(void *ctx)
{
	const struct health_wait *w = ctx;
	char health[320];

	return node_status_field(w->c, w->node, "health", health, sizeof(health)) &&
	       strstr(health, w->words);
}

void node_await_health(struct cluster *c, int i, const char *words)
{
	if (!wait_until(health_has, &(struct health_wait){c, i, words}, CLUSTER_WAIT_MS))
		cluster_fail("the health of n%d lacks '%s'", i + 1, words);
}

uint64_t node_status_number(const struct cluster *c, int i, const char *field)
{
	char text[64];
	char *end;
	if (!node_status_field(c, i, field, text, sizeof(text)))
		cluster_fail("@status of %s has no %s", c->nodes[i].name, field);
	uint64_t value = strtoull(text, &end, 10);
	if (end == text || *end)
		cluster_fail("@status of %s: %s is not a number: %s", c->nodes[i].name, field,
			     text);
	return value;
}

struct leading {
	const struct cluster *c;
	int leader;
};

static bool runs(const struct cluster_node *n)
{
	return n->pid > 0 && !n->stopped;
}

/* Returns true if all running, mounted nodes name the same running node as leader. If that node is
 * mounted, it must also report the role "leader". */
static bool leader_known(void *ctx)
{
	struct leading *l = ctx;
	char text[64];
	int votes[CLUSTER_NODES_MAX] = {0};
	int voters = 0;
	l->leader = -1;
	for (int i = 0; i < l->c->count; i++) {
		if (!runs(&l->c->nodes[i]) || l->c->nodes[i].nomount || l->c->nodes[i].mirror)
			continue;
		voters++;
		if (!node_status_field(l->c, i, "leader", text, sizeof(text)))
			return false;
		for (int k = 0; k < l->c->count; k++)
			votes[k] += strcmp(text, l->c->nodes[k].name) == 0;
	}
	for (int k = 0; k < l->c->count; k++) {
		const struct cluster_node *n = &l->c->nodes[k];
		if (votes[k] != voters || !runs(n))
			continue;
		if (n->nomount || (node_status_field(l->c, k, "role", text, sizeof(text)) &&
				   strcmp(text, "leader") == 0))
			l->leader = k;
	}
	return l->leader >= 0;
}

int cluster_leader(struct cluster *c)
{
	struct leading l = {.c = c};
	bool mounted = false;
	for (int i = 0; i < c->count; i++)
		mounted = mounted || (c->nodes[i].pid > 0 && !c->nodes[i].nomount);
	if (!mounted)
		return -1;
	if (!wait_until(leader_known, &l, CLUSTER_WAIT_MS))
		cluster_fail("no leader in time");
	return l.leader;
}

static bool all_agree(void *ctx)
{
	const struct cluster *c = ctx;
	char first[2][64] = {"", ""};
	for (int i = 0; i < c->count; i++) {
		char applied[64];
		char revision[64];
		if (c->nodes[i].pid <= 0 || c->nodes[i].stopped || c->nodes[i].nomount ||
		    c->nodes[i].mirror)
			continue;
		if (!node_status_field(c, i, "applied_index", applied, sizeof(applied)) ||
		    !node_status_field(c, i, "revision", revision, sizeof(revision)))
			return false;
		if (first[0][0] &&
		    (strcmp(first[0], applied) != 0 || strcmp(first[1], revision) != 0))
			return false;
		snprintf(first[0], sizeof(first[0]), "%s", applied);
		snprintf(first[1], sizeof(first[1]), "%s", revision);
	}
	return true;
}

void cluster_await_same_index(struct cluster *c)
{
	if (!wait_until(all_agree, c, CLUSTER_WAIT_MS))
		cluster_fail("the nodes do not agree in time");
}

/* What one reading of @metrics shows. */
struct progress {
	bool settled;
	long long applied, logged, commands, requests;
};

/* Returns -1 if the text lacks the metric. */
static long long metric(const char *text, const char *name)
{
	char start[64];
	const int length = snprintf(start, sizeof(start), "\ntallyfs_%s ", name);
	const char *line = strstr(text, start);
	return line ? strtoll(line + length, NULL, 10) : -1;
}

static struct progress progress_of(const struct cluster_node *n)
{
	static char text[1 << 20];
	char name[PATH_MAX];
	snprintf(name, sizeof(name), "%s/@metrics", n->mount);
	if (!mount_answers(n->mount) || file_read(name, text, sizeof(text)) <= 0)
		return (struct progress){0};
	return (struct progress){.settled = metric(text, "settled") == 1,
				 .applied = metric(text, "raft_applied_index"),
				 .logged = metric(text, "raft_last_index"),
				 .commands = metric(text, "pending_commands"),
				 .requests = metric(text, "fuse_requests_in_flight")};
}

static const char *progress_text(const struct cluster_node *n)
{
	const struct progress p = progress_of(n);
	return formatted("\n%s: settled %d, applied %lld of %lld, %lld commands, %lld requests",
			 n->name, p.settled, p.applied, p.logged, p.commands, p.requests);
}

static bool is_settled(void *node)
{
	return progress_of(node).settled;
}

void node_settle(struct cluster *c, int i)
{
	if (!wait_until(is_settled, &c->nodes[i], CLUSTER_WAIT_MS))
		cluster_fail("a node does not settle:%s", progress_text(&c->nodes[i]));
}

static bool is_mounted_member(const struct cluster_node *n)
{
	return runs(n) && !n->nomount && !n->mirror;
}

/* One pass is enough, because only a new entry can give work to a member that has settled. */
static bool members_are_settled(void *ctx)
{
	const struct cluster *c = ctx;
	long long index = -1;
	for (int i = 0; i < c->count; i++) {
		if (!is_mounted_member(&c->nodes[i]))
			continue;
		const struct progress p = progress_of(&c->nodes[i]);
		if (!p.settled || p.logged < 0 || p.applied < p.logged ||
		    (index >= 0 && p.applied != index))
			return false;
		index = p.applied;
	}
	return true;
}

void cluster_settle(struct cluster *c)
{
	if (!wait_until(members_are_settled, c, CLUSTER_WAIT_MS)) {
		const char *text = "";
		for (int i = 0; i < c->count; i++)
			if (is_mounted_member(&c->nodes[i]))
				text = formatted("%s%s", text, progress_text(&c->nodes[i]));
		cluster_fail("the members do not settle:%s", text);
	}
	for (int i = 0; i < c->count; i++) {
		if (!c->nodes[i].mirror || !runs(&c->nodes[i]))
			continue;
		mirror_sync(c, i);
		if (!c->nodes[i].nomount)
			node_settle(c, i);
	}
}

/* Detaches every mount below the cluster's directory, the deepest first. */
static void unmount_below(const char *dir)
{
	char line[1024];
	char where[16][512];
	int count = 0;
	FILE *f = fopen("/proc/self/mounts", "re");
	while (f && count < 16 && fgets(line, sizeof(line), f))
		if (sscanf(line, "%*s %511s", where[count]) == 1 &&
		    strncmp(where[count], dir, strlen(dir)) == 0)
			count++;
	if (f)
		fclose(f);
	while (count > 0)
		umount2(where[--count], MNT_DETACH);
}

static bool log_complains(const struct cluster_node *n)
{
	static const char *const signs[] = {"ERROR: AddressSanitizer", "ERROR: LeakSanitizer",
					    "WARNING: ThreadSanitizer",
					    "runtime error:", "Assertion"};
	size_t size;
	bool bad = false;
	char *text = file_load(n->log, &size);
	for (size_t i = 0; text && i < sizeof(signs) / sizeof(signs[0]); i++)
		bad = bad || strstr(text, signs[i]) != NULL;
	if (bad)
		fprintf(stderr, "--- log of %s:\n%s\n", n->name, text);
	free(text);
	return bad;
}

static bool nothing_left(void *ctx)
{
	return find_daemon_by_argument(ctx) == 0;
}

/* Returns true unless a majority is running and a mount has commands in flight. The mounts are read
 * by another process, because a failed test can leave a mount hanging. */
static bool all_committed(void *ctx)
{
	const struct cluster *c = ctx;
	int members = 0, running = 0;
	bool busy = false;
	for (int i = 0; i < c->count; i++) {
		members += !c->nodes[i].mirror;
		running += !c->nodes[i].mirror && runs(&c->nodes[i]);
	}
	for (int i = 0; members > 1 && running > members / 2 && i < c->count && !busy; i++) {
		char name[PATH_MAX];
		struct run_result r;
		if (!runs(&c->nodes[i]) || c->nodes[i].nomount || c->nodes[i].mirror)
			continue;
		snprintf(name, sizeof(name), "%s/@metrics", c->nodes[i].mount);
		const char *const argv[] = {"grep", "-q", "^tallyfs_pending_commands [1-9]", name,
					    NULL};
		run_command(&r, argv, NULL, 0, COMMIT_MS);
		busy = r.status == 0;
		run_result_free(&r);
	}
	return !busy;
}

/* A daemon that has used locks revokes their lease when it stops. If the other members exit first,
 * it waits for timeout= or lock_ttl=, whichever is shorter. The default of lock_ttl= is less than
 * CLUSTER_END_MS, but a test that sets the option needs more time. */
static int teardown_limit_ms(const struct cluster *c, int i)
{
	const bool sets_ttl =
		strstr(c->options, "lock_ttl=") || strstr(c->nodes[i].options, "lock_ttl=");
	return CLUSTER_END_MS + (sets_ttl ? LONGEST_TIMEOUT_MS : 0);
}

int cluster_teardown(void **state)
{
	struct cluster *c = live;
	int bad = 0;
	int status;
	(void)state;
	if (!c)
		return 0;
	/* A mount publishes some changes after close(2) has returned. If its peers ended first, its
	 * daemon would wait timeout= for a majority. */
	wait_until(all_committed, c, COMMIT_MS);
	for (int i = 0; i < c->count; i++) {
		if (c->nodes[i].pid <= 0)
			continue;
		kill(c->nodes[i].pid, SIGTERM);
		kill(c->nodes[i].pid, SIGCONT);
	}
	for (int i = 0; i < c->count; i++) {
		if (c->nodes[i].pid <= 0)
			continue;
		if (!node_reap(&c->nodes[i], teardown_limit_ms(c, i), &status) || status != 0) {
			fprintf(stderr, "%s did not end well after SIGTERM: status %d\n",
				c->nodes[i].name, status);
			bad = -1;
		}
	}
	for (int i = 0; i < c->count; i++)
		end_keeper(c->nodes[i].data);
	/* A daemon that refused to start may still be exiting after it has reported the error. */
	if (!wait_until(nothing_left, c->dir, 2000)) {
		int stray = find_daemon_by_argument(c->dir);
		fprintf(stderr, "a daemon was left running: %d\n", stray);
		bad = -1;
		kill(stray, SIGKILL);
		umount2(c->nodes[0].mount, MNT_DETACH);
		wait_until(nothing_left, c->dir, CLUSTER_END_MS);
	}
	for (int i = 0; i < c->count; i++)
		if (log_complains(&c->nodes[i]))
			bad = -1;
	unmount_below(c->dir);
	if (c->on_end)
		c->on_end();
	remove_test_directory(c->dir);
	live = NULL;
	shared = false;
	free(c);
	return bad;
}

int cluster_leave(void **state)
{
	struct run_result r;
	if (!shared)
		return cluster_teardown(state);
	/* The last node lists the tree, so the other nodes must first publish what they hold. */
	wait_until(all_committed, live, COMMIT_MS);
	run_shell(&r, "find %s -mindepth 1 -delete", live->nodes[live->count - 1].mount);
	const int status = r.status;
	fputs(r.err, stderr);
	run_result_free(&r);
	if (status == 0)
		return 0;
	fprintf(stderr, "cannot empty the shared cluster: status %d\n", status);
	cluster_teardown(state);
	return -1;
}

void cluster_fail(const char *format, ...)
{
	/* fail_msg would cut a long message. */
	va_list args;
	va_start(args, format);
	fputs("ERROR: ", stderr);
	vfprintf(stderr, format, args);
	fputs("\n", stderr);
	va_end(args);
	for (int i = 0; live && i < live->count; i++) {
		struct run_result r;
		const char *const argv[] = {"tail", "-n", "15", live->nodes[i].log, NULL};
		run_command(&r, argv, NULL, 0, 5000);
		fprintf(stderr, "--- end of the log of %s:\n%s", live->nodes[i].name, r.out);
		run_result_free(&r);
	}
	fail();
}
