/* disk.h: a machine's simulated disk, with its WAL (raft/wal/segment.h) and its store
 * (store/mvcc/backend/backend.h). The disk tracks both what the daemon sees and what would
 * survive a power cut. */
#ifndef TALLY_TESTS_SIM_DISK_H
#define TALLY_TESTS_SIM_DISK_H

#include "tests/sim/machine.h"

struct disk_mood {
	int64_t sync_ns_max; /* The longest duration of an ordinary sync. */
	bool full;           /* Writes that need more space fail. */
	bool hides_full;     /* The file system reports free space although it is full. */
	bool fails;          /* The next sync fails. */
	bool lost; /* A failed sync has lost LMDB's writes, and fsync has not reported that yet. */
	int64_t stalled_until_ns;
	int64_t reserve_bytes; /* The size of a mirror's DATA/reserve. */
};

void disks_begin(void);
struct disk_mood *disk_mood(struct machine *m);
/* Cuts the power. Only a part of the unsynced data survives. */
void disk_power_cut(struct machine *m);
/* Closes all files, because the daemon has ended. */
void disk_closed(struct machine *m);
/* Flips one stored bit. */
void disk_flip_bit(struct machine *m);
/* Deletes the log and the store, but keeps DATA/node. */
void disk_lose(struct machine *m);
/* Replaces the disk with an empty disk. */
void disk_replace(struct machine *m);

/* These functions copy what the daemon of `from` sees now to the disk of `to`, which must not be
 * running. */
void log_disk_copy(struct machine *to, const struct machine *from);
void store_disk_copy(struct machine *to, const struct machine *from);
void node_file_copy(struct machine *to, const struct machine *from);

/* Sleeps for the duration of a sync, and returns its error. Both the log and the store use this. */
int disk_sync_takes(struct machine *m);

/* The log's files, in log_files.c. */
void log_disk_power_cut(struct machine *m);
void log_disk_closed(struct machine *m);
bool log_disk_flip_bit(struct machine *m);
void log_disk_clear(struct machine *m);
void log_disks_begin(void);
bool log_disk_exists(const struct machine *m);
/* The store's files, in lmdb_file.c. */
void store_disk_power_cut(struct machine *m);
void store_disk_closed(struct machine *m);
bool store_disk_flip_bit(struct machine *m);
void store_disk_clear(struct machine *m);
void store_disks_begin(void);
/* Each store has a directory, identified by its path. A rename survives a power cut once it is
 * synced. A power cut undoes the newest renames first. */
bool store_disk_has(const struct machine *m, const char *path);
/* Returns true if the directory contains LMDB's data file. */
bool store_disk_is_begun(const struct machine *m, const char *path);
void store_disk_empty(struct machine *m, const char *path);
/* Renames a directory, or removes it if `to` is "". */
void store_disk_rename(struct machine *m, const char *from, const char *to);
uint32_t store_disk_name_changes(const struct machine *m);
void store_disk_names_synced(struct machine *m, uint32_t changes);

/* The journal of the running mirror, in journal_file.c. */
void journal_file_create(void);
struct span journal_file_content(void);
/* Sleeps for the duration of a sync of DATA, and returns its error. */
int journal_file_sync_name(void);

/* The node file, or a mirror's DATA/mirror, in node_file.c. */
void node_files_begin(void);
bool node_file_exists(const struct machine *m);
/* The descriptor of node.new. */
#define FD_NODE_NEW 19005
/* Creates node.new, which is then empty. */
void node_file_create(struct machine *m);
void node_file_append(struct machine *m, const void *bytes, size_t size);
/* Makes the content of node.new durable. Returns the error of the sync. */
int node_file_sync(struct machine *m);
/* Renames node.new to node. */
void node_file_renamed(struct machine *m);
void node_file_removed(struct machine *m);
void node_file_names_synced(struct machine *m);
void node_file_power_cut(struct machine *m);

#endif
