/* etcd_db.c: decodes the rows (one per change of a key), the leases and the compact revision of an
 * etcd snapshot. The survey_* callbacks total them up in a first pass, before the import. */
#include "ext/etcd/import/etcd_db.h"

#include "base/escape.h"
#include "ext/etcd/bolt/format.h"
#include "ext/etcd/import/fields.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

/* A snapshot of tallyfs must be able to carry the revision, also after many more changes. */
#define REVISION_MAX (UINT64_C(1) << 61)
#define NAME_SHOWN_BYTES 120u
/* Only this many bytes of keys are restored for the events of the compact revision. A longer key
 * might not fit, and the user may have deleted it for that reason. */
#define DELETED_BYTES_MAX (256u << 10)
#define DELETED_KEY_MAX 1000u

struct visit {
	struct etcd_db *s;
	int (*row)(void *ctx, const struct etcd_db_row *row);
	int (*lease)(void *ctx, const struct command_lease *lease);
	void *ctx;
};

int etcd_db_refuse(const struct etcd_db *s, int error, const char *kind, struct span name,
		   const char *what)
{
	struct writer text = {0};
	escape_name(&text, (struct span){name.data, MIN(name.size, NAME_SHOWN_BYTES)});
	writer_u8(&text, 0);
	error_set(s->why, "%s: %s \"%s%s\" %s", s->request->file, kind, (const char *)text.data,
		  name.size > NAME_SHOWN_BYTES ? "..." : "", what);
	writer_free(&text);
	return error;
}

int etcd_db_progress(const struct etcd_db *s, const char *step, uint64_t done, uint64_t total)
{
	if (!s->request->progress || s->request->progress(step, done, total))
		return 0;
	return error_fail(s->why, -EINTR, "interrupted");
}

/* Reads a revision in etcd's big-endian form, and skips its sub-revision. */
static uint64_t etcd_db_revision(struct reader *r)
{
	const uint64_t main = __builtin_bswap64(reader_u64(r));
	if (reader_u8(r) != ETCD_REVISION_SEPARATOR || main > REVISION_MAX)
		reader_fail(r);
	reader_u64(r);
	return main;
}

/* Decodes etcd's protobuf KeyValue into `row`. Returns false if it is invalid. A row without a key
 * only raises the revision. Revision 1 is etcd's empty store, so no change can have it. */
static bool etcd_db_decode_pair(struct span value, struct etcd_db_row *row)
{
	struct import_change *c = &row->change;
	struct reader r = reader_over(value.data, value.size);
	uint64_t modified = 0, version = 0;
	for (struct field f; field_next(&r, &f);) {
		if (f.tag == FIELD_BYTES(1))
			c->key = f.bytes;
		else if (f.tag == FIELD_NUMBER(2))
			c->create_revision = f.number;
		else if (f.tag == FIELD_NUMBER(3))
			modified = f.number;
		else if (f.tag == FIELD_NUMBER(4))
			version = f.number;
		else if (f.tag == FIELD_BYTES(5))
			c->value = f.bytes;
		else if (f.tag == FIELD_NUMBER(6))
			c->lease = f.number;
		else
			reader_fail(&r);
	}
	c->version = (uint32_t)version;
	if (r.failed || c->key.size == 0)
		return !r.failed && version == 0;
	if (c->deletes)
		return row->revision > 1;
	return row->revision > 1 && modified == row->revision && c->create_revision > 0 &&
	       c->create_revision <= modified && version > 0 && version <= UINT32_MAX;
}

/* Decodes a row, whose key is its revision, followed by a marker if the row is a deletion. */
static int etcd_db_visit_row(void *ctx, struct span key, struct span value)
{
	const struct visit *v = ctx;
	struct reader r = reader_over(key.data, key.size);
	struct etcd_db_row row = {.revision = etcd_db_revision(&r), .size = key.size + value.size};
	row.change.deletes = reader_left(&r) > 0;
	if ((row.change.deletes && reader_u8(&r) != ETCD_TOMBSTONE_MARK) || !reader_done(&r))
		return bolt_damaged(v->s->bolt, "a row has an invalid revision");
	if (!etcd_db_decode_pair(value, &row))
		return bolt_damaged(v->s->bolt, "a row of revision %" PRIu64 " is invalid",
				    row.revision);
	return v->row(v->ctx, &row);
}

/* Walks a bucket that each database of etcd has. */
static int etcd_db_each(struct etcd_db *s, const char *bucket,
			int (*fn)(void *ctx, struct span key, struct span value), void *ctx)
{
	int found = bolt_each(s->bolt, bucket, fn, ctx);
	if (found == 0)
		return error_fail(s->why, -EBADMSG,
				  "%s is damaged, or not an etcd database: it has no bucket \"%s\"",
				  s->request->file, bucket);
	return MIN(found, 0);
}

int etcd_db_each_row(struct etcd_db *s, int (*fn)(void *ctx, const struct etcd_db_row *row),
		     void *ctx)
{
	return etcd_db_each(s, ETCD_BUCKET_KEY, etcd_db_visit_row,
			    &(struct visit){.s = s, .row = fn, .ctx = ctx});
}

/* Decodes a lease, whose key must be its id in big-endian form, and passes it to the callback. */
static int etcd_db_visit_lease(void *ctx, struct span key, struct span value)
{
	const struct visit *v = ctx;
	struct reader name = reader_over(key.data, key.size);
	struct reader r = reader_over(value.data, value.size);
	uint64_t id = 0, ttl_s = 0;
	for (struct field f; field_next(&r, &f);) {
		if (f.tag == FIELD_NUMBER(1))
			id = f.number;
		else if (f.tag == FIELD_NUMBER(2))
			ttl_s = f.number;
	}
	if (__builtin_bswap64(reader_u64(&name)) != id || !reader_done(&name) || r.failed ||
	    id == 0 || ttl_s == 0)
		return bolt_damaged(v->s->bolt, "a lease is invalid");
	return v->lease(v->ctx, &(struct command_lease){.id = id,
							.ttl_s = (uint32_t)MIN(ttl_s, UINT32_MAX)});
}

int etcd_db_each_lease(struct etcd_db *s, int (*fn)(void *ctx, const struct command_lease *lease),
		       void *ctx)
{
	return etcd_db_each(s, ETCD_BUCKET_LEASE, etcd_db_visit_lease,
			    &(struct visit){.s = s, .lease = fn, .ctx = ctx});
}

/* Reads the compact revision. A merely scheduled one counts, as etcd refuses to read below it. */
static int survey_meta(void *ctx, struct span key, struct span value)
{
	struct etcd_db *s = ctx;
	const struct span scheduled = {ETCD_SCHEDULED_COMPACT, strlen(ETCD_SCHEDULED_COMPACT)};
	const struct span finished = {ETCD_FINISHED_COMPACT, strlen(ETCD_FINISHED_COMPACT)};
	if (!span_equal(key, scheduled) && !span_equal(key, finished))
		return 0;
	struct reader r = reader_over(value.data, value.size);
	const uint64_t revision = etcd_db_revision(&r);
	if (!reader_done(&r))
		return bolt_damaged(s->bolt, "its compact revision is invalid");
	s->summary.compact_revision = MAX(s->summary.compact_revision, revision);
	s->summary.revision = MAX(s->summary.revision, revision);
	return 0;
}

/* Counts a row and any revisions missing before it. Also saves the keys that the compact revision
 * deletes, because the import must recreate them to reproduce those deletions (replay_revive). */
static int survey_row(void *ctx, const struct etcd_db_row *row)
{
	struct etcd_db *s = ctx;
	const struct span key = row->change.key;
	if (row->revision > s->summary.revision) {
		s->gaps += row->revision - s->summary.revision - 1;
		s->summary.revision = row->revision;
	}
	if (row->change.deletes && row->revision == s->summary.compact_revision &&
	    key.size <= DELETED_KEY_MAX && s->deleted_at_compaction.size < DELETED_BYTES_MAX)
		writer_bytes(&s->deleted_at_compaction, key.data, key.size);
	s->summary.changes += key.size > 0;
	s->row_bytes += row->size;
	return etcd_db_progress(s, "reading", s->row_bytes, s->summary.size);
}

static int survey_lease(void *ctx, const struct command_lease *lease)
{
	(void)lease;
	((struct etcd_db *)ctx)->summary.leases++;
	return 0;
}

static int survey_digest(void *ctx, uint64_t done_bytes)
{
	const struct etcd_db *s = ctx;
	return etcd_db_progress(s, "checking", done_bytes, s->summary.size);
}

int etcd_db_open(struct etcd_db *s, const struct move_in *request, struct error *why)
{
	*s = (struct etcd_db){.request = request, .why = why, .summary.revision = 1};
	auth_state_init(&s->auth, request->root);
	int error = bolt_open(request->file, &s->bolt, why);
	if (error)
		return error;
	s->summary.size = bolt_size(s->bolt);
	s->summary.has_digest = bolt_has_digest(s->bolt);
	if ((error = bolt_verify(s->bolt, survey_digest, s)) ||
	    (error = etcd_db_each(s, ETCD_BUCKET_META, survey_meta, s)) ||
	    (error = etcd_db_each_row(s, survey_row, s)) ||
	    (error = etcd_db_each_lease(s, survey_lease, s)) || (error = etcd_db_read_users(s)))
		return error;
	s->summary.users = s->auth.users_count;
	s->summary.roles = s->auth.roles_count;
	s->summary.auth_enabled = s->auth.enabled;
	return 0;
}

void etcd_db_close(struct etcd_db *s)
{
	bolt_close(s->bolt);
	writer_free(&s->deleted_at_compaction);
	auth_state_done(&s->auth);
}
