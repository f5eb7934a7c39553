/* Encodes, validates and checksums items, the units in which changes are sent to a mirror. A view
 * is a record as a mirror may see it, with little detail for directories above its paths. Integers
 * are little-endian, and `bytes` have a u32 length prefix. Each item begins with a u8 type.
 *
 *   ITEM_REVISION  u64 revision, i64 time_ns, bytes author
 *   ITEM_RECORD    u8 flags, bytes key; unless it is a tombstone: u64 stored, u32 digest, fields
 *   ITEM_BLOCK     u32 block, bytes data
 *   ITEM_SAME      bytes key, u32 digest
 *   ITEM_DELTA     u32 block, u64 base_ino, u32 digest, bytes data (base/delta.h)
 *   ITEM_MESSAGE   bytes message
 *
 *   fields         u64 ino, modified, created, rdev, rewritten, size; i64 atime, mtime, ctime;
 *                  u32 version, mode, uid, gid, nlink; bytes xattrs, bytes data
 *
 * A record is valid if the store of a member could hold it (record_is_valid). */
#include "ext/mirror/feed/item.h"

#include "base/crc32c.h"
#include "store/command/acl.h"
#include "store/command/command.h"
#include "ext/mirror/feed/message.h"
#include "store/mvcc/copy.h"

#include <endian.h>
#include <string.h>
#include <sys/stat.h>

#define FLAGS (RECORD_TOMBSTONE | RECORD_TOUCH | RECORD_ATTRIBUTES | RECORD_DATABASE)
/* The block numbers of a file of this size fit easily into 32 bits. */
#define FILE_BYTES_MAX (UINT64_C(1) << 44)

static void fields_encode(struct writer *w, const struct record *r)
{
	writer_u64(w, r->ino);
	writer_u64(w, r->modified.main);
	writer_u64(w, r->created.main);
	writer_u64(w, r->rdev);
	writer_u64(w, r->rewritten);
	writer_u64(w, r->size);
	writer_u64(w, (uint64_t)r->atime_ns);
	writer_u64(w, (uint64_t)r->mtime_ns);
	writer_u64(w, (uint64_t)r->ctime_ns);
	writer_u32(w, r->version);
	writer_u32(w, r->mode);
	writer_u32(w, r->uid);
	writer_u32(w, r->gid);
	writer_u32(w, r->nlink);
	writer_bytes(w, r->xattrs.data, r->xattrs.size);
	writer_bytes(w, r->data.data, r->data.size);
}

static void fields_decode(struct reader *in, struct record *r)
{
	r->ino = reader_u64(in);
	r->modified.main = reader_u64(in);
	r->created.main = reader_u64(in);
	r->rdev = reader_u64(in);
	r->rewritten = reader_u64(in);
	r->size = reader_u64(in);
	r->atime_ns = (int64_t)reader_u64(in);
	r->mtime_ns = (int64_t)reader_u64(in);
	r->ctime_ns = (int64_t)reader_u64(in);
	r->version = reader_u32(in);
	r->mode = reader_u32(in);
	r->uid = reader_u32(in);
	r->gid = reader_u32(in);
	r->nlink = reader_u32(in);
	r->xattrs = reader_bytes(in, MVCC_XATTRS_MAX);
	r->data = reader_bytes(in, MVCC_INLINE_MAX);
}

void item_encode(struct writer *w, const struct item *i)
{
	writer_u8(w, i->type);
	switch (i->type) {
	case ITEM_REVISION:
		writer_u64(w, i->revision);
		writer_u64(w, (uint64_t)i->time_ns);
		writer_bytes(w, i->data.data, i->data.size);
		break;
	case ITEM_MESSAGE:
		writer_bytes(w, i->data.data, i->data.size);
		break;
	case ITEM_RECORD:
		writer_u8(w, i->record.flags);
		writer_bytes(w, i->record.key.data, i->record.key.size);
		if (i->record.flags & RECORD_TOMBSTONE)
			break;
		writer_u64(w, i->record.stored.main);
		writer_u32(w, i->digest);
		fields_encode(w, &i->record);
		break;
	case ITEM_BLOCK:
		writer_u32(w, i->block);
		writer_bytes(w, i->data.data, i->data.size);
		break;
	case ITEM_DELTA:
		writer_u32(w, i->block);
		writer_u64(w, i->base_ino);
		writer_u32(w, i->digest);
		writer_bytes(w, i->data.data, i->data.size);
		break;
	default: /* ITEM_SAME */
		writer_bytes(w, i->record.key.data, i->record.key.size);
		writer_u32(w, i->digest);
	}
}

/* Checks the record's inline data, which only small regular files and symlinks have. */
static bool content_is_valid(const struct record *r)
{
	switch (r->mode & S_IFMT) {
	case S_IFREG:
		return r->data.size == (r->size <= MVCC_INLINE_MAX ? r->size : 0);
	case S_IFLNK:
		return r->data.size > 0 && !memchr(r->data.data, 0, r->data.size);
	case S_IFDIR:
	case S_IFCHR:
	case S_IFBLK:
	case S_IFIFO:
	case S_IFSOCK:
		return r->data.size == 0;
	default:
		return false;
	}
}

static int accept_xattr(void *ctx, struct span name, struct span value)
{
	(void)ctx, (void)name, (void)value;
	return 0;
}

/* A mirror does not trust its upstream, so it rejects records that would corrupt its store. The
 * root, ancestors of the mirror's paths, and RECORD_TOUCH records must be directories. */
static bool record_is_valid(const struct record *r, enum path_place place)
{
	const bool is_root = r->key.size == 0;

	if ((r->flags & ~FLAGS) || (!is_root && !command_key_valid(r->key)))
		return false;
	if (r->flags & RECORD_TOMBSTONE)
		return !is_root;
	if ((is_root || place == PATH_ABOVE || (r->flags & RECORD_TOUCH)) && !S_ISDIR(r->mode))
		return false;
	return r->ino != 0 && r->ino < FEED_NUMBER_MAX && is_root == (r->ino == MVCC_ROOT_INO) &&
	       r->stored.main > 0 && r->stored.main < FEED_NUMBER_MAX &&
	       r->modified.main <= r->stored.main && r->created.main <= r->stored.main &&
	       r->mode <= (S_IFMT | ALLPERMS) && r->size <= FILE_BYTES_MAX && content_is_valid(r) &&
	       xattrs_each(r->xattrs, accept_xattr, NULL) == 0;
}

static bool record_item_decode(struct reader *in, const struct mirror_paths *paths, struct item *i)
{
	struct record *r = &i->record;

	r->flags = reader_u8(in);
	r->key = reader_bytes(in, MVCC_KEY_MAX);
	if (!(r->flags & RECORD_TOMBSTONE)) {
		r->stored.main = reader_u64(in);
		i->digest = reader_u32(in);
		fields_decode(in, r);
	}
	const enum path_place place = paths_place(paths, r->key);
	return !in->failed && place != PATH_OUTSIDE && record_is_valid(r, place);
}

bool item_decode(struct reader *r, const struct mirror_paths *paths, struct item *out)
{
	*out = (struct item){.type = reader_u8(r)};
	switch (out->type) {
	case ITEM_REVISION:
		out->revision = reader_u64(r);
		out->time_ns = (int64_t)reader_u64(r);
		out->data = reader_bytes(r, MVCC_AUTHOR_MAX);
		return !r->failed && out->revision < FEED_NUMBER_MAX && out->time_ns >= 0;
	case ITEM_MESSAGE:
		out->data = reader_bytes(r, MVCC_MESSAGE_MAX);
		return !r->failed && out->data.size > 0;
	case ITEM_RECORD:
		return record_item_decode(r, paths, out);
	case ITEM_BLOCK:
		out->block = reader_u32(r);
		out->data = reader_bytes(r, MVCC_BLOCK_BYTES);
		return !r->failed;
	case ITEM_DELTA:
		out->block = reader_u32(r);
		out->base_ino = reader_u64(r);
		out->digest = reader_u32(r);
		out->data = reader_bytes(r, MVCC_BLOCK_BYTES);
		return !r->failed && out->base_ino != 0 && out->base_ino < FEED_NUMBER_MAX;
	case ITEM_SAME:
		out->record.key = reader_bytes(r, MVCC_KEY_MAX);
		out->digest = reader_u32(r);
		return !r->failed;
	default:
		return false;
	}
}

/* Returns `r` as a mirror sees it. An ancestor of its paths must not reveal its other children. */
struct record item_view(const struct mirror_paths *paths, const struct record *r,
			struct writer *scratch)
{
	const struct span name = {ACL_ACCESS, strlen(ACL_ACCESS)};
	struct record view = *r;
	struct span acl;

	if (paths_place(paths, r->key) != PATH_ABOVE)
		return view;
	writer_clear(scratch);
	if (xattrs_find(r->xattrs, name, &acl) == 0)
		xattrs_add(scratch, name, acl);
	view.xattrs = span_of_writer(scratch);
	view.flags &= (uint8_t)~RECORD_TOUCH;
	view.stored = (struct rev){r->modified.main, 0};
	view.size = 0;
	view.atime_ns = view.mtime_ns = view.ctime_ns = 0;
	/* A directory's link count of 1 tells find(1) that its subdirectories are not counted. */
	view.nlink = 1;
	return view;
}

uint32_t item_digest_begin(const struct record *view)
{
	struct writer w = {0};

	fields_encode(&w, view);
	const uint32_t digest = crc32c(0, w.data, w.size);
	writer_free(&w);
	return digest;
}

uint32_t item_digest_add(uint32_t digest, uint32_t block_crc)
{
	const uint32_t bytes = htole32(block_crc);

	return crc32c(digest, &bytes, sizeof(bytes));
}

int item_digest(struct mvcc *m, const struct record *view, enum digest_mode mode, uint32_t *out)
{
	uint32_t digest = item_digest_begin(view);
	struct mvcc_block block = {0};
	struct writer data = {0};
	int error = 0;

	for (uint32_t i = 0; !error && i < record_blocks(view); i++) {
		writer_clear(&data);
		error = mvcc_get_block(m, view, i, mode == DIGEST_VERIFY_BLOCKS ? &data : NULL,
				       &block);
		digest = item_digest_add(digest, block.crc);
	}
	writer_free(&data);
	if (!error)
		*out = digest;
	return error;
}
