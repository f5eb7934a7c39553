/* Encodes and decodes the messages between a mirror and the node that feeds it. Wishes are a
 * request's option flags. Integers are little-endian; `bytes` and `text` have a u32 length
 * prefix.
 *
 *   request   u8 format, u8 type, sender, position, u64 labels_version, u32 wait_ms,
 *             u8 wishes (1 everything, 2 deltas, 4 messages, 8 erasures, 16 the flag
 *             RECORD_DATABASE, 32 accounts), cursor, bytes report, u64 accounts_stamp if wished
 *   answer    u8 format, u8 status, u8 flags (1 more, 2 stale, 4 members, 8 erasure,
 *             16 accounts), position, u64 compact_revision, u64 needs, i64 current_ns, cursor,
 *             bytes labels; bytes members, u64 erasure_id and bytes accounts if their flags are
 *             set; items up to the end
 *   sender    u64 id, u64 sequence, u64 revision, text name, text version
 *   position  u64 cluster_id, u64 birth, u64 revision, i64 time_ns
 *   cursor    u64 main, u32 sub, u32 part, bytes key
 *
 * In a valid message, type, status and flags are known, and revisions are below FEED_NUMBER_MAX.
 * The time of a position is not negative. Name and version are printable words.
 *
 * Unknown wishes are ignored, and so are bytes after the end of a request. FEED_FOLLOW must wish
 * for deltas, messages and erasures, which all mirrors do from version 0.9.0 on. */
#include "ext/mirror/feed/message.h"

#include <errno.h>

#define FLAG_MORE 1u
#define FLAG_STALE 2u
#define FLAG_MEMBERS 4u
#define FLAG_ERASURE 8u
#define FLAG_ACCOUNTS 16u
#define WISH_EVERYTHING 1u
#define WISH_DELTAS 2u
#define WISH_MESSAGES 4u
#define WISH_ERASURES 8u
#define WISH_DATABASE_FLAG 16u
#define WISH_ACCOUNTS 32u
#define WISHES_TO_FOLLOW (WISH_DELTAS | WISH_MESSAGES | WISH_ERASURES)

static uint64_t revision_decode(struct reader *r)
{
	uint64_t revision = reader_u64(r);

	if (revision >= FEED_NUMBER_MAX)
		reader_fail(r);
	return revision;
}

void feed_word_decode(struct reader *r, char *out, size_t size)
{
	if (!reader_text(r, out, size))
		return;
	for (const char *c = out; *c; c++)
		if (*c <= ' ' || *c > '~')
			reader_fail(r);
}

static void position_encode(struct writer *w, const struct feed_position *p)
{
	writer_u64(w, p->cluster_id);
	writer_u64(w, p->birth);
	writer_u64(w, p->revision);
	writer_u64(w, (uint64_t)p->time_ns);
}

static void position_decode(struct reader *r, struct feed_position *out)
{
	out->cluster_id = reader_u64(r);
	out->birth = reader_u64(r);
	out->revision = revision_decode(r);
	out->time_ns = (int64_t)reader_u64(r);
	if (out->time_ns < 0)
		reader_fail(r);
}

static void cursor_encode(struct writer *w, const struct feed_cursor *c)
{
	writer_u64(w, c->rev.main);
	writer_u32(w, c->rev.sub);
	writer_u32(w, c->part);
	writer_bytes(w, c->key.data, c->key.size);
}

static void cursor_decode(struct reader *r, struct feed_cursor *out)
{
	out->rev.main = revision_decode(r);
	out->rev.sub = reader_u32(r);
	out->part = reader_u32(r);
	out->key = reader_bytes(r, MVCC_KEY_MAX);
}

void feed_request_encode(struct writer *w, const struct feed_request *r)
{
	writer_u8(w, FEED_FORMAT);
	writer_u8(w, r->type);
	writer_u64(w, r->sender.id);
	writer_u64(w, r->sender.sequence);
	writer_u64(w, r->sender.revision);
	writer_string(w, r->sender.name);
	writer_string(w, r->sender.version);
	position_encode(w, &r->position);
	writer_u64(w, r->labels_version);
	writer_u32(w, r->wait_ms);
	writer_u8(w, (r->everything ? WISH_EVERYTHING : 0) |
			     (r->rejects_database_flag ? 0 : WISH_DATABASE_FLAG) |
			     (r->wants_accounts ? WISH_ACCOUNTS : 0) |
			     (r->type == FEED_FOLLOW ? WISHES_TO_FOLLOW : WISH_MESSAGES));
	cursor_encode(w, &r->cursor);
	writer_bytes(w, r->report.data, r->report.size);
	if (r->wants_accounts)
		writer_u64(w, r->accounts_stamp);
}

int feed_request_decode(struct span bytes, struct feed_request *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct feed_request q = {0};

	if (reader_u8(&r) != FEED_FORMAT)
		return r.failed ? -EBADMSG : -EPROTONOSUPPORT;
	q.type = reader_u8(&r);
	q.sender.id = reader_u64(&r);
	q.sender.sequence = reader_u64(&r);
	q.sender.revision = revision_decode(&r);
	feed_word_decode(&r, q.sender.name, sizeof(q.sender.name));
	feed_word_decode(&r, q.sender.version, sizeof(q.sender.version));
	position_decode(&r, &q.position);
	q.labels_version = reader_u64(&r);
	q.wait_ms = reader_u32(&r);
	const uint8_t wishes = reader_u8(&r);
	q.everything = wishes & WISH_EVERYTHING;
	q.rejects_database_flag = !(wishes & WISH_DATABASE_FLAG);
	cursor_decode(&r, &q.cursor);
	q.report = reader_bytes(&r, FEED_REPORT_BYTES_MAX);
	q.wants_accounts = wishes & WISH_ACCOUNTS;
	q.accounts_stamp = q.wants_accounts ? reader_u64(&r) : 0;
	if (r.failed || q.type < FEED_FOLLOW || q.type > FEED_REPORT)
		return -EBADMSG;
	if (q.type == FEED_FOLLOW && (wishes & WISHES_TO_FOLLOW) != WISHES_TO_FOLLOW)
		return -EPROTONOSUPPORT;
	*out = q;
	return 0;
}

void feed_answer_encode_head(struct writer *w, const struct feed_answer *a)
{
	writer_u8(w, FEED_FORMAT);
	writer_u8(w, a->status);
	writer_u8(w, (a->more ? FLAG_MORE : 0) | (a->stale ? FLAG_STALE : 0) |
			     (a->members.size > 0 ? FLAG_MEMBERS : 0) |
			     (a->erasure_id != 0 ? FLAG_ERASURE : 0) |
			     (a->has_accounts ? FLAG_ACCOUNTS : 0));
	position_encode(w, &a->position);
	writer_u64(w, a->compact_revision);
	writer_u64(w, a->needs);
	writer_u64(w, (uint64_t)a->current_ns);
	cursor_encode(w, &a->cursor);
	writer_bytes(w, a->labels.data, a->labels.size);
	if (a->members.size > 0)
		writer_bytes(w, a->members.data, a->members.size);
	if (a->erasure_id != 0)
		writer_u64(w, a->erasure_id);
	if (a->has_accounts)
		writer_bytes(w, a->accounts.data, a->accounts.size);
}

int feed_answer_decode(struct span bytes, struct feed_answer *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct feed_answer a = {0};

	if (reader_u8(&r) != FEED_FORMAT)
		return r.failed ? -EBADMSG : -EPROTONOSUPPORT;
	a.status = reader_u8(&r);
	const uint8_t flags = reader_u8(&r);
	a.more = flags & FLAG_MORE;
	a.stale = flags & FLAG_STALE;
	position_decode(&r, &a.position);
	a.compact_revision = revision_decode(&r);
	a.needs = revision_decode(&r);
	a.current_ns = (int64_t)reader_u64(&r);
	cursor_decode(&r, &a.cursor);
	a.labels = reader_bytes(&r, FEED_ANSWER_BYTES_MAX);
	if ((flags & FLAG_MEMBERS) &&
	    (a.members = reader_bytes(&r, FEED_MEMBERS_BYTES - 1)).size == 0)
		reader_fail(&r);
	if ((flags & FLAG_ERASURE) && (a.erasure_id = reader_u64(&r)) == 0)
		reader_fail(&r);
	a.has_accounts = flags & FLAG_ACCOUNTS;
	if (a.has_accounts)
		a.accounts = reader_bytes(&r, FEED_ANSWER_BYTES_MAX);
	a.items = reader_raw(&r, reader_left(&r));
	if (!reader_done(&r) || a.status >= FEED_STATUSES ||
	    flags > (FLAG_MORE | FLAG_STALE | FLAG_MEMBERS | FLAG_ERASURE | FLAG_ACCOUNTS))
		return -EBADMSG;
	*out = a;
	return 0;
}
