/* fast_import.h: writes a stream for git-fast-import(1) to standard output. The same calls give the
 * same bytes on every machine. The caller checks ferror(stdout). */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_FAST_IMPORT_H
#define TALLY_CMD_TALLYCTL_HISTORY_FAST_IMPORT_H

#include "store/command/author.h"

/* Returns the mode that git gives a file with this st_mode, or 0 if git can't hold the file because
 * of its type, or would refuse to check out its path. */
uint32_t fast_import_mode(const char *path, uint32_t mode);

/* The first and the last line. git rejects a stream that has only the first. */
#define FAST_IMPORT_BEGIN "feature done"
#define FAST_IMPORT_END "done"

/* Begins a file's content, which gets the number `mark`. The caller then writes `size` bytes. */
void fast_import_blob(uint64_t mark, uint64_t size);
/* Begins the next commit on the branch main. Its deletions and files follow. */
void fast_import_commit(const struct author *a, int64_t time_ns, const char *message,
			uint64_t revision);
void fast_import_delete(const char *path);
/* `mode` is a result of fast_import_mode, and `mark` the number of an earlier blob. */
void fast_import_file(const char *path, uint32_t mode, uint64_t mark);

#endif
