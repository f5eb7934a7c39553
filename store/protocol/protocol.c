/* Encodes and decodes the messages of the client protocol.
 *
 * Request (integers are little-endian; "bytes" is a u32 length followed by that many bytes)
 *
 *   u16    format   PROTOCOL_FORMAT
 *   u8     type     enum request_type
 *   u8     flags    enum request_flag
 *   u64    first    see request_places
 *   u64    second
 *   bytes  key      <= PROTOCOL_KEY_MAX
 *   bytes  from     <= PROTOCOL_KEY_MAX
 *   bytes  value    <= PROTOCOL_VALUE_MAX
 *
 * These fields of struct rpc_request travel in others:
 *
 *   author          writes       from: author.h
 *   offset          GET          from: u64
 *   needs_quorum    GET          value: any bytes
 *   sub             WATCH        value: u32, or nothing
 *   query           LOG          value: u32 sub, i64 since_ns, u64 since; what is missing is 0
 *   query           SAVES        value: u8 question, u32 sub, u64 since, i64 since_ns
 *   query.filter    SAVES        from: bytes message, bytes user, bytes node; or nothing
 *   releases        SNAPSHOT     flags: REQUEST_COUNT_ONLY
 *   wants_report    MEMBER_LIST  second: 1
 *   stays_learner   MEMBER_ADD   second: not 0
 *   force           MEMBER_DOWN  second: not 0
 *
 * TREE and SAVES always have the flag REQUEST_RECURSIVE, and a request for a token has 1 in
 * `first`. Without these, a node of 0.9.0 omits the owners, and issues a token that can't be
 * revoked.
 *
 * Response
 *
 *   u16    format
 *   u8     type
 *   u8     flags    enum response_flag
 *   u32    status   0, or an errno as two's complement of its negative
 *   u64    revision
 *   u64    number   see response_places
 *   bytes  text     <= PROTOCOL_PAGE_BYTES
 *   bytes  next     <= PROTOCOL_KEY_MAX
 *   u32    kvs      how many follow:
 *     bytes  key    <= PROTOCOL_KEY_MAX
 *     u64    create_revision
 *     u64    mod_revision
 *     u32    version
 *     u32    mode
 *     u8     flags  enum kv_flag
 *     u64    size
 *     u64    mtime_ns
 *     bytes  value  <= PROTOCOL_VALUE_MAX
 *
 * In a LOG response, a value is: bytes renamed_to, the author if any, and bytes message if any.
 *
 * A message is valid if its format, type and flags are known, all lengths are within the bounds,
 * and the status is 0 or -4095..-1. Bytes after the end are ignored, so a later version can add
 * fields. A field that a node must not ignore needs a new flag or type too. */
#include "store/protocol/protocol.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/mvcc.h"

#include <errno.h>
#include <stdlib.h>

#define REQUEST_FLAGS_ALL                                                                          \
	(REQUEST_PREFIX | REQUEST_SERIAL | REQUEST_KEYS_ONLY | REQUEST_COUNT_ONLY |                \
	 REQUEST_RECURSIVE | REQUEST_IF_UNCHANGED)
#define KV_BYTES_MIN 49u /* The size of a kv with an empty key and value. */
#define ERRNO_MAX 4095

/* The fields of struct rpc_request that travel unchanged as the frame's `first`, `second` and
 * `value`, by their offsets. Where a row has none, they are `rev`, `limit` and `value`. */
#define AT(field) offsetof(struct rpc_request, field)
static const struct {
	size_t first, second, value;
} request_places[REQUEST_TYPES] = {
	[REQUEST_PUT] = {.first = AT(lease_id)},
	[REQUEST_STATUS] = {.second = AT(detail)},
	[REQUEST_LEASE_GRANT] = {.first = AT(lease_id), .second = AT(ttl_s)},
	[REQUEST_LEASE_REVOKE] = {.first = AT(lease_id)},
	[REQUEST_LEASE_KEEPALIVE] = {.first = AT(lease_id)},
	[REQUEST_WATCH] = {.second = AT(wait_ms)},
	[REQUEST_MEMBER_ADD] = {.value = AT(address)},
	[REQUEST_SNAPSHOT] = {.first = AT(snapshot_id), .second = AT(page_number)},
	[REQUEST_TOKEN] = {.second = AT(ttl_s)},
	[REQUEST_TREE] = {.second = AT(other_rev), .value = AT(entries)},
	[REQUEST_REVISION] = {.second = AT(time_ns)},
	[REQUEST_DRAFT] = {.first = AT(lease_id), .value = AT(step)},
	[REQUEST_MEMBER_UPDATE] = {.value = AT(address)},
	[REQUEST_MIRROR_RESET] = {.second = AT(wait_ms)},
	[REQUEST_MIRROR_ISSUE] = {.value = AT(paths)},
	[REQUEST_MIRROR_KEY] = {.second = AT(ttl_s), .value = AT(paths)},
	[REQUEST_MIRROR_REVOKE] = {.value = AT(paths)},
	[REQUEST_FLEET] = {.first = AT(member_id), .second = AT(cursor)},
	[REQUEST_REGISTER] = {.second = AT(expires_ns)},
	[REQUEST_REGISTRY] = {.first = AT(first_page), .second = AT(end_page)},
	[REQUEST_CUT_PLAN] = {.value = AT(renamed)},
	[REQUEST_CUT] = {.value = AT(cuts)},
	[REQUEST_VERSIONS] = {.value = AT(versions)},
};
#undef AT

/* The same for the `number` and `next` of a response. The defaults are `count` and `next`. */
#define AT(field) offsetof(struct response, field)
static const struct {
	size_t number, next;
} response_places[REQUEST_TYPES] = {
	[REQUEST_STATUS] = {.number = AT(mount_id)},
	[REQUEST_HEALTH] = {.next = AT(warning)},
	[REQUEST_LEASE_GRANT] = {.number = AT(ttl_s)},
	[REQUEST_LEASE_KEEPALIVE] = {.number = AT(ttl_s)},
	[REQUEST_LEASE_LIST] = {.next = AT(expired_leases)},
	[REQUEST_WATCH] = {.number = AT(next_sub)},
	[REQUEST_SNAPSHOT] = {.number = AT(snapshot_id)},
	[REQUEST_TOKEN] = {.number = AT(expires_s)},
	[REQUEST_LOG] = {.number = AT(next_sub)},
	[REQUEST_REVISION] = {.number = AT(present_ns)},
	[REQUEST_SAVES] = {.number = AT(next_sub)},
	[REQUEST_MIRROR_KEY] = {.number = AT(expires_s), .next = AT(paths_to_record)},
	[REQUEST_REGISTRY] = {.number = AT(next_page)},
};

/* The field of *r that a column of a table above names for r->type, or else the field `usual`. */
#define FIELD(r, table, column, usual)                                                             \
	(*((r)->type < REQUEST_TYPES && table[(r)->type].column                                    \
		   ? (__typeof__(&(r)->usual))((uintptr_t)(r) + table[(r)->type].column)           \
		   : &(r)->usual))

static bool request_type_known(uint8_t type)
{
	return request_info(type) != request_info(0); /* Unknown types share row 0. */
}

void request_frame_encode(struct writer *w, const struct request_frame *f)
{
	writer_u16(w, PROTOCOL_FORMAT);
	writer_u8(w, f->type);
	writer_u8(w, f->flags);
	writer_u64(w, f->first);
	writer_u64(w, f->second);
	writer_bytes(w, f->key.data, f->key.size);
	writer_bytes(w, f->from.data, f->from.size);
	writer_bytes(w, f->value.data, f->value.size);
}

int request_frame_decode(struct span bytes, struct request_frame *out)
{
	struct reader in = reader_over(bytes.data, bytes.size);
	struct request_frame f = {0};

	if (reader_u16(&in) != PROTOCOL_FORMAT)
		reader_fail(&in);
	f.type = reader_u8(&in);
	if (!request_type_known(f.type))
		reader_fail(&in);
	f.flags = reader_u8(&in);
	if (f.flags & ~REQUEST_FLAGS_ALL)
		reader_fail(&in);
	f.first = reader_u64(&in);
	f.second = reader_u64(&in);
	f.key = reader_bytes(&in, bytes.size);
	f.from = reader_bytes(&in, bytes.size);
	if (f.key.size > PROTOCOL_KEY_MAX || f.from.size > PROTOCOL_KEY_MAX)
		return -ENAMETOOLONG;
	f.value = reader_bytes(&in, PROTOCOL_VALUE_MAX);
	if (in.failed)
		return -EBADMSG;
	*out = f;
	return 0;
}

void change_query_encode(struct writer *w, const struct change_query *q)
{
	writer_u8(w, q->question);
	writer_u32(w, q->sub);
	writer_u64(w, q->since);
	writer_u64(w, (uint64_t)q->since_ns);
}

int change_query_decode(struct span bytes, struct change_query *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct change_query q = {.question = reader_u8(&r)};

	q.sub = reader_u32(&r);
	q.since = reader_u64(&r);
	q.since_ns = (int64_t)reader_u64(&r);
	if (r.failed || q.question > ASK_UNDO_REVISION)
		return -EBADMSG;
	*out = q;
	return 0;
}

static void change_filter_encode(struct writer *w, const struct change_filter *f)
{
	if (f->message.size + f->user.size + f->node.size == 0)
		return;
	writer_bytes(w, f->message.data, f->message.size);
	writer_bytes(w, f->user.data, f->user.size);
	writer_bytes(w, f->node.data, f->node.size);
}

/* Encodes the fields that travel in the frame's `from` and `value`, if the request has any. */
static void arguments_encode(const struct rpc_request *r, struct writer *from, struct writer *value)
{
	if (r->author.known)
		author_encode(from, &r->author);
	else if (r->reads_part)
		writer_u64(from, r->offset);
	else if (r->type == REQUEST_SAVES)
		change_filter_encode(from, &r->query.filter);
	if (r->type == REQUEST_SAVES) {
		change_query_encode(value, &r->query);
	} else if (r->type == REQUEST_LOG && !r->omits_query) {
		writer_u32(value, r->query.sub);
		writer_u64(value, (uint64_t)r->query.since_ns);
		writer_u64(value, r->query.since);
	} else if (r->sub > 0 || r->has_sub) {
		writer_u32(value, r->sub);
	}
}

static bool asks_for_token(const struct rpc_request *r)
{
	return r->type == REQUEST_TOKEN || (r->type == REQUEST_MIRROR_KEY && r->ttl_s > 0);
}

/* Returns true if the client would ignore the owners in the answer, or would not record its token.
 * Version 0.9.0 leaves the flag out only of requests that probe a path, or that send entries. */
static bool is_from_old_client(const struct request_frame *f, const struct rpc_request *r)
{
	if (r->type == REQUEST_TREE)
		return !(f->flags & (REQUEST_RECURSIVE | REQUEST_KEYS_ONLY)) &&
		       r->entries.size == 0;
	if (r->type == REQUEST_SAVES)
		return !(f->flags & REQUEST_RECURSIVE) &&
		       (r->query.question != ASK_CONTENTS || r->limit != 1);
	return asks_for_token(r) && f->first != 1;
}

void request_encode(struct writer *w, const struct rpc_request *r)
{
	struct request_frame f = {.type = r->type,
				  .flags = r->flags,
				  .first = FIELD(r, request_places, first, rev),
				  .second = FIELD(r, request_places, second, limit),
				  .key = r->key,
				  .from = r->from,
				  .value = FIELD(r, request_places, value, value)};
	struct writer from = {0}, value = {0};

	arguments_encode(r, &from, &value);
	if (from.size > 0)
		f.from = span_of_writer(&from);
	if (value.size > 0)
		f.value = span_of_writer(&value);
	f.flags |= r->type == REQUEST_TREE || r->type == REQUEST_SAVES ? REQUEST_RECURSIVE : 0;
	f.flags |= r->releases ? REQUEST_COUNT_ONLY : 0;
	if (asks_for_token(r))
		f.first = 1;
	if (r->wants_report || r->stays_learner || r->force)
		f.second = 1;
	if (r->needs_quorum)
		f.value = span_of_string("linearizable");
	if (r->only_checks_quorum) { /* Sent as a GET of a dummy key with needs_quorum. */
		f.flags |= REQUEST_KEYS_ONLY;
		f.key = f.value = span_of_string("-");
	}
	request_frame_encode(w, &f);
	writer_free(&from);
	writer_free(&value);
}

/* Decodes the fields that travel in others, as the table at the top of this file lists them. */
static void arguments_decode(const struct request_frame *f, struct rpc_request *r)
{
	struct reader from = reader_over(f->from.data, f->from.size);
	struct reader value = reader_over(f->value.data, f->value.size);

	if (request_writes(f->type) && f->from.size > 0)
		author_decode_all(&from, &r->author);
	if (f->type == REQUEST_GET) {
		r->needs_quorum = f->value.size > 0;
		r->reads_part = f->from.size > 0 && !(f->flags & REQUEST_PREFIX);
		r->offset = r->reads_part ? reader_u64(&from) : 0;
	} else if (f->type == REQUEST_WATCH) {
		r->has_sub = f->value.size > 0;
		r->sub = reader_u32(&value);
		r->is_malformed = r->has_sub && (!reader_done(&value) || r->rev == 0);
	} else if (f->type == REQUEST_LOG) {
		r->omits_query = f->value.size == 0;
		r->query.sub = reader_u32(&value);
		r->query.since_ns = (int64_t)reader_u64(&value);
		r->query.since = reader_u64(&value);
	} else if (f->type == REQUEST_SAVES) {
		r->is_malformed = change_query_decode(f->value, &r->query) != 0;
		r->query.filter.message = reader_bytes(&from, PROTOCOL_KEY_MAX);
		r->query.filter.user = reader_bytes(&from, PROTOCOL_KEY_MAX);
		r->query.filter.node = reader_bytes(&from, PROTOCOL_KEY_MAX);
	} else {
		FIELD(r, request_places, value, value) = f->value;
	}
	if (f->type != REQUEST_SAVES && !r->author.known && !r->reads_part)
		r->from = f->from;
	r->releases = f->type == REQUEST_SNAPSHOT && f->flags & REQUEST_COUNT_ONLY;
	r->is_from_old_client = is_from_old_client(f, r);
	r->wants_report = f->type == REQUEST_MEMBER_LIST && f->second == 1;
	r->stays_learner = f->type == REQUEST_MEMBER_ADD && f->second != 0;
	r->force = f->type == REQUEST_MEMBER_DOWN && f->second != 0;
}

int request_decode(struct span bytes, struct rpc_request *out)
{
	struct request_frame f;
	const int error = request_frame_decode(bytes, &f);

	if (error)
		return error;
	*out = (struct rpc_request){.type = f.type, .flags = f.flags, .key = f.key};
	FIELD(out, request_places, first, rev) = f.first;
	FIELD(out, request_places, second, limit) = f.second;
	arguments_decode(&f, out);
	return 0;
}

void response_encode_head(struct writer *w, const struct response *r)
{
	const struct span next = FIELD(r, response_places, next, next);

	ASSERT(r->error <= 0 && r->error >= -ERRNO_MAX);
	writer_u16(w, PROTOCOL_FORMAT);
	writer_u8(w, r->type);
	writer_u8(w, r->flags);
	writer_u32(w, (uint32_t)r->error);
	writer_u64(w, r->revision);
	writer_u64(w, FIELD(r, response_places, number, count));
	writer_bytes(w, r->text.data, r->text.size);
	writer_bytes(w, next.data, next.size);
	writer_u32(w, r->kvs_count);
}

/* Appends a kv, and returns the place at which the caller must write its `value_size` bytes. */
void *kv_encode(struct writer *w, const struct kv *kv, uint32_t value_size)
{
	writer_bytes(w, kv->key.data, kv->key.size);
	writer_u64(w, kv->create_revision);
	writer_u64(w, kv->mod_revision);
	writer_u32(w, kv->version);
	writer_u32(w, kv->mode);
	writer_u8(w, kv->flags);
	writer_u64(w, kv->size);
	writer_u64(w, (uint64_t)kv->mtime_ns);
	writer_u32(w, value_size);
	return writer_reserve(w, value_size);
}

static void kv_decode(struct reader *in, struct kv *kv)
{
	kv->key = reader_bytes(in, PROTOCOL_KEY_MAX);
	kv->create_revision = reader_u64(in);
	kv->mod_revision = reader_u64(in);
	kv->version = reader_u32(in);
	kv->mode = reader_u32(in);
	kv->flags = reader_u8(in);
	if (kv->flags & ~(KV_DELETED | KV_RENAMED))
		reader_fail(in);
	kv->size = reader_u64(in);
	kv->mtime_ns = (int64_t)reader_u64(in);
	kv->value = reader_bytes(in, PROTOCOL_VALUE_MAX);
}

void log_value_encode(struct writer *w, struct span renamed_to, struct span author,
		      const char *message)
{
	writer_bytes(w, renamed_to.data, renamed_to.size);
	writer_raw(w, author.data, author.size);
	if (message[0])
		writer_string(w, message);
}

struct log_event log_event_decode(const struct kv *kv)
{
	struct reader in = reader_over(kv->value.data, kv->value.size);
	struct log_event e = {.revision = kv->mod_revision,
			      .time_ns = kv->mtime_ns,
			      .key = kv->key,
			      .to = reader_bytes(&in, PROTOCOL_KEY_MAX)};

	author_decode_all(&in, &e.author);
	e.message = reader_bytes(&in, MVCC_MESSAGE_MAX); /* Empty if the value ends here. */
	return e;
}

bool log_request_advance(struct rpc_request *r, const struct response *page)
{
	r->rev = page->revision;
	r->query.sub = (uint32_t)page->next_sub;
	return page->flags & PROTOCOL_MORE;
}

static void response_head_decode(struct reader *in, struct response *r)
{
	if (reader_u16(in) != PROTOCOL_FORMAT)
		reader_fail(in);
	r->type = reader_u8(in);
	if (r->type != 0 && !request_type_known(r->type)) /* 0 answers a malformed request. */
		reader_fail(in);
	r->flags = reader_u8(in);
	if (r->flags & ~(PROTOCOL_MORE | PROTOCOL_STORES_OWNERS))
		reader_fail(in);
	r->error = (int32_t)reader_u32(in);
	if (r->error > 0 || r->error < -ERRNO_MAX)
		reader_fail(in);
	r->revision = reader_u64(in);
	FIELD(r, response_places, number, count) = reader_u64(in);
	r->text = reader_bytes(in, PROTOCOL_PAGE_BYTES);
	FIELD(r, response_places, next, next) = reader_bytes(in, PROTOCOL_KEY_MAX);
	r->kvs_count = reader_u32(in);
	/* Check the count against the message size, so that a forged one cannot exhaust memory. */
	if (r->kvs_count > reader_left(in) / KV_BYTES_MIN)
		reader_fail(in);
}

int response_decode(struct span bytes, struct response *out)
{
	struct reader in = reader_over(bytes.data, bytes.size);
	struct response r = {0};

	response_head_decode(&in, &r);
	if (in.failed)
		return -EBADMSG;
	if (r.kvs_count > 0) {
		r.kvs = xcalloc(r.kvs_count, sizeof(*r.kvs));
	}
	for (uint32_t i = 0; i < r.kvs_count; i++)
		kv_decode(&in, &r.kvs[i]);
	if (in.failed) {
		response_done(&r);
		return -EBADMSG;
	}
	*out = r;
	return 0;
}

void response_done(struct response *r)
{
	free(r->kvs);
	*r = (struct response){0};
}
