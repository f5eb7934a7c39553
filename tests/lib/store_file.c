/* store_file.c: implements store_file.h with LMDB's own calls, and with plain writes. */
#include "tests/lib/store_file.h"

#include "base/alloc.h"
#include "tests/lib/files.h"

#include <fcntl.h>
#include <lmdb.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define GAP_BYTES (8u << 20)

off_t store_file_size(const char *store)
{
	struct stat st;
	assert_int_equal(stat(path("%s/data.mdb", store), &st), 0);
	return st.st_size;
}

void store_file_truncate(const char *store, off_t size)
{
	assert_int_equal(truncate(path("%s/data.mdb", store), size), 0);
}

enum afterwards { KEEP, DELETE };

/* Stores a value in a transaction of its own. Returns LMDB's idea of the file's size. */
static off_t put_value(const char *store, const char *database, struct span key, struct span value,
		       enum afterwards then)
{
	MDB_val k = {key.size, (void *)key.data}, v = {value.size, (void *)value.data};
	MDB_envinfo info;
	MDB_stat stat;
	MDB_env *env;
	MDB_txn *txn;
	MDB_dbi dbi;

	assert_int_equal(mdb_env_create(&env), 0);
	mdb_env_set_maxdbs(env, 8);
	mdb_env_set_mapsize(env, (size_t)1 << 32);
	assert_int_equal(mdb_env_open(env, store, MDB_NOLOCK | MDB_NOSYNC, 0600), 0);
	assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_dbi_open(txn, database, 0, &dbi), 0);
	assert_int_equal(mdb_put(txn, dbi, &k, &v, 0), 0);
	if (then == DELETE)
		assert_int_equal(mdb_del(txn, dbi, &k, NULL), 0);
	assert_int_equal(mdb_txn_commit(txn), 0);
	mdb_env_info(env, &info);
	mdb_env_stat(env, &stat);
	mdb_env_close(env);
	return (off_t)((info.me_last_pgno + 1) * stat.ms_psize);
}

/* The small values leave free pages, which the last transaction writes instead of new ones. */
void store_file_make_gap(const char *store)
{
	void *zeros = xcalloc(1, GAP_BYTES);
	const struct span key = {zeros, 24};

	for (int i = 0; i < 4; i++)
		put_value(store, "blocks", key, (struct span){zeros, 9000}, DELETE);
	const off_t end = put_value(store, "blocks", key, (struct span){zeros, GAP_BYTES}, DELETE);
	free(zeros);
	assert_true(end - store_file_size(store) > GAP_BYTES / 2);
}

void store_file_put(const char *store, const char *database, struct span key, struct span value)
{
	put_value(store, database, key, value, KEEP);
}

void store_file_flip(const char *store, const char *text)
{
	const size_t size = (size_t)store_file_size(store), length = strlen(text);
	char *bytes = xmalloc(size);
	const int fd = open(path("%s/data.mdb", store), O_RDWR | O_CLOEXEC);
	int found = 0;

	assert_int_equal(pread(fd, bytes, size, 0), size);
	for (char *at; (at = memmem(bytes, size, text, length)); found++) {
		*at ^= 1;
		assert_int_equal(pwrite(fd, at, 1, at - bytes), 1);
	}
	close(fd);
	free(bytes);
	assert_true(found > 0);
}
