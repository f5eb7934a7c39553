/* load.h: the workload of the power test, and what must survive of it after a power cut.
 *
 * Each worker uses its own directory in the mount, and runs one operation at a time. It writes a
 * mark to the journal before the operation, and another after its success.
 *
 * After a cut, a worker's files must reflect exactly its completed operations, with or without the
 * operation in flight. All workers also append lines to one shared file. A completed line must
 * appear exactly once, and a line in flight at most once.
 *
 * Another workload only publishes versions of one tree, and marks them as worker 0. */
#ifndef TALLY_TESTS_POWER_LOAD_H
#define TALLY_TESTS_POWER_LOAD_H

#include "tests/power/gate.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LOAD_WORKERS_MAX 64u
#define LOAD_OPS_MAX 2048u
#define LOAD_SLOTS 8u
#define LOAD_SHARED "shared"
#define LOAD_LINE_BYTES 16u
#define LOAD_TREE "app"
#define LOAD_TREE_FILES 36u

enum load_kind {
	LOAD_MKDIR,
	LOAD_WRITE,
	LOAD_FSYNC,
	LOAD_CREATE,
	LOAD_RENAME,
	LOAD_UNLINK,
	LOAD_APPEND,
	LOAD_ERASE /* `tallyctl compact now` of the file. */
};

struct load_op {
	enum load_kind kind;
	uint8_t slot;
	uint8_t slot2;
	uint32_t seed;
	uint32_t size;
};

struct load_worker {
	uint32_t number;
	uint32_t ops_count; /* The number of planned operations. */
	struct load_op ops[LOAD_OPS_MAX];
};

struct load {
	const char *mount;
	int log_fd;           /* The file descriptor of the journal. */
	uint32_t large_every; /* Every Nth operation writes a large file. 0 means never. */
	/* If true, workers save similar versions of a file, which the store packs. Each version
	 * in the history is then checked too. */
	bool edits;
	/* If not NULL, the editing workers with odd numbers also erase the history of their file,
	 * through the node with this data directory. */
	const char *erases_through;
	uint32_t publishes; /* The number of calls of load_publish. */
	struct load_worker *workers[LOAD_WORKERS_MAX];
	uint32_t workers_count;
	uint32_t kill_after;    /* The kill happens after this many operations of a run. */
	int kill_pid;           /* The process to kill, or 0 for none. */
	pthread_rwlock_t *gate; /* The gate of that process. */
};

/* Runs `count` new workers with `ops` operations each. A worker stops early if an operation fails
 * because the daemon is gone. Returns the number of completed operations. */
uint32_t load_run(struct load *l, uint32_t count, uint32_t ops);
/* Publishes the next version of LOAD_TREE from the local directory `dir`, through the node with the
 * data directory `data`. Returns false if that fails. */
bool load_publish(struct load *l, const char *dir, const char *data);
void load_free(struct load *l);

/* The expected state of a worker's file. */
struct load_file {
	bool there;
	uint32_t seed;
	uint32_t size;
};
struct load_state {
	bool dir;
	struct load_file files[LOAD_SLOTS];
};
void load_apply(struct load_state *s, const struct load_op *op);
/* Returns the file LOAD_TREE/fSLOT of a version. Versions count from 0. */
struct load_file load_tree_file(uint32_t version, uint32_t slot);
void load_content(uint32_t seed, uint8_t *out, size_t size);
void load_line(uint32_t worker, uint32_t op, char out[LOAD_LINE_BYTES + 1]);

#endif
