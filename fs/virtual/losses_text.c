/* losses_text.c: reports to tallyctl doctor the saves that the mount has dropped, and the files
 * that are "marked" as incomplete and so can't be renamed. store/protocol/protocol.h has the
 * format. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/escape.h"
#include "fs/fuse/mount.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATHS_SHOWN 3u
/* writer_line cuts a line at 511 bytes, and a cut path could name another file. */
#define PATHS_BYTES_MAX 480u

/* Writes the number of dropped saves and, if there are any, their reasons and age. */
static void write_counts(struct fs *fs, struct writer *out)
{
	char reasons[LOSS_REASONS * 40] = "";
	uint64_t total = 0;
	int size = 0;

	for (enum loss_reason reason = 0; reason < LOSS_REASONS; reason++) {
		uint64_t count = losses_count(fs, reason);
		if (count)
			size += snprintf(reasons + size, sizeof(reasons) - (size_t)size,
					 "%s%s: %" PRIu64, size ? ", " : "",
					 loss_reason_name(reason), count);
		total += count;
	}
	writer_line(out, "dropped_saves: %" PRIu64, total);
	if (!total)
		return;
	writer_line(out, "dropped_reasons: %s", reasons);
	writer_line(out, "dropped_seconds_ago: %" PRId64,
		    (clock_mono_ns() - losses_reported_ns(fs)) / NS_PER_S);
}

/* Appends a space and a file's path. Returns false if it does not fit into the line. */
static bool append_path(struct fs *fs, struct writer *paths, struct span key)
{
	size_t before = paths->size;

	writer_u8(paths, ' ');
	escape_name(paths, span_of_string(fs->config.mountpoint));
	writer_u8(paths, '/');
	escape_name(paths, key);
	if (paths->size > PATHS_BYTES_MAX)
		paths->size = before;
	return paths->size > before;
}

/* Writes the number of marked files and their first few paths. Files that have no name in the
 * store, or whose mark currently allows a rename to a new name, are left out. */
static void write_marks(struct fs *fs, struct writer *out)
{
	uint64_t *inos = xcalloc(LOSSES_MARKS_MAX, sizeof(*inos));
	uint32_t count = losses_marked(fs, inos), marked = 0, shown = 0;
	struct writer paths = {0};
	char key[MVCC_KEY_MAX];

	for (uint32_t i = 0; i < count; i++) {
		int size = mvcc_key_of(fs->mvcc, inos[i], key);
		if (size < 0 || losses_check(fs, inos[i]) == 0)
			continue;
		marked++;
		if (shown < PATHS_SHOWN)
			shown += append_path(fs, &paths, (struct span){key, (size_t)size});
	}
	writer_line(out, "marked_files: %" PRIu32, marked);
	if (marked)
		writer_line(out, "marked_paths:%.*s%s", (int)paths.size, (const char *)paths.data,
			    shown < marked ? " ..." : "");
	writer_free(&paths);
	free(inos);
}

void fs_losses_text(struct fs *fs, struct writer *out)
{
	write_counts(fs, out);
	write_marks(fs, out);
}
