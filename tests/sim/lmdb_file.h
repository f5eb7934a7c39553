/* lmdb_file.h: the disk state of the simulated LMDB (lmdb.c). It consists of ordered maps, whose
 * keys have one version per transaction. Private to tests/sim/lmdb*.c. */
#ifndef TALLY_TESTS_SIM_LMDB_FILE_H
#define TALLY_TESTS_SIM_LMDB_FILE_H

#include "tests/sim/disk.h"

#include <lmdb.h>

#define PAGE 4096u
#define MAPS_MAX 8u
#define FIRST_DBI 2u
#define FOLDERS_MAX (RENAMES_MAX + 8) /* A removed directory keeps its slot until a sync. */
#define RENAMES_MAX 16u
#define NAME_MAX_BYTES 32u
#define PATH_BYTES 64u

struct version {
	struct version *older;
	uint64_t txn;
	bool deleted;
	size_t size;
	uint8_t data[];
};

struct cell {
	struct version *newest;
	size_t key_size;
	uint8_t key[];
};

struct map {
	char name[NAME_MAX_BYTES];
	uint64_t made_by; /* The transaction that created the map. */
	struct cell **cells;
	size_t count;
	size_t capacity;
};

/* One LMDB environment on the disk. */
struct file {
	char path[PATH_BYTES];
	struct map maps[MAPS_MAX];
	uint32_t maps_count;
	/* For each map, the keys that have ever had content in this file. As in LMDB's free pages,
	 * their bytes stay until the file is copied. Only runs with cuts keep these traces. */
	struct map traces[MAPS_MAX];
	uint64_t last;   /* The last committed transaction. */
	uint64_t synced; /* The last transaction that survives a power cut: last or last - 1. */
	uint64_t bytes;
	struct MDB_txn *readers;
	bool writing;
	bool open;
	bool begun;    /* True if data.mdb exists. */
	bool replaced; /* A copy has taken its name, so it ends when it is closed. */
};

struct MDB_env {
	struct machine *machine;
	struct file *file;
};

struct MDB_txn {
	struct MDB_env *env;
	uint64_t sees;
	bool writes;
	bool active;
	struct MDB_txn *next; /* The link in the file's list of readers. */
	struct touched *touched;
	size_t touched_count;
	size_t touched_capacity;
};

struct touched {
	struct map *map;
	struct cell *cell;
};

struct MDB_cursor {
	struct MDB_txn *txn;
	struct map *map;
	struct cell *at;
};

struct renamed {
	struct file *file;
	char from[PATH_BYTES];
};

/* Compares the cell's key with `key`. The sign of the result is as for memcmp. */
int lmdb_compare(const struct cell *c, const MDB_val *key);
/* Returns the index of the first cell whose key is not less than `key`. */
size_t lmdb_find_place(const struct map *m, const MDB_val *key);
struct cell *lmdb_find_cell(const struct map *m, const MDB_val *key);
struct cell *lmdb_make_cell(struct map *m, const MDB_val *key);
/* Returns the version of the cell that the transaction sees, or NULL if it sees none. */
const struct version *lmdb_seen(const struct cell *c, const struct MDB_txn *txn);
void lmdb_free_versions(struct file *f, struct version *v);
/* Frees the versions that can no longer be seen. Keeps the versions that open readers see, and
 * those that a power cut could bring back. */
void lmdb_prune(struct file *f, struct cell *c);
/* Frees the cells that have no version, or only a durable deletion. Does nothing while a
 * transaction is open. */
void lmdb_sweep(struct file *f);
/* Undoes all transactions after `txn`. */
void lmdb_undo(struct file *f, uint64_t txn);
/* Notes that the newest version of a cell was committed. */
void lmdb_trace(struct file *f, const struct map *m, const struct cell *c);
/* Returns a copy of the file's last commit, which has no name yet. */
struct file *lmdb_copy(const struct file *f);
/* Gives the name of `old` to its copy, durably. */
void lmdb_replace(struct machine *m, struct file *old, struct file *copy);
void lmdb_free(struct file *f);
/* Returns the slot of the machine's directory with this path, or a free slot if there is none. */
struct file **lmdb_file_place(struct machine *m, const char *path);

#endif
