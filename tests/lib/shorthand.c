/* shorthand.c: implements shorthand.h. */
#include "tests/lib/shorthand.h"

#include "base/error.h"
#include "raft/wal/internal.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* Makes a private file in memory, and returns its descriptor or a negative errno. */
int key_file_new(struct span content, char path[32])
{
	int fd = memfd_create("secret", MFD_CLOEXEC);
	if (fd < 0)
		return -errno;
	snprintf(path, 32, "/proc/self/fd/%d", fd);
	if (fchmod(fd, 0600) == 0 && write(fd, content.data, content.size) == (ssize_t)content.size)
		return fd;
	close(fd);
	return -EIO;
}

int secret_new(struct span content, struct secret **out)
{
	char file[32];
	struct error why;
	int fd = key_file_new(content, file);
	if (fd < 0)
		return fd;
	int error = secret_load(file, out, &why);
	close(fd);
	return error;
}

int wal_save(struct wal *w, const struct raft_hard_state *hard, const struct raft_entry *entries,
	     uint32_t count)
{
	if (w->error != 0)
		return w->error;
	struct writer records = {0};
	size_t done = 0;
	wal_record_save(&records, hard, entries, count);
	w->error = wal_append(w, records.data, records.size, &done);
	writer_free(&records);
	return w->error;
}

static int count_key(void *ctx, const struct record *r)
{
	uint64_t *count = ctx;
	(void)r;
	++*count;
	return 0;
}

int mvcc_count(struct mvcc *m, struct span start, struct span end, uint64_t rev_main, uint64_t *out)
{
	*out = 0;
	return mvcc_range(m, start, end, rev_main, 0, count_key, out);
}
