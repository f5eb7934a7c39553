/* backup_file.h: reads and writes the files of `tallyctl backup` and `tallyctl snapshot save`.
 * backup_file.c describes the format.
 *
 * A file gets its final name only when it is complete and durable. The reader verifies each
 * chunk before returning it, but a later chunk may still be damaged. On failure, functions
 * return a negative errno (-EBADMSG for damage) and write one line to `why`. */
#ifndef TALLY_STORE_SNAPSHOT_BACKUP_FILE_H
#define TALLY_STORE_SNAPSHOT_BACKUP_FILE_H

#include "base/error.h"
#include "store/mvcc/dump.h"

struct backup_file;

/* Returns true for the path "-", which means standard output for backup_file_create, and
 * standard input for backup_file_open. A stream that was abandoned lacks its end, so every reader
 * rejects it. */
bool backup_path_is_stream(const char *path);

/* Starts writing a backup to PATH.tmp, and removes any leftover of an earlier attempt. Only
 * `tallyctl backup` passes `settings`. The functions here do not look into the settings.
 * Returns -EINVAL if PATH exists and is not a regular file. */
int backup_file_create(const char *path, struct span manifest, struct span settings,
		       struct backup_file **out, struct error *why);
/* Appends a chunk, which must have 1 to DUMP_CHUNK_BYTES_MAX bytes. */
int backup_file_add(struct backup_file *f, struct span chunk, struct error *why);
/* Syncs the file, and renames it to its final name. Always frees `f`, and removes PATH.tmp on
 * failure. */
int backup_file_finish(struct backup_file *f, struct error *why);
/* Removes PATH.tmp, and frees `f`, which may be NULL. */
void backup_file_abandon(struct backup_file *f);

int backup_file_open(const char *path, struct backup_file **out, struct error *why);
/* These functions return the backup's manifest, which is valid until the file is closed. */
const struct dump_manifest *backup_file_manifest(const struct backup_file *f);
struct span backup_file_manifest_bytes(const struct backup_file *f);
/* Returns the settings of an opened backup until it is closed, or nothing if it has none. */
struct span backup_file_settings(const struct backup_file *f);
/* Returns 1 and the next verified chunk, which is valid until the next call. Returns 0 at the
 * end, once the checksum of the whole file has been verified. */
int backup_file_next(struct backup_file *f, struct span *chunk, struct error *why);
/* Returns the number, total size and checksum of the chunks that were written or read so far. */
const struct load_progress *backup_file_progress(const struct backup_file *f);
void backup_file_close(struct backup_file *f);

#endif
