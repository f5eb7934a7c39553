/* Encodes and decodes records. Integers are little-endian, and times are in nanoseconds.
 *
 *   offset  size  field
 *   0       1     flags (enum record_flag, and those of record.h from format 4 on)
 *   1       1     size of the author (only in a revision's first record)
 *   2       2     size of the key
 *   4       4     mode
 *   8       8     ino
 *   16      8     size
 *   24      8     time of the command
 *   32      8     modified.main
 *   40      8     created.main
 *   48      4     modified.sub
 *   52      4     created.sub
 *   56      4     version
 *   60      4     uid
 *   64      4     gid
 *   68      4     nlink
 *   72      8     `rewritten` for a regular file, and rdev for other types
 *   80      8     atime
 *   88      8     mtime
 *   96      8     ctime
 *   104     4     size of the xattrs
 *   108     4     size of the data
 *   112           key, xattrs (unless they are stored in blocks), data, extension, message, author
 *
 * The message exists only with RECORD_MESSAGE. Its text is followed by its size, a u8.
 *
 * The extension exists only with RECORD_EXTENDED. It is a nonzero u64: `implicit_entries` for a
 * directory, and `lease` for other types.
 *
 * A record is valid if its sizes add up and stay within their limits. The data of a regular file is
 * either its whole content or empty. In a tombstone, only flags, key, ino, time and revisions have
 * a meaning, and from format 4 on the file type in `mode`. */
#include "store/machine/mvcc/record.h"

#include "base/assertion.h"
#include "store/machine/mvcc/pins.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define HEADER_BYTES 112u

static void put16(uint8_t *p, uint16_t v)
{
	v = htole16(v);
	memcpy(p, &v, sizeof v);
}

static void put32(uint8_t *p, uint32_t v)
{
	v = htole32(v);
	memcpy(p, &v, sizeof v);
}

static void put64(uint8_t *p, uint64_t v)
{
	v = htole64(v);
	memcpy(p, &v, sizeof v);
}

static uint16_t get16(const uint8_t *p)
{
	uint16_t v;
	memcpy(&v, p, sizeof v);
	return le16toh(v);
}

static uint32_t get32(const uint8_t *p)
{
	uint32_t v;
	memcpy(&v, p, sizeof v);
	return le32toh(v);
}

static uint64_t get64(const uint8_t *p)
{
	uint64_t v;
	memcpy(&v, p, sizeof v);
	return le64toh(v);
}

static uint8_t *put_span(uint8_t *p, struct span s)
{
	span_copy(p, s);
	return p + s.size;
}

void record_done(struct record *r)
{
	free(r->memory);
	if (r->hold)
		pin_release(r->hold);
	*r = (struct record){0};
}

static struct span record_inline_xattrs(const struct record *r)
{
	return r->flags & RECORD_XATTRS_IN_BLOCKS ? (struct span){NULL, 0} : r->xattrs;
}

static uint64_t record_extension(const struct record *r)
{
	return S_ISDIR(r->mode) ? r->implicit_entries : r->lease;
}

size_t record_bytes(const struct record *r)
{
	return HEADER_BYTES + r->key.size + record_inline_xattrs(r).size + r->data.size +
	       (record_extension(r) ? sizeof(uint64_t) : 0);
}

/* Checks the size limits. A small regular file has all its content inline, a large one none. */
static bool sizes_fit(const struct record *r)
{
	if (r->key.size > MVCC_KEY_MAX || r->xattrs.size > MVCC_XATTRS_MAX ||
	    r->data.size > MVCC_INLINE_MAX)
		return false;
	if (!S_ISREG(r->mode) || r->flags & RECORD_TOMBSTONE)
		return true;
	return r->data.size == (r->size <= MVCC_INLINE_MAX ? r->size : 0);
}

void record_encode(const struct record *r, void *bytes)
{
	ASSERT(sizes_fit(r));
	ASSERT(!(r->flags & RECORD_EXTENDED));
	uint8_t *p = bytes;
	p[0] = r->flags | (record_extension(r) ? RECORD_EXTENDED : 0);
	p[1] = 0;
	put16(p + 2, (uint16_t)r->key.size);
	put32(p + 4, r->mode);
	put64(p + 8, r->ino);
	put64(p + 16, r->size);
	put64(p + 24, 0);
	put64(p + 32, r->modified.main);
	put64(p + 40, r->created.main);
	put32(p + 48, r->modified.sub);
	put32(p + 52, r->created.sub);
	put32(p + 56, r->version);
	put32(p + 60, r->uid);
	put32(p + 64, r->gid);
	put32(p + 68, r->nlink);
	put64(p + 72, S_ISREG(r->mode) ? r->rewritten : r->rdev);
	put64(p + 80, (uint64_t)r->atime_ns);
	put64(p + 88, (uint64_t)r->mtime_ns);
	put64(p + 96, (uint64_t)r->ctime_ns);
	put32(p + 104, (uint32_t)r->xattrs.size);
	put32(p + 108, (uint32_t)r->data.size);
	p = put_span(p + HEADER_BYTES, r->key);
	p = put_span(p, record_inline_xattrs(r));
	p = put_span(p, r->data);
	if (record_extension(r))
		put64(p, record_extension(r));
}

size_t record_commit_bytes(struct span author, struct span message)
{
	return author.size + (message.size > 0 ? message.size + 1 : 0);
}

void record_set_commit(const struct record *r, void *bytes, struct span author, struct span message)
{
	ASSERT(author.size <= UINT8_MAX && message.size <= MVCC_MESSAGE_MAX);
	uint8_t *p = bytes;
	p[1] = (uint8_t)author.size;
	uint8_t *end = put_span(p + record_bytes(r), message);
	if (message.size > 0) {
		p[0] |= RECORD_MESSAGE;
		*end++ = (uint8_t)message.size;
	}
	put_span(end, author);
}

/* Finds the author and the message, from the record's end. Returns false if they don't fit. */
static bool find_commit(struct span bytes, struct span *author, struct span *message)
{
	const uint8_t *p = bytes.data;
	if (bytes.size < HEADER_BYTES || bytes.size - HEADER_BYTES < p[1])
		return false;
	const size_t end = bytes.size - p[1];
	const size_t size = p[0] & RECORD_MESSAGE ? p[end - 1] : 0;
	if (p[0] & RECORD_MESSAGE &&
	    (size == 0 || size > MVCC_MESSAGE_MAX || size >= end - HEADER_BYTES))
		return false;
	*author = (struct span){p + end, p[1]};
	*message = (struct span){p + end - 1 - size, size};
	return true;
}

int record_commit(struct span bytes, struct mvcc_commit *out)
{
	const uint8_t *p = bytes.data;
	struct span author, message;
	if (!find_commit(bytes, &author, &message))
		return -EIO;
	out->time_ns = (int64_t)get64(p + 24);
	out->author_size = (uint8_t)author.size;
	memcpy(out->author, author.data, author.size);
	memcpy(out->message, message.data, message.size);
	out->message[message.size] = '\0';
	return 0;
}

void record_stamp(void *bytes, int64_t time_ns)
{
	put64((uint8_t *)bytes + 24, (uint64_t)time_ns);
}

int record_peek(struct span bytes, struct record_outline *out)
{
	const uint8_t *p = bytes.data;
	if (bytes.size < HEADER_BYTES || bytes.size - HEADER_BYTES < get16(p + 2) ||
	    get16(p + 2) > MVCC_KEY_MAX)
		return -EIO;
	out->flags = p[0];
	out->key = (struct span){p + HEADER_BYTES, get16(p + 2)};
	out->mode = get32(p + 4);
	out->ino = get64(p + 8);
	out->size = get64(p + 16);
	out->time_ns = (int64_t)get64(p + 24);
	out->created_main = get64(p + 40);
	out->uid = get32(p + 60);
	out->nlink = get32(p + 68);
	out->xattr_block_bytes = p[0] & RECORD_XATTRS_IN_BLOCKS ? get32(p + 104) : 0;
	out->inline_bytes = get16(p + 2) + get32(p + 104) - out->xattr_block_bytes + get32(p + 108);
	return 0;
}

int record_decode(struct span bytes, struct record *out)
{
	const uint8_t *p = bytes.data;
	struct span author, message;
	if (!find_commit(bytes, &author, &message))
		return -EIO;
	struct record r = {
		.flags = p[0] & (uint8_t) ~(RECORD_EXTENDED | RECORD_MESSAGE),
		.mode = get32(p + 4),
		.ino = get64(p + 8),
		.size = get64(p + 16),
		.modified = {get64(p + 32), get32(p + 48)},
		.created = {get64(p + 40), get32(p + 52)},
		.version = get32(p + 56),
		.uid = get32(p + 60),
		.gid = get32(p + 64),
		.nlink = get32(p + 68),
		.atime_ns = (int64_t)get64(p + 80),
		.mtime_ns = (int64_t)get64(p + 88),
		.ctime_ns = (int64_t)get64(p + 96),
	};
	*(S_ISREG(r.mode) ? &r.rewritten : &r.rdev) = get64(p + 72);
	r.key = (struct span){p + HEADER_BYTES, get16(p + 2)};
	r.xattrs = (struct span){p + HEADER_BYTES + r.key.size, get32(p + 104)};
	if (!sizes_fit(&(struct record){.key = r.key, .xattrs = r.xattrs}))
		return -EIO;
	r.data = (struct span){p + HEADER_BYTES + r.key.size + record_inline_xattrs(&r).size,
			       get32(p + 108)};
	size_t extension_bytes = p[0] & RECORD_EXTENDED ? sizeof(uint64_t) : 0;
	if (!sizes_fit(&r) ||
	    record_bytes(&r) + extension_bytes + record_commit_bytes(author, message) != bytes.size)
		return -EIO;
	uint64_t extension = extension_bytes > 0 ? get64(p + record_bytes(&r)) : 0;
	if (extension_bytes > 0 && extension == 0)
		return -EIO;
	*(S_ISDIR(r.mode) ? &r.implicit_entries : &r.lease) = extension;
	*out = r;
	return 0;
}

bool record_has_blocks(const struct record_outline *r)
{
	bool content = S_ISREG(r->mode) && r->size > MVCC_INLINE_MAX;
	return (content || r->xattr_block_bytes > 0) && !(r->flags & RECORD_TOMBSTONE);
}

int record_make_hollow(struct span bytes, struct writer *out)
{
	struct span author, message;
	struct record r;
	if (record_decode(bytes, &r) || !find_commit(bytes, &author, &message))
		return -EIO;
	r.flags = (r.flags | RECORD_HOLLOW) & (uint8_t)~RECORD_XATTRS_IN_BLOCKS;
	r.data = r.xattrs = (struct span){0};
	r.size = 0;
	void *to = writer_reserve(out, record_bytes(&r) + record_commit_bytes(author, message));
	record_encode(&r, to);
	record_set_commit(&r, to, author, message);
	record_stamp(to, (int64_t)get64((const uint8_t *)bytes.data + 24));
	return 0;
}
