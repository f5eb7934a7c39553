/* Deletes compacted records and blocks from LMDB, and counts the pages in use. */
#include "store/mvcc/backend/backend.h"

#include <fcntl.h>
#include <string.h>

static int remove_key(MDB_txn *txn, MDB_dbi dbi, const void *key, size_t size)
{
	MDB_val k = {size, (void *)key};
	int rc = mdb_del(txn, dbi, &k, NULL);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

static int remove_all(struct backend *b, MDB_txn *txn, const struct removal *what)
{
	int rc = 0;
	for (size_t i = 0; i < what->blocks_count && rc == 0; i++) {
		uint8_t key[BLOCK_KEY_BYTES];
		backend_block_key(key, &what->blocks[i].id, what->blocks[i].crc);
		rc = remove_key(txn, b->blocks, key, sizeof key);
	}
	for (size_t i = 0; i < what->records_count && rc == 0; i++) {
		uint8_t key[RECORD_KEY_BYTES];
		backend_record_key(key, what->records[i]);
		rc = remove_key(txn, b->records, key, sizeof key);
	}
	if (rc == 0 && what->progress.size > 0)
		rc = backend_put_checked(txn, b->metas, META_PROGRESS, strlen(META_PROGRESS),
					 what->progress);
	return rc;
}

int backend_remove(struct backend *b, const struct removal *what)
{
	MDB_txn *txn;
	int rc = mdb_txn_begin(b->env, NULL, 0, &txn);
	if (rc)
		return backend_errno(rc);
	return backend_write_end(b, txn, remove_all(b, txn, what));
}

/* Counts LMDB's free pages, as mdb_stat -f does. LMDB's database 0 holds lists of free page
 * numbers, and each list starts with its length. */
static int count_free(MDB_txn *txn, uint64_t *out)
{
	MDB_cursor *cursor;
	MDB_val k, v;
	uint64_t pages = 0;
	int rc = mdb_cursor_open(txn, 0, &cursor);
	if (rc)
		return rc;
	while ((rc = mdb_cursor_get(cursor, &k, &v, MDB_NEXT)) == 0) {
		size_t length = 0;
		memcpy(&length, v.mv_data, v.mv_size < sizeof length ? v.mv_size : sizeof length);
		pages += length;
	}
	mdb_cursor_close(cursor);
	*out = pages;
	return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Gets the bytes of all pages in use, and in *staged the part that staged writes take. */
int backend_used_bytes(struct backend *b, uint64_t *out, uint64_t *staged)
{
	MDB_txn *txn;
	MDB_stat stat;
	uint64_t free_pages = 0;
	int error = backend_begin(b, &txn);
	if (error)
		return error;
	/* Read the file size before the free lists, so that pages freed in between count as
	 * used. */
	uint64_t bytes = backend_file_bytes(b);
	int rc = count_free(txn, &free_pages);
	if (rc == 0)
		rc = mdb_stat(txn, b->stages, &stat);
	backend_end(b, txn);
	if (rc)
		return backend_errno(rc);
	*out = bytes - free_pages * stat.ms_psize;
	*staged = (uint64_t)stat.ms_overflow_pages * stat.ms_psize; /* Chunks are large values. */
	return 0;
}

/* Punches a hole for each run of consecutive pages in one of LMDB's free lists. A list is its
 * length, followed by page numbers in descending order. `low` is the run's lowest page. */
static void punch_list(int fd, size_t page_bytes, MDB_val list)
{
	const char *words = list.mv_data;
	size_t length = 0, page, low = 0, run = 0;
	memcpy(&length, words, list.mv_size < sizeof length ? list.mv_size : sizeof length);
	if (length >= list.mv_size / sizeof page)
		return; /* The list is malformed. */
	for (size_t i = 1; i <= length; i += run) {
		for (run = 0; i + run <= length; run++, low = page) {
			memcpy(&page, words + (i + run) * sizeof page, sizeof page);
			if (run > 0 && page + 1 != low)
				break;
		}
		if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
			      (off_t)(low * page_bytes), (off_t)(run * page_bytes)) != 0)
			return;
	}
}

void backend_punch_free_pages(struct backend *b)
{
	MDB_txn *txn;
	MDB_cursor *cursor;
	MDB_val k, v;
	MDB_stat stat;
	int fd;
	/* Only a reader that has begun before the last commit can use a page that is free now. */
	pthread_mutex_lock(&b->pool_lock);
	const bool idle = b->pool_count == b->readers_count;
	pthread_mutex_unlock(&b->pool_lock);
	if (!idle || mdb_env_get_fd(b->env, &fd) || mdb_env_stat(b->env, &stat) ||
	    backend_begin(b, &txn))
		return;
	if (mdb_cursor_open(txn, 0, &cursor) == 0) { /* Database 0 holds the free lists. */
		while (mdb_cursor_get(cursor, &k, &v, MDB_NEXT) == 0)
			punch_list(fd, stat.ms_psize, v);
		mdb_cursor_close(cursor);
	}
	backend_end(b, txn);
}
