/* shorthand.c: implements shorthand.h. */
#include "tests/lib/shorthand.h"

#include "base/error.h"
#include "raft/wal/internal.h"
#include "ext/etcd/keys/txn.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* Makes a private file in memory, and returns its descriptor or a negative errno. */
static int key_file_new(struct span content, char path[32])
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

int keyring_new_of(const struct mirror_secret *key, struct keyring **out)
{
	char file[32];
	struct error why;
	struct writer line = {0};
	mirror_secret_format(key, &line);
	int fd = key_file_new((struct span){line.data, line.size}, file);
	writer_free(&line);
	if (fd < 0)
		return fd;
	int error = keyring_load(file, out, &why);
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

struct writer txn_of_pairs(const struct writer *pairs)
{
	struct reader in = reader_over(pairs->data, pairs->size);
	struct kv_txn t = {0};
	struct writer out = {0};
	while (reader_left(&in) > 0 && t.count < KV_STEPS_MAX) {
		struct kv_step put = {.type = KV_PUT, .range.key = reader_bytes(&in, MVCC_KEY_MAX)};
		put.value = reader_bytes(&in, UINT32_MAX);
		kv_txn_add(&t, &put);
	}
	assert(reader_done(&in));
	kv_txn_encode(&out, &t);
	kv_txn_done(&t);
	return out;
}
