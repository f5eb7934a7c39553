/* cluster.h: runs real daemons with real mounts on loopback, for tests.
 *
 * Each test creates its cluster with cluster_new, and registers cluster_teardown as its teardown.
 * The teardown lets commands in flight commit, sends SIGTERM to every running daemon, then unmounts
 * and removes everything. It fails the test if a daemon does not exit in time, or if
 * a daemon's log contains a sanitizer report. The teardown also runs after a failure. A signal that
 * ends the test program triggers a similar cleanup.
 *
 * With TEST_LAG_MS=n, the background threads of every daemon are delayed by up to n ms (see
 * tests/cluster/lag.c). A test that lacks a cluster_settle then fails on an idle machine too.
 *
 * These functions fail the running test when a wait times out. So only the main thread may call
 * them, unless their comment says otherwise. */
#ifndef TALLY_TESTS_LIB_CLUSTER_H
#define TALLY_TESTS_LIB_CLUSTER_H

#include "tests/lib/port.h"

#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#define CLUSTER_NODES_MAX 8
#define CLUSTER_WAIT_MS 30000
#define CLUSTER_END_MS 15000
#define DEFAULT_OPTIONS NULL /* As the options of a cluster or a mirror, adds none. */

struct cluster_node {
	char name[16]; /* n1, n2, ... */
	char data[128];
	char mount[128];
	char log[128];
	char options[256]; /* This node's options, in addition to the cluster's. */
	char cluster[256]; /* The value of cluster=. Empty means all nodes. */
	bool nomount;
	bool mirror;     /* True for a node that mirror_add has added (mirrors.h). */
	char host[40];   /* The address: 127.0.0.1, unless netns.h moved the node. */
	char netns[64];  /* The path of the network namespace. Empty means the test's own. */
	int port;        /* The port for peers. */
	int client_port; /* The port for clients, or 0 for none. */
	int pid;         /* 0 if the daemon is not running. */
	bool stopped;    /* Set by node_pause. */
};

struct cluster {
	char dir[96];
	char options[256]; /* The options of every node. */
	char secret[112];  /* The key file that cluster_secret created. */
	/* A library that each daemon preloads (wall_clock.h, notifications.h). Empty means
	 * none. */
	char preload[PATH_MAX];
	/* An optional callback that runs after all daemons have ended, possibly in a signal
	 * handler. */
	void (*on_end)(void);
	int count;
	struct cluster_node nodes[CLUSTER_NODES_MAX];
};

/* Returns false if tests/scripts/run.sh has found that tests can't mount here. */
bool cluster_can_mount(void);
/* Skips the running test unless cluster_can_mount. The test's teardown still runs. Don't call this
 * in a setup function, because cmocka takes a skip there for an error. */
void skip_unless_mounts_work(void);
/* Creates directories and reserves ports for `count` nodes, but starts no daemon. Only one cluster
 * may exist at a time. A single-node cluster does not listen on the network. */
struct cluster *cluster_new(int count, const char *options);
/* Creates the directories of one more node, and returns its index. */
int cluster_add_node(struct cluster *c);
/* Gives all nodes the option secret=, which client_port needs. Call this before starting them.
 * Returns the path of the key file, which is valid as long as the cluster exists. A node that
 * listens for members gets this key in any case, unless its options name another. */
const char *cluster_secret(struct cluster *c);
/* Starts every node, and waits until all are mounted and a leader is elected. */
void cluster_start(struct cluster *c);
/* Calls skip_unless_mounts_work, cluster_new and cluster_start. */
struct cluster *cluster_up(int count, const char *options);
int cluster_teardown(void **state);
/* Like cluster_up, but returns the cluster of the previous test if that test asked for the same.
 * The tree is empty, but revisions, history and counters go on. The test must inject no fault, and
 * must close its files. Its teardown is cluster_leave, and that of its group cluster_teardown. */
struct cluster *cluster_shared(int count, const char *options);
/* Empties a shared cluster for the next test. For any other cluster, it is cluster_teardown. */
int cluster_leave(void **state);

/* Fills `argv`, which must hold 16 pointers, with the command line of a node. The strings stay
 * valid as long as the cluster exists. */
void node_argv(const struct cluster *c, int i, const char **argv);
/* Starts the node's daemon, and does not wait. */
void node_spawn(struct cluster *c, int i);
/* Waits until the node's mount answers. With nomount, waits until its local endpoint exists. */
void node_await_mount(struct cluster *c, int i);
void node_start(struct cluster *c, int i);
/* Kills the daemon with SIGKILL. Any thread may call this. */
void node_kill(struct cluster *c, int i);
/* Ends the daemon with SIGTERM, and returns its exit status. */
int node_terminate(struct cluster *c, int i);
void node_pause(struct cluster *c, int i);  /* Sends SIGSTOP, and waits for the stop. */
void node_resume(struct cluster *c, int i); /* Sends SIGCONT. */

/* Reads a field of @status. Returns false if it cannot be read now. Any thread may call this. */
bool node_status_field(const struct cluster *c, int i, const char *field, char *out, size_t size);
/* Waits until the health in @status contains `words`. */
void node_await_health(struct cluster *c, int i, const char *words);
/* Returns a numeric field of @status. */
uint64_t node_status_number(const struct cluster *c, int i, const char *field);
/* Returns true if a FUSE file system is mounted at `mount` and answers. Any thread may call
 * this. */
bool mount_answers(const char *mount);
/* Waits for a leader among the nodes that run and are not stopped, and returns its index. */
int cluster_leader(struct cluster *c);
/* Waits until the daemons have finished what earlier calls have started. Use it, followed by a
 * plain assertion, wherever a test depends on background work. When it returns:
 *
 *  - closed files are released and published, and no command or request is in progress;
 *  - all running members with a mount have applied the whole log, and mirrors have caught up;
 *  - each kernel has dropped its stale names, attributes and pages, has moved the dentries of
 *    moved directories, and has raised the inotify events.
 *
 * It does not wait for what a timer starts: the writeback of an open file, a retry, an expiry,
 * compaction, or the commit to LMDB. Calls that wait for a lock or for @watch don't hold it up. */
void cluster_settle(struct cluster *c);
/* Like cluster_settle, but only for what node i has applied already. The node may be cut off. */
void node_settle(struct cluster *c, int i);
/* Waits only until all running members report the same applied index. This is for tests that stall
 * a daemon's thread or request on purpose, so that it can't settle. */
void cluster_await_same_index(struct cluster *c);

/* tallyctl() runs tallyctl against the data directory of node i. The arguments end with NULL. */
struct run_result;
void tallyctl(const struct cluster *c, int i, struct run_result *r, ...) __attribute__((sentinel));
const char *tallyfs_binary(void);
const char *tallyctl_binary(void);
/* Returns BUILD/name, for a test program below BUILD/tests. */
const char *build_file(const char *name);
/* Skips the running test and prints the reason, if the programs under test are static. */
void skip_unless_preload_works(void);
/* Calls skip_unless_preload_works, and returns the absolute path of BUILD/tests/NAME.so. */
const char *preload_library(const char *name);
/* Makes each daemon that starts from now on load preload_library(name). */
void cluster_preload(struct cluster *c, const char *name);
/* Returns the value of LD_PRELOAD that adds `library` to what all programs of the test preload. */
const char *preload_list(const char *library);

/* Returns `full` divided by TEST_SCALE, but at least 1. Runs with sanitizers set TEST_SCALE. */
int scaled_count(int full);
/* Returns the pid of a daemon with an argument that begins with `word`, or 0 if there is none. */
int find_daemon_by_argument(const char *word);
/* Prints the whole message and the last lines of every daemon's log, and fails the test. */
void cluster_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
