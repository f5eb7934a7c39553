/* features.c: implements the functions that features.h describes. */
#include "tests/lib/features.h"

#include "ext/etcd/keys/txn.h"
#include "ext/keep_mount/keeper.h"
#include "ext/mirror/feed/keyring.h"
#include "tests/lib/shorthand.h"

#include <assert.h>
#include <unistd.h>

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

void end_keeper(const char *data)
{
	keeper_end(data);
}
