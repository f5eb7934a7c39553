/* Handles the requests that read history: LOG lists changes, TREE lists a directory tree with
 * digests, and REVISION finds the revision of a time. Long results are split into pages. */
#include "store/endpoint/handler.h"

#include "store/command/tree.h"
#include "store/history/save.h"
#include "store/mvcc/copy.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <string.h>
#include <sys/param.h>

/* A LOG request reads the changes of each revision in batches, and the first batch is small. Most
 * revisions change few keys, and a large batch would read on into later revisions. */
#define LOG_FIRST_RECORDS 4u
#define LOG_MORE_RECORDS 256u
/* These limits bound the work for one response to a LOG or TREE request. */
#define LOG_RECORDS_MAX 32768u
#define TREE_HASHED_BYTES_MAX (16u << 20)

/* --- LOG requests --- */

struct log_page {
	struct span path;
	uint64_t revision;
	struct mvcc_commit commit;
	struct answer *out;
};

/* Adds a change of the current revision to the response, if it affects the requested path. */
static void log_add_event(void *ctx, const struct mvcc_event *e)
{
	struct log_page *p = ctx;
	struct writer value = {0};
	bool renamed = e->type == MVCC_EVENT_RENAME;
	if (e->rev.main != p->revision ||
	    !(tree_has(p->path, e->key) || (renamed && tree_has(p->path, e->to))))
		return;
	uint8_t deleted = e->type == MVCC_EVENT_DELETE ? KV_DELETED : 0;
	const struct kv kv = {.key = e->key,
			      .mod_revision = e->rev.main,
			      .flags = renamed ? KV_RENAMED : deleted,
			      .mtime_ns = p->commit.time_ns};
	log_value_encode(&value, e->to, (struct span){p->commit.author, p->commit.author_size},
			 p->commit.message);
	memcpy(kv_encode(&p->out->kvs, &kv, (uint32_t)value.size), value.data, value.size);
	p->out->head.kvs_count++;
	writer_free(&value);
}

/* Fills one page of a LOG response, newest revision first, and says where the next page starts. The
 * listing ends without an error at compacted history, or at revision 1, the empty tree. */
static int history_log(struct mvcc *m, const struct rpc_request *r, struct answer *out)
{
	struct log_page p = {.path = r->key, .out = out};
	struct save_walk w = {.m = m, .path = r->key, .at = {out->head.revision, r->query.sub}};
	for (uint32_t records = 0;
	     records < LOG_RECORDS_MAX && out->kvs.size < PROTOCOL_PAGE_BYTES;) {
		uint32_t listed = out->head.kvs_count;
		uint32_t batch = w.at.sub == 0 ? LOG_FIRST_RECORDS : LOG_MORE_RECORDS;
		if (w.at.main < 2 || w.at.main < r->query.since ||
		    (r->limit > 0 && out->head.kvs_count >= r->limit))
			return 0;
		p.revision = w.at.main;
		int error = mvcc_commit_of(m, w.at.main, &p.commit);
		if (!error && p.commit.time_ns < r->query.since_ns)
			return 0;
		if (error || (error = mvcc_past_events(m, &w.at, batch, log_add_event, &p)))
			return error == -ENODATA ? 0 : error;
		if (w.at.main != p.revision) /* That revision is done: go to the previous one. */
			w.at = (struct rev){mvcc_last_stored(m, p.revision - 1), 0};
		w.misses = out->head.kvs_count > listed ? 0 : w.misses + 1;
		if (w.misses > 0)
			save_seek(&w); /* Skip revisions that can't affect the path. */
		records += batch;
	}
	if (w.at.main < 2)
		return 0;
	out->head.flags = PROTOCOL_MORE;
	out->head.revision = w.at.main;
	out->head.next_sub = w.at.sub;
	return 0;
}

/* --- TREE requests --- */

struct tree_page {
	struct mvcc *m;
	/* A second revision, against which a TREE request compares the listed one. Keys that are
	 * the same at both revisions are left out of the listing. With 0, all keys are listed. */
	uint64_t other;
	uint32_t seen;
	uint32_t seen_max;
	uint64_t hashed_bytes;
	int error;
	struct answer *out;
};

static void add_key_to_kvs(struct answer *out, struct span key)
{
	kv_encode(&out->kvs, &(struct kv){.key = key}, 0);
	out->head.kvs_count++;
}

/* Lists a record with digests of its content and xattrs, so that the client can compare it without
 * downloading it. Keys with a lease and directories made by etcd's API (implicit_entries) are also
 * named in `kvs`. The digest omits the owner's xattr, which clients would mistake for an ACL. */
static int history_tree_add(struct tree_page *p, const struct record *r)
{
	uint8_t block[MVCC_BLOCK_BYTES], digests[2 * TREE_DIGEST_BYTES];
	struct tree_entry e = tree_entry_of(r);
	crypto_generichash_state state;
	crypto_generichash_init(&state, NULL, 0, TREE_DIGEST_BYTES);
	crypto_generichash_update(&state, r->data.data, r->data.size);
	for (uint64_t at = r->data.size; at < e.size; at += sizeof(block)) {
		ssize_t size = mvcc_read(p->m, r, at, block, sizeof(block));
		if (size < 0)
			return (int)size;
		crypto_generichash_update(&state, block, (size_t)size);
	}
	crypto_generichash_final(&state, digests, TREE_DIGEST_BYTES);
	struct writer buffer = {0};
	const struct span others = tree_other_xattrs(r->xattrs, &buffer);
	crypto_generichash(digests + TREE_DIGEST_BYTES, TREE_DIGEST_BYTES, others.data, others.size,
			   NULL, 0);
	writer_free(&buffer);
	e.owner = tree_owner(r->xattrs);
	p->hashed_bytes += e.size;
	e.source = TREE_DIGESTS;
	e.data = (struct span){digests, sizeof(digests)};
	tree_entry_encode(&p->out->text, &e);
	if (r->lease != 0 || r->implicit_entries > 0)
		add_key_to_kvs(p->out, r->key);
	return 0;
}

/* Lists one record, unless it is the same at p->other. Returns nonzero to end the page. */
static int history_tree_record(void *ctx, const struct record *r)
{
	struct tree_page *p = ctx;
	struct answer *out = p->out;
	struct record other = {0};
	/* A listing that compares two revisions normally omits unchanged files. A file with hard
	 * links is always listed, so that the client sees which names share a file. */
	int error = p->other && tree_entry_of(r).file == 0
			    ? mvcc_get(p->m, r->key, p->other, &other)
			    : -ENOENT;
	bool differs = error == -ENOENT || (!error && other.stored.main != r->stored.main);
	record_done(&other);
	p->error = differs ? history_tree_add(p, r) : error;
	out->head.count++;
	if (++p->seen < p->seen_max && p->hashed_bytes < TREE_HASHED_BYTES_MAX &&
	    out->text.size < PROTOCOL_PAGE_BYTES / 2)
		return p->error;
	*(char *)mempcpy(out->extra, r->key.data, r->key.size) = '\0'; /* Resume after this key. */
	out->head.next = (struct span){out->extra, r->key.size + 1};
	out->head.flags = PROTOCOL_MORE;
	return 1;
}

/* Lists in `kvs` those of the client's files (`entries`) that match a version with a lease. */
static int list_leased_copies(struct tree_page *p, struct span entries)
{
	uint64_t versions_read = 0;
	struct tree_entry e;
	for (struct reader r = reader_over(entries.data, entries.size); reader_left(&r) > 0;) {
		tree_entry_decode(&r, &e);
		int copy = r.failed ? -EINVAL : tree_is_leased_copy(p->m, &e, &versions_read);
		if (copy < 0)
			return copy;
		if (copy)
			add_key_to_kvs(p->out, e.key);
	}
	return 0;
}

/* Lists one page of a tree. If the client sends its own file entries, checks those instead. */
static int history_tree(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct mvcc *m = store_mvcc(s);
	struct tree_page p = {.m = m,
			      .other = r->other_rev,
			      .seen_max = r->flags & REQUEST_KEYS_ONLY ? 1 : PROTOCOL_PAGE_KEYS,
			      .out = out};
	if (r->entries.size > 0)
		return r->entries.size > PROTOCOL_PAGE_BYTES ? -E2BIG
							     : list_leased_copies(&p, r->entries);
	int error = sodium_init() < 0 ? -EIO
				      : tree_each_changed(m, r->key, r->from, out->head.revision,
							  p.other, history_tree_record, &p);
	if (!store_mirror(s) && !(r->flags & REQUEST_KEYS_ONLY))
		out->head.flags |= PROTOCOL_STORES_OWNERS;
	return error ? error : p.error;
}

/* --- REVISION requests --- */

static void history_revision_at(struct mvcc *m, int64_t time_ns, struct answer *out)
{
	int error = mvcc_revision_at(m, time_ns, &out->head.revision);
	if (error == -ENODATA)
		answer_refuse(out, error,
			      "the history of that time has been compacted: the oldest revision is "
			      "%" PRIu64,
			      mvcc_compact_revision(m));
	else if (error)
		answer_refuse(out, error, "%s",
			      error == -ENOENT ? "that time is before the first change: revision 1 "
						 "is the empty tree"
					       : strerror(-error));
}

/* Finds the revision of a time. Without a time, only checks that r->rev is not compacted. */
static int history_revision(struct mvcc *m, const struct rpc_request *r, struct answer *out)
{
	out->head.present_ns = (uint64_t)mvcc_present_time(m);
	if (r->time_ns == 0)
		return r->rev && r->rev < mvcc_compact_revision(m) ? -ENODATA : 0;
	history_revision_at(m, (int64_t)r->time_ns, out);
	return 0;
}

/* Answers a request for the revision out->head.revision, which is not in the future. */
static int history_answer(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct mvcc *m = store_mvcc(s);
	switch (r->type) {
	case REQUEST_SAVES:
		return handler_saves(m, r, out);
	case REQUEST_LOG:
		return history_log(m, r, out);
	case REQUEST_TREE:
		return history_tree(s, r, out);
	default:
		return history_revision(m, r, out);
	}
}

void handler_history(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct mvcc *m = store_mvcc(s);
	uint64_t revision = out->head.revision = r->rev ? r->rev : mvcc_revision(m);
	int error;
	if (r->key.size > 0 && !command_key_valid(r->key))
		error = -EINVAL;
	else if (revision > mvcc_revision(m))
		error = -ENOENT;
	else
		error = history_answer(s, r, out);
	if (error)
		handler_refuse_read(s, r->key, revision, error, out);
}
