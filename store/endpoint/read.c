/* Handles the read requests GET, STATUS, HEALTH, HASH and MEMBER_LIST. */
#include "store/command/definitions.h"
#include "store/endpoint/handler.h"
#include "store/health/report.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define LINE_BYTES 512
/* The most that a GET with an offset returns of a file. */
#define PART_BYTES (128u * MVCC_BLOCK_BYTES)

/* Encodes the value for a GET: the content of a file, or the target of a symlink. Other file types
 * have an empty value. */
int handler_encode_value(struct mvcc *m, const struct record *r, const struct kv *kv,
			 const struct rpc_request *q, struct writer *w)
{
	if (S_ISLNK(r->mode)) {
		memcpy(kv_encode(w, kv, (uint32_t)r->data.size), r->data.data, r->data.size);
		return 0;
	}
	const uint64_t start = q->offset;
	if (!S_ISREG(r->mode) || start >= r->size) {
		kv_encode(w, kv, 0);
		return 0;
	}
	const uint64_t size = q->reads_part ? MIN(r->size - start, PART_BYTES) : r->size;
	if (size > PROTOCOL_VALUE_MAX)
		return -EFBIG;
	char *room = kv_encode(w, kv, (uint32_t)size);
	for (uint64_t at = 0; at < size;) {
		ssize_t n = mvcc_read(m, r, start + at, room + at, size - at);
		if (n <= 0)
			return n < 0 ? (int)n : -EIO;
		at += (uint64_t)n;
	}
	return 0;
}

/* Appends a record to a GET response as a key-value pair. After an error, nothing is appended. */
static int encode_record(struct mvcc *m, const struct record *r, const struct rpc_request *q,
			 struct answer *out)
{
	struct kv kv = {.key = r->key,
			.create_revision = r->created.main,
			.mod_revision = r->modified.main,
			.version = r->version,
			.mode = r->mode,
			.size = S_ISLNK(r->mode) ? r->data.size : r->size,
			.mtime_ns = r->mtime_ns};
	size_t before = out->kvs.size;
	int rc = 0;

	if (q->flags & REQUEST_KEYS_ONLY)
		kv_encode(&out->kvs, &kv, 0);
	else
		rc = handler_encode_value(m, r, &kv, q, &out->kvs);
	if (rc) {
		out->kvs.size = before;
		return rc;
	}
	out->head.kvs_count++;
	return 0;
}

/* Answers a GET of one key. If only a count is wanted, a missing key gives 0, not an error. */
static void answer_get_key(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct mvcc *m = store_mvcc(s);
	struct record found = {0};
	uint64_t revision = mvcc_revision(m);

	int rc = mvcc_get(m, r->key, r->rev, &found);
	if (rc == 0 && S_ISDIR(found.mode)) {
		record_done(&found);
		answer_refuse(out, -EISDIR, "%.*s is a directory: use --prefix %.*s/",
			      (int)r->key.size, (const char *)r->key.data, (int)r->key.size,
			      (const char *)r->key.data);
		return;
	}
	if (rc == 0 && !(r->flags & REQUEST_COUNT_ONLY))
		rc = encode_record(m, &found, r, out);
	record_done(&found);
	if (rc == -ENOENT && (r->flags & REQUEST_COUNT_ONLY) && r->rev <= revision) {
		out->head.revision = revision;
		return;
	}
	if (rc) {
		handler_refuse_read(s, r->key, r->rev, rc, out);
		return;
	}
	out->head.count = 1;
	out->head.revision = revision;
}

struct page {
	struct mvcc *m;
	const struct rpc_request *request;
	struct answer *out;
	uint64_t seen;
	size_t last_size; /* The length of the last key visited. The key itself is in out->extra. */
	/* True once this page of the key listing is full. The scan then only checks whether another
	 * key follows, which means that there is a next page. */
	bool full;
	bool more;
	int error;
};

/* Adds one key to a page of a prefix listing. Returns nonzero to stop the scan. */
static int prefix_page_add(void *ctx, const struct record *r)
{
	struct page *p = ctx;
	const struct rpc_request *q = p->request;
	/* Omit directories, and the stored options of `tallyctl adopt` unless asked for. */
	const bool omitted =
		S_ISDIR(r->mode) || (definitions_hide(p->m, r->key) && !key_is_definition(q->key));

	p->seen++;
	if (p->full) {
		p->more = !omitted;
		return p->more;
	}
	memcpy(p->out->extra, r->key.data, r->key.size);
	p->last_size = r->key.size;
	if (omitted)
		return 0;
	if (!(q->flags & REQUEST_COUNT_ONLY))
		p->error = encode_record(p->m, r, q, p->out);
	if (p->error)
		return 1;
	p->out->head.count++;
	p->full = p->out->kvs.size >= PROTOCOL_PAGE_BYTES ||
		  (q->limit > 0 && p->out->head.count >= q->limit);
	return 0;
}

static void answer_get_prefix(struct store *s, const struct rpc_request *r, struct answer *out)
{
	char end[PROTOCOL_KEY_MAX];
	struct mvcc *m = store_mvcc(s);
	struct page page = {.m = m, .request = r, .out = out};
	struct span start = r->from.size > 0 ? r->from : r->key;
	struct span stop = {end, prefix_end(r->key, end)};

	/* Choose one revision for the listing, so that all its pages show the same state. */
	uint64_t revision = r->rev ? r->rev : mvcc_revision(m);
	int rc = mvcc_range(m, start, stop, revision, PROTOCOL_PAGE_KEYS, prefix_page_add, &page);
	if (rc == 0)
		rc = page.error;
	if (rc) {
		/* A prefix is no path, so look for the cut in the directory that contains it. */
		const char *slash = r->key.size > 0 ? memrchr(r->key.data, '/', r->key.size) : NULL;
		const struct span dir = {r->key.data,
					 slash ? (size_t)(slash - (const char *)r->key.data) : 0};
		handler_refuse_read(s, rc == -ENODATA ? dir : r->key, revision, rc, out);
		return;
	}
	out->head.revision = revision;
	if (page.more || page.seen >= PROTOCOL_PAGE_KEYS) {
		/* The next page starts at the last key's successor: that key plus a NUL byte. */
		out->extra[page.last_size] = '\0';
		out->head.next = (struct span){out->extra, page.last_size + 1};
		out->head.flags |= PROTOCOL_MORE;
	}
}

void handler_get(struct store *s, const struct rpc_request *r, struct answer *out)
{
	bool prefix = r->flags & REQUEST_PREFIX;

	if (prefix ? !prefix_valid(r->key) : !command_key_valid(r->key))
		answer_refuse(out, -EINVAL, "%.*s: not a valid key",
			      (int)(r->key.size < 200 ? r->key.size : 200),
			      r->key.data ? (const char *)r->key.data : "");
	else if (prefix)
		answer_get_prefix(s, r, out);
	else
		answer_get_key(s, r, out);
}

/* Fails if the node is unhealthy. Otherwise answers "ok", followed by the names of unresponsive
 * members, and adds any warning. */
void handler_health(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct store_status status = {0};

	(void)r;
	store_status(s, &status);
	if (!health_is_ok(status.health_code)) {
		answer_refuse(out, -EIO, "%s", status.health);
		return;
	}
	writer_raw(&out->text, "ok", 2);
	if (strcmp(status.silent, "none") != 0) { /* The members that don't respond. */
		writer_raw(&out->text, " ", 1);
		writer_raw(&out->text, status.silent, strlen(status.silent));
	}
	if (status.health_code != HEALTH_OK) { /* Only a warning gets here. */
		const char *warning = health_warning_text(status.health);
		out->head.warning = (struct span){memcpy(out->extra, warning, strlen(warning)),
						  strlen(warning)};
	}
	out->head.revision = status.revision;
}

/* Answers a HASH request with the hash of the applied state. The hash is the first field, so that
 * the lines of several nodes are easy to compare. */
void handler_hash(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct mvcc_hash now;
	char line[LINE_BYTES];

	(void)r;
	mvcc_hash_now(store_mvcc(s), &now);
	int size = snprintf(line, sizeof(line), "%016llx %llu %llu", (unsigned long long)now.hash,
			    (unsigned long long)now.revision, (unsigned long long)now.index);
	writer_raw(&out->text, line, (size_t)size);
	out->head.revision = now.revision;
}

void handler_status(struct store *s, const struct rpc_request *r, struct answer *out)
{
	(void)r;
	store_status_text(s, &out->text);
	out->head.revision = mvcc_revision(store_mvcc(s));
}

/* Lists the members as text, or as a binary report if the client asks for one. */
void handler_member_list(struct store *s, const struct rpc_request *r, struct answer *out)
{
	if (!r->wants_report) {
		store_members_text(s, &out->text);
		out->head.revision = mvcc_revision(store_mvcc(s));
		return;
	}
	struct overview *overview = store_overview(s);
	overview_encode(&out->text, overview);
	out->head.count = overview->count;
	free(overview);
}
