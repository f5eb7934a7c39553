/* Encodes and decodes records. Integers are little-endian, and times are in nanoseconds.
 *
 * A record is a header (enum header_offset), and then: key, xattrs (unless they are stored in
 * blocks), data, extension, message, author.
 *
 * The message exists only with RECORD_MESSAGE. Its text is followed by its size, a u8.
 *
 * The extension exists only with RECORD_EXTENDED. It is a nonzero u64: `implicit_entries` for a
 * directory, and `lease` for other types.
 *
 * A record is valid if its sizes add up and stay within their limits. The data of a regular file is
 * either its whole content or empty. In a tombstone, only flags, key, ino, time and revisions have
 * a meaning, and from format 4 on the file type in `mode`. */
#include "store/mvcc/record.h"

#include "base/assertion.h"
#include "store/mvcc/pins.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define HEADER_BYTES 112u

enum header_offset {
	AT_FLAGS = 0,          /* u8, of enum record_flag, and from format 4 on those of record.h */
	AT_AUTHOR_SIZE = 1,    /* u8, only in a revision's first record */
	AT_KEY_SIZE = 2,       /* u16 */
	AT_MODE = 4,           /* u32 */
	AT_INO = 8,            /* u64 */
	AT_SIZE = 16,          /* u64 */
	AT_TIME = 24,          /* u64, the time of the command */
	AT_MODIFIED_MAIN = 32, /* u64 */
	AT_CREATED_MAIN = 40,  /* u64 */
	AT_MODIFIED_SUB = 48,  /* u32 */
	AT_CREATED_SUB = 52,   /* u32 */
	AT_VERSION = 56,       /* u32 */
	AT_UID = 60,           /* u32 */
	AT_GID = 64,           /* u32 */
	AT_NLINK = 68,         /* u32 */
	AT_REWRITTEN_OR_RDEV = 72, /* u64, `rewritten` for a regular file, and otherwise rdev */
	AT_ATIME = 80,             /* u64 */
	AT_MTIME = 88,             /* u64 */
	AT_CTIME = 96,             /* u64 */
	AT_XATTRS_SIZE = 104,      /* u32 */
	AT_DATA_SIZE = 108,        /* u32 */
};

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

/* Returns the value of the extension, or 0 if the record needs none. */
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
	p[AT_FLAGS] = r->flags | (record_extension(r) ? RECORD_EXTENDED : 0);
	p[AT_AUTHOR_SIZE] = 0;
	put16(p + AT_KEY_SIZE, (uint16_t)r->key.size);
	put32(p + AT_MODE, r->mode);
	put64(p + AT_INO, r->ino);
	put64(p + AT_SIZE, r->size);
	put64(p + AT_TIME, 0);
	put64(p + AT_MODIFIED_MAIN, r->modified.main);
	put64(p + AT_CREATED_MAIN, r->created.main);
	put32(p + AT_MODIFIED_SUB, r->modified.sub);
	put32(p + AT_CREATED_SUB, r->created.sub);
	put32(p + AT_VERSION, r->version);
	put32(p + AT_UID, r->uid);
	put32(p + AT_GID, r->gid);
	put32(p + AT_NLINK, r->nlink);
	put64(p + AT_REWRITTEN_OR_RDEV, S_ISREG(r->mode) ? r->rewritten : r->rdev);
	put64(p + AT_ATIME, (uint64_t)r->atime_ns);
	put64(p + AT_MTIME, (uint64_t)r->mtime_ns);
	put64(p + AT_CTIME, (uint64_t)r->ctime_ns);
	put32(p + AT_XATTRS_SIZE, (uint32_t)r->xattrs.size);
	put32(p + AT_DATA_SIZE, (uint32_t)r->data.size);
	p = put_span(p + HEADER_BYTES, r->key);
	p = put_span(p, record_inline_xattrs(r));
	p = put_span(p, r->data);
	if (record_extension(r))
		put64(p, record_extension(r));
}

/* Returns the size of a revision's author and message (its "commit"), in its first record. */
size_t record_commit_bytes(struct span author, struct span message)
{
	return author.size + (message.size > 0 ? message.size + 1 : 0);
}

void record_set_commit(const struct record *r, void *bytes, struct span author, struct span message)
{
	ASSERT(author.size <= UINT8_MAX && message.size <= MVCC_MESSAGE_MAX);
	uint8_t *p = bytes;
	p[AT_AUTHOR_SIZE] = (uint8_t)author.size;
	uint8_t *end = put_span(p + record_bytes(r), message);
	if (message.size > 0) {
		p[AT_FLAGS] |= RECORD_MESSAGE;
		*end++ = (uint8_t)message.size;
	}
	put_span(end, author);
}

/* Finds the author and the message, from the record's end. Returns false if they don't fit. */
static bool find_commit(struct span bytes, struct span *author, struct span *message)
{
	const uint8_t *p = bytes.data;
	if (bytes.size < HEADER_BYTES || bytes.size - HEADER_BYTES < p[AT_AUTHOR_SIZE])
		return false;
	const size_t end = bytes.size - p[AT_AUTHOR_SIZE];
	const size_t size = p[AT_FLAGS] & RECORD_MESSAGE ? p[end - 1] : 0;
	if (p[AT_FLAGS] & RECORD_MESSAGE &&
	    (size == 0 || size > MVCC_MESSAGE_MAX || size >= end - HEADER_BYTES))
		return false;
	*author = (struct span){p + end, p[AT_AUTHOR_SIZE]};
	*message = (struct span){p + end - 1 - size, size};
	return true;
}

int record_commit(struct span bytes, struct mvcc_commit *out)
{
	const uint8_t *p = bytes.data;
	struct span author, message;
	if (!find_commit(bytes, &author, &message))
		return -EIO;
	out->time_ns = (int64_t)get64(p + AT_TIME);
	out->author_size = (uint8_t)author.size;
	memcpy(out->author, author.data, author.size);
	memcpy(out->message, message.data, message.size);
	out->message[message.size] = '\0';
	return 0;
}

void record_stamp(void *bytes, int64_t time_ns)
{
	put64((uint8_t *)bytes + AT_TIME, (uint64_t)time_ns);
}

int record_peek(struct span bytes, struct record_outline *out)
{
	const uint8_t *p = bytes.data;
	if (bytes.size < HEADER_BYTES || bytes.size - HEADER_BYTES < get16(p + AT_KEY_SIZE) ||
	    get16(p + AT_KEY_SIZE) > MVCC_KEY_MAX)
		return -EIO;
	out->flags = p[AT_FLAGS];
	out->key = (struct span){p + HEADER_BYTES, get16(p + AT_KEY_SIZE)};
	out->mode = get32(p + AT_MODE);
	out->ino = get64(p + AT_INO);
	out->size = get64(p + AT_SIZE);
	out->time_ns = (int64_t)get64(p + AT_TIME);
	out->created_main = get64(p + AT_CREATED_MAIN);
	out->uid = get32(p + AT_UID);
	out->nlink = get32(p + AT_NLINK);
	out->xattr_block_bytes =
		p[AT_FLAGS] & RECORD_XATTRS_IN_BLOCKS ? get32(p + AT_XATTRS_SIZE) : 0;
	out->inline_bytes = get16(p + AT_KEY_SIZE) + get32(p + AT_XATTRS_SIZE) -
			    out->xattr_block_bytes + get32(p + AT_DATA_SIZE);
	return 0;
}

int record_decode(struct span bytes, struct record *out)
{
	const uint8_t *p = bytes.data;
	struct span author, message;
	if (!find_commit(bytes, &author, &message))
		return -EIO;
	struct record r = {
		.flags = p[AT_FLAGS] & (uint8_t) ~(RECORD_EXTENDED | RECORD_MESSAGE),
		.mode = get32(p + AT_MODE),
		.ino = get64(p + AT_INO),
		.size = get64(p + AT_SIZE),
		.modified = {get64(p + AT_MODIFIED_MAIN), get32(p + AT_MODIFIED_SUB)},
		.created = {get64(p + AT_CREATED_MAIN), get32(p + AT_CREATED_SUB)},
		.version = get32(p + AT_VERSION),
		.uid = get32(p + AT_UID),
		.gid = get32(p + AT_GID),
		.nlink = get32(p + AT_NLINK),
		.atime_ns = (int64_t)get64(p + AT_ATIME),
		.mtime_ns = (int64_t)get64(p + AT_MTIME),
		.ctime_ns = (int64_t)get64(p + AT_CTIME),
	};
	*(S_ISREG(r.mode) ? &r.rewritten : &r.rdev) = get64(p + AT_REWRITTEN_OR_RDEV);
	r.key = (struct span){p + HEADER_BYTES, get16(p + AT_KEY_SIZE)};
	r.xattrs = (struct span){p + HEADER_BYTES + r.key.size, get32(p + AT_XATTRS_SIZE)};
	if (!sizes_fit(&(struct record){.key = r.key, .xattrs = r.xattrs}))
		return -EIO;
	r.data = (struct span){p + HEADER_BYTES + r.key.size + record_inline_xattrs(&r).size,
			       get32(p + AT_DATA_SIZE)};
	size_t extension_bytes = p[AT_FLAGS] & RECORD_EXTENDED ? sizeof(uint64_t) : 0;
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

/* Appends the record without its content and xattrs, as a cut leaves it. */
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
	record_stamp(to, (int64_t)get64((const uint8_t *)bytes.data + AT_TIME));
	return 0;
}

int record_drop_message(struct span bytes, struct writer *out)
{
	struct span author, message;
	if (!find_commit(bytes, &author, &message))
		return -EIO;
	const size_t size = bytes.size - record_commit_bytes(author, message);
	uint8_t *to = writer_reserve(out, size + author.size);
	put_span(put_span(to, (struct span){bytes.data, size}), author);
	to[AT_FLAGS] &= (uint8_t)~RECORD_MESSAGE;
	return 0;
}
