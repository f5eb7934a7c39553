/* Commits a write buffer to LMDB in one transaction. The buffer holds records (versions of keys),
 * file blocks, "metas" (small named values), and "stages" (chunks of unfinished large writes). */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/numbers.h"
#include "store/mvcc/backend/backend.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* The disk counts as full below this much free space, which one transaction can need. */
#define FULL_BYTES (UINT64_C(64) << 20)
/* A file may have this much beyond its end without being trimmed, as for its list of extents. */
#define AHEAD_SLACK_BYTES (1 << 20)

static int lmdb_put(MDB_txn *txn, MDB_dbi dbi, const void *key, size_t key_size, struct span value)
{
	MDB_val k = {key_size, (void *)key};
	MDB_val v = {value.size, (void *)value.data};
	return mdb_put(txn, dbi, &k, &v, 0);
}

int backend_put_checked(MDB_txn *txn, MDB_dbi dbi, const void *key, size_t key_size,
			struct span value)
{
	uint32_t crc = htobe32(crc32c(crc32c(0, key, key_size), value.data, value.size));
	MDB_val k = {key_size, (void *)key};
	MDB_val v = {value.size + sizeof crc, NULL};
	int rc = mdb_put(txn, dbi, &k, &v, MDB_RESERVE);
	if (rc)
		return rc;
	span_copy(v.mv_data, value);
	memcpy((uint8_t *)v.mv_data + value.size, &crc, sizeof crc);
	return 0;
}

static int put_record(struct backend *b, MDB_txn *txn, const struct buffer_record *r,
		      unsigned lmdb_flags)
{
	uint8_t key[RECORD_KEY_BYTES];
	uint32_t crc = htobe32(r->crc);
	MDB_val k = {sizeof key, key};
	MDB_val v = {r->bytes.size + sizeof crc, NULL};
	backend_record_key(key, r->rev);
	const int rc = mdb_put(txn, b->records, &k, &v, lmdb_flags | MDB_RESERVE);
	if (rc == 0) {
		memcpy(v.mv_data, r->bytes.data, r->bytes.size);
		memcpy((uint8_t *)v.mv_data + r->bytes.size, &crc, sizeof crc);
	}
	return rc;
}

int backend_put_record(struct backend *b, MDB_txn *txn, struct rev rev, struct span bytes)
{
	const struct buffer_record r = {
		.rev = rev, .bytes = bytes, .crc = crc32c(0, bytes.data, bytes.size)};
	return put_record(b, txn, &r, 0);
}

/* Writes the buffered records. Revisions only increase, so MDB_APPEND applies, which is fast and
 * fills pages completely. */
static int commit_records(struct backend *b, MDB_txn *txn, const struct buffer *changes)
{
	int rc = 0;
	for (size_t i = 0; i < changes->records_count && rc == 0; i++)
		rc = put_record(b, txn, &changes->records[i], MDB_APPEND);
	return rc;
}

struct inode_range {
	uint64_t from, end;
};

static int compare_inode_with_range(const void *ino, const void *range)
{
	const uint64_t number = *(const uint64_t *)ino;
	const struct inode_range *r = range;
	return (number >= r->end) - (number < r->from);
}

/* Stores the blocks, except those that commit_dropped would delete in the same transaction. */
static int commit_blocks(struct backend *b, MDB_txn *txn, const struct buffer *changes)
{
	const size_t count = changes->dropped.size / sizeof(struct inode_range);
	struct inode_range *dropped = xcalloc(count + 1, sizeof *dropped);
	struct reader r = reader_over(changes->dropped.data, changes->dropped.size);
	int rc = 0;
	for (size_t i = 0; i < count; i++) {
		dropped[i].from = reader_u64(&r);
		dropped[i].end = reader_u64(&r);
	}
	qsort(dropped, count, sizeof *dropped, compare_u64); /* The ranges do not overlap. */
	for (uint32_t i = 0; i < changes->blocks_count && rc == 0; i++) {
		const struct buffer_block *block = &changes->blocks[i];
		uint8_t key[BLOCK_KEY_BYTES];
		if (bsearch(&block->id.ino, dropped, count, sizeof *dropped,
			    compare_inode_with_range))
			continue;
		backend_block_key(key, &block->id, block->crc);
		rc = lmdb_put(txn, b->blocks, key, sizeof key, block->data);
	}
	free(dropped);
	return rc;
}

/* Deletes one file block from LMDB: the first whose inode number is in [from, end). Returns
 * MDB_NOTFOUND if there is none. */
static int drop_first_block(struct backend *b, MDB_txn *txn, uint64_t from, uint64_t end)
{
	uint8_t key[BLOCK_KEY_BYTES];
	MDB_val k = {sizeof key, key}, v;
	MDB_cursor *cursor;
	int rc = mdb_cursor_open(txn, b->blocks, &cursor);
	if (rc)
		return rc;
	backend_block_key(key, &(struct block_id){.ino = from}, 0);
	rc = mdb_cursor_get(cursor, &k, &v, MDB_SET_RANGE);
	mdb_cursor_close(cursor);
	if (rc || k.mv_size != sizeof key || backend_key_u64(k.mv_data) >= end)
		return rc ? rc : MDB_NOTFOUND;
	k.mv_data = memmove(key, k.mv_data, sizeof key); /* mdb_del changes the key's page. */
	return mdb_del(txn, b->blocks, &k, NULL);
}

/* Deletes all blocks in the inode ranges that mvcc_drop_orphan_blocks has listed. */
static int commit_dropped(struct backend *b, MDB_txn *txn, const struct buffer *changes)
{
	for (struct reader r = reader_over(changes->dropped.data, changes->dropped.size);
	     reader_left(&r) > 0;) {
		uint64_t from = reader_u64(&r), end = reader_u64(&r);
		int rc = 0;
		while (rc == 0)
			rc = drop_first_block(b, txn, from, end);
		if (rc != MDB_NOTFOUND)
			return rc;
	}
	return 0;
}

/* Stores each metadata value under its name with the prefix 'u'. An empty value deletes it. */
static int commit_metas(struct backend *b, MDB_txn *txn, const struct buffer *changes)
{
	int rc = 0;
	for (size_t i = 0; i < changes->metas_count && rc == 0; i++) {
		const struct buffer_meta *m = changes->metas[i];
		char key[1 + BACKEND_META_NAME_MAX] = "u";
		ASSERT(m->name.size < sizeof key);
		memcpy(key + 1, m->name.data, m->name.size);
		if (m->value.size > 0) {
			rc = backend_put_checked(txn, b->metas, key, 1 + m->name.size, m->value);
			continue;
		}
		rc = mdb_del(txn, b->metas, &(MDB_val){1 + m->name.size, key}, NULL);
		rc = rc == MDB_NOTFOUND ? 0 : rc;
	}
	return rc;
}

/* Deletes all chunks of a large write. In a `drop` entry, s->chunk is their number. */
static int drop_stage(struct backend *b, MDB_txn *txn, const struct buffer_stage *s)
{
	int rc = 0;
	for (uint32_t chunk = 0; chunk < s->chunk && rc == 0; chunk++) {
		uint8_t key[STAGE_KEY_BYTES];
		backend_stage_key(key, &s->id, chunk);
		rc = mdb_del(txn, b->stages, &(MDB_val){sizeof key, key}, NULL);
		rc = rc == MDB_NOTFOUND ? 0 : rc;
	}
	return rc;
}

/* Stores or deletes staged chunks. A dead chunk was dropped while buffered, and is skipped. */
static int commit_stages(struct backend *b, MDB_txn *txn, const struct buffer *changes)
{
	int rc = 0;
	for (size_t i = 0; i < changes->stages_count && rc == 0; i++) {
		const struct buffer_stage *s = &changes->stages[i];
		uint8_t key[STAGE_KEY_BYTES];
		if (s->drop) {
			rc = drop_stage(b, txn, s);
		} else if (!s->dead) {
			backend_stage_key(key, &s->id, s->chunk);
			rc = backend_put_checked(txn, b->stages, key, sizeof key, s->data);
		}
	}
	return rc;
}

static int commit_state(struct backend *b, MDB_txn *txn, const struct state *state)
{
	ASSERT(state_is_known(state));
	struct writer w = {0};
	state_encode(state, &w);
	int rc = lmdb_put(txn, b->metas, META_STATE, strlen(META_STATE), span_of_writer(&w));
	writer_free(&w);
	return rc;
}

int backend_write(struct backend *b, MDB_txn *txn, const struct buffer *changes,
		  const struct state *state)
{
	/* mvcc_open refuses a store with a record that is newer than its state. */
	ASSERT(changes->records_count == 0 ||
	       changes->records[changes->records_count - 1].rev.main <= state->revision);
	int rc = commit_records(b, txn, changes);
	if (rc == 0)
		rc = commit_blocks(b, txn, changes);
	if (rc == 0)
		rc = commit_dropped(b, txn, changes);
	if (rc == 0)
		rc = commit_metas(b, txn, changes);
	if (rc == 0)
		rc = commit_stages(b, txn, changes);
	if (rc == 0)
		rc = commit_state(b, txn, state);
	return rc;
}

/* Returns true if an LMDB error means that the disk or the map is full. LMDB reports a short write
 * on a full disk as EIO. */
static bool is_disk_full_error(struct backend *b, int rc)
{
	struct statvfs st;
	if (rc == ENOSPC || rc == EDQUOT || rc == MDB_MAP_FULL)
		return true;
	return rc == EIO && fstatvfs(b->fd, &st) == 0 && st.f_bavail * st.f_frsize < FULL_BYTES;
}

/* Commits `txn`, or aborts it if `rc` is an LMDB error. Returns -EAGAIN if the disk is full, since
 * failed writes change nothing. But after a failed sync, earlier writes may be lost. Linux reports
 * that once to each descriptor, so an fsync on a second one (b->fd) tells the two cases apart. */
int backend_write_end(struct backend *b, MDB_txn *txn, int rc)
{
	if (rc) {
		mdb_txn_abort(txn);
		return rc == MDB_MAP_FULL ? -EAGAIN : backend_errno(rc);
	}
	rc = mdb_txn_commit(txn);
	if (rc && is_disk_full_error(b, rc) && fsync(b->fd) == 0)
		return -EAGAIN;
	return backend_errno(rc);
}

/* Keeps about `bytes` allocated beyond the file's end, if possible, for use on a full disk. */
void backend_allocate_ahead(struct backend *b, uint64_t bytes)
{
	struct stat st;
	int fd;
	if (bytes == 0 || mdb_env_get_fd(b->env, &fd) != 0 || fstat(fd, &st) != 0)
		return;
	const off_t ahead = st.st_blocks * 512 - st.st_size;
	/* XFS allocates up to the file's size beyond its end, which can be all of a small disk. The
	 * node would then count as full. A truncation to the same size frees that space. */
	const bool trimmed =
		ahead > (off_t)bytes + AHEAD_SLACK_BYTES && ftruncate(fd, st.st_size) == 0;
	if (trimmed || ahead < (off_t)bytes / 2)
		fallocate(fd, FALLOC_FL_KEEP_SIZE, st.st_size, (off_t)bytes);
}

int backend_commit(struct backend *b, const struct buffer *changes, const struct state *state)
{
	MDB_txn *txn;
	int rc = mdb_txn_begin(b->env, NULL, 0, &txn);
	if (rc)
		return backend_errno(rc);
	rc = backend_write(b, txn, changes, state);
	return backend_write_end(b, txn, rc);
}
