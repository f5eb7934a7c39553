/* command.c: the wire format of commands, the entries of the Raft log. "Checks" are the space
 * limits and credentials that apply enforces, and a "bare" command has none. A "hold" is a write
 * that is stored but not yet visible, and a "staged" write sends its data ahead in chunks. A
 * "fence" is the lease behind the file locks that a command relies on.
 *
 *   offset  size  field
 *        0     1  the format (mvcc.h) if it is 9 or later, else FORMAT_IN_MASK
 *        1     1  type
 *        2     2  a bit mask of the optional fields that are present, from bit 0 up
 *        4     8  id.origin
 *       12     8  id.epoch
 *       20     8  id.sequence
 *       28     8  id.low_water
 *       36     8  time_ns, 0 to TIME_MAX
 *       44     4  uid
 *       48     4  gid
 *       52     .  the fields of the type (table below), in the order of enum field; then the
 *                 optional fields, each a nonzero u64: dir_ino, dir2_ino, base, changed_ns,
 *                 umask, base_size, clock_ns. The next three bits of the mask announce the
 *                 author (author.h), the checks, and the author's details. Bit 12 announces the
 *                 client, which is last, and needs format 6. Bit 15 is `settled`. With
 *                 FORMAT_IN_MASK, bits 14, 13, 11 and 10 give the format (format_bits). Otherwise
 *                 they are 0, and free for new fields.
 *
 *   ino     u64
 *   key     bytes
 *   key2    bytes
 *   mode    u32
 *   rdev    u64
 *   set     u32 mask; if it is not 0: u32 uid, u32 gid, u64 size, i64 atime_ns, i64 mtime_ns
 *   rename  u32 flags
 *   xattr   u32 flags
 *   delete  u8: 2 if recursive, else 0
 *   write   u32 flags, u64 truncate_to, u64 extend_to; staged: u64 stage.id, u32 stage.chunk;
 *           else ranges; fenced: u64 lease.id, not 0
 *           with WRITE_NAMES_HOLD: u64 hold.id.number, not 0, u32 hold.parts
 *   hold    u64 origin, u64 epoch, u64 number, not 0, u64 index, u8 publishes
 *   stage   u64 id, u32 chunk
 *   staged  u32 write.flags (of WRITE_STAGED and WRITE_LEASED); staged: u64 stage.id, u32
 *           stage.chunk; leased: u64 lease.id
 *   value   bytes
 *   reserve u64 id
 *   file    in a RESERVE from format 5 on: u64 reserve.ino, u32 mode, u8 reserve.flags
 *   rev     u64 revision, not 0 in a COMPACT
 *
 *   lease   u64 id, not 0
 *   ttl     u32 ttl_s
 *   renew   u64 renewals
 *   numbers u32 count, COMMAND_NUMBERS_COUNT
 *   label   u8 action, u64 birth or expires_ns
 *   room    u64 quota, u64 room
 *   lock    u64 lease, u64 ino, u64 owner, u64 handle, u64 start, u64 end, u32 pid, u8 kind,
 *           u8 exclusive, u8 flags, u64 request
 *
 *   checks  u64 live_max, shared, revision_max, written_max, capacity, written_free;
 *           rights (rights.h), u8 (1 outsider, 2 shared, 32 conditional, 64 scoped, 128 fenced);
 *           if fenced: u64 fence, not 0; if scoped: u64 lease.scope, not 0;
 *           if conditional: u64 since;
 *           with WRITE_NUMBERED: bytes acl;
 *           in a WRITE that sets mode, owner or group: 24 bytes of zeros
 *
 *   client  bytes root, bytes name, u64 token_revision
 *   ranges  u32 count, then count times: u64 offset, bytes
 *   bytes   u32 length, then that many
 *
 * A valid command has a known type, fields within their limits, keys that pass
 * command_key_valid, and no missing or trailing bytes. */
#include "store/command/command.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/command/acl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define FORMAT_IN_MASK 1u
#define HEADER_BYTES 52u
#define ID_OFFSET 4u
#define TIME_OFFSET 36u
/* The latest valid time, in the year 2116. The limit keeps a faulty clock from exhausting the
 * timestamps. */
#define TIME_MAX (INT64_MAX / 2)
#define SEGMENT_MAX 255u
#define NAME_FIELD_MAX 65536u
#define RANGE_BYTES_MIN 12u
#define DELETE_RECURSIVE 2u
#define CHECKS_OUTSIDER 1u
#define CHECKS_SHARED 2u
#define CHECKS_CONDITIONAL 32u
#define CHECKS_SCOPED 64u
#define CHECKS_FENCED 128u

_Static_assert(ID_OFFSET + 4 * sizeof(uint64_t) == TIME_OFFSET, "the time follows the identity");
_Static_assert(TIME_OFFSET + sizeof(int64_t) + 2 * sizeof(uint32_t) == HEADER_BYTES,
	       "the header has no gaps");

enum field {
	FIELD_INO = 1,
	FIELD_KEY = 2,
	FIELD_KEY2 = 4,
	FIELD_MODE = 8,
	FIELD_RDEV = 16,
	FIELD_SET = 32,
	FIELD_RENAME = 64,
	FIELD_XATTR = 128,
	FIELD_DELETE = 256,
	FIELD_WRITE = 512,
	FIELD_STAGE = 1024,
	FIELD_STAGED = 2048,
	FIELD_VALUE = 4096,
	FIELD_RESERVE = 8192,
	FIELD_REVISION = 16384,
	FIELD_LEASE = 32768,
	FIELD_TTL = 65536,
	FIELD_RENEWALS = 131072,
	FIELD_NUMBERS = 262144,
	FIELD_LOCK = 524288,
	FIELD_LABEL = 1 << 27,
	FIELD_HOLD = 1 << 28,
	FIELD_FILE = 1 << 29,
	FIELD_ROOM = 1048576
};

/* The number of optional fields that any command can carry. */
#define OPTIONAL_FIELDS 7u
#define HAS_AUTHOR (1u << OPTIONAL_FIELDS)
#define HAS_CHECKS (HAS_AUTHOR << 1)
#define HAS_AUTHOR_DETAILS (HAS_CHECKS << 1)
#define HAS_CLIENT 0x1000u
#define ALL_FORMAT_BITS 0x6c00u
#define HAS_SETTLED 0x8000u
/* The type with which version 0.4.0 ran the transactions of tallyctl. */
#define TYPE_TXN 17u
#define HOLD_FLAGS (WRITE_NAMES_HOLD | WRITE_HOLD | WRITE_MARK | WRITE_AS_HELD)

/* Each of the formats 5 to 8 sets one more bit of the header's mask. */
static const uint16_t format_bits[] = {
	[MVCC_FORMAT_INODES] = 0x4000,
	[MVCC_FORMAT_6] = 0x6000,
	[MVCC_FORMAT_7] = 0x6800,
	[MVCC_FORMAT_8] = ALL_FORMAT_BITS,
};

/* The fields that each command type encodes. 0 marks an unused type number. */
static const uint32_t fields_of[] = {
	[COMMAND_WRITE] =
		FIELD_INO | FIELD_KEY | FIELD_MODE | FIELD_SET | FIELD_WRITE | FIELD_RESERVE,
	[COMMAND_MKDIR] = FIELD_KEY | FIELD_MODE,
	[COMMAND_RMDIR] = FIELD_KEY,
	[COMMAND_UNLINK] = FIELD_KEY,
	[COMMAND_RENAME] = FIELD_KEY | FIELD_KEY2 | FIELD_RENAME,
	[COMMAND_SYMLINK] = FIELD_KEY | FIELD_KEY2,
	[COMMAND_MKNOD] = FIELD_KEY | FIELD_MODE | FIELD_RDEV,
	[COMMAND_SETATTR] = FIELD_INO | FIELD_KEY | FIELD_MODE | FIELD_SET,
	[COMMAND_SETXATTR] = FIELD_INO | FIELD_KEY | FIELD_KEY2 | FIELD_XATTR | FIELD_VALUE,
	[COMMAND_REMOVEXATTR] = FIELD_INO | FIELD_KEY | FIELD_KEY2,
	[COMMAND_STAGE] = FIELD_STAGE | FIELD_VALUE,
	[COMMAND_PUT] = FIELD_KEY | FIELD_STAGED | FIELD_VALUE,
	[COMMAND_DELETE] = FIELD_KEY | FIELD_DELETE,
	[COMMAND_RESERVE] = FIELD_KEY | FIELD_RESERVE,
	[COMMAND_COMPACT] = FIELD_REVISION,
	[COMMAND_LEASE_GRANT] = FIELD_LEASE | FIELD_TTL,
	[COMMAND_LEASE_REVOKE] = FIELD_LEASE | FIELD_RENEWALS,
	[COMMAND_LEASE_KEEPALIVE] = FIELD_LEASE,
	[COMMAND_NUMBERS] = FIELD_NUMBERS,
	[COMMAND_LOCK] = FIELD_LOCK,
	[COMMAND_UNLOCK] = FIELD_LOCK,
	[COMMAND_LOCK_CANCEL] = FIELD_LOCK,
	[COMMAND_LINK] = FIELD_INO | FIELD_KEY,
	[COMMAND_DRAFT] = FIELD_VALUE | FIELD_LEASE | FIELD_ROOM,
	[COMMAND_HOLD_END] = FIELD_HOLD,
	[COMMAND_DELEGATE] = FIELD_INO | FIELD_KEY,
	[COMMAND_KV] = FIELD_KEY | FIELD_STAGED | FIELD_VALUE,
	[COMMAND_LABEL] = FIELD_KEY2 | FIELD_VALUE | FIELD_LABEL,
	[COMMAND_KV_COMPACT] = FIELD_KEY | FIELD_REVISION,
	[COMMAND_LEASE_EXPIRE] = FIELD_LEASE | FIELD_RENEWALS,
	[COMMAND_AUTH] = FIELD_KEY | FIELD_VALUE,
	[COMMAND_COMPACT_EARLY] = FIELD_REVISION | FIELD_ROOM,
	[COMMAND_CUT] = FIELD_VALUE,
	[COMMAND_ACCOUNTS] = FIELD_KEY2 | FIELD_MODE | FIELD_VALUE,
	[COMMAND_CONVERT_OWNERS] = FIELD_VALUE,
	[COMMAND_LEASED_FILE] = FIELD_KEY | FIELD_MODE | FIELD_VALUE | FIELD_LEASE | FIELD_TTL,
};
#define TYPES_END (sizeof(fields_of) / sizeof(fields_of[0]))

bool command_key_valid(struct span key)
{
	const char *at = key.data;
	if (key.size == 0 || key.size > MVCC_KEY_MAX || memchr(at, 0, key.size))
		return false;
	const char *end = at + key.size;
	for (;;) {
		const char *slash = memchr(at, '/', (size_t)(end - at));
		size_t size = (size_t)((slash ? slash : end) - at);
		if (size == 0 || size > SEGMENT_MAX ||
		    (at[0] == '.' && (size == 1 || (size == 2 && at[1] == '.'))))
			return false;
		if (!slash)
			return true;
		at = slash + 1;
	}
}

void command_ranges_encode(struct writer *w, const struct command_range *ranges, uint32_t count)
{
	writer_u32(w, count);
	for (uint32_t i = 0; i < count; i++) {
		writer_u64(w, ranges[i].offset);
		writer_bytes(w, ranges[i].data.data, ranges[i].data.size);
	}
}

static void encode_stage(struct writer *w, const struct command *c)
{
	writer_u64(w, c->stage.id);
	writer_u32(w, c->stage.chunk);
}

static void encode_set(struct writer *w, const struct command *c)
{
	writer_u32(w, c->set.mask);
	if (c->set.mask == 0)
		return;
	writer_u32(w, c->set.uid);
	writer_u32(w, c->set.gid);
	writer_u64(w, c->set.size);
	writer_u64(w, (uint64_t)c->set.atime_ns);
	writer_u64(w, (uint64_t)c->set.mtime_ns);
}

static void encode_hold(struct writer *w, const struct command *c)
{
	writer_u64(w, c->hold.id.origin);
	writer_u64(w, c->hold.id.epoch);
	writer_u64(w, c->hold.id.number);
	writer_u64(w, c->hold.index);
	writer_u8(w, c->hold.commits);
}

static void encode_write(struct writer *w, const struct command *c)
{
	writer_u32(w, c->write.flags);
	writer_u64(w, c->write.truncate_to);
	writer_u64(w, c->write.extend_to);
	if (c->write.flags & WRITE_STAGED)
		encode_stage(w, c);
	else
		command_ranges_encode(w, c->write.ranges, c->write.ranges_count);
	if (c->write.flags & WRITE_FENCED)
		writer_u64(w, c->lease.id);
	if (c->write.flags & WRITE_NAMES_HOLD) {
		writer_u64(w, c->hold.id.number);
		writer_u32(w, c->hold.parts);
	}
}

static void encode_staged(struct writer *w, const struct command *c)
{
	writer_u32(w, c->write.flags);
	if (c->write.flags & WRITE_STAGED)
		encode_stage(w, c);
	if (c->write.flags & WRITE_LEASED)
		writer_u64(w, c->lease.id);
}

static void encode_reserved_file(struct writer *w, const struct command *c)
{
	writer_u64(w, c->reserve.ino);
	writer_u32(w, c->mode);
	writer_u8(w, c->reserve.flags);
}

static void encode_lease(struct writer *w, const struct command *c, unsigned fields)
{
	if (fields & FIELD_LEASE)
		writer_u64(w, c->lease.id);
	if (fields & FIELD_TTL)
		writer_u32(w, c->lease.ttl_s);
	if (fields & FIELD_RENEWALS)
		writer_u64(w, c->lease.renewals);
	if (fields & FIELD_NUMBERS)
		writer_u32(w, c->numbers.count);
}

static void encode_lock(struct writer *w, const struct command *c)
{
	writer_u64(w, c->locking.lock.lease);
	writer_u64(w, c->locking.lock.ino);
	writer_u64(w, c->locking.lock.owner);
	writer_u64(w, c->locking.lock.handle);
	writer_u64(w, c->locking.lock.start);
	writer_u64(w, c->locking.lock.end);
	writer_u32(w, c->locking.lock.pid);
	writer_u8(w, c->locking.lock.kind);
	writer_u8(w, c->locking.lock.exclusive);
	writer_u8(w, c->locking.flags);
	writer_u64(w, c->locking.request);
}

static void encode_names(struct writer *w, const struct command *c, unsigned fields)
{
	if (fields & FIELD_INO)
		writer_u64(w, c->ino);
	if (fields & FIELD_KEY)
		writer_bytes(w, c->key.data, c->key.size);
	if (fields & FIELD_KEY2)
		writer_bytes(w, c->key2.data, c->key2.size);
}

static void encode_fields(struct writer *w, const struct command *c, unsigned fields)
{
	encode_names(w, c, fields);
	if (fields & FIELD_MODE)
		writer_u32(w, c->mode);
	if (fields & FIELD_RDEV)
		writer_u64(w, c->create.rdev);
	if (fields & FIELD_SET)
		encode_set(w, c);
	if (fields & FIELD_RENAME)
		writer_u32(w, c->rename.flags);
	if (fields & FIELD_XATTR)
		writer_u32(w, c->xattr.flags);
	if (fields & FIELD_DELETE)
		writer_u8(w, c->delete.recursive ? DELETE_RECURSIVE : 0);
	if (fields & FIELD_WRITE)
		encode_write(w, c);
	if (fields & FIELD_STAGE)
		encode_stage(w, c);
	if (fields & FIELD_STAGED)
		encode_staged(w, c);
	if (fields & FIELD_VALUE)
		writer_bytes(w, c->value.data, c->value.size);
	if (fields & FIELD_RESERVE)
		writer_u64(w, c->reserve.id);
	if (fields & FIELD_FILE)
		encode_reserved_file(w, c);
	if (fields & FIELD_REVISION)
		writer_u64(w, c->compact.revision);
	encode_lease(w, c, fields);
	if (fields & FIELD_LOCK)
		encode_lock(w, c);
	if (fields & FIELD_HOLD)
		encode_hold(w, c);
	if (fields & FIELD_LABEL) {
		writer_u8(w, c->label.action);
		writer_u64(w, c->label.birth);
	}
	if (fields & FIELD_ROOM) {
		writer_u64(w, c->space.quota);
		writer_u64(w, c->space.room);
	}
}

static void encode_budget(struct writer *w, const struct command_budget *b)
{
	writer_u64(w, b->live_max);
	writer_u64(w, b->shared);
	writer_u64(w, b->revision_max);
	writer_u64(w, b->written_max);
	writer_u64(w, b->capacity);
	writer_u64(w, b->written_free);
}

static void encode_checks(struct writer *w, const struct command *c)
{
	encode_budget(w, &c->checks.budget);
	rights_encode(w, &c->checks.rights);
	writer_u8(w, (uint8_t)(c->checks.outsider | c->write.shared << 1 |
			       (c->checks.fence ? CHECKS_FENCED : 0) |
			       (c->checks.conditional ? CHECKS_CONDITIONAL : 0) |
			       (c->lease.scope ? CHECKS_SCOPED : 0)));
	if (c->checks.fence)
		writer_u64(w, c->checks.fence);
	if (c->lease.scope)
		writer_u64(w, c->lease.scope);
	if (c->checks.conditional)
		writer_u64(w, c->checks.since);
	if (c->type == COMMAND_WRITE && c->write.flags & WRITE_NUMBERED)
		writer_bytes(w, c->write.acl.data, c->write.acl.size);
	if (c->type == COMMAND_WRITE && c->set.mask & SET_PERMISSIONS)
		permissions_encode(w, &(struct permissions){0}); /* Only 0.3.0 used this field. */
}

static void encode_client(struct writer *w, const struct command_client *client)
{
	writer_bytes(w, client->root.data, client->root.size);
	writer_bytes(w, client->name.data, client->name.size);
	writer_u64(w, client->token_revision);
}

/* Returns the bit mask of the fields that a command of this type encodes. Revoking a lease may undo
 * a `tallyctl publish`, which needs disk space. So a LEASE_REVOKE with an author also carries
 * the free space. */
static unsigned command_fields(uint8_t type, uint32_t format, unsigned present)
{
	return fields_of[type] |
	       (type == COMMAND_RESERVE && format >= MVCC_FORMAT_INODES ? FIELD_FILE : 0) |
	       (command_may_revoke(type) && (present & HAS_AUTHOR) ? FIELD_ROOM : 0);
}

void command_encode(struct writer *w, const struct command *c)
{
	ASSERT(c->type < TYPES_END);
	ASSERT(fields_of[c->type] != 0);
	const uint64_t optional[OPTIONAL_FIELDS] = {
		c->dir_ino,           c->dir2_ino,
		c->write.base,        (uint64_t)c->write.changed_ns,
		c->create.umask,      c->write.base_size,
		(uint64_t)c->clock_ns};
	unsigned present = (c->author.known ? HAS_AUTHOR : 0) | (c->settled ? HAS_SETTLED : 0);
	const bool bare = c->bare || c->type == COMMAND_STAGE;
	const uint32_t format = bare                              ? 0
				: c->format >= MVCC_FORMAT_CHECKS ? c->format
								  : MVCC_FORMAT_INODES;
	const bool in_mask = format <= MVCC_FORMAT_8;
	if (!bare)
		present |= HAS_CHECKS | (in_mask ? format_bits[format] : 0);
	if (c->author.known && author_has_details(&c->author))
		present |= HAS_AUTHOR_DETAILS;
	if (c->client.known && format >= MVCC_FORMAT_6)
		present |= HAS_CLIENT;
	for (unsigned i = 0; i < OPTIONAL_FIELDS; i++)
		present |= (unsigned)(optional[i] != 0) << i;
	const size_t begin = w->size;
	writer_u8(w, in_mask ? FORMAT_IN_MASK : (uint8_t)format);
	writer_u8(w, c->type);
	writer_u16(w, (uint16_t)present);
	writer_u64(w, c->id.origin);
	writer_u64(w, c->id.epoch);
	writer_u64(w, c->id.sequence);
	writer_u64(w, c->id.low_water);
	writer_u64(w, (uint64_t)c->time_ns);
	writer_u32(w, c->uid);
	writer_u32(w, c->gid);
	/* The functions that stamp a command rely on the layout of the header. */
	ASSERT(w->size - begin == HEADER_BYTES);
	encode_fields(w, c, command_fields(c->type, format, present));
	for (unsigned i = 0; i < OPTIONAL_FIELDS; i++)
		if (optional[i] != 0)
			writer_u64(w, optional[i]);
	if (c->author.known)
		author_encode(w, &c->author);
	if (present & HAS_CHECKS)
		encode_checks(w, c);
	if (present & HAS_CLIENT)
		encode_client(w, &c->client);
}

int command_ranges_decode(struct reader *r, struct command_range **out, uint32_t *count)
{
	uint32_t n = reader_u32(r);
	if (r->failed || n > COMMAND_RANGES_MAX || n > reader_left(r) / RANGE_BYTES_MIN)
		return -EBADMSG;
	struct command_range *ranges = NULL;
	if (n > 0) {
		ranges = xmalloc(n * sizeof(*ranges));
	}
	for (uint32_t i = 0; i < n; i++) {
		ranges[i].offset = reader_u64(r);
		ranges[i].data = reader_bytes(r, UINT32_MAX);
		if (ranges[i].offset > (uint64_t)INT64_MAX - ranges[i].data.size)
			reader_fail(r);
	}
	if (r->failed) {
		free(ranges);
		return -EBADMSG;
	}
	*out = ranges;
	*count = n;
	return 0;
}

static void decode_stage(struct reader *r, struct command *c)
{
	c->stage.id = reader_u64(r);
	c->stage.chunk = reader_u32(r);
}

static void decode_set(struct reader *r, struct command *c)
{
	c->set.mask = reader_u32(r);
	if (c->set.mask == 0)
		return;
	if (c->set.mask >= 2 * SET_MTIME_NOW) /* SET_MTIME_NOW is the highest known bit. */
		reader_fail(r);
	c->set.uid = reader_u32(r);
	c->set.gid = reader_u32(r);
	c->set.size = reader_u64(r);
	c->set.atime_ns = (int64_t)reader_u64(r);
	c->set.mtime_ns = (int64_t)reader_u64(r);
}

static void decode_hold(struct reader *r, struct command *c)
{
	c->hold.id.origin = reader_u64(r);
	c->hold.id.epoch = reader_u64(r);
	c->hold.id.number = reader_u64(r);
	c->hold.index = reader_u64(r);
	uint8_t publishes = reader_u8(r);
	c->hold.commits = publishes;
	if (c->hold.id.number == 0 || publishes > 1)
		reader_fail(r);
}

/* Decodes the hold that a WRITE refers to. The WRITE may store data, apply the hold as it is, or
 * store a placeholder (WRITE_MARK) if there are no earlier parts. An append allows none of these,
 * and no earlier parts. */
static void decode_write_hold(struct reader *r, struct command *c)
{
	uint32_t kind = c->write.flags & (WRITE_HOLD | WRITE_MARK | WRITE_AS_HELD);
	c->hold.id.number = reader_u64(r);
	c->hold.parts = reader_u32(r);
	if (!(c->write.flags & WRITE_NAMES_HOLD) || c->hold.id.number == 0)
		reader_fail(r);
	if (kind != 0 && kind != WRITE_HOLD && kind != WRITE_AS_HELD &&
	    (kind != (WRITE_HOLD | WRITE_MARK) || c->hold.parts > 0))
		reader_fail(r);
	if (c->write.flags & WRITE_APPEND && (kind != 0 || c->hold.parts > 0))
		reader_fail(r);
}

static void decode_write(struct reader *r, struct command *c)
{
	c->write.flags = reader_u32(r);
	c->write.truncate_to = reader_u64(r);
	c->write.extend_to = reader_u64(r);
	if (c->write.flags & ~(uint32_t)HOLD_FLAGS &
	    ~(uint32_t)(WRITE_CREATE | WRITE_EXCL | WRITE_APPEND | WRITE_STAGED | WRITE_NUMBERED |
			WRITE_FENCED | WRITE_MERGES))
		reader_fail(r);
	else if (c->write.flags & WRITE_STAGED)
		decode_stage(r, c);
	else if (command_ranges_decode(r, (struct command_range **)&c->write.ranges,
				       &c->write.ranges_count) < 0)
		reader_fail(r);
	if ((c->write.flags & WRITE_FENCED) && (c->lease.id = reader_u64(r)) == 0)
		reader_fail(r);
	if (c->write.flags & HOLD_FLAGS)
		decode_write_hold(r, c);
}

static void decode_staged(struct reader *r, struct command *c)
{
	c->write.flags = reader_u32(r);
	if (c->write.flags & ~(uint32_t)(WRITE_STAGED | WRITE_LEASED))
		reader_fail(r);
	if (c->write.flags & WRITE_STAGED)
		decode_stage(r, c);
	if ((c->write.flags & WRITE_LEASED) && (c->lease.id = reader_u64(r)) == 0)
		reader_fail(r);
}

static void decode_reserved_file(struct reader *r, struct command *c)
{
	c->reserve.ino = reader_u64(r);
	c->mode = reader_u32(r);
	c->reserve.flags = reader_u8(r);
	if (c->reserve.flags > (RESERVE_MERGES | RESERVE_RENEWS | RESERVE_BEQUEATHS))
		reader_fail(r);
}

static void decode_delete(struct reader *r, struct command *c)
{
	uint8_t how = reader_u8(r);
	if (how != 0 && how != DELETE_RECURSIVE)
		reader_fail(r);
	c->delete.recursive = how == DELETE_RECURSIVE;
}

static void decode_lease(struct reader *r, struct command *c, unsigned fields)
{
	if ((fields & FIELD_LEASE) && (c->lease.id = reader_u64(r)) == 0)
		reader_fail(r);
	if (fields & FIELD_TTL)
		c->lease.ttl_s = reader_u32(r);
	if (fields & FIELD_RENEWALS)
		c->lease.renewals = reader_u64(r);
	if ((fields & FIELD_NUMBERS) && (c->numbers.count = reader_u32(r)) != COMMAND_NUMBERS_COUNT)
		reader_fail(r);
}

static void decode_lock(struct reader *r, struct command *c)
{
	c->locking.lock.lease = reader_u64(r);
	c->locking.lock.ino = reader_u64(r);
	c->locking.lock.owner = reader_u64(r);
	c->locking.lock.handle = reader_u64(r);
	c->locking.lock.start = reader_u64(r);
	c->locking.lock.end = reader_u64(r);
	c->locking.lock.pid = reader_u32(r);
	c->locking.lock.kind = reader_u8(r);
	uint8_t exclusive = reader_u8(r);
	c->locking.lock.exclusive = exclusive == 1;
	c->locking.flags = reader_u8(r);
	c->locking.request = reader_u64(r);
	if (c->locking.lock.lease == 0 || c->locking.lock.ino == 0 ||
	    c->locking.lock.start > c->locking.lock.end || exclusive > 1)
		reader_fail(r);
	if (c->locking.lock.kind != LOCK_KIND_FLOCK && c->locking.lock.kind != LOCK_KIND_POSIX)
		reader_fail(r);
	if (c->locking.flags > (LOCK_WAITS | LOCK_BY_HANDLE) ||
	    ((c->locking.flags & LOCK_WAITS) && c->locking.request == 0))
		reader_fail(r);
}

static void decode_names(struct reader *r, struct command *c, unsigned fields)
{
	if (fields & FIELD_INO)
		c->ino = reader_u64(r);
	if (fields & FIELD_KEY)
		c->key = reader_bytes(r, MVCC_KEY_MAX);
	if (fields & FIELD_KEY2)
		c->key2 = reader_bytes(r, NAME_FIELD_MAX);
}

static void decode_fields(struct reader *r, struct command *c, unsigned fields)
{
	decode_names(r, c, fields);
	if (fields & FIELD_MODE)
		c->mode = reader_u32(r);
	if (fields & FIELD_RDEV)
		c->create.rdev = reader_u64(r);
	if (fields & FIELD_SET)
		decode_set(r, c);
	if (fields & FIELD_RENAME)
		c->rename.flags = reader_u32(r);
	if (fields & FIELD_XATTR)
		c->xattr.flags = reader_u32(r);
	if (fields & FIELD_DELETE)
		decode_delete(r, c);
	if (fields & FIELD_WRITE)
		decode_write(r, c);
	if (fields & FIELD_STAGE)
		decode_stage(r, c);
	if (fields & FIELD_STAGED)
		decode_staged(r, c);
	if (fields & FIELD_VALUE)
		c->value = reader_bytes(r, UINT32_MAX);
	if (fields & FIELD_RESERVE)
		c->reserve.id = reader_u64(r);
	if (fields & FIELD_FILE)
		decode_reserved_file(r, c);
	if (fields & FIELD_REVISION)
		c->compact.revision = reader_u64(r);
	decode_lease(r, c, fields);
	if (fields & FIELD_LOCK) {
		decode_lock(r, c);
		c->locking.lock.uid = c->uid;
	}
	if (fields & FIELD_HOLD)
		decode_hold(r, c);
	if (fields & FIELD_LABEL) {
		c->label.action = reader_u8(r);
		c->label.birth = reader_u64(r);
	}
	if (fields & FIELD_ROOM) {
		c->space.quota = reader_u64(r);
		c->space.room = reader_u64(r);
	}
}

static void decode_budget(struct reader *r, struct command_budget *b)
{
	b->live_max = reader_u64(r);
	b->shared = reader_u64(r);
	b->revision_max = reader_u64(r);
	b->written_max = reader_u64(r);
	b->capacity = reader_u64(r);
	b->written_free = reader_u64(r);
}

static void decode_checks(struct reader *r, struct command *c)
{
	decode_budget(r, &c->checks.budget);
	rights_decode(r, &c->checks.rights);
	uint8_t flags = reader_u8(r);
	if (flags & CHECKS_FENCED && (c->checks.fence = reader_u64(r)) == 0)
		reader_fail(r);
	if (flags & CHECKS_SCOPED && (c->lease.scope = reader_u64(r)) == 0)
		reader_fail(r);
	c->checks.conditional = flags & CHECKS_CONDITIONAL;
	if (c->checks.conditional)
		c->checks.since = reader_u64(r);
	flags &= (uint8_t) ~(CHECKS_FENCED | CHECKS_SCOPED | CHECKS_CONDITIONAL);
	if (flags & ~(CHECKS_OUTSIDER | CHECKS_SHARED))
		reader_fail(r);
	c->checks.outsider = flags & CHECKS_OUTSIDER;
	c->write.shared = flags & CHECKS_SHARED;
	if (c->write.flags & WRITE_NUMBERED)
		c->write.acl = reader_bytes(r, ACL_BYTES_MAX);
}

static void decode_client(struct reader *r, struct command_client *client)
{
	client->known = true;
	client->root = reader_bytes(r, MVCC_KEY_MAX);
	client->name = reader_bytes(r, NAME_FIELD_MAX);
	client->token_revision = reader_u64(r);
}

static void decode_optional(struct reader *r, struct command *c, unsigned present)
{
	uint64_t *const optional[OPTIONAL_FIELDS] = {&c->dir_ino,
						     &c->dir2_ino,
						     &c->write.base,
						     (uint64_t *)&c->write.changed_ns,
						     &c->create.umask,
						     &c->write.base_size,
						     (uint64_t *)&c->clock_ns};
	for (unsigned i = 0; i < OPTIONAL_FIELDS; i++)
		if ((present >> i & 1) && (*optional[i] = reader_u64(r)) == 0)
			reader_fail(r);
	if (present & HAS_AUTHOR)
		author_decode(r, &c->author);
	if (present & HAS_AUTHOR_DETAILS)
		author_decode_details(r, &c->author);
	if (present & HAS_CHECKS)
		decode_checks(r, c);
	c->bare = !(present & HAS_CHECKS);
	c->settled = present & HAS_SETTLED;
	if (c->clock_ns < 0 || c->clock_ns > TIME_MAX)
		reader_fail(r);
}

static bool without_nul(struct span s)
{
	return s.size == 0 || !memchr(s.data, 0, s.size);
}

/* A release or renewal needs an id. A new name has 0, or one based on its inode. In format 4, the
 * holder of a delegation chooses any id. */
static bool reserve_valid(const struct command *c)
{
	const uint64_t id = c->reserve.id;
	if (c->key.size == 0)
		return id != 0;
	return command_key_valid(c->key) && (id == 0 || c->format == MVCC_FORMAT_CHECKS ||
					     id == (c->reserve.ino | RESERVE_INHERITED_BIT));
}

/* Returns true if the keys and other arguments are valid for the command's type. */
static bool names_valid(const struct command *c)
{
	switch (c->type) {
	case COMMAND_WRITE:
		return command_key_valid(c->key) || (c->key.size == 0 && c->ino != 0);
	case COMMAND_LINK:
		return c->ino != 0 && command_key_valid(c->key);
	case COMMAND_SETATTR:
	case COMMAND_KV:
	case COMMAND_KV_COMPACT:
		return c->key.size == 0 || command_key_valid(c->key);
	case COMMAND_SETXATTR:
	case COMMAND_REMOVEXATTR:
		return (c->key.size == 0 || command_key_valid(c->key)) && c->key2.size > 0 &&
		       without_nul(c->key2);
	case COMMAND_RENAME:
		return command_key_valid(c->key) && command_key_valid(c->key2);
	case COMMAND_SYMLINK:
		return command_key_valid(c->key) && c->key2.size > 0 &&
		       c->key2.size < MVCC_INLINE_MAX && without_nul(c->key2);
	case COMMAND_STAGE:
	case COMMAND_LEASE_GRANT:
	case COMMAND_LEASE_REVOKE:
	case COMMAND_LEASE_KEEPALIVE:
	case COMMAND_NUMBERS:
	case COMMAND_LOCK:
	case COMMAND_UNLOCK:
	case COMMAND_LOCK_CANCEL:
	case COMMAND_DRAFT:
	case COMMAND_HOLD_END:
		/* These commands have no key. Apply validates their payloads. */
		return true;
	case COMMAND_PUT:
		return command_key_valid(c->key) &&
		       (!(c->write.flags & WRITE_STAGED) || c->value.size == 0);
	case COMMAND_LEASE_EXPIRE:
		return c->format >= MVCC_FORMAT_6;
	case COMMAND_AUTH:
		return c->format >= MVCC_FORMAT_6 &&
		       (c->key.size == 0 || command_key_valid(c->key));
	case COMMAND_LABEL:
		return c->label.action >= LABEL_BIRTH && c->label.action <= LABEL_REGISTER &&
		       without_nul(c->key2);
	case COMMAND_DELEGATE:
		return c->format == MVCC_FORMAT_CHECKS && command_key_valid(c->key);
	case COMMAND_RESERVE:
		return reserve_valid(c);
	case COMMAND_COMPACT:
		return c->compact.revision > 0;
	case COMMAND_COMPACT_EARLY:
		return c->format >= MVCC_FORMAT_6 && c->compact.revision > 0;
	case COMMAND_CUT:
		return c->format >= MVCC_FORMAT_10;
	case COMMAND_ACCOUNTS:
	case COMMAND_CONVERT_OWNERS:
		return c->format >= FORMAT_OWNER_NAMES && without_nul(c->key2);
	default:
		return command_key_valid(c->key);
	}
}

/* Returns false if the command gives the expected inode number of a key's parent directory,
 * although the key is not a valid path. */
static bool dirs_valid(const struct command *c)
{
	return (c->dir_ino == 0 || c->key.size == 0 || command_key_valid(c->key)) &&
	       (c->dir2_ino == 0 || c->key2.size == 0 || command_key_valid(c->key2));
}

static bool condition_valid(const struct command *c)
{
	if (c->type == COMMAND_RENAME || c->type == COMMAND_PUT || c->type == COMMAND_DELETE ||
	    c->type == COMMAND_LEASED_FILE)
		return !command_needs_conditions(c) || c->format >= FORMAT_CONDITIONS;
	return !c->checks.conditional;
}

/* Returns the format that a header's first byte and mask give, or 0 for a bare command. */
static uint32_t decode_format(struct reader *r, uint8_t first_byte, unsigned present)
{
	const unsigned bits = present & ALL_FORMAT_BITS;

	if (!(present & HAS_CHECKS)) {
		if (first_byte == FORMAT_IN_MASK && bits == 0)
			return 0;
	} else if (first_byte == FORMAT_IN_MASK) {
		for (uint32_t format = MVCC_FORMAT_CHECKS; format <= MVCC_FORMAT_8; format++)
			if (bits == format_bits[format])
				return format;
	} else if (first_byte > MVCC_FORMAT_8 && bits == 0) {
		return first_byte;
	}
	reader_fail(r);
	return 0;
}

/* Decodes the fixed header, and returns the bit mask of the optional fields that are present. */
static unsigned decode_header(struct reader *r, struct command *c)
{
	const uint8_t first_byte = reader_u8(r);
	c->type = reader_u8(r);
	unsigned present = reader_u16(r);
	c->format = decode_format(r, first_byte, present);
	if (c->format > MVCC_FORMAT_LATEST || (present & HAS_CLIENT && c->format < MVCC_FORMAT_6) ||
	    (present & (HAS_AUTHOR | HAS_AUTHOR_DETAILS)) == HAS_AUTHOR_DETAILS)
		reader_fail(r);
	c->id.origin = reader_u64(r);
	c->id.epoch = reader_u64(r);
	c->id.sequence = reader_u64(r);
	c->id.low_water = reader_u64(r);
	c->time_ns = (int64_t)reader_u64(r);
	if (c->time_ns < 0 || c->time_ns > TIME_MAX)
		reader_fail(r);
	c->uid = reader_u32(r);
	c->gid = reader_u32(r);
	return present;
}

/* Reads the last field of a WRITE that sets permissions. Returns true if the field makes the chmod
 * conditional, as only version 0.3.0 does. */
static bool decode_condition(struct reader *r, const struct command *c)
{
	struct permissions before = {0};
	if (!c->bare && c->type == COMMAND_WRITE && c->set.mask & SET_PERMISSIONS)
		permissions_decode(r, &before);
	return before.ino != 0;
}

int command_decode(struct span bytes, struct command *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct command c = {.write.truncate_to = COMMAND_NO_TRUNCATE};
	unsigned present = decode_header(&r, &c);
	if (!r.failed && c.type == TYPE_TXN)
		return -EPROTONOSUPPORT;
	if (r.failed || c.type >= TYPES_END || fields_of[c.type] == 0)
		return -EBADMSG;
	decode_fields(&r, &c, command_fields(c.type, c.format, present));
	decode_optional(&r, &c, present);
	int err = decode_condition(&r, &c) ? -EPROTONOSUPPORT : 0;
	if (present & HAS_CLIENT)
		decode_client(&r, &c.client);
	if (err == 0 &&
	    (!reader_done(&r) || !names_valid(&c) || !dirs_valid(&c) || !condition_valid(&c)))
		err = -EBADMSG;
	if (err < 0)
		command_done(&c);
	else
		*out = c;
	return err;
}

void command_done(struct command *c)
{
	free((void *)c->write.ranges);
	c->write.ranges = NULL;
	c->write.ranges_count = 0;
}

uint8_t command_peek_type(struct span bytes)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct command c = {0};
	decode_header(&r, &c);
	return r.failed ? 0 : c.type;
}

uint32_t command_peek_format(struct span bytes)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct command c = {0};
	decode_header(&r, &c);
	return r.failed ? 0 : c.format;
}

int command_peek_id(struct span bytes, struct command_id *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct command c;
	decode_header(&r, &c);
	if (r.failed)
		return -EBADMSG;
	*out = c.id;
	return 0;
}

static void stamp_u64(uint8_t *at, uint64_t v)
{
	for (int i = 0; i < 8; i++)
		at[i] = (uint8_t)(v >> (8 * i));
}

void command_stamp_id(void *bytes, const struct command_id *id)
{
	uint8_t *at = (uint8_t *)bytes + ID_OFFSET;
	stamp_u64(at, id->origin);
	stamp_u64(at + 8, id->epoch);
	stamp_u64(at + 16, id->sequence);
	stamp_u64(at + 24, id->low_water);
}

void command_stamp_settled(void *bytes)
{
	((uint8_t *)bytes)[ID_OFFSET - 1] |= HAS_SETTLED >> 8; /* The mask's high byte. */
}

void command_stamp_time(void *bytes, int64_t time_ns)
{
	stamp_u64((uint8_t *)bytes + TIME_OFFSET, (uint64_t)time_ns);
}
