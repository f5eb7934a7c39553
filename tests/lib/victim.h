/* victim.h: one node of a cluster, which a test holds at chosen points, kills and starts again.
 * The test itself can have files open on that node's mount meanwhile.
 *
 * A child of the test would close those files at execve(2), and so flush them, or wait for a dead
 * daemon. So a thread with a table of descriptors of its own starts all programs here.
 *
 * These functions fail the running test if a step fails, so only the main thread may call them. */
#ifndef TALLY_TESTS_LIB_VICTIM_H
#define TALLY_TESTS_LIB_VICTIM_H

#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <linux/fuse.h>
#include <pthread.h>
#include <stdatomic.h>

extern struct victim {
	struct cluster *cluster;
	int node;
	const char *program; /* The daemon of the next start of any node. NULL is today's. */
	bool debug;          /* True if the next start gets -d. */
} victim;

/* Starts a cluster, whose first node is the victim. */
void victim_cluster_up(int count, const char *options);
/* Makes a node of another cluster the victim. Call it before the test opens any file. */
void victim_choose(struct cluster *c, int node);
/* Like victim_cluster_up, for three hosts (netns.h). Only the victim gets the options `own`. */
void victim_up_on_hosts(const char *options, const char *own);
/* Like victim_cluster_up, with the daemon of 0.9.0. It skips the test if that daemon is missing.
 * `make previous` builds it, or TALLYFS_PREVIOUS names its folder. */
void victim_up_previous(int count, const char *options);
/* Returns the path of that daemon, or skips the test. */
const char *previous_tallyfs(void);
int victim_teardown(void **state);

/* Kills the daemon, and clears all breakpoints. */
void victim_kill(void);
void victim_spawn(void);
/* Starts the daemon of another node, and does not wait. */
void victim_spawn_other(int node);
/* Calls victim_spawn, and waits until the mount answers. */
void victim_start(void);
/* Calls victim_kill and victim_start. */
void victim_kill_and_restart(void);
/* Ends the daemon with SIGTERM, and starts one with these options in addition to the cluster's. */
void victim_restart(const char *options);
/* Runs tallyctl for a node. A shell reads `words`, in which $ctl runs tallyctl again. */
void victim_ctl(int node, const char *words);
/* Runs a script that must succeed, and returns its output. $ctl runs tallyctl for the node. */
const char *victim_shell(int node, const char *script);
/* Does what netns_link does, for any host. */
void victim_link(int host, enum link_state state);

/* These return the path of a file on the victim's mount, and on that of the next node. */
const char *victim_path(const char *name);
const char *other_node_path(const char *name);
/* Returns how often the victim's log has these words. */
int victim_log_count(const char *words);
void victim_await_log(const char *words, int count);

/* The points at which a breakpoint holds the daemon's threads. The first two need keep_mount=. */
#define AT_RECEIVED(opcode) path("received%d", opcode) /* A request is read, but not begun. */
#define AT_REPLYING(opcode) path("replying%d", opcode) /* A request lacks only its reply. */
#define AT_REPLYING_TO_ANY "replying" /* Without keep_mount=, any request lacks only its reply. */
#define AT_EXPIRING "expiring"        /* The kernel is about to be told of a stale name. */
#define AT_LOGGING "logging"   /* A command is not in the Raft log yet, so a kill loses it. */
#define AT_SYNCING "syncing"   /* It is in the log, so a single node commits it after a kill. */
#define AT_APPLYING "applying" /* It is committed, perhaps by the others alone, but not applied. */
#define AT_LOOPING "looping"   /* The store sends no command, and lets none time out. */

/* Skips the test if the programs are static. A test that holds a lock by then must call
 * skip_unless_preload_works at its start, because the daemon would wait for a majority in the
 * teardown. */
void breakpoint_set(const char *point);
/* Waits until a thread has come to the point. */
void breakpoint_await(const char *point);
void breakpoint_clear(const char *point);

/* Opens a file with O_CLOEXEC and the mode 0644. */
int must_open(const char *name, int flags);
/* These two return 0 or a negative errno, and any thread may call them. */
int negative_errno(long returned);
int write_text(int fd, const char *text);

/* A system call that a thread of its own makes, because it waits for the daemon. */
struct blocked_call {
	enum {
		CALL_WRITE,
		CALL_FSYNC,
		CALL_CLOSE,
		CALL_OPEN,
		CALL_RENAME,
		CALL_LINK,
		CALL_FUNCTION
	} kind;
	int fd, flags;
	const char *text; /* The bytes of a write, or a path. */
	const char *to;
	int (*function)(int flags);
	pthread_t thread;
	int result;
	atomic_bool returned; /* True once blocked_call_join would not wait. */
};

/* Starts a copy of the call. */
struct blocked_call *blocked_call_start(struct blocked_call call);
/* Waits for the call, and frees it. Returns a negative errno, a new descriptor, or 0. */
int blocked_call_join(struct blocked_call *call);

#endif
