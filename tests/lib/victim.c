/* victim.c: implements the functions that victim.h describes. */
#include "tests/lib/victim.h"

#include "tests/lib/netns.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct victim victim;

static sem_t job_wanted, job_done;
static void (*job)(void);

static struct cluster_node *node(void)
{
	return &victim.cluster->nodes[victim.node];
}

static void *starter_run(void *arg)
{
	if (unshare(CLONE_FILES) != 0)
		abort();
	for (sem_post(&job_done); sem_wait(&job_wanted) == 0; sem_post(&job_done))
		job();
	return arg;
}

static void starter_do(void (*next)(void))
{
	job = next;
	sem_post(&job_wanted);
	sem_wait(&job_done);
}

void victim_choose(struct cluster *c, int index)
{
	static pthread_t starter;
	static bool runs;

	victim.cluster = c;
	victim.node = index;
	if (runs)
		return;
	runs = true;
	assert_int_equal(sem_init(&job_wanted, 0, 0) | sem_init(&job_done, 0, 0), 0);
	assert_int_equal(pthread_create(&starter, NULL, starter_run, NULL), 0);
	sem_wait(&job_done);
}

static void spawn(void)
{
	const char *today = tallyfs_binary(), *asan = getenv("ASAN_OPTIONS");
	const char *argv[20] = {
		"env",
		formatted("LD_PRELOAD=%s",
			  preload_list(build_file("tests/cluster/breakpoints.so"))),
		formatted("ASAN_OPTIONS=%s:verify_asan_link_order=0", asan ? asan : "")};

	node_argv(victim.cluster, victim.node, argv + 3);
	for (const char **word = argv; *word; word++) {
		if (victim.program && strcmp(*word, today) == 0)
			*word = victim.program;
		if (victim.debug && strcmp(*word, "-f") == 0)
			*word = "-d";
	}
	node()->pid = run_spawn(argv, node()->log);
}

void victim_spawn(void)
{
	starter_do(spawn);
	assert_true(node()->pid > 0);
}

static int other;

static void spawn_other(void)
{
	struct cluster_node *n = &victim.cluster->nodes[other];
	const char *argv[16];

	node_argv(victim.cluster, other, argv);
	argv[0] = victim.program ? victim.program : argv[0];
	n->pid = run_spawn(argv, n->log);
}

void victim_spawn_other(int index)
{
	other = index;
	starter_do(spawn_other);
	assert_true(victim.cluster->nodes[index].pid > 0);
}

void victim_start(void)
{
	victim_spawn();
	node_await_mount(victim.cluster, victim.node);
}

static void start_all(void)
{
	int count = victim.cluster->count;

	for (int i = 1; i < count; i++)
		victim_spawn_other(i);
	victim_start();
	for (int i = 1; i < count; i++)
		node_await_mount(victim.cluster, i);
	cluster_leader(victim.cluster);
}

void victim_cluster_up(int count, const char *options)
{
	skip_unless_mounts_work();
	victim_choose(cluster_new(count, options), 0);
	start_all();
}

void victim_up_on_hosts(const char *options, const char *own)
{
	victim_choose(netns_cluster(3, options), 0);
	snprintf(node()->options, sizeof(node()->options), "%s", own);
	start_all();
}

const char *previous_tallyfs(void)
{
	const char *given = getenv("TALLYFS_PREVIOUS");
	const char *program =
		given && *given ? path("%s/tallyfs", given) : build_file("previous/tallyfs");

	if (access(program, X_OK) < 0) {
		printf("# skip: the programs of 0.9.0 are missing: make previous\n");
		skip();
	}
	return program;
}

void victim_up_previous(int count, const char *options)
{
	victim.program = previous_tallyfs();
	victim_cluster_up(count, options);
	victim.program = NULL;
}

static void breakpoints_clear(void)
{
	glob_t all = {0};

	glob(formatted("%s.*", node()->data), 0, NULL, &all);
	for (size_t i = 0; i < all.gl_pathc; i++)
		unlink(all.gl_pathv[i]);
	globfree(&all);
}

int victim_teardown(void **state)
{
	if (victim.cluster)
		breakpoints_clear();
	victim = (struct victim){0};
	return cluster_teardown(state);
}

void victim_kill(void)
{
	node_kill(victim.cluster, victim.node);
	breakpoints_clear();
}

void victim_kill_and_restart(void)
{
	victim_kill();
	victim_start();
}

void victim_restart(const char *options)
{
	assert_int_equal(node_terminate(victim.cluster, victim.node), 0);
	snprintf(node()->options, sizeof(node()->options), "%s", options);
	victim_start();
}

static const char *shell_script;
static struct run_result shell_result;

static void run_script(void)
{
	run_shell(&shell_result, "ctl='%s --endpoints %s'; %s", tallyctl_binary(),
		  victim.cluster->nodes[other].data, shell_script);
}

const char *victim_shell(int index, const char *script)
{
	other = index;
	shell_script = script;
	starter_do(run_script);
	if (shell_result.status != 0)
		fail_msg("%s: %s", script, shell_result.err);
	const char *out = formatted("%s", shell_result.out);
	run_result_free(&shell_result);
	return out;
}

void victim_ctl(int index, const char *words)
{
	victim_shell(index, formatted("$ctl %s", words));
}

void victim_link(int host, enum link_state state)
{
	victim_shell(host, formatted("ip -n %s link set eth0 %s", netns_name(host),
				     state == LINK_UP ? "up" : "down"));
}

const char *victim_path(const char *name)
{
	return path("%s/%s", node()->mount, name);
}

const char *other_node_path(const char *name)
{
	const struct cluster *c = victim.cluster;

	return path("%s/%s", c->nodes[(victim.node + 1) % c->count].mount, name);
}

int victim_log_count(const char *words)
{
	char *log = file_load(node()->log, &(size_t){0});
	int count = 0;

	for (const char *at = log; at && (at = strstr(at, words)); at++)
		count++;
	free(log);
	return count;
}

struct wanted {
	const char *words;
	int count;
};

static bool is_logged(void *ctx)
{
	const struct wanted *w = ctx;

	return victim_log_count(w->words) >= w->count;
}

void victim_await_log(const char *words, int count)
{
	if (!wait_until(is_logged, &(struct wanted){words, count}, CLUSTER_WAIT_MS))
		fail_msg("the log lacks: %s", words);
}

/* --- Breakpoints --- */

static const char *file_of(const char *point)
{
	return formatted("%s.%s", node()->data, point);
}

void breakpoint_set(const char *point)
{
	skip_unless_preload_works();
	assert_int_equal(file_put(file_of(point), O_EXCL, "", 0), 0);
}

static bool has_bytes(void *name)
{
	struct stat st;

	return stat(name, &st) == 0 && st.st_size > 0;
}

void breakpoint_await(const char *point)
{
	if (!wait_until(has_bytes, (void *)file_of(point), CLUSTER_WAIT_MS))
		fail_msg("the daemon does not come to the point %s", point);
}

void breakpoint_clear(const char *point)
{
	assert_int_equal(unlink(file_of(point)), 0);
}

/* --- Calls --- */

int must_open(const char *name, int flags)
{
	int fd = open(name, flags | O_CLOEXEC, 0644);

	if (fd < 0)
		fail_msg("%s: %s", name, strerror(errno));
	return fd;
}

int negative_errno(long returned)
{
	return returned < 0 ? -errno : 0;
}

int write_text(int fd, const char *text)
{
	ssize_t written = write(fd, text, strlen(text));

	return written < 0 ? -errno : (size_t)written == strlen(text) ? 0 : -EMSGSIZE;
}

static int call_make(const struct blocked_call *call)
{
	switch (call->kind) {
	case CALL_WRITE:
		return write_text(call->fd, call->text);
	case CALL_FSYNC:
		return negative_errno(fsync(call->fd));
	case CALL_CLOSE:
		return negative_errno(close(call->fd));
	case CALL_RENAME:
		return negative_errno(rename(call->text, call->to));
	case CALL_LINK:
		return negative_errno(link(call->text, call->to));
	case CALL_FUNCTION:
		return call->function(call->flags);
	case CALL_OPEN:
		break;
	}
	int fd = open(call->text, call->flags | O_CLOEXEC, 0644);
	return fd < 0 ? -errno : fd;
}

static void *call_run(void *arg)
{
	struct blocked_call *call = arg;

	call->result = call_make(call);
	call->returned = true;
	return NULL;
}

struct blocked_call *blocked_call_start(struct blocked_call call)
{
	struct blocked_call *copy = malloc(sizeof(*copy));

	*copy = call;
	assert_int_equal(pthread_create(&copy->thread, NULL, call_run, copy), 0);
	return copy;
}

int blocked_call_join(struct blocked_call *call)
{
	pthread_join(call->thread, NULL);
	int result = call->result;
	free(call);
	return result;
}
