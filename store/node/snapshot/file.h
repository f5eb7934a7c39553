/* file.h: reads and writes the snapshot files of `tallyctl snapshot`. file.c describes the
 * format.
 *
 * A file gets its final name only when it is complete and durable. The reader verifies each
 * chunk before returning it, but a later chunk may still be damaged. On failure, functions
 * return a negative errno (-EBADMSG for damage) and write one line to `why`. */
#ifndef TALLY_STORE_NODE_SNAPSHOT_FILE_H
#define TALLY_STORE_NODE_SNAPSHOT_FILE_H

#include "base/error.h"
#include "store/machine/mvcc/dump.h"

struct snapshot_file;

/* Returns true for the path "-", which means standard output for snapshot_file_create, and
 * standard input for snapshot_file_open. A stream that was abandoned lacks its end, so every reader
 * rejects it. */
bool snapshot_path_is_stream(const char *path);

/* Starts writing a snapshot to PATH.tmp, and removes any leftover of an earlier attempt. With
 * `settings`, the file is a backup. The functions here do not look into the settings.
 * Returns -EINVAL if PATH exists and is not a regular file. */
int snapshot_file_create(const char *path, struct span manifest, struct span settings,
			 struct snapshot_file **out, struct error *why);
/* Appends a chunk, which must have 1 to DUMP_CHUNK_BYTES_MAX bytes. */
int snapshot_file_add(struct snapshot_file *f, struct span chunk, struct error *why);
/* Syncs the file, and renames it to its final name. Always frees `f`, and removes PATH.tmp on
 * failure. */
int snapshot_file_finish(struct snapshot_file *f, struct error *why);
/* Removes PATH.tmp, and frees `f`, which may be NULL. */
void snapshot_file_abandon(struct snapshot_file *f);

int snapshot_file_open(const char *path, struct snapshot_file **out, struct error *why);
/* These functions return the snapshot's manifest, which is valid until the file is closed. */
const struct dump_manifest *snapshot_file_manifest(const struct snapshot_file *f);
struct span snapshot_file_manifest_bytes(const struct snapshot_file *f);
/* Returns the settings of an opened backup until it is closed, or nothing for a snapshot. */
struct span snapshot_file_settings(const struct snapshot_file *f);
/* Returns 1 and the next verified chunk, which is valid until the next call. Returns 0 at the
 * end, once the checksum of the whole file has been verified. */
int snapshot_file_next(struct snapshot_file *f, struct span *chunk, struct error *why);
/* Returns the number, total size and checksum of the snapshot chunks that were written or read so
 * far. */
const struct load_progress *snapshot_file_progress(const struct snapshot_file *f);
void snapshot_file_close(struct snapshot_file *f);

#endif
